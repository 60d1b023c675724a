#include "actors/catalog/losses.h"

#include "actors/catalog/catalog_internal.h"

#include <string.h>

/* The columns of the table. A statement's parameters count from 1. */
enum {
    PATH,
    SEQ,
    CHANGED,
    ROW_KIND,
    SIZE,
    MTIME,
    PERMISSIONS,
    HASH,
    ATTRIBUTES,
    IS_PLACEHOLDER,
    CONTENT,
    LOST,
    KIND,
    IS_YOUNG,
    IS_BACK,
    UNDO,
    IS_REFILLED,
};

static_assert((int) LOST == (int) LOST_ROW_COLUMNS);

uint64_t
catalog_key_of_content(const struct catalog *self, const uint8_t hash[static CONTENT_HASH_BYTES])
{
    uint64_t key = 0;

    if (secrets_key_id(self->secrets) != 0)
        return secrets_share(self->secrets, content_hash_view(hash), 0);
    memcpy(&key, hash, sizeof key);
    return key;
}

void
catalog_content_key(sqlite3_context *context, [[maybe_unused]] int count, sqlite3_value **values)
{
    const struct catalog *self = sqlite3_user_data(context);
    const char *stored = sqlite3_value_blob(*values);
    struct attributes plain;
    uint8_t hash[CONTENT_HASH_BYTES];

    catalog_decrypt(self, (struct view){ stored, (size_t) sqlite3_value_bytes(*values) }, &plain);
    content_hash_from(hash, attributes_view(&plain));
    sqlite3_result_int64(context, (sqlite3_int64) catalog_key_of_content(self, hash));
}

void
catalog_bind_lost_row(const struct catalog *self, sqlite3_stmt *statement,
    const struct catalog_row *row, struct lost_row_secrets *secrets)
{
    catalog_bind_path(statement, 1 + PATH, row->path);
    catalog_bind_number(statement, 1 + SEQ, row->seq);
    catalog_bind_number(statement, 1 + CHANGED, row->changed_ns);
    catalog_bind_number(statement, 1 + ROW_KIND, row->kind);
    catalog_bind_number(statement, 1 + SIZE, row->size);
    catalog_bind_number(statement, 1 + MTIME, row->mtime_ns);
    catalog_bind_number(statement, 1 + PERMISSIONS, row->mode);
    catalog_bind_secret(self, statement, 1 + HASH, content_hash_view(row->hash), &secrets->hash);
    catalog_bind_secret(self, statement, 1 + ATTRIBUTES, row->attributes, &secrets->attributes);
    catalog_bind_number(statement, 1 + IS_PLACEHOLDER, row->is_placeholder);
    catalog_bind_number(statement, 1 + CONTENT, catalog_key_of_content(self, row->hash));
}

void
catalog_loss_put(struct catalog *self, const struct catalog_loss *loss)
{
    sqlite3_stmt *statement = catalog_begin(self, LOSS_PUT);
    struct lost_row_secrets secrets;

    catalog_bind_lost_row(self, statement, &loss->row, &secrets);
    catalog_bind_number(statement, 1 + LOST, loss->lost_ns);
    catalog_bind_number(statement, 1 + KIND, loss->kind);
    catalog_bind_number(statement, 1 + IS_YOUNG, loss->is_young);
    catalog_bind_number(statement, 1 + IS_BACK, loss->is_back);
    catalog_bind_number(statement, 1 + UNDO, loss->undo_ns);
    catalog_bind_number(statement, 1 + IS_REFILLED, loss->is_refilled);
    catalog_run_or_break(self, statement);
}

static sqlite3_stmt *
begin_at(struct catalog *self, enum statement which, const char *path, uint64_t seq)
{
    sqlite3_stmt *statement = catalog_begin(self, which);

    catalog_bind_path(statement, 1, path);
    catalog_bind_number(statement, 2, seq);
    return statement;
}

void
catalog_loss_delete(struct catalog *self, const char *path, uint64_t seq)
{
    catalog_run_or_break(self, begin_at(self, LOSS_DELETE, path, seq));
}

