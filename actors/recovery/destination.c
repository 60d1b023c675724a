/*
 * destination - makes the primary and the catalog equal to the chosen rows.
 *
 *     on the primary                      what happens
 *     ---------------------------------   ---------------------------------------------------
 *     the right file                      stays, and gets mode, time and attributes
 *     a write that no catalog knows       stays, and is reported
 *     another file, or a directory        is set aside, after the right content is verified
 *     a file that a client has removed    is set aside
 *     a file that no row knows            stays, and is reported; --consistent sets it aside
 *     nothing, and the file is redirected the content is verified, and stays on its backup
 *
 * placeholders.c decides about the large files of a folder without a second copy.
 * The next start scans the primary, and hides the rows without a file (journal/replay/rebuild.c).
 * A promotion differs: see in_place.c.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/encryption/form.h"
#include "actors/journal/notes.h"
#include "actors/policy/rules.h"
#include "actors/recovery/decide.h"
#include "backends/place/walk.h"
#include "base/mtime.h"

#include <inttypes.h>
#include <sys/param.h>

/*
 * Return true if the path must be exactly as it was at some time, so no other file may stay there.
 */
static bool
is_exact(const struct recovery_run *self, const char *path)
{
    return run_wants_point(self, view_of(path)) || run_time(self);
}

static enum outcome
change_primary(struct recovery_run *self, struct fiber *fiber, struct change change,
    struct report *report)
{
    assert(self->destination->catalog); /* no change precedes destination_begin() */
    change.seq = ++self->number;
    return blocking_change(run_primary(self, fiber), &change, NULL, report);
}

static enum outcome
remove_seq(struct recovery_run *self, struct fiber *fiber, struct report *report)
{
    const enum outcome outcome =
        change_primary(self, fiber, (struct change){ .kind = REMOVE, .path = PLACE_SEQ }, report);

    if (outcome != DONE)
        return outcome;
    return change_primary(self, fiber,
        (struct change){ .kind = REMOVE_TREE, .path = SEQ_NAME_DIRECTORY }, report);
}

bool
destination_has(struct recovery_run *self, struct fiber *fiber, struct lookup *here)
{
    struct report report;
    enum outcome outcome;

    if (self->destination->place.is_empty)
        return false;
    outcome = blocking_lookup(run_primary(self, fiber), here, &report);
    if (outcome == DONE || report.cause == CAUSE_DAMAGED)
        return true;
    if (!cause_is_absent(report.cause) && report.cause != CAUSE_INVALID_PATH)
        run_check(self, outcome, &report);
    return false;
}

enum outcome
destination_walk(struct recovery_run *self, struct blocking primary, const char *path,
    walk_callback *callback, struct report *report)
{
    enum outcome outcome = DONE;
    struct walk walk;

    walk_init(&walk, primary.kind, primary.backend, path);
    walk.fiber = primary.fiber;
    walk.reads_ahead = !path[1];
    walk.shows_internal = path_is_internal(view_of(path));
    while (outcome == DONE && walk_next(&walk) == WALK_ENTRY)
        outcome = callback(self, &walk, report);
    if (walk.outcome != DONE)
        *report = walk.report;
    unlisted_note_partial(self, &walk);
    walk_fini(&walk);
    return outcome == DONE ? walk.outcome : outcome;
}

/* Return true if the primary has the files of another workspace than the sources. */
static bool
has_other_workspace(const struct recovery_run *self)
{
    const struct place *place = &self->destination->place;
    const char *found = place->marker.workspace, *wanted = self->line->marker.workspace;

    return !place->is_empty && found[0] && wanted[0] && strcmp(found, wanted) != 0;
}

