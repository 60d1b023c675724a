#include "backends/memory/memory_store.h"

#include "base/clock.h"
#include "base/memory.h"

static pthread_mutex_t stores_lock = PTHREAD_MUTEX_INITIALIZER;
static struct store *stores;

/* ---- nodes ----------------------------------------------------------------------------------- */

/* Return 1 for half of the nodes, 2 for a quarter, and so on. The generator is xorshift64. */
static int
random_height(struct store *store)
{
    int height = 1;

    store->random ^= store->random << 13;
    store->random ^= store->random >> 7;
    store->random ^= store->random << 17;
    while (height < HEIGHT_MAX && (store->random >> (height + 8) & 1))
        height++;
    return height;
}

struct node *
node_new(struct store *store, struct view name, bool is_directory)
{
    const int height = random_height(store);
    struct node *node = memory_new(sizeof *node + (size_t) height * sizeof *node->next);

    node->name = view_dup(name);
    node->is_directory = is_directory;
    node->height = height;
    node->mtime_ns = clock_wall_ns();
    node->version = ++store->versions;
    if (is_directory)
        node->children = memory_new(HEIGHT_MAX * sizeof *node->children);
    return node;
}

static int
compare(const char *name, struct view with)
{
    const int order = strncmp(name, with.at, with.length);

    return order ? order : name[with.length] != '\0';
}

/* For each level, find the link to the first name that is not less than `name`. */
static void
seek(const struct node *directory, struct view name, struct node **links[HEIGHT_MAX])
{
    struct node **heads = directory->children;

    for (int level = HEIGHT_MAX - 1; level >= 0; level--) {
        while (heads[level] && compare(heads[level]->name, name) < 0)
            heads = heads[level]->next;
        links[level] = &heads[level];
    }
}

struct node *
node_find(const struct node *directory, struct view name)
{
    struct node **links[HEIGHT_MAX];

    seek(directory, name, links);
    return *links[0] && compare((*links[0])->name, name) == 0 ? *links[0] : NULL;
}

struct node *
node_after(const struct node *directory, const char *name)
{
    struct node **links[HEIGHT_MAX];
    struct node *first;

    seek(directory, view_of(name), links);
    first = *links[0];
    return first && strcmp(first->name, name) == 0 ? first->next[0] : first;
}

void
node_insert(struct node *directory, struct node *node)
{
    struct node **links[HEIGHT_MAX];

    seek(directory, view_of(node->name), links);
    for (int level = 0; level < node->height; level++) {
        node->next[level] = *links[level];
        *links[level] = node;
    }
    node->parent = directory;
    directory->mtime_ns = clock_wall_ns();
}

void
node_detach(struct node *node)
{
    struct node **links[HEIGHT_MAX];

    seek(node->parent, view_of(node->name), links);
    for (int level = 0; level < node->height; level++)
        *links[level] = node->next[level];
    node->parent->mtime_ns = clock_wall_ns();
    node->parent = NULL;
}

static void
unlist(struct store *store, struct node *file)
{
    if (file->newer)
        file->newer->older = file->older;
    else if (store->newest == file)
        store->newest = file->older;
    if (file->older)
        file->older->newer = file->newer;
    else if (store->oldest == file)
        store->oldest = file->newer;
    file->newer = file->older = NULL;
}

void
node_used(struct store *store, struct node *file)
{
    if (strcmp(file->name, INTERNAL_PREFIX "-place") == 0) /* never evict the marker */
        return;
    unlist(store, file);
    file->older = store->newest;
    if (store->newest)
        store->newest->newer = file;
    store->newest = file;
    if (!store->oldest)
        store->oldest = file;
}

void
node_set_attributes(struct node *file, struct view attributes)
{
    free(file->attributes);
    file->attributes = attributes.length > 0 ? view_dup(attributes) : NULL;
    file->attribute_bytes = attributes.length;
}

static void
node_free(struct store *store, struct node *node)
{
    if (!node->is_directory)
        unlist(store, node);
    content_release(store, &node->content);
    free(node->attributes);
    free(node->children);
    free(node->name);
    free(node);
}

/* Free the subtree without recursion: a tree may be deeper than the stack. */
void
node_remove(struct store *store, struct node *top)
{
    struct node *at = top;

    if (top->parent)
        node_detach(top);
    for (;;) {
        struct node *above = at->parent;

        if (at->is_directory && at->children[0]) {
            at = at->children[0];
            continue;
        }
        if (at == top)
            break;
        for (int level = 0; level < at->height; level++)
            above->children[level] = at->next[level]; /* `at` is the first child */
        node_free(store, at);
        at = above;
    }
    node_free(store, top);
}

