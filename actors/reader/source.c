/*
 * source - read_from() chooses the source of every read.
 *
 * Each backup in turn adds to exactly one counter: hit, miss, failure, stale (may not answer) or
 * skipped. The router keeps the counters, so a status never waits for the reader.
 *
 * A failed backup is skipped, with exponential backoff. A slow backup is skipped until it answers.
 * Only the origin can say that a file does not exist. But if a backup with files of its own does
 * not answer, the result is an error, not "not found".
 */
#include "actors/reader/source_internal.h"

#include "actors/manifest/item.h"
#include "actors/policy/rules.h"
#include "actors/reader/block_cache.h"
#include "actors/reader/content.h"
#include "backends/place/marker.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/memory.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

enum {
    OPENING_MS = 3000, /* after a start, places may not be open yet */
    CLOSING_MS = 2000, /* at a reload, the old backups end before that */
    BACKOFF_MIN_MS = 250,
    BACKOFF_MAX_MS = 30000,
};

/* A backup that serves reads. */
struct read_source {
    unsigned index;
    const struct conf_backend *conf;
    struct backend *cache;                                         /* or NULL */
    enum { MARKER_UNKNOWN, MARKER_ABSENT, MARKER_PRESENT } marker; /* see ask_unrecorded() */
    uint64_t late_ticket; /* of the last read that has timed out, until its answer; or 0 */
    uint64_t backoff_ms, backoff_until_ms;
};

/* The sources of one configuration, by priority. A read keeps its order during a reload. */
struct read_order {
    size_t holders;
    struct conf *conf; /* held */
    bool has_copies;   /* some source has more than cached blocks */
    size_t count;
    struct read_source at[BACKUPS_MAX];
};

/* How the turn of a source ends. */
enum turn_result {
    TURN_HIT,
    TURN_MISS,
    TURN_STALE,
    TURN_SKIPPED,
    TURN_FAILED,
    TURN_CONFLICT, /* earlier pieces may be wrong, too, so the read fails */
    TURN_DEFERRED, /* origin_read() asks the holders of released content */
};

struct question {
    struct question *prev, *next;
    struct fiber *fiber;
    uint64_t ticket, due_ms;
    uint64_t backup; /* as in sources.slow; or 0 */
    struct envelope *answer;
    bool is_over;
};

/* ---- the order ------------------------------------------------------------------------------ */

static bool
has_copies(const struct read_source *source)
{
    return source->conf->receives || !source->conf->is_volatile;
}

static struct read_order *
order_new(const struct conf *conf)
{
    struct read_order *self = memory_new(sizeof *self);
    unsigned backups[BACKUPS_MAX];

    self->holders = 1;
    self->conf = conf_hold(conf);
    self->count = conf_read_order(conf, backups);
    for (size_t i = 0; i < self->count; i++) {
        const struct conf_backend *backup = &conf->backups[backups[i]];

        self->at[i] = (struct read_source){ .index = backups[i],
            .conf = backup,
            .cache = backup->is_cache ? block_cache_open(backup) : NULL };
        self->has_copies |= has_copies(&self->at[i]);
    }
    return self;
}

static void
order_release(struct read_order **order)
{
    struct read_order *self = *order;

    *order = NULL;
    if (!self || --self->holders > 0)
        return;
    for (size_t i = 0; i < self->count; i++)
        block_cache_close(&self->at[i].cache);
    conf_free(&self->conf);
    free(self);
}

const struct conf *
job_conf(const struct job *job)
{
    return job->order->conf;
}

/* ---- questions ------------------------------------------------------------------------------ */

struct envelope *
job_await(struct job *job, uint64_t backup, uint64_t due_ms)
{
    struct question question = { .fiber = job->fiber,
        .ticket = job->all->next_ticket,
        .due_ms = due_ms,
        .backup = backup };

    DL_APPEND(job->all->questions, &question);
    host_wake_at(job->all->host, due_ms);
    fiber_wait(job->fiber, &question.is_over);
    DL_DELETE(job->all->questions, &question);
    return question.answer;
}

static void
end_question(struct question *question)
{
    question->is_over = true;
    fiber_wake_later(question->fiber);
}

static uint64_t
ticket_of(const struct message *answer)
{
    switch (answer->tag) {
    case LOCATED: return answer->located.ticket;
    case SERVE: return answer->serve.ticket;
    case ROUTED: return answer->routed.request;
    default: return answer->backup_response.request;
    }
}

