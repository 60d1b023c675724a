#ifndef BACKENDS_PLACE_SEQ_NAME_H
#define BACKENDS_PLACE_SEQ_NAME_H

/*
 * seq_name - stores a bucket's highest seq in the name of an empty object.
 *
 *     /.knarr-seq/TAG-SEQ         both in 16 hexadecimal digits
 *
 * That number changes every few seconds, and some services allow an object only 1,000 versions. So
 * each number gets a new name, and the previous one is removed afterwards. A crash may leave several
 * names, of which the highest counts.
 *
 * The tag says what the number adds to. On a backup, it is a hash of the marker's text, so whoever
 * rewrites the marker voids the names. On a primary, it is PRIMARY_TAG.
 *
 * A backup also gets a name with each marker, because the names show how far the bucket's versions reach
 * back (place_rewind()).
 *
 * Tests: version_limit_story.py.
 */

#include "backends/backend.h"

#define SEQ_NAME_DIRECTORY "/" INTERNAL_PREFIX "-seq"

constexpr uint64_t PRIMARY_TAG = 0;

struct seq_name {
    uint64_t tag;
    uint64_t seq; /* 0: none that adds to the marker */
};

/* Set `seq` to that of the highest name with this tag. A disk may have a bucket's names. */
enum outcome seq_name_find(struct blocking, struct seq_name *, struct report *);
/*
 * Store `next`, copy it to `last`, and remove the previous name. If there was none, remove all others
 * that the bucket has. `number` is the change.seq of these requests.
 */
enum outcome seq_name_store(struct blocking, struct seq_name *last, struct seq_name next,
    uint64_t number, struct report *);
bool seq_name_is_gone(struct blocking, struct seq_name); /* false if the bucket does not answer */

#endif
