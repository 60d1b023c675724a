/* catalog_items - a backup's index of its manifest (actors/manifest/manifest.h). */
#include "actors/catalog/catalog_internal.h"

size_t
catalog_items(struct catalog *self, const struct item_search *search, struct bytes *found)
{
    static const enum statement statements[] = { [ITEMS_AT] = ITEM_GET,
        [ITEMS_BELOW] = ITEM_BELOW,
        [ITEMS_VERSIONS] = ITEM_VERSIONS,
        [ITEMS_FAILED] = ITEM_FAILED,
        [ITEMS_DUE] = ITEM_DUE,
        [ITEMS_WITH] = ITEM_WITH,
        [ITEMS_WANTING] = ITEM_WANTING,
        [ITEMS_REDIRECTED] = ITEM_REDIRECTED,
        [ITEMS_LACKING] = ITEM_LACKING,
        [ITEMS_OLD_BELOW] = ITEM_OLD_BELOW,
        [ITEMS_LATER] = ITEM_LATER,
        [ITEMS_EARLIER] = ITEM_EARLIER,
        [ITEMS_ROWS_WITH] = ITEM_ROWS_WITH,
        [ITEMS_PRIORS_WITH] = ITEM_PRIORS_WITH,
        [ITEMS_CHAIN_ROWS] = ITEM_CHAIN_ROWS,
        [ITEMS_CHAIN_COPIES] = ITEM_CHAIN_COPIES,
        [ITEMS_TO_REVIEW] = ITEM_TO_REVIEW };
    sqlite3_stmt *statement = catalog_begin(self, statements[search->query]);
    struct catalog_range range;
    size_t count = 0;

    if (search->query == ITEMS_AT || search->query == ITEMS_LATER || search->query == ITEMS_EARLIER)
        catalog_bind_path(statement, 1, search->path);
    else if (search->path)
        catalog_bind_below(statement, 1, &range, search->path, search->after ? search->after : "");
    else
        catalog_bind_number(statement, 1, search->number);
    if (search->query == ITEMS_WITH)
        catalog_bind_number(statement, 2, search->seq);
    else if (search->query >= ITEMS_LATER && sqlite3_bind_parameter_count(statement) > 1)
        catalog_bind_number(statement, 2, search->arrival);
    for (; count < search->limit && catalog_step(statement); count++)
        bytes_add(found, catalog_column_bytes(statement, 0));
    catalog_end_or_break(self, statement);
    return count;
}

/* Call when a prior with this version gets a time of its own. */
static void
forget_due_version(struct catalog *self, uint64_t version)
{
    if (self->due_versions[version % DUE_VERSION_SLOTS] == version)
        self->due_versions[version % DUE_VERSION_SLOTS] = 0;
}

void
catalog_item_put(struct catalog *self, const struct catalog_item *item)
{
    sqlite3_stmt *statement = catalog_begin(self, ITEM_PUT);

    if (item->arrival == 0)
        forget_due_version(self, item->version);
    catalog_bind_path(statement, 1, item->path);
    catalog_bind_number(statement, 2, item->content);
    catalog_bind_number(statement, 3, item->seq);
    catalog_bind_number(statement, 4, item->wanted);
    catalog_bind_number(statement, 5, item->due_ms);
    catalog_bind_number(statement, 6, item->position);
    catalog_bind_number(statement, 7, item->cause);
    catalog_bind_number(statement, 9, item->lack);
    sqlite3_bind_blob(statement, 10, item->origin.length > 0 ? item->origin.at : NULL,
        (int) item->origin.length, SQLITE_STATIC);
    catalog_bind_number(statement, 11, item->arrival);
    catalog_bind_number(statement, 12, item->version);
    catalog_bind_number(statement, 13, item->chain);
    catalog_bind_number(statement, 14, item->review_ns);
    catalog_bind_number(statement, 15, item->content_id);
    sqlite3_bind_blob(statement, 8, item->packed.at, (int) item->packed.length, SQLITE_STATIC);
    catalog_run_or_break(self, statement);
}

void
catalog_item_delete(struct catalog *self, const char *path)
{
    sqlite3_stmt *statement = catalog_begin(self, ITEM_DELETE);

    catalog_bind_path(statement, 1, path);
    catalog_run_or_break(self, statement);
}

