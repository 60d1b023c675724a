/*
 * target - makes the primary and the catalog equal to the chosen rows.
 *
 *     on the primary                      what happens
 *     ---------------------------------   ---------------------------------------------------
 *     the right file                      stays, and gets mode, time and attributes
 *     another file, or a directory        is set aside, after the right content is proved
 *     a file that a client has removed    is set aside
 *     a file that no row knows            stays, and is named; with --whole, is set aside
 *     nothing, and the file is redirected the content is proved, and stays on its backup
 *
 * The next start scans the primary, and hides the rows without a file (journal/recovery/rebuild.c).
 */
#include "actors/restore/restore_internal.h"

#include "actors/journal/journal.h"
#include "actors/policy/rules.h"
#include "backends/place/aside.h"
#include "backends/place/verification.h"
#include "backends/place/walk.h"
#include "base/mtime.h"

#include <inttypes.h>

static struct blocking
primary_of(const struct run *self, struct fiber *fiber)
{
    return source_place(&self->sources[SOURCE_PRIMARY], fiber);
}

static enum outcome
change_primary(struct run *self, struct fiber *fiber, struct change change, struct report *report)
{
    change.seq = ++self->number;
    return blocking_change(primary_of(self, fiber), &change, NULL, report);
}

/* False: nothing is there.  */
static bool
look(struct run *self, struct fiber *fiber, struct lookup *here)
{
    struct report report;
    enum outcome outcome;

    if (self->target->place.is_empty)
        return false;
    outcome = blocking_lookup(primary_of(self, fiber), here, &report);
    if (outcome == DONE || report.cause == CAUSE_DAMAGED)
        return true;
    if (!cause_is_absent(report.cause) && report.cause != CAUSE_INVALID_PATH)
        run_check(self, outcome, &report);
    return false;
}

enum outcome
target_begin(struct run *self, uint64_t room_bytes, struct report *report)
{
    struct restore_target *target = self->target;
    struct source *primary = &self->sources[SOURCE_PRIMARY];
    struct backend_args args = target->args;
    struct space space;
    enum outcome outcome;

    args.pool = host_pool(self->host);
    args.skips_syncs = false;
    primary->place.kind = target->kind;
    primary->answers = true;
    self->number = clock_wall_ns() >> 2;
    target->passed_seq = target->is_whole ? self->base->whole_seq + 1 : INT64_MAX;
    if (target->place.marker.workspace[0] && !target->place.is_empty &&
        self->line->marker.workspace[0] &&
        strcmp(target->place.marker.workspace, self->line->marker.workspace) != 0)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "the files at %.200s belong to another workspace. Correct the path, or move them away",
            args.place);
    outcome = target->kind->open(&primary->place.backend, &args, report);
    if (outcome == DONE && target->place.is_empty && (target->kind->traits & HAS_NO_NETWORK) &&
        target->kind->space(primary->place.backend, &space, report) == DONE &&
        space.free_bytes < room_bytes)
        return report_set(report, REFUSED, CAUSE_NO_SPACE,
            "the files need %" PRIu64 " MiB, and there is room for %" PRIu64 " MiB at %.200s",
            (room_bytes >> 20) + 1, space.free_bytes >> 20, args.place);
    return outcome == DONE ? target->begin(target, report) : outcome;
}

/* ---- setting aside ------------------------------------------------------------------------- */

static enum outcome
set_aside(struct run *self, struct fiber *fiber, const char *path, const struct entry *entry,
    struct report *report)
{
    char *name = aside_name(path, ++self->number);
    const enum outcome outcome = aside_link(primary_of(self, fiber), "primary", self->number,
        &(struct verification){ .path = path, .entry = *entry }, name, report);

    if (outcome == DONE) {
        struct catalog_finding finding = { .kind = FINDING_ASIDE,
            .size = entry->size,
            .since_ns = clock_wall_ns() };

        strcpy(finding.path, name);
        catalog_finding_put(self->target->catalog, 0, &finding);
        summary_note(self, NOTE_SET_ASIDE, path, NULL);
    }
    free(name);
    return outcome;
}

