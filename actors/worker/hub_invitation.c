/*
 * hub_invitation - a new worker exchanges its invitation (conf/invitation.h) for a key.
 *
 *     JOIN backup, the new public key            ──▶     encrypted with the invitation's key
 *                                                ◀──     ADMIT without a session; or a reason
 *
 * The invitation is removed before the key is written, so no crash allows a second use.
 *
 * In a cluster, the ADMIT waits until every member has the key. After a failure, the invitation
 * comes back. A command that has changed the directory waits in the same way.
 */
#include "actors/worker/hub_internal.h"

#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "conf/invitation.h"

#include <fcntl.h>
#include <utlist.h>

/* A change of the directory, until its KEYS_SHARED. */
struct key_change {
    struct key_change *next;
    uint64_t ticket;
    struct body peer;
    char *file;                       /* of a join's new key; NULL: the peer is a command */
    struct authorized_key invitation; /* of a join; without `backup` */
};

static struct key_change *
key_change_new(struct hub *self, struct view peer)
{
    struct key_change *change = memory_new(sizeof *change);

    change->ticket = ++self->ticket;
    body_copy(&change->peer, peer);
    LL_PREPEND(self->key_changes, change);
    message_send(zsock_resolve(self->journal.socket), view_of(""),
        &(struct message){ .tag = SHARE_KEYS, .share_keys = { change->ticket } }, NULL);
    return change;
}

static void
key_change_free(struct hub *self, struct key_change *change)
{
    LL_DELETE(self->key_changes, change);
    body_clear(&change->peer);
    free(change->file);
    free(change->invitation.file);
    free(change);
}

void
key_changes_add(struct hub *self, const struct envelope *envelope)
{
    if (self->leader)
        key_change_new(self, envelope_peer(envelope));
}

/* Put the invitation back, unless the operator has revoked the key or invited again meanwhile. */
static void
undo_join(const struct key_change *change)
{
    const struct authorized_key *invitation = &change->invitation;
    struct report ignored;

    if (disk->unlinkat(AT_FDCWD, change->file, 0) == 0)
        invitation_save_key(invitation->file, invitation->text, NULL, invitation->expires_s,
            OWNER_UNCHANGED, &ignored);
}

void
key_changes_end(struct hub *self, const struct message_keys_shared *m)
{
    struct key_change *change;

    LL_SEARCH_SCALAR(self->key_changes, change, ticket, m->ticket);
    if (!change)
        return;
    if (!change->file) {
        message_send(zsock_resolve(self->proxies), body_view(&change->peer),
            &(struct message){ .tag = KEYS_SHARED, .keys_shared = *m }, NULL);
    } else if (m->outcome == DONE) {
        session_send_admit(self, &change->peer, NULL, "");
    } else {
        char *reason = view_dup(m->reason);

        LOG(WARN, "join_undone", "file=%s reason=%s", log_quote(change->file), log_quote(reason));
        undo_join(change);
        session_send_admit(self, &change->peer, NULL,
            "the cluster cannot give the key to all nodes now. On a node, see " CMD
            "knarr status" CMD_END ", and repeat this command with the same line");
        free(reason);
    }
    key_change_free(self, change);
}

void
key_changes_free(struct hub *self)
{
    while (self->key_changes)
        key_change_free(self, self->key_changes);
}

/* ---- a join -------------------------------------------------------------------------------- */

static const struct authorized_key *
find_invitation(const struct authorized_keys *keys, const char *text)
{
    for (size_t i = 0; i < keys->count; i++)
        if (keys->keys[i].expires_s && streq(keys->keys[i].text, text))
            return &keys->keys[i];
    return NULL;
}

static enum outcome
exchange(struct hub *self, const struct authorized_key *invitation, const char *key,
    const char *file, struct report *report)
{
    uint8_t bytes[CURVE_KEY_BYTES];

    if (strlen(key) != CURVE_TEXT_BYTES - 1 || !zmq_z85_decode(bytes, key))
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "an invitation is not a key of a worker; use 'knarr-worker join'");
    /* A copy of the key of a second backup could lock out the worker of that backup. */
    if (authorized_keys_has(&self->keys, key))
        return report_set(report, REFUSED, CAUSE_ALREADY_EXISTS, "the key is in use");
    if (disk->unlinkat(AT_FDCWD, invitation->file, 0) != 0)
        return report_errno(report, errno, "the server cannot change its directory %.200s",
            self->curve_dir);
    return invitation_save_key(file, key, NULL, 0, OWNER_UNCHANGED, report);
}

static void
await_members(struct hub *self, const struct link_message *incoming,
    const struct authorized_key *invitation, const char *file)
{
    struct key_change *change = key_change_new(self, body_view(&incoming->peer));

    change->file = memory_print("%s", file);
    change->invitation = *invitation;
    change->invitation.file = memory_print("%s", invitation->file);
    change->invitation.backup = NULL;
    connection_limit_welcome(self->limit, incoming->connection);
}

bool
invitation_receive(struct hub *self, const struct link_message *incoming, const char *text,
    const char *address, const struct message_join *m)
{
    struct report report = { CAUSE_NONE, "" };
    const struct authorized_key *invitation;
    char *key, *file;

    if (!self->curve_dir || !text)
        return false;
    authorized_keys_refresh(&self->keys, self->curve_dir); /* or a second use would work */
    invitation = find_invitation(&self->keys, text);
    if (!invitation || !view_is(m->backup, invitation->backup))
        return false;
    key = view_dup(m->key);
    file = authorized_keys_next_file(self->curve_dir, invitation->backup);
    if (exchange(self, invitation, key, file, &report) == DONE)
        LOG(INFO, "invitation_used", "backup=%s address=%s key=%s", invitation->backup,
            log_quote(address), log_quote(key));
    else
        LOG(WARN, "invitation_failed", "backup=%s address=%s reason=%s", invitation->backup,
            log_quote(address), log_quote(report.text));
    if (self->leader && !report.text[0])
        await_members(self, incoming, invitation, file);
    else
        session_send_admit(self, &incoming->peer, NULL, report.text);
    self->keys_ms = 0;
    free(file);
    free(key);
    return true;
}
