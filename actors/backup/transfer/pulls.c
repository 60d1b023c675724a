#include "actors/backup/transfer/pulls.h"

#include "actors/backup/transfer/blocks.h"
#include "actors/encryption/form.h"
#include "base/clock.h"
#include "base/memory.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>
#include <uthash.h>
#include <utlist.h>

enum {
    GRANT_PARTS = 4, /* of the window: the credit of one turn */
    RATE_PARTS = 10, /* of a second: the most credit with a rate */
};

struct pull {
    UT_hash_handle hh;        /* by ticket */
    struct pull *prev, *next; /* in its queue, while `wanted` > 0 */
    uint64_t ticket;
    struct pulls *all;
    struct fiber *fiber;
    struct pull_request request;
    uint64_t offset;                    /* of the next byte to arrive */
    uint64_t wanted, granted, buffered; /* bytes without credit; on the way; in `pieces` */
    struct piece *pieces;
    bool is_sent, has_news, is_over, is_outdated;
    enum outcome outcome;
    struct report report;
};

static struct pull *
pull_new(struct pulls *all, struct fiber *fiber, const struct pull_request *request)
{
    struct pull *pull = memory_new(sizeof *pull);

    *pull = (struct pull){ .ticket = ++all->ticket,
        .all = all,
        .fiber = fiber,
        .request = *request,
        .offset = request->offset };
    HASH_ADD(hh, all->by_ticket, ticket, sizeof pull->ticket, pull);
    return pull;
}

/* Return the size of the answer, if that is plain. */
static uint64_t
plain_bytes(const struct pull_request *request)
{
    const struct blocks blocks = { request->blocks, request->offset, request->item->row.size };

    return request->blocks.length > 0 ? blocks_answer_bytes(&blocks, request->wants_hashes)
                                      : blocks.file_bytes - blocks.offset;
}

static struct pull **
queue_of(const struct pull *pull)
{
    const uint64_t bytes = plain_bytes(&pull->request);

    return bytes <= SMALL_FILE_BYTES ? &pull->all->small : &pull->all->large;
}

/* Pack the fields of the item that name the wanted version. */
static void
pack_version(const struct item *item, bool with_copy, struct bytes *packed)
{
    const struct message_item *row = &item->row;
    struct item version = { .row = { .path = row->path,
                                .position = row->position,
                                .seq = row->seq,
                                .changed_ns = row->changed_ns,
                                .size = row->size,
                                .mode = row->mode,
                                .mtime_ns = row->mtime_ns,
                                .hash = row->hash } };

    if (with_copy)
        version.copy = item->copy;
    item_pack(&version, packed);
}

static void
send_pull(struct pull *pull, enum pull_kind kind, uint64_t credit)
{
    struct message_pull m = { .ticket = pull->ticket, .kind = kind, .credit = credit };
    struct bytes item = { NULL, 0, 0 };

    if (!pull->is_sent) {
        pack_version(pull->request.item, kind == PULL_SAME_CONTENT, &item);
        m.item = bytes_view(&item);
        m.offset = pull->request.offset;
        m.is_old = pull->request.is_old;
        m.encrypted = pull->request.is_encrypted;
        m.stage = view_of(pull->request.stage ? pull->request.stage : "");
        m.resumable = pull->request.is_resumable;
        m.head = content_hash_view(pull->request.prefix_hash);
        m.blocks = pull->request.blocks;
        m.hashes = pull->request.wants_hashes;
    }
    pull->is_sent = true;
    pull->all->post(pull->all->owner, (struct message){ .tag = PULL, .pull = m });
    bytes_free(&item);
}

static void
stop(struct pull *pull)
{
    struct pulls *pulls = pull->all;

    if (pull->wanted > 0)
        DL_DELETE(*queue_of(pull), pull);
    assert(pulls->under_way >= pull->granted);
    window_note_end(&pulls->window, pull->ticket, pull->granted);
    pulls->under_way -= pull->granted;
    pull->wanted = pull->granted = 0;
    pull->is_over = true;
}

