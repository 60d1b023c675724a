#ifndef ACTORS_JOURNAL_ALARM_HASH_COUNTS_H
#define ACTORS_JOURNAL_ALARM_HASH_COUNTS_H

/*
 * hash_counts - a sorted table of how many files of a watched folder have each content. The alarm
 * (alarm.h) keeps its daily snapshot of the folder in this form, and the catalog stores it as it
 * is.
 */

#include "base/bytes.h"

#include <stdint.h>

/* The files with one content. */
struct hash_count {
    uint64_t digest; /* the start of the hash */
    int32_t files;
    uint32_t unused;
};

struct hash_counts {
    struct bytes all; /* sorted by digest, except during a scan */
};

struct hash_count *hash_counts_at(const struct hash_counts *);
size_t hash_counts_length(const struct hash_counts *);
void hash_counts_fini(struct hash_counts *);

void hash_counts_add(struct hash_counts *, uint64_t digest, int32_t files);
/* Sort, add up the counts of each content, and drop those without a file. */
void hash_counts_merge(struct hash_counts *);

/* These two need sorted counts. */
struct hash_count *hash_counts_find(const struct hash_counts *, uint64_t digest); /* or NULL */
/* Return the index of the first count whose digest is not lower. */
size_t hash_counts_index_of(const struct hash_counts *, uint64_t digest);

#endif
