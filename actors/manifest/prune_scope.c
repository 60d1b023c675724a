#include "actors/manifest/prune_scope.h"

#include "actors/manifest/query.h"
#include "base/names/object.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

enum { COPIES_MAX = 8, TURN_PATHS = 64 };

bool
prune_reaches(const struct prune_scope *scope, struct view path, uint64_t time_ns)
{
    const bool has_path = !scope->path[0] || view_is(path, scope->path) ||
        (path.length > 0 && path_is_under(path, view_of(scope->path)));

    return has_path && time_ns <= scope->before_ns;
}

bool
prune_covers(const struct prune_scope *scope, const struct message_item *old)
{
    return prune_reaches(scope, old->origin, old->end_ns);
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

bool
prune_covers_content(struct manifest *manifest, const struct prune_scope *scope,
    const struct item *prior)
{
    struct item_search searches[] = {
        { ITEMS_ROWS_WITH, .number = manifest_key(content_hash_view(prior->copy.hash)) },
        { ITEMS_CHAIN_ROWS, .number = prior->copy.chain },
    };
    struct item old = { .path = NULL };
    bool is_covered = true, has_row = false;

    for (size_t i = 0; i < sizeof searches / sizeof *searches; i++)
        while (is_covered && manifest_first(manifest, searches[i], &old)) {
            is_covered = prune_covers(scope, &old.row);
            has_row = true;
            searches[i].arrival = MAX(old.row.arrival, 1);
        }
    item_fini(&old);
    if (has_row)
        return is_covered;
    return prune_reaches(scope, prior->row.origin, content_end_ns(&manifest->head, &prior->row));
}

uint64_t
prune_measure(struct manifest *manifest, const struct prune_scope *scope, uint64_t last_arrival,
    struct fiber *fiber)
{
    struct item_pages pages = { ITEMS_VERSIONS, .directory = "/" };
    uint64_t bytes = 0;

    while (!fiber_is_cancelled(fiber) && manifest_next_page(manifest, &pages)) {
        while (item_pages_next(&pages))
            if (pages.item.row.end_arrival <= last_arrival &&
                prune_covers_content(manifest, scope, &pages.item))
                bytes += pages.item.copy.stored.size;
        fiber_pause(fiber);
    }
    item_pages_fini(&pages);
    return bytes;
}

/* Return true if the scope frees every copy of the row's content. A renamed file keeps one. */
static bool
frees_all_copies(struct manifest *manifest, const struct prune_scope *scope,
    const struct message_item *row)
{
    struct bytes found = { NULL, 0, 0 };
    struct item copy = { .path = NULL };
    bool frees_all = true;

    history_find_content(manifest, row, COPIES_MAX, &found);
    for (struct view rest = bytes_view(&found); frees_all && item_next(&rest, &copy);)
        frees_all = item_is_history(&copy) && prune_covers_content(manifest, scope, &copy);
    item_fini(&copy);
    bytes_free(&found);
    return frees_all;
}

/* Return true if the path has no file now, and the scope frees its newest version. */
static bool
loses_last_version(struct manifest *manifest, const struct prune_scope *scope, const char *path)
{
    struct item last = { .path = NULL };
    bool is_found = false, is_lost;

    while (!is_found && history_previous(&(struct history){ .manifest = manifest }, path, &last))
        is_found = last.row.kind == PUT &&
            (last.row.end_arrival == 0 ||
                history_availability(manifest, &last.row) != CONTENT_MISSING);
    is_lost = is_found && last.row.end_arrival > 0 &&
        prune_reaches(scope, view_of(path), last.row.end_ns) &&
        frees_all_copies(manifest, scope, &last.row);
    item_fini(&last);
    return is_lost;
}

void
prune_describe_losses(struct manifest *manifest, const struct prune_scope *scope,
    struct fiber *fiber, char text[REPORT_TEXT_BYTES])
{
    char path[PATH_BYTES_MAX + 1] = "/";
    const struct item_search next = { ITEMS_OLD_BELOW, "/", .after = path };
    struct item old = { .path = NULL };
    uint64_t files = 0;

    for (unsigned count = 1; !fiber_is_cancelled(fiber) && manifest_first(manifest, next, &old);
         count++) {
        snprintf(path, sizeof path, "%.*s", VIEW(old.row.origin));
        if (!path_is_internal(view_of(path)) && !path_is_in_snapshot(view_of(path)))
            files += loses_last_version(manifest, scope, path);
        if (count % TURN_PATHS == 0)
            fiber_pause(fiber);
    }
    item_fini(&old);
    snprintf(text, REPORT_TEXT_BYTES, "%" PRIu64 " file%s would be gone altogether", files,
        files == 1 ? "" : "s");
}
