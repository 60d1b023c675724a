#include "tests/history/path_tree.h"

#include "base/memory.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

enum { BUCKETS_MIN = 1024 };

void
path_tree_init(struct path_tree *self)
{
    *self = (struct path_tree){ .bucket_count = BUCKETS_MIN };
    self->buckets = memory_new(BUCKETS_MIN * sizeof(struct node *));
    path_tree_node(self, "");
    node_become_value(self->first, &value_directory, NULL);
}

void
path_tree_fini(struct path_tree *self)
{
    struct node *next;

    for (struct node *node = self->first; node; node = next) {
        next = node->next_in_tree;
        possibilities_fini(&node->now);
        free(node->versions);
        free(node->made.at);
        free(node->read.at);
        free(node->path);
        free(node);
    }
    free(self->buckets);
    values_free(&self->values);
}

static struct node **
bucket_of(const struct path_tree *self, const char *path)
{
    return &self->buckets[XXH3_64bits(path, strlen(path)) % self->bucket_count];
}

struct node *
path_tree_find(const struct path_tree *self, const char *path)
{
    struct node *node = *bucket_of(self, path);

    while (node && strcmp(node->path, path) != 0)
        node = node->next_in_bucket;
    return node;
}

static void
rehash(struct path_tree *self)
{
    free(self->buckets);
    self->bucket_count *= 4;
    self->buckets = memory_new(self->bucket_count * sizeof *self->buckets);
    for (struct node *node = self->first; node; node = node->next_in_tree) {
        struct node **bucket = bucket_of(self, node->path);
        node->next_in_bucket = *bucket;
        *bucket = node;
    }
}

static struct node *
node_parent(struct path_tree *self, const char *path)
{
    const char *slash = strrchr(path, '/');
    char *parent;
    struct node *node;

    if (!slash)
        return NULL;
    parent = memory_copy(path, (size_t) (slash - path));
    node = path_tree_node(self, parent);
    free(parent);
    return node;
}

struct node *
path_tree_node(struct path_tree *self, const char *path)
{
    struct node *node = path_tree_find(self, path);
    struct node **bucket;

    if (node)
        return node;
    node = memory_new(sizeof *node);
    node->path = memory_copy(path, strlen(path));
    node->parent = node_parent(self, path);
    if (node->parent) {
        node->next_sibling = node->parent->first_child;
        node->parent->first_child = node;
    }
    bucket = bucket_of(self, path);
    node->next_in_bucket = *bucket;
    *bucket = node;
    node->next_in_tree = self->first;
    self->first = node;
    node_become_value(node, &value_absent, NULL);
    if (++self->node_count > self->bucket_count)
        rehash(self);
    return node;
}

struct node *
node_next(const struct node *top, const struct node *node)
{
    if (node->first_child)
        return node->first_child;
    while (node != top && !node->next_sibling)
        node = node->parent;
    return node == top ? NULL : node->next_sibling;
}

void
possibilities_fini(struct possibilities *self)
{
    free(self->at);
    *self = (struct possibilities){ 0 };
}

static bool
is_same(const struct possibility *a, const struct possibility *b)
{
    return a->value == b->value && a->assumption_count == b->assumption_count &&
        a->applied == b->applied &&
        memcmp(a->about, b->about, a->assumption_count * sizeof *a->about) == 0;
}

void
possibilities_add(struct possibilities *self, const struct possibility *one)
{
    for (size_t i = 0; i < self->count; i++)
        if (is_same(&self->at[i], one))
            return;
    if (self->count == POSSIBILITIES_MAX) {
        self->is_anything = true;
        return;
    }
    if (self->count == self->capacity) {
        self->capacity = self->capacity ? self->capacity * 2 : 2;
        self->at = memory_resize(self->at, self->capacity * sizeof *self->at);
    }
    self->at[self->count++] = *one;
}

bool
possibility_assumes(const struct possibility *self, const struct op *op, bool *is_applied)
{
    for (unsigned i = 0; i < self->assumption_count; i++)
        if (self->about[i] == op) {
            *is_applied = self->applied >> i & 1;
            return true;
        }
    return false;
}

void
possibility_assume(struct possibility *self, struct op *op, bool is_applied)
{
    unsigned i = 0;

    while (i < self->assumption_count && self->about[i] != op)
        i++;
    if (i == ASSUMPTIONS_MAX)
        return;
    if (i == self->assumption_count)
        self->about[self->assumption_count++] = op;
    self->applied &= ~(1u << i);
    self->applied |= (unsigned) is_applied << i;
}

/*
 * Return true if the set has the same value.  If `wanted` assumes that `by` was applied, the match
 * must assume so, too.
 */
