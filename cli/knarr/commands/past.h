#ifndef CLI_KNARR_COMMANDS_PAST_H
#define CLI_KNARR_COMMANDS_PAST_H

/*
 * past - the files of an earlier time, for `versions` and for every command with --at.
 *
 * The files come from a backup with "keep_days" (base/names/past.h). Unless --from names a backup,
 * a directory comes from the most complete backup, and a file from the backup with the newest
 * version of that time. Other backups stand in for a version that cannot be read.
 *
 * Without --at, these functions are call_connect, knarr_stat, knarr_list and knarr_get.
 */

#include "cli/knarr/call.h"

extern const struct poptOption past_options[], versions_options[];

/*
 * Choose the backup for a URI, and print what the backup may lack, and the other backups to try.
 * NULL: all accounts.
 */
bool past_connect(struct call *, const char *uri);
/*
 * Return eXIT_FAILED instead of EXIT_DONE if a chosen backup is behind, has excludes, or has lost a
 * file.
 */
enum exit_code past_exit_code(enum exit_code);

/*
 * Stat, list or read the files of the chosen time. A directory exists if it has a file below.
 * `depth` is 1, or 0 for all levels.
 */
enum knarr_outcome past_stat(struct knarr *, const char *uri, knarr_found *, void *context,
    struct knarr_result *);
enum knarr_outcome past_ls(struct knarr *, const char *uri, uint64_t depth, bool hidden,
    knarr_found *, void *context, struct knarr_result *);
enum knarr_outcome past_get(struct knarr *, const char *uri, uint64_t offset, uint64_t length,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size), void *context,
    const struct knarr_read_options *, struct knarr_result *);

const char *past_backup(void);
uint64_t past_moment(void);

enum exit_code run_versions(struct call *);

/* restore_at.c: detect and run `restore --at TIME`. */
bool restore_has_time(const struct call *);
enum exit_code restore_at(struct call *);

#endif
