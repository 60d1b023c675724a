#include "actors/manifest/prune_scope.h"

#include "actors/manifest/query.h"
#include "actors/manifest/thinning.h"
#include "base/memory.h"
#include "base/names/object.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#define uthash_malloc(bytes) memory_new(bytes)
#include <uthash.h>

enum { COPIES_MAX = 8, TURN_PATHS = 64, MANY_ROWS = 16 };

bool
prune_reaches(const struct prune_scope *scope, struct view path, uint64_t time_ns)
{
    const bool has_path = !scope->path[0] || view_is(path, scope->path) ||
        (path.length > 0 && path_is_under(path, view_of(scope->path)));

    return has_path && time_ns <= scope->before_ns;
}

/* Return true if a spared point has an arrival from `first` up to, but without, `end`. */
static bool
spares_point(const struct prune_scope *scope, uint64_t first, uint64_t end)
{
    uint64_t arrival;

    for (size_t at = 0; at < scope->spared.length; at += sizeof arrival) {
        memcpy(&arrival, scope->spared.at + at, sizeof arrival);
        if (first <= arrival && arrival < end)
            return true;
    }
    return false;
}

static bool
would_expire(const struct prune_scope *scope, const struct message_item *old)
{
    return scope->expired_use_ns > 0 && old->end_use_ns <= scope->expired_use_ns &&
        !spares_point(scope, old->arrival, old->end_arrival);
}

bool
prune_covers(const struct prune_scope *scope, const struct message_item *old)
{
    if (scope->last_arrival > 0)
        return old->end_arrival <= scope->last_arrival && old->end_use_ns <= scope->last_use_ns;
    return prune_reaches(scope, old->origin, old->end_ns) || would_expire(scope, old);
}

/*
 * Return the time at which the content has ended. After a crash, a row may still name a redirected
 * file's content by its path, so we go by how long we have kept it. Other content without a row serves
 * no version, and we may have found it long after its end, so any prune frees it.
 */
static uint64_t
content_end_ns(const struct message_segment *head, const struct message_item *prior)
{
    const uint64_t kept_ns = head->use_ns - MIN(prior->end_use_ns, head->use_ns);

    if (prior->end_ns != UNKNOWN_NS || view_begins(prior->path, PRIOR_DIRECTORY))
        return prior->end_ns;
    return head->clock_ns - MIN(kept_ns, head->clock_ns);
}

/*
 * Return true if a present row may need content that we have found without an item. Otherwise:
 *
 *     1. A client removes /a. The full place makes a prior of it, but no segment fits.
 *     2. We crash. The manifest has /a as a present file again, and no old row leads to the prior.
 *     3. We give up a month before the tombstone comes again, and the newest version goes with it.
 *
 * Test: a_prune_spares_a_version_whose_end_a_crash_has_lost, in backup_months_test.c.
 */
static bool
may_serve_present_row(struct manifest *manifest, const struct item *prior)
{
    const struct item_search chain = { ITEMS_CHAIN_COPIES, .number = prior->copy.chain,
        .limit = SIZE_MAX };
    struct bytes found = {};
    struct item twin = {};
    bool is_found = false;

    if (prior->row.end_ns != UNKNOWN_NS)
        return false;
    manifest_find(manifest, &prior->copy, 0, COPIES_MAX, &found);
    if (prior->copy.chain != 0)
        catalog_items(manifest->index, &chain, &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &twin);)
        is_found |= !item_is_history(&twin);
    bytes_free(&found);
    return is_found;
}

