/*
 * apply - makes one path equal to its row.
 *
 *     look the path up ──▶ identify the file there ──▶ keep or drop that file ──▶ write or remove
 *
 * inspect.c takes the first two steps. The table shows that the other two cover every case. Each
 * row wants one of six things, and apply_by_kind() picks that line. Each path has nothing, a file
 * or a directory, and the line's function picks that column.
 *
 *     the row wants        nothing is there   a file is there             a directory is there
 *     ------------------   ----------------   -------------------------   --------------------
 *     a file:              bring_content      the right one: keep_file;   give_up_directory,
 *     apply_file                              any other: give_up_file,    bring_content
 *                                             bring_content
 *
 *     redirected content:  show_content       give_up_file,               give_up_directory,
 *     apply_redirected                        show_content                show_content
 *
 *     no copy of its file: -                  give_up_file,               remove_path
 *     apply_excluded                          remove_path (a)
 *
 *     a directory:         make_directory     give_up_file,               make_directory,
 *     apply_directory                         make_directory              unless it is right
 *
 *     an empty path:       -                  give_up_file,               remove_path
 *     apply_tombstone                         remove_path (b)
 *
 *     no change (c)        -                  -                           -
 *
 *     (a) If the file is unchanged, and only the rule is new, it stays until `config apply`.
 *         A repair removes a damaged copy at once.
 *     (b) If nothing explains why the primary lacks the file, it stays, and we report it.
 *     (c) These rows are a file that a recovery could not bring back, an excluded directory,
 *         and an object that OpenViking has redirected, which stays at its path.
 *
 * So before the file at the path goes, it always passes give_up_file(), which sets it aside or
 * keeps it as a prior if decide.h says so. A directory goes only when it is empty. A symbolic link
 * or a device counts as nothing, and a change at its path removes it. The intake log takes a
 * shortcut, apply_simply(), and keeps the old version itself.
 *
 * For a client's change, a bucket usually skips the lookup (NOT_LOOKED_UP), and the same functions
 * rely on the index. The PUT of a new file is then conditional. If it meets a foreign object,
 * change_path() starts again with a lookup.
 */
#include "actors/backup/apply/apply.h"

#include "actors/backup/content.h"
#include "actors/backup/redirect/target.h"
#include "actors/backup/versions/versions.h"
#include "backends/openviking/redirectmap.h"
#include "backends/openviking/state.h"
#include "backends/place/walk.h"
#include "backends/request.h"
#include "base/fault/fault.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"

#include <unistd.h>

/* ---- the path and its parents -------------------------------------------------------------- */

/*
 * Defer the row while a file is in the way of one of its parent directories. A disk would simply
 * remove that file, but only the file's own row may do so. Otherwise:
 *
 *     1. A client replaces the file /a with a directory, and writes /a/x.
 *     2. The row of /a fails before it has kept the old file as a prior.
 *     3. The PUT of /a/x removes that file to make its parent, and the version is lost.
 *
 * In a bucket, an object that the index does not know is in nobody's way, and stays.
 *
 * Test: a_row_waits_while_a_file_is_in_the_way_of_its_directory, in backup_apply_test.c.
 */
static enum outcome
check_parents(struct job *job, struct report *report)
{
    struct backup *self = job->backup;
    const struct view parent = path_parent(job->item.row.path);
    struct item item = { .path = NULL };
    struct lookup found = { .only_files = true };
    enum outcome outcome = REFUSED;
    char *path;

    if (self->jobs.clear_parent && view_is(parent, self->jobs.clear_parent))
        return DONE;
    found.path = path = view_dup(parent);
    for (; path[1] && outcome == REFUSED; path[path_parent(view_of(path)).length] = '\0') {
        manifest_get(&self->manifest, path, &item);
        if (item.row.kind == MKDIR && item.row.state == ITEM_APPLIED && !item.row.excluded &&
            item.row.series == self->manifest.head.series)
            break;
        if (!backup_is_bucket(self) || item.copy.exists || item.row.state != ITEM_APPLIED)
            outcome = blocking_lookup(job_place(job), &found, report);
    }
    item_fini(&item);
    free(path);
    if (outcome == DONE && !found.entry.is_directory)
        return job_defer(job, "waits, because a file is in the way of its directory", report);
    if (outcome == RETRY)
        return RETRY;
    free(self->jobs.clear_parent);
    self->jobs.clear_parent = view_dup(parent);
    return DONE;
}