static enum outcome
check_space(struct recovery_run *self, uint64_t needed_bytes, struct report *report)
{
    const struct recovery_destination *destination = self->destination;
    struct space space;

    if (!(destination->kind->traits & HAS_NO_NETWORK) ||
        destination->kind->space(self->sources[SOURCE_PRIMARY].place.backend, &space, report) !=
            DONE)
        return DONE;
    if (!destination->place.is_empty)
        return placeholders_check_space(self, space.free_bytes, report);
    if (!limits_may_fit(self, needed_bytes, space.free_bytes))
        return report_set(report, REFUSED, CAUSE_NO_SPACE,
            "the files need %" PRIu64 " MiB, and there is room for %" PRIu64 " MiB at %.200s",
            (needed_bytes >> 20) + 1, space.free_bytes >> 20, destination->args.place);
    return placeholders_check_space(self, space.free_bytes - MIN(needed_bytes, space.free_bytes),
        report);
}

/* Open the primary. Refuse the files of another workspace, and a disk that is too small. */
enum outcome
destination_begin(struct recovery_run *self, uint64_t needed_bytes, struct report *report)
{
    struct recovery_destination *destination = self->destination;
    struct recovery_source *primary = &self->sources[SOURCE_PRIMARY];
    struct backend_args args = destination->args;
    enum outcome outcome;

    assert(!primary->place.backend && (self->base || !destination->is_consistent));
    args.pool = host_pool(self->host);
    primary->place.kind = destination->kind;
    primary->answers = true;
    self->number = clock_wall_ns() >> 2;
    destination->adds_fork = run_has_merged_fork(self) && run_seeks_newest(self);
    destination->passed_seq = destination->is_consistent ? self->base->recovery_seq + 1 : INT64_MAX;
    if (run_time(self))
        destination->passed_seq = MIN(self->point.seq, INT64_MAX - 1) + 1;
    if (has_other_workspace(self))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "the files at %.200s belong to another workspace. Correct the path, or move them away",
            args.place);
    if (destination->is_in_place) { /* fence first: another server may still use it */
        outcome = destination->begin(destination, report);
        return outcome == DONE ? destination->kind->open(&primary->place.backend, &args, report)
                               : outcome;
    }
    outcome = destination->kind->open(&primary->place.backend, &args, report);
    if (outcome == DONE)
        outcome = check_space(self, needed_bytes, report);
    return outcome == DONE ? destination->begin(destination, report) : outcome;
}

/* ---- making way ---------------------------------------------------------------------------- */

/* Set aside whatever lies at the path, and remove it. */
static enum outcome
take_away(struct recovery_run *self, struct fiber *fiber, const char *path, struct report *report)
{
    const enum outcome outcome = aside_make_way(self, fiber, path, report);

    return outcome == DONE
        ? change_primary(self, fiber, (struct change){ .kind = REMOVE_TREE, .path = path }, report)
        : outcome;
}

/*
 * Set aside any file that lies where this directory or one of its parents belongs, because the
 * backend would simply remove it. We check the parents too, since they may have no rows of their
 * own.
 */
static bool
clear_directory(struct attempt *attempt, struct view directory)
{
    char *path = view_dup(directory);
    struct lookup here = { .path = path };
    struct report report;

    while (path[1] && !destination_has(attempt->run, attempt->fiber, &here))
        path[path_parent(view_of(path)).length] = '\0';
    if (path[1] && !here.entry.is_directory)
        run_check(attempt->run, aside_make_way(attempt->run, attempt->fiber, path, &report),
            &report);
    free(path);
    return attempt->run->outcome == DONE;
}

/* ---- redirected files ---------------------------------------------------------------------- */

static bool
is_released(const struct attempt *attempt, struct catalog_redirected *known)
{
    struct catalog *catalog = attempt->run->destination->catalog;
    struct catalog_row row;

    return catalog_row_get(catalog, attempt->path, &row) && row.seq == attempt->version->seq &&
        catalog_redirected_get(catalog, attempt->path, known) && known->is_released;
}

/*
 * Return true if the source has the content. We try the names in its manifest first, because
 * finding a file by its id alone takes a listing.
 */
