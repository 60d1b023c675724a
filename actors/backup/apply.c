/*
 * apply - makes one path equal to its row.
 *
 * A client's change may replace any file at its path. Every other row is a comparison: the first
 * pass over a place that had files, a repair, new rules, a new key. A comparison destroys no bytes
 * that the backup cannot explain:
 *
 *     the row          a right copy                an older copy of ours    any other file
 *     --------------   -------------------------   ----------------------   --------------
 *     a file           stays; gets mode and time   is replaced              is set aside
 *     a directory                                  is replaced              is set aside
 *     a tombstone                                  is removed               stays, as held
 *     excluded         goes after a proof of the   is removed               is set aside
 *                        primary's file
 *
 * The copy of an excluded file stays until the file changes, or until the operator migrates. A
 * directory goes only when it is empty. For a file, copies from before a restore are set aside.
 */
#include "actors/backup/backup_internal.h"

#include "backends/request.h"
#include "base/mtime.h"

#include <unistd.h>

/* What lies at the path. */
struct occupant {
    enum { UNSEEN, NOTHING, A_FILE, A_DIRECTORY } kind;
    struct entry entry;
    struct attributes attributes;
    struct verification proof;
    struct copy found; /* by the proof */
    bool is_right;
};

static bool
is_comparison(const struct job *job)
{
    const struct message_segment *head = &job->backup->manifest.head;
    const struct message_item *row = &job->item.row;

    if (job->offer.checks || (job->old.copy.exists && row->seq <= job->old.copy.seq))
        return true;
    if (job->offer.evicts && row->kind != REMOVE && row->seq == job->old.row.seq &&
        (job->old.row.state == ITEM_APPLIED || !job->old.copy.exists))
        return true;
    return head->compares &&
        (row->position <= head->since || row->seq == 0 ||
            (head->cursor < head->since && row->kind != REMOVE &&
                (job->old.row.state == ITEM_ANNOUNCED || job->old.row.series != head->series)));
}

static bool
was_applied(const struct job *job)
{
    return job->old.row.state == ITEM_APPLIED &&
        job->old.row.series == job->backup->manifest.head.series;
}

static bool
has_items_below(const struct job *job, enum item_query query)
{
    return manifest_has_below(&job->backup->manifest, query, job->item.path);
}

/* ---- the path and its parents -------------------------------------------------------------- */

static enum outcome
look(struct job *job, struct occupant *here, struct report *report)
{
    const bool may_stay = is_comparison(job) || copy_has(&job->old.copy, job->item.row.hash) ||
        job->old.row.state != ITEM_APPLIED;
    struct lookup lookup = { .path = job->item.path,
        .attributes = may_stay ? &here->attributes : NULL };
    enum outcome outcome = blocking_lookup(job_place(job), &lookup, report);

    if (outcome == REFUSED && may_stay &&
        !cause_is_absent(report->cause)) { /* maybe only the attributes */
        lookup.attributes = NULL;
        outcome = blocking_lookup(job_place(job), &lookup, report);
    }
    here->entry = lookup.entry;
    here->kind = outcome != DONE ? NOTHING : lookup.entry.is_directory ? A_DIRECTORY : A_FILE;
    if (outcome != DONE && !cause_is_absent(report->cause) && report->cause != CAUSE_INVALID_PATH)
        return outcome;
    if (here->kind != A_FILE)
        job->item.copy.exists = false;
    return DONE;
}

/* A lookup costs a bucket a request, so the index answers where that is safe. */
static bool
needs_look(const struct job *job)
{
    const struct message_item *row = &job->item.row;

    if (backup_has(job->backup, IS_NEAR) || is_comparison(job) ||
        job->old.row.state != ITEM_APPLIED)
        return true;
    if (row->kind != PUT || row->excluded)
        return row->excluded && job->old.copy.exists;
    return job->old.row.kind == MKDIR || copy_has(&job->old.copy, row->hash) ||
        has_items_below(job, ITEMS_BELOW);
}