/* Note that a slow backup answers again. */
static void
note_response(struct sources *self, const struct message_backup_response *m)
{
    if (self->slow == 1 + m->backup)
        self->slow = 0;
    for (size_t i = 0; i < self->order->count; i++)
        if (self->order->at[i].late_ticket == m->request)
            self->order->at[i].late_ticket = 0;
}

void
sources_receive(struct sources *self, struct envelope *envelope)
{
    const struct message *m = envelope_message(envelope);

    if (m->tag == BACKUP_RESPONSE)
        note_response(self, &m->backup_response);
    for (struct question *question = self->questions; question; question = question->next) {
        if (m->tag == BACKUP_ADVANCES) {
            if (question->backup == 1 + m->backup_advances.backup)
                question->due_ms = MAX(question->due_ms, clock_ms() + LAST_TIMEOUT_MS);
        } else if (!question->answer && question->ticket == ticket_of(m)) {
            question->answer = envelope_make(m, envelope_body(envelope));
            end_question(question);
        }
    }
}

void
sources_woken(struct sources *self)
{
    for (struct question *question = self->questions; question; question = question->next)
        if (question->due_ms <= clock_ms())
            end_question(question);
        else
            host_wake_at(self->host, question->due_ms);
}

void
sources_init(struct sources *self, const struct conf *conf)
{
    self->order = order_new(conf);
    self->opening_until_ms = clock_ms() + OPENING_MS;
}

void
sources_reconfigure(struct sources *self)
{
    struct read_order *old = self->order;

    self->order = order_new(old->conf->next);
    order_release(&old); /* only now, so an unchanged cache keeps its store */
    self->opening_until_ms = clock_ms() + OPENING_MS + CLOSING_MS;
    for (struct question *question = self->questions; question; question = question->next)
        if (question->backup > 0)
            end_question(question);
}

void
sources_fini(struct sources *self)
{
    order_release(&self->order);
    verified_copies_fini(&self->verified);
}

/* ---- the journal's view --------------------------------------------------------------------- */

enum outcome
job_begin_again(struct job *job)
{
    job->begins_again = true;
    return report_set(job->report, RETRY, CAUSE_CONFLICT, "the file was replaced during the read");
}

bool
job_is_hashed(const struct job *job)
{
    return job->options->is_hashed && fingerprint_is_known(&job->receipt.placeholder);
}

/* Ask the journal which backups may answer, and whether the primary has reached min_seq. */
static enum outcome
route(struct job *job)
{
    const struct message_routed *routed;

    host_post(job->all->host, "journal",
        &(struct message){ .tag = ROUTE,
            .route = { .request = ++job->all->next_ticket,
                .path = view_of(job->reading->path),
                .stale_ms = job->options->stale_ms,
                .min_seq = job->options->min_seq,
                .for_reader = true } },
        NULL);
    job->routed = job_await(job, 0, UINT64_MAX);
    if (!job->routed)
        return report_set(job->report, RETRY, CAUSE_BUSY, "the server is stopping");
    routed = &envelope_message(job->routed)->routed;
    job->receipt.seq = routed->seq;
    if (routed->ahead)
        return report_set(job->report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "there is no change %" PRIu64 " yet: min_seq is a seq from a receipt",
            job->options->min_seq);
    return DONE;
}

/* Return true if a reload is on its way, so that the ROUTED has other indexes than the order. */
static bool
has_foreign_route(const struct job *job)
{
    const uint64_t read_ns = job->routed ? envelope_message(job->routed)->routed.read_ns : 0;

    return read_ns != 0 && read_ns != job->order->conf->read_ns;
}

static bool
may_answer(const struct job *job, const struct read_source *source)
{
    return job->routed && (envelope_message(job->routed)->routed.copies >> source->index & 1);
}

size_t
job_turn_of(const struct job *job, uint64_t serial)
{
    for (size_t turn = 0; turn < job->order->count; turn++)
        if (job->order->at[turn].conf->serial == serial && may_answer(job, &job->order->at[turn]))
            return turn;
    return BACKUPS_MAX;
}

/* Return true if the source may answer with another version than the row's, and find the age. */
static bool
may_differ(const struct job *job, const struct read_source *source, struct message_stale *age)
{
    struct view stales = body_view(envelope_body(job->routed));
    struct message message;

    while (source->marker != MARKER_PRESENT && message_next(&stales, &message))
        if (message.stale.backup == source->index) {
            *age = message.stale;
            return true;
        }
    return false;
}

/* ---- the copy on a backup ------------------------------------------------------------------- */

static bool
is_expected(const struct job *job, const struct entry *entry)
{
    return file_has_version(entry, job->options->version);
}

