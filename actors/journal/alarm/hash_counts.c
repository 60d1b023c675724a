#include "actors/journal/alarm/hash_counts.h"

#include <stdlib.h>
#include <string.h>

struct hash_count *
hash_counts_at(const struct hash_counts *self)
{
    return (void *) self->all.at;
}

size_t
hash_counts_length(const struct hash_counts *self)
{
    return self->all.length / sizeof(struct hash_count);
}

void
hash_counts_fini(struct hash_counts *self)
{
    bytes_free(&self->all);
    bytes_free(&self->directories);
}

static int
by_digest(const void *a, const void *b)
{
    const struct hash_count *one = a, *other = b;

    return (one->digest > other->digest) - (one->digest < other->digest);
}

size_t
hash_counts_index_of(const struct hash_counts *self, uint64_t digest)
{
    size_t low = 0;

    for (size_t high = hash_counts_length(self); low < high;) {
        const size_t middle = low + (high - low) / 2;

        if (hash_counts_at(self)[middle].digest < digest)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct hash_count *
hash_counts_find(const struct hash_counts *self, uint64_t digest)
{
    const size_t place = hash_counts_index_of(self, digest);

    return place < hash_counts_length(self) && hash_counts_at(self)[place].digest == digest
        ? &hash_counts_at(self)[place]
        : NULL;
}

static uint32_t
add_directory(struct hash_counts *self, struct view name)
{
    const uint32_t offset = (uint32_t) self->directories.length;

    bytes_add(&self->directories, name);
    bytes_add(&self->directories, (struct view){ "", 1 });
    return offset;
}

uint32_t
hash_counts_directory(struct hash_counts *self, struct view name)
{
    const struct bytes *names = &self->directories;

    for (size_t at = 0; at < names->length; at += strlen(names->at + at) + 1)
        if (view_is(name, names->at + at))
            return (uint32_t) at;
    return add_directory(self, name);
}

void
hash_counts_add(struct hash_counts *self, struct hash_count entry, const char *below)
{
    const struct view name = { below, strcspn(below, "/") };
    const bool is_in_directory = below[name.length] == '/';

    if (self->directories.length == 0)
        self->last_directory = add_directory(self, view_of("."));
    if (is_in_directory && !view_is(name, self->directories.at + self->last_directory))
        self->last_directory = add_directory(self, name);
    entry.directory = is_in_directory ? self->last_directory : 0;
    bytes_add(&self->all, (struct view){ (const char *) &entry, sizeof entry });
}

void
hash_counts_merge(struct hash_counts *self)
{
    struct hash_count *at = hash_counts_at(self);
    const size_t count = hash_counts_length(self);
    size_t kept = 0;

    if (count > 0)
        qsort(at, count, sizeof *at, by_digest);
    for (size_t i = 0; i < count;) {
        struct hash_count sum = at[i++];

        while (i < count && at[i].digest == sum.digest)
            sum.files += at[i++].files;
        if (sum.files > 0)
            at[kept++] = sum;
    }
    self->all.length = kept * sizeof *at;
}
