/*
 * origin - the last source of a read: the place that the row names. See the table in source.h.
 */
#include "actors/reader/source_internal.h"

#include "actors/encryption/mac.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/mtime.h"
#include "conf/conf.h"

#include <assert.h>
#include <string.h>

enum {
    TIMEOUT_MS = 1000, /* for a backup, if another backup remains */
    BUCKET_TIMEOUT_MS =
        5000,        /* for two of a bucket's signs of life: see backup/requests/access.c */
    BACKOFF_MS = 20, /* between attempts while places open */
};

/* Ask the journal which backups have the content. NULL: the reader ends. */
static struct envelope *
locate(struct job *job, bool is_damaged)
{
    if (fiber_is_cancelled(job->fiber))
        return NULL;
    host_post(job->all->host, "journal",
        &(struct message){ .tag = LOCATE,
            .locate = { .ticket = ++job->all->next_ticket,
                .content_id = job->file.content_id,
                .path = view_of(job->reading->path),
                .damaged = is_damaged,
                .repairs = job->repairs,
                .edited = job->is_edited } },
        NULL);
    return job_await(job, 0, UINT64_MAX);
}

/* Read the row again. True: the file is another version now, or is in another place. */
static bool
has_changed(struct job *job)
{
    const struct file old = job->file;
    struct report ignored;

    files_find(job->all->catalog, job->fiber, job->reading->path, &job->file, NULL, &ignored);
    return job->file.position != old.position || job->file.content_id != old.content_id ||
        job->file.is_uncertain != old.is_uncertain;
}

/* ---- from backups --------------------------------------------------------------------------- */

/* An eviction needs a copy that will stay, and one under another name may be about to expire. */
static bool
may_search(const struct job *job)
{
    return fingerprint_is_known(&job->file.recorded) && !job->reading->shows_damage &&
        job->options->placeholders != PLACEHOLDERS_FROM_OTHERS;
}

static struct envelope *
ask_backup(struct job *job, uint64_t backup, struct envelope *located, uint64_t timeout_ms)
{
    const struct reading *reading = job->reading;
    struct body paths;

    body_share(&paths, envelope_body(located));
    if (reading->shows_damage)
        body_clear(&paths);
    host_post(job->all->host, "verifier",
        &(struct message){ .tag = READ_BACKUP,
            .read_backup = { .backup = backup,
                .for_reader = true,
                .request = ++job->all->next_ticket,
                .content_id = job->file.content_id,
                .path = view_of(reading->path),
                .offset = reading->offset,
                .length = reading->length,
                .shows_damage = reading->shows_damage,
                .is_hashed = job_is_hashed(job),
                .may_search = may_search(job),
                .wanted =
                    reading->shows_damage ? view_of("") : fingerprint_view(&job->file.recorded) } },
        &paths);
    return job_await(job, 1 + backup, clock_ms() + timeout_ms);
}

/*
 * Return true if a backup has answered with the wanted version. The verifier has compared the hash.
 * Without a hash, compare the time, and the size unless damage hides the size. A repair sets the
 * primary's bytes aside, so this guess loses nothing. With encryption there is no guess, because a
 * backup could give another file that size and time.
 */
static bool
is_same(const struct job *job, const struct message_backup_response *m)
{
    const struct entry *entry = &job->reading->entry;
    struct entry copy = *entry;

    if (job->file.content_id)
        return m->size == entry->size;
    copy.size = entry->size > 0 ? m->size : 0;
    copy.mtime_ns = m->mtime_ns;
    copy.least_ns = m->least_ns;
    copy.most_ns = m->most_ns;
    return fingerprint_is_known(&job->file.recorded) ||
        (!mac_is_required(job_conf(job)) && !entry_difference(entry, &copy));
}

/* Copy the answer of a backup into the reading. CONFLICT: earlier pieces may be wrong, too. */
static enum outcome
take_answer(struct job *job, struct envelope *answer, struct report *why)
{
    const struct message_backup_response *m = &envelope_message(answer)->backup_response;
    const struct view bytes = body_view(envelope_body(answer));
    struct reading *reading = job->reading;

    if (m->cause == CAUSE_CONFLICT)
        return report_set(why, RETRY, CAUSE_CONFLICT, "%.*s", VIEW(m->reason));
    if (m->cause == CAUSE_DAMAGED || m->cause == CAUSE_ARCHIVED)
        return report_set(why, m->outcome, m->cause, "it is redirected to a backup: %.*s",
            VIEW(m->reason));
    if (m->outcome != DONE)
        return report_set(why, RETRY, CAUSE_NETWORK,
            "it is redirected to a backup that is not available now: %.*s", VIEW(m->reason));
    if (bytes.length > reading->length || !is_same(job, m))
        return report_set(why, RETRY, CAUSE_DAMAGED, "the copy on a backup is damaged");
    if (bytes.length > 0)
        memcpy(reading->into, bytes.at, bytes.length);
    reading->got = bytes.length;
    reading->entry.size = m->size; /* a damaged file may show a wrong size */
    job->receipt.served_by = 1 + m->backup;
    return DONE;
}