/* What a removal may meet. If that can only be a file, a bucket saves a listing. */
enum removal { ONLY_A_FILE, MAYBE_A_DIRECTORY };

static enum removal
removal_of(const struct job *job, const struct existing_entry *existing)
{
    /* The index may lack the directories that the place had before this series. */
    const bool index_knows_path =
        job->old.row.kind == PUT || job->old.copy.exists || !job->facts.head->compares;

    if (existing->kind != NOT_LOOKED_UP)
        return existing->kind == A_FILE ? ONLY_A_FILE : MAYBE_A_DIRECTORY;
    return index_knows_path && !job_may_have_directory(job) ? ONLY_A_FILE : MAYBE_A_DIRECTORY;
}

/*
 * Remove the file or the empty directory. A directory stays if it has files that no row explains.
 * Before it goes, the files that have moved out of it must be durable. Otherwise:
 *
 *     1. A client removes a tree. We rename each file to its prior, without a flush.
 *     2. We remove the directory, which is now empty.
 *     3. A power cut keeps that removal, but not the renames. The files are gone with their
 *        directory, although the recovery point needs them.
 *
 * Test: the scene directory_after_its_files.
 */
static enum outcome
remove_path(struct job *job, enum removal removal, struct report *report)
{
    const bool is_file = removal == ONLY_A_FILE;
    const char *const name = job->backup->args.backend.name;
    const struct rounds *rounds = &job->backup->rounds;
    enum outcome outcome;

    if (!is_file && backup_is_bucket(job->backup) && job_precedes_children(job))
        return job_defer(job, "waits until its directory is empty", report);
    if (!is_file && rounds->emptied > rounds->flushed && job_await_round(job, report) != DONE)
        return RETRY;
    outcome = job_change(job,
        (struct change){ .kind = REMOVE, .path = job->item.path, .is_path_clear = is_file },
        report);
    if (outcome == DONE || cause_is_absent(report->cause) || report->cause == CAUSE_INVALID_PATH) {
        copy_forget(&job->item.copy);
        return DONE;
    }
    if (report->cause != CAUSE_DIRECTORY_NOT_EMPTY)
        return outcome;
    if (job_awaits_children(job))
        return job_defer(job, "waits until its directory is empty", report);
    if (job->item.row.kind != PUT || job->item.row.excluded)
        return DONE;
    return report_set(report, REFUSED, CAUSE_DIRECTORY_NOT_EMPTY,
        "%s: the directory %s is in the way of a file. " ADVICE "To list its files: " CMD
        "knarr verify --on %s" CMD_END ". Then move it away, or run " CMD
        "knarr backup prune %s" CMD_END,
        name, path_excerpt(job->item.path).text, shell_word(name).text, shell_word(name).text);
}

/* Set a copy from before a recovery aside, and remove its directories if they are empty. */
static enum outcome
set_leftover_aside(struct job *job, struct item *leftover, struct report *report)
{
    struct backup *self = job->backup;
    char *const path = leftover->path;
    struct lookup found = { .path = path };
    enum outcome outcome = prior_keep_extra_file(job, leftover, report);

    if (outcome == DONE)
        outcome = blocking_lookup(job_place(job), &found, report);
    if (outcome == DONE && !found.entry.is_directory) {
        outcome = content_set_aside(job,
            &(struct verification){ .path = path, .entry = found.entry }, FILE_SET_ASIDE, report);
        if (outcome == DONE)
            outcome = job_change(job, (struct change){ .kind = REMOVE, .path = path }, report);
    }
    if (outcome != DONE && !is_absent(outcome, report))
        return outcome;
    if (job_await_index(job)) {
        record_left_behind(self, leftover);
        manifest_put_copy(&self->manifest, path, NULL);
    }
    for (; strcmp(path, job->item.path) != 0; *strrchr(path, '/') = '\0')
        if (blocking_lookup(job_place(job), &found, report) == DONE && found.entry.is_directory)
            job_change(job, (struct change){ .kind = REMOVE, .path = path }, report);
    return DONE;
}

