/*
 * placeholders - the rows of files that the primary does not have itself (base/placeholder.h).
 *
 * A backup gets such a file from its watched folder, or from another backup. If neither can supply it,
 * the reader lets the row wait, as if for another row. That is no failure, so there is no quarantine.
 * But the backup asks ever more rarely, and so we tell it when a source is back.
 */
#include "actors/journal/feed/feed_internal.h"

#include "actors/policy/rules.h"
#include "base/clock.h"
#include "base/memory.h"
#include "transport/folder.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

/* The last report of a folder's watcher. */
struct folder_source {
    struct folder_source *next;
    uint64_t until_ms;
    enum health_code code;
    uint64_t back_ns; /* when it was last out of reach */
    uint64_t held;
    char held_paths[FOLDER_LIST_BYTES];
    char top[];
};

/* ---- the backups as sources ------------------------------------------------------------------ */

uint64_t
feed_holders(struct journal *self, const struct catalog_row *row)
{
    uint64_t holders = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        if ((conf_durable_receivers(self->conf) >> b & 1) && !feed_excludes(self, b, row) &&
            !feed_lacks(self, b, row))
            holders |= UINT64_C(1) << b;
    return holders;
}

uint64_t
feed_open_holders(struct journal *self, const struct catalog_row *row)
{
    uint64_t holders = feed_holders(self, row);

    for (unsigned b = 0; b < self->backup_count; b++)
        if (!self->feeds->at[b].session.is_open)
            holders &= ~(UINT64_C(1) << b);
    return holders;
}

bool
feed_needs_real_copy(const struct journal *self, const struct catalog_row *row)
{
    return row->is_placeholder && !rules_allow_placeholder(self->conf, row->path, row->size);
}

bool
feed_expects_holder(struct journal *self, const struct catalog_row *row)
{
    struct catalog_failed failed;

    for (unsigned b = 0; b < self->backup_count; b++)
        if ((conf_durable_receivers(self->conf) >> b & 1) && self->feeds->at[b].session.is_open &&
            !feed_excludes(self, b, row) &&
            !catalog_failed_get(self->catalog, self->ids[b], row->path, &failed))
            return true;
    return false;
}

struct kept_search {
    struct journal *journal;
    unsigned backup;
    void (*visit)(void *context, const char *path);
    void *context;
};

static bool
visit_if_kept(void *context, const struct catalog_failed *failed)
{
    const struct kept_search *search = context;
    struct journal *self = search->journal;
    struct catalog_row row;

    if (catalog_row_get(self->catalog, failed->path, &row) && row.is_placeholder &&
        !feed_needs_real_copy(self, &row) && feed_excludes(self, search->backup, &row))
        search->visit(search->context, row.path);
    return true;
}

void
feeds_visit_kept_copies(struct journal *self, void (*visit)(void *, const char *), void *context)
{
    for (unsigned b = 0; b < self->backup_count; b++)
        if (self->feeds->at[b].has_failed_placeholders)
            catalog_failed_each(self->catalog, self->ids[b], "/", visit_if_kept,
                &(struct kept_search){ self, b, visit, context });
}

void
feeds_retry_placeholders(struct journal *self, const char *path)
{
    for (unsigned b = 0; b < self->backup_count; b++)
        if (self->feeds->at[b].failed > 0 && self->feeds->at[b].has_failed_placeholders)
            feed_post(self, b,
                (struct message){ .tag = RETRY_NOW, .retry_now.path = view_of(path) }, NULL);
}

/* ---- the folders as sources ------------------------------------------------------------------ */

static struct folder_source *
find_folder(const struct journal *self, const char *top)
{
    struct folder_source *folder = self->feeds->folders;

    while (folder && strcmp(folder->top, top) != 0)
        folder = folder->next;
    return folder;
}

static bool
is_out_of_reach(const struct journal *self, const struct folder_source *folder)
{
    return !folder || journal_listening_ms(self) >= folder->until_ms ||
        folder->code == HEALTH_FOLDER_UNREADABLE;
}

static bool
is_healthy(const struct journal *self, const struct folder_source *folder)
{
    return !is_out_of_reach(self, folder) &&
        (folder->code == HEALTH_CODES || folder->code == HEALTH_FOLDER_POLLED);
}

/* A file that the watcher cannot send says nothing about those that it has sent. */
static bool
may_lack_files(const struct journal *self, const struct folder_source *folder)
{
    return is_out_of_reach(self, folder) ||
        (!is_healthy(self, folder) && folder->code != HEALTH_FOLDER_FAILING);
}

void
feeds_note_folder(struct journal *self, const char *top, uint64_t until_ms, enum health_code code)
{
    struct folder_source *folder = find_folder(self, top);

    if (!folder) {
        folder = memory_new(sizeof *folder + strlen(top) + 1);
        strcpy(folder->top, top);
        LL_PREPEND(self->feeds->folders, folder);
    }
    if (is_out_of_reach(self, folder))
        folder->back_ns = clock_wall_ns();
    if (may_lack_files(self, folder) && (code != folder->code || code == HEALTH_CODES))
        feeds_retry_placeholders(self, top);
    folder->until_ms = until_ms;
    folder->code = code;
}

void
feeds_note_held(struct journal *self, const char *top, uint64_t count, const char *lines)
{
    struct folder_source *folder = find_folder(self, top);

    folder->held = count;
    snprintf(folder->held_paths, sizeof folder->held_paths, "%s", lines);
}

/* If a report does not name all held paths, any path may be among the others. */
static bool
is_held(const struct folder_source *folder, struct view below)
{
    uint64_t named = 0;

    for (const char *line = folder->held_paths; strchr(line, '\n'); line = strchr(line, '\n') + 1) {
        const struct view held = { line, strcspn(line, "\n") };

        if (view_equal(below, held) || path_is_under(below, held))
            return true;
        named++;
    }
    return folder->held > named;
}

bool
feed_is_lost(struct journal *self, const char *path)
{
    const struct conf_folder *conf = conf_folder_of(self->conf, path);
    const struct folder_source *folder = conf ? find_folder(self, conf->target) : NULL;
    struct catalog_row row;

    return !is_out_of_reach(self, folder) && catalog_row_get(self->catalog, path, &row) &&
        row.is_placeholder && feed_holders(self, &row) == 0 &&
        path_is_under(view_of(path), view_of(folder->top)) &&
        is_held(folder, view_of(path + strlen(folder->top) + 1));
}

bool
feeds_folder_is_healthy(const struct journal *self, const char *path)
{
    const struct conf_folder *conf = conf_folder_of(self->conf, path);

    return conf && is_healthy(self, find_folder(self, conf->target));
}

uint64_t
feeds_folder_back_ns(const struct journal *self, const char *path)
{
    const struct conf_folder *conf = conf_folder_of(self->conf, path);
    const struct folder_source *folder = conf ? find_folder(self, conf->target) : NULL;

    if (!conf)
        return 0;
    return may_lack_files(self, folder) ? FOLDER_IS_ABSENT : folder->back_ns;
}

void
feeds_free_folders(struct journal *self)
{
    struct folder_source *folder, *next;

    LL_FOREACH_SAFE(self->feeds->folders, folder, next)
    {
        free(folder);
    }
}