void
catalog_losses_drop(struct catalog *self, const char *path, uint64_t before_ns)
{
    sqlite3_stmt *statement = catalog_begin(self, LOSS_DROP);
    struct catalog_range range;

    catalog_bind_below(statement, 1, &range, path, "");
    catalog_bind_number(statement, 3, before_ns < INT64_MAX ? before_ns : INT64_MAX);
    catalog_run_or_break(self, statement);
}

struct catalog_row
catalog_read_lost_row(const struct catalog *self, sqlite3_stmt *statement, const char *path,
    struct attributes *attributes)
{
    struct attributes hash;
    struct catalog_row row = {
        .path = path,
        .seq = catalog_column_number(statement, SEQ),
        .changed_ns = catalog_column_number(statement, CHANGED),
        .kind = (enum change_kind) catalog_column_number(statement, ROW_KIND),
        .size = catalog_column_number(statement, SIZE),
        .mtime_ns = catalog_column_number(statement, MTIME),
        .mode = (uint32_t) catalog_column_number(statement, PERMISSIONS),
        .is_placeholder = catalog_column_number(statement, IS_PLACEHOLDER),
    };

    catalog_decrypt(self, catalog_column_bytes(statement, HASH), &hash);
    content_hash_from(row.hash, attributes_view(&hash));
    catalog_decrypt(self, catalog_column_bytes(statement, ATTRIBUTES), attributes);
    row.attributes = attributes_view(attributes);
    return row;
}

static struct catalog_loss
read_loss(const struct catalog *self, sqlite3_stmt *statement, const char *path,
    struct attributes *attributes)
{
    return (struct catalog_loss){
        .row = catalog_read_lost_row(self, statement, path, attributes),
        .lost_ns = catalog_column_number(statement, LOST),
        .kind = (enum loss_kind) catalog_column_number(statement, KIND),
        .is_young = catalog_column_number(statement, IS_YOUNG),
        .is_back = catalog_column_number(statement, IS_BACK),
        .undo_ns = catalog_column_number(statement, UNDO),
        .is_refilled = catalog_column_number(statement, IS_REFILLED),
    };
}

bool
catalog_loss_get(struct catalog *self, const char *path, uint64_t seq, struct catalog_loss *loss)
{
    sqlite3_stmt *statement = begin_at(self, LOSS_GET, path, seq);
    const bool is_found = catalog_step(statement);

    if (is_found)
        *loss = read_loss(self, statement, path, &self->attributes);
    return catalog_end_or_break(self, statement) && is_found;
}

static void
visit(struct catalog *self, sqlite3_stmt *statement, catalog_loss_visit *each, void *context)
{
    char path[PATH_BYTES_MAX + 1];
    struct attributes attributes;

    while (catalog_step(statement)) {
        const struct catalog_loss loss =
            read_loss(self, statement, catalog_column_path(statement, PATH, path), &attributes);

        catalog_unlock(self); /* a long visit must not keep the other threads out */
        catalog_lock(self);
        if (!each(context, &loss))
            break;
    }
    catalog_end_or_break(self, statement);
}

void
catalog_losses_at(struct catalog *self, const char *path, catalog_loss_visit *each, void *context)
{
    visit(self, begin_at(self, LOSS_AT, path, 0), each, context);
}

void
catalog_losses_below(struct catalog *self, const char *path, const char *after,
    catalog_loss_visit *each, void *context)
{
    sqlite3_stmt *statement = catalog_begin(self, LOSS_BELOW);
    struct catalog_range range;

    catalog_bind_below(statement, 1, &range, path, after);
    visit(self, statement, each, context);
}

void
catalog_losses_with(struct catalog *self, const char *path,
    const uint8_t hash[static CONTENT_HASH_BYTES], enum loss_kind kind, catalog_loss_visit *each,
    void *context)
{
    sqlite3_stmt *statement = catalog_begin(self, LOSS_WITH);
    struct catalog_range range;

    catalog_bind_below(statement, 1, &range, path, "");
    catalog_bind_number(statement, 3, catalog_key_of_content(self, hash));
    catalog_bind_number(statement, 4, kind);
    visit(self, statement, each, context);
}
