/*
 * pulls - content and answers from the server.
 *
 *     PULL with credit ──▶ PIECE, PIECE ... ──▶ PULL for more ──▶ ... the last PIECE
 *
 * All transfers share one window of bytes on the way, and one rate. So the window also bounds the
 * delay of any other message on a worker's connection. Small files get their credit first.
 */
#include "actors/backup/backup_internal.h"

#include "actors/encryption/form.h"
#include "base/clock.h"
#include "base/hex.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    GRANT_PARTS = 4, /* of the window: the least credit for a large file */
    RATE_PARTS = 10, /* of a second: the most credit with a rate */
};

struct pull {
    UT_hash_handle hh;        /* by ticket */
    struct pull *prev, *next; /* in `needing_credit`, while `wanted` > 0 */
    uint64_t ticket;
    struct backup *backup;
    struct fiber *fiber;
    const struct item *item;            /* until the first PULL is sent */
    uint64_t offset;                    /* of the next byte to arrive */
    uint64_t wanted, granted, buffered; /* bytes without credit; on the way; in `pieces` */
    struct piece *pieces;
    bool is_small, has_news, is_over, is_outdated;
    enum outcome outcome;
    struct report report;
};

/* Build the name from the path's hash, so that a hostile worker cannot name another file's pin. */
const char *
pin_path(uint64_t backup, const char *path, uint64_t position, char pin[PIN_PATH_BYTES])
{
    uint8_t hash[CONTENT_HASH_BYTES];

    content_hash_of(view_of(path), hash);
    hex_write(pin + sprintf(pin, STAGE_DIRECTORY "/%" PRIx64 "-%" PRIx64 "-", backup, position),
        hash, sizeof hash);
    return pin;
}

static struct pull *
pull_new(struct backup *self, struct fiber *fiber, const struct item *item)
{
    struct pull *pull = memory_new(sizeof *pull);

    pull->ticket = ++self->number;
    pull->backup = self;
    pull->fiber = fiber;
    pull->item = item;
    HASH_ADD(hh, self->pulls.by_ticket, ticket, sizeof pull->ticket, pull);
    return pull;
}

static void
send_pull(struct pull *pull, enum pull_kind kind, uint64_t credit)
{
    struct bytes item = { NULL, 0, 0 };

    if (pull->item)
        item_pack(&(struct item){ .row = { .path = pull->item->row.path,
                                      .position = pull->item->row.position,
                                      .size = pull->item->row.size,
                                      .mtime_ns = pull->item->row.mtime_ns,
                                      .hash = pull->item->row.hash },
                      .copy = kind == PULL_SAME_CONTENT ? pull->item->copy
                                                        : (struct copy){ .exists = false } },
            &item);
    pull->item = NULL;
    backup_post(pull->backup, "reader",
        (struct message){ .tag = PULL,
            .pull = { .ticket = pull->ticket,
                .kind = kind,
                .item = bytes_view(&item),
                .offset = pull->offset,
                .credit = credit } },
        NULL);
    bytes_free(&item);
}

static void
stop(struct pull *pull)
{
    struct pulls *pulls = &pull->backup->pulls;

    if (pull->wanted > 0)
        DL_DELETE(pulls->needing_credit, pull);
    assert(pulls->under_way >= pull->granted);
    pulls->under_way -= pull->granted;
    pull->wanted = pull->granted = 0;
    pull->is_over = true;
}

/*
 * Queue a transfer from this offset. The stored size is not known yet, so the credit is enough for
 * any form.
 */
struct pull *
pull_begin(struct job *job, uint64_t offset)
{
    struct backup *self = job->backup;
    struct pull *pull = pull_new(self, job->fiber, &job->item);

    pull->offset = offset;
    pull->wanted = form_size_max(job->item.row.size - offset);
    pull->is_small = job->reserved == 0;
    if (job->offer.awaited)
        DL_PREPEND(self->pulls.needing_credit, pull);
    else
        DL_APPEND(self->pulls.needing_credit, pull);
    return pull;
}

enum outcome
pull_next(struct pull *pull, struct piece *into, struct report *report)
{
    struct piece *piece;

    body_init(&into->body);
    pull->has_news = pull->pieces || pull->is_over;
    if (!fiber_wait(pull->fiber, &pull->has_news))
        return report_set(report, RETRY, CAUSE_BUSY, "the place was closed");
    piece = pull->pieces;
    if (!piece) {
        *report = pull->report;
        return pull->outcome == DONE ? RETRY : pull->outcome;
    }
    DL_DELETE(pull->pieces, piece);
    pull->buffered -= body_view(&piece->body).length;
    into->whole = piece->whole;
    body_move(&into->body, &piece->body);
    free(piece);
    return DONE;
}