static enum turn_result
result_of(const struct message_backup_response *m)
{
    if (m->outcome == DONE)
        return TURN_HIT;
    if (cause_is_absent(m->cause) || m->cause == CAUSE_IS_A_DIRECTORY)
        return TURN_MISS;
    return m->cause == CAUSE_CONFLICT ? TURN_CONFLICT : TURN_FAILED;
}

/* Fill the reading from a BACKUP_RESPONSE. */
static void
take_bytes(struct reading *reading, struct envelope *answer)
{
    const struct message_backup_response *m = &envelope_message(answer)->backup_response;
    const struct view bytes = body_view(envelope_body(answer));

    reading->got = MIN(bytes.length, reading->length);
    if (reading->got > 0)
        memcpy(reading->into, bytes.at, reading->got);
    reading->entry = (struct entry){ .size = m->size,
        .mode = (uint32_t) m->mode,
        .mtime_ns = m->mtime_ns,
        .version = read_version(m->size, m->mtime_ns) };
}

/* Read through the verifier. `wanted` is as in READ_BACKUP. The job's report gets the cause. */
static enum turn_result
read_copy(struct job *job, struct read_source *source, struct reading *reading, struct view wanted)
{
    const uint64_t ticket = ++job->all->next_ticket;
    const uint64_t due_ms = clock_ms() + job->order->conf->settings.read_patience_ms;
    const struct message_backup_response *m;
    struct envelope *answer;
    enum turn_result result;

    host_post(job->all->host, "verifier",
        &(struct message){ .tag = READ_BACKUP,
            .read_backup = { .backup = source->conf->serial,
                .for_reader = true,
                .request = ticket,
                .path = view_of(reading->path),
                .offset = reading->offset,
                .length = reading->length,
                .wanted = wanted,
                .is_hashed = job_is_hashed(job) } },
        NULL);
    answer = job_await(job, 0, due_ms);
    if (!answer) {
        source->late_ticket = ticket;
        report_set(job->report, RETRY, CAUSE_TIMEOUT, "the backup does not answer");
        return TURN_FAILED;
    }
    m = &envelope_message(answer)->backup_response;
    result = result_of(m);
    report_set(job->report, RETRY, m->cause, "%.*s", VIEW(m->reason));
    take_bytes(reading, answer);
    envelope_close(&answer);
    return result;
}

/* Read a copy that has the recorded hash. */
static enum turn_result
ask_recorded(struct job *job, struct read_source *source)
{
    const struct file *file = &job->file;
    enum turn_result result;
    enum cause cause;

    if (!fingerprint_is_known(&file->recorded) || !is_expected(job, &file->entry))
        return TURN_MISS;
    if (file->content_id)
        return source->cache ? TURN_MISS : TURN_DEFERRED;
    result = read_copy(job, source, job->reading, fingerprint_view(&file->recorded));
    cause = job->report->cause;
    job->reading->entry = file->entry;
    if (cause == CAUSE_TIMEOUT && file->entry.size > VERIFIED_FIRST_BYTES)
        return TURN_MISS; /* the verification goes on, and serves later reads */
    if (cause == CAUSE_DAMAGED && !source->conf->receives)
        return TURN_MISS; /* such a backup has older versions */
    if (cause == CAUSE_DAMAGED || cause == CAUSE_CONFLICT)
        host_post(job->all->host, "journal",
            &(struct message){ .tag = BAD_COPY,
                .bad_copy = { source->conf->serial, view_of(job->reading->path), cause } },
            NULL);
    return result;
}

/* Find out whether the place has a marker. False: the place does not answer. */
static bool
find_marker(struct job *job, struct read_source *source)
{
    char first;
    struct reading marker = { .path = PLACE_MARKER, .into = &first, .length = sizeof first };
    const enum turn_result result = read_copy(job, source, &marker, view_of(""));

    if (result == TURN_HIT || result == TURN_MISS)
        source->marker = result == TURN_HIT ? MARKER_PRESENT : MARKER_ABSENT;
    return source->marker != MARKER_UNKNOWN;
}

/*
 * Read a copy of any version: an older copy that the client allows, or an operator's own file. A
 * marker shows that knarr has filled the place, perhaps under another name. Look for the marker
 * after the first answer, because a disk may be unmounted before.
 */
static enum turn_result
ask_unrecorded(struct job *job, struct read_source *source, const struct message_stale *age)
{
    const enum turn_result result = read_copy(job, source, job->reading, view_of(""));

    if (result != TURN_HIT)
        return result;
    if (!source->conf->receives && source->marker == MARKER_UNKNOWN && !find_marker(job, source))
        return TURN_FAILED;
    if (source->marker == MARKER_PRESENT)
        return ask_recorded(job, source);
    if (!is_expected(job, &job->reading->entry))
        return TURN_MISS;
    job->receipt.stale_ms = age->stale_ms;
    job->receipt.seq = age->seq;
    return TURN_HIT;
}

