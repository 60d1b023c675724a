/*
 * facts - collects the facts of the server, and answers with the verdict.
 *
 *     ASSESS ──▶ a test write, if a write has failed ──▶ the facts ──▶ health_assess() ──▶ PAGE_RESPONSE
 */

#include "actors/journal/health/health_internal.h"

#include "actors/encryption/kit.h"
#include "actors/journal/cluster/node.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/leader.h"
#include "actors/journal/feed/regions.h"
#include "actors/journal/feed/state.h"
#include "actors/journal/primary/primary.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/unverified.h"
#include "actors/journal/scans/scans.h"
#include "actors/policy/rules.h"
#include "base/clock.h"
#include "base/memory.h"
#include "conf/text/secrets.h"

#include <stdlib.h>
#include <utlist.h>

enum {
    PROBE_MS = 2000,        /* then the last failure counts; a check has 5 s */
    PAGE_BYTES = 512 << 10, /* the least urgent items are left out */
};

struct assessment {
    struct assessment *next;
    struct message_assess request;
    uint64_t deadline_ms;
};

/* The facts, and the memory to which the facts point. */
struct collection {
    struct health_facts facts;
    struct backup_facts backups[BACKUPS_MAX];
    struct report reasons[BACKUPS_MAX], absences[BACKUPS_MAX];
    struct place_facts places[1 + BACKUPS_MAX];
    struct folder_facts folders[FOLDERS_MAX];
    char unwatched_uri[URI_BYTES_MAX + 1], *unwatched_copies;
    struct unreachable unreachable;
    const char *silent_etcd[ETCD_WATCHED_MAX];
    struct node_health nodes[NODES_MAX];
    struct report differences[NODES_MAX];
    char excluded[URI_BYTES_MAX + 1], unguarded[URI_BYTES_MAX + 1], left_out[URI_BYTES_MAX + 1];
};

/* ---- collecting ---------------------------------------------------------------------------- */

static void
collect_backup(struct journal *self, unsigned b, struct collection *all)
{
    const struct backlog *backlog = feed_backlog(self, b);
    const struct feed_session *session = &feed_of(self, b)->session;
    struct backup_facts *backup = &all->backups[b];

    backup->state = status_state(self, b, backlog, &all->reasons[b]);
    backup->reason = all->reasons[b].text;
    if (backup->state == STATE_AWAY)
        backup->absence = away_describe(self, b, &all->absences[b]);
    backup->pending = backlog->rows;
    backup->lag_ms = status_own_lag_ms(self, b, backlog);
    backup->stuck = backlog->quarantined + backlog->refused;
    backup->unprotected =
        (struct file_facts){ backlog->unprotected.count, backlog->unprotected.example };
    backup->moved = (struct file_facts){ backlog->moved.count, backlog->moved.example };
    backup->blocks_writes = backlog->blocks_writes;
    backup->refuses_name = backlog->refuses_name;
    backup->is_paused = limits_is_paused(self, b);
    backup->is_of_cluster = limits_is_paused_for_cluster(self, b);
    backup->awaits_end_of_alarm = limits_awaits_end_of_alarm(self, b);
    backup->is_promoted = feed_is_promoted(self, b);
    backup->is_incomplete = feed_is_filling(self, b) || leader_lacks(self, b);
    backup->awaits_comparison =
        feed_is_filling(self, b) && journal_awaits_comparison(self->catalog, self->backups[b].name);
    backup->is_ahead = leader_is_behind(self, b);
    backup->shares_disk = session->is_open && session->shares_disk;
    all->facts.has_encryption |= self->conf->backups[b].is_encrypted;
    backup->is_exposed =
        session->is_open && session->is_public && !self->conf->backups[b].is_encrypted;
    backup->shortened_ns = feed_of(self, b)->versions.shortened_ns;
    backup->is_in_cloud_mount = session->is_open && session->is_in_cloud_mount;
    region_add_facts(self, b, backup);
}

static struct place_facts
collect_place(struct journal *self, unsigned place)
{
    const struct feed *feed = place > 0 ? feed_of(self, place - 1) : NULL;
    const struct lifecycle *rules = feed ? &feed->lifecycle : primary_lifecycle(self);
    struct place_facts facts = findings_facts(self, place, scan_delay_of(self, place));

    facts.expiry = rules->expiry;
    facts.archiving = rules->archiving;
    facts.unknown_rule = rules->unknown;
    facts.manifest_refusal = feed ? feed->refusal.text : "";
    return facts;
}

