#include "gateway/region/passage.h"

#include "base/cleanup.h"
#include "base/names/key_filter.h"
#include "base/names/object.h"
#include "client/pages.h"
#include "conf/gateway/board.h"
#include "gateway/http/stream.h"
#include "gateway/region/upstream.h"
#include "gateway/request/exchange.h"
#include "gateway/s3/dispatch.h"
#include "gateway/s3/objects/objects.h"
#include "gateway/s3/operations/operations.h"
#include "gateway/server/sessions.h"
#include "gateway/wire/framing.h"
#include "gateway/wire/text.h"

#include <inttypes.h>
#include <openssl/crypto.h>
#include <strings.h>
#include <sys/param.h>

enum {
    TIMEOUT_MS = 60000, /* as long as S3 clients wait */
    PROBE_MS = 3000,
    WAIT_MS_MAX = 3600000,
    PIECE_BYTES = 64 << 10,
};

struct passage {
    struct upstream_request request;
    struct bytes headers;
    struct upstream *upstream;            /* NULL: not begun */
    const struct upstream_answer *answer; /* NULL: not awaited yet */
    uint64_t position;                    /* of the rows, as the server is told */
    uint64_t skipped;                     /* bytes that a resumed GET must still discard */
};

/* ---- the request ----------------------------------------------------------------------------- */

static void
add_pair(struct bytes *headers, const char *name, const char *value)
{
    bytes_add(headers, (struct view){ name, strlen(name) + 1 });
    bytes_add(headers, (struct view){ value, strlen(value) + 1 });
}

static enum MHD_Result
copy_header(void *headers, enum MHD_ValueKind, const char *name, const char *value)
{
    add_pair(headers, name, value ? value : "");
    return MHD_YES;
}

void
passage_prepare(struct call *call)
{
    struct exchange *exchange = call->request->exchange;
    const char *asked_ms = call_header(call, "x-knarr-timeout-ms");
    uint64_t wait_ms = 0;

    if (call->passage)
        return;
    struct passage *self = call->passage = memory_new(sizeof *self);

    MHD_get_connection_values(exchange->connection, MHD_HEADER_KIND, copy_header, &self->headers);
    self->position = call->request->gateway->board->position;
    AUTO_FREE char *position = memory_print("%" PRIu64, self->position);

    add_pair(&self->headers, REGION_HEADER, position);
    if (asked_ms)
        text_to_number(asked_ms, &wait_ms);
    self->request = (struct upstream_request){ .method = exchange->method,
        .target = exchange->target.sent_path.at, /* the query follows it */
        .headers = bytes_view(&self->headers),
        .body = framing_is_chunked(exchange->connection) ? BODY_IN_CHUNKS
            : framing_has_body(exchange->connection)     ? BODY_OF_LENGTH
                                                         : NO_BODY,
        .length = framing_length(exchange->connection),
        .timeout_ms = TIMEOUT_MS + MIN(wait_ms, WAIT_MS_MAX) };
}

bool
passage_has_begun(const struct call *call)
{
    return call->passage && call->passage->upstream;
}

const char *
passage_failure(const struct call *call)
{
    return call->passage && call->passage->answer ? call->passage->answer->failure : "";
}

void
passage_free(struct call *call)
{
    if (!call->passage)
        return;
    upstream_end(&call->passage->upstream);
    bytes_free(&call->passage->headers);
    free(call->passage);
    call->passage = nullptr;
}

bool
passage_probe(const struct gateway *gateway)
{
    static const char headers[] = REGION_HEADER "\0001";
    [[gnu::cleanup(upstream_end)]] struct upstream *upstream = upstream_begin(gateway,
        &(struct upstream_request){ "HEAD", "/minio/health/ready", { headers, sizeof headers },
            .timeout_ms = PROBE_MS });
    const int status = upstream_await(upstream)->status;

    return status != 0 && status < 500;
}

/* ---- holds ----------------------------------------------------------------------------------- */

static bool
is_read(const struct call *call)
{
    return is_among(call->head.method, "GET HEAD");
}

static uint64_t
number_in(const struct upstream_answer *answer, const char *name)
{
    const char *text = upstream_header(answer, name);
    uint64_t number = 0;

    return text && text_to_number(text, &number) ? number : 0;
}

/* Return true if the request may have changed what a read shows, or has shown the server's state. */
static bool
needs_hold(const struct call *call, const struct upstream_answer *answer)
{
    const struct operation *operation = call->requested;
    const int status = answer->status;

    if (!operation || !call->address.at || !answer->was_sent)
        return false;
    if (is_read(call))
        return operation->flags & IN_REGIONS && status != 0 &&
            (status < 400 || status == 404 || status == 412 || status == 416);
    if (operation->flags & ONLY_PARTS || status == 400 || status == 403 || status == 501)
        return false;
    return !signature_is_absent(&call->head) || dispatch_is_form(call);
}

/* Return the URI of the object, or of the deepest directory that has all of a listing; or NULL. */
static char *
held_uri(const struct call *call)
{
    const char *key = *call->key || !is_read(call) ? call->key : call_query(call, "prefix");
    const char *slash = strrchr(key, '/');
    const size_t length = *call->key ? strlen(key) : slash ? (size_t) (slash - key) : 0;
    char *bucket = memory_print(URI_S3 "%.*s", VIEW(call->address));

    if (length == 0)
        return bucket;
    char *uri = object_uri(&(struct bucket_root){ .uri = bucket }, (struct view){ key, length },
        false, &(struct refusal){});

    free(bucket);
    return uri;
}

