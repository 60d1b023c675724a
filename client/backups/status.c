/*
 * status - the requests of operators whose answers come in pages.
 */

#include "client/backups/operate.h"
#include "client/pages.h"

#include <stdio.h>

struct observer {
    bool (*primary_status)(void *context, const struct knarr_primary_status *);
    bool (*lag)(void *context, const struct knarr_backup_status *);
    bool (*target)(void *context, const struct knarr_path_status *);
    void *context;
};

static bool
deliver_primary_status(const struct observer *observer, const struct message_primary_status *m)
{
    const struct knarr_primary_status primary_status = {
        .cache = m->cache,
        .backup = m->backup,
        .primary = m->primary,
        .redirect = m->redirect,
        .misses = m->misses,
        .set_aside = m->set_aside,
        .faults = m->faults,
        .scanned_s = m->scanned_s,
    };

    return !observer->primary_status ||
        observer->primary_status(observer->context, &primary_status);
}

static bool
deliver_lag(const struct observer *observer, const struct message_lag *m, struct texts *texts)
{
    struct knarr_backup_status lag = {
        .backup = texts_add(texts, m->backup),
        .kind = texts_add(texts, m->kind),
        .state = texts_add(texts, m->state),
        .oldest_uri = texts_add(texts, m->oldest_uri),
        .reason = texts_add(texts, m->reason),
        .pending = m->pending,
        .pending_bytes = m->pending_bytes,
        .lag_ms = m->lag_ms,
        .quarantined = m->quarantined,
        .refused = m->refused,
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
        .unknown = m->unknown,
        .set_aside = m->set_aside,
        .faults = m->faults,
        .scanned_s = m->scanned_s,
        .missing = m->missing,
        .left_out = m->left_out,
        .recovery_point_ms = m->recovery_point_ms,
        .address = texts_add(texts, m->address),
        .keep_days = m->keep_days,
        .set_keep_days = m->set_keep_days,
        .keep_months = m->keep_months,
        .set_keep_months = m->set_keep_months,
        .is_retention_known = m->is_retention_known,
        .versions_bytes = m->versions_bytes,
        .has_excludes = m->has_excludes,
        .is_paused = m->is_paused,
        .gap = texts_add(texts, m->gap),
        .served = texts_add(texts, m->served),
        .region_trouble = texts_add(texts, m->region_trouble),
        .local_reads = m->local_reads,
        .passed_reads = m->passed_reads,
        .region_seq = m->region_seq,
        .serves_until_s = m->serves_until_s,
        .may_serve_others = m->may_serve_others,
    };
    struct view rest = m->largest;
    struct message sum;

    while (lag.largest_count < sizeof lag.largest / sizeof *lag.largest && rest.length > 0 &&
        message_next(&rest, &sum) && sum.tag == VERSION_SUM)
        lag.largest[lag.largest_count++] =
            (struct knarr_version_sum){ texts_add(texts, sum.version_sum.name),
                sum.version_sum.bytes };
    return !observer->lag || observer->lag(observer->context, &lag);
}

static bool
deliver_target(const struct observer *observer, const struct message_target *m, struct texts *texts)
{
    struct knarr_path_status target = {
        .uri = texts_add(texts, m->uri),
        .path = texts_add(texts, m->path),
        .op = texts_add(texts, m->op),
        .backup = texts_add(texts, m->backup),
        .reason = texts_add(texts, m->reason),
        .excluded = texts_add(texts, m->excluded),
        .latest_seq = m->latest_seq,
        .size = m->size,
        .acked_seq = m->acked_seq,
        .failures = m->failures,
        .quarantined = m->quarantined,
        .in_sync = m->in_sync,
    };

    return !observer->target || observer->target(observer->context, &target);
}

static enum page_step
on_status(void *context, const struct message *message, struct texts *texts)
{
    if (message->tag == PRIMARY_STATUS)
        return read_on_if(deliver_primary_status(context, &message->primary_status));
    if (message->tag == LAG)
        return read_on_if(deliver_lag(context, &message->lag, texts));
    if (message->tag == TARGET)
        return read_on_if(deliver_target(context, &message->target, texts));
    return READ_MALFORMED;
}

