/*
 * moved - keeps content for as long as a pending row needs it (rule 4), and links it to its new name.
 *
 * A rename is a new row and a tombstone. Usually the new row comes first, and takes its content
 * from the old name. But it may fail, or come late. If we simply applied the tombstone:
 *
 *     1. A client renames /a to /b, and changes the mode of /b. That puts /b behind the tombstone.
 *     2. We remove /a.
 *     3. The primary dies before /b has arrived. We have the file under neither name.
 *
 * What we do instead depends on the row:
 *
 *     the row of the old name    while the content may be needed
 *     -----------------------    ------------------------------------------------
 *     a tombstone                waits among the failed paths
 *     any other row              first keeps the content as a prior
 *
 * The content is no longer needed once we have seen all rows, and no unfinished row has its hash.
 * But a client may also have changed the renamed file, as a log rotation does. Our copy is then the
 * last good version until the newer files have arrived, so we keep it, too. Unlike other priors,
 * moved content stays even in a bucket and in a full place.
 *
 * An archived object cannot be copied to a prior, so any row of its path waits. If a client swaps
 * two such files, their rows would wait for each other. To break that deadlock, a waiting row
 * uploads its own content as the prior that the other row lacks.
 *
 * Test: the_old_name_stays_until_a_later_row_has_brought_the_new_name, in backup_test.c.
 */
#include "actors/backup/apply/apply.h"

#include "actors/backup/content.h"
#include "actors/backup/progress/progress.h"
#include "actors/backup/redirect/target.h"
#include "actors/backup/versions/versions.h"

enum { SOURCES_MAX = 4 };

static bool
may_be_needed(const struct job *job, const struct copy *copy)
{
    struct backup *self = job->backup;

    if (!self->jobs.has_all ||
        manifest_wants(&self->manifest, content_hash_view(copy->hash), job->item.path))
        return true;
    for (const struct job *other = self->jobs.all; other; other = other->newer)
        if (other != job && other->kind == ROW_JOB && other->state < JOB_ENDED &&
            copy_has(copy, other->item.row.hash))
            return true;
    return false;
}

/* Return true if the other copy has the same bytes, and does not rely on the job's copy in turn. */
static bool
is_safe_twin(const struct job *job, const struct item *other)
{
    return copy_has_same_bytes(&other->copy, &job->old.copy) && other->row.state == ITEM_APPLIED &&
        !job_of_path(job->backup, other->path);
}

/*
 * Return true if a job may be appending to the file under its new name. That file cannot stand in
 * for the old name's version:
 *
 *     1. A client renames /a to /b, and appends to /b. We link /b, and begin the append.
 *     2. The tombstone of /a finds the content at /b, and removes /a without a prior.
 *     3. The append ends. /b has another hash now, so the old row of /a finds no content.
 *
 * Test: an_append_that_overtakes_a_rename_keeps_the_renamed_version, in backup_history_test.c.
 */
static bool
may_be_extending(const struct job *job, const struct item *other)
{
    return backup_has(job->backup, EXTENDS) && job_of_path(job->backup, other->path);
}

/* Return true if the content has its new name. Both rows of a rename have the same seq. */
static bool
has_arrived(const struct job *job)
{
    struct bytes found = { NULL, 0, 0 };
    struct item other = { .path = NULL };
    const bool trusts_rows = !job->backup->args.relay;
    bool is_there = false;

    manifest_find(&job->backup->manifest, &job->old.copy, job->item.row.seq, 1, &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &other);)
        is_there |= other.copy.seq == job->item.row.seq &&
            strcmp(other.path, job->item.path) != 0 &&
            copy_has(&other.copy, content_hash_view(job->old.copy.hash)) &&
            (trusts_rows ? !may_be_extending(job, &other) : is_safe_twin(job, &other));
    bytes_free(&found);
    return is_there;
}