/* Queue a pull. The stored size is not known yet, so the credit is enough for any form. */
struct pull *
pull_begin(struct pulls *all, struct fiber *fiber, const struct pull_request *request)
{
    struct pull *pull = pull_new(all, fiber, request);
    struct pull **queue = queue_of(pull);
    const uint64_t size = request->item->row.size;

    pull->wanted = request->is_resumable ? form_size_max(size) - request->offset
                                         : form_size_max(size - request->offset);
    if (request->blocks.length > 0)
        pull->wanted = plain_bytes(request);
    if (request->is_awaited)
        DL_PREPEND(*queue, pull);
    else
        DL_APPEND(*queue, pull);
    return pull;
}

enum outcome
pull_next(struct pull *pull, struct piece *into, struct report *report)
{
    struct piece *piece;

    body_init(&into->body);
    pull->has_news = pull_is_ready(pull);
    if (!fiber_wait(pull->fiber, &pull->has_news))
        return report_set(report, RETRY, CAUSE_BUSY, "the storage was closed");
    piece = pull->pieces;
    if (!piece) {
        *report = pull->report;
        return pull->outcome == DONE ? RETRY : pull->outcome;
    }
    DL_DELETE(pull->pieces, piece);
    pull->buffered -= body_view(&piece->body).length;
    into->whole = piece->whole;
    into->holes = piece->holes;
    into->version = piece->version;
    body_move(&into->body, &piece->body);
    free(piece);
    return DONE;
}

bool
pull_is_ready(const struct pull *pull)
{
    return pull->pieces || pull->is_over;
}

bool
pull_has_all_credit(const struct pull *pull)
{
    return pull->wanted == 0;
}

void
pull_end(struct pull **ended)
{
    struct pull *pull = *ended;
    struct piece *piece, *next;

    if (!pull->is_over && pull->is_sent)
        send_pull(pull, PULL_CANCEL, 0);
    stop(pull);
    DL_FOREACH_SAFE(pull->pieces, piece, next)
    {
        body_clear(&piece->body);
        free(piece);
    }
    HASH_DEL(pull->all->by_ticket, pull);
    free(pull);
    *ended = NULL;
}

static enum outcome
await_answer(struct pull *pull, bool *is_outdated, struct report *report)
{
    struct piece piece;
    const enum outcome outcome = pull_next(pull, &piece, report);

    *is_outdated = pull->is_outdated;
    body_clear(&piece.body);
    pull_end(&pull);
    return outcome;
}

enum outcome
pull_ask(struct pulls *all, struct fiber *fiber, const struct item *item, enum pull_kind kind,
    struct report *report)
{
    struct pull *pull = pull_new(all, fiber, &(struct pull_request){ .item = item });

    send_pull(pull, kind, 0);
    return await_answer(pull, &(bool){ false }, report);
}

uint64_t
pull_ask_holes(struct pulls *all, struct fiber *fiber, const struct item *item)
{
    struct pull *pull = pull_new(all, fiber, &(struct pull_request){ .item = item });
    struct piece piece = { .holes = 0 };

    send_pull(pull, PULL_PRESENCE, 0);
    pull_next(pull, &piece, &(struct report){ CAUSE_NONE, "" });
    body_clear(&piece.body);
    pull_end(&pull);
    return piece.holes;
}

enum outcome
pull_verification(struct pulls *all, struct fiber *fiber, struct message_verify_copy question,
    bool *is_outdated, struct report *report)
{
    struct pull *pull = pull_new(all, fiber, &(struct pull_request){ .item = NULL });

    question.ticket = pull->ticket;
    all->post(all->owner, (struct message){ .tag = VERIFY_COPY, .verify_copy = question });
    return await_answer(pull, is_outdated, report);
}

static void
add_piece(struct pull *pull, const struct message_piece *m, struct body *take)
{
    struct piece *piece = memory_new(sizeof *piece);
    const size_t length = body_view(take).length;

    piece->whole.size = m->size;
    piece->holes = m->holes;
    piece->version = m->version;
    content_hash_from(piece->whole.hash, m->hash);
    body_move(&piece->body, take);
    DL_APPEND(pull->pieces, piece);
    window_note_arrival(&pull->all->window, pull->ticket, length, clock_ms());
    pull->all->under_way -= length;
    pull->granted -= length;
    pull->buffered += length;
    pull->offset += length;
}