typedef enum outcome visitor(struct run *, struct walk *, struct report *);

static enum outcome
walk_primary(struct run *self, struct fiber *fiber, const char *path, visitor *visit,
    struct report *report)
{
    const struct blocking primary = primary_of(self, fiber);
    enum outcome outcome = DONE;
    struct walk walk;

    walk_init(&walk, primary.kind, primary.backend, path);
    walk.fiber = fiber;
    while (outcome == DONE && walk_next(&walk) == WALK_ENTRY)
        outcome = visit(self, &walk, report);
    if (walk.outcome != DONE)
        *report = walk.report;
    walk_fini(&walk);
    return outcome == DONE ? walk.outcome : outcome;
}

static enum outcome
set_file_aside(struct run *self, struct walk *walk, struct report *report)
{
    return walk->entry.is_directory
        ? DONE
        : set_aside(self, walk->fiber, walk->path, &walk->entry, report);
}

enum outcome
target_make_way(struct run *self, struct fiber *fiber, const char *path, struct report *report)
{
    struct lookup here = { .path = path };
    enum outcome outcome;

    if (!look(self, fiber, &here)) {
        *report = self->report;
        return self->outcome;
    }
    outcome = here.entry.is_directory ? walk_primary(self, fiber, path, set_file_aside, report)
                                      : set_aside(self, fiber, path, &here.entry, report);
    return outcome == DONE ? blocking_flush(primary_of(self, fiber), report) : outcome;
}

/* A backend removes a file that is in the way of a directory, and a parent may have no row. */
static bool
clear_directory(struct wish *wish, struct view directory)
{
    char *path = view_dup(directory);
    struct lookup here = { .path = path };
    struct report report;

    while (path[1] && !look(wish->run, wish->fiber, &here))
        path[path_parent(view_of(path)).length] = '\0';
    if (path[1] && !here.entry.is_directory)
        run_check(wish->run, target_make_way(wish->run, wish->fiber, path, &report), &report);
    free(path);
    return wish->run->outcome == DONE;
}

/* ---- redirected files ---------------------------------------------------------------------- */

static bool
is_released(const struct wish *wish, struct catalog_redirected *known)
{
    struct catalog *catalog = wish->run->target->catalog;
    struct catalog_row row;

    return catalog_row_get(catalog, wish->path, &row) && row.seq == wish->version->seq &&
        catalog_redirected_get(catalog, wish->path, known) && known->is_released;
}

/* True if a keeper in the surviving catalog has the content. */
static bool
prove_kept(struct wish *wish)
{
    struct run *run = wish->run;
    struct catalog_redirected known;
    struct catalog_backup backup;
    char path[REDIRECTED_PATH_BYTES];

    for (unsigned i = SOURCE_BACKUPS; i < run->source_count && is_released(wish, &known); i++) {
        redirected_path(path, known.content_id);
        if (catalog_backup_by_place(run->target->catalog, run->sources[i].marker.id, &backup) &&
            catalog_is_holder(known.holders, backup.id) &&
            fetch_from(wish, &(struct copy_location){ i, path, false }))
            return true;
    }
    return false;
}

/* True if a target of the rules has exactly this file, and will follow the restored primary. */
static bool
prove_at_target(struct wish *wish)
{
    struct run *run = wish->run;
    const uint64_t holders = rules_redirect_targets(run->conf, wish->path, wish->version->size);
    struct copy_location found[LOCATIONS_MAX];
    const size_t count = holders ? plan_locations(run->plan, AT_PATH, wish, found) : 0;
    bool is_proved = false;

    for (size_t i = 0; i < count; free(found[i++].path)) {
        const struct source *source = &run->sources[found[i].source];

        if (!is_proved && found[i].is_recorded && strcmp(found[i].path, wish->path) == 0 &&
            source->limit == UINT64_MAX && (holders >> (source->backup - run->conf->backups) & 1))
            is_proved =
                fetch_from(wish, &(struct copy_location){ found[i].source, found[i].path, false });
    }
    return is_proved;
}

