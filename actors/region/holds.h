#ifndef ACTORS_REGION_HOLDS_H
#define ACTORS_REGION_HOLDS_H

/*
 * holds - the paths for which a region must not answer, because a client may have seen a newer
 * state at the server than the rows have. Without a hold:
 *
 *     1. A client overwrites an object through the region. Its row is still on the way.
 *     2. The client reads the object, and gets the old content from the region's copy.
 *
 * A hold ends once the rows have reached any of its marks. The answer to a later question always
 * suffices, and the other marks only save time.
 */

#include "base/bytes.h"
#include "base/names/key_filter.h"

#include <stdint.h>

enum { HOLDS_MAX = 4096 };

/* How new the rows are, or must become. In a hold, 0 means that this mark is not known. */
struct marks {
    uint64_t question, seq, position;
};

struct hold {
    char *path;
    bool is_tree; /* else only the path itself, and the listings that would show it */
    struct marks until;
    struct key_filter *changed; /* only these keys of the tree are covered; NULL: all */
};

/* Start with zeros. */
struct holds {
    struct hold *at;
    size_t count;
};

void holds_fini(struct holds *);
bool marks_reach(struct marks rows, struct marks until);

/* Add a hold. Beyond HOLDS_MAX, one hold on everything replaces them all. */
void holds_add(struct holds *, const char *path, bool is_tree, struct marks until);
/*
 * Add a hold on those objects below a directory that may have changed. After a listing, a hold on
 * all of them would do harm:
 *
 *     1. The link is congested, so a listing of the bucket is passed on. One object is newer there.
 *     2. The link breaks before that row arrives, and no object can be read during the outage.
 *
 * Test: a_listing_before_an_outage_holds_only_what_has_changed, in region_story.py.
 */
void holds_add_changed(struct holds *, const char *directory, const struct key_filter *,
    struct marks until);
/* End the holds that these rows satisfy. Returns true if there was one. */
bool holds_release(struct holds *, struct marks rows);
/* Let all holds wait for this question alone, because the next server may count differently. */
void holds_await_question(struct holds *, uint64_t question);

bool holds_cover(const struct holds *, const char *path);
bool holds_cover_listing(const struct holds *, const char *directory);
bool holds_have_tree(const struct holds *);

/* Store and load the holds. Loaded ones wait for the question. */
void holds_pack(const struct holds *, struct bytes *into);
void holds_unpack(struct holds *, struct view packed, uint64_t question);

#endif
