/*
 * recovered - prints the progress and the result of a recovery or a drill.
 *
 *     recovered 1,234 files, 5.0 GiB, from 'b', 'c' in 0:41
 *     the primary has 1,234 files, 5.0 GiB, as of 2026-05-12 10:02:03
 *     missing (1): no backup that was seen has a right copy
 *         viking://resources/a.zip
 */
#ifndef CLI_OUTPUT_RECOVERED_H
#define CLI_OUTPUT_RECOVERED_H

#include "cli/output/progress.h"

/* Set the fields up to `lacks_changes`, and zero the others. */
struct recovered {
    const char *workspace; /* NULL: a drill */
    bool wants_json;
    bool is_only_files; /* --to: `workspace` is a plain directory that gets the files */
    bool is_in_place;   /* a promotion, which usually fetches nothing */
    bool lacks_changes; /* the server has changes that reach no backup */

    struct progress progress;
    bool has_seen_damage; /* of a copy, or of a backup */
    bool has_all_files;   /* only the key or the kit may have failed the drill */
    bool is_ok;           /* the result has come, and nothing lacks */
};

/*
 * Print a report of progress, or the result.  The callback of knarr_drill() and serve_recovery().
 */
bool recovered_show(void *recovered, const char *json);
/* Return the closing sentence of a drill that has failed. */
const char *recovered_failure(const struct recovered *);
/* For the preview of a promotion: show only the missing and older files, and the alarms. */
bool recovered_show_losses(void *unused, const char *json);
void recovered_warn(const char *text);

#endif
