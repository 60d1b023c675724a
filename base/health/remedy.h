#ifndef BASE_HEALTH_REMEDY_H
#define BASE_HEALTH_REMEDY_H

/*
 * remedy - adapts the commands in a message to its reader, so that they run as printed.
 *
 * Whoever writes a message knows the cause, but not who will read it. So a message names the plain
 * command, with shell_word() around each path, and the program that prints it adds the rest:
 *
 *     To get them, stop the server, then knarr recover --from usb. To give them up: knarr backup accept usb
 *
 *     To get them, stop the server: sudo systemctl stop knarr
 *       then sudo knarr recover --from usb
 *       To give them up: sudo knarr backup accept usb
 *
 * A command begins the message, or follows a colon, "run", "see" or "then". It ends with the
 * message, at a bracket, or at a full stop, comma or semicolon. In the middle of a clause, put it
 * between `backticks`. remedy.c lists the commands, and the rights that each one needs.
 *
 * Messages also name files, and anybody may call a file "a: knarr rm b". So pass a name that somebody
 * else has chosen through remedy_escape().
 */

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>

/* What a reader may do without sudo. */
enum rights {
    RIGHTS_NONE,
    RIGHTS_CLIENT, /* use the server's socket */
    RIGHTS_OWNER,  /* also change ov.conf and the workspace */
    RIGHTS_ROOT,
};

/* Each text is quoted for a shell, or NULL. */
struct remedy_reader {
    enum rights rights;
    const char *config;      /* ov.conf, unless the reader's commands find it by themselves */
    const char *sudo_config; /* the same with sudo, which changes the environment */
    const char *connection;  /* the options that lead to the server: --endpoint and its keys */
    const char *unit;        /* of the server, if systemd runs it */
    bool is_user_unit;
};

/* The reader of this process's messages. Set it before a thread starts: conf/service.h. */
extern struct remedy_reader remedy_reader;

/* Copy as much of a name as fits, with a backslash before what looks like advice: "a: \knarr rm b". */
void remedy_escape(char *into, size_t size, const char *name);

/* Like vsnprintf(), but leave out a command that does not fit, because half of it could do harm. */
void remedy_vformat(char *into, size_t size, const char *format, va_list)
    __attribute__((format(printf, 3, 0)));

#define REMEDY_ONE_LINE " ; " /* the separator where a line must not break */

/*
 * Return the message for remedy_reader; the caller frees it. If the message goes on after a command,
 * the separator replaces the punctuation there. A second call adds nothing twice.
 */
char *remedy_adapt(const char *message, const char *separator);

/*
 * Return the end of the cause in a message such as "CAUSE. ADVICE" or "CAUSE; ADVICE", at that
 * punctuation. NULL: no advice with a command follows.
 */
const char *remedy_find_advice(const char *message);

#endif