enum knarr_outcome
knarr_status(struct knarr *session, const char *uri,
    bool (*primary_status)(void *context, const struct knarr_primary_status *),
    bool (*lag)(void *context, const struct knarr_backup_status *),
    bool (*target)(void *context, const struct knarr_path_status *), void *context,
    struct knarr_result *result)
{
    struct observer observer = { primary_status, lag, target, context };
    struct pages pages = {
        .session = session,
        .request = {
            .tag = STATUS,
            .status = { .uri = view_of(uri ? uri : ""), .limit = PAGE_ENTRIES },
        },
        .after = &pages.request.status.after,
        .each = on_status,
        .context = &observer,
    };

    return pages_read(&pages, result);
}

struct counter_observer {
    bool (*found)(void *context, const struct knarr_counter *);
    void *context;
};

static enum page_step
on_counter(void *context, const struct message *message, struct texts *texts)
{
    const struct counter_observer *counter_observer = context;
    struct knarr_counter counter;

    if (message->tag != COUNTER)
        return READ_MALFORMED;
    counter.name = texts_add(texts, message->counter.name);
    counter.subject = texts_add(texts, message->counter.subject);
    counter.label = texts_add(texts, message->counter.label);
    counter.value = message->counter.value;
    return read_on_if(counter_observer->found(counter_observer->context, &counter));
}

enum knarr_outcome
knarr_counters(struct knarr *session, bool (*found)(void *context, const struct knarr_counter *),
    void *context, struct knarr_result *result)
{
    struct counter_observer counter_observer = { found, context };
    struct pages pages = {
        .session = session,
        .request = { .tag = MEASURE },
        .each = on_counter,
        .context = &counter_observer,
    };

    return pages_read(&pages, result);
}

struct finding_observer {
    bool (*found)(void *context, const struct knarr_finding *);
    void *context;
};

static enum page_step
on_finding(void *context, const struct message *message, struct texts *texts)
{
    const struct message_finding *m = &message->finding;
    const struct finding_observer *finding_observer = context;

    if (message->tag != FINDING)
        return READ_MALFORMED;
    return read_on_if(finding_observer->found(finding_observer->context,
        &(struct knarr_finding){ texts_add(texts, m->kind), texts_add(texts, m->path),
            texts_add(texts, m->uri), m->size, m->since_ns, m->is_fault,
            texts_add(texts, m->code) }));
}

enum knarr_outcome
knarr_findings(struct knarr *session, const char *place,
    bool (*found)(void *context, const struct knarr_finding *), void *context,
    struct knarr_result *result)
{
    struct finding_observer finding_observer = { found, context };
    struct pages pages = { .session = session,
        .request = { .tag = FINDINGS, .findings.place = view_of(place) },
        .after = &pages.request.findings.after,
        .each = on_finding,
        .context = &finding_observer };

    return pages_read(&pages, result);
}

/* ---- explain --------------------------------------------------------------------------------- */

/* The policies for a path: an EXPLAINED, then an EXPLAINED_BACKUP for each backup. */

struct explainer {
    bool (*explained)(void *context, const struct knarr_explained *);
    bool (*explained_backup)(void *context, const struct knarr_explained_backup *);
    void *context;
};

static bool
deliver_explained(const struct explainer *explainer, const struct message_explained *m,
    struct texts *texts)
{
    struct knarr_explained explained = {
        .uri = texts_add(texts, m->uri),
        .path = texts_add(texts, m->path),
        .read = texts_add(texts, m->read),
        .redirect = texts_add(texts, m->redirect),
        .exists = m->exists,
        .is_directory = m->is_directory,
        .size = m->size,
        .required = m->required,
        .timeout_ms = m->timeout_ms,
    };

    return explainer->explained(explainer->context, &explained);
}

static bool
deliver_explained_backup(const struct explainer *explainer,
    const struct message_explained_backup *m, struct texts *texts)
{
    struct knarr_explained_backup explained_backup = {
        .backup = texts_add(texts, m->backup),
        .rule = texts_add(texts, m->rule),
        .gets = m->gets,
    };

    return explainer->explained_backup(explainer->context, &explained_backup);
}

