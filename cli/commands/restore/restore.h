#ifndef CLI_COMMANDS_RESTORE_RESTORE_H
#define CLI_COMMANDS_RESTORE_RESTORE_H

/*
 * restore - `knarr restore`, which parses and prints for client/restore/restore.h.
 *
 *     restore.c    turns the command line into the library's options
 *     report.c     prints each event as a line, or as JSON
 *     summary.c    shortens that for a directory of a watched folder, and writes the whole list there
 *     unvouched.c  names the entries that root changes on the word of a worker or a bucket alone
 *     advice.c     ends with the counts, and with a command for each difference that remains
 */

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/names/moment.h"
#include "cli/line/call.h"
#include "cli/output/json.h"
#include "cli/output/progress.h"
#include "client/restore/restore.h"

enum { SAMPLES_MAX = 5 }; /* of each kind */

struct restore_command {
    struct call *call, reader;
    struct restore_options options;
    struct restore_result result;
    struct folders folders; /* that overlap the named path */
    char **copies;          /* the paths of their copies; ends with NULL */
    char path[PATH_BYTES_MAX + 1], run_name[MOMENT_BYTES];

    struct progress progress;
    struct json json;
    struct summary *summary;                   /* takes the lines instead of stdout; or NULL */
    struct unvouched *unvouched;               /* NULL until there is such an entry */
    struct bytes samples[RESTORE_EVENT_KINDS]; /* the first paths of each kind, each with a NUL */
    struct bytes only_copies; /* local paths that --give-up would destroy, likewise */
    bool has_begun, has_named_abort;
    bool has_made_room;  /* by deleting later files */
    bool lacks_nothing;  /* after a recovery, so that is no failure */
    bool needs_sudo;     /* for a directory of another user */
    bool skipped_access; /* we left out the account with the access keys and bucket settings */
};

/* restore.c */
/* Return the path as the user knows it: a local path, or a URI. The caller frees it. */
char *restore_name(const struct restore_command *, const char *path);
/*
 * Return the words after "knarr restore", on the heap. `time` may be NULL, and `more` is any further
 * options. The user's own --overwrite and --delete are not repeated.
 */
char *restore_words(const struct restore_command *, const char *path, const char *time,
    const char *more);
/* The same for the command that the user has given, with this time. */
char *restore_same_words(const struct restore_command *, const char *time, const char *more);
/* If we may not write into another user's directory, return true, and print sudo from now on. */
bool restore_add_sudo_for(const char *directory);

/* report.c */
void restore_report_event(void *command, const struct restore_event *);
void restore_end_report(struct restore_command *);

/* advice.c */
void restore_print_counts(const struct restore_command *);
void restore_print_hints(struct restore_command *);
void restore_explain_refusal(const struct restore_command *);
void restore_advise(struct restore_command *);
/* `now` is the folder after its watcher has sent the restored files. */
void restore_explain_alarm(const struct restore_command *, const struct folder *now);

/* unvouched.c */
void restore_note_unvouched(struct restore_command *, const char *path);
/* Print their number, and with --json their array. */
void restore_end_unvouched(struct restore_command *);

/* summary.c */
/* The lines under one heading. Two kinds of events have two each. */
enum { SUMMARY_SET_ASIDE = RESTORE_EVENT_KINDS, SUMMARY_MOVED_AWAY, SUMMARY_KINDS };

struct summary *summary_new(struct restore_command *);
/* Add a line to the list. The summary shows the shorter `sample`, unless it has enough of them. */
void summary_add(struct summary *, unsigned kind, const char *path, const char *line,
    const char *sample);
bool summary_has_enough(const struct summary *, unsigned kind); /* false for NULL */
/* Print the summary, and free it. */
void summary_end(struct summary **);

#endif
