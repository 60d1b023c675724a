/*
 * manifests - a start without a catalog takes the redirected files from the backups' manifests.
 *
 * The scan of the primary finds no released file. So each backup lists its redirected rows once,
 * when its place opens, and before the backup gets any row. decide_listed() chooses between such a
 * row and the catalog. A backup that lags can bring a removed file back, but loses none.
 *
 * The maps on the primary tell which files to expect. Until their targets have answered, these maps
 * stay unchanged, and the status has a problem.
 */

#include "actors/journal/redirect/redirect_internal.h"

#include "actors/backup/item.h"
#include "actors/encryption/form.h"
#include "actors/encryption/mac.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/rows/rows.h"
#include "actors/policy/rules.h"
#include "base/log.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>

/* ---- one row ---------------------------------------------------------------------------------- */

static bool
has_file_as_parent(struct journal *self, const char *path)
{
    char *parent = view_dup(path_parent(view_of(path)));
    struct catalog_row row;
    bool is_file = false;

    for (; parent[1] && !is_file; parent[path_parent(view_of(parent)).length] = '\0')
        is_file = catalog_row_get(self->catalog, parent, &row) && row.kind != MKDIR;
    free(parent);
    return is_file;
}

/* Collect the facts. `known` is the file with the listed content id, or NULL. */
static struct listed_facts
collect_facts(struct journal *self, unsigned backup, const struct item *listed,
    const struct catalog_redirected *known)
{
    struct listed_facts facts = { .seq = listed->row.seq,
        .is_from_target =
            rules_redirect_targets(self->conf, listed->path, listed->row.size) >> backup & 1,
        .is_known = known != NULL };
    struct catalog_redirected other;
    struct catalog_row row;
    const bool exists = catalog_row_get(self->catalog, listed->path, &row);
    const bool is_released =
        catalog_redirected_get(self->catalog, listed->path, &other) && other.is_released;

    facts.path_seq = row.seq;
    facts.has_confirmed_file = is_released && other.holders.length > 0;
    facts.is_blocked = (exists && !is_released) || journal_is_changing(self, listed->path) ||
        has_file_as_parent(self, listed->path);
    if (known) {
        catalog_row_get(self->catalog, known->path, &row);
        facts.known_seq = row.seq;
        facts.is_blocked |= !known->is_released || journal_is_changing(self, known->path);
    }
    return facts;
}

/*
 * Write the row. A keyed hash cannot be converted, so rows/inspection.c then reads the content, and
 * compares it with that hash.
 */
static void
put_row(struct journal *self, unsigned backup, const struct item *listed)
{
    const struct form plain = form_plain(self->conf->keys);
    const bool may_be_keyed =
        self->conf->keys && (self->conf->backups[backup].is_encrypted || self->conf->allows_plain);
    struct catalog_row row = { .path = listed->path,
        .seq = listed->row.seq,
        .kind = PUT,
        .size = listed->row.size,
        .mtime_ns = listed->row.mtime_ns,
        .mode = listed->row.mode & 0777 };
    struct attributes attributes;

    if (!may_be_keyed)
        content_hash_from(row.hash, listed->row.hash);
    else if (mac_is_required(self->conf))
        inspection_expect(self, listed->row.content_id, listed->row.hash);
    form_attributes(&plain, listed->path, listed->row.attributes, &attributes);
    row.attributes = attributes_if_valid(&attributes);
    rows_renew(self, row);
}

/*
 * Remove the name that a backup with a lag has listed. The tombstone gets the lowest possible seq,
 * because another file may have taken that name between two renames.
 */
static void
remove_former_name(struct journal *self, const char *path, uint64_t former_seq)
{
    catalog_change_begin(self->catalog, path, NULL);
    catalog_redirected_forget(self->catalog, path);
    catalog_row_put(self->catalog,
        &(struct catalog_row){ .path = path, .kind = REMOVE, .seq = former_seq + 1 });
    catalog_change_end(self->catalog);
    map_changes(self, path);
}

