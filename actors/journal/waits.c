/*
 * waits - clients that wait for backups, and their answers.
 */

#include "actors/journal/journal_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <inttypes.h>
#include <utlist.h>

enum { COPY_BYTES_MAX = 1024 }; /* a name, a state and a report, packed */

static const char *
copy_state(const struct journal *self, const struct wait *wait, unsigned backup)
{
    if (wait->excluded & (UINT64_C(1) << backup))
        return "excluded";
    if (!(wait->pending & (UINT64_C(1) << backup)))
        return "acked";
    if (gate_is_paused(self, backup))
        return "paused";
    return wait->backup[backup].reason ? "failed" : "pending";
}

/*
 * The reason of this change's failure. If the backup has not tried yet, the reason why it is down.
 */
static const char *
reason_of(const struct journal *self, const struct wait *wait, unsigned backup, struct report *room)
{
    const char *reason = wait_reason(wait, backup);
    const bool is_pending = wait->pending & (UINT64_C(1) << backup);
    const char *down = *reason || !is_pending ? NULL : queue_down_by(self->queues, backup);

    if (is_pending && gate_is_paused(self, backup))
        return gate_reason(self, backup, room);
    return down ? down : reason;
}

void
pack_copies(struct journal *self, const struct wait *wait, struct body *body)
{
    const size_t room = COPY_BYTES_MAX * (size_t) self->backup_count;
    uint64_t concerned = wait->targets | wait->excluded;
    struct report paused;
    size_t used = 0;
    char *at;

    body_init(body);
    if (concerned == 0)
        return;
    at = memory_resize(NULL, room);
    for (unsigned b = 0; b < self->backup_count; b++) {
        if (!(concerned & (UINT64_C(1) << b)))
            continue;
        used += message_pack(
            &(struct message){
                .tag = COPY,
                .copy = { .backup = view_of(self->backups[b].name),
                    .state = view_of(copy_state(self, wait, b)),
                    .cause = wait->backup[b].cause,
                    .reason = view_of(reason_of(self, wait, b, &paused)) },
            },
            at + used, room - used);
    }
    body_copy(body, (struct view){ at, used });
    free(at);
}

/* "a: acked; b: pending; c: failed (no space)" */
static void
describe(struct journal *self, const struct wait *wait, struct report *report)
{
    size_t used = (size_t) snprintf(report->text, sizeof report->text,
        "sync write quorum failed: %" PRIu64 "/%d backups succeeded (required %" PRIu64 ")",
        wait_acked(wait), __builtin_popcountll(wait->targets), wait->required);

    if (wait->seq > 0 && used < sizeof report->text)
        used += (size_t) snprintf(report->text + used, sizeof report->text - used,
            "; the primary has the change as seq %" PRIu64, wait->seq);

    for (unsigned b = 0; b < self->backup_count && used < sizeof report->text; b++) {
        struct report paused;
        const char *reason;

        if (!((wait->targets | wait->excluded) & (UINT64_C(1) << b)))
            continue;
        reason = reason_of(self, wait, b, &paused);
        used += (size_t) snprintf(report->text + used, sizeof report->text - used, "; %s: %s%s%s",
            self->backups[b].name, copy_state(self, wait, b), *reason ? ": " : "", reason);
    }
}

void
send_waited(struct journal *self, struct wait *wait, bool is_late)
{
    struct report report = { CAUSE_NONE, "" };
    struct body body;

    pack_copies(self, wait, &body);
    if (is_late) {
        report.cause = CAUSE_QUORUM;
        describe(self, wait, &report);
    }
    host_post(self->host, "router",
        &(struct message){
            .tag = COMMITTED,
            .committed = { .request = wait->request,
                .outcome = is_late ? RETRY : DONE,
                .cause = report.cause,
                .reason = view_of(report.text),
                .seq = wait->seq,
                .is_final = true,
                .required = wait->required,
                .acked = wait_acked(wait) },
        },
        &body);
}

/* The set of backups for a name; 0 for an unknown name. */
static uint64_t
named(const struct journal *self, struct view name)
{
    uint64_t set = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        if (self->backups[b].receives && (name.length == 0 || view_is(name, self->backups[b].name)))
            set |= UINT64_C(1) << b;
    return set;
}

void
on_await(void *arg, struct envelope *envelope)
{
    const struct message_await *m = &envelope_message(envelope)->await;
    struct journal *self = arg;
    uint64_t set = named(self, m->backup);
    struct report report;
    struct wait *wait;
    char *path;

    if (m->backup.length > 0 && set == 0) {
        report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT, "there is no backup '%.*s'",
            VIEW(m->backup));
        journal_answer(self, m->request, REFUSED, &report);
        return;
    }
    if (m->seq >= self->next_seq) {
        report_set(&report, REFUSED, CAUSE_NOT_FOUND,
            "there is no change %" PRIu64 " yet; the last one is %" PRIu64, m->seq,
            self->next_seq - 1);
        journal_answer(self, m->request, REFUSED, &report);
        return;
    }
    wait = wait_new(self->backup_count, m->request, m->seq, set);
    wait->required = (uint64_t) __builtin_popcountll(set);
    if (m->timeout_ms > 0)
        wait->deadline_ms = clock_ms() + m->timeout_ms;
    path = view_dup(m->path);
    for (unsigned b = 0; b < self->backup_count; b++)
        if (set & (UINT64_C(1) << b))
            queue_await(self->queues, b, m->seq, path, wait);
    free(path);
    DL_APPEND(self->waits, wait);
}

/* Make the wait expire now. */
void
on_give_up(void *arg, struct envelope *envelope)
{
    const struct message_give_up *m = &envelope_message(envelope)->give_up;
    struct journal *self = arg;
    struct wait *wait;

    DL_SEARCH_SCALAR(self->waits, wait, request, m->request);
    if (wait)
        wait->deadline_ms = 0;
}
