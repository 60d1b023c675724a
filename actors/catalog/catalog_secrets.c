/*
 * The secrets of a row: the hash and the attributes. A plain hash would confirm a guess of the
 * content. So with encryption, a secret is stored like a small file of the account _system
 * (docs/reference/envelope.md).
 */

#include "actors/catalog/catalog_internal.h"

#include "base/crypto/cipher.h"

#define OWNER "/catalog"
#define KEY_ID "key" /* a number: the root key of all secrets; 0: the secrets are plain */

void
catalog_encrypt(const struct catalog *self, struct view plain, struct attributes *stored)
{
    struct bytes encrypted = { NULL, 0, 0 };

    if (self->encrypts && plain.length > 0)
        cipher_encrypt(self->keys, OWNER, plain, &encrypted);
    attributes_fill(stored, self->encrypts ? bytes_view(&encrypted) : plain);
    bytes_free(&encrypted);
}

/* A plain hash may begin like an encrypted file, but is shorter. */
void
catalog_decrypt(const struct catalog *self, struct view stored, struct attributes *plain)
{
    const bool is_encrypted = stored.length > CIPHER_OVERHEAD && cipher_is_encrypted(stored);
    struct bytes decrypted = { NULL, 0, 0 };
    struct report untold;

    if (is_encrypted && self->keys)
        cipher_decrypt(self->keys, OWNER, stored, &decrypted, &untold);
    attributes_fill(plain, is_encrypted ? bytes_view(&decrypted) : stored);
    bytes_free(&decrypted);
}

/* If the old key is gone, the result is NULL, and the file is hashed again. */
void
catalog_rekey(sqlite3_context *context, int count, sqlite3_value **values)
{
    const struct catalog *self = sqlite3_user_data(context);
    const char *old = sqlite3_value_blob(*values);
    struct attributes plain, stored;

    assert(count == 1);
    catalog_decrypt(self, (struct view){ old, (size_t) sqlite3_value_bytes(*values) }, &plain);
    catalog_encrypt(self, attributes_view(&plain), &stored);
    if (stored.length > 0)
        sqlite3_result_blob(context, stored.bytes, (int) stored.length, SQLITE_TRANSIENT);
}

void
catalog_erase_log(struct catalog *self)
{
    catalog_lock(self);
    if (catalog_run_untold(self, catalog_begin(self, COMMIT))) {
        sqlite3_wal_checkpoint_v2(self->db, "main", SQLITE_CHECKPOINT_TRUNCATE, NULL, NULL);
        catalog_run_untold(self, catalog_begin(self, BEGIN));
    }
    catalog_unlock(self);
}

enum outcome
catalog_use_keys(struct catalog *self, struct keys *keys, bool encrypts, struct report *report)
{
    const uint64_t key_id = encrypts ? keys_id(keys, 0) : 0;
    enum outcome outcome;

    self->keys = keys ? keys_hold(keys) : NULL;
    self->encrypts = encrypts;
    if (catalog_number(self, KEY_ID) == key_id)
        return DONE;
    catalog_run_batches(self, BATCH_REKEY, &(struct catalog_tree){ .path = "/" });
    catalog_erase_log(self);
    outcome = catalog_set_number(self, KEY_ID, key_id, report);
    return outcome == DONE ? catalog_commit(self, report) : outcome;
}