static bool
verify_by_id(struct attempt *attempt, unsigned source, uint64_t content_id)
{
    struct copy_address found[COPIES_MAX];
    char path[REDIRECTED_PATH_BYTES];
    bool is_verified = false;

    for (size_t i = inventory_copies(attempt->run->inventory, AT_PATH, attempt, found); i-- > 0;
         free(found[i].path))
        if (!is_verified && found[i].source == source &&
            redirected_id(view_of(found[i].path)) == content_id)
            is_verified = fetch_from(attempt,
                &(struct copy_address){ .source = source, .path = found[i].path });
    redirected_path(path, content_id);
    return is_verified ||
        fetch_from(attempt, &(struct copy_address){ .source = source, .path = path });
}

/* Return true if a holder in the surviving catalog has the right content. */
static bool
verify_at_holder(struct attempt *attempt)
{
    struct recovery_run *run = attempt->run;
    struct catalog_redirected known;
    struct catalog_backup backup;

    for (unsigned i = SOURCE_BACKUPS; i < run->source_count && is_released(attempt, &known); i++) {
        if (catalog_backup_by_place(run->destination->catalog, run->sources[i].marker.id,
                &backup) &&
            catalog_is_holder(known.holders, backup.id) &&
            verify_by_id(attempt, i, known.content_id))
            return true;
    }
    return false;
}

/*
 * Return true if another path already has this content id, which can belong to only one:
 *
 *     1. A client renames a redirected file, which keeps its id.
 *     2. The catalog is lost, and the old name comes back as well (see recovery_wants_path()).
 *     3. Both rows point to the same content. The server would find only the first by that id, and
 *        never learn which backups hold the second. So that path needs a copy of its own.
 *
 * Test: both_names_of_a_renamed_redirected_file_get_content_of_their_own, in
 * recover_rules_story.py.
 */
static bool
is_taken(const struct attempt *attempt, uint64_t content_id)
{
    struct catalog *catalog = attempt->run->destination->catalog;
    struct catalog_redirected file;

    return catalog_redirected_find(catalog, content_id, &file) &&
        !(catalog_redirected_get(catalog, attempt->path, &file) && file.content_id == content_id);
}

/*
 * Return true if one of the rule's targets has an intact copy, and will follow the recovered
 * primary. `content_id` is then the id of that copy, or 0 if it lies at the file's path.
 */
static bool
verify_at_target(struct attempt *attempt, uint64_t *content_id)
{
    struct recovery_run *run = attempt->run;
    const uint64_t targets =
        rules_redirect_targets(run->conf, attempt->path, attempt->version->size);
    struct copy_address found[COPIES_MAX];
    const size_t count = targets ? inventory_copies(run->inventory, AT_PATH, attempt, found) : 0;
    bool is_verified = false;

    for (size_t i = 0; i < count; free(found[i++].path)) {
        const struct recovery_source *source = &run->sources[found[i].source];
        const uint64_t found_id = redirected_id(view_of(found[i].path));
        const struct redirect_facts facts = { .is_recorded = found[i].is_recorded,
            .is_at_own_path = (found_id != 0 && found_id <= INT64_MAX) ||
                strcmp(found[i].path, attempt->path) == 0,
            .is_on_target = source->backup && (targets >> source_index(run, source) & 1),
            .has_forked = source_has_forked(source) };

        if (is_verified || !recovery_leaves_on_backup(&facts))
            continue;
        is_verified =
            fetch_from(attempt,
                &(struct copy_address){ .source = found[i].source, .path = found[i].path }) &&
            !is_taken(attempt, found_id);
        *content_id = is_verified ? found_id : 0;
    }
    return is_verified;
}

/* The run's numbers begin at a quarter of the wall clock, so this id is close to a time. */
static uint64_t
generate_content_id(struct recovery_run *run)
{
    run->number++;
    return CONTENT_ID_GENERATED | (run->number << 2);
}

enum content_location { ON_PRIMARY, ON_BACKUP };
enum { NO_CONTENT_ID = 0 };

