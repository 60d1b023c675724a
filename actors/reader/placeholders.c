/*
 * placeholders - reads a file of which the primary has only a placeholder (base/placeholder.h).
 *
 * Only a backup gets the folder's bytes, because it checks their hash before it keeps them. A client
 * may read a single range, so it reads from a backup, whose copy the verifier checks.
 */
#include "actors/reader/source_internal.h"

#include "actors/policy/rules.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "base/names/uri.h"
#include "transport/folder.h"

#include <sys/param.h>

/* ---- from the folder ------------------------------------------------------------------------- */

static enum outcome
take_bytes(struct job *job, struct envelope *answer, struct report *why)
{
    const struct message_serve *m = &envelope_message(answer)->serve;
    const struct view bytes = body_view(envelope_body(answer));
    struct reading *reading = job->reading;

    if (m->outcome != DONE)
        return report_set(why, RETRY, m->cause, "%.*s", VIEW(m->reason));
    if (bytes.length != MIN(reading->length, reading->entry.size - reading->offset))
        return report_set(why, RETRY, CAUSE_NETWORK, "its watcher has sent other bytes than asked");
    memcpy(reading->into, bytes.at, bytes.length);
    reading->got = bytes.length;
    return DONE;
}

static enum outcome
ask_watcher(struct job *job, struct report *why)
{
    const struct reading *reading = job->reading;
    struct envelope *answer;
    enum outcome outcome;

    host_post(job->all->host, "router",
        &(struct message){ .tag = FETCH,
            .fetch = { ++job->all->next_ticket, view_of(reading->path), reading->entry.size,
                reading->entry.mtime_ns, reading->offset, reading->length } },
        NULL);
    answer = job_await(job, 0, clock_ms() + 2 * FOLDER_FETCH_MS); /* its turn, and then the read */
    outcome = answer ? take_bytes(job, answer, why)
                     : report_set(why, RETRY, CAUSE_NETWORK, "the folder does not answer");
    envelope_close(&answer);
    return outcome;
}

/* ---- from the backups ------------------------------------------------------------------------ */

/* Return the backup if the rules send the job's file there; else NULL. */
static const struct conf_backend *
find_keeper(const struct job *job, uint64_t serial)
{
    const struct conf *conf = job_conf(job);
    const unsigned b = conf_index_of(conf, serial);
    const uint64_t keepers = rules_backups(conf, job->reading->path, job->file.entry.size);

    return b < conf->backup_count && (keepers >> b & 1) ? &conf->backups[b] : NULL;
}

/* Two backups that both exclude a file must not each drop it because the other one has it. */
bool
placeholder_may_ask(const struct job *job, uint64_t serial)
{
    return job->options->placeholders != PLACEHOLDERS_FROM_OTHERS ||
        (serial != job->options->asker && find_keeper(job, serial));
}

/* The journal ignores a bad copy whose row is still pending. */
void
placeholder_note_failure(struct job *job, uint64_t serial, enum cause cause)
{
    const struct conf_backend *backup = find_keeper(job, serial);

    if (!backup || cause == CAUSE_NONE)
        return;
    if (cause == CAUSE_DAMAGED || cause == CAUSE_CONFLICT || cause_is_absent(cause)) {
        host_post(job->all->host, "journal",
            &(struct message){ .tag = BAD_COPY,
                .bad_copy = { serial, view_of(job->reading->path), cause } },
            NULL);
        return;
    }
    job->unheard = backup;
    job->unheard_cause = cause;
}

static enum outcome
read_for_client(struct job *job)
{
    const struct excerpt name = path_excerpt(job->reading->path);
    const enum outcome outcome = origin_read_backups(job,
        report_set(job->report, RETRY, CAUSE_BUSY,
            "the primary keeps no copy of %s, and no backup has a good one yet. Take it from its "
            "folder, or see " CMD "knarr status" CMD_END,
            name.text));

    if (outcome == DONE || job->report->cause != CAUSE_BUSY || !job->unheard)
        return outcome;
    if (job->unheard_cause == CAUSE_ARCHIVED)
        return report_set(job->report, REFUSED, CAUSE_ARCHIVED,
            "the primary keeps no copy of %s, and backup '%s' has archived it", name.text,
            job->unheard->name);
    return report_set(job->report, RETRY, CAUSE_NETWORK,
        "the primary keeps no copy of %s, and backup '%s' is not connected, or cannot read it. "
        "Take it from its folder, or see " CMD "knarr status" CMD_END,
        name.text, job->unheard->name);
}

