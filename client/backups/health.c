#include "client/backups/health.h"

#include "base/health/assess.h"
#include "client/pages.h"

static enum page_step
on_verdict(void *context, const struct message *message, struct texts *texts)
{
    const struct message_health_item *m = &message->health_item;
    struct health *health = context;

    if (message->tag == ASSESSED) {
        health->backups = message->assessed.backups;
        health->pending = message->assessed.pending;
        return READ_ON;
    }
    if (message->tag != HEALTH_ITEM)
        return READ_MALFORMED;
    health_add(health,
        &(struct health_item){ m->is_problem, texts_add(texts, m->code),
            texts_add(texts, m->subject), texts_add(texts, m->text), texts_add(texts, m->example),
            texts_add(texts, m->remedy), NULL });
    return READ_ON;
}

enum knarr_outcome
health_fetch(struct knarr *session, uint64_t max_lag_ms, struct health *health,
    struct knarr_result *result)
{
    struct pages pages = { .session = session,
        .request = { .tag = ASSESS, .assess.max_lag_ms = max_lag_ms },
        .each = on_verdict,
        .context = health };

    *health = (struct health){ .count = 0 };
    if (pages_read(&pages, result) != KNARR_DONE)
        health_fini(health);
    return result->outcome;
}

/*
 * Report a cluster without a leader, or else a server that does not answer. A single standby also
 * says NOT_LEADER while another node leads.
 */
struct health
health_of_failure(const char *endpoint, const struct knarr_result *result)
{
    const bool has_asked_all_nodes = strchr(endpoint, ',') != NULL;

    if (strcmp(result->cause, cause_name(CAUSE_CONFIG)) == 0)
        return health_assess(&(struct health_facts){ .other_version = result->reason });
    if (has_asked_all_nodes && strcmp(result->cause, cause_name(CAUSE_NOT_LEADER)) == 0)
        return health_assess(&(struct health_facts){ .no_leader = result->reason });
    return health_assess(&(struct health_facts){ .no_answer = result->reason });
}

enum knarr_outcome
knarr_health(struct knarr *session, uint64_t max_lag_ms,
    bool (*found)(void *context, const struct knarr_health_item *), void *context,
    struct knarr_result *result)
{
    struct health health;
    bool goes_on = health_fetch(session, max_lag_ms, &health, result) == KNARR_DONE;

    for (size_t i = 0; i < health.count && goes_on; i++) {
        const struct health_item *item = &health.items[i];

        goes_on = found(context,
            &(struct knarr_health_item){ item->is_problem, item->code, item->subject, item->text,
                item->example, item->remedy });
    }
    health_fini(&health);
    return result->outcome;
}
