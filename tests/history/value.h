#ifndef TESTS_HISTORY_VALUE_H
#define TESTS_HISTORY_VALUE_H

/*
 * value - the state of a path: absent, a directory, or a file. The operations that made a file
 * define its content.
 *
 * Equal content from the same operations has the same pointer. The bytes are generated and hashed
 * only when a snapshot has a file of the same size.
 */

#include "tests/history/history.h"
#include "tests/history/snapshot.h"

struct value {
    enum { VALUE_ABSENT, VALUE_DIRECTORY, VALUE_FILE, VALUE_ANYTHING } kind;
    const struct op *by;      /* put, append, ...; NULL: observed, origin unknown */
    const struct value *base; /* the previous value, except for a put; NULL: absent */
    uint64_t size;
    bool is_opaque;               /* made from unknown content: only the size is known */
    char hash[33];                /* empty until needed */
    struct value *derived, *next; /* values made from this value */
    struct value *all;            /* for values_free */
};

struct values {
    struct value *all;
};

extern const struct value value_absent, value_directory;
extern const struct value value_anything; /* stands for values beyond the limit */

void values_free(struct values *);

/* Return the value after a writing operation on `base`; NULL if the operation would be refused. */
struct value *value_after(struct values *, const struct value *base, struct op *);

/* Return the value for a snapshot entry that no operation explains. */
struct value *value_seen(struct values *, const struct snapshot_entry *);

/* Return true if the entry matches the value.  `found` may be NULL: the path is absent. */
bool value_is(const struct value *, const struct snapshot_entry *);

/*
 * Return true if `found` is the base of this value with a part of the appended bytes.  After a
 * power cut these bytes may be wrong, so only the size can be checked.
 */
bool value_is_partial_append(const struct value *, const struct snapshot_entry *,
    bool is_after_cut);

#endif
