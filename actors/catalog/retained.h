#ifndef ACTORS_CATALOG_RETAINED_H
#define ACTORS_CATALOG_RETAINED_H

/*
 * retained - the rows of the versions that the primary itself retains (actors/journal/feed/retained.h).
 *
 * Like a loss (losses.h), each is the whole row that a path had until just before `lost_ns`, and is
 * encrypted in the same way. These functions are for the catalog's owner. An `each` callback may put
 * and delete single rows, and call the other functions.
 */

#include "actors/catalog/catalog.h"

struct catalog_retained {
    struct catalog_row row; /* as in a loss, but with is_first */
    uint64_t lost_ns, lost_seq;
    uint64_t head; /* the catalog's, at that change */
    uint64_t id;   /* higher for each new row; set by the catalog */
};

/* Return false to stop. The path and the attributes are valid until the callback returns. */
typedef bool catalog_retained_visit(void *context, const struct catalog_retained *);

/* The name of a version's file, in hex. It follows from the path and the seq. */
struct retained_name {
    char text[(2 * CONTENT_HASH_BYTES) + 1];
};
struct retained_name retained_name(const struct catalog_row *);

void catalog_retained_put(struct catalog *, const struct catalog_retained *);
bool catalog_retained_delete(struct catalog *, const struct catalog_row *); /* false: no such row */
bool catalog_retained_has(struct catalog *, const char *name);
/* Set the time of the versions that this change has ended. */
void catalog_retained_date(struct catalog *, uint64_t lost_seq, uint64_t lost_ns);
void catalog_retained_extend(struct catalog *, uint64_t id, uint64_t lost_ns); /* of one version */

/* Visit the versions of one path, the oldest first. */
void catalog_retained_at(struct catalog *, const char *path, catalog_retained_visit *each,
    void *context);
/* Visit those below `path` in path order, beginning after the path `after`, or "". */
void catalog_retained_below(struct catalog *, const char *path, const char *after,
    catalog_retained_visit *each, void *context);
/* Visit the files that may have this content, the oldest first. Compare their hashes. */
void catalog_retained_with(struct catalog *, const uint8_t hash[static CONTENT_HASH_BYTES],
    catalog_retained_visit *each, void *context);
void catalog_retained_by(struct catalog *, uint64_t lost_seq, catalog_retained_visit *each,
    void *context);
/* Visit all versions after this id, the oldest first. */
void catalog_retained_after(struct catalog *, uint64_t id, catalog_retained_visit *each,
    void *context);
/* Visit all versions but the directories. */
void catalog_retained_files(struct catalog *, bool is_newest_first, catalog_retained_visit *each,
    void *context);

#endif
