#include "cli/setup/safeguards.h"

#include <string.h>

#include "backends/openviking/state.h"
#include "base/names/path.h"

bool
safeguard_move_skips(const char *path)
{
    const bool is_internal =
        name_is_internal(path_name(view_of(path)), false) || openviking_is_leftover(path);
    const bool is_replication_record = view_begins(view_of(path), "/_system/.multiwrite") ||
        strcmp(path, "/_system/_system/partitions") == 0;
    const bool belongs_to_place =
        strcmp(path, "/backend_meta.json") == 0 || strcmp(path, "/lost+found") == 0;

    return is_internal || is_replication_record || belongs_to_place;
}

enum old_bucket_action
safeguard_old_bucket(enum snapshot_presence snapshot)
{
    /* A move saves the first snapshot before OpenViking can use the bucket. */
    const bool was_never_used = snapshot == SNAPSHOT_ABSENT;

    return was_never_used ? OLD_BUCKET_REMOVE : OLD_BUCKET_SET_ASIDE;
}

enum snapshot_action
safeguard_snapshot(struct snapshot_facts facts)
{
    if (!facts.is_complete)
        return SNAPSHOT_INCOMPLETE;
    if (facts.had_index && !facts.has_index)
        return SNAPSHOT_LACKS_INDEX;
    return facts.is_unchanged ? SNAPSHOT_UNCHANGED : SNAPSHOT_REPLACE;
}

enum export_action
safeguard_export(struct export_facts facts)
{
    /* Only the server converts the files of clients, because these files have rows. */
    const bool can_convert = facts.is_system && facts.has_keys;

    if (facts.is_readable)
        return EXPORT_KEEP;
    return can_convert ? EXPORT_REWRITE : EXPORT_REFUSE;
}

enum promotion_action
safeguard_promotion(struct promotion_facts facts)
{
    const bool is_new_to_cluster = facts.has_record && !facts.was_member;
    const bool cluster_may_have_files = facts.any_node_has_files || is_new_to_cluster;

    if (!facts.is_running)
        return PROMOTION_NOT_RUNNING;
    if (!facts.has_files && cluster_may_have_files)
        return PROMOTION_EMPTY;
    return facts.has_every_change || facts.accepts_loss ? PROMOTION_ALLOWED
                                                        : PROMOTION_LOSES_CHANGES;
}
