/*
 * garbage - content that a backup keeps, but no file needs any more.
 *
 * A holder is a backup that keeps the content of a redirected file (offload.c). When the file is
 * changed or removed, the catalog lists the content as garbage until every holder has deleted it. A
 * crash can lose such entries, so after a start a "sweep" checks the content on each backup. A
 * crash or a lost answer can also leave a file with an unknown holder. The sweep runs again when no
 * such file is open (unfinished) any more.
 *
 * A crash may also leave recalled content on the primary. The file then counts as released again,
 * and this remainder is removed after the start. And an object store may fail to remove
 * released content, or execute a failed write late at a released path.
 */

#include "actors/journal/redirect/redirect_internal.h"

#include "actors/journal/rows/findings.h"
#include "backends/place/place.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>

void
garbage_clean(struct journal *self, unsigned backup, uint64_t content_id)
{
    char path[REDIRECTED_PATH_BYTES];

    redirected_path(path, content_id);
    offload_task_order(self, CLEANING, backup, TASK_REMOVE, &(struct catalog_row){ .path = path },
        content_id);
}

struct sweep {
    struct journal *journal;
    uint64_t found[BATCH], sets[BATCH];
    size_t count;
};

static void
find_garbage(void *context, uint64_t content_id, struct view holders)
{
    struct sweep *sweep = context;

    sweep->found[sweep->count] = content_id;
    sweep->sets[sweep->count++] = journal_set_of_ids(sweep->journal, holders);
}

/*
 * Return true if the step's content is still released at its path. The file may have returned, or
 * may be another file by now.
 */
static bool
is_still_released(struct journal *self, const struct step *step)
{
    struct catalog_redirected file;

    return catalog_redirected_get(self->catalog, step->path, &file) && file.is_released &&
        file.content_id == step->content_id;
}

static enum outcome
remove_remainder(struct journal *self, struct step *step)
{
    const enum outcome outcome =
        is_still_released(self, step) ? step_set_unknown_aside(self, step) : DONE;

    if (outcome != DONE || !is_still_released(self, step))
        return outcome;
    return step_change(step, (struct change){ .kind = REMOVE, .path = step->path }, NULL);
}

void
garbage_clear_path(struct journal *self, const char *path, uint64_t content_id)
{
    offload_task_start(self, CLEARING_PATH,
        (struct step){ .run = remove_remainder, .path = path, .content_id = content_id });
}

void
garbage_note_refused(struct journal *self, const char *path)
{
    struct catalog_redirected redirected;

    if (self->redirects->are_used && catalog_redirected_get(self->catalog, path, &redirected) &&
        redirected.is_released)
        garbage_clear_path(self, path, redirected.content_id);
}

/* Remove content that was recalled before a crash, if the file counts as released again. */
static void
clear_if_released(void *context, const struct catalog_redirected *redirected)
{
    struct journal *self = context;

    self->redirects->clear_after = redirected->content_id;
    if (redirected->is_released)
        garbage_clear_path(self, redirected->path, redirected->content_id);
}

static bool
clear_some(struct journal *self)
{
    if (self->redirects->clear_after == UINT64_MAX ||
        HASH_COUNT(self->redirects->tasks) >= TASKS_MAX)
        return self->redirects->clear_after != UINT64_MAX;
    if (catalog_redirected_files(self->catalog, false, self->redirects->clear_after, BATCH,
            clear_if_released, self) == BATCH)
        return true;
    self->redirects->clear_after = UINT64_MAX;
    return false;
}

bool
garbage_is_on_primary(const struct journal *self)
{
    if (!self->redirects->are_used)
        return false;
    for (const struct offload_task *task = self->redirects->tasks; task; task = task->hh.next)
        if (task->kind == CLEARING_PATH)
            return true;
    return self->redirects->clear_after != UINT64_MAX;
}

bool
garbage_work(struct journal *self)
{
    struct sweep sweep = { .journal = self };

    catalog_garbage(self->catalog, self->redirects->garbage_after, BATCH, find_garbage, &sweep);
    for (size_t i = 0; i < sweep.count; i++) {
        self->redirects->garbage_after = sweep.found[i];
        for (unsigned b = 0; b < self->backup_count; b++)
            if ((sweep.sets[i] >> b & 1) && offload_task_may_start(self, b) &&
                !offload_task_is_under_way(self, CLEANING, b, sweep.found[i]))
                garbage_clean(self, b, sweep.found[i]);
    }
    if (sweep.count < BATCH)
        self->redirects->garbage_after = 0;
    return clear_some(self) || sweep.count == BATCH;
}

/* A sweep finds the content on backups that the catalog forgot in a crash. */
struct wanted {
    const struct journal *journal;
    unsigned backup;
    uint64_t *ids;
    size_t count, capacity;
};

