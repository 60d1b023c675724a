/*
 * downloads - content from the leader, with a row or before its row (changes/stage_copies.h).
 *
 *     COPY_STAGE ──▶ a partial file ──▶ a staged file ──the row──▶ the stage of a change
 *
 * A staged file lies among the partial files, is durable, and has the hash of its name. So its row
 * reads no byte, also in another session, from another leader, or after a restart.
 *
 * A node with encryption gets the leader's encrypted bytes, as a worker does. Bytes that the node
 * encrypts by itself could not be resumed.
 */
#include "actors/journal/cluster/node_internal.h"

#include "actors/encryption/form.h"
#include "actors/journal/changes/assemblies.h"
#include "actors/journal/changes/changes.h"
#include "backends/encrypted/encrypted.h"
#include "base/clock.h"
#include "base/hex.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

enum { HOLD_MS = 600000 }; /* even a full disk keeps a staged file this long, for its row */

/* One COPY_STAGE, until its row has taken the staged file. */
struct stage_copy {
    struct stage_copy *prev, *next;
    uint64_t ticket;
    struct item item;
    char *stage, *former_path, *from; /* the last two may be NULL */
    struct body parts;
    uint64_t head;
    uint8_t hash[CONTENT_HASH_BYTES];
    struct partial staged;
    struct fibers job; /* separate: the leader may cancel a single copy */
    uint64_t moved_ms; /* as in struct mirror */
    uint64_t until_ms; /* 0: the job runs */
};

struct downloads {
    struct journal *journal;
    struct pulls pulls;
    struct stage_copy *copies;
    bool leader_has_keys;
};

/* ---- transfers ----------------------------------------------------------------------------- */

static void
post_pull(void *journal, struct message message)
{
    standby_post(journal, message, NULL);
}

static void
begin_transfer(struct downloads *self, struct transfer *transfer)
{
    transfer->pulls = &self->pulls;
    transfer->partials = &self->journal->node->partials;
    transfer->hash = transfer->offset == 0 ? content_hash_new() : NULL;
}

enum outcome
download_to_file(struct downloads *self, struct transfer *transfer, struct change change,
    struct report *report)
{
    const bool encrypts = form_of_place(&self->journal->primary_args).encrypts;
    enum outcome outcome;

    begin_transfer(self, transfer);
    transfer->is_encrypted = encrypts && self->leader_has_keys;
    if (transfer->is_encrypted)
        transfer->place = encrypted_unwrap(transfer->place);
    change.seq = primary_number(self->journal);
    change.size = SIZE_UNKNOWN;
    change.expected = transfer->item->row.size;
    change.owner = transfer->item->path;
    change.is_durable = true;
    if (transfer->offset == 0)
        change.slot = slot_of_part(self->journal, change.owner, change.expected);
    outcome = transfer_to_file(transfer, change, report);
    content_hash_free(&transfer->hash);
    return outcome;
}

enum outcome
download_to_memory(struct downloads *self, struct transfer *transfer, struct bytes *content,
    struct report *report)
{
    enum outcome outcome;

    begin_transfer(self, transfer);
    outcome = transfer_to_memory(transfer, content, report);
    content_hash_free(&transfer->hash);
    return outcome;
}

void
downloads_take_piece(struct downloads *self, struct envelope *envelope)
{
    pulls_receive(&self->pulls, envelope);
}

/* ---- staged files -------------------------------------------------------------------------- */

/* Name and hold a staged file. With encryption, the name confirms no guess of the content. */
static void
hold_staged(struct journal *journal, struct partial *staged, const char *path,
    const uint8_t hash[CONTENT_HASH_BYTES], uint64_t head)
{
    const struct form form = form_of_place(&journal->primary_args);
    char name[2 * CONTENT_HASH_BYTES + PATH_BYTES_MAX + 1];
    struct fingerprint version = { .size = 0 };

    memcpy(version.hash, hash, sizeof version.hash);
    form_hash(&form, path, &version);
    hex_write(name, version.hash, sizeof version.hash);
    strcat(name, path);
    partial_hold(&journal->node->partials, staged, name, head);
}

static bool
is_staged(struct blocking place, const struct partial *staged, uint64_t size)
{
    struct lookup found = { .path = staged->path };
    struct report ignored;

    return blocking_lookup(place, &found, &ignored) == DONE && found.entry.size == size;
}

