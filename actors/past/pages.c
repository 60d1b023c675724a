/*
 * pages - walks the pages of several backups side by side. Any page may come from a hostile worker.
 */
#include "actors/past/past.h"

#include "actors/encryption/mac.h"

#include <sys/param.h>

struct cursor {
    struct view rest;
    struct item last, next; /* of one path; without a path once the page has ended */
};

size_t
past_base(const struct history_page *pages, size_t count)
{
    size_t base = count;

    for (size_t i = 0; i < count; i++)
        if (pages[i].span.point.since_ns > (base < count ? pages[base].span.point.since_ns : 0))
            base = i;
    return base;
}

bool
past_is_covered(const struct history_page *pages, size_t count, const struct history_query *query)
{
    for (size_t i = 0; i < count; i++)
        if (pages[i].span.point.arrival > 0 &&
            (query->is_consistent || pages[i].span.reached_ns >= query->at_ns))
            return true;
    return false;
}

/* A backup that has been away since may have a later point than that month's. */
uint64_t
past_month_ns(const struct history_page *pages, size_t count, const struct history_query *query)
{
    uint64_t month_ns = 0, point_ns = 0;

    for (size_t i = 0; i < count; i++) {
        month_ns = MAX(month_ns, pages[i].span.month_ns);
        point_ns = MAX(point_ns, pages[i].span.point.since_ns);
    }
    return month_ns > 0 && !past_is_covered(pages, count, query) ? MAX(month_ns, point_ns) : 0;
}

/*
 * A list of changes consists of single rows. Other pages consist of pairs, whose second row only
 * shows when the first one ended and so needs no MAC. Neither does a row that ended before the
 * point, because it only says that the path was absent.
 */
bool
past_is_authentic(const struct history_page *page, const struct history_query *query,
    struct keys *keys, uint64_t plain_ns)
{
    const bool is_list = query->rows == ROWS_ALL, has_one_time = query->rows == ROWS_AT_TIME;
    struct view rest = bytes_view(&page->rows);
    struct item item = { .path = NULL };
    bool is_authentic = true;

    for (size_t i = 0; is_authentic && item_next(&rest, &item); i++) {
        const uint64_t at_ns = has_one_time ? query->at_ns : row_since_ns(&item.row);
        const bool is_absence = has_one_time && past_has_ended(&item.row, &page->span);
        const bool is_second_of_pair = !is_list && i % 2 == 1;

        row_from_answer(&item.row); /* the merge uses the path */
        if (item.row.kind == PUT && !is_second_of_pair && !is_absence && at_ns >= plain_ns)
            is_authentic = mac_fits_row(keys, &item.row);
    }
    item_fini(&item);
    return is_authentic;
}

/* Move to the next path of the query after `after`. */
static void
advance(struct cursor *self, const struct history_query *query, const char *after)
{
    while (item_next(&self->rest, &self->last) && item_next(&self->rest, &self->next))
        if (strcmp(self->last.path, after) > 0 && history_query_has(query, self->last.row.path))
            return;
    item_fini(&self->last);
}

const char *
past_lower(const char *one, const char *other)
{
    return !one || (other && strcmp(other, one) < 0) ? other : one;
}

static const struct message_item *
row_at(const struct item *item, const char *path)
{
    return item->path && item->row.kind != NO_ROW && strcmp(item->path, path) == 0 ? &item->row
                                                                                   : NULL;
}

bool
past_merge_pages(const struct history_page *pages, size_t count, const struct history_query *query,
    past_visitor *visit, void *context, char after[PATH_BYTES_MAX + 1])
{
    struct cursor *cursors = memory_new((count + 1) * sizeof *cursors);
    struct past_rows *rows = memory_new((count + 1) * sizeof *rows);
    const char *start = query->after ? query->after : "", *end = NULL;
    bool is_stopped = false;

    memmove(after, start, strlen(start) + 1);
    for (size_t i = 0; i < count; i++) {
        cursors[i].rest = bytes_view(&pages[i].rows);
        advance(&cursors[i], query, after);
        end = past_lower(end, pages[i].end);
    }
    for (;;) {
        struct past_version version;
        const char *path = NULL;

        for (size_t i = 0; i < count; i++)
            path = past_lower(path, cursors[i].last.path);
        if (!path || past_lower(path, end) != path)
            break;
        for (size_t i = 0; i < count; i++)
            rows[i] = (struct past_rows){ &pages[i].span, row_at(&cursors[i].last, path),
                row_at(&cursors[i].next, path) };
        version = past_merge(rows, count, query);
        is_stopped = (version.row || version.has_gap) && !visit(context, path, &version);
        if (is_stopped)
            break;
        strcpy(after, path);
        for (size_t i = 0; i < count; i++)
            if (cursors[i].last.path && strcmp(cursors[i].last.path, after) == 0)
                advance(&cursors[i], query, after);
    }
    if (end && !is_stopped)
        strcpy(after, end);
    for (size_t i = 0; i < count; i++) {
        item_fini(&cursors[i].last);
        item_fini(&cursors[i].next);
    }
    free(cursors);
    free(rows);
    return end || is_stopped;
}
