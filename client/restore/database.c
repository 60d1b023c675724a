/*
 * database - restores a SQLite database and its logs as one file. SQLite trusts any log that it finds:
 *
 *     1. A program is killed, and leaves db-wal with the pages of its last transactions.
 *     2. We put last week's db in the place of today's.
 *     3. SQLite applies today's pages to it, and the database is corrupt.
 *
 * So the logs that did not exist at the time are taken away, even without `deletes`. We download all
 * parts before we change the first, and the database itself comes last.
 * Tests: restore_database_story.py.
 */
#include "client/restore/step.h"

#include <errno.h>
#include <sys/param.h>

struct database {
    struct step *parts[DATABASE_PARTS];
    enum plan_action actions[DATABASE_PARTS];
    bool has_changed;
};

static void
database_fini(struct database *self)
{
    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        step_free(&self->parts[part]);
}

/* ---- is it one? ------------------------------------------------------------------------------ */

static bool
take_start(void *start, const void *bytes, size_t length, uint64_t)
{
    bytes_add(start, (struct view){ bytes, length });
    return true;
}

/* A version that we cannot read counts as one, so that its logs stay with the present file. */
static bool
began_with_header(struct step *main)
{
    [[gnu::cleanup(bytes_free)]] struct bytes start = {};

    if (main->facts.then != PLAN_FILE || main->wanted->size < sizeof DATABASE_MAGIC)
        return false;
    if (step_read(main, 0, sizeof DATABASE_MAGIC, take_start, &start))
        return view_equal(bytes_view(&start),
            (struct view){ DATABASE_MAGIC, sizeof DATABASE_MAGIC });
    knarr_result_clear(&main->result);
    result_init(&main->result);
    main->is_unreadable = false;
    return true;
}

static bool
has_log(const struct database *self)
{
    struct restore *restore = self->parts[PART_MAIN]->restore;

    for (enum database_part part = 0; part < PART_MAIN; part++)
        if (self->parts[part]->wanted || restore->target->has(restore, self->parts[part]->path))
            return true;
    return false;
}

static bool
is_database(const struct database *self)
{
    struct step *main = self->parts[PART_MAIN];
    const struct target *target = main->restore->target;

    target->look(main);
    return main->result.outcome == KNARR_DONE && has_log(self) &&
        (target->begins_with(main, (struct view){ DATABASE_MAGIC, sizeof DATABASE_MAGIC }) ||
            began_with_header(main));
}

/* ---- one recovery point ---------------------------------------------------------------------- */

struct point {
    uint64_t at_ns;
    struct earlier_entry *entries[DATABASE_PARTS];
    enum database_part part; /* that is being asked for */
};

static void
point_fini(struct point *self)
{
    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        free(self->entries[part]);
}

static void
note_point(void *point, const struct earlier_backup *backup)
{
    struct point *self = point;

    self->at_ns = MAX(self->at_ns, backup->point_ns);
}

static bool
note_entry(void *point, const struct earlier_entry *found)
{
    struct point *self = point;

    free(self->entries[self->part]);
    self->entries[self->part] = earlier_copy(found);
    return true;
}

/* Ask for one part at a point. At first, `at_ns` is 0, and the answer tells us the point. */
static bool
ask_point(struct point *self, const struct step *step)
{
    struct earlier_listing listing = { { self->at_ns ? self->at_ns : step->rollback.time.at_ns,
                                           true, step->rollback.time.backup },
        step->path, SCOPE_PATH, note_entry, note_point, .context = self };
    struct knarr_result result;

    earlier_list(step->rollback.reader, &listing, &result);
    knarr_result_clear(&result);
    return result.outcome == KNARR_DONE && self->at_ns > 0;
}

static bool
find_point(struct point *self, const struct database *database)
{
    self->part = PART_MAIN;
    if (!ask_point(self, database->parts[PART_MAIN]))
        return false;
    for (self->part = 0; self->part < DATABASE_PARTS; self->part++)
        if (!ask_point(self, database->parts[self->part]))
            return false;
    return self->entries[PART_MAIN] && self->entries[PART_MAIN]->exists;
}

