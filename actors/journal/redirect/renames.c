/*
 * renames - handles the rename of a directory that brings its files under other rules.
 *
 * The rename does not wait for any content to move. Each backup gets the new rows, and takes or
 * drops its copies as it would after the rename of a single file. We note the remaining work in the
 * table `redirected`, in the same transaction:
 *
 *     a file with other targets  gets                 and offload.c
 *     -------------------------  -------------------  -------------------------------------------
 *     is on the primary          a new row, if any    treats the file like a new write
 *     is released                the mark `is_moved`  drops the former holders, or recalls the file
 *
 * So the old holders keep the content until it has reached either the primary or every new target.
 * The mark stays with the file through later renames.
 */
#include "actors/journal/redirect/redirect_internal.h"

#include "actors/journal/feed/feed.h"
#include "actors/policy/rules.h"
#include "backends/place/place.h"
#include "backends/request.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>

enum { PAGE_ROWS = 256 };

struct rename_search {
    struct journal *journal;
    const struct op *op;
    char last[PATH_BYTES_MAX + 1]; /* the last path that was found */
};

static bool
may_cross(const struct journal *self, const struct op *op)
{
    return op->is_directory && rules_differ_after_rename(self->conf, op->path, op->to);
}

static void
find_without_holder(void *context, const struct catalog_redirected *file)
{
    struct rename_search *search = context;
    const bool lacks_holder = file->is_released && file->holders.length == 0;
    const bool has_generated_id = file->content_id > CONTENT_ID_GENERATED;

    if (lacks_holder && has_generated_id &&
        path_overlaps(view_of(file->path), view_of(search->op->path)))
        strcpy(search->last, file->path);
}

/* Return true if a backup would drop the file's copy, and no backup that has the file keeps it. */
static bool
loses_last_copy(struct journal *self, const struct catalog_row *row, const char *to)
{
    const uint64_t old = rules_backups(self->conf, row->path, row->size);
    const uint64_t new = rules_backups(self->conf, to, row->size);

    return (old == 0 || (old & ~new) != 0) && (feed_holders(self, row) & new) == 0;
}

static bool
find_stranded(void *context, const struct catalog_row *row)
{
    struct rename_search *search = context;
    struct journal *self = search->journal;
    char *to;

    if (!row->is_placeholder)
        return true;
    to = memory_print("%s%s", search->op->to, row->path + strlen(search->op->path));
    if (rules_redirect_targets(self->conf, to, row->size) || loses_last_copy(self, row, to))
        strcpy(search->last, row->path);
    free(to);
    return !search->last[0];
}

/*
 * Refuse a rename that counts on the primary's copy, if that is only a placeholder. A backup that
 * excludes the new name would remove the old one unasked. A watcher then sends the file itself.
 *
 * Test: a_rename_takes_no_file_from_its_last_backup, in placeholders_guards_story.py.
 */
static enum outcome
check_placeholders(struct journal *self, const struct op *op, struct report *report)
{
    struct rename_search search = { self, op, "" };
    struct catalog_row row;

    if (!op->is_directory && catalog_row_get(self->catalog, op->path, &row))
        find_stranded(&search, &row);
    else if (may_cross(self, op) || (op->is_directory && rules_may_exclude_everywhere(self->conf)))
        catalog_brief_rows_below(self->catalog, op->path, 0, find_stranded, &search);
    if (!search.last[0])
        return DONE;
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "the primary keeps no copy of %s, and the rules for the new name would take it from its "
        "backups. Copy the file instead, and then remove it",
        path_excerpt(search.last).text);
}

/*
 * Refuse to rename a released file, or a directory above it, as long as no holder has confirmed the
 * file. Otherwise:
 *
 *     1. An import finds that the only copy of /a/x lies on a target, at that path. The target
 *        knows neither its content id nor its hash yet.
 *     2. A client renames /a to /b.
 *     3. The target gets a row for /b/x and a tombstone for /a/x, and nothing connects the two.
 *
 * This serves invariant 3.
 * Test: an_imported_file_is_not_renamed_before_its_holder_confirms_it, in redirect_story.py.
 */
enum outcome
renames_check(struct journal *self, const struct op *op, struct report *report)
{
    struct rename_search search = { self, op, "" };
    struct catalog_redirected file;

    if (op->content_id != 0 && catalog_redirected_get(self->catalog, op->path, &file))
        find_without_holder(&search, &file);
    if (op->is_directory && self->redirects->are_used)
        catalog_redirected_files(self->catalog, OPEN_REDIRECTED, CONTENT_ID_GENERATED, INT32_MAX,
            find_without_holder, &search);
    if (!search.last[0])
        return check_placeholders(self, op, report);
    return report_set(report, RETRY, CAUSE_BUSY,
        "no backup has confirmed the redirected file %s yet. Try again when its backups answer",
        path_excerpt(search.last).text);
}

/* Note the work for one file of the renamed directory, if its targets have changed. */
static void
follow_row(void *context, const struct catalog_row *row)
{
    struct rename_search *search = context;
    struct journal *self = search->journal;
    char *former = memory_print("%s%s", search->op->path, row->path + strlen(search->op->to));
    const uint64_t former_targets = rules_redirect_targets(self->conf, former, row->size);
    struct catalog_redirected file;
    struct report ignored; /* a failure breaks the catalog */

    free(former);
    strcpy(search->last, row->path);
    if (row->kind == MKDIR ||
        rules_redirect_targets(self->conf, row->path, row->size) == former_targets)
        return;
    if (catalog_redirected_get(self->catalog, row->path, &file) && file.is_released) {
        file.is_open = file.is_moved = true;
        catalog_redirected_put(self->catalog, &file, &ignored);
    } else {
        redirected_add(self, row->path, row->size, row->mtime_ns, row->mode);
    }
}

void
renames_note(struct journal *self, const struct op *op)
{
    struct rename_search search = { self, op, "" };

    if (!may_cross(self, op))
        return;
    while (catalog_rows(self->catalog, op->to, search.last, PAGE_ROWS, follow_row, &search) ==
        PAGE_ROWS)
        ;
    offload_soon(self);
}