/* On a lost primary, any file that no row has removed may be an unreplicated write. */
static enum outcome
set_unreplicated_aside(struct job *job, struct report *report)
{
    const struct blocking place = job_place(job);
    enum outcome outcome = DONE;
    struct walk walk;

    walk_init(&walk, place.kind, place.backend, job->item.path);
    walk.fiber = place.fiber;
    while (outcome == DONE && walk_next(&walk) == WALK_ENTRY)
        if (!walk.entry.is_directory)
            outcome = content_set_aside(job,
                &(struct verification){ .path = walk.path, .entry = walk.entry },
                FILE_SET_ASIDE_UNREPLICATED, report);
    if (outcome == DONE && walk.outcome != DONE) {
        outcome = walk.outcome;
        *report = walk.report;
    }
    walk_fini(&walk);
    return outcome == DONE
        ? job_change(job, (struct change){ .kind = REMOVE_TREE, .path = job->item.path }, report)
        : outcome;
}

/*
 * Remove a directory, because a file needs its path. Copies from before a recovery may still be in
 * it. They would normally go at the next recovery point, but that point needs the file, so we set
 * them aside now.
 */
static enum outcome
give_up_directory(struct job *job, struct report *report)
{
    struct manifest *manifest = &job->backup->manifest;
    struct item_pages pages = { ITEMS_BELOW, .directory = job->item.path };
    enum outcome outcome = remove_path(job, MAYBE_A_DIRECTORY, report);

    if (outcome != REFUSED || report->cause != CAUSE_DIRECTORY_NOT_EMPTY)
        return outcome;
    outcome = job->facts.lost_seq > 0 ? set_unreplicated_aside(job, report) : DONE;
    while (outcome == DONE && job_await_index(job) && manifest_next_page(manifest, &pages))
        while (outcome == DONE && item_pages_next(&pages))
            if (pages.item.row.series != manifest->head.series || pages.item.row.kind == NO_ROW)
                outcome = set_leftover_aside(job, &pages.item, report);
    item_pages_fini(&pages);
    return outcome == DONE ? remove_path(job, MAYBE_A_DIRECTORY, report) : outcome;
}

/* Return true if the file is the row's version, in the very form that the row asks for. */
static bool
is_copy_of_row(const struct job *job, const struct existing_entry *here)
{
    return here->is_right && copy_has(&here->copy, job->item.row.hash);
}

/* Return true if an earlier attempt has written the row's file, unknown to the manifest. */
static bool
has_replaced_recorded_copy(const struct job *job, const struct existing_entry *here)
{
    return is_copy_of_row(job, here) && !copy_has(&job->old.copy, job->item.row.hash) &&
        !copy_has_same_bytes(&here->copy, &job->old.copy);
}

/* Save the file at the path, if necessary. After DONE, the file may be destroyed. */
static enum outcome
give_up_file(struct job *job, struct inspection *here, struct report *report)
{
    const enum file_action action = decide_file_action(&job->facts, &here->existing);
    enum outcome outcome = DONE;

    if (has_replaced_recorded_copy(job, &here->existing)) /* so this file is not its prior */
        copy_forget(&job->item.copy);
    if (action != FILE_DESTROY)
        outcome = content_set_aside(job, &here->verification, action, report);
    return outcome == DONE ? moved_protect(job, report) : outcome;
}

/* ---- the kinds of row ---------------------------------------------------------------------- */

/*
 * Return true if the file has the row's attributes. We cannot compare them if they are encrypted,
 * or if the place cannot store them, so then the recorded label decides. A former primary has no
 * labels, but we trust it for the changes that it has made itself.
 */
