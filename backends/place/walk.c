#include "backends/place/walk.h"

#include "backends/place/place.h"
#include "base/memory.h"

#include <assert.h>
#include <string.h>

/* The page size doubles: most directories are small, and a large directory needs few reads. */
enum { PAGE_LEAST = 256, PAGE_MOST = 8192 };

/* A directory that is partly walked. */
struct walk_level {
    size_t path_bytes; /* of the directory; 0 for "/" */
    size_t limit;
    struct names page;
    size_t at; /* in the page */
};

static struct walk_level *
top(struct walk *self)
{
    return &self->levels[self->level_count - 1];
}

/* Enter the directory in the first `path_bytes` of self->path. */
static void
push(struct walk *self, size_t path_bytes)
{
    struct walk_level *level;

    if (self->level_count == self->level_capacity) {
        self->level_capacity = self->level_capacity ? 2 * self->level_capacity : 8;
        self->levels = memory_resize(self->levels, self->level_capacity * sizeof *self->levels);
    }
    level = &self->levels[self->level_count++];
    *level = (struct walk_level){
        .path_bytes = path_bytes,
        .limit = PAGE_LEAST,
        .page = { .has_more = true },
    };
}

static void
pop(struct walk *self)
{
    names_free(&top(self)->page);
    self->level_count--;
}

void
walk_init(struct walk *self, const struct backend_kind *kind, struct backend *backend,
    const char *start)
{
    size_t length = strlen(start);

    assert(length <= PATH_BYTES_MAX);
    memset(self, 0, sizeof *self);
    self->kind = kind;
    self->backend = backend;
    memcpy(self->path, start, length + 1);
    push(self, length > 1 ? length : 0);
}

void
walk_fini(struct walk *self)
{
    while (self->level_count > 0)
        pop(self);
    flat_listing_fini(&self->flat);
    bytes_free(&self->partial);
    free(self->levels);
    self->levels = NULL;
}

void
walk_prune(struct walk *self)
{
    self->descends = false;
}

/* ---- listing ---------------------------------------------------------------------- */

/* A directory that is gone, or was replaced by a file or a link, counts as empty. */
static bool
has_vanished(const struct report *report)
{
    return cause_is_absent(report->cause) || report->cause == CAUSE_INVALID_PATH;
}

/*
 * Read the next page of the deepest level. False: the directory may not be listed, and is skipped.
 */
static bool
list(struct walk *self)
{
    struct walk_level *level = top(self);
    enum outcome outcome;

    if (level->page.count > 0)
        level->limit = 2 * level->limit < PAGE_MOST ? 2 * level->limit : PAGE_MOST;
    level->at = 0;
    if (level->path_bytes == 0)
        strcpy(self->path, "/");
    self->path[level->path_bytes ? level->path_bytes : 1] = '\0';
    outcome = blocking_list((struct blocking){ self->kind, self->backend, self->fiber },
        &(struct listing){ .path = self->path,
            .limit = level->limit,
            .flat = self->reads_ahead ? &self->flat : NULL },
        &level->page, &self->report);
    level->page.has_more &= level->page.count > 0;
    if (level->page.is_partial && !level->page.has_more)
        bytes_add(&self->partial, (struct view){ self->path, strlen(self->path) + 1 });
    if (outcome != DONE && self->reports_denied && self->report.cause == CAUSE_PERMISSION_DENIED)
        return false;
    if (outcome != DONE && (self->level_count == 1 || !has_vanished(&self->report)))
        self->outcome = outcome;
    return true;
}

/* ---- stepping ----------------------------------------------------------------------- */

static bool
is_visible(const struct walk *self)
{
    const struct view path = view_of(self->path);
    const bool is_at_top = !strchr(self->path + 1, '/');

    if (path_flaw(path) || (is_at_top && place_is_own_name(self->path + 1)))
        return false;
    return self->shows_internal || !path_is_internal(path);
}

/* Set path and entry from the page's next item. false: the item is hidden. */
static bool
take_item(struct walk *self)
{
    struct walk_level *level = top(self);
    const struct name *item = &level->page.at[level->at++];

    self->path[level->path_bytes] = '/';
    strcpy(self->path + level->path_bytes + 1, item->name);
    self->entry = item->entry;
    return is_visible(self);
}

enum walk_step
walk_next(struct walk *self)
{
    if (self->descends)
        push(self, strlen(self->path));
    self->descends = false;
    while (self->level_count > 0 && self->outcome == DONE) {
        struct walk_level *level = top(self);

        if (level->at < level->page.count) {
            if (!take_item(self))
                continue;
            self->descends = self->entry.is_directory;
            return WALK_ENTRY;
        }
        if (!level->page.has_more)
            pop(self);
        else if (!list(self))
            return WALK_DENIED;
    }
    return self->outcome == DONE ? WALK_OVER : WALK_FAILED;
}