void
pulls_receive(struct pulls *all, struct envelope *envelope)
{
    const struct message_piece *m = &envelope_message(envelope)->piece;
    struct pull *pull;

    HASH_FIND(hh, all->by_ticket, &m->ticket, sizeof m->ticket, pull);
    if (!pull || pull->is_over)
        return;
    if (m->outcome != DONE)
        pull->outcome = report_set(&pull->report, m->outcome, m->cause, "%.*s", VIEW(m->reason));
    else if (body_view(envelope_body(envelope)).length > pull->granted)
        pull->outcome =
            report_set(&pull->report, RETRY, CAUSE_INTERNAL, "the server has sent too many bytes");
    else
        add_piece(pull, m, envelope_body(envelope));
    if (pull->outcome != DONE || pull->offset >= m->size) {
        rate_refund(&all->rate, pull->granted); /* a file that is gone must cost no time */
        stop(pull);
    }
    pull->is_outdated = m->outdated;
    pull->has_news = true;
    fiber_wake_later(pull->fiber);
}

size_t
pulls_count(const struct pulls *all)
{
    return HASH_COUNT(all->by_ticket);
}

static uint64_t
usable_window(const struct pulls *all)
{
    return all->fits_link ? window_size(&all->window, all->window_bytes) : all->window_bytes;
}

/* Return the most credit for one turn. */
static uint64_t
turn_bytes(const struct pulls *all)
{
    const uint64_t rate = all->rate.bytes_per_s;

    return MIN(usable_window(all) / GRANT_PARTS, rate > 0 ? 1 + rate / RATE_PARTS : UINT64_MAX);
}

static bool
awaits_late_start(const struct pull *pull)
{
    return pull->request.may_start_late && pull->offset == pull->request.offset;
}

/*
 * Return the credit for the pull's next turn, or 0 to skip it. If the place is slow to write a
 * file, we leave the window to other files. We also do so if the reader has much to read before its
 * first piece: we ask for a single byte, which tells us when it is ready.
 */
static uint64_t
credit_for(const struct pull *pull)
{
    if (awaits_late_start(pull))
        return pull->is_sent ? 0 : 1;
    if (pull->granted + pull->buffered >= usable_window(pull->all))
        return 0;
    return MIN(pull->wanted, turn_bytes(pull->all));
}

/* Move the pull to the end of its queue. A rest that is as short as a small file keeps the turn. */
static void
end_turn(struct pull **queue, struct pull *pull)
{
    if (pull->wanted > 0 && pull->wanted <= SMALL_FILE_BYTES)
        return;
    DL_DELETE(*queue, pull);
    if (pull->wanted > 0)
        DL_APPEND(*queue, pull);
}

static struct pull *
first_with_turn(struct pull *queue)
{
    while (queue && credit_for(queue) == 0)
        queue = queue->next;
    return queue;
}

/* Return the pull that has the next turn; or NULL. */
static struct pull *
next_turn(const struct pulls *all)
{
    const bool is_large_due = all->small_bytes >= GRANT_PARTS * turn_bytes(all);
    struct pull *pull = first_with_turn(is_large_due ? all->large : all->small);

    return pull ? pull : first_with_turn(is_large_due ? all->small : all->large);
}

/* Give the credit of one turn. False: the window or the rate is used up. */
static bool
grant(struct pulls *all, struct pull *pull)
{
    const uint64_t credit = credit_for(pull), now_ms = clock_ms();
    struct pull **queue = queue_of(pull);

    if (all->under_way + credit > usable_window(all) || rate_due_ms(&all->rate) > now_ms)
        return false;
    send_pull(pull, pull->is_sent ? PULL_MORE : PULL_CONTENT, credit);
    if (!awaits_late_start(pull) && !pull->request.wants_hashes) /* else we would time a disk */
        window_note_credit(&all->window, pull->ticket, pull->granted, now_ms);
    rate_charge(&all->rate, credit, now_ms);
    all->under_way += credit;
    all->small_bytes = queue == &all->small && all->large ? all->small_bytes + credit : 0;
    pull->granted += credit;
    pull->wanted -= credit;
    end_turn(queue, pull);
    return true;
}

uint64_t
pulls_work(struct pulls *all)
{
    struct pull *pull = next_turn(all);

    while (pull && grant(all, pull))
        pull = next_turn(all);
    if (!pull)
        return UINT64_MAX;
    return all->under_way == 0 || rate_due_ms(&all->rate) > clock_ms() ? rate_due_ms(&all->rate)
                                                                       : UINT64_MAX;
}
