#ifndef CLI_LINE_PAST_H
#define CLI_LINE_PAST_H

/*
 * past - lists and reads the files of an earlier time, for every command with --at, and for
 * `versions` and `ls --deleted`.
 *
 * The server merges the rows of all backups (client/backups/earlier.h). The answer is in doubt if
 * no backup's history reaches the time, or if a file may have had a version that no backup has
 * seen. These functions print every such doubt, and the command then exits with status 1.
 *
 * Without --at, these functions are call_connect, knarr_stat, knarr_list and knarr_get.
 */

#include "cli/line/call.h"
#include "client/backups/earlier.h"

extern const struct poptOption past_options[];

/* Connect, and check that a backup keeps versions. The URI may be NULL. */
bool past_connect(struct call *, const char *uri);
/* The same for a command that looks back from now. Gives the path of the URI. */
bool past_connect_now(struct call *, const char *uri, char path[PATH_BYTES_MAX + 1]);
/* Print a notice if no backup's history goes back to the time. */
void past_warn_if_too_early(struct knarr *, uint64_t since_ns);
/* Return EXIT_FAILED instead of EXIT_DONE after a doubt. */
enum exit_code past_exit_code(enum exit_code);

/* Stat, list or read the files of the chosen time. `depth` is 1, or 0 for all levels. */
enum knarr_outcome past_stat(struct knarr *, const char *uri, knarr_found *, void *context,
    struct knarr_result *);
enum knarr_outcome past_ls(struct knarr *, const char *uri, uint64_t depth, bool hidden,
    knarr_found *, void *context, struct knarr_result *);
enum knarr_outcome past_get(struct knarr *, const char *uri, enum earlier_use, uint64_t offset,
    uint64_t length, bool (*take)(void *context, const void *bytes, size_t length, uint64_t size),
    void *context, const struct knarr_read_options *, struct knarr_result *);
/* For a download with --at. A directory whose mode is not known is closed to group and others. */
enum knarr_outcome past_stat_for_download(struct knarr *, const char *uri, knarr_found *,
    void *context, struct knarr_result *);
enum knarr_outcome past_ls_for_download(struct knarr *, const char *uri, knarr_found *,
    void *context, struct knarr_result *);

/* For a listing's `on_backup`: say once that a backup has not answered. */
void past_note_failure(void *unused, const struct earlier_backup *);
/* Note that no backup reaches the time. */
void past_note_uncertainty(void);

/*
 * Return false, with a reason, if `get --at` would replace a file of a watched folder with a guess.
 */
bool past_may_replace(struct knarr *, const char *uri, const char *local_path,
    struct knarr_result *);

/* Visit all changes; or with ROWS_LAST, the last versions of the paths that are deleted now. */
enum knarr_outcome past_visit_rows(struct knarr *, const char *path, enum history_scope,
    enum history_rows, bool (*visit)(void *context, const struct earlier_entry *), void *context,
    struct knarr_result *);
/* Return the two months' ends between which --at lies, or zeros. The earlier one is the chosen time. */
struct earlier_months past_months(void);
/* Return the time to read from. Call after past_connect() or past_connect_now(). */
struct earlier_time past_chosen_time(void);

#endif
