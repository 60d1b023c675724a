#ifndef BACKENDS_MEMORY_MEMORY_STORE_H
#define BACKENDS_MEMORY_MEMORY_STORE_H

/*
 * memory_store - the tree of files behind the memory backend (memory.c). All handles that are
 * opened with the same name and generation (see struct backend_args) share one store.
 *
 *     store ─▶ root ─▶ node ─▶ node      children of a directory: a skip list,
 *                        │               so a lookup and a listing in byte
 *                        ▼               order both cost O(log n)
 *                     content            shared by links, counted once
 *
 * Files are also in a list, ordered by last use. When the total content exceeds max_bytes, the
 * least recently used files are evicted. Content that is still being written counts, but cannot be
 * evicted.
 *
 * Hold the store's lock when calling the functions on stores, contents and nodes.
 */

#include "backends/backend.h"

#include <pthread.h>

enum { HEIGHT_MAX = 16, CONTENT_OVERHEAD = 256 /* extra bytes counted per file */ };

struct content {
    unsigned references;
    char *bytes;
    uint64_t size, capacity;
};

struct node {
    struct node *parent;
    char *name;
    bool is_directory;
    uint32_t mode;
    uint64_t mtime_ns, version;
    struct content *content; /* of a file */
    char *attributes;        /* of a file; or NULL */
    size_t attribute_bytes;
    struct node *newer, *older; /* files by last use */
    struct node **children;     /* of a directory: HEIGHT_MAX heads of the skip list */
    int height;
    struct node *next[];
};

struct store {
    struct store *next; /* in the list of all stores of this process */
    char *name;
    uint64_t generation;
    unsigned handles;
    pthread_mutex_t lock;

    _Atomic uint64_t max_bytes; /* 0: unlimited */
    uint64_t used_bytes;
    uint64_t versions; /* number of versions assigned */
    uint64_t random;   /* for the heights in the skip list */
    struct node *root;
    struct node *newest, *oldest;
};

/* Find or create the store, and count one more handle on it. */
struct store *store_acquire(const char *name, uint64_t generation, uint64_t max_bytes);
void store_release(struct store **);

struct content *content_new(struct store *);
void content_release(struct store *, struct content **);
/* Grow the content, and evict files if necessary. False: the store has too little space. */
bool content_grow(struct store *, struct content *, uint64_t more);

struct node *node_new(struct store *, struct view name, bool is_directory);
/* Remove the node from its directory, and free the node with its subtree. */
void node_remove(struct store *, struct node *);
/* Insert a node without a parent. The directory must not contain the name yet. */
void node_insert(struct node *directory, struct node *);
void node_detach(struct node *); /* remove the node from its parent */
struct node *node_find(const struct node *directory, struct view name);
/* Return the first child whose name sorts after `name`, or NULL. */
struct node *node_after(const struct node *directory, const char *name);
void node_set_attributes(struct node *file, struct view);
void node_used(struct store *, struct node *file); /* mark as most recently used */

/* The node at a path, or NULL. */
struct node *store_find(struct store *, const char *path);
/* The parent directory of a path, created if missing. Files in the way are removed. */
struct node *store_make_parent(struct store *, const char *path);

/* Create a file with this content at a path, and remove the old node. */
struct node *store_set_file(struct store *, const char *path, struct content *take_content);

#endif