/* The backend would remove a file in the way. Only the row of that path may do so. */
static enum outcome
check_parents(struct job *job, struct report *report)
{
    struct backup *self = job->backup;
    const struct view parent = path_parent(job->item.row.path);
    struct item item = { .path = NULL };
    struct lookup found = { .entry.is_directory = true };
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

static bool
awaits_children(const struct job *job)
{
    for (const struct job *later = job->newer; later; later = later->newer)
        if (later->run == apply_row && path_is_under(later->item.row.path, job->item.row.path) &&
            later->item.row.kind == REMOVE)
            return true;
    return !job->backup->jobs.has_all || has_items_below(job, ITEMS_FAILED);
}

/* A directory with files that no row explains stays. */
static enum outcome
remove_path(struct job *job, struct report *report)
{
    const char *const name = job->backup->args.backend.name;
    const enum outcome outcome =
        job_change(job, (struct change){ .kind = REMOVE, .path = job->item.path }, report);

    if (outcome == DONE || cause_is_absent(report->cause) || report->cause == CAUSE_INVALID_PATH) {
        job->item.copy.exists = false;
        return DONE;
    }
    if (report->cause != CAUSE_DIRECTORY_NOT_EMPTY)
        return outcome;
    if (awaits_children(job))
        return job_defer(job, "waits until its directory is empty", report);
    if (job->item.row.kind != PUT || job->item.row.excluded)
        return DONE;
    return report_set(report, REFUSED, CAUSE_DIRECTORY_NOT_EMPTY,
        "%s: the directory %s is in the way of a file. Move the directory away, or run knarr prune "
        "%s",
        name, path_excerpt(job->item.path).text, name);
}

/* The leftover's directories go as soon as they are empty. */
static enum outcome
set_leftover_aside(struct job *job, struct item *leftover, struct report *report)
{
    struct backup *self = job->backup;
    char *const path = leftover->path;
    struct lookup found = { .path = path };
    enum outcome outcome = blocking_lookup(job_place(job), &found, report);

    if (leftover->row.kind == PUT && item_is_in_whole(leftover, &self->whole.saved))
        whole_give_up(self);
    if (outcome == DONE && !found.entry.is_directory) {
        outcome = content_set_aside(job,
            &(struct verification){ .path = path, .entry = found.entry }, false, report);
        if (outcome == DONE)
            outcome = job_change(job, (struct change){ .kind = REMOVE, .path = path }, report);
    }
    if (outcome != DONE && !is_absent(outcome, report))
        return outcome;
    if (job_await_index(job))
        manifest_put_copy(&self->manifest, path, NULL);
    for (; strcmp(path, job->item.path) != 0; *strrchr(path, '/') = '\0')
        if (blocking_lookup(job_place(job), &found, report) == DONE && found.entry.is_directory)
            job_change(job, (struct change){ .kind = REMOVE, .path = path }, report);
    return DONE;
}

/* A restore makes no tombstones. So copies from before the restore may be in the way of a file. */
static enum outcome
give_up_directory(struct job *job, struct report *report)
{
    struct manifest *manifest = &job->backup->manifest;
    struct item_pages pages = { ITEMS_BELOW, .directory = job->item.path };
    enum outcome outcome = remove_path(job, report);

    if (outcome != REFUSED || report->cause != CAUSE_DIRECTORY_NOT_EMPTY)
        return outcome;
    outcome = DONE;
    while (outcome == DONE && job_await_index(job) && manifest_next_page(manifest, &pages))
        while (outcome == DONE && item_pages_next(&pages))
            if (pages.item.row.series != manifest->head.series || pages.item.row.kind == NO_ROW)
                outcome = set_leftover_aside(job, &pages.item, report);
    item_pages_fini(&pages);
    return outcome == DONE ? remove_path(job, report) : outcome;
}

/* ---- the file at the path ------------------------------------------------------------------ */

static bool
looks_like(const struct occupant *here, uint64_t size, uint64_t mtime_ns)
{
    return !entry_difference(&here->entry,
        &(struct entry){ .size = size, .mtime_ns = copy_mtime_ns(mtime_ns), .has_no_mode = true });
}

/* The manifest vouches for a copy that only stays, or only gets another mode. */
static bool
is_vouched(const struct job *job, const struct occupant *here)
{
    const struct copy *copy = &job->old.copy;

    return was_applied(job) && !job->offer.checks && copy_has(copy, job->item.row.hash) &&
        copy->mtime_ns == job->item.row.mtime_ns &&
        looks_like(here, copy->stored.size, copy->mtime_ns) &&
        (copy->seq == job->item.row.seq || job->old.row.mode != job->item.row.mode);
}

/* A mode may forbid every read. Such a file stays if nothing shows a difference. */
static enum outcome
examine(struct job *job, struct occupant *here, struct report *report)
{
    const struct copy *copy = &job->old.copy;
    const enum outcome outcome = content_verify(job, &here->proof, copy, &here->found, report);

    here->is_right = outcome == DONE;
    here->proof.entry = here->entry;
    if (outcome != DONE && report->cause == CAUSE_PERMISSION_DENIED) {
        if (copy->exists && looks_like(here, copy->stored.size, copy->mtime_ns))
            here->found = *copy;
        here->is_right = copy_has(&here->found, job->item.row.hash);
        return DONE;
    }
    return is_wrong_copy(outcome, report) ? DONE : outcome;
}

static bool
is_newer(const struct job *job, const struct occupant *here)
{
    const struct message_item *row = &job->item.row;
    const bool may_be_torn =
        job->old.row.state == ITEM_ANNOUNCED && job->old.row.position <= row->position;

    return row->kind == PUT && !may_be_torn &&
        mtime_is_before(row->mtime_ns, here->entry.mtime_ns) &&
        !looks_like(here, here->entry.size, row->mtime_ns);
}

/* After a restore, a higher number alone does not show that a client has replaced the copy. */
static bool
is_replaced(const struct job *job, const struct occupant *here)
{
    const struct copy *copy = &job->old.copy;

    return job->backup->anchor ||
        (copy_has(&here->found, content_hash_view(copy->hash)) && copy->exists &&
            copy->seq < job->item.row.seq && (was_applied(job) || !is_newer(job, here)));
}

/* After DONE, the file at the path may be destroyed. */
static enum outcome
give_up_file(struct job *job, struct occupant *here, struct report *report)
{
    const bool is_unexplained =
        here->kind == A_FILE && is_comparison(job) && !here->is_right && !is_replaced(job, here);
    const enum outcome outcome =
        is_unexplained ? content_set_aside(job, &here->proof, is_newer(job, here), report) : DONE;

    return outcome == DONE ? moved_protect(job, report) : outcome;
}

/* ---- the kinds of row ---------------------------------------------------------------------- */

/* Equal attributes differ after encryption. Then the label decides. */
static bool
has_attributes(const struct job *job, const struct occupant *here)
{
    const struct message_item *row = &job->item.row;

    if (view_equal(attributes_view(&here->attributes), row->attributes))
        return true;
    return here->found.label == row->label &&
        (here->attributes.are_unsupported ||
            (is_encrypting(&job->backup->args.backend.encrypted) && !job->offer.checks &&
                here->attributes.length == row->attributes.length)) &&
        job->old.copy.exists;
}

/* After a failed flush, a disk's cache may show bytes that the disk lacks. */
static enum outcome
keep_file(struct job *job, const struct occupant *here, struct report *report)
{
    const struct message_item *row = &job->item.row;
    const bool relabels =
        !has_attributes(job, here) || !looks_like(here, here->entry.size, row->mtime_ns);
    const bool is_doubtful = here->found.label == LABEL_UNKNOWN ||
        (job->old.row.state != ITEM_APPLIED && !copy_has(&job->old.copy, row->hash));
    struct change change = content_change(job, here->entry.size);

    if (backup_has(job->backup, IS_NEAR) &&
        (is_doubtful || (relabels && here->attributes.are_unsupported)))
        return content_rewrite(job, job->item.path, &here->found, report);
    job->item.copy = here->found;
    change.kind = CHMOD;
    change.sets_attributes = relabels;
    if (relabels || (here->entry.mode != row->mode && !here->entry.has_no_mode)) {
        const enum outcome outcome = job_change(job, change, report);

        if (outcome != DONE)
            return outcome;
    }
    job->item.copy = item_copy(&job->item, here->found.stored);
    return DONE;
}

/* An append in place needs no prior. */
static enum outcome
bring_content(struct job *job, const struct occupant *here, struct report *report)
{
    enum outcome outcome;

    if (job->offer.inlined)
        return content_write_inlined(job, report);
    if (job->offer.appended && here->kind == A_FILE && was_applied(job) && !is_comparison(job) &&
        content_extend(job, &here->entry, &outcome, report))
        return outcome;
    outcome = job->offer.appended ? prior_keep_content(job, false, report) : DONE;
    if (outcome != DONE)
        return outcome;
    return content_reuse(job, &outcome, report) ? outcome : content_fetch(job, report);
}

/* A comparison also finds files that have vanished from the primary. */
static enum outcome
ask_primary(struct job *job, const struct occupant *here, enum pull_kind kind,
    struct report *report)
{
    const enum outcome outcome = pull_ask(job, kind, report);

    job->result.orphaned = here->kind == A_FILE && is_absent(outcome, report);
    return outcome;
}

static enum outcome
apply_file(struct job *job, struct occupant *here, struct report *report)
{
    const bool has_version = here->is_right && copy_has(&here->found, job->item.row.hash);
    enum outcome outcome = DONE;

    if (job->item.row.hash.length == 0)
        return ask_primary(job, here, PULL_VERIFICATION, report); /* always fails, and tells why */
    if (here->kind == A_FILE && is_comparison(job))
        outcome = ask_primary(job, here, PULL_PRESENCE, report);
    if (has_version)
        return keep_file(job, here, report);
    if (here->is_right)
        versions_note_right(job);
    if (outcome == DONE)
        outcome = here->kind == A_DIRECTORY ? give_up_directory(job, report)
                                            : give_up_file(job, here, report);
    if (outcome == DONE)
        outcome = check_parents(job, report);
    if (outcome != DONE)
        return outcome;
    outcome = bring_content(job, here, report);
    job->result.rearranged = outcome == DONE && is_comparison(job);
    job->result.orphaned = job->item.copy.exists && is_absent(outcome, report);
    return outcome;
}

/* A rename may have brought the file under the rule. Its copy then still has the old name. */
static bool
has_content_elsewhere(const struct job *job)
{
    const struct copy wanted =
        item_copy(&job->item, (struct fingerprint){ .size = job->item.row.size });
    struct bytes found = { NULL, 0, 0 };

    if (job->item.row.hash.length > 0)
        manifest_find(&job->backup->manifest, &wanted, 0, 1, &found);
    free(found.at);
    return found.length > 0;
}

static enum outcome
apply_excluded(struct job *job, struct occupant *here, struct report *report)
{
    enum outcome outcome = DONE;

    if (is_comparison(job) && !job->offer.evicts && here->kind != A_DIRECTORY) {
        if (here->kind == A_FILE)
            ask_primary(job, here, PULL_PRESENCE, report);
        return DONE;
    }
    if (!job->backup->anchor && (here->is_right || has_content_elsewhere(job)))
        outcome = ask_primary(job, here, PULL_VERIFICATION, report);
    if (outcome == DONE)
        outcome = give_up_file(job, here, report);
    if (outcome != DONE || here->kind == NOTHING ||
        (here->kind == UNSEEN && job->old.row.kind != MKDIR && !has_items_below(job, ITEMS_BELOW)))
        return outcome;
    job->result.rearranged = here->kind == A_FILE && is_comparison(job);
    return remove_path(job, report);
}

/* Only root could reach the copies in a directory that its owner may not enter. */
static enum outcome
make_directory(struct job *job, struct report *report)
{
    const enum outcome outcome = job_change(job,
        (struct change){ .kind = MKDIR,
            .path = job->item.path,
            .mode = (uint32_t) job->item.row.mode | (geteuid() == 0 ? 0 : 0500) },
        report);

    job->item.copy.exists &= outcome != DONE;
    return outcome;
}

static enum outcome
apply_directory(struct job *job, struct occupant *here, struct report *report)
{
    enum outcome outcome;

    if (job->item.row.excluded ||
        (here->kind == A_DIRECTORY && here->entry.mode == job->item.row.mode &&
            backup_has(job->backup, RENAMES_WHOLE)))
        return DONE;
    outcome = give_up_file(job, here, report);
    if (outcome == DONE)
        outcome = check_parents(job, report);
    return outcome == DONE ? make_directory(job, report) : outcome;
}

static enum outcome
apply_tombstone(struct job *job, struct occupant *here, struct report *report)
{
    enum outcome outcome;

    job->result.orphaned = here->kind == A_FILE &&
        (job->item.row.kind == NO_ROW || (is_comparison(job) && !is_replaced(job, here)));
    if (job->result.orphaned)
        job->result.size = here->entry.size;
    if (job->result.orphaned || job->item.row.kind == NO_ROW ||
        (here->kind == UNSEEN && job->old.row.excluded && job->old.row.kind == PUT &&
            !job->old.copy.exists && !job->backup->manifest.head.compares))
        return DONE;
    outcome = moved_protect(job, report);
    return outcome == DONE ? remove_path(job, report) : outcome;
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

static bool
needs_proof(const struct job *job, const struct occupant *here)
{
    const struct message_item *row = &job->item.row;

    if (row->kind == NO_ROW || (row->excluded && !job->offer.evicts))
        return false;
    if (is_comparison(job))
        return true;
    return row->kind == PUT && !job->offer.inlined &&
        (copy_has(&job->old.copy, row->hash) ||
            (job->old.row.state != ITEM_APPLIED && looks_like(here, row->size, row->mtime_ns)));
}

static bool
is_unrecorded(const struct job *job, const struct occupant *here)
{
    const struct copy *copy = &job->old.copy;

    return here->kind == A_FILE && !here->is_right && !is_comparison(job) &&
        !(copy->exists && looks_like(here, copy->stored.size, copy->mtime_ns));
}

enum outcome
apply_row(struct job *job, struct report *report)
{
    const struct message_item *row = &job->item.row;
    struct occupant here = { .proof.path = job->item.path };
    enum outcome outcome;

    begin(job);
    if (was_applied(job) && job->old.row.position == row->position && !job->offer.checks &&
        job->old.row.excluded == row->excluded && (row->kind < REMOVE || !job->old.copy.exists) &&
        row->kind != NO_ROW)
        return DONE;
    if (path_is_internal(row->path))
        return report_set(report, REFUSED, CAUSE_INVALID_PATH, "a row has an internal name");
    outcome = needs_look(job) ? look(job, &here, report) : DONE;
    here.is_right = here.kind == A_FILE && is_vouched(job, &here);
    if (here.is_right)
        here.found = job->old.copy;
    else if (here.kind == A_FILE && needs_proof(job, &here))
        outcome = examine(job, &here, report);
    if (outcome == DONE && (job->offer.moved || job->old.row.state == ITEM_ANNOUNCED) &&
        is_unrecorded(job, &here))
        outcome = moved_identify(job, &here.entry, report);
    if (outcome == DONE && row->kind == PUT)
        outcome = (row->excluded ? apply_excluded : apply_file)(job, &here, report);
    else if (outcome == DONE)
        outcome = (row->kind == MKDIR ? apply_directory : apply_tombstone)(job, &here, report);
    verification_fini(&here.proof);
    return outcome;
}

bool
apply_is_simple(struct job *job)
{
    const struct message_item *row = &job->item.row;
    struct occupant here;
    struct report untold;

    begin(job);
    if (row->excluded || row->kind == NO_ROW || (row->kind == PUT && !job->offer.inlined) ||
        moved_is_possible(job) || is_comparison(job) || path_is_internal(row->path))
        return false;
    if (row->kind != MKDIR && (look(job, &here, &untold) != DONE || here.kind == A_DIRECTORY))
        return false;
    return row->kind == REMOVE || check_parents(job, &untold) == DONE;
}

enum outcome
apply_simply(struct job *job, struct report *report)
{
    if (job->item.row.kind == PUT)
        return content_write_inlined(job, report);
    return job->item.row.kind == MKDIR ? make_directory(job, report) : remove_path(job, report);
}
