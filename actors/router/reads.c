/*
 * reads - the content of files, for clients.
 *
 *     READ ──▶ READ_REQUEST ──▶ the reader chooses the source (reader/source.h) ──▶ CONTENT
 *
 * If only the primary may answer, the router itself reads small files that are probably in the page
 * cache, because a round trip to the reader costs more than the read.
 */

#include "actors/router/router_internal.h"

#include "actors/reader/reader.h"
#include "backends/shorthand.h"

#include <xxhash.h>

/* ---- counters ------------------------------------------------------------------------------- */

/* Return the counters of a backup. A backup that a reload has replaced begins with zeros. */
static struct message_reads *
counters_of(struct router *self, uint64_t serial)
{
    struct message_reads *counters = &self->reads[serial % BACKUPS_MAX];

    if (counters->backup != serial)
        *counters = (struct message_reads){ .backup = serial };
    return counters;
}

void
on_reads(void *arg, struct envelope *envelope)
{
    const struct message_reads *m = &envelope_message(envelope)->reads;
    struct message_reads *counters = counters_of(arg, m->backup);

    counters->hits += m->hits;
    counters->misses += m->misses;
    counters->failures += m->failures;
    counters->stale += m->stale;
    counters->skipped += m->skipped;
}

void
reads_pack(struct router *self, struct body *body)
{
    struct bytes packed = { NULL, 0, 0 };

    message_append(
        &(struct message){ .tag = PRIMARY_STATUS, .primary_status = self->primary_status },
        &packed);
    for (size_t b = 0; b < self->conf->backup_count; b++)
        message_append(&(struct message){ .tag = READS,
                           .reads = *counters_of(self, self->conf->backups[b].serial) },
            &packed);
    body_take(body, &packed);
}

/* ---- answers -------------------------------------------------------------------------------- */

static void
read_failed(struct request *r, enum outcome outcome, const struct report *report)
{
    r->router->primary_status.misses++;
    request_failed(r, outcome, report);
}

/* Return the place that has answered. A reload may have removed the backup that served the read. */
static const struct conf_backend *
source_of(const struct conf *conf, uint64_t served_by)
{
    const size_t b = served_by ? conf_index_of(conf, served_by - 1) : conf->backup_count;

    return b < conf->backup_count ? &conf->backups[b] : &conf->primary;
}

static void
send_content(struct request *r, const struct message_read_response *found, struct view attributes,
    struct body *take_body)
{
    const struct entry entry = { .size = found->size,
        .mtime_ns = found->mtime_ns,
        .version = found->version };
    const struct conf_backend *source = source_of(r->router->conf, found->served_by);
    struct message_primary_status *totals = &r->router->primary_status;
    struct report report;

    if (!file_has_version(&entry, r->read.version)) {
        body_clear(take_body);
        report_set(&report, RETRY, CAUSE_CONFLICT, "replaced");
        read_failed(r, RETRY, &report);
        return;
    }
    if (!found->served_by)
        totals->primary++;
    else if (!found->is_hit)
        totals->redirect++;
    else if (source->is_volatile)
        totals->cache++;
    else
        totals->backup++;
    request_end(r,
        &(struct message){ .tag = CONTENT,
            .content = { .id = r->id,
                .offset = found->offset,
                .size = found->size,
                .version = r->read.version ? r->read.version : found->version,
                .mode = found->mode,
                .mtime_ns = found->mtime_ns,
                .source = view_of(source->name),
                .stale_ms = found->stale_ms,
                .seq = found->seq,
                .attributes = attributes } },
        take_body);
}

void
read_answered(struct request *r, const struct message_read_response *m, struct body *body)
{
    struct report report = { .cause = m->cause };

    snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
    if (m->outcome != DONE)
        read_failed(r, m->outcome, &report);
    else
        send_content(r, m, view_of(""), body);
}

/* ---- requests ------------------------------------------------------------------------------- */