/* The server finds the keepers of an open file, and lets the content go (redirect/offload.c). */
static void
note_redirect(struct wish *wish, bool is_away)
{
    struct run *run = wish->run;
    const struct catalog_row *row = &wish->row;
    struct report report;

    catalog_redirected_forget(run->target->catalog, wish->path);
    if (rules_redirect_targets(run->conf, wish->path, row->size))
        run_check(run,
            catalog_redirected_put(run->target->catalog,
                &(struct catalog_redirected){ .path = wish->path,
                    .content_id = CONTENT_ID_GENERATED | ++run->number << 2,
                    .size = row->size,
                    .mtime_ns = row->mtime_ns,
                    .mode = row->mode,
                    .is_released = is_away,
                    .is_open = true },
                &report),
            &report);
}

/* ---- rows ---------------------------------------------------------------------------------- */

static bool
keep_right_file(struct wish *wish, const struct lookup *here)
{
    const struct catalog_row *row = &wish->row;
    struct copy_location own = { SOURCE_PRIMARY, view_dup(view_of(wish->path)), false };
    const bool is_right = !here->entry.is_directory &&
        (row->size == SIZE_UNKNOWN || row->size == here->entry.size) && fetch_from(wish, &own);
    struct report report;

    free(own.path);
    if (is_right &&
        (here->entry.mode != row->mode || here->entry.mtime_ns != row->mtime_ns ||
            !view_equal(attributes_view(here->attributes), row->attributes)))
        run_check(wish->run,
            change_primary(wish->run, wish->fiber,
                (struct change){ .kind = CHMOD,
                    .path = wish->path,
                    .mode = row->mode,
                    .mtime_ns = copy_mtime_ns(row->mtime_ns),
                    .attributes = row->attributes,
                    .sets_attributes = true },
                &report),
            &report);
    return is_right;
}

/* Without the catalog, only the primary may have the last writes of clients. */
static bool
may_be_newer(const struct wish *wish, const struct entry *here)
{
    const struct restore_target *target = wish->run->target;

    return !target->is_described && !target->is_whole && target->place.has_seq &&
        mtime_is_before(wish->version->mtime_ns, here->mtime_ns);
}

bool
target_put_file(struct wish *wish)
{
    struct attributes attributes = { .length = 0 };
    struct lookup here = { .path = wish->path, .attributes = &attributes };
    const bool is_occupied = look(wish->run, wish->fiber, &here);

    wish->writes = false;
    if (!is_occupied && !clear_directory(wish, path_parent(view_of(wish->path))))
        return false;
    if (!is_occupied && prove_kept(wish))
        return true;
    if (is_occupied ? keep_right_file(wish, &here) : prove_at_target(wish)) {
        note_redirect(wish, !is_occupied);
    } else if (is_occupied && may_be_newer(wish, &here.entry)) {
        target_remove_row(wish->run, wish->path);
        return true;
    } else {
        wish->writes = true;
        if (!fetch_anywhere(wish))
            return false;
        note_redirect(wish, false);
    }
    catalog_finding_delete(wish->run->target->catalog, 0, wish->path);
    catalog_row_put(wish->run->target->catalog, &wish->row);
    return true;
}

/* The directory gets its mode and time at the end. */
void
target_put_directory(struct wish *wish)
{
    struct run *run = wish->run;
    struct report report;
    enum outcome outcome;

    wish_describe(wish);
    if (!clear_directory(wish, view_of(wish->path)))
        return;
    outcome = change_primary(run, wish->fiber,
        (struct change){ .kind = MKDIR, .path = wish->path, .mode = wish->row.mode | 0700 },
        &report);
    target_remove_row(run, wish->path);
    if (outcome != DONE && report.cause == CAUSE_INVALID_PATH) {
        summary_note(run, NOTE_MISSING, wish->path, report.text);
    } else if (run_check(run, outcome, &report)) {
        catalog_row_put(run->target->catalog, &wish->row);
        plan_add_later(run->plan, wish->path);
    }
}

/*
 * The row stays while some copy may exist, so no prune takes that copy. Any other row is doubted,
 * and stays only for a repeated restore. With --whole, another version must not pass for the file.
 */