static enum turn_result
ask_for_copy(struct job *job, struct read_source *source)
{
    enum turn_result result = TURN_SKIPPED;
    struct message_stale age;
    bool differs;

    if (!has_copies(source) || !may_answer(job, source))
        return source->cache ? TURN_MISS : TURN_STALE;
    differs = may_differ(job, source, &age);
    if (source->late_ticket == 0 && clock_ms() >= source->backoff_until_ms)
        result = differs ? ask_unrecorded(job, source, &age) : ask_recorded(job, source);
    if (result == TURN_HIT)
        source->backoff_ms = 0;
    if (result == TURN_FAILED || result == TURN_CONFLICT) {
        source->backoff_ms = MIN(MAX(2 * source->backoff_ms, BACKOFF_MIN_MS), BACKOFF_MAX_MS);
        source->backoff_until_ms = clock_ms() + source->backoff_ms;
    }
    if (differs && !source->conf->receives && (result == TURN_FAILED || result == TURN_SKIPPED))
        job->unheard = source->conf;
    return result;
}

/* ---- a cache -------------------------------------------------------------------------------- */

static enum outcome read_from(struct job *, size_t turn);

static bool
is_cacheable(const struct job *job, const struct read_source *source)
{
    const struct file *file = &job->file;

    return source->cache && fingerprint_is_known(&file->recorded) &&
        is_expected(job, &file->entry) &&
        !rules_cache_exclusion(job->order->conf, source->index, job->reading->path,
            file->entry.size);
}

/* Read a block from the later sources. Add the block to the cache if it belongs to the row. */
static enum outcome
fetch_block(struct job *job, size_t turn, struct reading *block)
{
    struct reading *asked = job->reading;
    const struct file file = job->file;
    enum outcome outcome;

    job->reading = block;
    outcome = read_from(job, turn + 1);
    job->reading = asked;
    if (outcome != DONE || block->entry.version != file.entry.version ||
        job->file.position != file.position)
        return outcome;
    if (block_cache_add(job->order->at[turn].cache, job->fiber, &file, block->offset / CHUNK_BYTES,
            (struct view){ block->into, block->got }))
        return DONE;
    if (file.entry.size <= CHUNK_BYTES) {
        job->choice = READ_VERIFIED; /* finds a right copy, and repairs the primary */
        return job_begin_again(job);
    }
    origin_ask_for_repair(job);
    return report_set(job->report, RETRY, CAUSE_CONFLICT, "%s does not have the recorded hash",
        path_excerpt(block->path).text);
}

/* Append the part of the block that belongs to the reading. */
static void
take_part(struct reading *reading, const struct reading *block)
{
    const size_t skipped = MIN(block->got, (reading->offset + reading->got) % CHUNK_BYTES);
    const size_t length = MIN(block->got - skipped, reading->length - reading->got);

    memcpy((char *) reading->into + reading->got, (char *) block->into + skipped, length);
    reading->got += length;
    reading->entry = block->entry;
}

/* Answer a miss with whole blocks, which stay in the cache. A range has one or two blocks. */
static enum outcome
read_through(struct job *job, size_t turn)
{
    struct reading *reading = job->reading;
    char *buffer = memory_resize(NULL, CHUNK_BYTES);
    enum outcome outcome = DONE;
    bool is_mixed = false;

    reading->got = 0;
    do {
        struct reading block = { .path = reading->path,
            .offset = (reading->offset + reading->got) / CHUNK_BYTES * CHUNK_BYTES,
            .into = buffer,
            .length = CHUNK_BYTES };

        if (!block_cache_read(job->order->at[turn].cache, &job->file, job->choice == READ_VERIFIED,
                &block))
            outcome = fetch_block(job, turn, &block);
        if (outcome != DONE)
            break;
        is_mixed |= reading->got > 0 && block.entry.version != reading->entry.version;
        take_part(reading, &block);
        if (block.got < CHUNK_BYTES)
            break;
    } while (
        reading->got < reading->length && reading->offset + reading->got < reading->entry.size);
    free(buffer);
    if (is_mixed || (outcome != DONE && job->report->cause == CAUSE_DAMAGED))
        return read_from(job, turn + 1); /* the range alone may be readable */
    return outcome;
}

