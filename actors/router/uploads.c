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

#include <assert.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>
#include <utlist.h>

enum {
    SILENCE_MS = 60000,      /* drop an upload after this time without data */
    EARLY_PIECES_MAX = 1024, /* pieces in the router; the credit limits their bytes */
};

/* A part of a body that arrived before its stage (the temporary file) was begun. */
struct piece {
    struct piece *next;
    struct body body;
    bool is_last;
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

    r->upload.takes_pieces = true;
    LL_FOREACH_SAFE(r->upload.pieces, piece, next)
    {
        forward(r, &piece->body, piece->is_last);
        free(piece);
    }
    r->upload.pieces = NULL;
}

/* Return the size of the resulting file; 0: not known yet. */
static uint64_t
whole_size(const struct request *r, uint64_t head, uint64_t size, bool keeps_tail)
{
    if (size == SIZE_UNKNOWN)
        return 0;
    return keeps_tail && r->locked.old.size > head + size ? r->locked.old.size : head + size;
}

/* Name a new stage, and send the STAGE. `m` says where the bytes come from. */
static void
send_stage(struct request *r, struct message_stage m, struct body *take_body)
{
    assert(!r->has_ended && !r->upload.is_staging);
    assert(m.base.length == 0 || path_lock_is_granted(&r->locked.lock));
    snprintf(r->upload.stage, sizeof r->upload.stage, STAGE_DIRECTORY "/%016" PRIx64,
        r->router->next_number++);
    if (r->upload.mtime_ns == 0)
        r->upload.mtime_ns = r->change.mtime_ns ? r->change.mtime_ns : clock_wall_ns();
    r->upload.is_staging = true;
    r->upload.active_ms = clock_ms();
    m.request = r->number;
    m.path = view_of(r->upload.stage);
    m.mode = r->change.mode;
    m.owner = view_of(r->to ? r->to : r->path);
    m.mtime_ns = r->upload.mtime_ns;
    m.holes = r->change.holes;
    m.is_served = r->change.is_served;
    m.clone = r->upload.clone;
    r->upload.clone = 0;
    send_journal(r->router, &(struct message){ .tag = STAGE, .stage = m }, take_body);
}

void
upload_begin(struct request *r, const char *base, uint64_t head, uint64_t size, bool keeps_tail)
{
    r->upload.base_bytes = base ? head : SIZE_UNKNOWN;
    send_stage(r,
        (struct message_stage){ .base = view_of(base ? base : ""),
            .head = head,
            .size = size,
            .tail = keeps_tail,
            .whole = whole_size(r, head, size, keeps_tail),
            .is_tail = r->locked.is_tail },
        NULL);
    if (head == 0)
        forward_queued(r);
}

void
upload_link(struct request *r)
{
    r->upload.base_bytes = SIZE_UNKNOWN;
    send_stage(r, (struct message_stage){ .base = view_of(r->path), .links = true }, NULL);
}

void
upload_assemble(struct request *r)
{
    struct body parts;

    r->upload.base_bytes = SIZE_UNKNOWN;
    r->upload.takes_pieces = true;
    body_move(&parts, &r->body);
    send_stage(r, (struct message_stage){ .from = view_of(r->change.from) }, &parts);
}

/* Add the next bytes. */
static void
add_piece(struct request *r, struct body *take_body, bool is_last)
{
    struct piece *piece;

    memory_keep_freed(body_view(take_body).length);
    r->upload.received_bytes += body_view(take_body).length;
    r->upload.active_ms = clock_ms();
    if (r->upload.takes_pieces) {
        forward(r, take_body, is_last);
        return;
    }
    piece = memory_new(sizeof *piece);
    body_move(&piece->body, take_body);
    piece->is_last = is_last;
    LL_APPEND(r->upload.pieces, piece);
    r->upload.piece_count++;
}

void
upload_take_body(struct request *r)
{
    struct body piece;

    body_move(&piece, &r->body);
    r->upload.expects_data = body_view(&piece).length != r->change.size;
    add_piece(r, &piece, !r->upload.expects_data);
}

void
upload_take_handover(struct request *r, uint64_t token)
{
    r->upload.clone = (uint64_t) (handover_take(r->router->handover, token) + 1);
}

/*
 * Have the request's stage removed. A committed stage belongs to the journal. The journal has
 * already dropped a failed stage.
 */
