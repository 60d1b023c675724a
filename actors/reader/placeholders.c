/*
 * placeholders - reads a file of which the primary has only a placeholder (base/placeholder.h).
 *
 * Only a backup gets the folder's bytes, because it checks their hash before it keeps them. A client
 * may read a single range, so it reads from a backup, whose copy the verifier checks.
 */
#include "actors/reader/source_internal.h"

#include "backends/request.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "transport/folder.h"

#include <sys/param.h>

static enum outcome
take_bytes(struct job *job, struct envelope *answer, struct report *why)
{
    const struct message_folder_bytes *m = &envelope_message(answer)->folder_bytes;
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
        &(struct message){ .tag = READ_FOLDER,
            .read_folder = { ++job->all->next_ticket, view_of(reading->path), reading->entry.size,
                reading->entry.mtime_ns, reading->offset, reading->length } },
        NULL);
    answer = job_await(job, 0, clock_ms() + 2 * FOLDER_FETCH_MS); /* its turn, and then the read */
    outcome = answer ? take_bytes(job, answer, why)
                     : report_set(why, RETRY, CAUSE_NETWORK, "the folder does not answer");
    envelope_close(&answer);
    return outcome;
}

static enum outcome
read_for_backup(struct job *job)
{
    const char *path = job->reading->path;
    struct report why;
    enum outcome outcome = ask_watcher(job, &why);

    while (outcome != DONE && why.cause == CAUSE_NETWORK && !fiber_is_cancelled(job->fiber) &&
        origin_await_opening(job))
        outcome = ask_watcher(job, &why);
    if (outcome == DONE)
        return DONE;
    return origin_read_backups(job,
        report_set(job->report, RETRY, why.cause == CAUSE_CONFLICT ? CAUSE_BUSY : CAUSE_NETWORK,
            "%s is only in its watched folder, and %s", path_excerpt(path).text, why.text));
}

enum outcome
placeholder_read(struct job *job)
{
    struct reading *reading = job->reading;
    const bool shows_damage = reading->shows_damage;
    enum outcome outcome;

    reading->entry = job->file.entry;
    reading->got = reading->stored_size = 0;
    if (job->options->placeholders == PLACEHOLDERS_FAIL)
        return report_set(job->report, RETRY, CAUSE_BUSY,
            "the primary has only a placeholder of %s", path_excerpt(reading->path).text);
    if (reading->length == 0 || reading->offset >= reading->entry.size)
        return DONE;
    reading->shows_damage = false; /* or the backup's copy would go unchecked */
    outcome = job->options->placeholders == PLACEHOLDERS_FROM_FOLDER
        ? read_for_backup(job)
        : origin_read_backups(job,
              report_set(job->report, RETRY, CAUSE_BUSY,
                  "the primary keeps no copy of %s, and no connected backup has it yet. Take it "
                  "from "
                  "its watched folder, or see " CMD "knarr status" CMD_END,
                  path_excerpt(reading->path).text));
    reading->shows_damage = shows_damage;
    return outcome;
}
