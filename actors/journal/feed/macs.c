/*
 * macs - the MAC of each state that may become a recovery point (actors/encryption/mac.h).
 *
 * A bucket as the primary ends changes out of order. The catalog's digest then has changes after
 * journal_settled_seq(). So the journal remembers what each of these changes has done to the digest.
 */
#include "actors/journal/feed/feed_internal.h"

#include "actors/encryption/mac.h"
#include "actors/journal/core/numbers.h"
#include "backends/place/marker.h"
#include "base/clock.h"

#define STILL_PLAIN INT64_MAX /* as PLAIN_UNTIL */

struct early_change {
    uint64_t seq, difference; /* of the digest */
};

/* Forget the changes up to the seq. Return the XOR of the other differences. */
static uint64_t
difference_after(struct feeds *self, uint64_t seq)
{
    struct early_change *all = (void *) self->early_changes.at;
    uint64_t difference = 0;
    size_t kept = 0;

    for (size_t i = 0; i < self->early_changes.length / sizeof *all; i++)
        if (all[i].seq > seq) {
            difference ^= all[i].difference;
            all[kept++] = all[i];
        }
    self->early_changes.length = kept * sizeof *all;
    return difference;
}

void
macs_note_change(struct journal *self, uint64_t seq, uint64_t old_digest)
{
    const struct early_change change = { seq, old_digest ^ catalog_digest(self->catalog) };
    const uint64_t done_seq = journal_settled_seq(self);

    if (change.difference == 0 || seq <= done_seq)
        return;
    difference_after(self->feeds, done_seq);
    bytes_add(&self->feeds->early_changes, (struct view){ (const char *) &change, sizeof change });
}

uint64_t
macs_of_state(struct journal *self, uint64_t wall_ns)
{
    struct keys *keys = mac_keys(self->conf);
    const uint64_t seq = journal_settled_seq(self);

    if (!keys)
        return 0;
    return mac_of_point(keys, seq, wall_ns,
        catalog_digest(self->catalog) ^ difference_after(self->feeds, seq));
}

/* Record since when rows need a MAC. */
void
macs_follow_settings(struct journal *self)
{
    if (self->conf->cluster.name && self->conf->cluster.role == AS_STANDBY)
        return;
    if (!mac_is_required(self->conf))
        catalog_note_number(self->catalog, PLAIN_UNTIL, STILL_PLAIN);
    else if (catalog_number(self->catalog, PLAIN_UNTIL) == STILL_PLAIN)
        catalog_note_number(self->catalog, PLAIN_UNTIL, clock_wall_ns());
}

void
macs_complete_marker(struct journal *self, struct marker *marker)
{
    const uint64_t until_ns = catalog_number(self->catalog, PLAIN_UNTIL);
    const bool was_plain = mac_is_required(self->conf) && until_ns > 0 && until_ns != STILL_PLAIN;

    marker->plain_until_ns = until_ns;
    marker->plain_mac = was_plain ? mac_of_plain_time(mac_keys(self->conf), until_ns) : 0;
}

void
journal_take_plain_time(struct catalog *catalog, const struct conf *conf,
    const struct marker *marker)
{
    if (mac_keys(conf) && marker->plain_until_ns > catalog_number(catalog, PLAIN_UNTIL) &&
        mac_fits_plain_time(mac_keys(conf), marker->plain_until_ns, marker->plain_mac))
        catalog_note_number(catalog, PLAIN_UNTIL, marker->plain_until_ns);
}
