/*
 * waits - how the other parts ask for a round, and how a job waits for it.
 *
 * A request only leaves a note. rounds/rounds.c reads these notes in each turn, and wakes the jobs
 * after each flush.
 */
#include "actors/backup/core/core.h"

#include "base/clock.h"

enum { GATHER_DELAYS = 10 }; /* a row waits at most this many flush_delay_ms for its round */

/* ---- asking ---------------------------------------------------------------------------------- */

/*
 * Ask for a round. It usually waits a little to gather more work, because each flush makes the file
 * system commit, and the journal's next sync may have to wait for that commit.
 */
void
rounds_want(struct backup *self, enum round_timing timing)
{
    struct rounds *rounds = &self->rounds;
    const uint64_t now_ms = clock_ms();

    if (rounds->waiting++ == 0)
        rounds->latest_ms = now_ms + GATHER_DELAYS * self->tune.flush_delay_ms;
    if (timing == ROUND_NOW ||
        rounds->waiting >= 2 * self->tune.flush_items) /* a row counts twice */
        rounds->latest_ms = 0;
    rounds->wanted_ms = now_ms;
}

void
rounds_want_segment(struct backup *self)
{
    self->rounds.is_urgent = true;
    rounds_want(self, ROUND_NOW);
}

/* Write the next segment without a delay, and empty the log. */
void
rounds_hurry(struct backup *self)
{
    self->rounds.written_ms = 0;
    if (backup_has_logged_changes(self))
        rounds_want_segment(self);
}

void
rounds_report_now(struct backup *self)
{
    self->rounds.reported_ms = 0;
}

void
report_extra(struct backup *self, enum result_kind kind, const char *path, uint64_t size)
{
    message_append(&(struct message){ .tag = RESULT,
                       .result = { .kind = kind, .path = view_of(path), .size = size } },
        &self->rounds.results);
    rounds_want(self, ROUND_SOON);
}

/* ---- waiting --------------------------------------------------------------------------------- */

bool
job_await_news(struct job *job)
{
    job->is_woken = false;
    return fiber_wait(job->fiber, &job->is_woken);
}

void
jobs_wake(struct backup *self)
{
    for (struct job *job = self->jobs.running; job; job = job->next)
        if (!job->is_woken && job->fiber) {
            job->is_woken = true;
            fiber_wake_later(job->fiber);
        }
}

bool
job_await_index(struct job *job)
{
    while (job->backup->rounds.is_saving && job_await_news(job))
        ;
    return !fiber_is_cancelled(job->fiber);
}

/*
 * One flush wakes many jobs. Each of them yields before it goes on, so that newer rows can arrive
 * in between and supersede older ones.
 */
enum outcome
job_await_round(struct job *job, struct report *report)
{
    struct backup *self = job->backup;
    const uint64_t round = rounds_next(&self->rounds);

    rounds_want(self, job->offer.awaited ? ROUND_NOW : ROUND_SOON);
    while (self->rounds.flushed < round)
        if (!job_await_news(job))
            return report_set(report, RETRY, CAUSE_BUSY, "the storage was closed");
    if (!job->offer.awaited)
        fiber_pause(job->fiber);
    return DONE;
}

enum outcome
job_await_flush(struct job *job, struct report *report)
{
    const struct rounds *rounds = &job->backup->rounds;
    const uint64_t round = rounds_next(rounds);

    while (rounds->flushed < round) {
        rounds_want(job->backup, ROUND_NOW);
        if (!job_await_news(job))
            return report_set(report, RETRY, CAUSE_BUSY, "the storage was closed");
    }
    return DONE;
}

/* This takes two steps, because an item may enter a segment only after its file is durable. */
enum outcome
job_await_manifest(struct job *job, struct report *report)
{
    struct rounds *rounds = &job->backup->rounds;
    uint64_t round;

    if (job_await_flush(job, report) != DONE)
        return RETRY;
    round = rounds_next(rounds);
    if (rounds->fibers.running) /* that round may have decided against a segment already */
        round++;
    while (rounds->flushed < round) {
        rounds_want_segment(job->backup);
        if (!job_await_news(job))
            return report_set(report, RETRY, CAUSE_BUSY, "the storage was closed");
    }
    return DONE;
}