void
target_put_missing(struct wish *wish)
{
    struct run *run = wish->run;
    struct catalog *catalog = run->target->catalog;
    const bool is_occupied = look(run, wish->fiber, &(struct lookup){ .path = wish->path });
    const bool stays = is_occupied || wish->has_hope || run->summary.counts[NOTE_BACKUP] > 0;
    struct catalog_row row;

    if ((is_occupied && run->target->is_whole) || wish->version->size > INT64_MAX) {
        target_remove_row(run, wish->path);
        return;
    }
    if (!catalog_row_get(catalog, wish->path, &row) || row.seq != wish->version->seq) {
        target_remove_row(run, wish->path);
        wish_describe(wish);
        row = wish->row;
    }
    row.is_doubted = !stays;
    catalog_row_put(catalog, &row);
}

/* A tombstone with seq 0 removes no copy from a backup. */
void
target_remove_row(struct run *self, const char *path)
{
    struct catalog_row row;

    if (!catalog_row_get(self->target->catalog, path, &row))
        return;
    catalog_finding_delete(self->target->catalog, 0, path);
    if (row.kind != MKDIR)
        catalog_redirected_forget(self->target->catalog, path);
    catalog_row_put(self->target->catalog, &(struct catalog_row){ .path = path, .kind = REMOVE });
}

/* ---- the end ------------------------------------------------------------------------------- */

static enum outcome
judge_leftover(struct run *self, struct walk *walk, struct report *report)
{
    const struct restore_target *target = self->target;
    struct catalog_row row;
    enum outcome outcome;

    if (catalog_row_get(target->catalog, walk->path, &row) ||
        plan_wants_below(self->plan, walk->path, 0))
        return DONE;
    if (catalog_is_broken(target->catalog, report) || self->outcome != DONE)
        return RETRY;
    if (!target->is_whole && !(target->is_described && plan_lists(self->plan, walk->path))) {
        if (!walk->entry.is_directory)
            summary_note(self, NOTE_UNKNOWN, walk->path, NULL);
        return DONE;
    }
    walk_prune(walk);
    outcome = target_make_way(self, walk->fiber, walk->path, report);
    return outcome == DONE ? change_primary(self, walk->fiber,
                                 (struct change){ .kind = REMOVE_TREE, .path = walk->path }, report)
                           : outcome;
}

/* If no file lacks, each extra file of a backup that was read is left out on purpose. */
static void
note_backups(struct run *self)
{
    const uint64_t *counts = self->summary.counts;
    const bool is_clear =
        self->target->is_complete && counts[NOTE_UNLISTED] + counts[NOTE_DISPLACED] == 0;

    journal_note_restore(self->target->catalog);
    for (unsigned i = SOURCE_BACKUPS; is_clear && i < self->source_count; i++)
        if (self->sources[i].answers && self->sources[i].limit == UINT64_MAX &&
            !self->sources[i].has_gap)
            journal_note_judged(self->target->catalog, self->sources[i].marker.id);
}

enum outcome
target_finish(struct run *self, struct fiber *fiber, struct report *report)
{
    struct restore_target *target = self->target;
    enum outcome outcome =
        target->place.is_empty ? DONE : walk_primary(self, fiber, "/", judge_leftover, report);
    char path[PATH_BYTES_MAX + 1] = "";
    struct catalog_row row;

    while (outcome == DONE && plan_next_path(self->plan, PATHS_LATER, path))
        if (catalog_row_get(target->catalog, path, &row) &&
            (row.mtime_ns != 0 || (row.mode & 0700) != 0700))
            outcome = change_primary(self, fiber,
                (struct change){ .kind = CHMOD,
                    .path = path,
                    .mode = row.mode,
                    .mtime_ns = row.mtime_ns },
                report);
    if (outcome == DONE)
        outcome = change_primary(self, fiber, (struct change){ .kind = REMOVE, .path = PLACE_SEQ },
            report);
    target->is_complete =
        self->summary.counts[NOTE_MISSING] + self->summary.counts[NOTE_OLDER] == 0;
    history_conclude(self);
    note_backups(self);
    return outcome == DONE ? blocking_flush(primary_of(self, fiber), report) : outcome;
}
