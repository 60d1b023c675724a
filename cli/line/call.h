#ifndef CLI_LINE_CALL_H
#define CLI_LINE_CALL_H

/*
 * call - one run of one command: its arguments, its connection and its result.
 *
 * A command checks its arguments before it connects, so you learn of a mistake even without a
 * server.
 */

#include "base/log.h"
#include "base/names/uri.h"
#include "cli/output/delay.h"
#include "client/described.h"
#include "client/knarr.h"

#include <popt.h>

#define URI_TOP "viking://"

enum exit_code { EXIT_DONE, EXIT_FAILED, EXIT_USAGE };

struct command; /* cli/table.h */
struct conf;

struct call {
    const struct command *command;
    const char **arguments; /* ends with NULL */
    int count;
    bool is_wait;         /* the command only waits, for `delay` */
    bool is_for_own_node; /* in a cluster, talk to this machine's node, and not to the leader */
    struct delay delay;   /* the change that the command waits for (cli/output/delay.h) */
    uint64_t timeout_ms;  /* silence after which the server counts as gone; 0: the default */
    struct knarr *knarr;  /* NULL until connected */
    enum exit_code status;
};

/* Connect, unless connected.  False: the reason is printed, and call->status is set. */
bool call_connect(struct call *);

/*
 * Find the URI of a path in the places, and connect for the path's account. A connection belongs to
 * one account. False: no URI leads to the path; or as call_connect, with call->status.
 */
bool call_connect_for(struct call *, const char *path, char uri[URI_BYTES_MAX + 1]);

/*
 * Return true if a server runs with this configuration, or if --endpoint names a server.  Does not
 * connect.
 */
bool call_has_server(void);
bool call_workspace_is_locked(const struct conf *); /* by a server */

/*
 * Return true if the user has given this option, rather than ov.conf. Pass options.endpoint,
 * options.account or options.user.
 */
bool call_is_given(const char *option);

/* Print the mistake in the arguments, and the usage. */
enum exit_code call_usage(const struct call *, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Print "knarr: " and the sentence on stderr; for errors that do not come from the server. */
enum exit_code call_failed(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Make call_failed() in this thread write to the report.  NULL: print again. */
void call_capture_errors(struct report *);

/* Print like call_failed(), for a notice that is no error. */
void call_notice(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Print like call_notice(), with a priority for systemd's journal. */
void call_say(enum log_level, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* From now on, these sentences become quoted values of the log's event with this name. */
void call_write_to_log(const char *event);

/* Print a refusal that --yes overrules as a warning, without its advice. */
void call_warn_of_loss(const char *reason);

/* Print the reason, the code, and the state of every backup in the result. */
enum exit_code call_refused(const struct knarr_result *);

/* Keep a mistyped path from looking backed up. It is no error, because it may have been removed. */
void call_notice_if_missing(struct call *, const char *uri);

/* Print a failure, clear the result, and return the exit code.  The last step of most commands. */
enum exit_code call_end(struct knarr_result *);

/*
 * Return the server's configuration; conf_free() it. NULL: there are problems, printed if
 * `prints_problems`.
 */
struct conf *call_conf(bool prints_problems);

/* Write the path of a URI in the places, for the account and the user of the options. */
enum outcome call_path(const char *uri, char path[PATH_BYTES_MAX + 1], struct report *);
void call_path_or_empty(const char *uri, char path[PATH_BYTES_MAX + 1]); /* the URI may be NULL */
/* Return true if the URI is at or below `outer_uri`, and both are valid. A file has several URIs. */
bool call_uri_is_within(const char *uri, const char *outer_uri);

/* Copy the entry to `into`, a struct knarr_entry.  Both are callbacks of type knarr_found. */
bool call_copy_entry(void *into, const struct knarr_entry *);         /* without the texts */
bool call_copy_entry_and_uri(void *into, const struct knarr_entry *); /* with `uri`, on the heap */
void call_free_uri(struct knarr_entry *);

/*
 * Connect like call_connect(), but leave a failure of the connection in the result.  False: the
 * configuration or the keys are wrong, which is printed.
 */
bool call_open(struct call *, struct knarr_result *);
void call_explain_workspace(void); /* prints a hint if a relative workspace hides the server */

#endif
