#ifndef TESTS_HISTORY_PATH_TREE_H
#define TESTS_HISTORY_PATH_TREE_H

/*
 * path_tree - every path that a history names, and the possible values of the path.
 *
 * A path has a set of possibilities. The set has one element if the state is known, and more while
 * an operation of unknown result may have changed the path. A possibility records its assumptions
 * about such operations, so a single snapshot can reveal a half-applied operation. A path also
 * keeps its versions: every value that the path may have had, in order. A backup may show any of
 * these versions.
 */

#include "tests/history/value.h"

enum {
    ASSUMPTIONS_MAX = 8,    /* per possibility; more are dropped, which can only hide errors */
    POSSIBILITIES_MAX = 64, /* per path; with more, any value counts as possible */
    BACKUPS_MAX = 8,
};

struct possibility {
    const struct value *value;
    unsigned assumption_count;
    unsigned applied; /* a bit for each assumption: the operation was applied, or was not */
    struct op *about[ASSUMPTIONS_MAX];
};

struct possibilities {
    struct possibility *at;
    size_t count, capacity;
    bool is_anything;
};

struct version {
    const struct value *value;
    const struct op *by; /* NULL: the initial state, or observed */
    uint64_t seq;        /* of the change that made it first; 0: unknown */
    bool is_misplaced;   /* the path had this value later, not at this position */
    bool is_sure;        /* holds even without `by`: a second operation made the value, too */
};

/* A read of the path after `ns` returns this version or a later version. */
struct floor {
    uint64_t ns;
    uint64_t seq; /* of the change that made the version; 0: observed */
    uint32_t version;
};

struct floors { /* sorted by version */
    struct floor *at;
    size_t count, capacity;
};

struct node {
    char *path;
    struct node *parent, *first_child, *next_sibling, *next_in_bucket, *next_in_tree;
    struct possibilities now;
    struct version *versions;
    size_t version_count, version_capacity;
    size_t
        ordered_count; /* version count at the last primary snapshot; the order up to here is known */
    uint32_t acked[BACKUPS_MAX + 1];            /* [k]: k backups acknowledged this version */
    const struct op *acked_by[BACKUPS_MAX + 1]; /* the first operation with that answer */
    struct floors made, read;                   /* from changes; from the results of reads */
    uint32_t seen[BACKUPS_MAX]; /* the oldest version that fits a backup's last snapshot */
    bool was_missing; /* in a recovery; its row may stay without content until a client writes it */
};

struct path_tree {
    struct values values;
    struct node **buckets;
    size_t bucket_count, node_count;
    struct node *first;
};

void path_tree_init(struct path_tree *);
void path_tree_fini(struct path_tree *);

struct node *path_tree_node(struct path_tree *,
    const char *path); /* creates missing nodes and parents */
struct node *path_tree_find(const struct path_tree *, const char *path); /* or NULL */

/* Return the next node in the tree of `top`, including `top`, parents first; NULL at the end. */
struct node *node_next(const struct node *top, const struct node *);

void possibilities_add(struct possibilities *, const struct possibility *); /* skips duplicates */
void possibilities_fini(struct possibilities *);

void possibility_assume(struct possibility *, struct op *, bool is_applied);
/*
 * Find the assumption about an operation.  Return false if the possibility has no assumption about
 * the operation.
 */
bool possibility_assumes(const struct possibility *, const struct op *, bool *is_applied);
/*
 * Drop the "not applied" assumptions about operations that can still happen after `ns`. Used when a
 * value moves to a name where such an operation would not be visible.
 */
void possibility_forget(struct possibility *, uint64_t ns);

/* Take over `set` and leave `set` empty. Each newly possible value becomes a new version. */
void node_become(struct node *, struct possibilities *set, const struct op *by);
void node_become_value(struct node *, const struct value *, const struct op *by);
/* Return the earliest version that the node may have now. */
uint32_t node_version(const struct node *);
size_t node_version_at(const struct node *, uint64_t seq); /* the same, after this change */
/*
 * Record a floor.  From `ns` on, reads must return a currently possible version or a later version.
 */
void node_add_floor(struct node *, uint64_t ns, uint64_t seq);
void floors_add(struct floors *, struct floor);

#endif
