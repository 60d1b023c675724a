#include "actors/reader/transfers.h"

#include "actors/reader/content.h"
#include "base/memory.h"

#include <string.h>
#include <utlist.h>

enum {
    TRANSFERS_MAX = 64, /* in progress; more wait, up to the limits of their senders */
    CARRIED_MAX = 256,  /* likewise, for transfers from a backup */
};

struct transfer {
    struct reading reading; /* first: the backend hands back a pointer to it */
    struct transfers *all;
    struct line *line;
    uint64_t number; /* the number of the READ_REQUEST or FETCH */
    bool is_fetch;
    char *path;
    bool is_for_mend;             /* the primary is not read; reading.entry is the wanted version */
    bool is_carried;              /* the content comes from a backup */
    bool *has_ended;              /* set if the transfer ends while read() runs; else NULL */
    struct transfer *prev, *next; /* in `waiting`, then in `under_way` */
};

struct line {
    struct transfer *waiting, *under_way;
    size_t count, carried; /* transfers in progress */
};

struct transfers {
    struct host *host;
    const struct backend_kind *kind;
    struct backend **backend;
    struct fallback *fallback;
    struct line of_clients, of_stores;
    char *spare; /* a buffer of CHUNK_BYTES, or NULL */
};

static void
transfer_free(struct transfer *transfer)
{
    free(transfer->path);
    free(transfer->reading.into);
    free(transfer->reading.attributes);
    free(transfer);
}

/* ---- answers ---------------------------------------------------------------------------- */

static void
send_content(struct transfer *transfer, enum outcome outcome, const struct report *report,
    struct body *body)
{
    const struct reading *reading = &transfer->reading;
    struct message message = { .tag = READ_RESPONSE };
    struct message_read_response *read_response = &message.read_response;

    read_response->request = transfer->number;
    read_response->outcome = outcome;
    read_response->offset = reading->offset;
    if (outcome == DONE) {
        read_response->size = reading->entry.size;
        read_response->version = reading->entry.version;
        read_response->mode = reading->entry.mode;
        read_response->mtime_ns = reading->entry.mtime_ns;
        read_response->served_by = reading->served_by;
    } else {
        read_response->cause = report->cause;
        read_response->reason = view_of(report->text);
    }
    host_post(transfer->all->host, "router", &message, body);
}

static void
send_chunk(struct transfer *transfer, enum outcome outcome, const struct report *report,
    struct body *body)
{
    const struct reading *reading = &transfer->reading;
    struct message message = { .tag = CHUNK };
    struct message_chunk *chunk = &message.chunk;

    chunk->attempt = transfer->number;
    chunk->outcome = outcome;
    chunk->offset = reading->offset;
    chunk->mode = reading->entry.mode; /* also for a directory */
    if (outcome == DONE) {
        chunk->size = reading->entry.size;
        chunk->version = reading->entry.version;
        chunk->mtime_ns = reading->entry.mtime_ns;
        if (reading->attributes)
            chunk->attributes = attributes_view(reading->attributes);
    } else {
        chunk->cause = report->cause;
        chunk->reason = view_of(report->text);
    }
    host_post(transfer->all->host, "store/0", &message, body);
}

static void
send_answer(struct transfer *transfer, enum outcome outcome, const struct report *report,
    struct body *body)
{
    (transfer->is_fetch ? send_chunk : send_content)(transfer, outcome, report, body);
}

/* ---- the queue ---------------------------------------------------------------------------- */

/* If read() has found the stub of a redirected file and has not ended, a backup is being asked. */
static void
begin(struct transfer *transfer)
{
    struct transfers *self = transfer->all;
    struct line *line = transfer->line;
    bool has_ended = false;

    DL_APPEND(line->under_way, transfer);
    line->count++;
    transfer->reading.into = self->spare ? self->spare : memory_resize(NULL, CHUNK_BYTES);
    self->spare = NULL;
    transfer->has_ended = &has_ended;
    if (transfer->is_for_mend)
        self->fallback->read(self->fallback, &transfer->reading, REFUSED,
            &(struct report){ CAUSE_DAMAGED,
                "no copy has the recorded hash: the file is damaged or lost" });
    else
        self->kind->read(*self->backend, &transfer->reading);
    if (has_ended)
        return;
    transfer->has_ended = NULL;
    transfer->is_carried = transfer->is_for_mend || transfer->reading.entry.content_id != 0;
    line->carried += transfer->is_carried;
}

