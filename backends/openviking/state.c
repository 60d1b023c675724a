#include "backends/openviking/state.h"

#include "backends/shorthand.h"

#include <string.h>

#define PARTITIONS "/_system/partitions"

const char *const openviking_state_paths[] = {
    "/_system/.multiwrite.global.json",
    "/_system/.multiwrite.json",
    "/_system" PARTITIONS, /* /_system counts as an account */
    NULL,
};

enum outcome
openviking_has_run(const struct metafile_home *primary, bool *has_run, struct report *report)
{
    enum outcome outcome = REFUSED;
    struct entry entry;

    for (const char *const *path = openviking_state_paths; *path && outcome == REFUSED; path++)
        outcome = backend_lookup(primary->kind, primary->backend, *path, &entry, report);
    *has_run = outcome == DONE;
    return outcome == RETRY ? RETRY : DONE;
}

bool
openviking_is_leftover(const char *path)
{
    const struct view name = path_name(view_of(path));
    const char *below_account = strchr(path + 1, '/');

    return view_is(name, SYNC_LOG_NAME) || view_is(name, ".encrypt_stage") ||
        (below_account && strcmp(below_account, PARTITIONS) == 0);
}