/* As prune_covers_content(). `rows` gets the number of old rows that we had to read. */
static bool
covers_content(struct manifest *manifest, const struct prune_scope *scope, const struct item *prior,
    size_t *rows)
{
    struct item_search searches[] = {
        { ITEMS_ROWS_WITH, .number = manifest_key(content_hash_view(prior->copy.hash)) },
        { ITEMS_CHAIN_ROWS, .number = prior->copy.chain },
    };
    struct item old = { .path = NULL };
    bool is_covered = true;

    *rows = 0;
    for (size_t i = 0; i < sizeof searches / sizeof *searches; i++)
        while (is_covered && manifest_first(manifest, searches[i], &old)) {
            is_covered = prune_covers(scope, &old.row);
            ++*rows;
            searches[i].arrival = MAX(old.row.arrival, 1);
        }
    item_fini(&old);
    if (*rows > 0)
        return is_covered;
    return prune_reaches(scope, prior->row.origin, content_end_ns(&manifest->head, &prior->row)) &&
        !may_serve_present_row(manifest, prior);
}

bool
prune_covers_content(struct manifest *manifest, const struct prune_scope *scope,
    const struct item *prior)
{
    return covers_content(manifest, scope, prior, &(size_t){ 0 });
}

struct known_content {
    uint64_t key[2]; /* of the hash; the chain */
    bool is_covered;
    UT_hash_handle hh;
};

bool
prune_cache_covers(struct prune_cache *self, const struct item *prior)
{
    const uint64_t key[] = { manifest_key(content_hash_view(prior->copy.hash)), prior->copy.chain };
    struct known_content *known;
    bool is_covered;
    size_t rows;

    if (self->old_rows_put != self->manifest->indexed.old_rows_put)
        prune_cache_fini(self);
    self->old_rows_put = self->manifest->indexed.old_rows_put;
    HASH_FIND(hh, self->known, key, sizeof key, known);
    if (known)
        return known->is_covered;
    is_covered = covers_content(self->manifest, self->scope, prior, &rows);
    if (rows >= MANY_ROWS) {
        known = memory_new(sizeof *known);
        *known = (struct known_content){ { key[0], key[1] }, .is_covered = is_covered };
        HASH_ADD(hh, self->known, key, sizeof key, known);
    }
    return is_covered;
}

void
prune_cache_fini(struct prune_cache *self)
{
    struct known_content *known, *next;

    HASH_ITER(hh, self->known, known, next)
    {
        HASH_DEL(self->known, known);
        free(known);
    }
}

/* ---- previews ------------------------------------------------------------------------------- */

uint64_t
prune_measure(struct manifest *manifest, const struct prune_scope *scope, uint64_t last_arrival,
    struct fiber *fiber)
{
    struct item_pages pages = { ITEMS_VERSIONS, .directory = "/" };
    struct prune_cache cache = { manifest, scope, .known = NULL };
    uint64_t bytes = 0;

    while (!fiber_is_cancelled(fiber) && manifest_next_page(manifest, &pages)) {
        while (item_pages_next(&pages))
            if (pages.item.row.end_arrival <= last_arrival &&
                prune_cache_covers(&cache, &pages.item))
                bytes += pages.item.copy.stored.size;
        fiber_pause(fiber);
    }
    item_pages_fini(&pages);
    prune_cache_fini(&cache);
    return bytes;
}

/* Return true if the scope frees every copy of the row's content. A renamed file keeps one. */
static bool
frees_all_copies(struct prune_cache *cache, const struct message_item *row)
{
    struct bytes found = { NULL, 0, 0 };
    struct item copy = { .path = NULL };
    bool frees_all = true;

    history_sample_content(cache->manifest, row, COPIES_MAX, &found);
    for (struct view rest = bytes_view(&found); frees_all && item_next(&rest, &copy);)
        frees_all = item_is_history(&copy) && prune_cache_covers(cache, &copy);
    item_fini(&copy);
    bytes_free(&found);
    return frees_all;
}

