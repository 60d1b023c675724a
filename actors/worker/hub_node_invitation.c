/*
 * hub_node_invitation - a new machine exchanges its invitation (conf/invitation.h) for all that a
 * node needs.
 *
 *     JOIN node      ──▶     encrypted with the invitation's key
 *                    ◀──     ADMIT with the kit (actors/encryption/kit.h); or a reason
 *
 * The invitation is removed durably before the kit leaves, so no crash allows a second use. The
 * cluster's key alone fetches no kit, because commands have that key, too.
 */
#include "actors/worker/hub_internal.h"

#include "actors/encryption/kit.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/system/log_budget.h"
#include "conf/invitation.h"
#include "transport/revision.h"

#include <fcntl.h>

/* Collect the kit from the present ov.conf: the hub outlives a reload. */
static enum outcome
exchange(const struct hub *self, const struct authorized_key *invitation, struct bytes *kit,
    struct report *report)
{
    struct conf_problems problems;
    struct conf *conf;
    enum outcome outcome = conf_load(&conf, self->leader->file, &problems);

    if (outcome != DONE || !conf->cluster.name)
        outcome = report_set(report, REFUSED, CAUSE_CONFIG,
            "the leader's ov.conf has a mistake; on the leader, run " CMD "knarr doctor" CMD_END);
    else if (disk->unlinkat(AT_FDCWD, invitation->file, 0) != 0 ||
        !disk_sync_parent(invitation->file))
        outcome = report_errno(report, errno, "the leader cannot change its directory %.200s",
            self->invitations);
    else
        kit_print_for_node(conf, kit);
    conf_problems_free(&problems);
    conf_free(&conf);
    return outcome;
}

static void
answer(struct hub *self, const struct link_message *incoming,
    const struct authorized_key *invitation, bool is_worker, const char *address)
{
    struct report report = { .cause = CAUSE_NONE };
    struct bytes kit = { NULL, 0, 0 };
    const enum outcome outcome = is_worker ? report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT,
                                                 "the line is for a node; use 'knarr cluster join'")
                                           : exchange(self, invitation, &kit, &report);
    struct link none = { .session = 0 };
    struct body body;

    if (outcome == DONE)
        LOG(INFO, "invitation_used", "node=%s address=%s", invitation->backup, log_quote(address));
    else
        LOG(WARN, "invitation_failed", "node=%s address=%s reason=%s", invitation->backup,
            log_quote(address), log_quote(report.text));
    body_take(&body, &kit);
    link_send(&none, zsock_resolve(self->workers), &incoming->peer,
        &(struct message){ .tag = ADMIT,
            .admit = { REVISION, .outcome = outcome,
                .reason = view_of(remedy_plain(report.text)) } },
        &body);
    link_end(&none);
}

static const struct authorized_key *
find_invitation(const struct authorized_keys *keys, const char *key, struct view node)
{
    for (size_t i = 0; i < keys->count; i++)
        if (keys->keys[i].expires_s && streq(keys->keys[i].text, key) &&
            view_is(node, keys->keys[i].backup))
            return &keys->keys[i];
    return NULL;
}

void
node_invitation_receive(struct hub *self, struct link_message *incoming, const char *key,
    const char *address)
{
    static struct log_budget budget;
    struct envelope *envelope = link_message_open(incoming);
    const struct authorized_key *invitation = NULL;
    struct authorized_keys keys = { 0 };

    if (envelope && envelope_message(envelope)->tag == JOIN) {
        authorized_keys_read(&keys, self->invitations, NULL);
        invitation = find_invitation(&keys, key, envelope_message(envelope)->join.backup);
    }
    if (invitation)
        answer(self, incoming, invitation, envelope_message(envelope)->join.key.length > 0,
            address);
    else if (log_budget_take(&budget, address, 1))
        LOG(WARN, "invitation_misused", "address=%s", log_quote(address));
    authorized_keys_clear(&keys);
    envelope_close(&envelope);
}
