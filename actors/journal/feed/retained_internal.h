#ifndef ACTORS_JOURNAL_FEED_RETAINED_INTERNAL_H
#define ACTORS_JOURNAL_FEED_RETAINED_INTERNAL_H

/* retained_internal - the state behind retained.h. */

#include "actors/journal/feed/retained.h"
#include "actors/journal/feed/retained_rules.h"
#include "backends/place/place.h"
#include "backends/place/verified_read.h"

struct retained {
    uint64_t versions;           /* with the directories */
    struct retained_usage usage; /* of the files */
    bool has_directory;
    uint64_t review_ms;   /* of the free space */
    uint64_t expiry_hour; /* since the epoch, of the last look for expired versions */
    uint64_t unfreed_bytes, unfreed_until_ms; /* see retained_make_room() */
    uint64_t given_up, quiet_until_ms;        /* for the log */

    struct fibers jobs;
    struct verified_copies verified;
    bool is_renewing;
    uint64_t renewed_id; /* the versions up to this one have had their turn */
    struct retained_unrenewed unrenewed;
};

struct retained_path {
    char text[sizeof RETAINED_DIRECTORY + sizeof(struct retained_name)];
};

struct retained_path retained_path(const struct catalog_row *);
void retained_drop(struct journal *, const struct catalog_row *); /* the file and the row */
bool retained_has_room(struct journal *, uint64_t bytes); /* for a write that costs no version */

#endif