/* Let the actor take a hold, if one is needed. False: the client must not get the answer. */
static bool
hold(const struct call *call)
{
    const struct upstream_answer *answer = call->passage->answer;
    struct gateway *gateway = call->request->gateway;
    const bool knows_address = gateway->board->domains == board_digest(gateway->conf->s3.domains);
    const char *cursor = upstream_header(answer, CURSOR_HEADER);
    const char *changed_text = upstream_header(answer, CHANGED_HEADER);
    struct key_filter changed;
    size_t changed_bytes = 0;
    const bool is_missing = *call->key && is_read(call) && answer->status == 404;
    struct knarr_result result;

    if (knows_address && !needs_hold(call, answer))
        return true;
    AUTO_FREE char *uri = knows_address ? held_uri(call) : memory_new(1);

    if (!uri) /* no object can have this key */
        return true;
    if (changed_text)
        OPENSSL_hexstr2buf_ex(changed.bits, sizeof changed, &changed_bytes, changed_text, '\0');
    struct knarr *knarr =
        session_take(gateway->sessions, GATEWAY_ACCOUNT, GATEWAY_ACCOUNT, &result);

    if (knarr)
        pages_ask(knarr,
            &(struct message){ .tag = HOLD,
                .hold = { .uri = view_of(uri),
                    .is_tree = !*call->key,
                    .stamp = is_missing ? NO_OBJECT_STAMP : number_in(answer, STAMP_HEADER),
                    .cursor = view_of(cursor ? cursor : ""),
                    .seq = number_in(answer, "x-knarr-seq"),
                    .changed = { (const char *) changed.bits, changed_bytes },
                    .since = call->passage->position } },
            &result);
    session_return(gateway->sessions, &knarr, GATEWAY_ACCOUNT, GATEWAY_ACCOUNT);
    const bool is_held = result.outcome == KNARR_DONE;

    knarr_result_clear(&result);
    return is_held;
}

/* ---- the answer ------------------------------------------------------------------------------ */

/* These belong to one connection, or the library of our own port sets them. */
static bool
is_for_client(const char *name)
{
    static const char *const others[] = { "connection", "keep-alive", "transfer-encoding",
        "content-length", "content-type", "date", "server", STAMP_HEADER, CURSOR_HEADER,
        CHANGED_HEADER };

    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        if (strcasecmp(name, others[i]) == 0)
            return false;
    return true;
}

static void
copy_answer_headers(struct request *request, const struct upstream_answer *answer)
{
    const struct view all = bytes_view(&answer->headers);

    for (const char *name = all.at; name < all.at + all.length;) {
        const char *value = name + strlen(name) + 1;

        if (is_for_client(name))
            answer_header(request, name, "%s", *value ? value : " ");
        name = value + strlen(value) + 1;
    }
}

/* A long change answers with blanks while it works, so any piece may be the one that follows it. */
static ssize_t
more(struct request *request, void *, char *into, size_t capacity)
{
    const struct call *call = request->state;
    const ssize_t got = upstream_read(call->passage->upstream, into, capacity);

    return is_read(call) || hold(call) ? got : -1;
}

static void
give_answer(struct call *call)
{
    struct request *request = call->request;
    const struct upstream_answer *answer = call->passage->answer;
    const char *type = upstream_header(answer, "content-type");
    const char *length = upstream_header(answer, "content-length");
    const bool is_head = strcmp(call->head.method, "HEAD") == 0;
    uint64_t size = KNARR_SIZE_UNKNOWN;
    struct bytes body = {};

    answer_forget(request);
    copy_answer_headers(request, answer);
    if (length)
        text_to_number(length, &size);
    if (is_head ? length && size > 0 : !answer->is_complete) {
        answer_stream(request, answer->status, type,
            &(struct stream){ more, .size = size, .is_urgent = true });
        return;
    }
    for (ssize_t got = 1; got > 0 && !is_head; body.length += (size_t) MAX(got, 0))
        got = upstream_read(call->passage->upstream, bytes_more(&body, PIECE_BYTES), PIECE_BYTES);
    answer_bytes(request, answer->status, type, &body);
}

/* A proxy, or a gateway without its server, answers with one of these. */
static bool
has_reached_server(const struct call *call)
{
    const int status = call->passage->answer->status;

    return status != 0 && !(is_read(call) && status >= 502 && status <= 504);
}

bool
passage_send(struct call *call, bool is_last)
{
    struct passage *self = call->passage;
    struct request *request = call->request;
    struct bytes *buffer = &request->upload.buffer;

    if (!self->upstream)
        self->upstream = upstream_begin(request->gateway, &self->request);
    const bool wants_more = upstream_send(self->upstream, bytes_view(buffer));

    buffer->length = 0;
    if (wants_more && !is_last)
        return true;
    self->answer = upstream_await(self->upstream);
    /* Part of a body changes nothing, so a stranger gains no hold by letting an upload fail. */
    const bool is_held = (!is_last && self->answer->status == 0) || hold(call);

    if (!has_reached_server(call))
        return false;
    if (is_held)
        give_answer(call);
    else
        answer_error(request, CAUSE_BUSY, nullptr, "The region's worker does not answer.");
    return true;
}

ssize_t
passage_resume(struct call *call, uint64_t left, char *into, size_t capacity)
{
    struct passage *self = call->passage;

    if (!self->upstream) {
        self->upstream = upstream_begin(call->request->gateway, &self->request);
        self->answer = upstream_await(self->upstream);
        self->skipped = call->reply.part.length - left;
    }
    if (self->answer->status != call->reply.status ||
        number_in(self->answer, STAMP_HEADER) != call->stamp)
        return -1;
    while (self->skipped > 0) {
        const ssize_t got =
            upstream_read(self->upstream, into, (size_t) MIN(capacity, self->skipped));

        if (got <= 0)
            return -1;
        self->skipped -= (uint64_t) got;
    }
    return upstream_read(self->upstream, into, capacity);
}