/* Return the rank of a backup. A slow backup comes last, or each piece would wait again. */
static size_t
rank_of(const struct job *job, uint64_t serial)
{
    return 1 + serial == job->all->slow ? SIZE_MAX : job_turn_of(job, serial);
}

/* List the backups by rank, and return their number. Equal ranks keep the journal's order. */
static size_t
order_backups(const struct job *job, struct view serials, uint64_t backups[BACKUPS_MAX])
{
    size_t count = 0;

    assert(serials.length <= BACKUPS_MAX * sizeof *backups);
    for (size_t at = 0; at < serials.length; at += sizeof *backups) {
        memcpy(&backups[count], serials.at + at, sizeof *backups);
        count += !job->file.entry.is_placeholder || placeholder_may_ask(job, backups[count]);
    }
    for (size_t i = 1; i < count; i++) {
        const uint64_t serial = backups[i];
        size_t at = i;

        for (; at > 0 && rank_of(job, backups[at - 1]) > rank_of(job, serial); at--)
            backups[at] = backups[at - 1];
        backups[at] = serial;
    }
    return count;
}

static bool
is_bucket(const struct job *job, uint64_t serial)
{
    const struct conf *conf = job_conf(job);
    const unsigned b = conf_index_of(conf, serial);

    return b < conf->backup_count && conf->backups[b].bucket;
}

/*
 * Return how long to wait for a backup before we also ask the next one. Two buckets probably share a
 * line. If that is slow, asking both would only bring each piece twice, at half the speed.
 */
static uint64_t
timeout_before(const struct job *job, uint64_t serial, uint64_t next)
{
    return is_bucket(job, serial) && is_bucket(job, next) ? BUCKET_TIMEOUT_MS : TIMEOUT_MS;
}

/*
 * Ask the backups in turn for the bytes. The first backup that times out gets a second try: the
 * backup may have the only right copy.
 */
static enum outcome
ask_backups(struct job *job, struct envelope *located, struct report *why)
{
    const struct message_located *m = &envelope_message(located)->located;
    const uint64_t renewed_ms = job->all->opening_until_ms;
    uint64_t backups[BACKUPS_MAX + 1];
    const size_t count = order_backups(job, m->holders, backups);
    enum outcome outcome = report_set(why, RETRY, CAUSE_NETWORK,
        "it is redirected, and no backup has confirmed its copy yet. Run `" CMD "knarr wait" CMD_END
        "`, and try again");

    if (m->absent.length > 0)
        report_set(why, RETRY, CAUSE_NETWORK,
            "it is redirected to a backup that is no longer configured, or whose disk is not "
            "plugged in (%.*s)",
            VIEW(m->absent));
    for (size_t i = 0, end = count; i < end && outcome != DONE && why->cause != CAUSE_CONFLICT;
         i++) {
        struct envelope *answer = ask_backup(job, backups[i], located,
            i + 1 < count ? timeout_before(job, backups[i], backups[i + 1]) : LAST_TIMEOUT_MS);

        if (job->file.entry.is_placeholder)
            placeholder_note_failure(job, backups[i],
                answer ? envelope_message(answer)->backup_response.cause : CAUSE_TIMEOUT);
        if (answer) {
            outcome = take_answer(job, answer, why);
            envelope_close(&answer);
            continue;
        }
        if (fiber_is_cancelled(job->fiber) || renewed_ms != job->all->opening_until_ms)
            break;
        job->all->slow = 1 + backups[i];
        if (i + 1 < count && end == count)
            backups[end++] = backups[i];
        outcome = report_set(why, RETRY, CAUSE_TIMEOUT,
            "it is redirected to a backup that does not answer");
    }
    return outcome;
}

