/*
 * uploads - bodies that arrive in many pieces, or build on an existing file.
 *
 *     client ──WRITE DATA──▶ router ──STAGE DATA──▶ the journal
 *            ◀──────GO──────        ◀──STAGE_CREDIT──
 *
 * The router forwards each piece at once, unless the upload builds on a file. Then the router keeps
 * the pieces until the path is locked and the journal has copied the bytes before them. The client
 * may be ahead of the journal by at most its credit.
 */

#include "actors/router/router_internal.h"

#include "actors/reader/reader.h"
#include "base/clock.h"
#include "base/memory.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>
#include <utlist.h>

enum {
    SILENCE_MS = 60000,      /* drop an upload after this time without data */
    EARLY_PIECES_MAX = 1024, /* pieces in the router; the credit limits their bytes */
};

/* Send a piece to the journal. */
static void
forward(struct request *r, struct body *take_body, bool is_last)
{
    host_post(r->router->host, "journal",
        &(struct message){
            .tag = DATA,
            .data = { .id = r->number, .last = is_last },
        },
        take_body);
}

static void
forward_queued(struct request *r)
{
    struct piece *piece, *next;

    r->takes_pieces = true;
    LL_FOREACH_SAFE(r->pieces, piece, next)
    {
        forward(r, &piece->body, piece->is_last);
        free(piece);
    }
    r->pieces = NULL;
}

/* Return the size of the resulting file; 0: not known yet. */
static uint64_t
whole_size(const struct request *r, uint64_t head, uint64_t size, bool keeps_tail)
{
    if (size == SIZE_UNKNOWN)
        return 0;
    return keeps_tail && r->old.size > head + size ? r->old.size : head + size;
}

/* Name a new stage, and send the STAGE. `m` says where the bytes come from. */
static void
send_stage(struct request *r, struct message_stage m, struct body *take_body)
{
    snprintf(r->stage, sizeof r->stage, STAGE_DIRECTORY "/%016" PRIx64, r->router->next_number++);
    if (r->mtime_ns == 0)
        r->mtime_ns = clock_wall_ns();
    r->is_staging = true;
    r->active_ms = clock_ms();
    m.request = r->number;
    m.path = view_of(r->stage);
    m.mode = r->mode;
    m.owner = view_of(r->to ? r->to : r->path);
    m.mtime_ns = r->mtime_ns;
    m.holes = r->holes;
    m.clone = r->clone;
    r->clone = 0;
    send_journal(r->router, &(struct message){ .tag = STAGE, .stage = m }, take_body);
}

void
upload_begin(struct request *r, const char *base, uint64_t head, uint64_t size, bool keeps_tail)
{
    r->base.size = base ? head : SIZE_UNKNOWN;
    send_stage(r,
        (struct message_stage){ .base = view_of(base ? base : ""),
            .head = head,
            .size = size,
            .tail = keeps_tail,
            .whole = whole_size(r, head, size, keeps_tail),
            .is_tail = r->is_tail },
        NULL);
    if (head == 0)
        forward_queued(r);
}

void
upload_link(struct request *r)
{
    r->base.size = SIZE_UNKNOWN;
    send_stage(r, (struct message_stage){ .base = view_of(r->path), .links = true }, NULL);
}

void
upload_assemble(struct request *r)
{
    struct body parts;

    r->base.size = SIZE_UNKNOWN;
    r->takes_pieces = true;
    body_move(&parts, &r->body);
    send_stage(r, (struct message_stage){ .from = view_of(r->from) }, &parts);
}

void
upload_piece(struct request *r, struct body *take_body, bool is_last)
{
    struct piece *piece;

    memory_keep_freed(body_view(take_body).length);
    r->received_bytes += body_view(take_body).length;
    r->active_ms = clock_ms();
    if (r->takes_pieces) {
        forward(r, take_body, is_last);
        return;
    }
    piece = memory_new(sizeof *piece);
    body_move(&piece->body, take_body);
    piece->is_last = is_last;
    LL_APPEND(r->pieces, piece);
    r->piece_count++;
}

/*
 * Have the request's stage removed. A committed stage belongs to the journal. The journal has
 * already dropped a failed stage.
 */
void
upload_drop_stage(struct request *r)
{
    if (r->is_staging && !r->is_committed)
        host_post(r->router->host, "journal",
            &(struct message){
                .tag = UNSTAGE,
                .unstage = { .request = r->number, .path = view_of(r->stage) },
            },
            NULL);
    r->is_staging = r->is_staged = false;
}

void
upload_fini(struct request *r)
{
    struct piece *piece, *next;

    upload_drop_stage(r);
    if (r->clone > 0)
        close((int) r->clone - 1);
    LL_FOREACH_SAFE(r->pieces, piece, next)
    {
        body_clear(&piece->body);
        free(piece);
    }
}

