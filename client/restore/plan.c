#include "client/restore/plan.h"

#include "client/restore/restore.h"

static enum plan_action
unless_in_use(struct plan_facts facts, enum plan_action action)
{
    if (facts.now == PLAN_DIRECTORY || facts.has_writer == PLAN_NO)
        return action;
    return facts.has_writer == PLAN_YES ? PLAN_IN_USE : PLAN_FIND_WRITER;
}

static enum plan_action
decide_later(struct plan_facts facts)
{
    if (facts.is_in_database && facts.now == PLAN_FILE)
        return facts.overwrites ? unless_in_use(facts, PLAN_TAKE_AWAY) : PLAN_CHANGED;
    if (facts.deletes)
        return facts.is_doubted ? PLAN_DOUBTED : unless_in_use(facts, PLAN_TAKE_AWAY);
    return facts.has_time && facts.now == PLAN_FILE && !facts.is_doubted ? PLAN_NEWER : PLAN_IGNORE;
}

static enum plan_action
decide_different(struct plan_facts facts)
{
    if (!facts.overwrites)
        return PLAN_CHANGED;
    return facts.is_doubted ? PLAN_DOUBTED : unless_in_use(facts, PLAN_REPLACE);
}

enum plan_action
plan_decide(struct plan_facts facts)
{
    if (facts.now == PLAN_ABSENT)
        return facts.then == PLAN_ABSENT ? PLAN_IGNORE : PLAN_CREATE;
    if (facts.then == PLAN_ABSENT)
        return decide_later(facts);
    if (facts.now == PLAN_DIRECTORY && facts.then == PLAN_DIRECTORY)
        return PLAN_KEEP;
    if (!facts.has_time && !facts.is_in_database)
        return PLAN_IGNORE;
    if (facts.now == PLAN_DIRECTORY)
        return facts.deletes ? PLAN_REPLACE : PLAN_BLOCKED;
    if (facts.then == PLAN_DIRECTORY)
        return decide_different(facts);
    if (facts.has_content == PLAN_UNASKED)
        return PLAN_COMPARE;
    return facts.has_content == PLAN_YES ? PLAN_KEEP : decide_different(facts);
}

bool
plan_changes(enum plan_action action)
{
    return action >= PLAN_CREATE;
}

void
plan_join(enum plan_action actions[], size_t count, bool has_writer)
{
    enum plan_action obstacle = has_writer ? PLAN_IN_USE : PLAN_IGNORE;

    for (size_t i = 0; i < count; i++)
        if (actions[i] >= PLAN_DOUBTED && !plan_changes(actions[i]))
            obstacle = actions[i];
    for (size_t i = 0; i < count && obstacle != PLAN_IGNORE; i++)
        if (plan_changes(actions[i]))
            actions[i] = obstacle;
}

/* ---- the verdict ----------------------------------------------------------------------------- */

uint64_t
restore_count_written(const struct restore_result *self)
{
    return self->counts[RESTORE_CREATED] + self->counts[RESTORE_REPLACED];
}

static uint64_t
count_file_events(const struct restore_result *self)
{
    uint64_t count = 0;

    for (enum restore_event_kind kind = 0; kind <= RESTORE_FAILED; kind++)
        count += kind == RESTORE_NEWER ? 0 : self->counts[kind];
    return count + self->counts[RESTORE_ERROR];
}

bool
restore_has_found_nothing(const struct restore_result *self)
{
    const bool has_removals = self->hints.kind == HINT_REMOVALS && self->hints.count > 0;

    return count_file_events(self) == 0 && (self->counts[RESTORE_DIRECTORY] == 0 || has_removals);
}

static bool
has_fault(const struct restore_result *self)
{
    static const enum restore_event_kind faults[] = { RESTORE_BLOCKED, RESTORE_IN_USE,
        RESTORE_UNKNOWN, RESTORE_UNSEEN, RESTORE_FAILED, RESTORE_OLDER, RESTORE_DOUBTED,
        RESTORE_SHARED, RESTORE_AWAITED, RESTORE_NEEDS_ROOT, RESTORE_EXPOSED, RESTORE_MODE_UNKNOWN,
        RESTORE_MAYBE_SWAPPED, RESTORE_ERROR };

    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++)
        if (self->counts[faults[i]] > 0)
            return true;
    return self->refusal != RESTORE_NOT_REFUSED || self->is_uncertain;
}

/*
 * In a watched folder, the changed files beside missing ones are the user's work since the accident.
 * A write into a directory that is being deleted makes us choose a time when most of it was gone.
 */
bool
restore_has_succeeded(const struct restore_result *self, bool is_in_folder)
{
    const uint64_t written = restore_count_written(self);
    const bool may_leave_changes = is_in_folder && written > 0;

    return !has_fault(self) && !restore_has_found_nothing(self) &&
        (self->counts[RESTORE_CHANGED] == 0 || may_leave_changes) &&
        (written == 0 || self->hints.just_before <= written);
}
