/* catalog_secrets - keeps the hashes and the attributes of all rows under the current root key. */

#include "actors/catalog/catalog_internal.h"

#include "base/log.h"

#include <sys/param.h>

#define KEY_ID "key"         /* a number: the root key of all secrets; 0: the secrets are plain */
#define PART "secret:%zu:%s" /* a named secret is stored in parts; an empty part ends it */

void
catalog_encrypt(const struct catalog *self, struct view plain, struct attributes *stored)
{
    secrets_encrypt(self->secrets, plain, stored);
}

void
catalog_decrypt(const struct catalog *self, struct view stored, struct attributes *plain)
{
    secrets_decrypt(self->secrets, stored, plain);
}

static bool
read_part(struct catalog *self, const char *name, size_t index, struct attributes *plain)
{
    char *part = memory_print(PART, index, name);
    sqlite3_stmt *statement = catalog_begin(self, BYTES_GET);

    catalog_bind_text(statement, 1, part);
    catalog_decrypt(self,
        catalog_step(statement) ? catalog_column_bytes(statement, 0) : view_of(""), plain);
    catalog_end_or_break(self, statement);
    free(part);
    return plain->length > 0;
}

struct bytes
catalog_secret(struct catalog *self, const char *name)
{
    struct bytes secret = { NULL, 0, 0 };
    struct attributes plain;

    for (size_t i = 0; read_part(self, name, i, &plain); i++)
        bytes_add(&secret, attributes_view(&plain));
    return secret;
}

void
catalog_note_secret(struct catalog *self, const char *name, struct view rest)
{
    struct attributes stored;

    for (size_t i = 0; rest.length > 0 || read_part(self, name, i, &stored); i++) {
        const struct view plain = { rest.at, MIN(rest.length, ATTRIBUTES_BYTES) };
        char *part = memory_print(PART, i, name);

        catalog_encrypt(self, plain, &stored);
        catalog_note_bytes(self, part, attributes_view(&stored));
        rest = view_after(rest, plain.length);
        free(part);
    }
}

/*
 * Encrypt a value with the current key. If the old key is gone, the result is NULL, and the file is
 * hashed again.
 */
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

/*
 * Write the database anew. SQLite's secure_delete alone is not enough:
 *
 *     1. A page splits, and a row moves to another one. Its bytes stay in the old page's free space.
 *     2. We replace the row, and SQLite overwrites only the copy that it knows of.
 *
 * A failure must not keep a server with a full disk from starting.
 */
static void
vacuum(struct catalog *self)
{
    struct report report;

    if (catalog_vacuum(self, &report) != DONE)
        LOG(WARN, "old_hashes_not_erased", "in=%s reason=%s", log_quote(self->file),
            log_quote(report.text));
}

void
catalog_erase_remnants(struct catalog *self)
{
    catalog_lock(self);
    if (catalog_run_or_break(self, catalog_begin(self, COMMIT))) {
        if (self->is_index || self->head > 0) /* a new catalog has nothing to hide */
            vacuum(self);
        sqlite3_wal_checkpoint_v2(self->db, "main", SQLITE_CHECKPOINT_TRUNCATE, NULL, NULL);
        catalog_run_or_break(self, catalog_begin(self, BEGIN));
    }
    catalog_unlock(self);
}

void
catalog_sync(struct catalog *self)
{
    catalog_lock(self);
    if (catalog_run_or_break(self, catalog_begin(self, COMMIT))) {
        sqlite3_wal_checkpoint_v2(self->db, "main", SQLITE_CHECKPOINT_TRUNCATE, NULL, NULL);
        catalog_run_or_break(self, catalog_begin(self, BEGIN));
    }
    catalog_unlock(self);
}

enum outcome
catalog_use_keys(struct catalog *self, struct keys *keys, bool encrypts, struct report *report)
{
    uint64_t key_id;
    enum outcome outcome;

    self->secrets = secrets_new(keys, encrypts);
    key_id = secrets_key_id(self->secrets);
    if (self->digest_key != key_id)
        catalog_renew_digest(self);
    if (catalog_number(self, KEY_ID) == key_id)
        return DONE;
    catalog_run_batches(self, BATCH_REKEY, &(struct catalog_tree){ .path = "/" });
    catalog_run_or_break(self, catalog_begin(self, SECRETS_REKEY));
    catalog_run_or_break(self, catalog_begin(self, LOSS_REKEY));
    catalog_run_or_break(self, catalog_begin(self, RETAINED_REKEY));
    catalog_erase_remnants(self);
    outcome = catalog_set_number(self, KEY_ID, key_id, report);
    return outcome == DONE ? catalog_commit(self, report) : outcome;
}
