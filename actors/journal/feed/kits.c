/*
 * kits - keeps the recovery kit of every backup current (actors/encryption/kit.h).
 *
 * The settings change only with a reload. But commands and the hub change the keys of workers and
 * clients at any time. So the journal also collects the kit again when a backup reports.
 */
#include "actors/journal/feed/feed_internal.h"

#include "actors/encryption/kit.h"
#include "base/clock.h"

enum { WATCH_MS = 2000 };

static void
send_kit(struct journal *self, unsigned b)
{
    const struct bytes *sealed = &self->feeds->kit.sealed;
    struct body body;

    if (sealed->length == 0 || !(conf_durable_receivers(self->conf) >> b & 1) ||
        self->conf->backups[b].is_narrow)
        return;
    body_copy(&body, bytes_view(sealed));
    feed_post(self, b, (struct message){ .tag = KIT, .kit.key = kit_key_id(self->conf) }, &body);
}

/* Collect the kit. True: the kit has changed. */
static bool
collect(struct journal *self)
{
    struct current_kit *kit = &self->feeds->kit;

    kit->checked_ms = clock_ms();
    return kit_seal_if_changed(self->conf, kit->hash, &kit->sealed);
}

static void
send_to_all(struct journal *self)
{
    for (unsigned b = 0; b < self->backup_count; b++)
        if (self->feeds->at[b].assignment > 0)
            send_kit(self, b);
}

void
kits_renew(struct journal *self)
{
    if (collect(self))
        send_to_all(self);
}

void
kits_assign(struct journal *self, unsigned b)
{
    if (collect(self))
        send_to_all(self);
    else
        send_kit(self, b);
}

void
kits_watch(struct journal *self)
{
    if (clock_ms() >= self->feeds->kit.checked_ms + WATCH_MS)
        kits_renew(self);
}