bool
download_take_staged(struct downloads *self, struct blocking place, const struct op *op,
    uint64_t head, const char *path)
{
    struct journal *journal = self->journal;
    const struct change put = { PUT, path, .mode = op->mode, .mtime_ns = op->mtime_ns };
    struct partial staged;
    struct report ignored;
    bool is_taken;

    hold_staged(journal, &staged, op->to ? op->to : op->path, op->hash, head);
    is_taken = is_staged(place, &staged, op->size - head) &&
        primary_link_staged(journal, place, staged.path, &put, &ignored) == DONE;
    if (is_taken)
        partial_remove(place, staged.path);
    for (struct stage_copy *copy = self->copies; copy && is_taken; copy = copy->next)
        if (copy->until_ms > 0 && strcmp(copy->staged.path, staged.path) == 0)
            copy->until_ms = clock_ms();
    partial_release(&journal->node->partials, &staged, false);
    return is_taken;
}

/* ---- copies of the leader's stages --------------------------------------------------------- */

/* A standby needs half of the leader's reserve. So among equal disks, the leader is full first. */
static bool
lacks_space(const struct journal *journal, uint64_t bytes)
{
    const struct space space = primary_space(journal);

    return space.free_bytes < bytes + space_reserve_bytes(space) / 2;
}

/* Remove abandoned files, and wait until a checkpoint has removed the stages of earlier changes. */
static enum outcome
make_space(struct journal *journal, struct blocking place, const struct item *item,
    struct report *report)
{
    struct partials *partials = &journal->node->partials;
    struct waiter waiter = { host_pool(journal->host), .fiber = place.fiber };
    struct lookup resumed = { .entry.size = 0 };
    const uint64_t seq = journal->next_seq - 1;
    struct partial partial;
    uint64_t bytes;

    if (!lacks_space(journal, item->row.size))
        return DONE;
    partial_hold(partials, &partial, item->path, 0);
    resumed.path = partial.path;
    blocking_lookup(encrypted_unwrap(place), &resumed, report);
    bytes = item->row.size - MIN(resumed.entry.size, item->row.size);
    assemblies_drop(journal);
    partials_sweep(partials, place, (struct sweep_facts){ .is_place_full = true });
    while (lacks_space(journal, bytes) && changes_drop_stages_soon(journal, seq) &&
        pool_wait(&waiter, clock_ms() + SPACE_CHECK_MS))
        ;
    partial_release(partials, &partial, true);
    return lacks_space(journal, bytes)
        ? report_set(report, RETRY, CAUSE_NO_SPACE, "no space left on its disk")
        : DONE;
}

static bool
has_content(struct journal *journal, struct blocking place, const struct stage_copy *copy)
{
    const char *path = copy->former_path ? copy->former_path : copy->item.path;

    return (copy->head > 0 && !(place.kind->traits & EXTENDS)) || /* the tail is of no use */
        is_staged(place, &copy->staged, copy->item.row.size) ||
        mirror_has_content(journal, place, path, content_hash_view(copy->hash));
}

/* The assembly of a staged file from this node's own files. */
struct own_assembly {
    struct journal *journal;
    struct blocking place;
    struct stage_copy *copy;
};

static enum outcome
await_space(void *context, uint64_t bytes, struct report *report)
{
    const struct own_assembly *self = context;

    (void) bytes;
    return make_space(self->journal, self->place, &self->copy->item, report);
}

static bool
note_progress(void *context)
{
    ((struct own_assembly *) context)->copy->moved_ms = clock_ms();
    return true;
}

/*
 * Assemble the content as the leader did. False: pull the content. The file gets the name of a staged
 * file only with the right hash.
 */
static bool
assemble(struct journal *journal, struct blocking place, struct stage_copy *copy)
{
    char *path = memory_print(STAGE_DIRECTORY "/%" PRIx64, primary_number(journal));
    struct assembly_request request = { copy->from, body_view(&copy->parts),
        { PUT, path, .mode = 0600, .is_durable = true, .owner = copy->item.path },
        &(struct own_assembly){ journal, place, copy }, await_space, note_progress,
        .hash = content_hash_new() };
    struct report ignored;
    const bool is_done = assembly_finish(journal, place.fiber, &request, &ignored) == DONE &&
        content_hash_is(request.hash, copy->hash) &&
        primary_link_staged(journal, place, path,
            &(struct change){ PUT, copy->staged.path, .mode = 0600 }, &ignored) == DONE;

    place.fiber = NULL; /* which may be cancelled */
    partial_remove(place, path);
    content_hash_free(&request.hash);
    free(path);
    return is_done;
}

