#include "actors/journal/feed/feed_internal.h"

#include "actors/journal/core/numbers.h"
#include "backends/place/marker.h"
#include "backends/place/ownership.h"
#include "base/clock.h"
#include "base/log.h"
#include "conf/served.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { FAILURE_LOG_MS = 1000, FAILURE_LOG_MAX_MS = 64000 }; /* between lines about a backup */

const struct feed *
feed_of(const struct journal *self, unsigned b)
{
    assert(b < self->backup_count);
    return &self->feeds->at[b];
}

uint64_t
feeds_with_versions(const struct journal *self)
{
    uint64_t set = 0;

    for (unsigned b = 0; b < self->backup_count; b++) {
        const struct conf_backend *backup = &self->conf->backups[b];
        const struct version_usage *versions = &feed_of(self, b)->versions;

        if (backup->keep_days > 0 || versions->keep_days > 0 ||
            (backup_has_worker(backup) && !versions->is_known))
            set |= UINT64_C(1) << b;
    }
    return set;
}

void
feed_post(struct journal *self, unsigned backup, struct message message, struct body *take)
{
    char name[MAILBOX_NAME_BYTES];

    if (message.tag == RETRY_NOW && message.retry_now.path.length > 0 &&
        narrow_hides(self->conf, &self->conf->backups[backup], message.retry_now.path))
        return;
    message.assign.backup = self->conf->backups[backup].serial; /* the same field in all messages */
    if (!leader_holds_back(self, backup, &message, take))
        host_post(self->host, backup_mailbox(&self->conf->backups[backup], name), &message, take);
}

bool
feed_find(const struct journal *self, uint64_t serial, uint64_t session, unsigned *backup)
{
    *backup = conf_index_of(self->conf, serial);
    return *backup < self->backup_count && self->feeds->at[*backup].assignment > 0 &&
        session >> SESSION_BITS == self->feeds->at[*backup].assignment >> SESSION_BITS;
}

bool
feed_is_promoted(const struct journal *self, unsigned b)
{
    return self->marker && self->feeds->at[b].record.promoted_s > self->marker->promoted_s;
}

enum outcome
feeds_check_promoted(struct journal *self, struct report *report)
{
    for (unsigned b = 0; b < self->backup_count; b++)
        if (feed_is_promoted(self, b))
            return ownership_refuse_replaced(self->backups[b].name, report);
    return DONE;
}

/* Each session may find another disk mounted. `backup accept` needs to know where the last one was. */
void
feed_examine_disk(struct journal *self, unsigned b, const struct message_follow *m)
{
    const struct conf *conf = self->conf;
    struct feed_session *session = &self->feeds->at[b].session;
    struct resolved_path primary = { .name = NULL }, backup;
    char id[PLACE_ID_BYTES];

    session->is_public = m->is_public;
    if (!conf->backups[b].resolved.name)
        return;
    if (conf->primary.resolved.name)
        resolved_path_init(&primary, conf->primary.resolved.name, conf->workspace);
    resolved_path_init(&backup, conf->backups[b].resolved.name, conf->workspace);
    session->shares_disk = resolved_path_shares_disk(&primary, &backup);
    session->is_in_cloud_mount = backup.is_in_cloud_mount;
    snprintf(id, sizeof id, "%.*s", VIEW(m->place));
    if (journal_has_shared_disk(self->catalog, id) != session->shares_disk) {
        journal_note_shared_disk(self->catalog, id, session->shares_disk);
        journal_commit_soon(self);
    }
    resolved_path_fini(&primary);
    resolved_path_fini(&backup);
}

/* ---- the log --------------------------------------------------------------------------------- */

/*
 * Log a failure, with growing pauses between the lines. A backup in trouble fails thousands of
 * times, and for days. So the lines become rare.
 */
void
feed_log_failure(struct journal *self, unsigned b, enum outcome outcome, struct view why)
{
    struct feed *feed = &self->feeds->at[b];
    const uint64_t now = clock_ms();
    char *reason;

    feed->log.unlogged++;
    if (now < feed->log.quiet_until_ms)
        return;
    reason = view_dup(why);
    LOG(WARN, "apply_failed", "backup=%s outcome=%s times=%" PRIu64 " reason=%s",
        self->backups[b].name, outcome_name(outcome), feed->log.unlogged, log_quote(reason));
    free(reason);
    feed->log.unlogged = 0;
    if (now > feed->log.quiet_until_ms + FAILURE_LOG_MAX_MS)
        feed->log.quiet_ms = FAILURE_LOG_MS;
    else if (feed->log.quiet_ms < FAILURE_LOG_MAX_MS)
        feed->log.quiet_ms = feed->log.quiet_ms ? 2 * feed->log.quiet_ms : FAILURE_LOG_MS;
    feed->log.quiet_until_ms = now + feed->log.quiet_ms;
}

/* Log an outage in two lines: at its start, and when the backup has caught up. */
void
feed_log_state(struct journal *self, unsigned b)
{
    struct feed *feed = &self->feeds->at[b];

    if (feed->down.text[0] && feed->log.down_ms == 0) {
        LOG(WARN, "backup_down", "backup=%s reason=%s", self->backups[b].name,
            log_quote(feed->down.text));
        feed->log.down_ms = clock_ms();
        feed->log.applied = feed->counts.applied;
    }
    if (feed->down.text[0] || !feed->session.is_open) {
        feed->log.up_position = catalog_head(self->catalog);
    } else if (feed->log.down_ms > 0 && feed->record.complete >= feed->log.up_position) {
        LOG(INFO, "backup_up", "backup=%s after=%" PRIu64 "s caught_up=%" PRIu64,
            self->backups[b].name, (clock_ms() - feed->log.down_ms) / 1000,
            feed->counts.applied - feed->log.applied);
        feed->log.down_ms = 0;
    }
}