/*
 * Between two points, a backup that has missed or thinned out versions may have the new log with the
 * old database. If every part is certain, they are a state that the primary had, just like a point,
 * and a later one.
 */
static bool
needs_point(const struct database *self)
{
    const struct step *main = self->parts[PART_MAIN];
    bool is_unsure = false, had_log = false;

    for (enum database_part part = 0; part < DATABASE_PARTS; part++) {
        const struct step *step = self->parts[part];
        const bool has_gap =
            step->listed && step->wanted != &step->present.entry && step->listed->is_unsure;

        is_unsure |= has_gap;
        had_log |= (part == PART_WAL || part == PART_JOURNAL) && (step->wanted || has_gap);
    }
    return had_log && is_unsure && !main->rollback.time.is_consistent;
}

static void
choose_point(struct database *self)
{
    struct step *main = self->parts[PART_MAIN];
    [[gnu::cleanup(point_fini)]] struct point point = {};

    if (!find_point(&point, self)) {
        struct report why;

        report_set(&why, REFUSED, CAUSE_NOT_FOUND,
            "no recovery point up to that time has this database, and its log may not fit it. "
            "Choose a later time");
        result_report(&main->result, REFUSED, &why);
        return;
    }
    for (enum database_part part = 0; part < DATABASE_PARTS; part++) {
        step_want(self->parts[part], point.entries[part],
            (struct earlier_time){ point.at_ns, true, main->rollback.time.backup });
        point.entries[part] = nullptr;
    }
    restore_emit(main->restore,
        (struct restore_event){ RESTORE_FROM_POINT, main->path, .time_ns = point.at_ns });
}

/* Without a time, the primary's files come first. But a log from the backups fits only their database. */
static void
choose_one_source(struct database *self)
{
    bool is_from_backups = false;

    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        is_from_backups |= self->parts[part]->earlier != nullptr;
    for (enum database_part part = 0; part < DATABASE_PARTS && is_from_backups; part++)
        if (!rollback_is_answer(&self->parts[part]->rollback, &self->parts[part]->present.entry,
                nullptr))
            step_want_listed(self->parts[part]);
}

/* ---- the work -------------------------------------------------------------------------------- */

static bool
has_failed(const struct database *self)
{
    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        if (self->parts[part]->result.outcome != KNARR_DONE)
            return true;
    return false;
}

/* If the folder has lost the database, and only the primary has its last state, all of that comes. */
static void
rescue(struct database *self)
{
    struct restore *restore = self->parts[PART_MAIN]->restore;
    bool is_needed = false;

    for (enum database_part part = 0; part < DATABASE_PARTS; part++) {
        if (restore->target->has(restore, self->parts[part]->path))
            return;
        is_needed = is_needed || step_needs_rescue(self->parts[part]);
    }
    for (enum database_part part = 0; part < DATABASE_PARTS && is_needed && !has_failed(self);
         part++)
        step_rescue(self->parts[part]);
}

/* A program that runs has logs of its own, and without a time, an existing database is no business of ours. */
static void
decide(struct database *self)
{
    const struct step *main = self->parts[PART_MAIN];
    struct restore *restore = main->restore;
    bool has_writer = false;

    for (enum database_part part = 0; part < DATABASE_PARTS; part++) {
        struct step *step = self->parts[part];

        step->facts.is_in_database = true;
        self->actions[part] = step_decide(step);
        has_writer |= step->facts.now == PLAN_FILE && restore->target->has_writer(step);
    }
    plan_join(self->actions, DATABASE_PARTS, has_writer);
    if (main->facts.has_time || (main->facts.now == PLAN_ABSENT || restore->result->is_file))
        return;
    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        if (!plan_changes(self->actions[part]))
            self->actions[part] = PLAN_IGNORE;
}

static bool
is_written(const struct database *self, enum database_part part)
{
    return self->actions[part] == PLAN_CREATE || self->actions[part] == PLAN_REPLACE;
}