static void
begin_waiting(struct line *line)
{
    while (line->waiting && line->count - line->carried < TRANSFERS_MAX &&
        line->carried < CARRIED_MAX) {
        struct transfer *transfer = line->waiting;

        DL_DELETE(line->waiting, transfer);
        begin(transfer);
    }
}

static void
on_read(struct reading *reading, enum outcome outcome, const struct report *report)
{
    struct transfer *transfer = (struct transfer *) reading;
    struct transfers *self = transfer->all;
    struct line *line = transfer->line;
    struct body body;

    if (outcome == DONE)
        content_body(reading, &body);
    else
        body_init(&body);
    send_answer(transfer, outcome, report, &body);
    if (!self->spare) {
        self->spare = reading->into;
        reading->into = NULL;
    }
    if (transfer->has_ended)
        *transfer->has_ended = true;
    DL_DELETE(line->under_way, transfer);
    line->count--;
    line->carried -= transfer->is_carried;
    transfer_free(transfer);
    begin_waiting(line);
}

static void
ask(struct transfers *self, struct transfer *transfer, struct view path)
{
    struct report report;
    const enum outcome outcome = readable_path(path, &report);

    transfer->all = self;
    transfer->line = transfer->is_fetch ? &self->of_stores : &self->of_clients;
    transfer->reading.ended = on_read;
    if (outcome != DONE) {
        send_answer(transfer, outcome, &report, NULL);
        transfer_free(transfer);
        return;
    }
    transfer->path = view_dup(path);
    transfer->reading.path = transfer->path;
    if (transfer->reading.length > CHUNK_BYTES)
        transfer->reading.length = CHUNK_BYTES;
    DL_APPEND(transfer->line->waiting, transfer);
    begin_waiting(transfer->line);
}

void
transfers_read(struct transfers *self, const struct message_read_request *asked)
{
    struct transfer *transfer = memory_new(sizeof *transfer);

    transfer->number = asked->request;
    transfer->reading = (struct reading){ .offset = asked->offset,
        .length = asked->limit,
        .if_version = asked->version,
        .shows_damage = asked->shows_damage,
        .proof = asked->proves ? PROVE_ALWAYS : PROVE_UNCHECKED };
    ask(self, transfer, asked->path);
}

void
transfers_fetch(struct transfers *self, const struct message_fetch *fetch)
{
    const struct fingerprint wanted = fingerprint_from(fetch->wanted);
    struct transfer *transfer = memory_new(sizeof *transfer);

    transfer->number = fetch->attempt;
    transfer->is_fetch = true;
    transfer->reading = (struct reading){ .offset = fetch->offset,
        .length = fetch->length,
        .if_version = fetch->version };
    transfer->is_for_mend = fingerprint_is_known(&wanted);
    transfer->reading.entry = (struct entry){ .size = wanted.size, .mtime_ns = wanted.mtime_ns };
    if (fetch->offset == 0 && fetch->length > 0)
        transfer->reading.attributes = memory_new(sizeof(struct attributes));
    ask(self, transfer, fetch->path);
}

/* ---- the set of transfers ------------------------------------------------------------------- */

enum outcome
readable_path(struct view path, struct report *report)
{
    const char *flaw = path_flaw(path);

    if (flaw)
        return report_set(report, REFUSED, CAUSE_INVALID_PATH, "the path %s", flaw);
    if (path_is_internal(path))
        return report_set(report, REFUSED, CAUSE_NOT_FOUND, "nothing is there");
    return DONE;
}

struct transfers *
transfers_new(struct host *host, const struct backend_kind *kind, struct backend **backend,
    struct fallback *fallback)
{
    struct transfers *self = memory_new(sizeof *self);

    self->host = host;
    self->kind = kind;
    self->backend = backend;
    self->fallback = fallback;
    return self;
}

static void
line_clear(struct line *line)
{
    struct transfer *transfer, *next;

    DL_CONCAT(line->waiting, line->under_way);
    DL_FOREACH_SAFE(line->waiting, transfer, next)
    {
        transfer_free(transfer);
    }
}

void
transfers_free(struct transfers **transfers)
{
    struct transfers *self = *transfers;

    if (!self)
        return;
    line_clear(&self->of_clients);
    line_clear(&self->of_stores);
    free(self->spare);
    free(self);
    *transfers = NULL;
}