/* Return true if the path has no file now, and the scope frees its newest version. */
static bool
loses_last_version(struct prune_cache *cache, const char *path)
{
    struct manifest *manifest = cache->manifest;
    struct item last = { .path = NULL };
    bool is_found = false, is_lost;

    while (!is_found && history_previous(&(struct history){ .manifest = manifest }, path, &last))
        is_found = last.row.kind == PUT &&
            (last.row.end_arrival == 0 ||
                history_availability(manifest, &last.row) != CONTENT_MISSING);
    is_lost = is_found && last.row.end_arrival > 0 &&
        (prune_reaches(cache->scope, view_of(path), last.row.end_ns) ||
            would_expire(cache->scope, &last.row)) &&
        frees_all_copies(cache, &last.row);
    item_fini(&last);
    return is_lost;
}

void
prune_add_expiry(struct manifest *manifest, struct prune_scope *scope, struct keep_settings set)
{
    const struct message_segment *head = &manifest->head;
    const uint64_t keep_ns = MIN(set.days, head->keep_days) * DAY_NS;
    const struct retention r = { .keep_months = MIN(set.months, head->keep_months),
        .limit_ns = UINT64_MAX,
        .certain_ns = head->use_ns };
    struct item_pages pages = { ITEMS_BELOW, .directory = KEPT_POINTS };
    const struct message_item *kept = &pages.item.row;

    if (set.days >= head->keep_days && set.months >= head->keep_months)
        return;
    scope->expired_use_ns = head->use_ns - MIN(keep_ns, head->use_ns);
    while (manifest_next_page(manifest, &pages))
        while (item_pages_next(&pages)) {
            if (kept->period_ns < DAY_NS)
                continue;
            const struct month_facts facts = history_month_facts(manifest, kept);

            if (thinning_of_month(&r, &facts) > 0)
                bytes_add(&scope->spared,
                    (struct view){ (const char *) &kept->arrival, sizeof kept->arrival });
        }
    item_pages_fini(&pages);
}

/* Count the months beyond keep_days that would go. Other points may still await their review there. */
static uint64_t
count_months(struct manifest *manifest, const struct prune_scope *scope)
{
    struct item_pages pages = { ITEMS_BELOW, .directory = KEPT_POINTS };
    const struct message_item *kept = &pages.item.row;
    uint64_t months = 0;

    while (!scope->path[0] && manifest_next_page(manifest, &pages))
        while (item_pages_next(&pages)) {
            const bool expires =
                scope->expired_use_ns > 0 && !spares_point(scope, kept->arrival, kept->arrival + 1);

            months += history_is_month(manifest, kept) && history_ends_month(manifest, kept) &&
                (MAX(kept->since_ns + 1, kept->end_ns) <= scope->before_ns || expires);
        }
    item_pages_fini(&pages);
    return months;
}

void
prune_describe_losses(struct manifest *manifest, const struct prune_scope *scope,
    struct fiber *fiber, char text[REPORT_TEXT_BYTES])
{
    char path[PATH_BYTES_MAX + 1] = "/";
    const struct item_search next = { ITEMS_OLD_BELOW, "/", .after = path };
    struct item old = { .path = NULL };
    struct prune_cache cache = { manifest, scope, .known = NULL };
    const uint64_t months = count_months(manifest, scope);
    uint64_t files = 0;

    for (unsigned count = 1; !fiber_is_cancelled(fiber) && manifest_first(manifest, next, &old);
         count++) {
        snprintf(path, sizeof path, "%.*s", VIEW(old.row.origin));
        if (!path_is_internal(view_of(path)) && !path_is_in_snapshot(view_of(path)))
            files += loses_last_version(&cache, path);
        if (count % TURN_PATHS == 0)
            fiber_pause(fiber);
    }
    item_fini(&old);
    prune_cache_fini(&cache);
    snprintf(text, REPORT_TEXT_BYTES, "%" PRIu64 " file%s would be gone altogether", files,
        files == 1 ? "" : "s");
    if (months > 0)
        snprintf(text + strlen(text), REPORT_TEXT_BYTES - strlen(text),
            ", and so would %" PRIu64 " monthly recovery point%s", months, months == 1 ? "" : "s");
}