static bool
has_attributes(const struct job *job, const struct inspection *here)
{
    const struct message_item *row = &job->item.row;
    const struct view wanted = row_copy_attributes(row);
    const bool has_label = job->old.copy.exists && here->existing.copy.label == row->label;
    const bool may_differ_by_encryption = is_encrypting(&job->backup->args.backend.encrypted) &&
        here->attributes.length == wanted.length && !job->offer.checks;

    if (view_equal(attributes_ordinary(attributes_view(&here->attributes)), wanted))
        return true;
    return (has_label || row_precedes_demotion(&job->facts)) &&
        (here->attributes.are_unsupported || may_differ_by_encryption);
}

/*
 * Keep the right copy, and give it the row's mode, time and attributes. If we do not know that a
 * flush has covered the copy, we write it again: see LABEL_UNKNOWN in item.h.
 */
static enum outcome
keep_file(struct job *job, const struct inspection *here, struct report *report)
{
    const struct message_item *row = &job->item.row;
    const bool relabels = !has_attributes(job, here) ||
        !existing_resembles(&here->existing, here->existing.entry.size, row->mtime_ns);
    const bool may_be_unflushed = here->existing.copy.label == LABEL_UNKNOWN ||
        (job->old.row.state != ITEM_APPLIED && !copy_has(&job->old.copy, row->hash));
    struct change change = content_change(job, here->existing.entry.size);

    if (backup_has(job->backup, HAS_NO_NETWORK) &&
        (may_be_unflushed || (relabels && here->attributes.are_unsupported)))
        return content_rewrite(job, job->item.path, &here->existing.copy, report);
    job->item.copy = here->existing.copy;
    job->written.etag = here->existing.copy.etag;
    job->written.version_id = here->existing.copy.version_id;
    if (job->old.row.state != ITEM_APPLIED) /* an earlier attempt may have made a newer version */
        job->written.version_id.text[0] = '\0';
    change.kind = CHMOD;
    change.sets_attributes = relabels;
    if (relabels || (here->existing.entry.mode != row->mode && !here->existing.entry.has_no_mode)) {
        const enum outcome outcome = job_change(job, change, report);

        if (outcome != DONE)
            return outcome;
    }
    content_record(job, here->existing.copy.stored);
    if (here->existing.copy.etag == 0) /* a copy of unverified bytes */
        copy_bind_object(&job->item.copy, 0, &job->written.version_id);
    return DONE;
}

/* Return true if we may append to the file, because it should still be the recorded copy. */
static bool
has_recorded_prefix(const struct job *job, const struct existing_entry *here)
{
    const struct copy *copy = &job->old.copy;
    const bool has_mode = here->entry.has_no_mode || here->entry.mode == job->item.row.mode;
    const bool was_interrupted =
        job->old.row.state == ITEM_ANNOUNCED || view_is(job->old.row.cause, cause_name(CAUSE_BUSY));

    if (!was_interrupted)
        return row_has_applied_predecessor(&job->facts);
    return copy->exists && has_mode && existing_resembles(here, copy->stored.size, copy->mtime_ns);
}

/*
 * Write the content from the cheapest source. An append in place needs no prior, because the old
 * version remains as the prefix of the file. So for an append, we make the prior only when that way
 * has failed.
 */
static enum outcome
bring_content(struct job *job, const struct inspection *here, struct report *report)
{
    const bool may_extend = job->offer.appended && here->existing.kind == A_FILE &&
        has_recorded_prefix(job, &here->existing) && !row_is_comparison(&job->facts);
    enum outcome outcome;

    assert(job->is_replacing || here->existing.kind == A_DIRECTORY); /* rule 4 */
    if (job->offer.inlined)
        return content_store_inlined(job, report);
    if (may_extend && content_extend(job, &here->existing.entry, &outcome, report))
        return outcome;
    outcome = job->offer.appended ? prior_keep_version(job, report) : DONE;
    if (outcome != DONE || moved_link(job))
        return outcome;
    return content_reuse(job, report) == DONE ? DONE : content_fetch(job, report);
}

