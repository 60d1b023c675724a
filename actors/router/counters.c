/*
 * counters - the router's numbers for monitoring. The journal adds its own numbers (survey.c).
 *
 *     client ──MEASURE──▶ router ──GATHER──▶ journal ──SURVEYED──▶ router ──PAGE──▶ client
 */

#include "actors/router/router_internal.h"

#include "base/bytes.h"

static const char *const outcome_names[] = {
    [DONE] = "done",
    [RETRY] = "retry",
    [REFUSED] = "refused",
};

/* A WAIT_SYNC that times out has the same cause as a missed quorum, but changes nothing. */
void
counters_note(const struct request *r, const struct message *answer)
{
    const bool is_answer = answer->tag == ANSWER;

    r->router->answered[r->tag][is_answer ? answer->answer.outcome : DONE]++;
    if (is_answer && answer->answer.cause == CAUSE_QUORUM && r->tag != WAIT_SYNC)
        r->router->quorum_missed++;
}

static void
add(struct bytes *into, const char *name, const char *subject, const char *outcome, uint64_t value)
{
    const struct message counter = {
        .tag = COUNTER,
        .counter = { view_of(name), view_of(subject), view_of(outcome), value },
    };
    char packed[128];

    bytes_add(into, (struct view){ packed, message_pack(&counter, packed, sizeof packed) });
}

void
on_measure(void *arg, struct envelope *envelope)
{
    struct router *self = arg;
    const struct request *r = request_new(self, envelope, envelope_message(envelope)->measure.id);
    struct bytes counters = { NULL, 0, 0 };
    struct body body;

    if (!r)
        return;
    add(&counters, "quorum_missed", "", "", self->quorum_missed);
    add(&counters, "clients", "", "", HASH_COUNT(self->sessions));
    for (unsigned tag = 0; tag < MESSAGE_TAGS; tag++)
        for (unsigned outcome = DONE; outcome <= REFUSED; outcome++)
            if (self->answered[tag][outcome] > 0)
                add(&counters, "requests", message_name((enum message_tag) tag),
                    outcome_names[outcome], self->answered[tag][outcome]);
    body_copy(&body, (struct view){ counters.at, counters.length });
    bytes_free(&counters);
    tell_journal(self, &(struct message){ .tag = GATHER, .gather = { r->number } }, &body);
}