static void
collect_files(struct journal *self, struct collection *all)
{
    struct health_facts *facts = &all->facts;
    unsigned b;

    facts->has_unlisted_directories = journal_has_unlisted_directories(self->catalog);
    facts->is_unverified = unverified_awaits_scan(self);
    facts->has_unknown_redirects = self->has_unknown_maps;
    if (redirected_find_unreachable(self, &all->unreachable)) {
        facts->unreachable.example = all->unreachable.uri;
        facts->unreachable.backups = all->unreachable.backups;
    }
    if (coverage_find_excluded(self, all->excluded))
        facts->excluded = all->excluded;
    if (coverage_find_unguarded(self, all->unguarded))
        facts->unguarded = all->unguarded;
    if (coverage_find_left_out(self, all->left_out, &b))
        all->backups[b].left_out = all->left_out;
    facts->places = all->places;
    facts->place_count = 1 + self->backup_count;
    for (unsigned place = 0; place < facts->place_count; place++)
        all->places[place] = collect_place(self, place);
    facts->folders = all->folders;
    facts->folder_count = folders_facts(self, all->folders);
    facts->unwatched_alarm = folders_find_unwatched_alarm(self, all->unwatched_uri);
    facts->unwatched_copies = all->unwatched_copies = folders_list_unwatched(self);
    if (self->privacy_marks.length > 0 && self->conf->secrets.length > 0 &&
        secrets_have_readers(self->conf))
        facts->secrets = self->conf->secrets.at;
    snapshots_add_facts(self, facts);
}

static void
collect_cluster(struct journal *self, struct collection *all)
{
    const struct conf_cluster *cluster = &self->conf->cluster;
    char *const *members = cluster->etcd;

    all->facts.leader = cluster->nodes[cluster->own].name;
    all->facts.nodes = all->nodes;
    all->facts.node_count = cluster->node_count;
    for (unsigned node = 0; node < cluster->node_count; node++)
        all->nodes[node] = node_assess(self, node, &all->differences[node]);
    all->facts.is_leader_alone = leader_is_alone(self);
    all->facts.is_first_leader = leader_is_first(self->leader);
    all->facts.silent_etcd = all->silent_etcd;
    for (unsigned i = 0; i < ETCD_WATCHED_MAX && members[i]; i++)
        if (self->health->silent_etcd >> i & 1)
            all->silent_etcd[all->facts.silent_etcd_count++] = members[i];
}

static struct health
assess(struct journal *self, uint64_t max_lag_ms)
{
    struct collection *all = memory_new(sizeof *all);
    struct health health;

    all->facts = rules_health_facts(self->conf, all->backups);
    if (max_lag_ms > 0)
        all->facts.max_lag_ms = max_lag_ms;
    all->facts.only_key = kit_lacks_key_copy(self->conf) ? self->conf->key_file : NULL;
    all->facts.services = node_own_services(self);
    writable_add_facts(self, &all->facts);
    for (unsigned b = 0; b < self->backup_count; b++)
        collect_backup(self, b, all);
    collect_files(self, all);
    if (self->leader)
        collect_cluster(self, all);
    health = health_assess(&all->facts);
    free(all->facts.uploads.account);
    free(all->unwatched_copies);
    free(all);
    return health;
}

/* ---- messages ------------------------------------------------------------------------------ */

static void
send_verdict(struct journal *self, const struct message_assess *request)
{
    struct health health = assess(self, request->max_lag_ms);
    struct message_page_response page = { .request = request->id, .count = 1 };
    struct bytes packed = { NULL, 0, 0 };
    struct body body;

    message_append(
        &(struct message){ .tag = ASSESSED, .assessed = { health.backups, health.pending } },
        &packed);
    for (size_t i = 0; i < health.count && packed.length < PAGE_BYTES; i++, page.count++) {
        const struct health_item *item = &health.items[i];

        message_append(
            &(struct message){ .tag = HEALTH_ITEM,
                .health_item = { item->is_problem, view_of(item->code), view_of(item->subject),
                    view_of(item->text), view_of(item->example), view_of(item->remedy) } },
            &packed);
    }
    health_fini(&health);
    body_take(&body, &packed);
    host_post(self->host, "router",
        &(struct message){ .tag = PAGE_RESPONSE, .page_response = page }, &body);
}

static void
drop_oldest(struct journal *self)
{
    struct assessment *oldest = self->health->waiting;

    self->health->waiting = oldest->next;
    free(oldest);
}

void
on_assess(void *arg, struct envelope *envelope)
{
    struct assessment *assessment = memory_new(sizeof *assessment);
    struct journal *self = arg;

    assessment->request = envelope_message(envelope)->assess;
    assessment->deadline_ms = clock_ms() + PROBE_MS;
    LL_APPEND(self->health->waiting, assessment);
    primary_probe(self);
}

uint64_t
assessments_answer(struct journal *self)
{
    for (; self->health->waiting; drop_oldest(self)) {
        const struct assessment *oldest = self->health->waiting;

        if (primary_failure(self)->is_probing && clock_ms() < oldest->deadline_ms)
            return oldest->deadline_ms;
        send_verdict(self, &oldest->request);
    }
    return UINT64_MAX;
}

void
assessments_free(struct journal *self)
{
    while (self->health->waiting)
        drop_oldest(self);
}

void
on_etcd_state(void *arg, struct envelope *envelope)
{
    struct journal *self = arg;

    self->health->silent_etcd = envelope_message(envelope)->etcd_state.silent;
}