void
pull_end(struct pull **ended)
{
    struct pull *pull = *ended;
    struct piece *piece, *next;

    if (!pull->is_over && !pull->item)
        send_pull(pull, PULL_CANCEL, 0);
    stop(pull);
    DL_FOREACH_SAFE(pull->pieces, piece, next)
    {
        body_clear(&piece->body);
        free(piece);
    }
    HASH_DEL(pull->backup->pulls.by_ticket, pull);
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
pull_ask(struct job *job, enum pull_kind kind, struct report *report)
{
    struct pull *pull = pull_new(job->backup, job->fiber, &job->item);

    send_pull(pull, kind, 0);
    return await_answer(pull, &(bool){ false }, report);
}

enum outcome
pull_verification(struct backup *self, struct fiber *fiber, struct message_verify_copy question,
    bool *is_outdated, struct report *report)
{
    struct pull *pull = pull_new(self, fiber, NULL);

    question.ticket = pull->ticket;
    backup_post(self, "verifier", (struct message){ .tag = VERIFY_COPY, .verify_copy = question },
        NULL);
    return await_answer(pull, is_outdated, report);
}

static void
add_piece(struct pull *pull, const struct message_piece *m, struct body *take)
{
    struct piece *piece = memory_new(sizeof *piece);
    const size_t length = body_view(take).length;

    piece->whole.size = m->size;
    content_hash_from(piece->whole.hash, m->hash);
    body_move(&piece->body, take);
    DL_APPEND(pull->pieces, piece);
    pull->backup->pulls.under_way -= length;
    pull->granted -= length;
    pull->buffered += length;
    pull->offset += length;
}

void
on_piece(void *arg, struct envelope *envelope)
{
    const struct message_piece *m = &envelope_message(envelope)->piece;
    struct backup *self = arg;
    struct pull *pull;

    HASH_FIND(hh, self->pulls.by_ticket, &m->ticket, sizeof m->ticket, pull);
    if (!pull || pull->is_over)
        return;
    if (m->outcome != DONE)
        pull->outcome = report_set(&pull->report, m->outcome, m->cause, "%.*s", VIEW(m->reason));
    else if (body_view(envelope_body(envelope)).length > pull->granted)
        pull->outcome =
            report_set(&pull->report, RETRY, CAUSE_INTERNAL, "the server has sent too many bytes");
    else
        add_piece(pull, m, envelope_body(envelope));
    if (pull->outcome != DONE || pull->offset >= m->size)
        stop(pull);
    pull->is_outdated = m->outdated;
    pull->has_news = true;
    fiber_wake_later(pull->fiber);
}

size_t
pulls_count(const struct backup *self)
{
    return HASH_COUNT(self->pulls.by_ticket);
}

static uint64_t
least(uint64_t one, uint64_t other)
{
    return one < other ? one : other;
}

/*
 * Give the transfer more credit. False: the window or the rate is used up. A slow place leaves the
 * window to other files.
 */
static bool
grant(struct backup *self, struct pull *pull)
{
    struct pulls *pulls = &self->pulls;
    const uint64_t window = self->tune.window_bytes, rate = pulls->rate.bytes_per_s;
    const uint64_t part =
        rate > 0 ? least(window / GRANT_PARTS, 1 + rate / RATE_PARTS) : window / GRANT_PARTS;

    while (pull->wanted > 0 && pull->granted + pull->buffered < window) {
        const uint64_t credit = least(pull->wanted, part);

        if (pulls->under_way + credit > window || rate_due_ms(&pulls->rate) > clock_ms())
            return false;
        send_pull(pull, pull->item ? PULL_CONTENT : PULL_MORE, credit);
        rate_charge(&pulls->rate, credit, clock_ms());
        pulls->under_way += credit;
        pull->granted += credit;
        pull->wanted -= credit;
    }
    if (pull->wanted == 0)
        DL_DELETE(pulls->needing_credit, pull);
    return true;
}

uint64_t
pulls_work(struct backup *self)
{
    struct pull *pull, *next;

    for (int is_small = true; is_small >= false; is_small--)
        DL_FOREACH_SAFE(self->pulls.needing_credit, pull, next)
        {
            if (pull->is_small == is_small && !grant(self, pull))
                return self->pulls.under_way == 0 || rate_due_ms(&self->pulls.rate) > clock_ms()
                    ? rate_due_ms(&self->pulls.rate)
                    : UINT64_MAX;
        }
    return UINT64_MAX;
}
