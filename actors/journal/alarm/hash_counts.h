#ifndef ACTORS_JOURNAL_ALARM_HASH_COUNTS_H
#define ACTORS_JOURNAL_ALARM_HASH_COUNTS_H

/* hash_counts - how many files of a watched folder have each content; a table with linear probing. */

#include <stddef.h>
#include <stdint.h>

/* The catalog stores the snapshot in this form. */
struct hash_count {
    uint64_t digest; /* the start of the hash; 0: the slot is free */
    int32_t taken;   /* files in the snapshot (alarm.h) */
    int32_t present;
};

/* A zeroed struct is empty. */
struct hash_counts {
    struct hash_count *slots;
    size_t capacity, used;
    uint64_t salt; /* so that nobody can make files that fall into the same slots */
};

struct hash_count hash_counts_get(const struct hash_counts *, uint64_t digest); /* or zeros */
/* Return the slot of a content, until the next call. One without any file may be dropped then. */
struct hash_count *hash_counts_slot(struct hash_counts *, uint64_t digest);

#endif
