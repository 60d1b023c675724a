/*
 * counters - the router's numbers for monitoring. The journal adds its own numbers.
 *
 *     client ──MEASURE──▶ router ──MEASURE──▶ journal ──PAGE_RESPONSE──▶ router ──PAGE──▶ client
 */

#include "actors/router/router_internal.h"

#include "base/clock.h"

static const char *const outcome_names[] = {
    [DONE] = "done",
    [RETRY] = "retry",
    [REFUSED] = "refused",
};

/*
 * Count an answer and its duration. A request that only waits can fail with the same cause as a
 * missed quorum, but changes nothing.
 */
void
counters_note(const struct request *r, const struct message *answer)
{
    const bool is_answer = answer->tag == ANSWER;

    r->router->answered[r->tag][is_answer ? answer->answer.outcome : DONE]++;
    durations_add(&r->router->answer_times[r->tag], clock_ns() - r->began_ns);
    if (is_answer && answer->answer.cause == CAUSE_QUORUM && !request_only_waits(r))
        r->router->quorum_missed++;
}

static uint64_t
count_uploads(const struct router *self)
{
    uint64_t count = 0;

    for (const struct request *r = self->requests; r; r = r->hh.next)
        if (r->upload.expects_data)
            count++;
    return count;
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
    counter_pack(&counters, "quorum_missed", "", "", self->quorum_missed);
    counter_pack(&counters, "clients", "", "", HASH_COUNT(self->sessions));
    counter_pack(&counters, "uploads", "", "", count_uploads(self));
    counter_pack(&counters, "configured_ns", "", "", self->conf->read_ns);
    for (unsigned tag = 0; tag < MESSAGE_TAGS; tag++)
        for (unsigned outcome = DONE; outcome <= REFUSED; outcome++)
            if (self->answered[tag][outcome] > 0)
                counter_pack(&counters, "requests", message_name((enum message_tag) tag),
                    outcome_names[outcome], self->answered[tag][outcome]);
    for (unsigned tag = 0; tag < MESSAGE_TAGS; tag++)
        if (self->answer_times[tag].count > 0)
            durations_pack(&self->answer_times[tag], "answer", message_name((enum message_tag) tag),
                &counters);
    body_copy(&body, (struct view){ counters.at, counters.length });
    bytes_free(&counters);
    send_journal(self, &(struct message){ .tag = MEASURE, .measure = { r->number } }, &body);
}
