/* changes - the versions of one path, from the lists of several backups. */
#include "actors/past/past.h"

#include <sys/param.h>

struct changes {
    struct past_change *at;
    size_t count;
};

/* Add one backup's row. The later of two dates counts. */
static void
add(struct changes *self, struct item *take, uint64_t backup_bit)
{
    struct past_change *change;
    size_t i = 0;

    while (i < self->count &&
        ((self->at[i].backups & backup_bit) ||
            !history_is_same_change(&self->at[i].item.row, &take->row)))
        i++;
    if (i == self->count) {
        self->at = memory_resize(self->at, ++self->count * sizeof *self->at);
        self->at[i] = (struct past_change){ .item = *take };
        take->path = NULL;
    }
    change = &self->at[i];
    change->item.row.since_ns =
        MAX(history_since_ns(&change->item.row), history_since_ns(&take->row));
    change->backups |= backup_bit;
    change->holders |= take->row.state == ITEM_APPLIED ? backup_bit : 0;
    item_fini(take);
}

/* Add a backup's list, and return the time of its last row. A change counts from its first form. */
static uint64_t
add_list(struct changes *self, struct view rest, const char *path, uint64_t backup_bit)
{
    struct item newer = { .path = NULL }, older = { .path = NULL };
    uint64_t last_ns = 0;

    while (item_next(&rest, &older) && strcmp(older.path, path) == 0) {
        if (newer.path && !history_is_same_change(&newer.row, &older.row))
            add(self, &newer, backup_bit);
        else if (newer.path && newer.row.state == ITEM_APPLIED)
            older.row.state = ITEM_APPLIED;
        item_fini(&newer);
        newer = older;
        older.path = NULL;
        last_ns = history_since_ns(&newer.row);
    }
    if (newer.path)
        add(self, &newer, backup_bit);
    item_fini(&older);
    return last_ns;
}

static int
newest_first(const void *one, const void *other)
{
    const uint64_t one_ns = ((const struct past_change *) one)->item.row.since_ns;
    const uint64_t other_ns = ((const struct past_change *) other)->item.row.since_ns;

    return (one_ns < other_ns) - (one_ns > other_ns);
}

uint64_t
past_merge_changes(const struct history_page *pages, size_t count, const char *path,
    bool (*visit)(void *context, const struct past_change *), void *context)
{
    struct changes all = { NULL, 0 };
    uint64_t next_ns = 0;

    for (size_t i = 0; i < count; i++) {
        const uint64_t last_ns = add_list(&all, bytes_view(&pages[i].rows), path, UINT64_C(1) << i);

        next_ns = pages[i].end ? MAX(next_ns, last_ns) : next_ns;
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