static void
take_listed(struct journal *self, unsigned backup, const struct item *listed)
{
    struct redirected_copy copy = { .file.holders.at = copy.holders };
    const bool is_known = redirected_find(self, listed->row.content_id, &copy);
    const struct listed_facts facts =
        collect_facts(self, backup, listed, is_known ? &copy.file : NULL);
    const enum listed_action action = decide_listed(facts);

    if (action == LISTED_IGNORE)
        return;
    if (action == LISTED_TAKE_ROW && is_known && strcmp(copy.path, listed->path) != 0)
        remove_former_name(self, copy.path, facts.known_seq);
    catalog_change_begin(self->catalog, listed->path, NULL);
    if (action == LISTED_TAKE_ROW) {
        put_row(self, backup, listed);
        copy.file = (struct catalog_redirected){ .path = listed->path,
            .content_id = listed->row.content_id,
            .holders = copy.file.holders,
            .size = listed->row.size,
            .mtime_ns = listed->row.mtime_ns,
            .mode = listed->row.mode & 0777,
            .is_released = true,
            .is_open = true };
    }
    holders_add(self, &copy, backup);
    redirected_put(self, &copy.file);
    catalog_change_end(self->catalog);
    redirects_mark_used(self);
}

static bool
is_authentic(const struct journal *self, unsigned backup, const struct item *listed)
{
    if (!mac_is_required(self->conf) ||
        (listed->row.origin.length == 0 && mac_fits_row(self->conf->keys, &listed->row)))
        return true;
    LOG(ERROR, "row_forged", "backup=%s path=%s", log_quote(self->backups[backup].name),
        log_quote(listed->path));
    return false;
}

/* A worker may be hostile. No listed row counts as newer than the loss of the catalog. */
void
manifests_take_row(struct journal *self, unsigned backup, struct view packed)
{
    struct item listed = { .path = NULL };

    if (journal_awaits_manifest(self, backup) && item_next(&packed, &listed) &&
        listed.row.content_id != 0 && listed.row.size <= INT64_MAX &&
        strchr(listed.path + 1, '/') && !path_is_internal(listed.row.path) &&
        is_authentic(self, backup, &listed)) {
        listed.row.seq = MIN(listed.row.seq, catalog_number(self->catalog, CATALOG_LOST) - 1);
        take_listed(self, backup, &listed);
    }
    item_fini(&listed);
}

/* ---- the files that the maps name ------------------------------------------------------------- */

void
manifests_expect(struct journal *self, const char *path, uint64_t targets)
{
    struct expected_files *expected = &self->redirects->expected;
    char ids[4 * BACKUPS_MAX];

    targets &= ~journal_set_of_ids(self, bytes_view(&expected->targets));
    bytes_add(&expected->targets, (struct view){ ids, journal_ids_of_set(self, targets, ids) });
    bytes_add(&expected->paths, (struct view){ path, strlen(path) + 1 });
}

void
manifests_complete_import(struct journal *self)
{
    self->redirects->expected.completes_import = true;
}

static bool
awaits_target(struct journal *self)
{
    const uint64_t targets =
        journal_set_of_ids(self, bytes_view(&self->redirects->expected.targets));

    for (unsigned b = 0; b < self->backup_count; b++)
        if ((targets >> b & 1) && journal_awaits_manifest(self, b))
            return true;
    return false;
}

/* Return true if every expected file is known, or if no further answer can come. */
static bool
has_expected_files(struct journal *self)
{
    const struct bytes *paths = &self->redirects->expected.paths;
    const bool can_wait = awaits_target(self);
    struct catalog_row row;

    for (size_t at = 0; at < paths->length; at += strlen(paths->at + at) + 1) {
        if (catalog_row_get(self->catalog, paths->at + at, &row) || row.seq > 0)
            continue;
        if (can_wait)
            return false;
        LOG(ERROR, "redirect_lost", "path=%s reason=%s", log_quote(row.path),
            log_quote("a map names this file, but the manifests of its targets do not"));
    }
    return true;
}

void
manifests_end(struct journal *self, unsigned backup)
{
    struct expected_files *expected = &self->redirects->expected;

    if (!journal_awaits_manifest(self, backup))
        return;
    journal_note_manifest(self, backup);
    journal_commit_soon(self); /* the log's next records may rely on the new rows */
    if (!expected->completes_import || !has_expected_files(self))
        return;
    expected->completes_import = self->has_unknown_maps = false;
    bytes_free(&expected->paths);
    catalog_note_number(self->catalog, IMPORTED, 1);
    maps_thaw(self);
}
