#ifndef ACTORS_JOURNAL_ALARM_TALLIES_H
#define ACTORS_JOURNAL_ALARM_TALLIES_H

/* tallies - how many files of a folder have each content. The catalog stores this form of a snapshot. */

#include "base/bytes.h"

#include <stdint.h>

/* The files with one content. */
struct tally {
    uint64_t digest; /* the start of the hash */
    int32_t files;
    uint32_t directory; /* of one of these files: an offset in `directories` */
};

struct tallies {
    struct bytes all;         /* sorted by digest, except during a scan */
    struct bytes directories; /* at the top of the folder; each name ends with a NUL */
    uint32_t last_directory;
};

struct tally *tallies_at(const struct tallies *);
size_t tallies_count(const struct tallies *);
void tallies_fini(struct tallies *);

/* Add a file. Those directly in the folder share the first name, ".". */
void tallies_add(struct tallies *, struct tally, const char *below);
/* Sort, add up the tallies of each content, and drop those without a file. */
void tallies_merge(struct tallies *);

/* These two need sorted tallies. */
struct tally *tallies_find(const struct tallies *, uint64_t digest); /* or NULL */
/* Return the index of the first tally whose digest is not lower. */
size_t tallies_place_of(const struct tallies *, uint64_t digest);

#endif