/*
 * Record the file as redirected if a rule says so. The server will find its holders later, and
 * release the content if it is still on the primary.
 */
static void
note_redirect(struct attempt *attempt, enum content_location location, uint64_t content_id)
{
    struct recovery_run *run = attempt->run;
    const struct catalog_row *row = &attempt->row;
    struct report report;

    assert(location == ON_PRIMARY || !attempt->writes);
    catalog_redirected_forget(run->destination->catalog, attempt->path);
    if (rules_redirect_targets(run->conf, attempt->path, row->size))
        run_check(run,
            catalog_redirected_put(run->destination->catalog,
                &(struct catalog_redirected){ .path = attempt->path,
                    .content_id =
                        content_id != NO_CONTENT_ID ? content_id : generate_content_id(run),
                    .size = row->size,
                    .mtime_ns = row->mtime_ns,
                    .mode = row->mode,
                    .is_released = location == ON_BACKUP,
                    .is_open = true },
                &report),
            &report);
}

/* ---- rows ---------------------------------------------------------------------------------- */

/*
 * Return true if the primary already has this version, and correct its mode, time and attributes.
 */
static bool
keep_right_file(struct attempt *attempt, const struct lookup *here)
{
    const struct catalog_row *row = &attempt->row;
    struct copy_address own = { .source = SOURCE_PRIMARY,
        .path = view_dup(view_of(attempt->path)) };
    const bool is_right = !here->entry.is_directory &&
        (row->size == SIZE_UNKNOWN || row->size == here->entry.size) && fetch_from(attempt, &own);
    struct report report;

    free(own.path);
    if (is_right && !(attempt->run->destination->kind->traits & HAS_NO_NETWORK))
        attempt->etag = here->entry.version;
    if (is_right &&
        (here->entry.mode != row->mode || here->entry.mtime_ns != row->mtime_ns ||
            !view_equal(attributes_ordinary(attributes_view(here->attributes)),
                attempt_stored_attributes(attempt))))
        return limits_check(attempt,
            change_primary(attempt->run, attempt->fiber,
                (struct change){ .kind = CHMOD,
                    .path = attempt->path,
                    .mode = row->mode,
                    .mtime_ns = copy_mtime_ns(row->mtime_ns),
                    .attributes = attempt_stored_attributes(attempt),
                    .sets_attributes = true },
                &report),
            &report);
    return is_right;
}

/*
 * Return true if the primary's file is only the version that a merged fork has replaced. Seqs of two
 * forks say nothing about their order, so it could pass for a later write with an earlier time:
 *
 *     1. A backup with a later write returns. A plain recovery leaves it out, and keeps some file
 *        that has no row. So its catalog does not describe the primary.
 *     2. Before any start, the operator adds the changes of that backup.
 *     3. The primary's seqs are higher, so it seems to have had the write. We keep the old text.
 *
 * Test: recover_from_says_how_to_go_on_with_a_full_primary[detour], in unreplicated_story.py.
 */
static bool
precedes_fork(const struct attempt *attempt, const struct entry *file)
{
    struct catalog_row row;

    return run_has_merged_fork(attempt->run) &&
        catalog_row_get(attempt->run->destination->catalog, attempt->path, &row) &&
        row.seq <= attempt->run->fork_seq && row.size == file->size &&
        mtime_is_near(file->mtime_ns, row.mtime_ns);
}

/*
 * Return true if the primary's file is a later write. Reading one byte shows whether knarr wrote
 * it.
 */
