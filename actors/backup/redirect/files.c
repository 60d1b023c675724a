/* files - the content files of a target: in its index, and in its place. */
#include "actors/backup/redirect/target.h"

enum { PAGE_NAMES = 1000, NAMES_OF_ID = 16 };

size_t
target_items(struct backup *self, uint64_t content_id, struct bytes *found)
{
    return catalog_items(self->manifest.index,
        &(struct item_search){ ITEMS_REDIRECTED, .number = content_id, .limit = CONTENT_ITEMS_MAX },
        found);
}

void
target_record(struct backup *self, const char *path, struct view owner, const struct copy *copy)
{
    struct item file = { .path = view_dup(view_of(path)),
        .row = row_of_file(view_of(path), owner, self->manifest.head.series),
        .copy = copy ? *copy : copy_unread(path) };

    manifest_put(&self->manifest, &file, 0);
    item_fini(&file);
}

void
target_note_id(struct backup *self, uint64_t content_id)
{
    if (content_id != 0)
        bytes_add(&self->jobs.target.changed_ids,
            (struct view){ (const char *) &content_id, sizeof content_id });
}

void
target_note_result(struct job *job, enum outcome outcome)
{
    struct backup *self = job->backup;
    const uint64_t old_id = item_content_id(&job->old);
    struct bytes found = { NULL, 0, 0 };
    struct item file = { .path = NULL };

    target_note_id(self, old_id);
    target_note_id(self, item_content_id(&job->item));
    if (old_id != 0 && decide_explains_old_content(&job->facts, outcome == DONE))
        target_items(self, old_id, &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &file);)
        if (file.row.kind == NO_ROW && file.row.series != self->manifest.head.series &&
            copy_has(&file.copy, job->old.row.hash))
            target_record(self, file.path, file.row.origin, &file.copy);
    bytes_free(&found);
}

bool
target_has_review(const struct backup *self)
{
    return self->jobs.has_all &&
        (self->jobs.target.changed_ids.length > 0 || !self->jobs.target.is_reviewed);
}

/* ---- a session ------------------------------------------------------------------------------- */

/* Return false if a bucket certainly has no content without an item. That saves a request. */
static bool
may_have_unrecorded(struct backup *self)
{
    struct manifest *manifest = &self->manifest;
    const bool lacks_manifest = manifest->head.series == 0 && !self->claim->was_empty;

    return !backup_is_bucket(self) || lacks_manifest ||
        manifest_has_below(manifest, ITEMS_FAILED, "/") ||
        manifest_has_below(manifest, ITEMS_BELOW, REDIRECTED_DIRECTORY);
}

/* Record the files whose items a crash or a damaged manifest has lost. */
enum outcome
target_open(struct backup *self, struct fiber *fiber, struct report *report)
{
    const struct listing listing = { .path = REDIRECTED_DIRECTORY, .limit = PAGE_NAMES };
    struct names names = { .has_more = !backup_is_volatile(self) && may_have_unrecorded(self) };
    struct item known = { .path = NULL };
    enum outcome outcome = DONE;

    while (outcome == DONE && names.has_more) {
        outcome = blocking_list(backup_place(self, fiber), &listing, &names, report);
        for (size_t i = 0; i < names.count && outcome == DONE; i++) {
            char *path = memory_print(REDIRECTED_DIRECTORY "/%s", names.at[i].name);

            if (redirected_id(view_of(path)) != 0 && !path_flaw(view_of(path)) &&
                !names.at[i].entry.is_directory && !manifest_get(&self->manifest, path, &known))
                target_record(self, path, view_of(""), NULL);
            free(path);
        }
    }
    item_fini(&known);
    names_free(&names);
    self->jobs.target.is_reviewed =
        !manifest_has_below(&self->manifest, ITEMS_BELOW, REDIRECTED_DIRECTORY);
    return outcome == RETRY && report->cause != CAUSE_PERMISSION_DENIED ? RETRY : DONE;
}

void
target_close(struct backup *self)
{
    bytes_free(&self->jobs.target.changed_ids);
    free(self->jobs.target.listed);
    self->jobs.target = (struct target){ .listed = NULL };
}

/* ---- reads ----------------------------------------------------------------------------------- */

/* How well an item can serve a read of its content id, from worst to best. */
enum rank { NO_FILE, UNKNOWN_BYTES, IN_PLACE, KNOWN_BYTES };