static enum page_step
on_explanation(void *context, const struct message *message, struct texts *texts)
{
    if (message->tag == EXPLAINED)
        return read_on_if(deliver_explained(context, &message->explained, texts));
    if (message->tag == EXPLAINED_BACKUP)
        return read_on_if(deliver_explained_backup(context, &message->explained_backup, texts));
    return READ_MALFORMED;
}

enum knarr_outcome
knarr_explain(struct knarr *session, const char *uri, uint64_t size,
    bool (*explained)(void *context, const struct knarr_explained *),
    bool (*explained_backup)(void *context, const struct knarr_explained_backup *), void *context,
    struct knarr_result *result)
{
    struct explainer explainer = { explained, explained_backup, context };
    struct pages pages = {
        .session = session,
        .request = {
            .tag = EXPLAIN,
            .explain = { .uri = view_of(uri), .size = size },
        },
        .each = on_explanation,
        .context = &explainer,
    };

    return pages_read(&pages, result);
}

/* ---- reload ---------------------------------------------------------------------------------- */

struct reload_observer {
    bool (*found)(void *context, const struct knarr_reload_item *);
    void *context;
};

static enum page_step
on_reload_item(void *context, const struct message *message, struct texts *texts)
{
    const struct message_reload_item *m = &message->reload_item;
    const struct reload_observer *reload_observer = context;
    struct knarr_reload_item reload_item;

    if (message->tag != RELOAD_ITEM)
        return READ_MALFORMED;
    reload_item = (struct knarr_reload_item){
        .what = texts_add(texts, m->what),
        .path = texts_add(texts, m->path),
        .from = texts_add(texts, m->from),
        .to = texts_add(texts, m->to),
        .text = texts_add(texts, m->text),
    };
    return read_on_if(
        !reload_observer->found || reload_observer->found(reload_observer->context, &reload_item));
}

enum knarr_outcome
operate_reload(struct knarr *session, enum reload_mode mode,
    bool (*found)(void *context, const struct knarr_reload_item *), void *context,
    struct knarr_result *result)
{
    struct reload_observer reload_observer = { found, context };
    struct pages pages = {
        .session = session,
        .request = { .tag = RELOAD,
            .reload = { .keeps_coverage = mode == RELOAD_KEEPS_COVERAGE,
                .restarts = mode == RELOAD_RESTARTS } },
        .each = on_reload_item,
        .context = &reload_observer,
    };

    return pages_read(&pages, result);
}

enum knarr_outcome
knarr_reload(struct knarr *session, bool (*found)(void *context, const struct knarr_reload_item *),
    void *context, struct knarr_result *result)
{
    return operate_reload(session, RELOAD_PLAIN, found, context, result);
}

enum knarr_outcome
knarr_accept(struct knarr *session, const char *backup, bool forced, struct knarr_result *result)
{
    struct reload_observer reload_observer = { NULL, NULL };
    struct pages pages = {
        .session = session,
        .request = { .tag = ACCEPT, .accept = { .backup = view_of(backup), .forced = forced } },
        .each = on_reload_item,
        .context = &reload_observer,
    };

    return pages_read(&pages, result);
}

struct drill_observer {
    bool (*show)(void *context, const char *json);
    void *context;
};

static enum page_step
on_drilled(void *context, const struct message *message, struct texts *texts)
{
    const struct drill_observer *drill_observer = context;

    if (message->tag != DRILLED)
        return READ_MALFORMED;
    return read_on_if(
        drill_observer->show(drill_observer->context, texts_add(texts, message->drilled.json)));
}

enum knarr_outcome
knarr_drill(struct knarr *session, const char *backup, bool all, uint64_t key_id,
    bool (*show)(void *context, const char *json), void *context, struct knarr_result *result)
{
    struct drill_observer drill_observer = { show, context };
    struct pages pages = {
        .session = session,
        .request = { .tag = DRILL,
            .drill = { .all = all, .backup = view_of(backup ? backup : ""), .key = key_id } },
        .each = on_drilled,
        .context = &drill_observer,
    };

    pages.after = &pages.request.drill.after;
    return pages_read(&pages, result);
}
