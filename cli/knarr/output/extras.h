#ifndef CLI_KNARR_OUTPUT_EXTRAS_H
#define CLI_KNARR_OUTPUT_EXTRAS_H

/*
 * extras - prints the files that a backup has and the primary lacks.
 */

#include "cli/knarr/output/json.h"
#include "client/knarr.h"

struct extras {
    const char *backup;
    bool is_json;
    uint64_t held, missing, set_aside;
    struct json json;
};

void extras_begin(struct extras *, const char *backup, bool is_json);
/* Callback for knarr_extras(). */
bool extras_print(void *extras, const struct knarr_target *);
/* `is_whole`: the list is complete, so the totals are printed, too. */
void extras_end(struct extras *, bool is_whole);
/* For `knarr prune --yes`. */
void extras_print_removed(const char *backup, uint64_t files);

#endif