static bool
keeps_other_file(struct attempt *attempt, const struct lookup *here)
{
    struct recovery_run *run = attempt->run;
    char byte;
    struct reading first = { .path = attempt->path, .into = &byte, .length = 1 };
    struct report report;
    enum outcome outcome;

    if (run->rejoins && !is_exact(run, attempt->path))
        return adopted_keeps_file(attempt, &here->entry);
    if (!recovery_has_unknown_writes(run->destination) || is_exact(run, attempt->path) ||
        precedes_fork(attempt, &here->entry) || placeholder_is_right(attempt, here))
        return false;
    outcome = here->entry.is_placeholder
        ? DONE
        : blocking_read(run_primary(run, attempt->fiber), &first, &report);
    return recovery_keeps_other_file(run->destination,
        &(struct other_file_facts){ .version_seq = attempt->version->seq,
            .version_mtime_ns = attempt->version->mtime_ns,
            .version_changed_ns = attempt->version->changed_ns,
            .mtime_ns = here->entry.mtime_ns,
            .is_damaged = outcome != DONE && report.cause == CAUSE_DAMAGED,
            .is_unchecked = outcome != DONE || first.is_unchecked });
}

/*
 * Return true if the directory of --to needs no download for this version, because it holds either
 * the right file or something that must stay. We replace only an older version that we delivered
 * ourselves.
 */
static bool
keeps_present_file(struct attempt *attempt)
{
    struct recovery_run *run = attempt->run;
    const struct extraction *extraction = run->destination->extraction;
    const struct message_item *version = attempt->version;
    struct present_file present;
    bool is_right;

    if (!extraction ||
        !extraction->find(extraction->context, attempt->fiber, attempt->path, &present))
        return false;
    is_right = version->hash.length > 0
        ? form_recognizes(run->conf->keys, attempt->path, present.hash, version->hash)
        : present.is_ours && present.seq == version->seq;
    if (!is_right && present.is_ours && present.seq < version->seq)
        return false;
    attempt->row.size = present.size;
    memcpy(attempt->row.hash, present.hash, CONTENT_HASH_BYTES);
    run->summary.done.bytes += present.size;
    if (is_right)
        catalog_row_put(run->destination->catalog, &attempt->row);
    else
        summary_note(run, NOTE_OCCUPIED, attempt->path, NULL);
    return true;
}

/*
 * Store the version's row, with the predecessor that its manifest names. Without it:
 *
 *     1. A client creates /a and overwrites it while one disk is away.
 *     2. The catalog is lost. We promote the other backup, so its history is no longer read.
 *     3. The disk returns, and gets the second version as if it were the first. A restore to a time
 *        in between would leave /a out, and could only warn that some files may be missing.
 *
 * Test: a_backup_that_returns_after_the_promotion_learns_that_it_has_missed_a_mode, in
 * promote_loss_story.py.
 */
static void
put_row(struct attempt *attempt, const struct catalog_row *row)
{
    struct catalog *catalog = attempt->run->destination->catalog;

    catalog_row_put(catalog, row);
    if (attempt->version->previous_seq != 0)
        catalog_row_note_previous(catalog, row->path, attempt->version->previous_seq);
}

static bool
put_on_primary(struct attempt *attempt)
{
    struct attributes attributes = { .length = 0 };
    struct placeholder placeholder = { .size = 0 };
    struct lookup here = { .path = attempt->path,
        .attributes = &attributes,
        .placeholder = &placeholder };
    const bool is_occupied = destination_has(attempt->run, attempt->fiber, &here);
    uint64_t content_id = NO_CONTENT_ID;

    /* Only a drill skips files. */
    assert(!run_is_sampling(attempt->run) && !attempt->run->is_recheck);
    attempt->writes = false;
    if (!is_occupied && !clear_directory(attempt, path_parent(view_of(attempt->path))))
        return false;
    if (!is_occupied && verify_at_holder(attempt))
        return true;
    if (is_occupied && keep_right_file(attempt, &here)) {
        note_redirect(attempt, ON_PRIMARY, NO_CONTENT_ID);
    } else if (!is_occupied && verify_at_target(attempt, &content_id)) {
        note_redirect(attempt, ON_BACKUP, content_id);
    } else if (is_occupied && keeps_other_file(attempt, &here)) {
        attempt->has_yielded = true;
        destination_remove_row(attempt->run, attempt->path);
        return true;
    } else {
        attempt->writes = !placeholder_put(attempt, &here);
        if (attempt->writes && !fetch_anywhere(attempt) &&
            !placeholder_keep_unfilled(attempt, &here))
            return false;
        note_redirect(attempt, ON_PRIMARY, NO_CONTENT_ID);
    }
    if (attempt->run->rejoins && !is_occupied)
        summary_note(attempt->run,
            attempt->writes || attempt->row.is_placeholder ? NOTE_ADDED : NOTE_ADDED_REDIRECTED,
            attempt->path, NULL);
    catalog_finding_delete(attempt->run->destination->catalog, 0, attempt->path);
    put_row(attempt, &attempt->row);
    if (attempt->etag != 0)
        catalog_row_note_etag(attempt->run->destination->catalog, attempt->path, attempt->etag);
    return true;
}