static enum outcome
copy_job(struct fiber *fiber, void *downloads, void *arg, struct report *report)
{
    struct downloads *self = downloads;
    struct stage_copy *copy = arg;
    struct transfer transfer = { .place = primary_place(self->journal, fiber),
        .item = &copy->item,
        .stage = copy->stage,
        .is_awaited = true,
        .busy_since_ms = &copy->moved_ms };
    const bool is_needed = !has_content(self->journal, transfer.place, copy) &&
        !(copy->from && assemble(self->journal, transfer.place, copy));
    enum outcome outcome =
        is_needed ? make_space(self->journal, transfer.place, &copy->item, report) : DONE;

    if (is_needed && outcome == DONE)
        outcome = download_to_file(self, &transfer,
            (struct change){ PUT, copy->staged.path, .mode = 0600 }, report);
    copy->moved_ms = 0;
    copy->until_ms = clock_ms() + (outcome == DONE ? HOLD_MS : 0);
    if (!fiber_is_cancelled(fiber))
        standby_add_result(self->journal,
            (struct message_result){ RESULT_STAGE, copy->item.row.path, copy->ticket,
                .outcome = outcome, .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text) });
    return outcome;
}

static void
copy_free(struct downloads *self, struct stage_copy *copy)
{
    fibers_cancel(&copy->job);
    DL_DELETE(self->copies, copy);
    partial_release(&self->journal->node->partials, &copy->staged, true);
    item_fini(&copy->item);
    free(copy->stage);
    free(copy->former_path);
    free(copy->from);
    body_clear(&copy->parts);
    free(copy);
}

void
downloads_take_request(struct downloads *self, const struct message_copy_stage *m,
    struct body *take_parts)
{
    struct item item = { .path = NULL };
    struct view packed = m->item;
    struct stage_copy *copy;

    DL_SEARCH_SCALAR(self->copies, copy, ticket, m->ticket);
    if (copy)
        copy_free(self, copy);
    if (m->stage.length == 0 || !item_next(&packed, &item))
        return;
    copy = memory_new(sizeof *copy);
    *copy = (struct stage_copy){ .ticket = m->ticket,
        .item = item,
        .stage = view_dup(m->stage),
        .former_path = path_flaw(m->former_path) ? NULL : view_dup(m->former_path),
        .from = path_flaw(m->from) ? NULL : view_dup(m->from),
        .head = m->head,
        .job = { .owner = self, .limit = 1 } };
    body_move(&copy->parts, take_parts);
    content_hash_from(copy->hash, m->hash);
    hold_staged(self->journal, &copy->staged, item.path, copy->hash, copy->head);
    DL_APPEND(self->copies, copy);
    fiber_start(&copy->job, copy_job, NULL, copy);
}

/* ---- a session ----------------------------------------------------------------------------- */

void
downloads_begin(struct downloads *self, bool leader_has_keys)
{
    self->leader_has_keys = leader_has_keys;
    self->pulls.window = (struct window){ .bytes = 0 }; /* the next link may differ */
}

void
downloads_cancel(struct downloads *self)
{
    while (self->copies)
        copy_free(self, self->copies);
}

void
downloads_work(struct downloads *self)
{
    struct journal *journal = self->journal;
    struct stage_copy *copy, *next;

    DL_FOREACH_SAFE(self->copies, copy, next)
    {
        if (copy->until_ms > 0 && clock_ms() >= copy->until_ms)
            copy_free(self, copy);
        else if (fibers_resume(&copy->job))
            host_wake_at(journal->host, 0);
    }
    self->pulls.window_bytes = journal->conf->settings.transfer_window_bytes;
    host_wake_at(journal->host, pulls_work(&self->pulls));
}

bool
downloads_hang(const struct downloads *self, uint64_t since_ms)
{
    for (const struct stage_copy *copy = self->copies; copy; copy = copy->next)
        if (copy->moved_ms > 0 && copy->moved_ms <= since_ms)
            return true;
    return false;
}

struct downloads *
downloads_new(struct journal *journal)
{
    struct downloads *self = memory_new(sizeof *self);

    self->journal = journal;
    self->pulls = (struct pulls){ .owner = journal,
        .post = post_pull,
        .ticket = clock_wall_ns(),
        .fits_link = true };
    return self;
}

void
downloads_free(struct downloads **self)
{
    free(*self);
    *self = NULL;
}