/* ---- the choice ----------------------------------------------------------------------------- */

static void
count_turn(const struct job *job, const struct read_source *source, enum turn_result result)
{
    host_post(job->all->host, "router",
        &(struct message){ .tag = READS,
            .reads = { .backup = source->conf->serial,
                .hits = result == TURN_HIT,
                .misses = result == TURN_MISS,
                .failures = result == TURN_FAILED || result == TURN_CONFLICT,
                .stale = result == TURN_STALE,
                .skipped = result == TURN_SKIPPED } },
        NULL);
}

/* Read from the first source that answers: the backups from this turn on, and then the origin. */
static enum outcome
read_from(struct job *job, size_t turn)
{
    for (; job->options->asks_backups && turn < job->order->count; turn++) {
        struct read_source *source = &job->order->at[turn];
        const bool uses_cache = is_cacheable(job, source);
        const bool is_cached = uses_cache &&
            block_cache_read(source->cache, &job->file, job->choice == READ_VERIFIED, job->reading);
        const enum turn_result result = is_cached ? TURN_HIT : ask_for_copy(job, source);

        if (fiber_is_cancelled(job->fiber))
            return report_set(job->report, RETRY, CAUSE_BUSY, "the server is stopping");
        count_turn(job, source, result);
        if (result == TURN_CONFLICT)
            return RETRY;
        if (result == TURN_HIT) {
            job->receipt.served_by = 1 + source->conf->serial;
            job->receipt.is_hit = true;
            return DONE;
        }
        if (uses_cache)
            return read_through(job, turn);
    }
    return origin_read(job);
}

static void
forget_route(struct job *job)
{
    envelope_close(&job->routed);
    order_release(&job->order);
}

/* Hold the present order, and get its ROUTED if necessary. Cached blocks need only the row. */
static enum outcome
find_route(struct job *job)
{
    enum outcome outcome = DONE;

    do {
        forget_route(job);
        job->order = job->all->order;
        job->order->holders++;
        if (job->options->min_seq > 0 || (job->options->asks_backups && job->order->has_copies))
            outcome = route(job);
    } while (outcome == DONE && has_foreign_route(job));
    return outcome;
}

static enum outcome
read_once(struct job *job)
{
    const char *path = job->reading->path;
    enum outcome outcome;

    job->receipt = (struct source_receipt){ .served_by = 0 };
    job->unheard = NULL;
    job->begins_again = false;
    outcome = find_route(job);
    if (outcome != DONE)
        return outcome;
    if (files_find(job->all->catalog, job->fiber, path, &job->file, NULL, job->report) == RETRY)
        return RETRY;
    if (job->file.entry.is_placeholder)
        job->receipt.placeholder = job->file.recorded;
    outcome = read_from(job, 0);
    if (outcome != DONE && job->report->cause == CAUSE_NOT_FOUND && job->unheard)
        return report_set(job->report, RETRY, CAUSE_NETWORK,
            "backup '%s', which may have the file, does not answer", job->unheard->name);
    return outcome;
}

enum outcome
source_read(struct sources *self, struct fiber *fiber, const struct source_options *options,
    struct reading *reading, struct source_receipt *receipt, struct report *report)
{
    enum { TRIES = 32 };
    struct job job = { self, fiber, options->choice, options, reading, .report = report };
    enum outcome outcome = read_once(&job);

    for (int i = 1; i < TRIES && job.begins_again; i++)
        outcome = read_once(&job);
    forget_route(&job);
    if (receipt)
        *receipt = job.receipt;
    return outcome;
}

enum outcome
source_read_version(struct sources *self, struct fiber *fiber, const struct message_item *row,
    struct reading *reading, struct report *report)
{
    struct bytes packed = { NULL, 0, 0 };
    const struct message_backup_response *m;
    struct envelope *answer;
    enum outcome outcome;

    item_pack(&(struct item){ .row = *row }, &packed);
    host_post(self->host, "verifier",
        &(struct message){ .tag = READ_VERSION,
            .read_version = { ++self->next_ticket, row->path, bytes_view(&packed), reading->offset,
                reading->length } },
        NULL);
    bytes_free(&packed);
    answer = job_await(&(struct job){ .all = self, .fiber = fiber }, 0, UINT64_MAX);
    if (!answer)
        return report_set(report, RETRY, CAUSE_BUSY, "the server is stopping");
    m = &envelope_message(answer)->backup_response;
    outcome = report_set(report, m->outcome, m->cause, "%.*s", VIEW(m->reason));
    take_bytes(reading, answer);
    envelope_close(&answer);
    return outcome;
}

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
