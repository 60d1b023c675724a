#ifndef BASE_HEALTH_REMEDY_H
#define BASE_HEALTH_REMEDY_H

/*
 * remedy - adapts the commands in a message to its reader, so that they run as printed.
 *
 * Whoever writes a message knows the cause, but not who will read it. So a message marks the plain
 * command, with shell_word() around each path, and the program that prints it adds the rest:
 *
 *     "%s is ahead. " ADVICE "To get its files, stop the server" HOW_TO_STOP ", then " CMD
 *     "knarr recover --from %s" CMD_END ". To give them up: " CMD "knarr backup accept %s" CMD_END
 *
 *     usb is ahead. To get its files, stop the server: sudo systemctl stop knarr
 *       then sudo knarr recover --from usb
 *       To give them up: sudo knarr backup accept usb
 *
 * A line ends after each command, unless a backtick or " && " follows. remedy.c lists the rights
 * that each command needs. Print such a message with text_advice(), call_failed() or call_notice().
 */

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>

/* These enclose a command. They take no arguments, because clang-format would scatter the text. */
#define CMD ""
#define CMD_END ""
#define COMMAND(text) CMD text CMD_END /* until the last use is gone */

/* These follow words such as "stop the server", and become ": " and this machine's command, if any. */
#define HOW_TO_START ""
#define HOW_TO_STOP ""
#define HOW_TO_RESTART ""
#define HOW_TO_SEE_LOG ""

/* Follows the cause and its punctuation, in a report whose advice the status shows as the remedy. */
#define ADVICE ""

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
