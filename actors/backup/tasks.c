/*
 * tasks - work without a row.
 *
 * A backup keeps the content of a redirected file under a second name, /.knarr-kept/ID, which no
 * row touches (actors/journal/redirect/offload.c). The manifest lists these files, too.
 */
#include "actors/backup/backup_internal.h"

#include "backends/place/aside.h"
#include "backends/request.h"
#include "base/clock.h"

enum { PAGE_NAMES = 256 };

/* ---- redirected content -------------------------------------------------------------------- */

static enum outcome
differs(const struct job *job, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_CONFLICT, "%s: %s is not what the primary has",
        job->backup->args.backend.name, path_excerpt(job->item.path).text);
}

static enum outcome
verify_content(struct job *job, const char *path, struct copy *found, struct report *report)
{
    struct verification verification = { .path = path, .owner = job->item.path };
    enum outcome outcome;
    struct report failure;

    manifest_get(&job->backup->manifest, path, &job->old);
    outcome = content_verify(job, &verification, &job->old.copy, found, report);
    if (found->exists && job->item.row.hash.length == 0)
        outcome = DONE;
    if (job->task.kind == TASK_VERIFY && is_wrong_copy(outcome, report) &&
        content_set_aside(job, &verification, false, &failure) != DONE)
        *report = failure;
    verification_fini(&verification);
    return outcome;
}

/*
 * Verify the copy at the path, and link that copy to the name of its content id. A file that
 * OpenViking has redirected gets its hash only after some backup keeps the file.
 */
static enum outcome
keep(struct job *job, const char *id_path, struct report *report)
{
    struct lookup here = { .path = job->item.path };
    struct copy found = { .exists = false };
    enum outcome outcome = blocking_lookup(job_place(job), &here, report);
    const bool is_plain = !job->backup->args.backend.encrypted.holder;
    const struct entry wanted = { .size = is_plain ? job->item.row.size : here.entry.size,
        .mtime_ns = job->item.row.mtime_ns,
        .has_no_mode = true };

    if (outcome == DONE && entry_difference(&here.entry, &wanted))
        return differs(job, report);
    if (outcome == DONE && job->item.row.hash.length > 0)
        outcome = verify_content(job, job->item.path, &found, report);
    if (is_wrong_copy(outcome, report))
        return differs(job, report);
    if (outcome == DONE)
        outcome = job_change(job,
            (struct change){ .kind = LINK, .path = job->item.path, .to = id_path }, report);
    found.etag = job->etag;
    if (outcome == DONE && job_await_index(job))
        manifest_put_copy(&job->backup->manifest, id_path, &found);
    return outcome;
}

static enum outcome
check_form(struct job *job, const char *id_path, struct report *report)
{
    struct copy found = { .exists = false };
    enum outcome outcome;

    if (manifest_get(&job->backup->manifest, id_path, &job->old) &&
        copy_has(&job->old.copy, job->item.row.hash))
        return DONE;
    outcome = verify_content(job, id_path, &found, report);
    return outcome == DONE && !copy_has(&found, job->item.row.hash) ? differs(job, report)
                                                                    : outcome;
}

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
        (item->row.kind < REMOVE && item->row.series == head->series);
}

static enum outcome
remove_file(struct job *job, const char *path, struct report *report)
{
    const struct change removal = { .kind = REMOVE,
        .path = path,
        .is_path_clear = view_begins(view_of(path), REDIRECTED_DIRECTORY "/") };
    const enum outcome outcome = job_change(job, removal, report);

    if (outcome == DONE && job_await_index(job) &&
        manifest_get(&job->backup->manifest, path, &job->old) &&
        !has_row(&job->old, &job->backup->manifest.head))
        manifest_put_copy(&job->backup->manifest, path, NULL);
    return outcome;
}

static int
compare_ids(const void *one, const void *other)
{
    uint64_t a, b;

    memcpy(&a, one, sizeof a);
    memcpy(&b, other, sizeof b);
    return a < b ? -1 : a > b;
}

