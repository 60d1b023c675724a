#ifndef CLI_COMMANDS_KEY_ENCRYPT_H
#define CLI_COMMANDS_KEY_ENCRYPT_H

/*
 * encrypt - `knarr key encrypt`, which encrypts an existing installation, and `knarr key rotate`,
 * which moves it to a new root key. Both *convert* the files by writing them again, and then
 * *audit* all places, which counts their files by key.
 *
 *     plain ──restart──▶ both forms allowed ──convert, audit──▶ ──restart──▶ only encrypted files
 *
 * The state is in ov.conf and in the places, so the same command goes on after an interruption. The
 * second restart needs an audit of all places, because the server then refuses a plain backup.
 *
 *     encrypt.c   the order of the steps, and the edits of ov.conf
 *     restart.c   the server restarts itself; for a stopped server, the command runs one of its own
 *     convert.c   the conversion, and the audit
 *     leftovers.c the plain data that no conversion reaches, and the commands that remove it
 */

#include "base/bytes.h"
#include "cli/line/call.h"
#include "conf/conf.h"

#include <sys/types.h>

struct conversion {
    struct call *call;
    struct conf *conf;    /* the present ov.conf */
    bool is_stopped;      /* no server ran at the beginning */
    bool is_rotation;     /* the command is `key rotate` */
    pid_t private_server; /* the server that the command has started; or 0 */
};

/* restart.c */
enum restart_result {
    RESTART_DONE,
    RESTART_REFUSED, /* the server has its old settings; other settings may work */
    RESTART_FAILED,  /* the command must end; the reason is printed */
};
/* Make the server use the present ov.conf, and connect. `is_trial`: a refusal is not printed. */
enum restart_result conversion_restart(struct conversion *, bool is_trial);
void conversion_stop_private_server(struct conversion *);

/* convert.c */
enum convert_result { CONVERT_DONE, CONVERT_WAITS /* for a backup */, CONVERT_FAILED };
enum convert_result conversion_convert(struct conversion *);

struct audit {
    bool has_plain;           /* a place that must be encrypted has plain files */
    bool has_retired;         /* files or kept versions need an earlier root key */
    bool has_open_plain;      /* a backup that is in use still has plain files */
    bool may_have_plain_rows; /* a backup has rows without a copy, whose hashes no scan can judge */
    bool has_old_history; /* the primary was a backup, and has versions without the current key */
    bool is_complete;     /* no place has plain files, or may hide such files */
    char *text;           /* lines about each place; the caller frees the text */
};
/* False: the failure is printed. */
bool conversion_audit(struct conversion *, struct audit *);

/* leftovers.c: each function appends lines to the audit's text. */
struct message_verified;
__attribute__((format(printf, 3, 4))) void audit_add_line(struct bytes *text, const char *place,
    const char *format, ...);
void leftovers_of_place(const struct conf *, const struct conf_backend *,
    const struct message_verified *, struct bytes *text);
void leftovers_elsewhere(const struct conf *, struct bytes *text);

#endif