/* Give the primary this version and its row. Returns false if no source has the content. */
bool
destination_put_file(struct attempt *attempt)
{
    if (limits_refuse_collision(attempt))
        return false;
    if (!in_place_is_trusted(attempt))
        return keeps_present_file(attempt) || put_on_primary(attempt);
    attempt->writes = false;
    note_redirect(attempt, ON_PRIMARY, NO_CONTENT_ID);
    put_row(attempt, &attempt->row);
    return true;
}

/* Forget what the catalog knows of the path besides its row. Returns false if there is no row. */
static bool
forget_details(struct catalog *catalog, const char *path)
{
    struct catalog_row row;

    if (!catalog_row_get(catalog, path, &row))
        return false;
    catalog_finding_delete(catalog, 0, path);
    if (row.kind != MKDIR)
        catalog_redirected_forget(catalog, path);
    return true;
}

/*
 * Replace the old row directly. After a tombstone, the new row would name no predecessor, and a
 * backup that has missed the earlier change would conclude that the directory did not exist then.
 */
static void
put_directory_row(struct attempt *attempt)
{
    forget_details(attempt->run->destination->catalog, attempt->path);
    put_row(attempt, &attempt->row);
}

/* Make a directory and its row. It gets its final mode and time at the end, after its children. */
void
destination_put_directory(struct attempt *attempt)
{
    struct recovery_run *run = attempt->run;
    struct report report;
    enum outcome outcome;

    attempt_fill_row(attempt);
    if (in_place_is_trusted(attempt)) {
        put_directory_row(attempt);
        return;
    }
    if (limits_refuse_collision(attempt) || !clear_directory(attempt, view_of(attempt->path)))
        return;
    outcome = change_primary(run, attempt->fiber,
        (struct change){ .kind = MKDIR, .path = attempt->path, .mode = attempt->row.mode | 0700 },
        &report);
    if (limits_check(attempt, outcome, &report) && !run->destination->extraction)
        inventory_add_later(run->inventory, attempt->path);
    if (outcome == DONE || !run->destination->extraction) /* a refused one stays as missing */
        put_directory_row(attempt);
}

/* Return true if a manifest has a copy of any version at the attempt's path. */
static bool
is_on_a_backup(const struct attempt *attempt)
{
    struct copy_address found[COPIES_MAX];
    bool is_found = false;

    for (size_t i = inventory_copies(attempt->run->inventory, AT_PATH, attempt, found); i-- > 0;
         free(found[i].path))
        is_found |= found[i].source >= SOURCE_BACKUPS;
    return is_found;
}

static bool
is_excluded_everywhere(const struct attempt *attempt)
{
    const struct conf *conf = attempt->run->conf;

    for (unsigned b = 0; b < conf->backup_count; b++)
        if (!rules_exclusion(conf, b, attempt->path, attempt->version->size))
            return false;
    return true;
}

/*
 * Return true if keeping the row of a missing file is enough to protect its content. A redirected
 * file becomes readable again when its holder returns, and of a file that all backups exclude there
 * is at most an old copy.
 */
