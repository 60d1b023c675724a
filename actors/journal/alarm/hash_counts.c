#include "actors/journal/alarm/hash_counts.h"

#include <stdlib.h>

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

void
hash_counts_add(struct hash_counts *self, uint64_t digest, int32_t files)
{
    const struct hash_count entry = { .digest = digest, .files = files };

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