/* ---- stores and contents --------------------------------------------------------------------- */

static void
store_free(struct store *store)
{
    node_remove(store, store->root);
    pthread_mutex_destroy(&store->lock);
    free(store->name);
    free(store);
}

static struct store *
store_new(const char *name, uint64_t max_bytes)
{
    struct store *store = memory_new(sizeof *store);

    store->name = memory_copy(name, strlen(name));
    store->max_bytes = max_bytes;
    store->random = UINT64_C(0x9e3779b97f4a7c15);
    store->root = node_new(store, view_of(""), true);
    store->root->mode = 0755;
    pthread_mutex_init(&store->lock, NULL);
    return store;
}

static bool
is_named(const struct store *store, const char *name, uint64_t generation)
{
    return strcmp(store->name, name) == 0 && (generation == 0 || generation == store->generation);
}

struct store *
store_acquire(const char *name, uint64_t generation, uint64_t max_bytes)
{
    struct store *store;

    pthread_mutex_lock(&stores_lock);
    for (store = stores; store && !is_named(store, name, generation);)
        store = store->next;
    if (!store) {
        store = store_new(name, max_bytes);
        store->generation = generation;
        store->next = stores;
        stores = store;
    }
    store->handles++;
    store->max_bytes = max_bytes; /* the last handle sets the limit; eviction happens later */
    pthread_mutex_unlock(&stores_lock);
    return store;
}

void
store_release(struct store **taken)
{
    struct store *store = *taken;
    struct store **link = &stores;

    *taken = NULL;
    pthread_mutex_lock(&stores_lock);
    if (--store->handles == 0) {
        while (*link != store)
            link = &(*link)->next;
        *link = store->next;
        store_free(store);
    }
    pthread_mutex_unlock(&stores_lock);
}

struct node *
store_find(struct store *store, const char *path)
{
    struct view rest = view_of(path), part;
    struct node *at = store->root;

    while (at && path_next(&rest, &part))
        at = at->is_directory ? node_find(at, part) : NULL;
    return at;
}

struct node *
store_make_parent(struct store *store, const char *path)
{
    struct view rest = path_parent(view_of(path)), part;
    struct node *at = store->root;

    while (path_next(&rest, &part)) {
        struct node *below = node_find(at, part);

        if (below && !below->is_directory) {
            node_remove(store, below);
            below = NULL;
        }
        if (!below) {
            below = node_new(store, part, true);
            below->mode = 0755;
            node_insert(at, below);
        }
        at = below;
    }
    return at;
}

struct node *
store_set_file(struct store *store, const char *path, struct content *take_content)
{
    struct node *parent = store_make_parent(store, path);
    struct node *file = node_find(parent, path_name(view_of(path)));

    if (file)
        node_remove(store, file);
    file = node_new(store, path_name(view_of(path)), false);
    file->content = take_content;
    node_insert(parent, file);
    node_used(store, file);
    return file;
}

/* Evict files until the rest fits, or until only unfinished writes remain. */
static bool
evict_until_fitting(struct store *store)
{
    while (store->max_bytes && store->used_bytes > store->max_bytes && store->oldest)
        node_remove(store, store->oldest);
    return !store->max_bytes || store->used_bytes <= store->max_bytes;
}

struct content *
content_new(struct store *store)
{
    struct content *content = memory_new(sizeof *content);

    content->references = 1;
    store->used_bytes += CONTENT_OVERHEAD;
    evict_until_fitting(store);
    return content;
}

void
content_release(struct store *store, struct content **released)
{
    struct content *content = *released;

    *released = NULL;
    if (!content || --content->references > 0)
        return;
    store->used_bytes -= content->size + CONTENT_OVERHEAD;
    free(content->bytes);
    free(content);
}

bool
content_grow(struct store *store, struct content *content, uint64_t more)
{
    const uint64_t size = content->size + more;

    store->used_bytes += more;
    if (!evict_until_fitting(store)) {
        store->used_bytes -= more;
        return false;
    }
    if (size > content->capacity) {
        content->capacity = size > 2 * content->capacity ? size : 2 * content->capacity;
        content->bytes = memory_resize(content->bytes, content->capacity);
    }
    content->size = size;
    return true;
}