/* ---- for a backup ---------------------------------------------------------------------------- */

/* A backup takes a RETRY without a cause for no failure: its row waits (backup/progress/retries.c). */
static enum outcome
report_no_source(struct job *job, const struct report *folder)
{
    const bool will_pass = folder->cause == CAUSE_CONFLICT || folder->cause == CAUSE_NETWORK;

    return report_set(job->report, RETRY, will_pass ? CAUSE_NONE : CAUSE_NETWORK,
        "%s waits for its watched folder: %s", path_excerpt(job->reading->path).text, folder->text);
}

/*
 * The folder is there, but without the file, so waiting would stop the recovery points until somebody
 * gives the file up. Manifests store this cause, and a backup lets its points pass such a row
 * (item_is_lacking()). The journal tells it from a real collision of names by the RETRY.
 */
static enum outcome
report_lost(struct job *job)
{
    return report_set(job->report, RETRY, CAUSE_ALREADY_EXISTS,
        "%s had reached no backup, and its watched folder no longer has it",
        path_excerpt(job->reading->path).text);
}

static enum outcome
report_no_folder(struct job *job)
{
    char uri[URI_BYTES_MAX + 1];

    return report_set(job->report, REFUSED, CAUSE_NETWORK,
        "neither the primary nor a connected backup has this file. " ADVICE
        "Connect a backup that has it, or add its folder again. To give it up: " CMD
        "knarr rm %s" CMD_END,
        shell_word(path_to_uri_or_path(job->reading->path, uri)).text);
}

static enum outcome
read_for_backup(struct job *job)
{
    struct report why;
    enum outcome outcome;

    if (!conf_folder_of(job_conf(job), job->reading->path))
        return origin_read_backups(job, report_no_folder(job));
    do
        outcome = ask_watcher(job, &why);
    while (outcome != DONE && why.cause == CAUSE_NETWORK && !fiber_is_cancelled(job->fiber) &&
        origin_await_opening(job));
    if (outcome != DONE)
        outcome = origin_read_backups(job, report_no_source(job, &why));
    return outcome != DONE && why.cause == CAUSE_CONFLICT && job->is_lost && !job->begins_again
        ? report_lost(job)
        : outcome;
}

/* The folder does not count: it may change at any time, and nothing keeps its old bytes. */
static enum outcome
read_for_eviction(struct job *job)
{
    const char *path = job->reading->path;
    char uri[URI_BYTES_MAX + 1];

    if (!conf_folder_of(job_conf(job), path) &&
        rules_backups(job_conf(job), path, job->file.entry.size) == 0)
        return report_set(job->report, REFUSED, CAUSE_INVALID_OPERATION,
            "it keeps the last copy of an excluded file. " ADVICE
            "Change the excludes, or add its folder again. To give it up: " CMD
            "knarr rm %s" CMD_END,
            shell_word(path_to_uri_or_path(path, uri)).text);
    return origin_read_backups(job,
        report_set(job->report, RETRY, CAUSE_NONE,
            "the excluded file %s stays until the primary or another backup has a copy",
            path_excerpt(path).text));
}

enum outcome
placeholder_read(struct job *job)
{
    struct reading *reading = job->reading;
    const bool shows_damage = reading->shows_damage;
    enum outcome outcome = DONE;

    reading->entry = job->file.entry;
    reading->got = reading->stored_size = 0;
    if (reading->length == 0 || reading->offset >= reading->entry.size)
        return DONE;
    reading->shows_damage = false; /* or the backup's copy would go unchecked */
    switch (job->options->placeholders) {
    case PLACEHOLDERS_FROM_BACKUPS: outcome = read_for_client(job); break;
    case PLACEHOLDERS_FROM_FOLDER: outcome = read_for_backup(job); break;
    case PLACEHOLDERS_FROM_OTHERS: outcome = read_for_eviction(job); break;
    }
    reading->shows_damage = shows_damage;
    return outcome;
}
