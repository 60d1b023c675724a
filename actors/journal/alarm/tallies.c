#include "actors/journal/alarm/tallies.h"

#include <stdlib.h>
#include <string.h>

struct tally *
tallies_at(const struct tallies *self)
{
    return (void *) self->all.at;
}

size_t
tallies_count(const struct tallies *self)
{
    return self->all.length / sizeof(struct tally);
}

void
tallies_fini(struct tallies *self)
{
    bytes_free(&self->all);
    bytes_free(&self->directories);
}

static int
by_digest(const void *a, const void *b)
{
    const struct tally *one = a, *other = b;

    return (one->digest > other->digest) - (one->digest < other->digest);
}

size_t
tallies_place_of(const struct tallies *self, uint64_t digest)
{
    size_t low = 0;

    for (size_t high = tallies_count(self); low < high;) {
        const size_t middle = low + (high - low) / 2;

        if (tallies_at(self)[middle].digest < digest)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct tally *
tallies_find(const struct tallies *self, uint64_t digest)
{
    const size_t place = tallies_place_of(self, digest);

    return place < tallies_count(self) && tallies_at(self)[place].digest == digest
        ? &tallies_at(self)[place]
        : NULL;
}

void
tallies_add(struct tallies *self, struct tally tally, const char *below)
{
    const struct view name = { below, strcspn(below, "/") };
    const bool is_in_directory = below[name.length] == '/';

    if (self->directories.length == 0) {
        bytes_add(&self->directories, (struct view){ ".", sizeof "." });
        self->last_directory = 0;
    }
    if (is_in_directory && !view_is(name, self->directories.at + self->last_directory)) {
        self->last_directory = (uint32_t) self->directories.length;
        bytes_add(&self->directories, name);
        bytes_add(&self->directories, (struct view){ "", 1 });
    }
    tally.directory = is_in_directory ? self->last_directory : 0;
    bytes_add(&self->all, (struct view){ (const char *) &tally, sizeof tally });
}

void
tallies_merge(struct tallies *self)
{
    struct tally *at = tallies_at(self);
    const size_t count = tallies_count(self);
    size_t kept = 0;

    if (count > 0)
        qsort(at, count, sizeof *at, by_digest);
    for (size_t i = 0; i < count;) {
        struct tally sum = at[i++];

        while (i < count && at[i].digest == sum.digest)
            sum.files += at[i++].files;
        if (sum.files > 0)
            at[kept++] = sum;
    }
    self->all.length = kept * sizeof *at;
}