/* Return true if the journal's sorted list lacks the id. Content younger than the list stays. */
static bool
is_garbage(const struct job *job, uint64_t content_id)
{
    const struct view wanted = body_view(&job->body);
    const uint64_t latest =
        content_id < CONTENT_ID_GENERATED ? job->item.row.seq : job->item.row.mtime_ns;

    return content_id > job->task.after_id && content_id <= job->task.last_id &&
        content_id <= latest &&
        (wanted.length == 0 ||
            !bsearch(&content_id, wanted.at, wanted.length / sizeof content_id, sizeof content_id,
                compare_ids));
}

static enum outcome
sweep(struct job *job, struct report *report)
{
    struct names names = { .has_more = true };
    char *end, path[REDIRECTED_PATH_BYTES];
    enum outcome outcome = DONE;

    while (outcome == DONE && names.has_more) {
        outcome = blocking_list(job_place(job),
            &(struct listing){ .path = REDIRECTED_DIRECTORY, .limit = PAGE_NAMES }, &names, report);
        for (size_t i = 0; i < names.count && outcome == DONE; i++) {
            const uint64_t content_id = strtoull(names.at[i].name, &end, 16);

            redirected_path(path, content_id);
            if (!*end && is_garbage(job, content_id))
                outcome = remove_file(job, path, report);
        }
        fiber_pause(job->fiber);
    }
    names_free(&names);
    return is_absent(outcome, report) ? DONE : outcome;
}

/* ---- extra paths --------------------------------------------------------------------------- */

static bool
is_wanted_directory(struct job *job, const char *path)
{
    struct manifest *manifest = &job->backup->manifest;
    const bool is_top_level = !strchr(path + 1, '/');

    return is_top_level || job_of_path(job->backup, path) ||
        (manifest_get(manifest, path, &job->old) && has_row(&job->old, &manifest->head));
}

static void
remove_empty_parents(struct job *job)
{
    char *path = view_dup(path_parent(job->item.row.path));
    struct report ignored;

    while (!is_wanted_directory(job, path) && remove_file(job, path, &ignored) == DONE)
        path[path_parent(view_of(path)).length] = '\0';
    free(path);
}

/* Return true if the file belongs to a present row or to the history. */
static bool
is_in_use(const struct job *job)
{
    return item_is_prior(&job->old) ||
        (has_row(&job->old, &job->backup->manifest.head) && !job->old.row.excluded);
}

/*
 * Remove a file without a row, and its empty parents. The server may be hostile, so no task reaches
 * the versions or the manifest.
 */
static enum outcome
prune(struct job *job, struct report *report)
{
    const struct view wanted = job->item.row.path;
    const bool is_redirected = path_is_under(wanted, view_of(REDIRECTED_DIRECTORY));
    struct lookup here = { .path = job->item.path };
    enum outcome outcome;

    if (path_is_internal(wanted) && !is_redirected &&
        !path_is_under(wanted, view_of(ASIDE_DIRECTORY)))
        return report_set(report, REFUSED, CAUSE_INVALID_PATH, "a task has an internal name");
    if (job->task.kind == TASK_REMOVE_EMPTY &&
        (blocking_lookup(job_place(job), &here, report) != DONE || !here.entry.is_directory))
        return DONE;
    manifest_get(&job->backup->manifest, job->item.path, &job->old);
    if (backup_keeps_versions(job->backup) && is_in_use(job))
        return DONE;
    outcome = prior_keep_extra_file(job, &job->old, report);
    if (outcome == DONE)
        outcome = remove_file(job, job->item.path, report);
    if (outcome == DONE && job_await_index(job))
        forget_newer(job);
    if (outcome == DONE)
        remove_empty_parents(job);
    return outcome == REFUSED &&
            (cause_is_absent(report->cause) || report->cause == CAUSE_DIRECTORY_NOT_EMPTY)
        ? DONE
        : outcome;
}

enum outcome
task_run(struct job *job, struct report *report)
{
    char id_path[REDIRECTED_PATH_BYTES];

    redirected_path(id_path, job->task.content_id);
    switch (job->task.kind) {
    case TASK_KEEP: return keep(job, id_path, report);
    case TASK_VERIFY:
        return verify_content(job, id_path, &(struct copy){ .exists = false }, report);
    case TASK_CHECK_FORM: return check_form(job, id_path, report);
    case TASK_SWEEP: return sweep(job, report);
    default: return prune(job, report);
    }
}
