/*
 * reads - the content of files, for clients.
 *
 *     READ ──▶ no backup may answer ──▶ the primary ──▶ CONTENT
 *         └──▶ backup_reads.c ──▶ a backup ──▶ CONTENT
 *                      └──none──▶ the primary
 *
 * The router itself reads small files that are probably in the page cache, because a round trip to
 * the reader costs more than the read. The reader does all other reads.
 *
 * A client that reads in pieces names the version of the file. The version of a row covers the
 * hash. If backups may answer, the client therefore gets a version that is equal for all copies: a
 * hash of the file's size and time. The time is the time of the write, to the nanosecond.
 */

#include "actors/router/router_internal.h"

#include "actors/reader/reader.h"
#include "backends/shorthand.h"

#include <xxhash.h>

void
read_answer(struct request *r, const struct read_result *found, struct body *take_body)
{
    request_end(r,
        &(struct message){
            .tag = CONTENT,
            .content = { .id = r->id,
                .offset = found->offset,
                .size = found->size,
                .version = found->version,
                .mode = found->mode,
                .mtime_ns = found->mtime_ns,
                .source = view_of(found->source),
                .stale_ms = found->stale_ms,
                .seq = found->seq },
        },
        take_body);
}

/* ---- from the primary ------------------------------------------------------------- */

/*
 * Answer a failed read. NOT_FOUND from the primary is not final while a backup that did not answer
 * may have the file.
 */
void
read_failed(struct request *r, enum outcome outcome, const struct report *report)
{
    struct report unsure;

    r->router->primary_status.misses++;
    if (report->cause != CAUSE_NOT_FOUND || !r->unreachable) {
        request_failed(r, outcome, report);
        return;
    }
    report_set(&unsure, RETRY, CAUSE_NETWORK, "backup '%s', which may have it, does not answer",
        r->unreachable->name);
    request_answer(r, RETRY, &unsure);
}

static bool
backups_may_answer(const struct request *r)
{
    return r->router->source_count > 0;
}

/*
 * Return true if the file has the expected version. Accept both kinds of version. A client may have
 * begun before a reload, with the other kind, and continues with the version that it knows.
 */
static bool
is_version(const struct request *r, const struct read_result *found)
{
    return r->version == 0 || r->version == found->version ||
        r->version == read_version(found->size, found->mtime_ns);
}

/*
 * Return the name of the place that has answered. A reload may have removed the backup that served
 * the read.
 */
static const char *
source_of(const struct router *self, const struct read_result *found)
{
    const struct conf *conf = self->conf;
    const size_t b =
        found->served_by ? conf_index_of(conf, found->served_by - 1) : conf->backup_count;

    return b < conf->backup_count ? conf->backups[b].name : conf->primary.name;
}

static void
answer_from_primary(struct request *r, const struct read_result *found, struct body *take_body)
{
    struct read_result answer = *found;
    struct report report;

    if (r->version != 0)
        answer.version = r->version;
    else if (backups_may_answer(r))
        answer.version = read_version(found->size, found->mtime_ns);
    answer.source = source_of(r->router, found);
    answer.seq = r->seq;
    if (is_version(r, found)) {
        if (found->served_by)
            r->router->primary_status.redirect++;
        else
            r->router->primary_status.primary++;
        read_answer(r, &answer, take_body);
        return;
    }
    body_clear(take_body);
    report_set(&report, RETRY, CAUSE_CONFLICT, "replaced");
    read_failed(r, RETRY, &report);
}

static void
read_by_reader(struct request *r)
{
    host_post(r->router->host, "reader",
        &(struct message){
            .tag = READ_REQUEST,
            .read_request = { .request = r->number,
                .kind = READER_READ,
                .path = view_of(r->path),
                .offset = r->offset,
                .limit = r->length,
                .shows_damage = r->shows_damage,
                .verifies = r->verifies },
        },
        NULL);
}

/* Return true if the primary has the content, and the answer fits into the router's buffer. */
static bool
is_small_local_read(const struct request *r, const struct entry *entry)
{
    return r->file.content_id == 0 &&
        (r->length <= SMALL_READ_BYTES || entry->size <= SMALL_READ_BYTES);
}

/*
 * Read a small file in the router's thread. Leave every other case to the reader, which can compare
 * the hash and ask a backup.
 */
static void
read_here(struct request *r)
{
    struct router *self = r->router;
    struct reading reading = { .path = r->path,
        .offset = r->offset,
        .into = self->small,
        .length = r->length < SMALL_READ_BYTES ? (size_t) r->length : SMALL_READ_BYTES,
        .is_bounded = true };
    struct report report;
    struct entry entry;
    struct body body;
    const enum outcome outcome = request_lookup(r, r->path, &entry, &report);

    if (outcome != DONE) {
        read_failed(r, outcome, &report);
        return;
    }
    if (!is_small_local_read(r, &entry) ||
        backend_read(self->primary_kind, self->primary, &reading, &report) != DONE ||
        reading.is_unchecked || !file_fits(&r->file, &reading.entry)) {
        read_by_reader(r);
        return;
    }
    body_copy(&body, (struct view){ reading.into, reading.got });
    answer_from_primary(r,
        &(struct read_result){ .offset = r->offset,
            .size = entry.size,
            .version = entry.version,
            .mode = entry.mode,
            .mtime_ns = entry.mtime_ns },
        &body);
}

void
read_primary(struct request *r)
{
    const bool is_ordinary = !r->verifies && !r->shows_damage;
    const bool continues_download = r->version != 0 && r->offset > 0;

    if (!r->router->is_slow && is_ordinary && !continues_download)
        request_run(r, read_here);
    else
        read_by_reader(r);
}

void
read_answered(struct request *r, const struct message_read_response *m, struct body *body)
{
    struct report report = { .cause = m->cause };

    snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
    if (m->outcome != DONE)
        read_failed(r, m->outcome, &report);
    else
        answer_from_primary(r,
            &(struct read_result){ .offset = m->offset,
                .size = m->size,
                .version = m->version,
                .mode = m->mode,
                .mtime_ns = m->mtime_ns,
                .served_by = m->served_by },
            body);
}

/* ---- from the primary or a backup --------------------------------------------------- */

static uint64_t
allowed_stale_ms(const struct conf *conf, const struct message_read *m)
{
    switch (m->consistency) {
    case AS_CONFIGURED: return conf->read_stale_ms;
    case ANY: return UINT64_MAX;
    case NO_OLDER: return m->stale_ms;
    default: return 0;
    }
}

void
read_begin(struct request *r, const struct message_read *m)
{
    bool asks_backups = backups_may_answer(r) && m->consistency < PRIMARY_ONLY;
    struct report report;

    if (m->consistency >= CONSISTENCIES) {
        report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT, "READ: consistency is 0 to 5");
        request_answer(r, REFUSED, &report);
        return;
    }
    r->offset = m->offset;
    r->length = m->length;
    r->version = m->version;
    r->stale_ms = allowed_stale_ms(r->router->conf, m);
    r->min_seq = m->min_seq;
    r->is_for_primary = !asks_backups;
    r->shows_damage = m->consistency == UNCHECKED;
    r->verifies = m->verifies && !r->shows_damage && m->length > 0;
    if (asks_backups || m->min_seq > 0)
        backup_reads_route(r);
    else
        read_primary(r);
}
