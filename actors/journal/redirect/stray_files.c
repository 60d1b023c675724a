/*
 * stray_files - removes files that are left on the primary at released paths.
 *
 * No client sees such a file, so it would take up space for ever. A crash can leave one behind:
 *
 *     1. A recall writes the content to the primary.
 *     2. The server crashes before the next checkpoint.
 *     3. The catalog says again that the file is released, but the content is still there.
 *
 * That is why we go through all released files after each start. A bucket can also leave a
 * stray file, if it fails to remove released content or carries out a failed write late.
 *
 * This serves invariant 4.
 * Test: the scene stray_file_of_a_recall.
 */

#include "actors/journal/redirect/redirect_internal.h"

/*
 * Return true if the step's content is still released at its path. We ask again after every wait,
 * because otherwise:
 *
 *     1. The removal of a stray file fails, and we schedule another attempt.
 *     2. A recall or a client's write puts a real file at the path.
 *     3. The next attempt removes that file.
 *
 * This serves invariant 5.
 * Test: the_removal_of_a_stray_file_spares_a_new_file, in offload_test.c.
 */
static bool
is_still_released(struct journal *self, const struct step *step)
{
    struct catalog_redirected file;

    return catalog_redirected_get(self->catalog, step->path, &file) && file.is_released &&
        file.content_id == step->content_id;
}

static enum outcome
remove_stray_file(struct journal *self, struct step *step)
{
    const enum outcome outcome =
        is_still_released(self, step) ? step_set_unknown_aside(self, step) : DONE;

    if (outcome != DONE || !is_still_released(self, step))
        return outcome;
    return step_change(step, (struct change){ .kind = REMOVE, .path = step->path }, NULL);
}

void
stray_file_remove(struct journal *self, const char *path, uint64_t content_id)
{
    offload_task_start(self, CLEARING_PATH,
        (struct step){ .run = remove_stray_file, .path = path, .content_id = content_id });
}

void
stray_file_note_refused(struct journal *self, const char *path)
{
    struct catalog_redirected redirected;

    if (self->redirects->are_used && catalog_redirected_get(self->catalog, path, &redirected) &&
        redirected.is_released)
        stray_file_remove(self, path, redirected.content_id);
}

static void
clear_if_released(void *context, const struct catalog_redirected *redirected)
{
    struct journal *self = context;

    self->redirects->clear_after = redirected->content_id;
    if (redirected->is_released)
        stray_file_remove(self, redirected->path, redirected->content_id);
}

bool
stray_files_work(struct journal *self)
{
    if (self->redirects->clear_after == UINT64_MAX)
        return false;
    if (HASH_COUNT(self->redirects->tasks) >= TASKS_MAX)
        return true;
    if (catalog_redirected_files(self->catalog, ALL_REDIRECTED, self->redirects->clear_after, BATCH,
            clear_if_released, self) == BATCH)
        return true;
    self->redirects->clear_after = UINT64_MAX;
    return false;
}

bool
stray_files_may_exist(const struct journal *self)
{
    if (!self->redirects->are_used)
        return false;
    for (const struct offload_task *task = self->redirects->tasks; task; task = task->hh.next)
        if (task->kind == CLEARING_PATH)
            return true;
    return self->redirects->clear_after != UINT64_MAX;
}
