#include "actors/server/preflight.h"

#include "actors/policy/plan.h"
#include "actors/server/keyring.h"
#include "actors/server/places/bucket_lease.h"
#include "actors/server/places/primary.h"
#include "actors/server/server.h"
#include "base/memory.h"

enum outcome
preflight_check(const struct conf *conf, struct report *report)
{
    struct workspace workspace = { memory_print("%s/.knarr", conf->workspace), .lock = -1,
        .primary = -1, .is_read_only = true };
    enum outcome outcome = server_check_descriptors(conf, report);

    if (outcome == DONE)
        outcome = keyring_check(conf, report);
    if (outcome == DONE)
        outcome = workspace_check_restored(workspace.directory, report);
    if (outcome == DONE)
        outcome = bucket_lease_check(conf, &workspace, report);
    if (outcome == DONE)
        outcome = primary_check(conf, &workspace, report);
    workspace_close(&workspace);
    return outcome;
}

struct health
preflight_assess(const struct conf *conf, const char *refusal)
{
    struct backup_facts backups[BACKUPS_MAX];
    struct health_facts facts = plan_health_facts(conf, backups);
    char disk[DISK_NAME_BYTES];

    facts.start_refusal = refusal;
    for (size_t b = 0; b < conf->backup_count; b++)
        backups[b].shares_disk =
            location_shares_disk(&conf->primary.location, &conf->backups[b].location, disk);
    return health_assess(&facts);
}