static bool
is_expected_to_lack(const struct attempt *attempt)
{
    struct catalog_redirected known;

    return is_released(attempt, &known) ||
        (is_excluded_everywhere(attempt) && !is_on_a_backup(attempt));
}

/* Keep or drop the row of a file that has not come back. */
void
destination_put_missing(struct attempt *attempt)
{
    struct recovery_run *run = attempt->run;
    struct catalog *catalog = run->destination->catalog;
    const bool is_occupied =
        destination_has(run, attempt->fiber, &(struct lookup){ .path = attempt->path });
    const bool has_other_version = is_on_a_backup(attempt);
    const enum missing_action action =
        recovery_decide_missing(&(struct missing_facts){ .is_occupied = is_occupied,
            .may_have_copy = attempt->may_have_copy || has_other_version,
            .lacks_backup = run_lacks_backup(run),
            .lacks_size = attempt->version->size > INT64_MAX,
            .wants_point = is_exact(run, attempt->path) && !attempt->refusal });
    struct catalog_row row;
    struct report report;

    /* No scan follows a promotion. After a refusal, the scan would send this file to the backups. */
    if (is_occupied && (run_is_in_place(run) || attempt->refusal))
        run_check(run, take_away(run, attempt->fiber, attempt->path, &report), &report);
    /* A kept row protects the copies at its own path, so they cast no doubt on other files. */
    run->has_missed_copy |=
        attempt->may_have_copy || (action == MISSING_KEEP_ROW ? is_occupied : has_other_version);
    if (action == MISSING_KEEP_ROW && is_expected_to_lack(attempt))
        run->expected_count++;
    if (action == MISSING_DROP_ROW || run->destination->extraction) {
        destination_remove_row(run, attempt->path);
        return;
    }
    if (!catalog_row_get(catalog, attempt->path, &row) || row.seq != attempt->version->seq) {
        destination_remove_row(run, attempt->path);
        attempt_fill_row(attempt);
        row = attempt->row;
    }
    row.is_placeholder = false; /* or a repair would write one that nothing can fill */
    row.is_uncertain = action == MISSING_KEEP_UNCERTAIN_ROW;
    put_row(attempt, &row);
}

/*
 * Replace the row with a tombstone. Its seq is 0, so it does not make any backup remove its copy.
 */
void
destination_remove_row(struct recovery_run *self, const char *path)
{
    if (forget_details(self->destination->catalog, path))
        catalog_row_put(self->destination->catalog,
            &(struct catalog_row){ .path = path, .kind = REMOVE });
}

/* ---- the end ------------------------------------------------------------------------------- */

/* If an entry of the primary has no row, keep it or set it aside. */
static enum outcome
handle_leftover(struct recovery_run *self, struct walk *walk, struct report *report)
{
    const struct recovery_destination *destination = self->destination;
    const enum leftover_rule rule = recovery_leftover_rule(destination, is_exact(self, walk->path));
    struct catalog_row row;

    assert(self->job_count == 0); /* else the row could still come */
    if (catalog_row_get(destination->catalog, walk->path, &row) ||
        inventory_wants_below(self->inventory, walk->path, 0)) {
        in_place_show_row(self, walk);
        return DONE;
    }
    if (catalog_is_broken(destination->catalog, report) || self->outcome != DONE)
        return RETRY;
    if (rule == LEFTOVERS_STAY ||
        (rule == LEFTOVERS_ASIDE_IF_LISTED && !inventory_lists(self->inventory, walk->path))) {
        if (!walk->entry.is_directory) {
            summary_note(self, walk->entry.is_placeholder ? NOTE_UNFILLED : NOTE_UNKNOWN,
                walk->path, NULL);
            self->summary.found.files++;
            self->summary.found.bytes += walk->entry.size;
        }
        return DONE;
    }
    walk_prune(walk);
    return take_away(self, walk->fiber, walk->path, report);
}

