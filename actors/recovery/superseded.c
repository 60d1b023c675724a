/*
 * superseded - recognizes the earlier versions among the files that a recovery would keep as
 * unreplicated (unreplicated.c).
 *
 * An old snapshot of the primary is full of such versions, and so are the stages of files that a
 * client has replaced just before a crash. They are no cause for an alarm if a backup has the same
 * write, with its content. Equal bytes alone prove nothing, because a client may write them again:
 *
 *     1. A client overwrites a file by mistake, and the backups get that change.
 *     2. The user restores the first version, with its time. The primary's disk drops out.
 *     3. The disk returns. We take its file for the first version, and the mistake stays under OK.
 *
 * So the version must also fit the last checkpoint of that disk. A file in the tree is the version
 * only if its successor came after the checkpoint, and a stage only if the version itself did. Steps 1
 * and 2 may both follow that checkpoint, so the file must not have been written after its successor.
 *
 * The inventory lacks the old rows. We read the manifests again, but only if we are asked.
 *
 * Tests: a_last_write_that_brings_back_an_earlier_version_is_unreplicated, and
 * that_write_is_also_unreplicated_if_no_checkpoint_has_followed_the_mistake, in unreplicated_story.py.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/encryption/form.h"
#include "actors/recovery/decide.h"
#include "backends/place/verification.h"
#include "base/mtime.h"

#include <sys/param.h>
#include <sys/stat.h>

struct question {
    struct recovery_run *run;
    const char *owner;
    const struct fingerprint *content;
    uint64_t mtime_ns;
    bool is_stage;
    uint64_t checkpoint_ctime_ns, file_ctime_ns; /* 0: unknown */
};

/* Read the histories once. A backup that fails merely recognizes nothing. */
static void
read_histories(struct recovery_run *self, struct fiber *fiber)
{
    struct waiter waiter = { .pool = host_pool(self->host), .fiber = fiber };
    struct report ignored;

    if (pool_lock(&self->histories.queue, &waiter) && !self->histories.are_read) {
        for (unsigned i = SOURCE_BACKUPS; i < self->source_count; i++) {
            struct recovery_source *source = &self->sources[i];

            if (source->has_rows && source->answers && !source->has_forgery &&
                !source->history.index &&
                source_open_manifest(self, source, fiber, &source->history, &ignored) != DONE)
                manifest_close(&source->history);
        }
        self->histories.are_read = true;
    }
    pool_unlock(&self->histories.queue, &waiter);
}

/* Return true if every recovery since this change has begun with a state that includes it. */
static bool
was_never_lost(const struct recovery_run *self, const struct recovery_source *source, uint64_t seq)
{
    return seq <= MIN(source->limit, self->fork_seq) &&
        seq < marker_explained_until(&self->line->marker, seq, false);
}

/* A copy of the whole disk, or a chown -R, renews the change time of the checkpoint's file, too. */
static bool
was_written_after_end(const struct question *self, const struct message_item *row)
{
    return self->checkpoint_ctime_ns < row->end_ns && row->end_ns <= self->file_ctime_ns;
}

static bool
is_the_write(const struct question *self, struct recovery_source *source,
    const struct message_item *row)
{
    const struct recovery_run *run = self->run;

    return row->kind == PUT && !row->excluded && mtime_is_near(self->mtime_ns, row->mtime_ns) &&
        form_recognizes(run->conf->keys, self->owner, self->content->hash, row->hash) &&
        (self->is_stage ? row->seq : row->until) > run->destination->place.seq &&
        !was_written_after_end(self, row) && was_never_lost(run, source, row->seq) &&
        history_availability(&source->history, row) == CONTENT_AVAILABLE;
}

static bool
has_at_path(const struct question *self, struct recovery_source *source)
{
    const struct history history = { .manifest = &source->history };
    struct item item = { .path = NULL };
    bool has = false;

    while (!has && history_previous(&history, self->owner, &item))
        has = is_the_write(self, source, &item.row);
    item_fini(&item);
    return has;
}

/* We may not know the path of a stage, so we search the old and the present rows by hash. */
static bool
has_anywhere(const struct question *self, struct recovery_source *source)
{
    const struct form form = form_of(self->run->conf, source_index(self->run, source));
    struct fingerprint stored = *self->content;
    struct message_item wanted = { .path = view_of(self->owner),
        .size = stored.size,
        .mtime_ns = self->mtime_ns };
    struct bytes found = { NULL, 0, 0 };
    struct item item = { .path = NULL };
    bool has = false;

    form_hash(&form, self->owner, &stored);
    row_rehash(&wanted, content_hash_view(stored.hash));
    history_later_rows(&source->history, &wanted, LATER_ROWS, &found);
    history_find_content(&source->history, &wanted, LATER_ROWS, &found);
    for (struct view rest = bytes_view(&found); !has && item_next(&rest, &item);)
        has = is_the_write(self, source, &item.row);
    item_fini(&item);
    bytes_free(&found);
    return has;
}

static bool
ask_backups(const struct question *self, struct fiber *fiber)
{
    struct recovery_run *run = self->run;

    if (!run->destination->place.has_seq || !fingerprint_is_known(self->content))
        return false;
    read_histories(run, fiber);
    for (unsigned i = SOURCE_BACKUPS; i < run->source_count && run->histories.are_read; i++)
        if (run->sources[i].history.index &&
            (self->is_stage ? has_anywhere : has_at_path)(self, &run->sources[i]))
            return true;
    return false;
}

/* Return when a file of the primary last changed, by the kernel's word; or 0, as in a bucket. */
static uint64_t
ctime_ns_of(const struct recovery_run *self, const char *path)
{
    char *local = memory_print("%s%s", self->destination->args.place, path);
    struct stat found;
    const bool is_known =
        self->destination->kind->traits & HAS_NO_NETWORK && lstat(local, &found) == 0;

    free(local);
    return is_known ? mtime_of(&found.st_ctim) : 0;
}

bool
superseded_has_file(struct recovery_run *self, struct fiber *fiber, const char *path,
    const struct entry *entry)
{
    struct verification reading = { .path = path };
    struct fingerprint content = { .size = entry->size };
    const struct question question = { self, path, &content, entry->mtime_ns,
        .checkpoint_ctime_ns = ctime_ns_of(self, PLACE_SEQ),
        .file_ctime_ns = ctime_ns_of(self, path) };
    struct report ignored;

    if (verify_copy(run_primary(self, fiber), &reading, &content, &ignored) == DONE)
        content_hash_result(reading.hash, content.hash);
    verification_fini(&reading);
    return ask_backups(&question, fiber);
}

/* If a file has not come back, its copies may be damaged, so a stage may be the only intact one. */
bool
superseded_has_stage(void *run, struct fiber *fiber, const char *owner,
    const struct fingerprint *content, uint64_t mtime_ns)
{
    struct recovery_run *self = run;

    return recovery_is_complete(self->summary.counts) &&
        ask_backups(&(struct question){ self, owner, content, mtime_ns, .is_stage = true }, fiber);
}
