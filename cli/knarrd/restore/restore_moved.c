/*
 * restore_moved - files whose rename was under way at a backup.
 *
 * The only copy of such a file may wait in /.knarr-moved (actors/backup/moved.c). The manifest has
 * the new name, unless the backup had not got that row yet.
 */
#include "cli/knarrd/restore/restore_internal.h"

#include "actors/backup/backup.h"
#include "actors/backup/manifest.h"
#include "actors/reader/prover/proxy.h"
#include "backends/request.h"
#include "backends/shorthand.h"
#include "base/memory.h"

#include <stdio.h>

/* The row is newer than the file that the same backup has at the path. */
static bool
takes_all(void *context, const char *path, const struct entry *source, const struct entry *target)
{
    (void) context, (void) path, (void) source;
    return !target || !target->is_directory;
}

static bool
copy_to(struct copier *all, const char *content, const char *path)
{
    struct copier copier = *all;
    struct report report;
    struct entry entry;

    if (!path_overlaps(view_of(path), view_of(all->start)))
        return true;
    copier.start = path;
    copier.content = content;
    copier.takes = all->is_whole ? takes_all : all->takes;
    copier.has_copied = NULL;
    if (copier_run(&copier, &report) != DONE || copier.failed > all->failed)
        return false;
    all->files = copier.files;
    all->bytes = copier.bytes;
    return backend_look(all->target.kind, all->target.backend, path, &entry, &report) == DONE &&
        !entry.is_directory;
}

/* False: the content has not reached the primary. */
static bool
restore_content(struct manifest *manifest, struct copier *copier, const struct item *moved)
{
    struct bytes found = { NULL, 0, 0 };
    struct item item = { .path = NULL };
    bool has_name = false, is_copied = true;

    if (!moved->row.moved || moved->row.until <= manifest->head.whole_seq)
        return true; /* the backup has completed the rename */
    manifest_find_wanting(manifest, content_hash_view(moved->copy.hash), SIZE_MAX, &found);
    manifest_find(manifest, &moved->copy, 0, SIZE_MAX, &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &item);) {
        if (!copy_has(&moved->copy, item.row.hash) || path_is_internal(item.row.path))
            continue;
        has_name = true;
        if (item.row.state != ITEM_APPLIED)
            is_copied &= copier && copy_to(copier, moved->path, item.path);
    }
    bytes_free(&found);
    return has_name && is_copied;
}

static void
restore_listed(struct restore *self, const struct conf_backend *backup, struct copier *copier,
    struct manifest *manifest, const char *name)
{
    char *path = memory_print(PRIOR_DIRECTORY "/%s", name);
    struct item moved = { .path = NULL };

    if (!manifest_get(manifest, path, &moved) || !restore_content(manifest, copier, &moved)) {
        self->warnings++;
        fprintf(stderr,
            "knarrd: a file was being renamed, and may be missing. '%s' has its content at %s\n",
            backup->name, path_excerpt(path).text);
    }
    item_fini(&moved);
    free(path);
}

enum outcome
restore_moved(struct restore *self, const struct conf_backend *backup, struct copier *copier,
    struct report *report)
{
    const struct listing listing = { .path = PRIOR_DIRECTORY, .limit = 256 };
    struct manifest manifest = { .index = NULL };
    struct names names = { .has_more = true };
    struct copier_side stored = { NULL, NULL };
    enum outcome outcome =
        restore_open(self->conf, backup, place_kind(backup->kind), &stored, report);
    const struct blocking place = { stored.kind, stored.backend, NULL };

    while (outcome == DONE && names.has_more) {
        outcome = blocking_list(place, &listing, &names, report);
        if (names.count > 0 && !manifest.index)
            outcome = manifest_open(&manifest, place, NULL, report);
        for (size_t i = 0; i < names.count && outcome == DONE; i++)
            restore_listed(self, backup, copier, &manifest, names.at[i].name);
    }
    names_free(&names);
    manifest_close(&manifest);
    restore_close(&stored);
    return is_absent(outcome, report) ? DONE : outcome;
}
