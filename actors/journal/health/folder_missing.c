/*
 * folder_missing - finds the files of a watched folder whose content the server has lost, so that
 * the watcher can send them again. The same goes for a placeholder that the rules no longer allow, once
 * `config apply` runs, or a backup waits to drop its copy. We also name a file for which the folder has
 * given a backup wrong bytes, because only the watcher can tell an edit from damage.
 */

#include "actors/journal/health/health_internal.h"

#include "actors/journal/feed/feed.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/journal/rows/findings.h"
#include "transport/folder.h"

#include <string.h>

enum { MISSING_ROWS = 1024 }; /* examined for one report */

struct missing_search {
    struct journal *journal;
    const char *top;
    uint64_t *after;
    struct bytes *paths;
};

/* Add a path to the list, if it lies in the folder and the list has space. */
static void
add_missing(const struct missing_search *search, const char *path)
{
    const char *top = search->top;

    if (search->paths->length < FOLDER_LIST_BYTES && path_is_under(view_of(path), view_of(top)))
        bytes_add(search->paths,
            (struct view){ path + strlen(top) + 1, strlen(path) - strlen(top) });
}

static void
add_if_unreachable(void *context, const struct catalog_redirected *file)
{
    const struct missing_search *search = context;
    const bool is_unreachable = file->is_released && file->holders.length > 0 &&
        !journal_set_of_ids(search->journal, file->holders);

    if (search->paths->length < FOLDER_LIST_BYTES)
        *search->after = file->content_id;
    if (is_unreachable)
        add_missing(search, file->path);
}

/* Add the files that a place lacks or has damaged: any on the primary, and redirected ones elsewhere. */
static void
add_findings(const struct missing_search *search, unsigned place)
{
    struct catalog *catalog = search->journal->catalog;
    const uint32_t id = place > 0 ? search->journal->ids[place - 1] : 0;
    struct catalog_finding finding = { .path = "" };
    struct catalog_redirected file;
    char owner[PATH_BYTES_MAX + 1];

    if (catalog_finding_count(catalog, id, FINDING_MISSING) == 0 &&
        catalog_finding_count(catalog, id, FINDING_DAMAGED) == 0)
        return;
    if (place == 0)
        strcpy(finding.path, search->top);
    for (size_t i = 0; i < MISSING_ROWS && catalog_finding_next(catalog, id, &finding); i++)
        if ((finding.kind == FINDING_MISSING || finding.kind == FINDING_DAMAGED) &&
            finding_owner(search->journal, place, finding.path, owner) &&
            (place == 0 || (catalog_redirected_get(catalog, owner, &file) && file.is_released)))
            add_missing(search, owner);
}

static bool
add_if_misplaced(void *context, const struct catalog_row *row)
{
    const struct missing_search *search = context;

    if (feed_needs_real_copy(search->journal, row))
        add_missing(search, row->path);
    return search->paths->length < FOLDER_LIST_BYTES;
}

static bool
add_if_awaited(void *context, const struct catalog_failed *failed)
{
    const struct missing_search *search = context;
    struct catalog_row row;

    if (!catalog_row_get(search->journal->catalog, failed->path, &row))
        return true;
    if (row.is_placeholder && row.position == failed->position && failed->cause == CAUSE_DAMAGED)
        add_missing(search, row.path);
    return add_if_misplaced(context, &row);
}

static void
add_placeholders(struct missing_search *search)
{
    struct journal *self = search->journal;

    if (self->config_apply_phase != CONFIG_APPLY_IDLE) {
        catalog_brief_rows_below(self->catalog, search->top, self->lost_position, add_if_misplaced,
            search);
        return;
    }
    for (unsigned b = 0; b < self->backup_count; b++)
        if (feed_of(self, b)->has_failed_placeholders)
            catalog_failed_each(self->catalog, self->ids[b], search->top, add_if_awaited, search);
}

void
folder_list_missing(struct journal *self, const char *top, uint64_t *after, struct bytes *paths)
{
    struct missing_search search = { self, top, after, paths };
    struct unreachable first;

    if (redirected_find_unreachable(self, &first) &&
        catalog_redirected_files(self->catalog, ALL_REDIRECTED, *after, MISSING_ROWS,
            add_if_unreachable, &search) < MISSING_ROWS &&
        paths->length < FOLDER_LIST_BYTES)
        *after = 0;
    for (unsigned place = 0; place <= self->backup_count; place++)
        add_findings(&search, place);
    add_placeholders(&search);
}
