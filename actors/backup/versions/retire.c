/*
 * retire - hands the redirected content that no present row needs to the history (expiry.c).
 *
 * The item of a content file records the last series in which a row has explained the file. A
 * recovery begins a new series. So if it leaves content without a row, that content still has an
 * old series, and we set it aside instead of removing it.
 */
#include "actors/backup/versions/versions.h"

#include "actors/backup/redirect/target.h"

#include <sys/param.h>

enum { TURN_IDS = 64 };

static bool
has_job(const struct backup *self, uint64_t content_id)
{
    for (const struct job *job = self->jobs.all; job; job = job->newer)
        if (job->kind == ROW_JOB && job->state < JOB_ENDED &&
            item_content_id(&job->item) == content_id)
            return true;
    return false;
}

static bool
is_needed(struct view items, struct view path)
{
    struct item item = { .path = NULL };
    bool has_row = false;

    while (item_next(&items, &item))
        has_row |= decide_row_keeps_content(&item.row, path);
    return has_row;
}

/* Retire the needless files of one id. Returns their number. */
static size_t
review(struct backup *self, uint64_t content_id)
{
    const uint64_t until = MAX(self->point.newest_seq, self->jobs.read.complete.seq);
    struct bytes found = { NULL, 0, 0 };
    struct item file = { .path = NULL };
    const bool has_all_items = target_items(self, content_id, &found) < CONTENT_ITEMS_MAX;
    size_t count = 0;

    for (struct view rest = bytes_view(&found); has_all_items && item_next(&rest, &file);)
        if (file.row.kind == NO_ROW && !is_needed(bytes_view(&found), file.row.path) &&
            !has_job(self, content_id)) {
            prior_retire(self, &file, until);
            count++;
        }
    bytes_free(&found);
    return count;
}

static void
note_all_ids(struct job *job)
{
    struct item_pages pages = { ITEMS_BELOW, .directory = REDIRECTED_DIRECTORY };

    job->backup->jobs.target.is_reviewed = true;
    while (job_await_index(job) && manifest_next_page(&job->backup->manifest, &pages)) {
        while (item_pages_next(&pages))
            target_note_id(job->backup, item_content_id(&pages.item));
        fiber_pause(job->fiber);
    }
    item_pages_fini(&pages);
}

/*
 * Retire the content files that have lost their rows. We wait until the manifest knows, before the
 * expiry may remove them. Otherwise a crash could bring back the item of a removed file, and a
 * later row could use its name again (invariant 2 of redirect/target.h).
 */
void
retire_content(struct job *job)
{
    struct backup *self = job->backup;
    struct bytes *ids = &self->jobs.target.changed_ids;
    uint64_t content_id;
    struct report ignored;
    size_t retired = 0;

    if (!self->jobs.target.is_reviewed)
        note_all_ids(job);
    for (size_t left = ids->length / sizeof content_id;
         left > 0 && job_await_index(job) && target_has_review(self); left--) {
        ids->length -= sizeof content_id;
        memcpy(&content_id, ids->at + ids->length, sizeof content_id);
        retired += review(self, content_id);
        if (left % TURN_IDS == 0)
            fiber_pause(job->fiber);
    }
    if (retired > 0)
        job_await_manifest(job, &ignored);
}
