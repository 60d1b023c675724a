#include "actors/policy/policy.h"

#include "actors/policy/explain.h"
#include "actors/policy/rules.h"
#include "transport/commit.h"

#include <stdlib.h>

struct policy_state {
    struct host *host;
    const struct conf *conf;
};

static uint64_t
targets_of(const struct conf *conf, const struct message_commit *m)
{
    char *path = view_dup(m->path), *to = view_dup(m->to);
    const struct subject subject = { .kind = (enum change_kind) m->kind,
        .path = path,
        .to = to,
        .size = m->size,
        .is_directory = m->is_directory };
    const uint64_t targets = rules_targets(conf, conf_receivers(conf), &subject);

    free(path);
    free(to);
    return subject.kind == RELEASE ? 0 : targets; /* the backups already have that content */
}

/* Return the number of backups to wait for. --wait waits for every target, also for a cache. */
static uint64_t
acks_of(const struct conf *conf, const struct message_commit *m)
{
    if (m->waits)
        return (uint64_t) __builtin_popcountll(m->targets);
    if (m->acks != UINT64_MAX)
        return m->acks;
    return rules_quorum(conf, m->targets);
}

static bool
needs_recall(const struct conf *conf, const struct message_commit *m)
{
    char *path = view_dup(m->path), *to = view_dup(m->to);
    const struct renamed_file file = { .path = path,
        .to = to,
        .size = m->size,
        .is_released = m->content_id != 0,
        .is_unverified = m->stage.length > 0 && !m->is_verified };
    const bool is_needed = rules_rename_needs_recall(conf, &file);

    free(path);
    free(to);
    return is_needed;
}

static void
on_commit(void *arg, struct envelope *envelope)
{
    struct message message = *envelope_message(envelope);
    struct message_commit *m = &message.commit;
    const struct policy_state *self = arg;

    if (m->kind == RENAME && needs_recall(self->conf, m)) {
        host_post(self->host, "journal",
            &(struct message){ .tag = RECALL,
                .recall = { m->request, m->path, .rewrite = !m->content_id,
                    .damaged = !m->content_id } },
            NULL);
        return;
    }
    m->targets = targets_of(self->conf, m);
    m->acks = acks_of(self->conf, m);
    m->timeout_ms = conf_wait_timeout_ms(self->conf, m->timeout_ms, m->waits);
    host_post(self->host, "encryption", &message, envelope_body(envelope));
}

static void
on_evaluate(void *arg, struct envelope *envelope)
{
    const struct message_evaluate *m = &envelope_message(envelope)->evaluate;
    const struct policy_state *self = arg;
    struct bytes page = { NULL, 0, 0 };
    struct body body;

    explain_path(self->conf, m, &page);
    body_take(&body, &page);
    host_post(self->host, "router",
        &(struct message){ .tag = PAGE_RESPONSE,
            .page_response = { .request = m->request, .count = 1 + self->conf->backup_count } },
        &body);
}

static void
pass_on(void *arg, struct envelope *envelope)
{
    const struct policy_state *self = arg;

    host_post(self->host, "encryption", envelope_message(envelope), NULL);
}

/*
 * Change to the next configuration. This message shows the journal which COMMITs follow the old
 * rules.
 */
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
    { EVALUATE, on_evaluate },
    { AWAIT, pass_on },
    { CANCEL, pass_on },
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
