#include "actors/journal/changes/stage_copies.h"

#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/leader.h"
#include "actors/journal/redirect/redirect.h"
#include "base/clock.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>

enum {
    ASK_AGAIN_MS = 200, /* a standby without space */
    ASSEMBLY_WAIT_MS = 10000,
};

struct copy {
    enum { NOT_ASKED, ASKED, LACKS_SPACE, FAILED, COPIED } state;
    uint64_t session, due_ms;
    uint64_t paid_bytes;  /* to the throttle of a standby that catches up */
    bool is_last_attempt; /* no content was leaving the disks when the standby was asked */
};

struct stage_copies {
    struct stage stage;
    uint64_t began_ms;
    struct copy at[NODES_MAX]; /* by the order of the standbys */
    struct report failure;     /* the last */
};

struct stage_copies *
stage_copies_new(const struct stage *stage)
{
    struct stage_copies *self = memory_new(sizeof *self);

    self->stage = *stage;
    self->began_ms = clock_ms();
    return self;
}

void
stage_copies_free(struct stage_copies **self)
{
    free(*self);
    *self = NULL;
}

/* Return the state of a standby. A new session knows no earlier request. */
static struct copy *
copy_of(const struct journal *journal, struct stage_copies *self, unsigned b)
{
    struct copy *copy = &self->at[b - leader_first_standby(journal)];
    const uint64_t session = feed_of(journal, b)->session.number;

    if (copy->session != session)
        *copy = (struct copy){ NOT_ASKED, .session = session };
    return copy;
}

static void
send_request(struct journal *journal, const struct stage *stage, unsigned b)
{
    struct bytes item = { NULL, 0, 0 };
    struct body parts;

    body_copy(&parts, stage->parts);
    message_append(
        &(struct message){ .tag = ITEM,
            .item = { .path = view_of(stage->owner),
                .size = stage->size - stage->head,
                .hash = content_hash_view(stage->head ? stage->tail_hash : stage->hash) } },
        &item);
    feed_post(journal, b,
        (struct message){ .tag = COPY_STAGE,
            .copy_stage = { .session = feed_of(journal, b)->session.number,
                .ticket = stage->ticket,
                .stage = view_of(stage->path),
                .item = bytes_view(&item),
                .hash = content_hash_view(stage->hash),
                .head = stage->head,
                .former_path = view_of(stage->former_path ? stage->former_path : ""),
                .from = view_of(stage->from ? stage->from : "") } },
        &parts);
    bytes_free(&item);
}

/*
 * Return true if the stage waits for a standby that catches up. An assembly waits only briefly,
 * because its client expects a quick answer, however large the file is.
 */
static bool
is_throttled(struct journal *journal, const struct stage_copies *self, struct copy *copy,
    unsigned b)
{
    if (self->stage.from && clock_ms() >= self->began_ms + ASSEMBLY_WAIT_MS)
        return false;
    return !leader_prepay(journal, b, self->stage.size - self->stage.head, &copy->paid_bytes);
}

static void
ask(struct journal *journal, struct stage_copies *self, struct copy *copy, unsigned b)
{
    struct report ignored;

    if (copy->state == LACKS_SPACE && clock_ms() >= copy->due_ms)
        copy->is_last_attempt = offload_leaving_bytes(journal, 1, &ignored) == 0;
    else if (copy->state != NOT_ASKED)
        return;
    copy->state = ASKED;
    send_request(journal, &self->stage, b);
}

/*
 * Decide about a change whose stage some member lacks. That member fails again with the row, and
 * leaves. But no member leaves because redirected files wait on its disk.
 */
static enum outcome
decide_after_failure(struct journal *journal, const struct stage_copies *self, bool has_copy,
    struct report *report)
{
    struct report obstacle;

    *report = self->failure;
    if (report->cause != CAUSE_NO_SPACE || offload_leaving_bytes(journal, 1, &obstacle) > 0 ||
        !obstacle.text[0])
        return has_copy ? DONE : REFUSED;
    return report_set(report, REFUSED, CAUSE_NO_SPACE, "%s. %s", self->failure.text, obstacle.text);
}

enum outcome
stage_copies_work(struct journal *journal, struct stage_copies *self, struct report *report)
{
    bool is_pending = false, has_failure = false, has_copy = false;

    for (unsigned b = leader_first_standby(journal); b < journal->backup_count; b++) {
        struct copy *copy = copy_of(journal, self, b);

        is_pending |= is_throttled(journal, self, copy, b);
        if (!leader_awaits(journal, b))
            continue;
        ask(journal, self, copy, b);
        is_pending |= copy->state == ASKED || copy->state == LACKS_SPACE;
        has_failure |= copy->state == FAILED;
        has_copy |= copy->state == COPIED;
    }
    if (leader_is_alone(journal))
        return leader_refuse_alone(report);
    if (is_pending || leader_defers(journal))
        return RETRY;
    return has_failure ? decide_after_failure(journal, self, has_copy, report) : DONE;
}

void
stage_copies_take_result(struct journal *journal, struct stage_copies *self, unsigned b,
    const struct message_result *m)
{
    struct copy *copy = journal->conf->backups[b].is_standby ? copy_of(journal, self, b) : NULL;

    if (!copy || copy->state != ASKED)
        return;
    if (m->outcome == DONE) {
        copy->state = COPIED;
    } else if (m->cause == CAUSE_NO_SPACE && journal->conf->redirects && !copy->is_last_attempt) {
        copy->state = LACKS_SPACE;
        copy->due_ms = clock_ms() + ASK_AGAIN_MS;
    } else {
        copy->state = FAILED;
        report_set(&self->failure, REFUSED, m->cause, "the node '%s' cannot store the file: %.*s",
            journal->backups[b].name, VIEW(m->reason));
    }
}

void
stage_copies_drop(struct journal *self, uint64_t ticket)
{
    for (unsigned b = 0; b < self->backup_count; b++)
        if (self->conf->backups[b].is_standby && feed_of(self, b)->session.is_open)
            feed_post(self, b,
                (struct message){ .tag = COPY_STAGE,
                    .copy_stage = { .session = feed_of(self, b)->session.number,
                        .ticket = ticket } },
                NULL);
}
