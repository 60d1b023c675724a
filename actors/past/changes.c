/* changes - merges the lists of several backups into the versions of each path. */
#include "actors/past/past.h"

#include <stdio.h>
#include <sys/param.h>

/* One backup's page. */
struct list {
    struct view rest;
    struct item head; /* without a path once the page has ended */
    const char *end;
};

/* The changes of one path. */
struct changes {
    struct past_change *at;
    size_t count;
};

/*
 * Add one backup's row, or merge it into the same change from another backup. The later date wins.
 */
static void
add(struct changes *self, struct item *take, uint64_t backup_bit)
{
    const struct message_item row = take->row;
    struct past_change *change;
    size_t i = 0;

    while (i < self->count &&
        ((self->at[i].backups & backup_bit) ||
            !history_is_same_change(&self->at[i].item.row, &row)))
        i++;
    if (i == self->count) {
        self->at = memory_resize(self->at, ++self->count * sizeof *self->at);
        self->at[i] = (struct past_change){ .backups = 0 };
        item_move(&self->at[i].item, take);
    }
    change = &self->at[i];
    row_merge_answer(&change->item.row, &row);
    change->backups |= backup_bit;
    change->holders |= row.state == ITEM_APPLIED ? backup_bit : 0;
    item_fini(take);
}

/*
 * Add a backup's rows of the path, and return the time of the oldest. If it lists a change in
 * several forms, as after a new key, the first form gives the date.
 */
static uint64_t
add_list(struct changes *self, struct list *list, const char *path, uint64_t backup_bit)
{
    struct item newer = { .path = NULL }, *older = &list->head;
    uint64_t last_ns = 0;

    while (older->path && strcmp(older->path, path) == 0) {
        if (newer.path && !history_is_same_change(&newer.row, &older->row))
            add(self, &newer, backup_bit);
        else if (newer.path && newer.row.state == ITEM_APPLIED)
            row_report_content(&older->row, /* is_available: */ true);
        item_move(&newer, older);
        item_next(&list->rest, older);
        last_ns = row_since_ns(&newer.row);
    }
    if (newer.path)
        add(self, &newer, backup_bit);
    return last_ns;
}

static int
newest_first(const void *one, const void *other)
{
    const uint64_t one_ns = ((const struct past_change *) one)->item.row.since_ns;
    const uint64_t other_ns = ((const struct past_change *) other)->item.row.since_ns;

    return (one_ns < other_ns) - (one_ns > other_ns);
}

/* Visit the changes of one path. Returns the time at which to continue, or 0 if none are left. */
static uint64_t
merge_path(struct list *lists, size_t count, const char *path, past_change_visitor *visit,
    void *context)
{
    struct changes all = { NULL, 0 };
    uint64_t next_ns = 0;

    for (size_t i = 0; i < count; i++) {
        const uint64_t last_ns = add_list(&all, &lists[i], path, UINT64_C(1) << i);

        if (lists[i].end && strcmp(lists[i].end, path) == 0)
            next_ns = MAX(next_ns, last_ns);
    }
    if (all.count > 0)
        qsort(all.at, all.count, sizeof *all.at, newest_first);
    for (size_t i = 0; i < all.count && all.at[i].item.row.since_ns > next_ns; i++) {
        all.at[i].has_gap = i > 0 && all.at[i - 1].item.row.previous_seq > all.at[i].item.row.seq;
        if (!visit(context, &all.at[i]))
            next_ns = all.at[i].item.row.since_ns;
    }
    for (size_t i = 0; i < all.count; i++)
        item_fini(&all.at[i].item);
    free(all.at);
    return next_ns;
}

/*
 * Return the lowest path that has a row or ends a page, or NULL. We skip paths outside the query,
 * because a hostile worker can send anything.
 */
static const char *
next_path(struct list *lists, size_t count, const struct history_query *query, bool *ends_page)
{
    const char *path = NULL, *end = NULL;

    for (struct list *list = lists; list < lists + count; list++) {
        while (list->head.path && !history_query_has(query, list->head.row.path))
            item_next(&list->rest, &list->head);
        path = past_lower(path, list->head.path);
        end = past_lower(end, list->end);
    }
    *ends_page = end && past_lower(end, path) == end;
    return *ends_page ? end : path;
}

/*
 * The path that ends a page may be incomplete, so we leave it for the next page. We split a path's
 * changes only if they fill a whole page.
 */
bool
past_merge_changes(const struct history_page *pages, size_t count,
    const struct history_query *query, past_change_visitor *visit, void *context,
    struct past_position *next)
{
    struct list *lists = memory_new((count + 1) * sizeof *lists);
    bool ends_page = false;

    for (size_t i = 0; i < count; i++) {
        lists[i] = (struct list){ bytes_view(&pages[i].rows), .end = pages[i].end };
        item_next(&lists[i].rest, &lists[i].head);
    }
    next->until_ns = 0;
    for (bool is_first = true; !ends_page && next->until_ns == 0; is_first = false) {
        const char *path = next_path(lists, count, query, &ends_page);

        if (!path)
            break;
        snprintf(next->path, sizeof next->path, "%s", path);
        next->until_ns = ends_page && !is_first
            ? UINT64_MAX
            : merge_path(lists, count, next->path, visit, context);
    }
    for (size_t i = 0; i < count; i++)
        item_fini(&lists[i].head);
    free(lists);
    return ends_page || next->until_ns > 0;
}
