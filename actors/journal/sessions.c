#include "actors/journal/sessions.h"

#include "actors/journal/changes/changes.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/leader.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/journal/rows/rows.h"
#include "actors/journal/scans/scans.h"

#include <stdlib.h>

/* End the backup's session. Its unanswered tasks fail. */
static void
end_session(struct journal *self, unsigned b)
{
    feed_end_session(self, b);
    offload_lose_backup(self, b);
}

void
session_restart(struct journal *self, unsigned b)
{
    end_session(self, b);
    feed_assign(self, b);
}

/* Start a new session with a worker that has connected. */
void
on_worker_connected(void *arg, struct envelope *envelope)
{
    const struct message_worker_connected *m = &envelope_message(envelope)->worker_connected;
    struct journal *self = arg;

    for (unsigned b = 0; b < self->backup_count; b++) {
        if (!view_is(m->backup, self->backups[b].name) ||
            !backup_has_worker(&self->conf->backups[b]))
            continue;
        feed_note_address(self, b, m->address);
        if (feed_of(self, b)->assignment > 0)
            session_restart(self, b);
    }
}

/* Begin the session of a backup that has opened its place. */
void
on_follow(void *arg, struct envelope *envelope)
{
    const struct message_follow *m = &envelope_message(envelope)->follow;
    struct journal *self = arg;
    unsigned b;

    if (!feed_find(self, m->backup, m->session, &b) || !self->backups[b].receives)
        return;
    end_session(self, b);
    if (self->conf->backups[b].is_standby) {
        leader_take_follow(self, b, m);
        return;
    }
    const bool is_other_disk = feed_note_place(self, b, m->place);

    if (is_other_disk)
        holders_change_disk(self, b);
    folder_records_meet(self, b, body_view(envelope_body(envelope)), is_other_disk);
    feed_begin_session(self, b, m);
    feed_examine_disk(self, b, m);
}

void
on_stored_folders(void *arg, struct envelope *envelope)
{
    const struct message_stored_folders *m = &envelope_message(envelope)->stored_folders;
    unsigned b;

    if (m->backup == FROZEN_SERIAL)
        folder_records_meet_frozen(arg, body_view(envelope_body(envelope)));
    else if (feed_find(arg, m->backup, m->session, &b))
        folder_records_meet(arg, b, body_view(envelope_body(envelope)), false);
}

/* ---- reports --------------------------------------------------------------------------------- */

/* Pass a RESULT to the part that waits for the result. */
static void
take_result(struct journal *self, unsigned b, const char *path, const struct message_result *m)
{
    struct catalog_row row;

    if (m->kind == RESULT_TASK)
        offload_answered(self, 1 + b, m);
    else if (m->kind == RESULT_STAGE)
        stagings_take_result(self, b, m);
    else if (m->kind == RESULT_EXTRA_FILE)
        extras_found(self, b, path, m->size, EXTRA_EXPLAINED_FILE);
    else if (m->kind == RESULT_NEWER_FILE)
        extras_found(self, b, path, m->size, EXTRA_FILE);
    else if (feed_take_result(self, b, path, m) && m->moved_copy)
        config_apply_count_moved(self);
    if (feed_hides(self, b, path))
        return;
    if (m->kind == RESULT_ROW && m->content_id != 0)
        holders_take_result(self, b, path, m);
    if (m->orphaned && rows_is_current(self, path, m->position, &row))
        extras_hold(self, b, path, row.kind == REMOVE ? m->size : row.size);
}

static void
take_results(struct journal *self, unsigned b, struct view results)
{
    struct message message;

    if (results.length > 0 && !self->is_finishing)
        journal_touch(self);
    while (message_next(&results, &message) && message.tag == RESULT &&
        !path_flaw(message.result.path)) {
        char *path = view_dup(message.result.path);

        take_result(self, b, path, &message.result);
        if (message.result.kind == RESULT_ROW)
            offload_soon(self);
        free(path);
    }
}

void
on_progress(void *arg, struct envelope *envelope)
{
    const struct message_progress *m = &envelope_message(envelope)->progress;
    struct journal *self = arg;
    unsigned b;

    if (!feed_find(self, m->backup, m->session, &b))
        return;
    feed_begin_report(self, b, m);
    if (m->state == PLACE_CLOSED || m->state == PLACE_ABSENT) {
        end_session(self, b);
    } else if (m->session == feed_of(self, b)->session.number) {
        if (!feed_of(self, b)->session.is_open)
            offload_soon(self);
        take_results(self, b, body_view(envelope_body(envelope)));
        if (m->state == PLACE_OPEN) {
            feed_take_cursor(self, b, m);
            extras_end_rescue(self, b);
        }
    }
    feed_end_report(self, b, m);
}

/* ---- requests of operators ------------------------------------------------------------------- */

void
on_set_limit(void *arg, struct envelope *envelope)
{
    if (limits_take_request(arg, &envelope_message(envelope)->limit))
        offload_soon(arg); /* tasks may have waited for the end of a pause */
}

void
on_retry_paths(void *arg, struct envelope *envelope)
{
    const struct message_retry_paths *m = &envelope_message(envelope)->retry_paths;
    struct journal *self = arg;
    uint64_t count = 0;
    char *path = view_dup(m->path.length > 0 ? m->path : view_of("/"));

    for (unsigned b = 0; b < self->backup_count; b++) {
        remedies_request(self, 1 + b);
        count += feed_retry(self, b, path);
    }
    free(path);
    host_post(self->host, "router",
        &(struct message){ .tag = ADMIN_RESPONSE,
            .admin_response = { .request = m->request, .count = count } },
        NULL);
}