bool
origin_await_opening(struct job *job)
{
    if (clock_ms() >= job->all->opening_until_ms)
        return false;
    job->all->next_ticket++;
    job_await(job, 0, clock_ms() + BACKOFF_MS);
    return true;
}

enum outcome
origin_read_backups(struct job *job, enum outcome failure)
{
    struct report why;
    enum outcome outcome;

    job->reading->got = 0;
    job->reading->stored_size = 0;
    do {
        struct envelope *located = locate(job, failure != DONE);

        if (!located)
            return report_set(job->report, RETRY, CAUSE_BUSY, "the server is stopping");
        if (job->choice == READ_BACKUPS) /* also for a row that clients do not see */
            job->file.recorded = fingerprint_from(envelope_message(located)->located.wanted);
        job->is_lost = envelope_message(located)->located.is_lost;
        outcome = ask_backups(job, located, &why);
        envelope_close(&located);
        if (outcome != DONE && has_changed(job))
            return job_begin_again(job);
    } while (outcome != DONE && why.cause != CAUSE_CONFLICT && origin_await_opening(job));
    if (outcome != DONE && failure != DONE && why.cause != CAUSE_CONFLICT)
        return failure;
    if (outcome != DONE)
        *job->report = why;
    return outcome;
}

static enum outcome
read_released(struct job *job)
{
    struct reading *reading = job->reading;

    reading->entry = job->file.entry;
    reading->got = 0;
    reading->stored_size = 0;
    return reading->length == 0 || reading->offset >= reading->entry.size
        ? DONE
        : origin_read_backups(job, DONE);
}

/* ---- from the primary ----------------------------------------------------------------------- */

/*
 * Compare the primary's file with the recorded hash. A large file with block checksums is rarely
 * wrong, and a bucket would deliver a file twice, so these are compared only at their last piece.
 * An unverified file of any size is compared first, or a read of a range would check nothing.
 */
static enum outcome
verify_primary(struct job *job)
{
    struct reading again = *job->reading;
    const uint64_t disk_bytes =
        again.is_unchecked ? VERIFIED_FIRST_DISK_BYTES : VERIFIED_FIRST_BYTES;
    const uint64_t first_bytes = job->file.is_unverified ? UINT64_MAX
        : job->all->verified.is_near                     ? disk_bytes
                                                         : 0;

    again.if_version = again.entry.version;
    again.shows_damage = true;
    return read_verified(&job->all->verified, source_primary(job->all, job->fiber), &again,
        &job->file.recorded, first_bytes, job->report);
}

void
origin_ask_for_repair(const struct job *job)
{
    host_post(job->all->host, "router",
        &(struct message){ .tag = REPAIR_FILE, .repair_file.path = view_of(job->reading->path) },
        NULL);
}

static bool
needs_verification(const struct job *job)
{
    return job->choice == READ_VERIFIED || job->reading->is_unchecked ||
        (job->file.is_unverified && job->reading->length > 0);
}

/* Return true if the bytes that were read belong to the row. Else *outcome may say why not. */
static bool
is_recorded(struct job *job, enum outcome *outcome)
{
    const bool fits = file_fits(&job->file, &job->reading->entry);

    if (!fingerprint_is_known(&job->file.recorded) || (fits && !needs_verification(job)) ||
        job->reading->entry.size != job->file.entry.size)
        return fits;
    *outcome = verify_primary(job);
    return *outcome == DONE;
}

/*
 * Return true if the failure shows a fault of the file. A service that fails to answer says nothing
 * about the file.
 */
static bool
is_about_file(const struct job *job)
{
    const enum cause cause = job->report->cause;

    if (cause == CAUSE_DAMAGED || cause == CAUSE_IO)
        return job->reading->entry.version != 0 && !job->reading->shows_damage;
    if (cause == CAUSE_ARCHIVED)
        return fingerprint_is_known(&job->file.recorded) && job->choice != READ_STORED;
    return cause_is_absent(cause) || cause == CAUSE_IS_A_DIRECTORY;
}

static enum outcome
take_as_stored(struct reading *reading)
{
    reading->entry.version = read_version(reading->entry.size, reading->entry.mtime_ns);
    return DONE;
}

/*
 * Read from a backup, because no change explains the primary's answer. Ask for a repair, unless
 * another program has edited the file, or the bucket has archived the file.
 */