void
upload_drop_stage(struct request *r)
{
    if (r->upload.is_staging && !r->commit.is_sent)
        host_post(r->router->host, "journal",
            &(struct message){
                .tag = UNSTAGE,
                .unstage = { .request = r->number, .path = view_of(r->upload.stage) },
            },
            NULL);
    r->upload.is_staging = r->upload.is_staged = false;
}

void
upload_fini(struct request *r)
{
    struct piece *piece, *next;

    upload_drop_stage(r);
    if (r->upload.clone > 0)
        close((int) r->upload.clone - 1);
    LL_FOREACH_SAFE(r->upload.pieces, piece, next)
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

    if (m->offset != r->upload.received_bytes)
        report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "DATA at offset %" PRIu64 ", but %" PRIu64 " was next", m->offset,
            r->upload.received_bytes);
    else if (length > CHUNK_BYTES)
        report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "DATA: the body is longer than chunk_bytes");
    else if (r->upload.received_bytes + length - r->upload.staged_bytes > credit)
        report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "more than the credit of %" PRIu64 " bytes was sent", credit);
    else if (length > 0 && !r->upload.takes_pieces && r->upload.piece_count == EARLY_PIECES_MAX)
        report_set(report, REFUSED, CAUSE_BUSY,
            "more than %d pieces before the file was ready to be changed", EARLY_PIECES_MAX);
    else if (r->change.size != SIZE_UNKNOWN &&
        (r->upload.received_bytes + length > r->change.size ||
            (m->last && r->upload.received_bytes + length != r->change.size)))
        report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "%" PRIu64 " bytes came of the %" PRIu64 " that were announced",
            r->upload.received_bytes + length, r->change.size);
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

    if (!r || !r->upload.expects_data)
        return; /* the answer was already sent */
    if (!is_valid_piece(r, m, body_view(body).length, &report)) {
        request_answer(r, REFUSED, &report);
        return;
    }
    if (m->attributes.length > 0 && !take_attributes(r, m->attributes))
        return;
    if (body_view(body).length == 0 && !m->last)
        return;
    r->upload.expects_data =
        !m->last && r->upload.received_bytes + body_view(body).length != r->change.size;
    add_piece(r, body, !r->upload.expects_data);
}

static void
send_go(struct request *r, uint64_t credit)
{
    r->upload.credit_owed += credit;
    if (r->upload.credit_owed == 0 || session_is_blocked(r->session))
        return; /* one GO grants all credit when the session is unblocked */
    session_send(r->router, r->session,
        &(struct message){ .tag = GO, .go = { .id = r->id, .credit = r->upload.credit_owed } },
        NULL);
    r->upload.credit_owed = 0;
}

void
uploads_resume(struct session *session)
{
    for (struct request *r = session->requests; r; r = r->hh_client.next)
        send_go(r, 0);
}

void
on_stage_credit(void *arg, struct envelope *envelope)
{
    const struct message_stage_credit *m = &envelope_message(envelope)->stage_credit;
    struct request *r = request_find(arg, m->request);

    if (!r)
        return;
    r->upload.staged_bytes += m->bytes;
    r->upload.active_ms = clock_ms();
    if (!r->upload.takes_pieces)
        forward_queued(r);
    else if (r->session && r->upload.expects_data)
        send_go(r, m->bytes);
}

void
on_staged(void *arg, struct envelope *envelope)
{
    const struct message_staged *m = &envelope_message(envelope)->staged;
    struct request *r = request_find(arg, m->request);
    struct report report = { .cause = m->cause };

    /* An assembly takes long, and needs no client. An interrupted copy must not land afterwards. */
    if (!r || (r->change.from && m->outcome == DONE && session_end_if_gone(r->router, r->session)))
        return;
    if (cause_is_absent(m->cause) && !r->upload.takes_pieces && verify_first(r)) {
        r->upload.is_staging = false; /* the base has vanished, and a backup may have the file */
        return;
    }
    r->upload.expects_data = false;
    snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
    if (m->outcome != DONE) {
        r->upload.is_staging = false;
        request_failed(r, m->outcome, &report);
        return;
    }
    r->upload.is_staged = true;
    commit_note_stage(r, m);
    if (r->locked.has_lock)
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
        if (r->upload.expects_data && r->upload.takes_pieces &&
            r->upload.received_bytes == r->upload.staged_bytes &&
            now - MAX(r->upload.active_ms, r->session ? r->session->arriving_ms : 0) > SILENCE_MS)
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