/* Ask whether the primary has the file. If it has vanished there, report our copy as orphaned. */
static enum outcome
ask_primary(struct job *job, const struct inspection *here, enum pull_kind kind,
    struct report *report)
{
    const enum outcome outcome =
        pull_ask(&job->backup->pulls, job->fiber, &job->item, kind, report);

    job->result.orphaned = here->existing.kind == A_FILE && is_absent(outcome, report);
    return outcome;
}

/* Fail a row whose content we cannot get. The primary cannot verify it either, and tells us why. */
static enum outcome
fail_without_content(struct job *job, const struct inspection *here, struct report *report)
{
    return ask_primary(job, here, PULL_VERIFICATION, report);
}

/*
 * Return true if the recorded copy can stay, but old rows would no longer find it afterwards. They
 * search by hash, by chain and, for small files, by time, and keep_file() gives the copy the new
 * row's values. In an encrypted place, even the hash can change while the bytes stay.
 */
static bool
hides_old_version(const struct job *job, const struct existing_entry *here)
{
    const struct message_item *row = &job->item.row;
    const struct copy *copy = &job->old.copy;

    if (!copy->exists)
        return false;
    if (!copy_has(copy, row->hash))
        return copy_has_same_bytes(copy, &here->copy);
    return !manifest_finds_after(copy, row) || copy->chain != row->chain;
}

static enum outcome
apply_file(struct job *job, struct inspection *here, struct report *report)
{
    enum outcome outcome = DONE;

    if (job->item.row.hash.length == 0)
        return fail_without_content(job, here, report);
    if (here->existing.kind == A_FILE && row_is_comparison(&job->facts))
        outcome = ask_primary(job, here, PULL_PRESENCE, report);
    if (is_copy_of_row(job, &here->existing)) {
        const bool needs_prior = hides_old_version(job, &here->existing);

        outcome = needs_prior ? prior_keep_version(job, report) : DONE;
        if (outcome == DONE && needs_prior)
            outcome = content_await_prior(job, report);
        if (outcome == DONE)
            outcome = keep_file(job, here, report);
        if (!is_refused_copy(job, outcome, report))
            return outcome;
        outcome = DONE;
    }
    if (here->existing.is_right)
        prior_note_right(job);
    if (outcome == DONE)
        outcome = here->existing.kind == A_DIRECTORY ? give_up_directory(job, report)
                                                     : give_up_file(job, here, report);
    if (outcome == DONE)
        outcome = check_parents(job, report);
    if (outcome != DONE)
        return moved_unblock(job, outcome, report);
    outcome = bring_content(job, here, report);
    assert(outcome != DONE || (job->item.copy.exists && job->item.copy.seq == job->item.row.seq));
    job->result.moved_copy = outcome == DONE && row_is_comparison(&job->facts);
    job->result.orphaned = job->item.copy.exists && is_absent(outcome, report);
    return outcome;
}

static bool
may_be_occupied(const struct job *job, const struct existing_entry *existing)
{
    if (existing->kind == NOT_LOOKED_UP)
        return job_may_have_directory(job);
    return existing->kind != NOTHING_THERE;
}

/*
 * Remove the copy of an excluded file. It may be the last good one, so the primary must first show
 * that its own file is right.
 */
static enum outcome
apply_excluded(struct job *job, struct inspection *here, struct report *report)
{
    enum outcome outcome = DONE;

    if (decide_file_action(&job->facts, &here->existing) == FILE_LEAVE) {
        if (here->existing.kind == A_FILE)
            ask_primary(job, here, PULL_PRESENCE, report);
        return DONE;
    }
    if (!backup_is_volatile(job->backup) && job->result.content_id == 0 &&
        (here->existing.is_right || content_may_be_here(job)))
        outcome = ask_primary(job, here, PULL_VERIFICATION, report);
    if (outcome == DONE)
        outcome = give_up_file(job, here, report);
    if (outcome != DONE || !may_be_occupied(job, &here->existing))
        return outcome;
    job->result.moved_copy = here->existing.kind == A_FILE && row_is_comparison(&job->facts);
    outcome = remove_path(job, removal_of(job, &here->existing), report);
    if (outcome == DONE && row_repairs_excluded_copy(&job->facts))
        repair_old_copy(job);
    return outcome;
}

