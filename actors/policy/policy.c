#include "actors/policy/policy.h"

#include "actors/policy/plan.h"
#include "actors/store/store.h"

#include <stdlib.h>

struct policy_state {
    struct host *host;
    const struct conf *conf;
};

static uint64_t
targets_of(const struct conf *conf, const struct message_commit *m)
{
    char *path = view_dup(m->path), *to = view_dup(m->to);
    const struct subject subject = { .kind = (enum change_kind)(m->kind & ~KIND_FLAGS),
        .path = path,
        .to = to,
        .size = m->size,
        .is_directory = m->inode != 0 };
    const uint64_t targets = plan_targets(conf, conf_receivers(conf), &subject);

    free(path);
    free(to);
    return subject.kind == STUB ? 0 : targets; /* the backups already have a stub's content */
}

/* --wait waits for every target. The configured count does not apply without a target. */
static uint64_t
acks_of(const struct conf *conf, const struct message_commit *m)
{
    if (m->waits)
        return (uint64_t) __builtin_popcountll(m->targets);
    if (m->acks != UINT64_MAX)
        return m->acks;
    return conf->sync_type == SYNC_SYNC && m->targets != 0 ? conf->write_ack_count : 0;
}

static void
on_commit(void *arg, struct envelope *envelope)
{
    struct message message = *envelope_message(envelope);
    struct message_commit *m = &message.commit;
    const struct policy_state *self = arg;

    m->targets = targets_of(self->conf, m);
    m->acks = acks_of(self->conf, m);
    if (m->timeout_ms == 0 && !m->waits)
        m->timeout_ms = self->conf->write_ack_timeout_ms;
    host_post(self->host, "encryption", &message, envelope_body(envelope));
}

static void
pass_on(void *arg, struct envelope *envelope)
{
    const struct policy_state *self = arg;

    host_post(self->host, "encryption", envelope_message(envelope), NULL);
}

/* This message shows the journal which COMMITs follow the old rules. */
static void
on_reconfigured(void *arg, struct envelope *envelope)
{
    struct policy_state *self = arg;

    self->conf = self->conf->next;
    pass_on(self, envelope);
}

static enum outcome
policy_open(void *arg, struct host *host, const void *conf, struct report *report)
{
    (void) report;
    *(struct policy_state *) arg = (struct policy_state){ host, conf };
    return DONE;
}

static void
policy_close(void *arg)
{
    (void) arg;
}

static const struct handler handlers[] = {
    { COMMIT, on_commit },
    { AWAIT, pass_on },
    { GIVE_UP, pass_on },
    { FINISH, pass_on },
    { RECONFIGURED, on_reconfigured },
};

const struct actor_kind policy_actor = {
    .name = "policy",
    .size = sizeof(struct policy_state),
    .open = policy_open,
    .close = policy_close,
    HANDLERS(handlers),
};