static enum outcome
handle_leftovers(struct recovery_run *self, struct fiber *fiber, struct report *report)
{
    if (self->destination->place.is_empty || self->destination->extraction)
        return DONE;
    if (!run_is_in_place(self))
        return destination_walk(self, run_primary(self, fiber), "/", handle_leftover, report);
    return in_place_renew_rows(self, fiber, handle_leftover, report);
}

/*
 * Record the recovery in the catalog, and on which backups it explains the extra files. If asked,
 * we also pause the other backups: the recovery may only be a trial, and the old server may still
 * need them.
 */
static void
note_backups(struct recovery_run *self)
{
    const struct conf *conf = self->conf;
    const bool seeks_files = self->summary.counts[NOTE_MISSING] > self->expected_count &&
        history_may_lack_older_file(self);

    journal_note_recovery(self->destination->catalog);
    if (self->destination->is_in_place)
        journal_end_pause(self->destination->catalog, self->named->marker.id);
    for (size_t b = 0; b < conf->backup_count && self->destination->pauses_others; b++)
        if ((conf_durable_receivers(conf) >> b & 1) && &conf->backups[b] != self->named->backup)
            journal_note_paused(self->destination->catalog, conf->backups[b].name);
    for (unsigned i = SOURCE_BACKUPS; i < self->source_count; i++) {
        const struct recovery_source *source = &self->sources[i];

        if (recovery_explains_extras(self->summary.counts, self->has_missed_copy, source))
            journal_note_seen(self->destination->catalog, source->marker.id);
        journal_note_may_have_missing(self->destination->catalog, source->name,
            (seeks_files || adopted_awaits(self, source)) && !source->answers);
        journal_note_awaits_comparison(self->destination->catalog, source->name,
            source->has_rows || !source->answers);
        if (source->has_rows)
            journal_take_plain_time(self->destination->catalog, conf, &source->marker);
    }
}

/* Handle the files without a row, complete the directories, and flush the primary. */
enum outcome
destination_finish(struct recovery_run *self, struct fiber *fiber, struct report *report)
{
    struct recovery_destination *destination = self->destination;
    enum outcome outcome = handle_leftovers(self, fiber, report);
    char path[PATH_BYTES_MAX + 1] = "";
    struct catalog_row row;

    while (outcome == DONE && inventory_next_path(self->inventory, PATHS_LATER, path))
        if (catalog_row_get(destination->catalog, path, &row) &&
            (row.mtime_ns != 0 || (row.mode & 0700) != 0700))
            outcome = change_primary(self, fiber,
                (struct change){ .kind = CHMOD,
                    .path = path,
                    .mode = row.mode,
                    .mtime_ns = row.mtime_ns },
                report);
    /*
     * PLACE_SEQ must stay if we have kept files without a row (see describes_primary()):
     *
     *     1. We keep a write that no backup has. It gets its row only from the next start's scan.
     *     2. The operator repeats the recovery before that start.
     *     3. Our catalog would seem to know every write, so the old version would replace the file.
     *
     * Test: the_recovery_keeps_writes_that_no_backup_has_also_if_it_is_repeated, in
     * lost_catalog_story.py.
     */
    if (outcome == DONE &&
        self->summary.counts[NOTE_UNKNOWN] + self->summary.counts[NOTE_UNFILLED] == 0)
        outcome = remove_seq(self, fiber, report);
    destination->is_complete = recovery_is_complete(self->summary.counts);
    if (destination->extraction)
        destination->extraction->has_faults = summary_has_faults(&self->summary);
    journal_note_refusals(destination->catalog, self->summary.has_refusals);
    history_conclude(self);
    note_backups(self);
    alarms_conclude(self);
    adopted_conclude(self);
    if (outcome == DONE) /* last, because its notes say nothing about the history */
        outcome = unreplicated_conclude(self, fiber, report);
    return outcome == DONE ? blocking_flush(run_primary(self, fiber), report) : outcome;
}
