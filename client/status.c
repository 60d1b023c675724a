/*
 * The state of the backups: sources of reads, a LAG for each backup, then the state of each path.
 */

#include "client/pages.h"

struct observer {
    bool (*tally)(void *context, const struct knarr_tally *);
    bool (*lag)(void *context, const struct knarr_lag *);
    bool (*target)(void *context, const struct knarr_target *);
    void *context;
};

static bool
tell_tally(const struct observer *observer, const struct message_tally *m)
{
    const struct knarr_tally tally = {
        .cache = m->cache,
        .backup = m->backup,
        .primary = m->primary,
        .redirect = m->redirect,
        .misses = m->misses,
    };

    return !observer->tally || observer->tally(observer->context, &tally);
}

static bool
tell_lag(const struct observer *observer, const struct message_lag *m)
{
    struct texts texts = { .count = 0 };
    struct knarr_lag lag = {
        .backup = texts_add(&texts, m->backup),
        .kind = texts_add(&texts, m->kind),
        .state = texts_add(&texts, m->state),
        .oldest_uri = texts_add(&texts, m->oldest_uri),
        .reason = texts_add(&texts, m->reason),
        .pending = m->pending,
        .pending_bytes = m->pending_bytes,
        .lag_ms = m->lag_ms,
        .quarantined = m->quarantined,
        .dead = m->dead,
        .applied = m->applied,
        .superseded = m->superseded,
        .failures = m->failures,
        .probe_ms = m->probe_ms,
        .excluded = m->excluded,
        .promised = m->promised,
        .read_hits = m->read_hits,
        .read_misses = m->read_misses,
        .read_failures = m->read_failures,
        .read_stale = m->read_stale,
        .read_rested = m->read_rested,
        .older = m->older,
        .held = m->held,
        .missing = m->missing,
        .left_out = m->left_out,
    };
    bool is_wanted = !observer->lag || observer->lag(observer->context, &lag);

    texts_free(&texts);
    return is_wanted;
}

static bool
tell_target(const struct observer *observer, const struct message_target *m)
{
    struct texts texts = { .count = 0 };
    struct knarr_target target = {
        .uri = texts_add(&texts, m->uri),
        .path = texts_add(&texts, m->path),
        .op = texts_add(&texts, m->op),
        .backup = texts_add(&texts, m->backup),
        .reason = texts_add(&texts, m->reason),
        .excluded = texts_add(&texts, m->excluded),
        .latest_seq = m->latest_seq,
        .size = m->size,
        .acked_seq = m->acked_seq,
        .failures = m->failures,
        .quarantined = m->quarantined,
        .in_sync = m->in_sync,
    };
    bool is_wanted = !observer->target || observer->target(observer->context, &target);

    texts_free(&texts);
    return is_wanted;
}

static enum reading
on_status(void *context, const struct message *message)
{
    bool is_wanted;

    if (message->tag == TALLY)
        is_wanted = tell_tally(context, &message->tally);
    else if (message->tag == LAG)
        is_wanted = tell_lag(context, &message->lag);
    else if (message->tag == TARGET)
        is_wanted = tell_target(context, &message->target);
    else
        return READ_GARBLED;
    return is_wanted ? READ_ON : READ_NO_MORE;
}

enum knarr_outcome
knarr_status(struct knarr *session, const char *uri,
    bool (*tally)(void *context, const struct knarr_tally *),
    bool (*lag)(void *context, const struct knarr_lag *),
    bool (*target)(void *context, const struct knarr_target *), void *context,
    struct knarr_result *result)
{
    struct observer observer = { tally, lag, target, context };
    struct pages pages = {
        .session = session,
        .request = {
            .tag = STATUS,
            .status = { .uri = view_of(uri ? uri : ""), .limit = PAGE_ENTRIES },
        },
        .id = &pages.request.status.id,
        .after = &pages.request.status.after,
        .each = on_status,
        .context = &observer,
    };

    return pages_read(&pages, result);
}

struct counting {
    bool (*found)(void *context, const struct knarr_counter *);
    void *context;
};

static enum reading
on_counter(void *context, const struct message *message)
{
    const struct counting *counting = context;
    struct texts texts = { .count = 0 };
    struct knarr_counter counter;
    bool is_wanted;

    if (message->tag != COUNTER)
        return READ_GARBLED;
    counter.name = texts_add(&texts, message->counter.name);
    counter.subject = texts_add(&texts, message->counter.subject);
    counter.outcome = texts_add(&texts, message->counter.outcome);
    counter.value = message->counter.value;
    is_wanted = counting->found(counting->context, &counter);
    texts_free(&texts);
    return is_wanted ? READ_ON : READ_NO_MORE;
}

enum knarr_outcome
knarr_counters(struct knarr *session, bool (*found)(void *context, const struct knarr_counter *),
    void *context, struct knarr_result *result)
{
    struct counting counting = { found, context };
    struct pages pages = {
        .session = session,
        .request = { .tag = MEASURE },
        .id = &pages.request.measure.id,
        .each = on_counter,
        .context = &counting,
    };

    return pages_read(&pages, result);
}

enum knarr_outcome
knarr_extras(struct knarr *session, const char *backup,
    bool (*found)(void *context, const struct knarr_target *), void *context,
    struct knarr_result *result)
{
    struct observer observer = { .target = found, .context = context };
    struct pages pages = {
        .session = session,
        .request = {
            .tag = EXTRAS,
            .extras = { .backup = view_of(backup), .limit = PAGE_ENTRIES },
        },
        .id = &pages.request.extras.id,
        .after = &pages.request.extras.after,
        .each = on_status,
        .context = &observer,
    };

    return pages_read(&pages, result);
}
