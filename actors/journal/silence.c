/*
 * silence - detects a hanging place, which its store cannot report.
 *
 * The journal regularly asks each backup's store whether its place can be opened. A store that is
 * blocked in a system call receives no messages. After a timeout, the backup is down, and the
 * silence is the reason. The question also makes a store check an unreachable place again.
 *
 * A backup that has caught up is asked soon, because the question carries this news for the marker.
 */

#include "actors/journal/journal_internal.h"

#include "base/clock.h"

#include <inttypes.h>

enum {
    ASK_MS = 5000,
    NEWS_MS = 200,     /* between two questions with news */
    SILENT_MS = 30000, /* a busy disk may need this time for a large flush */
    TELL_MS = 1000,    /* update the reason, which contains the duration */
};

void
silence_broken(struct journal *self, unsigned backup)
{
    self->silences[backup].since_ms = 0;
}

/* The first question has no news: only its answer shows whether the backup was set back. */
static uint64_t
complete_seq(const struct journal *self, unsigned backup)
{
    const bool is_known =
        self->silences[backup].asked_ms > 0 && !self->redo && !(self->spared >> backup & 1);

    return is_known && queue_is_idle(self->queues, backup) ? journal_done_seq(self) : 0;
}

static uint64_t
ask_ms(const struct journal *self, unsigned backup)
{
    const struct silence *silence = &self->silences[backup];

    if (silence->asked_ms == 0)
        return 0;
    if (complete_seq(self, backup) <= silence->complete_seq)
        return silence->asked_ms + ASK_MS;
    return self->is_finishing ? 0 : silence->asked_ms + NEWS_MS;
}

static void
ask(struct journal *self, unsigned backup, uint64_t now)
{
    const uint64_t complete = complete_seq(self, backup);

    self->silences[backup] =
        (struct silence){ .since_ms = now, .asked_ms = now, .complete_seq = complete };
    journal_post(self, backup + 1,
        &(struct message){ .tag = REACH,
            .reach = { self->conf->backups[backup].serial + 1, complete } },
        NULL);
}

static void
report_silence(struct journal *self, unsigned backup, uint64_t silent_ms)
{
    struct report report;

    report_set(&report, RETRY, CAUSE_TIMEOUT, "%.200s does not answer since %" PRIu64 " s",
        self->backups[backup].args.place, silent_ms / 1000);
    queue_reached(self->queues, backup, view_of(report.text));
}

uint64_t
silence_work(struct journal *self)
{
    const uint64_t now = clock_ms();
    uint64_t due = UINT64_MAX;

    for (unsigned b = 0; b < self->backup_count; b++) {
        struct silence *silence = &self->silences[b];
        uint64_t next;

        if (silence->since_ms == 0 && now >= ask_ms(self, b))
            ask(self, b, now);
        if (silence->since_ms > 0 && now >= silence->since_ms + SILENT_MS)
            report_silence(self, b, now - silence->since_ms);
        next = silence->since_ms == 0             ? ask_ms(self, b)
            : now < silence->since_ms + SILENT_MS ? silence->since_ms + SILENT_MS
                                                  : now + TELL_MS;
        due = next < due ? next : due;
    }
    return due;
}