/*
 * Return true if a holder is no longer configured. The holder may also still exist under a new
 * name, if its place was down during the renaming.
 */
static bool
has_left(const struct journal *self, struct view holders)
{
    return (size_t) __builtin_popcountll(journal_set_of_ids(self, holders)) < holders.length / 4;
}

static void
add_wanted(void *context, const struct catalog_redirected *redirected)
{
    struct wanted *wanted = context;

    /* While a file is open, the backup may be a holder whose answer is still in transit. */
    if (!redirected->is_open && !has_left(wanted->journal, redirected->holders) &&
        !(journal_set_of_ids(wanted->journal, redirected->holders) >> wanted->backup & 1))
        return;
    if (wanted->count == wanted->capacity) {
        wanted->capacity = wanted->capacity ? 2 * wanted->capacity : 1024;
        wanted->ids = memory_resize(wanted->ids, wanted->capacity * sizeof *wanted->ids);
    }
    wanted->ids[wanted->count++] = redirected->content_id;
}

/*
 * Send the backup the ids of all content that must stay. The list includes garbage, which is
 * removed later. A message has space for a range of ids.
 */
static void
sweep(struct journal *self, unsigned backup)
{
    enum { IDS_MAX = 100000 };
    const struct catalog_row limits = { .path = REDIRECTED_DIRECTORY,
        .seq = self->next_seq - 1,
        .mtime_ns = content_id_now() };
    struct wanted wanted = { .journal = self, .backup = backup, .ids = memory_new(1) };
    struct message_task task = { .kind = TASK_SWEEP };

    catalog_referenced_content(self->catalog, add_wanted, &wanted);
    self->redirects->swept |= UINT64_C(1) << backup;
    for (size_t at = 0; task.last_id != UINT64_MAX; at += IDS_MAX) {
        const size_t count = wanted.count - at < IDS_MAX ? wanted.count - at : IDS_MAX;
        struct body body;

        task.after_id = task.last_id;
        task.last_id = count < IDS_MAX ? UINT64_MAX : wanted.ids[at + count - 1];
        body_copy(&body,
            (struct view){ (const char *) (wanted.ids + at), count * sizeof *wanted.ids });
        offload_task_post(self, SWEEPING, backup, task, limits, &body);
    }
    free(wanted.ids);
}

/* Return true if all files with a possibly unknown holder are closed or changed. */
static bool
are_holders_known(struct journal *self)
{
    uint64_t first = UINT64_MAX;

    catalog_redirected_files(self->catalog, true, 0, 1, redirected_note_id, &first);
    return first > self->redirects->uncertain_id;
}

/*
 * Allow the sweep of former holders. After the checkpoint, a crash cannot make them holders again.
 */
void
garbage_committed(struct journal *self)
{
    self->redirects->swept &= ~self->redirects->unswept;
    if (self->redirects->are_used)
        offload_soon(self);
    self->redirects->unswept = 0;
}

/*
 * Sweep each backup that has had no sweep yet. A backup that has just stopped being a holder must
 * wait. A crash would make the backup a holder again, and possibly the only place with the content.
 */
void
garbage_sweep(struct journal *self)
{
    uint64_t passed;

    if (self->redirects->uncertain_id > 0 && are_holders_known(self)) {
        self->redirects->uncertain_id = 0;
        self->redirects->swept = 0;
    }
    passed = self->redirects->swept | self->redirects->unswept;
    for (unsigned b = 0; b < self->backup_count; b++)
        if (self->backups[b].receives && !(passed >> b & 1) && offload_task_may_start(self, b))
            sweep(self, b);
}

struct remaining {
    uint64_t content_id, without;
    const struct journal *journal;
    char ids[4 * BACKUPS_MAX];
    size_t length;
    bool is_found;
};

static void
keep_others(void *context, uint64_t content_id, struct view holders)
{
    struct remaining *r = context;

    r->is_found = content_id == r->content_id;
    for (size_t i = 0; i + 4 <= holders.length && r->length + 4 <= sizeof r->ids; i += 4)
        if (journal_set_of_ids(r->journal, (struct view){ holders.at + i, 4 }) != r->without) {
            memcpy(r->ids + r->length, holders.at + i, 4);
            r->length += 4;
        }
}

void
garbage_cleaned(struct journal *self, const struct offload_task *task,
    const struct message_result *m)
{
    struct remaining remaining = { .content_id = task->content_id,
        .without = UINT64_C(1) << task->backup,
        .journal = self };

    if (m->outcome != DONE)
        return;
    finding_clear(self, 1 + task->backup, task->path);
    catalog_garbage(self->catalog, task->content_id - 1, 1, keep_others, &remaining);
    if (remaining.is_found)
        catalog_garbage_put(self->catalog, task->content_id,
            (struct view){ remaining.ids, remaining.length });
}