static enum rank
rank_of(const struct item *item)
{
    if (item->row.kind == PUT)
        return row_holds_in_place(&item->row) ? IN_PLACE : NO_FILE;
    return copy_is_known(&item->copy) ? KNOWN_BYTES : UNKNOWN_BYTES;
}

/* Return the path of the newest file with known bytes, or else of any file with the id; or NULL. */
static char *
find_recorded(struct backup *self, uint64_t content_id)
{
    struct bytes found = { NULL, 0, 0 };
    struct item item = { .path = NULL };
    enum rank best = NO_FILE;
    char *path = NULL;

    target_items(self, content_id, &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &item);) {
        const enum rank rank = rank_of(&item);

        if (rank > best) {
            best = rank;
            free(path);
            path = view_dup(item.row.path);
        }
    }
    bytes_free(&found);
    return path;
}

/* Set target.listed to the newest file with the id, if any. This needs no open index. */
static enum outcome
find_listed(struct backup *self, struct fiber *fiber, uint64_t content_id, struct report *report)
{
    char before[REDIRECTED_PATH_BYTES];
    const struct listing listing = { REDIRECTED_DIRECTORY, before + sizeof REDIRECTED_DIRECTORY,
        .limit = NAMES_OF_ID };
    struct names names = { 0 };
    enum outcome outcome;

    redirected_path(before, content_id - 1);
    strcat(before, "."); /* follows the hyphen of each suffix */
    outcome = blocking_list(backup_place(self, fiber), &listing, &names, report);
    for (size_t i = 0; i < names.count; i++) {
        char *path = memory_print(REDIRECTED_DIRECTORY "/%s", names.at[i].name);
        const bool has_id = redirected_id(view_of(path)) == content_id;

        free(has_id ? self->jobs.target.listed : path);
        if (has_id)
            self->jobs.target.listed = path;
    }
    names_free(&names);
    return is_absent(outcome, report) ? DONE : outcome;
}

static bool
is_listed(const struct backup *self, uint64_t content_id)
{
    return self->jobs.target.listed &&
        redirected_id(view_of(self->jobs.target.listed)) == content_id;
}

/* A later row of the path may wait behind the job, so job_of_path() is not enough. */
static bool
is_being_verified(const struct backup *self, const char *path)
{
    for (const struct job *job = self->jobs.running; job; job = job->next)
        if (job->is_verifying && strcmp(job->item.path, path) == 0)
            return true;
    return false;
}

/*
 * Return the content id that a read of this path asks for, or 0 for an ordinary read. The path may
 * be an id without a suffix, or the path of a row that shows no file. But while a job has the file
 * at that path verified, the content file must not answer for it. Otherwise:
 *
 *     1. After a crash, the path has an older encrypted version that the manifest does not know.
 *     2. A job asks the verifier about that file. The verifier reads the path, gets the content
 *        file instead, and says that it is right.
 *     3. The job stores the old bytes as the row's content, and the primary releases its good copy.
 *
 * This serves invariant 5 of target.h.
 * Test: the_content_file_does_not_vouch_for_an_older_file_at_its_path, in redirect_story.py.
 */
static uint64_t
requested_id(struct backup *self, const char *path)
{
    uint64_t content_id = redirected_id(view_of(path));
    struct item item = { .path = NULL };

    if (content_id != 0)
        return strchr(path + sizeof REDIRECTED_DIRECTORY, '-') ? 0 : content_id;
    if (is_being_verified(self, path))
        return 0;
    if (self->phase == FOLLOWING && !path_flaw(view_of(path)) &&
        manifest_get(&self->manifest, path, &item) && !item.copy.exists)
        content_id = item_content_id(&item);
    item_fini(&item);
    return content_id;
}

enum outcome
target_resolve(struct backup *self, struct fiber *fiber, char **path, struct report *report)
{
    const uint64_t content_id = requested_id(self, *path);
    enum outcome outcome = DONE;
    char *found;

    if (content_id == 0)
        return DONE;
    found = self->phase == FOLLOWING ? find_recorded(self, content_id) : NULL;
    if (!found && !is_listed(self, content_id))
        outcome = find_listed(self, fiber, content_id, report);
    if (!found && is_listed(self, content_id))
        found = view_dup(view_of(self->jobs.target.listed));
    if (found) {
        free(*path);
        *path = found;
    }
    return outcome;
}