static bool
is_possible(const struct possibilities *set, const struct possibility *wanted, const struct op *by)
{
    bool is_by, is_applied = false;
    const bool needs_by = by && possibility_assumes(wanted, by, &is_by) && is_by;

    for (size_t i = 0; i < set->count; i++) {
        if (set->at[i].value != wanted->value)
            continue;
        if (!needs_by || (possibility_assumes(&set->at[i], by, &is_applied) && is_applied))
            return true;
    }
    return false;
}

void
possibility_forget(struct possibility *self, uint64_t ns)
{
    struct possibility kept = { .value = self->value };

    for (unsigned i = 0; i < self->assumption_count; i++)
        if (self->applied >> i & 1 || self->about[i]->deadline_ns < ns)
            possibility_assume(&kept, self->about[i], self->applied >> i & 1);
    *self = kept;
}

static void
add_version(struct node *self, const struct value *value, const struct op *by)
{
    if (self->version_count == self->version_capacity) {
        self->version_capacity = self->version_capacity ? self->version_capacity * 2 : 2;
        self->versions =
            memory_resize(self->versions, self->version_capacity * sizeof *self->versions);
    }
    self->versions[self->version_count++] =
        (struct version){ .value = value, .by = by, .seq = by ? by->seq : 0 };
}

/* Return true if the node can have `value` now, even if `op` was not applied. */
static bool
is_there_without(const struct node *self, const struct value *value, const struct op *op)
{
    bool is_applied = false;

    for (size_t i = 0; i < self->now.count; i++)
        if (self->now.at[i].value == value &&
            !(possibility_assumes(&self->now.at[i], op, &is_applied) && is_applied))
            return true;
    return false;
}

/*
 * Note that `by` has made an existing value again.  If several operations made the value, record
 * the operation that began first.  Any read since then may have returned the value.
 */
static void
add_origin(struct node *self, const struct value *value, const struct op *by)
{
    size_t i = self->version_count;

    while (i > 0 && self->versions[i - 1].value != value)
        i--;
    if (i == 0)
        return;
    self->versions[i - 1].is_sure |=
        self->now.count == 1 || is_there_without(self, value, self->versions[i - 1].by);
    if (self->versions[i - 1].by && by->begin_ns < self->versions[i - 1].by->begin_ns)
        self->versions[i - 1].by = by;
    if (i < self->version_count) /* a different value may have been read in between */
        add_version(self, value, by);
}

void
node_become(struct node *self, struct possibilities *set, const struct op *by)
{
    struct possibilities old = self->now;

    self->now = *set;
    *set = (struct possibilities){ 0 };
    if (self->now.is_anything && !old.is_anything)
        add_version(self, &value_anything, by);
    for (size_t i = 0; i < self->now.count; i++)
        if (!is_possible(&old, &self->now.at[i], by))
            add_version(self, self->now.at[i].value, by);
        else if (by && by->result == OP_RESULT_APPLIED)
            add_origin(self, self->now.at[i].value, by);
    possibilities_fini(&old);
}

void
node_become_value(struct node *self, const struct value *value, const struct op *by)
{
    const struct possibility only = { .value = value };
    struct possibilities set = { 0 };

    possibilities_add(&set, &only);
    node_become(self, &set, by);
}

uint32_t
node_version(const struct node *self)
{
    uint32_t lowest = UINT32_MAX;

    for (size_t i = 0; i < self->now.count; i++) {
        uint32_t version = (uint32_t) self->version_count - 1;
        while (version > 0 && self->versions[version].value != self->now.at[i].value)
            version--;
        if (version < lowest)
            lowest = version;
    }
    return lowest;
}

void
floors_add(struct floors *self, struct floor floor)
{
    if (self->count == self->capacity) {
        self->capacity = self->capacity ? self->capacity * 2 : 2;
        self->at = memory_resize(self->at, self->capacity * sizeof *self->at);
    }
    if (self->count > 0 && self->at[self->count - 1].version > floor.version)
        floor.version = self->at[self->count - 1].version;
    self->at[self->count++] = floor;
}

void
node_add_floor(struct node *self, uint64_t ns, uint64_t seq)
{
    if (self->now.count > 0 && !self->now.is_anything)
        floors_add(&self->made, (struct floor){ ns, seq, node_version(self) });
}

size_t
node_version_at(const struct node *node, uint64_t seq)
{
    for (size_t i = node->made.count; i > 0; i--)
        if (node->made.at[i - 1].seq > 0 && node->made.at[i - 1].seq <= seq)
            return node->made.at[i - 1].version;
    return 0;
}
