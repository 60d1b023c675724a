/*
 * keyed - recognises an awaited content of which a refilled ledger has only a one-way hash.
 *
 * With the envelope "v1", an encrypted backup knows a large file by a hash that no key turns back
 * (actors/encryption/form.h). So we key the hash of each content that the folder holds, and look for that.
 *
 * Test: the_alarm_waits_for_the_last_content_of_an_encrypted_backup, in alarm_recovery_story.py.
 */

#include "actors/journal/alarm/alarm_internal.h"

#include "actors/encryption/form.h"

struct plain_content {
    struct catalog *catalog;
    const uint8_t *hash;
};

static bool
put_plain_hash(void *context, const struct catalog_loss *keyed)
{
    const struct plain_content *content = context;
    struct catalog_loss loss = *keyed;

    memcpy(loss.row.hash, content->hash, sizeof loss.row.hash);
    catalog_loss_put(content->catalog, &loss);
    return true;
}

void
ledger_learn_hash(struct journal *journal, const struct alarm *self, const uint8_t *hash)
{
    struct plain_content content = { journal->catalog, hash };
    uint8_t keyed[CONTENT_HASH_BYTES];

    if (self->awaited == 0 || !journal->conf->encrypts_whole)
        return;
    for (unsigned n = 0; form_nth_keyed_hash(journal->conf->keys, n, self->path, hash, keyed);
         n++) {
        catalog_losses_with(content.catalog, self->path, keyed, LOSS_REMOVED, put_plain_hash,
            &content);
        catalog_losses_with(content.catalog, self->path, keyed, LOSS_OVERWRITTEN, put_plain_hash,
            &content);
    }
}
