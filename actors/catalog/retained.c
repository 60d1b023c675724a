#include "actors/catalog/retained.h"

#include "actors/catalog/catalog_internal.h"
#include "base/hex.h"

#include <inttypes.h>
#include <stdio.h>

/* The columns after those of the row. A statement's parameters count from 1. */
enum { IS_FIRST = LOST_ROW_COLUMNS, LOST, LOST_SEQ, HEAD, NAME, ID };

struct retained_name
retained_name(const struct catalog_row *row)
{
    struct content_hash *hash = content_hash_new();
    char seq[sizeof "18446744073709551615"];
    uint8_t digest[CONTENT_HASH_BYTES];
    struct retained_name name;

    content_hash_add(hash, seq, (size_t) snprintf(seq, sizeof seq, "%" PRIu64, row->seq));
    content_hash_add(hash, row->path, strlen(row->path));
    content_hash_result(hash, digest);
    content_hash_free(&hash);
    hex_write(name.text, digest, sizeof digest);
    return name;
}

void
catalog_retained_put(struct catalog *self, const struct catalog_retained *version)
{
    sqlite3_stmt *statement = catalog_begin(self, RETAINED_PUT);
    const struct retained_name name = retained_name(&version->row);
    struct lost_row_secrets secrets;

    catalog_bind_lost_row(self, statement, &version->row, &secrets);
    catalog_bind_number(statement, 1 + IS_FIRST, version->row.is_first);
    catalog_bind_number(statement, 1 + LOST, version->lost_ns);
    catalog_bind_number(statement, 1 + LOST_SEQ, version->lost_seq);
    catalog_bind_number(statement, 1 + HEAD, version->head);
    catalog_bind_text(statement, 1 + NAME, name.text);
    catalog_run_or_break(self, statement);
}

static bool
finds_name(struct catalog *self, enum statement which, const char *name)
{
    sqlite3_stmt *statement = catalog_begin(self, which);

    catalog_bind_text(statement, 1, name);
    const bool is_found = catalog_step(statement);

    return catalog_end_or_break(self, statement) && is_found;
}

bool
catalog_retained_delete(struct catalog *self, const struct catalog_row *row)
{
    return finds_name(self, RETAINED_DELETE, retained_name(row).text);
}

bool
catalog_retained_has(struct catalog *self, const char *name)
{
    return finds_name(self, RETAINED_HAS, name);
}

static sqlite3_stmt *
begin_with(struct catalog *self, enum statement which, uint64_t number)
{
    sqlite3_stmt *statement = catalog_begin(self, which);

    catalog_bind_number(statement, 1, number);
    return statement;
}

static void
set_end(struct catalog *self, sqlite3_stmt *statement, uint64_t lost_ns)
{
    catalog_bind_number(statement, 2, lost_ns);
    catalog_run_or_break(self, statement);
}

void
catalog_retained_date(struct catalog *self, uint64_t lost_seq, uint64_t lost_ns)
{
    set_end(self, begin_with(self, RETAINED_DATE, lost_seq), lost_ns);
}

void
catalog_retained_extend(struct catalog *self, uint64_t id, uint64_t lost_ns)
{
    set_end(self, begin_with(self, RETAINED_EXTEND, id), lost_ns);
}

static void
visit(struct catalog *self, sqlite3_stmt *statement, catalog_retained_visit *each, void *context)
{
    char path[PATH_BYTES_MAX + 1];
    struct attributes attributes;

    while (catalog_step(statement)) {
        struct catalog_retained version = {
            .row = catalog_read_lost_row(self, statement, catalog_column_path(statement, 0, path),
                &attributes),
            .lost_ns = catalog_column_number(statement, LOST),
            .lost_seq = catalog_column_number(statement, LOST_SEQ),
            .head = catalog_column_number(statement, HEAD),
            .id = catalog_column_number(statement, ID),
        };

        version.row.is_first = catalog_column_number(statement, IS_FIRST);
        catalog_unlock(self); /* a long visit must not keep the other threads out */
        catalog_lock(self);
        if (!each(context, &version))
            break;
    }
    catalog_end_or_break(self, statement);
}

void
catalog_retained_at(struct catalog *self, const char *path, catalog_retained_visit *each,
    void *context)
{
    sqlite3_stmt *statement = catalog_begin(self, RETAINED_AT);

    catalog_bind_path(statement, 1, path);
    visit(self, statement, each, context);
}

void
catalog_retained_below(struct catalog *self, const char *path, const char *after,
    catalog_retained_visit *each, void *context)
{
    sqlite3_stmt *statement = catalog_begin(self, RETAINED_BELOW);
    struct catalog_range range;

    catalog_bind_below(statement, 1, &range, path, after);
    visit(self, statement, each, context);
}

void
catalog_retained_with(struct catalog *self, const uint8_t hash[static CONTENT_HASH_BYTES],
    catalog_retained_visit *each, void *context)
{
    visit(self, begin_with(self, RETAINED_WITH, catalog_key_of_content(self, hash)), each, context);
}

void
catalog_retained_by(struct catalog *self, uint64_t lost_seq, catalog_retained_visit *each,
    void *context)
{
    visit(self, begin_with(self, RETAINED_BY, lost_seq), each, context);
}

void
catalog_retained_after(struct catalog *self, uint64_t id, catalog_retained_visit *each,
    void *context)
{
    visit(self, begin_with(self, RETAINED_AFTER, id), each, context);
}

void
catalog_retained_files(struct catalog *self, bool is_newest_first, catalog_retained_visit *each,
    void *context)
{
    visit(self, catalog_begin(self, is_newest_first ? RETAINED_NEWEST : RETAINED_OLDEST), each,
        context);
}
