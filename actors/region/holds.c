#include "actors/region/holds.h"

#include "base/memory.h"
#include "base/names/object.h"
#include "base/names/path.h"

#include <sys/param.h>

/* A packed hold has one of these, its path, a NUL, and for SOME_KEYS the filter. */
enum { ONE_PATH = 'p', A_TREE = 't', SOME_KEYS = 'k' };

static void
hold_fini(struct hold *self)
{
    free(self->path);
    free(self->changed);
}

void
holds_fini(struct holds *self)
{
    while (self->count > 0)
        hold_fini(&self->at[--self->count]);
    free(self->at);
    *self = (struct holds){};
}

static bool
reaches(uint64_t number, uint64_t mark)
{
    return mark != 0 && number >= mark;
}

bool
marks_reach(struct marks rows, struct marks until)
{
    return reaches(rows.question, until.question) || reaches(rows.seq, until.seq) ||
        reaches(rows.position, until.position);
}

static uint64_t
later_mark(uint64_t one, uint64_t other)
{
    return one == 0 || other == 0 ? 0 : MAX(one, other);
}

/* Return marks that are reached only when both of these are. */
static struct marks
later_marks(struct marks one, struct marks other)
{
    return (struct marks){ later_mark(one.question, other.question), later_mark(one.seq, other.seq),
        later_mark(one.position, other.position) };
}

static void
add(struct holds *self, const char *path, bool is_tree, const struct key_filter *changed,
    struct marks until)
{
    for (size_t i = 0; i < self->count; i++) {
        struct hold *hold = &self->at[i];

        if (hold->is_tree != is_tree || !hold->changed != !changed || strcmp(hold->path, path) != 0)
            continue;
        hold->until = later_marks(hold->until, until);
        if (changed)
            key_filter_add_all(hold->changed, changed);
        return;
    }
    if (self->count == HOLDS_MAX) {
        for (size_t i = 0; i < self->count; i++)
            until = later_marks(until, self->at[i].until);
        holds_fini(self);
        path = "/";
        is_tree = true;
        changed = nullptr;
    }
    self->at = memory_resize(self->at, (self->count + 1) * sizeof *self->at);
    self->at[self->count++] = (struct hold){ view_dup(view_of(path)), is_tree, until,
        changed ? memcpy(memory_new(sizeof *changed), changed, sizeof *changed) : nullptr };
}

void
holds_add(struct holds *self, const char *path, bool is_tree, struct marks until)
{
    add(self, path, is_tree, nullptr, until);
}

/* A path without a key, such as the bucket's, counts as changed with any object. */
static bool
may_have_changed(const struct key_filter *changed, const char *path)
{
    [[gnu::cleanup(bytes_free)]] struct bytes key = {};

    return !changed ||
        key_filter_has(changed,
            object_add_key(&key, view_of(path)) ? bytes_view(&key) : view_of(""));
}

void
holds_add_changed(struct holds *self, const char *directory, const struct key_filter *changed,
    struct marks until)
{
    if (may_have_changed(changed, directory))
        add(self, directory, true, changed, until);
}

bool
holds_release(struct holds *self, struct marks rows)
{
    const size_t count = self->count;

    for (size_t i = count; i-- > 0;)
        if (marks_reach(rows, self->at[i].until)) {
            hold_fini(&self->at[i]);
            self->at[i] = self->at[--self->count];
        }
    return self->count < count;
}

void
holds_await_question(struct holds *self, uint64_t question)
{
    for (size_t i = 0; i < self->count; i++)
        self->at[i].until = (struct marks){ .question = question };
}

static bool
is_within(const char *path, const char *top)
{
    return !top[1] || strcmp(path, top) == 0 || path_is_under(view_of(path), view_of(top));
}

bool
holds_cover(const struct holds *self, const char *path)
{
    for (size_t i = 0; i < self->count; i++)
        if (self->at[i].is_tree
                ? is_within(path, self->at[i].path) && may_have_changed(self->at[i].changed, path)
                : strcmp(path, self->at[i].path) == 0)
            return true;
    return false;
}

bool
holds_cover_listing(const struct holds *self, const char *directory)
{
    for (size_t i = 0; i < self->count; i++)
        if (is_within(self->at[i].path, directory))
            return true;
    return holds_cover(self, directory);
}

bool
holds_have_tree(const struct holds *self)
{
    for (size_t i = 0; i < self->count; i++)
        if (self->at[i].is_tree)
            return true;
    return false;
}

void
holds_pack(const struct holds *self, struct bytes *into)
{
    for (size_t i = 0; i < self->count; i++) {
        const struct hold *hold = &self->at[i];
        const char kind = hold->changed ? SOME_KEYS : hold->is_tree ? A_TREE : ONE_PATH;

        bytes_add(into, (struct view){ &kind, 1 });
        bytes_add(into, (struct view){ hold->path, strlen(hold->path) + 1 });
        if (hold->changed)
            bytes_add(into, (struct view){ (const char *) hold->changed, sizeof *hold->changed });
    }
}

void
holds_unpack(struct holds *self, struct view packed, uint64_t question)
{
    while (packed.length > 1 && memchr(packed.at + 1, '\0', packed.length - 1)) {
        const struct view rest = view_after(packed, strlen(packed.at + 1) + 2);
        const bool has_filter =
            packed.at[0] == SOME_KEYS && rest.length >= sizeof(struct key_filter);

        add(self, packed.at + 1, packed.at[0] != ONE_PATH,
            has_filter ? (const struct key_filter *) rest.at : nullptr,
            (struct marks){ .question = question });
        packed = view_after(rest, has_filter ? sizeof(struct key_filter) : 0);
    }
}