/* Return true if a parent directory must become a file. That file may need this very content. */
static bool
is_in_the_way(const struct job *job)
{
    char *path = view_dup(job->item.row.path);
    struct item parent = { .path = NULL };
    bool is_found = false;

    while (path[1] && !is_found) {
        path[path_parent(view_of(path)).length] = '\0';
        is_found = manifest_get(&job->backup->manifest, path, &parent) && parent.row.kind == PUT;
    }
    item_fini(&parent);
    free(path);
    return is_found;
}

/* Collect the facts for decide_moved(). A search is left out if its answer changes nothing. */
static struct moved_facts
collect_facts(const struct job *job)
{
    const struct backup *self = job->backup;
    struct moved_facts facts = { .has_arrived = has_arrived(job) };

    facts.may_be_wanted = !facts.has_arrived && may_be_needed(job, &job->old.copy);
    facts.can_wait = facts.may_be_wanted && job->item.row.kind == REMOVE && !is_in_the_way(job);
    facts.is_recent_rename = job->offer.moved && !point_has_passed(self, job->item.row.seq);
    facts.may_have_extended = job->old.copy.chain > 0;
    return facts;
}

/*
 * Return true if the renamed file may have changed, and its new content may not have arrived. On
 * the first attempt we always assume so. By the second, we have been through all rows that existed
 * at the first. Rows that are only deferred do not count.
 */
static bool
may_lack_newer_files(const struct job *job)
{
    struct backup *self = job->backup;
    bool may_lack = job->old.row.state != ITEM_FAILED;

    for (const struct job *other = self->jobs.all; other != job; other = other->newer)
        may_lack |= other->kind == ROW_JOB && other->state < JOB_ENDED &&
            other->old.row.state != ITEM_FAILED;
    return may_lack || manifest_has_failure_after(&self->manifest, job->item.row.seq);
}

/* Keep the old copy as a prior, or else at its path. */
static enum outcome
keep(struct job *job, const struct moved_facts *facts, struct report *report)
{
    const enum outcome outcome = prior_keep_moved(job, report);

    if (outcome == DONE || report->cause != CAUSE_ARCHIVED)
        return outcome;
    if (decide_moved_without_prior(facts, may_lack_newer_files(job)) == MOVED_ORDINARY)
        return prior_keep_version(job, report);
    return job_defer(job, "is archived, and stays until the renamed file has arrived", report);
}

/*
 * Keep the old copy, or make sure that we can do without it. In that case its new name must be
 * durable first. Otherwise:
 *
 *     1. We link /a to /b, and remove /a without a prior.
 *     2. A power cut keeps the removal, but not the link. Both names are gone.
 *
 * Test: the_old_name_stays_until_the_new_name_is_durable, in backup_test.c.
 */
static enum outcome
protect(struct job *job, struct report *report)
{
    const struct rounds *rounds = &job->backup->rounds;
    const struct moved_facts facts = collect_facts(job);
    const enum moved_action action = decide_moved(&facts);
    enum outcome outcome = DONE;

    if (action == MOVED_DEFER)
        return job_defer(job, "stays until the file has arrived under its new name", report);
    if (action == MOVED_KEEP)
        return keep(job, &facts, report);
    if (rounds->placed > rounds->flushed)
        outcome = job_await_flush(job, report);
    if (outcome != DONE || action == MOVED_DESTROY)
        return outcome;
    return prior_keep_version(job, report);
}

enum outcome
moved_protect(struct job *job, struct report *report)
{
    struct backup *self = job->backup;
    const struct copy *copy = &job->old.copy;
    enum outcome outcome = DONE;

    if (copy->exists)
        job_await_source(job, job->item.path);
    if (copy->exists && target_has_old_copy(job))
        outcome = DONE; /* the content file has its own protection */
    else if (job->item.copy.exists && !backup_is_volatile(self) &&
        !copy_has(copy, job->item.row.hash) && row_may_follow_rename(&job->facts))
        outcome = protect(job, report);
    else if (!job->offer.appended) /* see bring_content() */
        outcome = prior_keep_version(job, report);
    if (outcome == DONE && copy->exists)
        job_await_source(job, job->item.path);
    job->is_replacing = outcome == DONE;
    return outcome;
}