/* Show redirected content at its path, if a hard link can do so. Otherwise clear the path. */
static enum outcome
show_content(struct job *job, const struct existing_entry *here, const struct copy *content,
    struct report *report)
{
    const bool has_file = here->kind == A_FILE || job->item.copy.exists;
    enum outcome outcome;

    if (backup_is_bucket(job->backup))
        return has_file ? remove_path(job, ONLY_A_FILE, report) : DONE;
    outcome = check_parents(job, report);
    if (outcome == DONE)
        outcome = job_change(job,
            (struct change){ .kind = LINK,
                .path = job->content_path,
                .to = job->item.path,
                .never_copies = true },
            report);
    if (outcome == DONE)
        job->item.copy = *content;
    if (outcome != REFUSED ||
        (report->cause != CAUSE_UNSUPPORTED && report->cause != CAUSE_INVALID_PATH))
        return outcome;
    return has_file ? remove_path(job, ONLY_A_FILE, report) : DONE;
}

/* Apply a row that names this backup: first the content file, and then the path. */
static enum outcome
apply_redirected(struct job *job, struct inspection *here, struct report *report)
{
    const struct message_item *row = &job->item.row;
    struct copy content;
    enum outcome outcome = target_store(job, &here->existing, &content, report);
    const bool has_content = job->result.content_id != 0;

    if (outcome != DONE)
        return outcome;
    if (row->hash.length == 0 && has_content && !job->offer.lost)
        return job_defer(job, "waits until the server has hashed its content", report);
    if (row_holds_in_place(row))
        return DONE;
    job->result.orphaned = has_content && job->offer.lost;
    if (row->excluded)
        return apply_excluded(job, here, report);
    if (job->offer.lost) /* see record_keep_proof() */
        return DONE;
    if (!content.exists)
        return fail_without_content(job, here, report);
    outcome = here->existing.kind == A_DIRECTORY ? give_up_directory(job, report)
                                                 : give_up_file(job, here, report);
    return outcome == DONE ? show_content(job, &here->existing, &content, report) : outcome;
}

/* Create the directory. The owner keeps the right to enter, unless the process is root. */
static enum outcome
make_directory(struct job *job, struct report *report)
{
    const enum outcome outcome = job_change(job,
        (struct change){ .kind = MKDIR,
            .path = job->item.path,
            .mode = (uint32_t) job->item.row.mode | (geteuid() == 0 ? 0 : 0500) },
        report);

    if (outcome == DONE)
        copy_forget(&job->item.copy);
    return outcome;
}

/*
 * Return true if the directory needs no change. A bucket shows a directory even without its marker
 * object, so there we also need our own record of it. That record counts only if we have missed no
 * change of the path since. Otherwise:
 *
 *     1. A full bucket removes the directory /d, but has no space for the segment that says so.
 *     2. We crash, so the index shows /d again. Meanwhile a client creates /d anew.
 *     3. The new row finds /d in the index, and we never create it.
 *
 * Test: the scene directory_made_again.
 */
static bool
has_directory(const struct job *job, const struct existing_entry *here)
{
    const struct message_item *old = &job->old.row;
    const bool has_no_gap = old->seq == job->item.row.seq || old->seq == job->offer.previous_seq ||
        job->offer.previous_seq == 0;
    const bool is_recorded = has_no_gap && old->kind == MKDIR && old->state == ITEM_APPLIED &&
        !old->excluded && old->mode == job->item.row.mode;

    if (here->kind == NOT_LOOKED_UP)
        return is_recorded && row_has_applied_predecessor(&job->facts);
    return here->kind == A_DIRECTORY && here->entry.mode == job->item.row.mode &&
        (!backup_is_bucket(job->backup) || (is_recorded && !job->offer.checks));
}

