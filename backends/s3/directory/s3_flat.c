/*
 * s3_flat - a window on the flat listing of a place. A walk takes its directories from the window,
 * and so pays one LIST for 1,000 keys, not one for each directory.
 *
 *     keys     a/1  a/2  b/  b/1  b/c/1  d/1  d/2  d/3  e/1
 *     window                 └─────────────────┘
 *
 * The window has no gaps. Here, the window begins after b/. The window answers for b/ and b/c/,
 * and grows for d/. For a/ or e/, the window begins anew. So a walk may take directories in any
 * order, and pays at most one page for a tree that the walk skips.
 *
 * A tree may have more keys than the window. s3_list.c then lists the rest of the tree's top
 * directory with a delimiter, and the window slides over the subdirectories.
 */
#include "backends/s3/directory/s3_listed.h"

enum { WINDOW_KEYS = 16000 };

const char *
flat_last_key(const struct flat_listing *self)
{
    return self->keys.count > 0 ? self->keys.at[self->keys.count - 1].name : self->after;
}

size_t
flat_index_after(const struct flat_listing *self, const char *key)
{
    size_t low = 0, high = self->keys.count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (strcmp(self->keys.at[middle].name, key) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

bool
flat_has_tree(const struct flat_listing *self, const char *prefix)
{
    return !self->keys.has_more || strncmp(flat_last_key(self), prefix, strlen(prefix)) > 0;
}

static bool
has_start_of_tree(const struct flat_listing *self, const char *prefix)
{
    return self->after && strcmp(self->after, prefix) <= 0 &&
        (!self->keys.has_more || strcmp(prefix, flat_last_key(self)) <= 0);
}

static void
restart(struct flat_listing *self, const char *after)
{
    flat_listing_fini(self);
    self->after = view_dup(view_of(after));
    self->keys.has_more = true;
}

/* Drop the keys up to `after`. */
static void
slide(struct flat_listing *self, const char *after)
{
    struct names *keys = &self->keys;
    const size_t dropped = flat_index_after(self, after);

    for (size_t i = 0; i < dropped; i++)
        free(keys->at[i].name);
    keys->count -= dropped;
    memmove(keys->at, keys->at + dropped, keys->count * sizeof *keys->at);
    free(self->after);
    self->after = view_dup(view_of(after));
}

/*
 * Append the next page. A service may refuse a flat listing, ignore its start, or list keys in
 * another order. Such a service may still list single directories.
 */
static enum outcome
grow(struct job *job, struct flat_listing *self)
{
    char *root = key_below(job->place->bucket->prefix);
    const struct list_query query = { .prefix = root, .after = flat_last_key(self) };
    struct listed_page page = { 0 };
    const enum outcome outcome = listed_next_settled(job, &query, &page);

    self->is_unsupported = outcome == REFUSED ||
        (outcome == RETRY &&
            (job->report.cause == CAUSE_DAMAGED || job->report.cause == CAUSE_UNSUPPORTED));
    for (size_t i = 0; i < page.count; i++) {
        const struct entry entry = listed_entry(&page.at[i]);

        self->is_unsupported |=
            page.at[i].is_prefix || strcmp(page.at[i].key, flat_last_key(self)) <= 0;
        names_add(&self->keys, page.at[i].key, &entry);
    }
    if (outcome == DONE)
        self->keys.has_more = page.has_more;
    listed_free(&page);
    free(root);
    return self->is_unsupported ? DONE : outcome;
}

enum outcome
flat_move_to(struct job *job, struct flat_listing *self, const char *prefix)
{
    enum outcome outcome = DONE;

    if (!has_start_of_tree(self, prefix))
        restart(self, prefix);
    while (outcome == DONE && !self->is_unsupported && !flat_has_tree(self, prefix)) {
        if (self->keys.count >= WINDOW_KEYS)
            slide(self, prefix);
        if (self->keys.count >= WINDOW_KEYS)
            break;
        outcome = grow(job, self);
    }
    return outcome;
}
