#include "actors/region/holds.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <sys/param.h>

enum { ONE_PATH = 'p', A_TREE = 't' }; /* a packed hold has one of these, its path, and a NUL */

void
holds_fini(struct holds *self)
{
    while (self->count > 0)
        free(self->at[--self->count].path);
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

void
holds_add(struct holds *self, const char *path, bool is_tree, struct marks until)
{
    for (size_t i = 0; i < self->count; i++)
        if (self->at[i].is_tree == is_tree && strcmp(self->at[i].path, path) == 0) {
            self->at[i].until = later_marks(self->at[i].until, until);
            return;
        }
    if (self->count == HOLDS_MAX) {
        for (size_t i = 0; i < self->count; i++)
            until = later_marks(until, self->at[i].until);
        holds_fini(self);
        path = "/";
        is_tree = true;
    }
    self->at = memory_resize(self->at, (self->count + 1) * sizeof *self->at);
    self->at[self->count++] = (struct hold){ view_dup(view_of(path)), is_tree, until };
}

bool
holds_release(struct holds *self, struct marks rows)
{
    const size_t count = self->count;

    for (size_t i = count; i-- > 0;)
        if (marks_reach(rows, self->at[i].until)) {
            free(self->at[i].path);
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
        if (self->at[i].is_tree ? is_within(path, self->at[i].path)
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
        bytes_add(into, (struct view){ &(char){ self->at[i].is_tree ? A_TREE : ONE_PATH }, 1 });
        bytes_add(into, (struct view){ self->at[i].path, strlen(self->at[i].path) + 1 });
    }
}

void
holds_unpack(struct holds *self, struct view packed, uint64_t question)
{
    while (packed.length > 1 && memchr(packed.at + 1, '\0', packed.length - 1)) {
        holds_add(self, packed.at + 1, packed.at[0] != ONE_PATH,
            (struct marks){ .question = question });
        packed = view_after(packed, strlen(packed.at + 1) + 2);
    }
}