static enum outcome
apply_directory(struct job *job, struct inspection *here, struct report *report)
{
    const bool has_file = here->existing.kind == A_FILE || job->item.copy.exists;
    enum outcome outcome;

    if (job->item.row.excluded || has_directory(job, &here->existing))
        return DONE;
    outcome = give_up_file(job, here, report);
    if (outcome == DONE)
        outcome = check_parents(job, report);
    if (outcome == DONE && has_file && backup_is_bucket(job->backup))
        outcome = remove_path(job, ONLY_A_FILE, report);
    return outcome == DONE ? make_directory(job, report) : outcome;
}

static enum outcome
apply_tombstone(struct job *job, struct inspection *here, struct report *report)
{
    const enum file_action action = decide_file_action(&job->facts, &here->existing);
    enum outcome outcome;

    if (action == FILE_HOLD) {
        job->result.orphaned = true;
        job->result.size = here->existing.entry.size;
    }
    if (job->item.row.kind == NO_ROW && here->existing.kind == A_DIRECTORY)
        return remove_path(job, MAYBE_A_DIRECTORY, report); /* only if it is empty */
    if (action == FILE_HOLD || action == FILE_LEAVE)
        return DONE;
    here->verification.entry = here->existing.entry;
    outcome = give_up_file(job, here, report);
    if (outcome == DONE)
        outcome = remove_path(job, removal_of(job, &here->existing), report);
    /* During the first pass, a parent's row may still come. The scan after that pass tidies up. */
    if (outcome == DONE && job->item.row.kind == NO_ROW && job->backup->point.is_reached)
        task_remove_empty_parents(job);
    return outcome;
}

/* ---- one row ------------------------------------------------------------------------------- */

static void
begin(struct job *job)
{
    manifest_get(&job->backup->manifest, job->item.path, &job->old);
    job->item.copy = job->old.copy;
    if (!job->offer.appended)
        prefixes_forget(&job->backup->prefixes, job->item.path);
}

static enum outcome
apply_by_kind(struct job *job, struct inspection *here, struct report *report)
{
    const struct message_item *row = &job->item.row;

    if (row->holds)
        return apply_redirected(job, here, report);
    if (row->kind == PUT && row->excluded)
        return apply_excluded(job, here, report);
    if (row->kind == PUT && job->offer.lost) { /* see record_keep_proof() */
        job->result.orphaned = here->existing.kind == A_FILE;
        return DONE;
    }
    if (row->kind == PUT)
        return apply_file(job, here, report);
    if (row->kind == MKDIR)
        return apply_directory(job, here, report);
    return apply_tombstone(job, here, report);
}

/*
 * Remove the lists that only a primary keeps in a directory. They would keep us from removing the
 * directory, and would be out of date if the place became the primary again.
 */
static enum outcome
remove_primary_lists(struct job *job, struct report *report)
{
    static const char *const names[] = { MAP_NAME, SYNC_LOG_NAME };
    enum outcome outcome = DONE;

    for (size_t i = 0; i < sizeof names / sizeof *names && outcome == DONE; i++) {
        char *path = memory_print("%s/%s", job->item.path, names[i]);

        outcome = blocking_lookup(job_place(job), &(struct lookup){ .path = path }, report);
        if (outcome == DONE)
            outcome = job_change(job, (struct change){ .kind = REMOVE, .path = path }, report);
        else if (outcome == REFUSED)
            outcome = DONE;
        free(path);
    }
    return outcome;
}

static enum outcome
inspect_and_apply(struct job *job, struct report *report)
{
    struct inspection here = { .verification.path = job->item.path };
    enum outcome outcome = inspect_path(job, &here, report);

    if (job->old.copy.exists && !job->item.copy.exists)
        expiry_note_vanished(job->backup);
    job->assumes_no_file = here.existing.kind == NOT_LOOKED_UP && !job->old.copy.exists;
    if (outcome == DONE && here.existing.kind == A_DIRECTORY &&
        row_meets_former_primary(&job->facts))
        outcome = remove_primary_lists(job, report);
    if (outcome == DONE)
        outcome = apply_by_kind(job, &here, report);
    verification_fini(&here.verification);
    return outcome;
}

