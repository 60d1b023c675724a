/*
 * primary - restores the paths outside the watched folders, by writing to the server like any client.
 * client/backups/rollback.h keeps what these writes replace.
 */
#include "client/restore/step.h"

#include "base/names/path.h"

static bool
has(struct restore *self, const char *path)
{
    return restore_describe(self, path, &(struct described){});
}

static void
look(struct step *self)
{
    const struct knarr_entry *present = &self->stored.present;

    self->facts.now = !present->uri ? PLAN_ABSENT
        : present->is_directory     ? PLAN_DIRECTORY
                                    : PLAN_FILE;
}

/* The primary's own version is wanted only if its file is intact. */
static bool
has_content(struct step *self)
{
    return !self->earlier || rollback_has_earlier(&self->stored, self->earlier);
}

static bool
always(struct step *)
{
    return true;
}

static bool
never(struct step *)
{
    return false;
}

struct start {
    struct view rest; /* that is still to come */
    bool is_equal;
};

static bool
compare_start(void *start, const void *bytes, size_t length, uint64_t)
{
    struct start *self = start;

    self->is_equal &= length <= self->rest.length && memcmp(bytes, self->rest.at, length) == 0;
    self->rest = view_after(self->rest, self->is_equal ? length : 0);
    return true;
}

static bool
begins_with(struct step *self, struct view bytes)
{
    struct start start = { bytes, true };
    struct knarr_result result;

    if (self->facts.now != PLAN_FILE)
        return false;
    knarr_get(self->rollback.writer, self->uri, 0, bytes.length, compare_start, &start, nullptr,
        &result);
    knarr_result_clear(&result);
    return start.is_equal && start.rest.length == 0;
}

static void
make_parents(struct step *self)
{
    if (strcmp(self->path, self->restore->options->path) == 0)
        rollback_parents(&self->rollback, self->path);
}

static void
keep(struct step *self)
{
    const bool has_other_mode = self->stored.present.mode != self->wanted->mode;

    if (self->facts.then == PLAN_DIRECTORY && self->earlier)
        rollback_directory(&self->rollback, self->earlier, &self->result);
    if (self->facts.then == PLAN_DIRECTORY)
        return;
    if (has_other_mode && self->facts.overwrites && !self->rollback.is_dry)
        knarr_chmod(self->rollback.writer, self->uri, self->wanted->mode, nullptr, &self->result);
    if (self->result.outcome == KNARR_DONE)
        step_emit(self, RESTORE_UNCHANGED);
}

/* We stream a file into the primary, so all that we can do beforehand is to verify it. */
static bool
fetch(struct step *self)
{
    return !self->facts.is_in_database || step_read(self, self->wanted->size, 0, nullptr, nullptr);
}

/* Write the version, or with NULL remove the file. */
static bool
replace(struct step *self, const struct earlier_entry *earlier)
{
    const enum rollback_action action = rollback_replace(&self->stored, earlier, &self->result);

    self->is_unreadable = self->stored.is_unreadable;
    if (self->result.outcome == KNARR_DONE && action == ROLLBACK_KEEP_ONLY_COPY)
        step_emit(self, RESTORE_BLOCKED);
    else if (self->result.outcome == KNARR_DONE)
        step_report_change(self,
            action == ROLLBACK_SET_ASIDE ? self->rollback.aside.reason : nullptr);
    return self->result.outcome == KNARR_DONE && action != ROLLBACK_KEEP_ONLY_COPY;
}

static bool
publish(struct step *self)
{
    make_parents(self);
    return replace(self, self->earlier);
}

static bool
take_away(struct step *self)
{
    bool is_taken;

    if (self->facts.now == PLAN_FILE)
        return replace(self, nullptr);
    if (path_is_scope(view_of(self->path)))
        return false;
    is_taken =
        knarr_remove_empty(self->rollback.writer, self->uri, nullptr, &self->result) == KNARR_DONE;
    if (strcmp(self->result.cause, cause_name(CAUSE_DIRECTORY_NOT_EMPTY)) == 0) {
        knarr_result_clear(&self->result); /* its entries have their own events */
        result_init(&self->result);
    }
    return is_taken;
}

static void
make_directory(struct step *self)
{
    make_parents(self);
    if (self->facts.now == PLAN_FILE && self->rollback.is_dry)
        step_report_change(self, nullptr);
    else if (self->facts.now == PLAN_ABSENT || take_away(self))
        rollback_directory(&self->rollback, self->earlier, &self->result);
}

static void
release(struct step *)
{
}

static void
finish(struct restore *self)
{
    struct knarr_result result;

    rollback_finish(&self->rollback, &result);
    restore_check(self, &result);
}

const struct target primary_target = { has, restore_list_primary, look, has_content,
    .has_writer = never, .seems_older = never, begins_with, keep, make_directory,
    .may_change = always, fetch, publish, take_away, release, finish };