void
catalog_item_delay(struct catalog *self, const char *path, uint64_t due_ms)
{
    sqlite3_stmt *statement = catalog_begin(self, ITEM_DELAY);

    catalog_bind_path(statement, 1, path);
    catalog_bind_number(statement, 2, due_ms);
    catalog_run_or_break(self, statement);
}

void
catalog_items_make_due(struct catalog *self, const char *path, enum cause cause)
{
    sqlite3_stmt *statement = catalog_begin(self, ITEM_MAKE_DUE);
    struct catalog_range range;

    catalog_bind_below(statement, 1, &range, path, "");
    catalog_bind_path(statement, 3, path);
    if (cause != CAUSES)
        catalog_bind_number(statement, 4, cause);
    catalog_run_or_break(self, statement);
}

uint64_t
catalog_items_due_ms(struct catalog *self)
{
    sqlite3_stmt *statement = catalog_begin(self, ITEM_NEXT_DUE);
    const uint64_t due_ms =
        catalog_step(statement) ? catalog_column_number(statement, 0) : UINT64_MAX;

    catalog_end_or_break(self, statement);
    return due_ms;
}

void
catalog_item_postpone(struct catalog *self, const char *path, uint64_t review_ns)
{
    sqlite3_stmt *statement = catalog_begin(self, ITEM_POSTPONE);

    catalog_bind_path(statement, 1, path);
    catalog_bind_number(statement, 2, review_ns);
    while (catalog_step(statement))
        if (catalog_column_number(statement, 1) == 0)
            forget_due_version(self, catalog_column_number(statement, 0));
    catalog_end_or_break(self, statement);
}

/*
 * A versioned bucket has a prior for each of N equal files, and each of their N rows makes all of them
 * due when it goes. Two things keep that linear. Such priors get the time 1, which ITEMS_TO_REVIEW
 * finds only after all due rows. And we remember that a version's many priors are due already.
 *
 * Test: an_expiry_takes_linear_time_with_equal_priors, in query_test.c.
 */
void
catalog_priors_make_due(struct catalog *self, uint64_t version, uint64_t chain)
{
    enum { MANY_PRIORS = 16 };
    uint64_t *const due_version = &self->due_versions[version % DUE_VERSION_SLOTS];
    sqlite3_stmt *statement;

    if (*due_version != version) {
        statement = catalog_begin(self, ITEM_REVIEW_VERSION);
        catalog_bind_number(statement, 1, version);
        catalog_run_or_break(self, statement);
        if (sqlite3_changes(self->db) >= MANY_PRIORS)
            *due_version = version;
    }
    statement = catalog_begin(self, ITEM_REVIEW_CHAIN);
    catalog_bind_number(statement, 1, chain);
    catalog_run_or_break(self, statement);
}

void
catalog_items_clear(struct catalog *self)
{
    catalog_run_or_break(self, catalog_begin(self, ITEM_CLEAR));
    catalog_run_or_break(self, catalog_begin(self, VERSION_CLEAR));
}

void
catalog_priors_make_all_due(struct catalog *self)
{
    catalog_run_or_break(self, catalog_begin(self, ITEM_REVIEW_ALL));
}

void
catalog_version_put(struct catalog *self, const char *path, struct view origin, uint64_t bytes)
{
    sqlite3_stmt *statement = catalog_begin(self, VERSION_DELETE);

    catalog_bind_path(statement, 1, path);
    catalog_run_or_break(self, statement);
    if (origin.length == 0)
        return;
    statement = catalog_begin(self, VERSION_ADD);
    catalog_bind_path(statement, 1, path);
    sqlite3_bind_blob(statement, 2, origin.at, (int) origin.length, SQLITE_STATIC);
    catalog_bind_number(statement, 3, bytes);
    catalog_run_or_break(self, statement);
}

uint64_t
catalog_version_sums(struct catalog *self, size_t limit,
    void (*each)(void *context, struct view path, uint64_t bytes), void *context)
{
    sqlite3_stmt *statement = catalog_begin(self, VERSION_SUMS);
    const uint64_t total = catalog_step(statement) ? catalog_column_number(statement, 1) : 0;

    for (size_t i = 0; i < limit && total > 0 && catalog_step(statement); i++)
        each(context, catalog_column_bytes(statement, 0), catalog_column_number(statement, 1));
    catalog_end_or_break(self, statement);
    return total;
}