static bool
is_valid_piece(const struct request *r, const struct message_data *m, uint64_t length,
    struct report *report)
{
    uint64_t credit = r->session->credit_bytes;

    if (m->offset != r->received_bytes)
        report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "DATA at offset %" PRIu64 ", but %" PRIu64 " was next", m->offset, r->received_bytes);
    else if (length > CHUNK_BYTES)
        report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "DATA: the body is longer than chunk_bytes");
    else if (r->received_bytes + length - r->staged_bytes > credit)
        report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "more than the credit of %" PRIu64 " bytes was sent", credit);
    else if (length > 0 && !r->takes_pieces && r->piece_count == EARLY_PIECES_MAX)
        report_set(report, REFUSED, CAUSE_BUSY,
            "more than %d pieces before the file was ready to be changed", EARLY_PIECES_MAX);
    else if (r->size != SIZE_UNKNOWN &&
        (r->received_bytes + length > r->size ||
            (m->last && r->received_bytes + length != r->size)))
        report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "%" PRIu64 " bytes came of the %" PRIu64 " that were announced",
            r->received_bytes + length, r->size);
    else
        return true;
    return false;
}

void
on_data(void *arg, struct envelope *envelope)
{
    const struct message_data *m = &envelope_message(envelope)->data;
    struct body *body = envelope_body(envelope);
    struct router *self = arg;
    struct session *session = session_of(self, envelope);
    struct request *r = session ? request_of_client(session, m->id) : NULL;
    struct report report;

    if (!r || !r->is_upload)
        return; /* the answer was already sent */
    if (!is_valid_piece(r, m, body_view(body).length, &report)) {
        request_answer(r, REFUSED, &report);
        return;
    }
    if (!take_attributes(r, m->attributes))
        return;
    if (body_view(body).length == 0 && !m->last)
        return;
    r->is_upload = !m->last && r->received_bytes + body_view(body).length != r->size;
    upload_piece(r, body, !r->is_upload);
}

void
on_stage_credit(void *arg, struct envelope *envelope)
{
    const struct message_stage_credit *m = &envelope_message(envelope)->stage_credit;
    struct request *r = request_find(arg, m->request);

    if (!r)
        return;
    r->staged_bytes += m->bytes;
    r->active_ms = clock_ms();
    if (!r->takes_pieces)
        forward_queued(r);
    else if (r->session && r->is_upload)
        session_send_go(r, m->bytes);
}

void
on_staged(void *arg, struct envelope *envelope)
{
    const struct message_staged *m = &envelope_message(envelope)->staged;
    struct request *r = request_find(arg, m->request);
    struct report report = { .cause = m->cause };

    /* An assembly takes long, and needs no client. An interrupted copy must not land afterwards. */
    if (!r || (r->from && m->outcome == DONE && session_end_if_gone(r->router, r->session)))
        return;
    if (cause_is_absent(m->cause) && !r->takes_pieces && verify_first(r)) {
        r->is_staging = false; /* the base has vanished, and a backup may have the file */
        return;
    }
    r->is_upload = false;
    snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
    if (m->outcome != DONE) {
        r->is_staging = false;
        request_failed(r, m->outcome, &report);
        return;
    }
    r->is_staged = true;
    r->result_size = m->size;
    content_hash_from(r->base.hash, m->head_hash);
    r->has_hash = m->hash.length == sizeof r->hash;
    if (r->has_hash)
        memcpy(r->hash, m->hash.at, sizeof r->hash);
    if (r->has_lock)
        change_commit(r, r->tag == MOVE ? RENAME : PUT);
    else
        change_lock(r);
}

/*
 * Return an upload whose client has timed out, or NULL. A client with unconfirmed bytes may be
 * waiting for the journal, and does not count as silent. Nor does one whose next piece is still
 * crossing a slow line.
 */
static struct request *
find_silent(struct router *self)
{
    uint64_t now = clock_ms();

    for (struct request *r = self->requests; r; r = r->hh.next)
        if (r->is_upload && r->takes_pieces && r->received_bytes == r->staged_bytes &&
            now - MAX(r->active_ms, r->session ? r->session->arriving_ms : 0) > SILENCE_MS)
            return r;
    return NULL;
}

/*
 * Refuse the uploads that have timed out. Search again after each upload: its end may grant, refuse
 * and free other requests.
 */
void
uploads_expire(struct router *self)
{
    struct request *r;
    struct report report;

    report_set(&report, REFUSED, CAUSE_TIMEOUT, "no DATA came for %d s", SILENCE_MS / 1000);
    for (r = find_silent(self); r; r = find_silent(self))
        request_answer(r, REFUSED, &report);
}
