/*
 * hub_invitation - a new worker exchanges its invitation (conf/invitation.h) for a key.
 *
 *     JOIN backup, the new public key            ──▶     encrypted with the invitation's key
 *                                                ◀──     ADMIT without a session; or a reason
 *
 * The invitation is removed before the key is written, so no crash allows a second use.
 */
#include "actors/worker/hub_internal.h"

#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"
#include "conf/invitation.h"

#include <fcntl.h>

static const struct roster_key *
find_invitation(const struct roster *keys, const char *text)
{
    for (size_t i = 0; i < keys->count; i++)
        if (keys->keys[i].expires_s && streq(keys->keys[i].text, text))
            return &keys->keys[i];
    return NULL;
}

static enum outcome
exchange(struct hub *self, const struct roster_key *invitation, const char *key,
    struct report *report)
{
    uint8_t bytes[CURVE_KEY_BYTES];
    enum outcome outcome;
    char *file;

    if (strlen(key) != CURVE_TEXT_BYTES - 1 || !zmq_z85_decode(bytes, key))
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "an invitation is not a key of a worker; use 'knarr-worker join'");
    /* A copy of the key of a second backup could lock out the worker of that backup. */
    if (roster_has(&self->keys, key))
        return report_set(report, REFUSED, CAUSE_ALREADY_EXISTS, "the key is in use");
    if (disk->unlinkat(AT_FDCWD, invitation->file, 0) != 0)
        return report_errno(report, errno, "the server cannot change its directory %.200s",
            self->curve_dir);
    file = roster_next_file(self->curve_dir, invitation->backup);
    outcome = invitation_save_key(file, key, NULL, 0, OWNER_UNCHANGED, report);
    free(file);
    return outcome;
}

bool
invitation_receive(struct hub *self, const char *text, const char *address,
    const struct message_join *m, struct report *report)
{
    const struct roster_key *invitation;
    char *key;

    if (!self->curve_dir || !text)
        return false;
    roster_refresh(&self->keys, self->curve_dir); /* an old roster would allow a second use */
    invitation = find_invitation(&self->keys, text);
    if (!invitation || !view_is(m->backup, invitation->backup))
        return false;
    key = view_dup(m->key);
    *report = (struct report){ .cause = CAUSE_NONE };
    if (exchange(self, invitation, key, report) == DONE)
        LOG(INFO, "invitation_used", "backup=%s address=%s key=%s", invitation->backup,
            log_quote(address), log_quote(key));
    else
        LOG(WARN, "invitation_failed", "backup=%s address=%s reason=%s", invitation->backup,
            log_quote(address), log_quote(report->text));
    self->keys_ms = 0;
    free(key);
    return true;
}
