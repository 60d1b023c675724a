/* sources_catalog - adds whatever is left of the catalog and the journal to the inventory. */
#include "actors/recovery/recovery_internal.h"

#include "actors/journal/journal.h"
#include "actors/recovery/stages.h"

#include <inttypes.h>
#include <stdio.h>

static struct message_item
item_of(const struct catalog_row *row)
{
    return (struct message_item){ .path = view_of(row->path),
        .seq = row->seq,
        .changed_ns = row->changed_ns,
        .kind = row->kind == MKDIR || row->kind == REMOVE ? row->kind : PUT,
        .size = row->size,
        .mode = row->mode,
        .mtime_ns = row->mtime_ns,
        .hash = content_hash_view(row->hash),
        .attributes = row->attributes,
        .excluded = content_hash_view(row->hash).length == 0,
        .state = ITEM_APPLIED };
}

static bool
add_catalog_row(void *run, const struct catalog_row *row)
{
    struct recovery_run *self = run;
    const struct message_item item = item_of(row);

    if (row->kind != REMOVE || row->seq > 0)
        source_add_row(self, &self->sources[SOURCE_PRIMARY], item, ROLE_IN_POINT,
            item.kind == PUT ? COPY_POSSIBLE : COPY_ABSENT, row->path);
    return self->outcome == DONE;
}

/*
 * Add a record of the journal. We copy its content to a place in memory, so that it can be read
 * like any other copy. Large content is in a stage, which may have survived on the primary.
 */
static void
add_record(void *run, const struct catalog_row *row, const char *stage, struct view content)
{
    struct recovery_run *self = run;
    struct recovery_source *journal = &self->sources[SOURCE_JOURNAL];
    char path[32];
    struct report report;

    if (stage)
        stages_list_add(&self->stages, stage, "");
    snprintf(path, sizeof path, "/%" PRIu64, row->seq);
    run_check(self,
        blocking_change(journal->place,
            &(struct change){ .kind = PUT, .path = path, .size = content.length, .mode = 0600 },
            content.at, &report),
        &report);
    source_add_row(self, stage ? &self->sources[SOURCE_PRIMARY] : journal, item_of(row),
        ROLE_LISTED, COPY_POSSIBLE, stage ? stage : path);
}

/*
 * Add the rows of the journal and the catalog. Even if the catalog is lost, the journal may still
 * hold the last small files.
 */
enum outcome
sources_load_catalog(struct recovery_run *self, struct report *report)
{
    struct recovery_source *journal = &self->sources[SOURCE_JOURNAL];
    struct catalog *catalog = self->destination ? self->destination->catalog : NULL, *empty = NULL;
    enum outcome outcome;

    if (!self->destination)
        return DONE;
    journal->place.kind = backend_kind_find("memory");
    outcome = journal->place.kind->open(&journal->place.backend,
        &(struct backend_args){ .name = journal->name, .place = self->destination->directory },
        report);
    if (outcome == DONE && !catalog)
        outcome = catalog_open(&empty, NULL, report);
    if (outcome == DONE && !catalog)
        outcome = catalog_use_keys(empty, self->conf->keys, /* encrypts: */ false, report);
    if (outcome == DONE)
        outcome = journal_salvage(self->conf, self->destination->directory,
            catalog ? catalog : empty, add_record, self, report);
    catalog_close(&empty);
    journal->answers = true;
    self->sources[catalog ? SOURCE_PRIMARY : SOURCE_JOURNAL].has_rows = true;
    if (outcome != DONE || !catalog)
        return outcome;
    catalog_rows_after(catalog, 0, add_catalog_row, self);
    return catalog_is_broken(catalog, report) ? REFUSED : DONE;
}