static void
fetch(struct database *self)
{
    for (enum database_part part = 0; part < DATABASE_PARTS && !has_failed(self); part++)
        if (is_written(self, part))
            step_fetch(self->parts[part]);
}

/* Remove the old parts if the user has given them up, and the new ones are sure to come. */
static bool
make_room(struct database *self)
{
    bool is_needed = false;

    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        is_needed |= step_lacks_room(self->parts[part]);
    for (enum database_part part = 0; part < DATABASE_PARTS && is_needed; part++)
        is_needed = !is_written(self, part) || step_can_read(self->parts[part]);
    for (enum database_part part = DATABASE_PARTS; part-- > 0 && is_needed;) {
        if (!plan_changes(self->actions[part]) || self->parts[part]->facts.now != PLAN_FILE)
            continue;
        is_needed = step_vacate(self->parts[part]);
        self->has_changed |= is_needed;
        if (!is_written(self, part))
            self->actions[part] = PLAN_IGNORE;
    }
    return is_needed;
}

static void
change(struct database *self)
{
    const struct target *target = self->parts[PART_MAIN]->restore->target;

    for (enum database_part part = 0; part < DATABASE_PARTS && !has_failed(self); part++)
        if (plan_changes(self->actions[part]))
            target->may_change(self->parts[part]);
    fetch(self);
    if (make_room(self))
        fetch(self);
    for (enum database_part part = 0; part < DATABASE_PARTS && !has_failed(self); part++) {
        if (is_written(self, part))
            target->publish(self->parts[part]);
        else
            step_act(self->parts[part], self->actions[part]);
        self->has_changed |= plan_changes(self->actions[part]) && !has_failed(self);
    }
}

static bool
has_existed(const struct database *self)
{
    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        if (self->parts[part]->wanted)
            return true;
    return false;
}

static bool
has_only_files(const struct database *self)
{
    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        if (self->parts[part]->facts.then == PLAN_DIRECTORY)
            return false;
    return self->parts[PART_MAIN]->facts.now != PLAN_DIRECTORY;
}

static void
restore_together(struct database *self)
{
    const struct step *main = self->parts[PART_MAIN];

    if (!has_failed(self))
        choose_one_source(self);
    rescue(self);
    if (!has_failed(self) && needs_point(self))
        choose_point(self);
    if (!has_failed(self))
        decide(self);
    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        if (is_written(self, part) && self->parts[part]->facts.now == PLAN_DIRECTORY)
            step_fail(self->parts[part], "written", EISDIR);
    if (!main->rollback.is_dry && !main->restore->only_checks)
        change(self);
    else
        for (enum database_part part = 0; part < DATABASE_PARTS && !has_failed(self); part++)
            step_act(self->parts[part], self->actions[part]);
    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        step_end(self->parts[part]);
    if (has_failed(self))
        step_emit(main, self->has_changed ? RESTORE_DATABASE_MIXED : RESTORE_DATABASE_STAYS);
}

/* Of the files that only look like a database, those that came later are left to the walk. */
static void
restore_apart(struct database *self)
{
    for (enum database_part part = 0; part < DATABASE_PARTS; part++) {
        struct step *step = self->parts[part];

        if (!restore_is_within(step->path, step->restore->options->path))
            continue;
        if (step->wanted || step->result.outcome != KNARR_DONE) {
            text_set_add(&step->restore->seen, step->path);
            step_run(step);
        }
    }
}

void
database_restore(struct restore *restore, const struct rollback *model, const char *path)
{
    [[gnu::cleanup(database_fini)]] struct database self = {};

    for (enum database_part part = 0; part < DATABASE_PARTS; part++) {
        AUTO_FREE char *name = database_path(path, part);

        self.parts[part] = step_find(restore, model, name);
        self.parts[part]->uncounted_bytes =
            self.parts[part]->earlier ? self.parts[part]->wanted->size : 0;
    }
    if (!has_existed(&self) || !is_database(&self) || !has_only_files(&self)) {
        restore_apart(&self);
        return;
    }
    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        text_set_add(&restore->seen, self.parts[part]->path);
    restore_together(&self);
}
