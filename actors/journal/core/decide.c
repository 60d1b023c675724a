#include "actors/journal/core/decide.h"

bool
decide_is_in_the_way(struct destination_facts f)
{
    const bool renames_over_unknown = f.kind == RENAME && !f.has_row;
    const bool has_other_type = f.is_directory != (f.kind == MKDIR);

    return f.must_be_new || renames_over_unknown || has_other_type;
}

enum base_state
decide_base(struct base_facts f)
{
    const bool has_right_bytes = f.was_hashed ? f.has_same_hash : !f.is_edited;

    if (!f.is_used || !f.row_has_hash || (f.has_same_size && has_right_bytes))
        return BASE_IS_USABLE;
    return f.is_edited ? BASE_IS_EDITED : BASE_IS_DAMAGED;
}

enum inspection_action
decide_inspection(struct inspection_facts f)
{
    if (!f.is_uncertain)
        return f.is_file ? INSPECTION_COMPLETE : INSPECTION_KEEP_ROW;
    if (!f.is_file && f.is_adoption)
        return INSPECTION_REPORT_MISSING;
    if (f.may_be_damaged)
        return INSPECTION_REPORT_DAMAGED;
    return f.differs ? INSPECTION_NEW_VERSION : INSPECTION_COMPLETE;
}

enum repair_action
decide_repair(struct repair_facts f)
{
    if (f.is_right)
        return f.lacks_attributes ? REPAIR_ATTRIBUTES : REPAIR_KEEP;
    if (f.is_edited)
        return REPAIR_KEEP;
    if (f.is_wrong)
        return REPAIR_SET_ASIDE_AND_FETCH;
    return f.is_absent ? REPAIR_FETCH : REPAIR_FAIL;
}

bool
decide_may_evict(struct eviction_facts f)
{
    const bool is_only_older = f.is_left_out && !f.is_excluded_by_rule;

    return f.is_applying_config && !f.is_lost && !is_only_older;
}

enum offload_step
decide_offload(struct offload_facts f)
{
    const uint64_t ready = f.targets & f.holders & f.applied;
    const bool has_former = f.is_moved && (f.holders & ~f.targets) != 0;

    if (!f.has_hash)
        return f.is_released || f.may_get_hash ? OFFLOAD_WAIT : OFFLOAD_FORGET;
    if (f.targets == 0 && !f.is_released)
        return OFFLOAD_FORGET;
    if (f.targets == 0 && f.is_moved)
        return OFFLOAD_RECALL;
    if (f.is_released && !has_former)
        return f.holders == 0 || (f.targets & ~f.holders) ? OFFLOAD_WAIT : OFFLOAD_CLOSE;
    if (f.is_released ? ready != f.targets : ready == 0)
        return OFFLOAD_WAIT;
    if (!(ready & f.hashed))
        return OFFLOAD_HASH;
    return f.is_released ? OFFLOAD_DROP_FORMER : OFFLOAD_RELEASE;
}

enum release_answer
decide_release(struct release_facts f)
{
    if (!f.is_current)
        return RELEASE_IS_OUTDATED;
    if (f.is_gone)
        return RELEASE_HAS_NO_FILE;
    if (f.differs)
        return RELEASE_HAS_OTHER_FILE;
    if (!f.has_target)
        return RELEASE_HAS_NO_TARGET;
    return f.has_holder ? RELEASE_IS_ALLOWED : RELEASE_HAS_NO_HOLDER;
}

enum finding_kind
decide_extra_file(struct extra_file_facts f)
{
    const bool is_aside =
        f.earlier == FINDING_ASIDE || (f.is_explained && f.earlier != FINDING_LOST);
    const bool was_left_out = !f.is_accepted && f.is_first_comparison;

    if (f.is_on_lost_primary && !f.has_row)
        return FINDING_UNREPLICATED;
    if (f.has_row || (!is_aside && !f.is_accepted && !f.is_known_to_recovery))
        return FINDING_LOST;
    return is_aside || f.has_aside_name || was_left_out ? FINDING_ASIDE : FINDING_UNKNOWN;
}

bool
decide_may_prune(enum finding_kind kind)
{
    return kind == FINDING_UNKNOWN || kind == FINDING_ASIDE || kind == FINDING_BAD_VERSION ||
        kind == FINDING_SPECIAL;
}

bool
decide_may_adopt(enum finding_kind kind)
{
    return kind == FINDING_ADDED || kind == FINDING_CHANGED;
}

enum remedy_action
decide_remedy(struct remedy_facts f)
{
    if (f.adopts)
        return decide_may_adopt(f.kind) ? REMEDY_ADOPT : REMEDY_NONE;
    switch (f.kind) {
    case FINDING_MISSING:
    case FINDING_DAMAGED:
    case FINDING_DIFFERENT:
    case FINDING_CHANGED:
    case FINDING_NO_KEY: return f.is_copy ? REMEDY_CHECK_COPY : REMEDY_REPAIR_PRIMARY;
    case FINDING_LOST: /* a recovery may have left the file out on purpose */
        return f.is_requested ? REMEDY_REPAIR_PRIMARY : REMEDY_NONE;
    default: return REMEDY_NONE; /* only the operator can help */
    }
}

bool
decide_standby_sets_aside(struct standby_file_facts f)
{
    const bool content_stays = f.has_same_content && !f.is_removed;
    const bool is_superseded = f.is_older && !f.lacks_new_content;

    return !f.is_intact || !(content_stays || is_superseded);
}

enum import_action
decide_import(struct import_facts f)
{
    if (f.primary_has_failed)
        return f.is_released ? IMPORT_KEEP_ROW : IMPORT_LATER;
    if (f.former_is_newest)
        return IMPORT_COPY_FORMER;
    if (f.target_is_newer && !f.target_fits_row)
        return IMPORT_RELEASE;
    if (f.is_released)
        return IMPORT_KEEP_ROW;
    if (f.target_has_failed)
        return IMPORT_LATER;
    return f.is_on_primary ? IMPORT_KEEP_FILE : IMPORT_LOST;
}