/* Return true if a conditional PUT has failed, because the index was wrong about a free path. */
static bool
has_met_foreign_object(const struct job *job, enum outcome outcome, const struct report *report)
{
    return outcome == REFUSED && report->cause == CAUSE_ALREADY_EXISTS && job->assumes_no_file;
}

static enum outcome
change_path(struct job *job, struct report *report)
{
    enum outcome outcome = prior_find_version(job, report);

    if (outcome == DONE)
        outcome = target_secure_old(job, report);
    if (outcome == DONE)
        outcome = inspect_and_apply(job, report);
    if (!has_met_foreign_object(job, outcome, report))
        return outcome;
    job->offer.checks = true; /* a foreign object: compare, as for a repair */
    return inspect_and_apply(job, report);
}

/*
 * Handle a row whose announcement did not fit into the place. A recovery believes only the
 * manifest, so such a row must neither write a file nor be acknowledged. Otherwise:
 *
 *     1. The disk is nearly full, so the segment does not fit, but the small file does.
 *     2. We replace the copy, and acknowledge the write.
 *     3. The primary dies. No manifest knows the new bytes, and the old bytes are gone.
 *
 * A removal goes ahead, because it may free the very space that the segment needs. But it only
 * counts once the segment is written, or a recovery could bring the removed file back.
 *
 * Test: a_row_without_its_segment_replaces_no_copy_and_is_not_acknowledged, in backup_apply_test.c.
 */
static enum outcome
apply_unannounced(struct job *job, struct report *report)
{
    const struct backup *self = job->backup;

    if (job->item.row.kind == REMOVE || job->item.row.excluded) {
        enum outcome outcome = change_path(job, report);

        if (outcome == DONE)
            outcome = job_await_manifest(job, report);
        if (outcome != DONE || !self->rounds.is_full)
            return outcome;
    }
    return job_report_full_manifest(job, report);
}

enum outcome
apply_row(struct job *job, struct report *report)
{
    fault_point("row_begun");
    begin(job);
    if (row_is_done(&job->facts))
        return DONE;
    if (path_is_internal(job->item.row.path))
        return report_set(report, REFUSED, CAUSE_INVALID_PATH,
            "a change names one of knarr's own files");
    return job->backup->rounds.is_full ? apply_unannounced(job, report) : change_path(job, report);
}

/*
 * The log keeps the recorded copy as the old version. So a row is simple only if nothing else can
 * be at its path, and nothing else can need that copy.
 */
bool
apply_is_simple(struct job *job)
{
    const struct message_item *row = &job->item.row;
    const bool is_ordinary = !row->excluded && row->kind != NO_ROW && !path_is_internal(row->path);
    const bool needs_transfer = row->kind == PUT && !job->offer.inlined;
    const bool may_change_point = row->seq <= job->backup->point.saved.recovery_seq;
    struct inspection here = { .existing.kind = NOT_LOOKED_UP };
    struct report ignored;

    begin(job);
    if (row->holds || job->old.row.holds || may_change_point ||
        row_meets_former_primary(&job->facts))
        return false;
    if (!is_ordinary || needs_transfer || row_may_follow_rename(&job->facts) ||
        row_is_comparison(&job->facts) || content_has_own_prior(job))
        return false;
    if (row->kind != MKDIR &&
        (inspect_look_up(job, &here, &ignored) != DONE || here.existing.kind == A_DIRECTORY))
        return false;
    if (here.existing.kind == A_FILE && !existing_looks_like(&here.existing, &job->old.copy))
        return false; /* the file must be identified, because it may be a version */
    return row->kind == REMOVE || check_parents(job, &ignored) == DONE;
}

enum outcome
apply_simply(struct job *job, struct report *report)
{
    if (job->item.row.kind == PUT)
        return content_write_inlined(job, report);
    return job->item.row.kind == MKDIR ? make_directory(job, report)
                                       : remove_path(job, MAYBE_A_DIRECTORY, report);
}