/* Return true if the row's content is archived under another name. */
static bool
has_archived_source(struct job *job)
{
    const struct copy wanted =
        item_copy(&job->item, (struct fingerprint){ .size = job->item.row.size });
    struct bytes found = { NULL, 0, 0 };
    struct item other = { .path = NULL };
    bool is_archived = false;
    struct report why;

    manifest_find(&job->backup->manifest, &wanted, 0, SOURCES_MAX, &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &other);) {
        struct reading first_byte = { .path = other.path,
            .into = &(char){ 0 },
            .length = 1,
            .shows_damage = true };

        is_archived |=
            blocking_read(job_place(job), &first_byte, &why) != DONE && why.cause == CAUSE_ARCHIVED;
    }
    bytes_free(&found);
    return is_archived;
}

enum outcome
moved_unblock(struct job *job, enum outcome outcome, struct report *report)
{
    const bool waits_again = report->cause == CAUSE_NONE && job->old.row.state == ITEM_FAILED;
    struct report failure;
    enum outcome fetched;

    if (!waits_again || !backup_is_bucket(job->backup) || !has_archived_source(job))
        return outcome;
    fetched = prior_fetch(job, &failure);
    if (fetched == DONE)
        return outcome;
    *report = failure;
    return fetched;
}

/* ---- the new name -------------------------------------------------------------------------- */

/*
 * Return true if the item still describes the file at its path. After an unfinished write or a failed
 * repair it may not, but a tombstone that only waits for the new name has changed nothing. No scan
 * looks after the copy of an excluded file.
 */
static bool
is_settled(const struct job *job, const struct item *item)
{
    const struct message_item *row = &item->row;
    const bool is_applied = row->kind == PUT && row->state == ITEM_APPLIED;
    const bool is_waiting = row->kind == REMOVE && row_is_deferred(row);

    return (is_applied || is_waiting) && !row->excluded && !row->holds &&
        row->series == job->backup->manifest.head.series;
}

/* Give the file a second name if it looks like its record. A disk without links makes no copy. */
static bool
link_unread(struct job *job, const struct item *former)
{
    const struct change link = { .kind = LINK,
        .path = former->path,
        .to = job->item.path,
        .never_copies = true };
    struct lookup found = { .path = former->path };
    struct report ignored;

    return content_await_prior(job, &ignored) == DONE &&
        blocking_lookup(job_place(job), &found, &ignored) == DONE &&
        content_can_link(&job->item.row, former, &found.entry) &&
        job_change(job, link, &ignored) == DONE;
}

/*
 * The file keeps its bytes and its recorded hash, so the place is as safe as before the rename, and a
 * scan finds any rot under the new name. That holds only for the file's own copy. If we took any copy
 * with the right hash:
 *
 *     1. /a and /b have the same content, and the copy of /a has rotted.
 *     2. A client renames /b to /c. We link /c to /a, and remove /b.
 *     3. The only good copy is gone.
 *
 * Test: a_rename_keeps_the_files_own_copy, in renames_story.py.
 */
bool
moved_link(struct job *job)
{
    const struct message_item *row = &job->item.row;
    const char *path = job->source.former_path;
    struct item former = { .path = NULL };
    bool is_linked = false;

    if (!path || backup_is_bucket(job->backup) || row_is_comparison(&job->facts) ||
        path_overlaps(view_of(path), row->path) || job_may_replace(job->backup, path))
        return false;
    job_hold_source(job, path);
    if (manifest_get(&job->backup->manifest, path, &former) && is_settled(job, &former) &&
        copy_has(&former.copy, row->hash))
        is_linked = link_unread(job, &former);
    job_drop_source(job);
    if (is_linked)
        content_record(job, former.copy.stored);
    item_fini(&former);
    return is_linked;
}