static enum outcome
read_instead(struct job *job, enum outcome outcome, bool was_read)
{
    struct reading *reading = job->reading;
    const struct fingerprint *recorded = &job->file.recorded;
    const bool is_missing = is_absent(outcome, job->report);
    const bool is_known = fingerprint_is_known(recorded);
    const bool is_unreadable =
        !was_read && !is_missing && job->report->cause != CAUSE_IS_A_DIRECTORY;
    const bool is_archived = is_unreadable && job->report->cause == CAUSE_ARCHIVED;
    const bool is_edited = is_known && !is_missing && !is_archived &&
        !fingerprint_covers(recorded, is_unreadable ? 0 : reading->entry.size,
            reading->entry.mtime_ns);

    if (outcome == DONE && !is_known)
        return take_as_stored(reading);
    if ((job->choice == READ_STORED || job->file.is_uncertain) && (!is_unreadable || is_edited))
        return outcome;
    if (is_edited && reading->offset == 0)
        LOG(WARN, "edited", "path=%s", log_quote(reading->path));
    if (!is_unreadable)
        outcome = report_set(job->report, REFUSED, CAUSE_DAMAGED,
            "%s %s, and no backup can supply a good copy. See " CMD "knarr verify" CMD_END,
            path_excerpt(reading->path).text,
            is_missing      ? "is missing on the primary"
                : is_edited ? "was changed by another program"
                            : "is damaged");
    if (job->choice != READ_STORED && (is_known || is_missing))
        reading->entry = job->file.entry;
    else if (job->choice != READ_STORED)
        take_as_stored(reading);
    job->repairs = !is_edited && !is_archived;
    job->is_edited = is_edited;
    return origin_read_backups(job, outcome);
}

/*
 * Read from the primary, and compare the file with its row. Content may leave and return between
 * two lookups, so a missing file counts only the second time.
 */
static enum outcome
read_primary(struct job *job, bool is_second_try)
{
    struct reading *reading = job->reading;
    const bool had_hash = fingerprint_is_known(&job->file.recorded);
    struct envelope *located;
    enum outcome stored, outcome;

    reading->entry = (struct entry){ .version = 0 };
    reading->ahead_key = job->file.is_uncertain ? 0 : job->file.position;
    stored = outcome = blocking_read(source_primary(job->all, job->fiber), reading, job->report);
    if (outcome != DONE && job->file.entry.is_placeholder && had_hash)
        return placeholder_read(job);
    if (outcome == DONE ? job->choice == READ_STORED : !is_about_file(job))
        return outcome;
    if (outcome == DONE && is_recorded(job, &outcome)) {
        reading->entry = job->file.entry;
        /* The next version may have the same size and time, and must not continue a download. */
        return reading->offset > 0 && has_changed(job) ? job_begin_again(job) : DONE;
    }
    located = locate(job, false);
    envelope_close(&located);
    if (has_changed(job)) /* under constant writes, no read might ever fit its row */
        return stored == DONE && !needs_verification(job) ? take_as_stored(reading)
                                                          : job_begin_again(job);
    if (!had_hash && fingerprint_is_known(&job->file.recorded))
        return job_begin_again(job); /* the first hash has also corrected the row's time */
    if (is_absent(outcome, job->report) && !is_second_try)
        return read_primary(job, true);
    if (stored == DONE && outcome != DONE && job->report->cause == CAUSE_BUSY)
        return job_begin_again(job); /* a repair has replaced the file meanwhile */
    if (stored == DONE && outcome != DONE &&
        job->report->cause == CAUSE_CONFLICT) /* found at the last piece */
        origin_ask_for_repair(job);
    if (outcome != DONE && !is_about_file(job))
        return outcome;
    return read_instead(job, outcome, stored == DONE);
}

enum outcome
origin_read(struct job *job)
{
    const char *path = job->reading->path;

    job->repairs = job->is_edited = false;
    if (job->file.content_id)
        return read_released(job);
    if (job->choice == READ_BACKUPS)
        return origin_read_backups(job,
            report_set(job->report, REFUSED, CAUSE_DAMAGED,
                "no copy has the recorded hash: the file is damaged or lost"));
    if (job->choice == READ_STORED || job->file.is_uncertain)
        return read_primary(job, false);
    if (job->file.entry.is_directory)
        return report_set(job->report, REFUSED, CAUSE_IS_A_DIRECTORY, "%s is a directory",
            path_excerpt(path).text);
    if (job->file.entry.version == 0)
        return report_set(job->report, REFUSED, CAUSE_NOT_FOUND, "there is no %s",
            path_excerpt(path).text);
    return read_primary(job, false);
}
