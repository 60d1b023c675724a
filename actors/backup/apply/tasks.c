/* tasks - removes paths without a row, for a prune, for a rescue, and after a fill. */
#include "actors/backup/apply/apply.h"

#include "actors/backup/content.h"
#include "actors/backup/versions/versions.h"
#include "backends/place/aside.h"

static void
forget_newer(struct job *job)
{
    char *listed = memory_print(NEWER_ITEMS "%s", job->item.path);

    if (manifest_get(&job->backup->manifest, listed, &job->old))
        manifest_put_copy(&job->backup->manifest, listed, NULL);
    free(listed);
}

/* Return true if a present or unfinished row explains the item. */
static bool
has_row(const struct item *item, const struct message_segment *head)
{
    return item->row.state != ITEM_APPLIED ||
        (row_is_live(&item->row) && item->row.series == head->series);
}

static enum outcome
remove_file(struct job *job, const char *path, struct report *report)
{
    const struct change removal = { .kind = REMOVE, .path = path };
    const enum outcome outcome = job_change(job, removal, report);
    struct item item = { .path = NULL };

    if (outcome == DONE && job_await_index(job) &&
        manifest_get(&job->backup->manifest, path, &item) &&
        !has_row(&item, &job->backup->manifest.head)) {
        record_left_behind(job->backup, &item);
        manifest_put_copy(&job->backup->manifest, path, NULL);
    }
    item_fini(&item);
    return outcome;
}

static bool
is_wanted_directory(struct job *job, const char *path)
{
    struct manifest *manifest = &job->backup->manifest;
    const bool is_top_level = !strchr(path + 1, '/');
    struct item item = { .path = NULL };
    const bool is_wanted = is_top_level || job_of_path(job->backup, path) ||
        (manifest_get(manifest, path, &item) && has_row(&item, &manifest->head));

    item_fini(&item);
    return is_wanted;
}

/* Remove a parent if that is an empty directory. A hostile server may name a path below a file. */
static bool
remove_parent(struct job *job, const char *path)
{
    struct lookup found = { .path = path };
    struct report report;
    const enum outcome outcome = blocking_lookup(job_place(job), &found, &report);

    if (outcome != DONE)
        return is_absent(outcome,
            &report); /* a directory without a marker goes with its last object */
    return found.entry.is_directory && remove_file(job, path, &report) == DONE;
}

void
task_remove_empty_parents(struct job *job)
{
    char *path = view_dup(path_parent(job->item.row.path));

    while (!is_wanted_directory(job, path) && remove_parent(job, path))
        path[path_parent(view_of(path)).length] = '\0';
    free(path);
}

/* Return true if the file belongs to a present row or to the history. */
static bool
is_in_use(const struct job *job)
{
    /* A file that a recovery has reported as missing keeps its row, but we have no copy of it. */
    const bool was_missing = job->task.kind == TASK_SET_ASIDE &&
        job->old.row.state == ITEM_APPLIED && !job->old.copy.exists;

    return item_is_history(&job->old) ||
        (has_row(&job->old, &job->backup->manifest.head) && !job->old.row.excluded && !was_missing);
}

static bool
has_nothing_to_remove(enum outcome outcome, const struct report *report)
{
    return outcome == REFUSED &&
        (cause_is_absent(report->cause) || report->cause == CAUSE_DIRECTORY_NOT_EMPTY);
}

/* Remove a link or a special file, unless a file has taken its place since the scan. */
static enum outcome
remove_special(struct job *job, struct report *report)
{
    const char *path = job->item.path;
    enum outcome outcome =
        blocking_lookup(job_place(job), &(struct lookup){ .path = path }, report);

    if (!has_met_special(outcome, report))
        return is_absent(outcome, report) ? DONE : outcome;
    outcome = job_change(job, (struct change){ .kind = REMOVE, .path = path }, report);
    if (outcome == DONE)
        task_remove_empty_parents(job);
    return outcome;
}

/*
 * A lost primary's manifest may be from its earlier time as a backup. Hash the file, or we might keep
 * it as the version that a client has overwritten since.
 */
static enum outcome
correct_record(struct job *job, struct report *report)
{
    struct lookup found = { .path = job->item.path };
    enum outcome outcome;

    if (job->task.kind != TASK_SET_ASIDE || job->facts.lost_seq == 0 || !job->old.copy.exists)
        return DONE;
    outcome = blocking_lookup(job_place(job), &found, report);
    return outcome == DONE ? inspect_hash_file(job, &found.entry, report) : outcome;
}

static enum outcome
set_aside(struct job *job, struct report *report)
{
    struct lookup found = { .path = job->item.path };
    const enum outcome outcome = blocking_lookup(job_place(job), &found, report);

    if (outcome != DONE || found.entry.is_directory)
        return outcome;
    return content_set_aside(job,
        &(struct verification){ .path = found.path, .entry = found.entry }, FILE_SET_ASIDE, report);
}

/* Take the line `lost` out of the marker, which is written before the next segment. */
static enum outcome
end_rescue(struct job *job, struct report *report)
{
    job->backup->claim->is_rescued = true;
    manifest_want_segment(&job->backup->manifest);
    return job_await_manifest(job, report);
}

/*
 * Remove a file without a row, and its empty parents. The server may be hostile, so a removal never
 * reaches the versions, the redirected content or the manifest.
 */
enum outcome
task_run(struct job *job, struct report *report)
{
    const struct view wanted = job->item.row.path;
    struct lookup here = { .path = job->item.path };
    enum outcome outcome;

    if (job->task.kind == TASK_REPAIR_VERSION || job->task.kind == TASK_GIVE_UP_VERSION)
        return repair_version(job, job->task.kind == TASK_GIVE_UP_VERSION, report);
    if (job->task.kind == TASK_END_RESCUE)
        return end_rescue(job, report);
    if (path_is_internal(wanted) && !path_is_under(wanted, view_of(ASIDE_DIRECTORY)))
        return report_set(report, REFUSED, CAUSE_INVALID_PATH, "a task has an internal name");
    if (job->task.kind == TASK_REMOVE_SPECIAL)
        return remove_special(job, report);
    if (job->task.kind == TASK_REMOVE_EMPTY &&
        (blocking_lookup(job_place(job), &here, report) != DONE || !here.entry.is_directory))
        return DONE;
    manifest_get(&job->backup->manifest, job->item.path, &job->old);
    if (is_in_use(job))
        return DONE;
    outcome = correct_record(job, report);
    if (outcome == DONE)
        outcome = prior_keep_extra_file(job, &job->old, report);
    if (outcome == DONE && job->task.kind == TASK_SET_ASIDE)
        outcome = set_aside(job, report);
    if (outcome == DONE)
        outcome = remove_file(job, job->item.path, report);
    if (outcome == DONE && job_await_index(job))
        forget_newer(job);
    if (outcome == DONE)
        task_remove_empty_parents(job);
    return has_nothing_to_remove(outcome, report) ? DONE : outcome;
}
