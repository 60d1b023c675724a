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

/* Enter the directory in the first `path_bytes` of self->path, and begin after `after`. */
static void
push(struct walk *self, size_t path_bytes, struct view after)
{
    struct walk_level *level;

    if (self->level_count == self->level_room) {
        self->level_room = self->level_room ? 2 * self->level_room : 8;
        self->levels = memory_resize(self->levels, self->level_room * sizeof *self->levels);
    }
    level = &self->levels[self->level_count++];
    *level = (struct walk_level){
        .path_bytes = path_bytes,
        .limit = PAGE_LEAST,
        .page = { .has_more = true, .last = view_dup(after) },
    };
}

static void
pop(struct walk *self)
{
    names_free(&top(self)->page);
    self->level_count--;
}

/* Push a level for each parent of `after`, and a level for `after` in case it is a directory. */
static bool
resume(struct walk *self, struct view after)
{
    size_t bytes = self->start_bytes;
    struct view rest, part;

    if (after.length > PATH_BYTES_MAX - bytes - 1)
        return false;
    self->path[bytes] = '/';
    memcpy(self->path + bytes + 1, after.at, after.length);
    self->path[bytes + 1 + after.length] = '\0';
    rest = (struct view){ self->path + bytes, after.length + 1 };
    if (path_flaw(rest))
        return false;
    while (path_next(&rest, &part)) {
        push(self, bytes, part);
        bytes += 1 + part.length;
    }
    push(self, bytes, (struct view){ NULL, 0 });
    return true;
}

bool
walk_init(struct walk *self, const struct backend_kind *kind, struct backend *backend,
    const char *start, struct view after)
{
    size_t length = strlen(start);

    assert(length <= PATH_BYTES_MAX);
    memset(self, 0, sizeof *self);
    self->kind = kind;
    self->backend = backend;
    memcpy(self->path, start, length + 1);
    self->start_bytes = length > 1 ? length : 0;
    if (after.length > 0)
        return resume(self, after);
    push(self, self->start_bytes, after);
    return true;
}

void
walk_fini(struct walk *self)
{
    while (self->level_count > 0)
        pop(self);
    free(self->levels);
    self->levels = NULL;
}

void
walk_prune(struct walk *self)
{
    self->descends = false;
}

struct view
walk_relative(const struct walk *self)
{
    return view_of(self->path + self->start_bytes + 1);
}

/* ---- listing ---------------------------------------------------------------------- */

/* A directory that is gone, or was replaced by a file or a link, counts as empty. */
static bool
has_vanished(const struct report *report)
{
    return cause_is_absent(report->cause) || report->cause == CAUSE_INVALID_PATH;
}

/* Read the next page of the deepest level. False: the directory may not be listed, and is skipped. */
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
        &(struct listing){ .path = self->path, .limit = level->limit }, &level->page,
        &self->report);
    level->page.has_more &= level->page.count > 0;
    if (outcome != DONE && self->tells_closed && self->report.cause == CAUSE_PERMISSION_DENIED)
        return false;
    if (outcome != DONE && (self->level_count == 1 || !has_vanished(&self->report)))
        self->outcome = outcome;
    return true;
}

/* ---- stepping ----------------------------------------------------------------------- */

/* Set path and entry from the page's next item. false: the item is hidden. */
static bool
take_item(struct walk *self)
{
    struct walk_level *level = top(self);
    const struct name *item = &level->page.at[level->at++];

    self->path[level->path_bytes] = '/';
    strcpy(self->path + level->path_bytes + 1, item->name);
    self->entry = item->entry;
    return !path_flaw(view_of(self->path)) &&
        (self->shows_internal || !path_is_internal(view_of(self->path))) &&
        (strchr(self->path + 1, '/') || !place_is_own_name(self->path + 1));
}

static bool
may_descend(const struct walk *self)
{
    return self->entry.is_directory && (self->depth == 0 || self->level_count < self->depth);
}

enum walk_step
walk_next(struct walk *self)
{
    if (self->descends)
        push(self, strlen(self->path), (struct view){ NULL, 0 });
    self->descends = false;
    while (self->level_count > 0 && self->outcome == DONE) {
        struct walk_level *level = top(self);

        if (level->at < level->page.count) {
            if (!take_item(self))
                continue;
            self->descends = may_descend(self);
            return WALK_ENTRY;
        }
        if (!level->page.has_more || (self->depth > 0 && self->level_count > self->depth))
            pop(self);
        else if (!list(self))
            return WALK_CLOSED;
    }
    return self->outcome == DONE ? WALK_OVER : WALK_FAILED;
}
