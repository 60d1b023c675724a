/*
 * frozen - the history that a promoted primary has from its time as a backup.
 *
 * The server starts one more actor for it, which never gets an ASSIGN. So its place stays closed,
 * and it answers as a paused backup does, with a history that reaches up to the promotion.
 *
 * Nothing changes the manifest or the priors any more, until a prune removes them all. But the
 * files at the clients' paths now belong to the primary, which replaces them without keeping a
 * prior. So we never trust the manifest about such a file.
 */
#include "actors/backup/requests/requests.h"

#include "actors/backup/claim/claim.h"
#include "actors/manifest/history.h"
#include "base/mtime.h"

constexpr size_t COPIES_MAX = 4;   /* of one version, from each kind of search */
constexpr size_t LOOKUPS_MAX = 16; /* at once, for one page */

/* ---- the manifest --------------------------------------------------------------------------- */

enum outcome
frozen_check_pruned(struct backup *self, struct fiber *fiber, struct report *report)
{
    struct answers *answers = &self->accesses.answers;
    const enum outcome outcome = blocking_lookup(backup_place(self, fiber),
        &(struct lookup){ .path = MANIFEST_DIRECTORY }, report);

    if (!is_absent(outcome, report))
        return outcome == DONE ? DONE : RETRY;
    if (!answers->is_opening) {
        manifest_close(&answers->manifest);
        claim_remove_index(self, self->args.frozen->id);
    }
    return report_set(report, REFUSED, CAUSE_UNSUPPORTED, "the primary's versions are pruned");
}

/* A saved index would not show a gap at the next opening. */
void
frozen_save_index(struct manifest *manifest)
{
    manifest->has_secrets = manifest->had_plain; /* for the place's next time as a backup */
    if (manifest->indexed.saved < manifest->head.number && !manifest->has_gap)
        manifest_save(manifest, &(struct report){});
}

/* ---- the files at the clients' paths -------------------------------------------------------- */

/* Test: a_file_that_has_changed_since_the_promotion_has_no_content_there, in versions_kept_story.py. */
void
frozen_doubt_sources(struct bytes *items)
{
    struct bytes doubted = {};
    struct item item = {};

    for (struct view rest = bytes_view(items); item_next(&rest, &item);)
        item_pack(path_is_internal(item.row.path) ? &item : &(struct item){ .row = item.row },
            &doubted);
    bytes_free(items);
    *items = doubted;
}

struct change_check {
    struct item change;
    struct bytes copies; /* the packed items that had its content at the promotion */
};

struct page_check {
    struct backup *backup;
    struct change_check *at;
    size_t count;
};

/* Besides the primary, a bucket's lifecycle rule may have removed a copy. */
static bool
is_still_there(struct blocking place, const struct item *item)
{
    const struct copy *copy = &item->copy;
    struct lookup found = { .path = item->path };

    if (path_is_internal(item->row.path) && !path_is_object_version(item->path))
        return true;
    if (blocking_lookup(place, &found, &(struct report){}) != DONE || found.entry.is_directory)
        return false;
    return path_is_object_version(item->path) || copy_matches_object(copy, &found.entry) ||
        (found.entry.size == copy->stored.size &&
            mtime_is_near(found.entry.mtime_ns, copy_mtime_ns(copy->mtime_ns)));
}

static void
check_change(struct fiber *fiber, size_t index, void *context)
{
    const struct page_check *self = context;
    struct change_check *check = &self->at[index];
    struct item copy = {};
    bool is_available = false;

    for (struct view rest = bytes_view(&check->copies); !is_available && item_next(&rest, &copy);)
        is_available = is_still_there(backup_place(self->backup, fiber), &copy);
    if (check->copies.length > 0)
        row_report_content(&check->change.row, is_available);
    item_fini(&copy);
}

/* We read the index before the first lookup, because it may be closed while we wait. */
void
frozen_check_changes(struct backup *self, struct fiber *fiber, struct bytes *rows)
{
    [[gnu::cleanup(bytes_free)]] struct bytes checks = {};
    struct change_check next = {};

    for (struct view rest = bytes_view(rows); item_next(&rest, &next.change);
         next = (struct change_check){}) {
        const struct message_item *row = &next.change.row;

        if (row->kind == PUT && row->state == ITEM_APPLIED && row->size > 0)
            history_sample_content(&self->accesses.answers.manifest, row, COPIES_MAX, &next.copies);
        bytes_add(&checks, (struct view){ (const char *) &next, sizeof next });
    }
    struct page_check page = { self, (void *) checks.at, checks.length / sizeof next };

    pool_for_each(host_pool(self->host), fiber, page.count, LOOKUPS_MAX, check_change, &page);
    rows->length = 0;
    for (size_t i = 0; i < page.count; i++) {
        item_pack(&(struct item){ .row = page.at[i].change.row }, rows);
        item_fini(&page.at[i].change);
        bytes_free(&page.at[i].copies);
    }
}