static void
read_by_reader(struct request *r)
{
    host_post(r->router->host, "reader",
        &(struct message){
            .tag = READ_REQUEST,
            .read_request = { .request = r->number,
                .kind = READER_READ,
                .path = view_of(r->path),
                .offset = r->read.offset,
                .limit = r->read.length,
                .shows_damage = r->read.shows_damage,
                .verifies = r->read.verifies,
                .may_restart = r->read.may_restart,
                .asks_backups = r->read.asks_backups,
                .version = r->read.version,
                .stale_ms = r->read.stale_ms,
                .min_seq = r->read.min_seq,
                .client = XXH3_64bits(r->session->peer, r->session->peer_length) },
        },
        NULL);
}

/* Return true if the primary has trusted content, and the answer fits into the router's buffer. */
static bool
is_small_local_read(const struct request *r, const struct entry *entry)
{
    return r->step.file.content_id == 0 && !r->step.file.is_unverified &&
        (r->read.length <= SMALL_READ_BYTES || entry->size <= SMALL_READ_BYTES);
}

/*
 * Answer with a small file that the router's thread has read. Return false in every other case, which
 * needs the reader, because that can compare the hash and ask a backup.
 */
static bool
answer_here(struct request *r, const struct entry *entry, struct view attributes)
{
    struct router *self = r->router;
    struct reading reading = { .path = r->path,
        .offset = r->read.offset,
        .into = self->small,
        .length = r->read.length < SMALL_READ_BYTES ? (size_t) r->read.length : SMALL_READ_BYTES,
        .is_bounded = true };
    struct report report;
    struct body body;

    if (!is_small_local_read(r, entry) ||
        backend_read(self->primary_kind, self->primary, &reading, &report) != DONE ||
        reading.is_unchecked || !file_fits(&r->step.file, &reading.entry))
        return false;
    body_copy(&body, (struct view){ reading.into, reading.got });
    send_content(r,
        &(struct message_read_response){ .offset = r->read.offset,
            .size = entry->size,
            .version = entry->version,
            .mode = entry->mode,
            .mtime_ns = entry->mtime_ns },
        attributes, &body);
    return true;
}

static void
read_here(struct request *r)
{
    struct report report;
    struct entry entry;
    const enum outcome outcome = request_lookup(r, r->path, &entry, &report);

    if (outcome != DONE)
        read_failed(r, outcome, &report);
    else if (!answer_here(r, &entry, view_of("")))
        read_by_reader(r);
}

static bool
needs_reader(const struct request *r)
{
    const bool has_choice = r->read.asks_backups || r->read.min_seq > 0;
    const bool is_ordinary = !r->read.verifies && !r->read.shows_damage;
    const bool continues_download = r->read.version != 0 && r->read.offset > 0;

    return has_choice || r->router->is_slow || !is_ordinary || continues_download;
}

/* A STAT has no queue, and may describe the top of a private folder. So it must check for both. */
bool
read_for_stat(struct request *r, const struct entry *entry, const struct attributes *attributes)
{
    r->read = (struct read_args){ .length = UINT64_MAX,
        .asks_backups = r->router->conf->has_read_backups };
    return !entry->is_directory && !needs_reader(r) && r->session &&
        !session_is_blocked(r->session) &&
        !privacy_top_of(bytes_view(&r->session->closed), view_of(r->path)) &&
        answer_here(r, entry, attributes ? attributes_if_valid(attributes) : view_of(""));
}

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
    struct report report;

    if (m->consistency >= CONSISTENCIES) {
        report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT, "READ: consistency is 0 to 5");
        request_answer(r, REFUSED, &report);
        return;
    }
    r->read.offset = m->offset;
    r->read.length = m->length;
    r->read.version = m->version;
    r->read.stale_ms = allowed_stale_ms(r->router->conf, m);
    r->read.min_seq = m->min_seq;
    r->read.asks_backups = r->router->conf->has_read_backups && m->consistency < PRIMARY_ONLY;
    r->read.shows_damage = m->consistency == UNCHECKED;
    r->read.verifies = m->verifies && !r->read.shows_damage && m->length > 0;
    r->read.may_restart = m->may_restart;
    if (needs_reader(r))
        read_by_reader(r);
    else
        request_run(r, read_here);
}

void
read_unreplicated(struct request *r, const struct message_read_copy *m)
{
    r->read.version = m->version;
    send_read_request(r,
        &(struct message_read_request){ .kind = READER_READ,
            .offset = m->offset,
            .limit = m->length,
            .as_stored = m->as_stored });
}
