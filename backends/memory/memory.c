/*
 * memory - files in this process, for tests, caches and dry runs.
 *
 * A store is identified by its name and generation, and shared by all its handles. The store and
 * its files disappear when the last handle closes.
 *
 * With max_bytes, the store evicts files when necessary, the least recently read or written first.
 * A read of an evicted file gets NOT_FOUND. A file without space beside other unfinished files is
 * evicted at once, so its PUT succeeds, too.
 */
#include "backends/memory/memory_store.h"

#include "backends/request.h"
#include "base/memory.h"
#include <inttypes.h>

struct backend {
    char *name;
    struct store *store;
};

static enum outcome
memory_open(struct backend **backend, const struct backend_args *args, struct report *report)
{
    struct backend *self = memory_new(sizeof *self);

    (void) report;
    self->name = memory_copy(args->name, strlen(args->name));
    self->store = store_acquire(args->place ? args->place : "", args->generation, args->max_bytes);
    *backend = self;
    return DONE;
}

static void
memory_close(struct backend **backend)
{
    struct backend *self = *backend;

    if (!self)
        return;
    store_release(&self->store);
    free(self->name);
    free(self);
    *backend = NULL;
}

static enum outcome
memory_not_found(const struct backend *self, const char *path, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_NOT_FOUND, "%s: there is no %s", self->name,
        path_excerpt(path).text);
}

/* ---- lookup, read, list ---------------------------------------------------------------------- */

static struct entry
entry_of(const struct node *node)
{
    return (struct entry){
        .is_directory = node->is_directory,
        .mode = node->mode,
        .size = node->content ? node->content->size : 0,
        .mtime_ns = node->mtime_ns,
        .version = node->version,
    };
}

static enum outcome
memory_lookup(struct backend *self, struct fiber *fiber, struct lookup *lookup,
    struct report *report)
{
    struct node *at;

    (void) fiber;
    if (path_check(self->name, lookup->path, report) != DONE)
        return REFUSED;
    pthread_mutex_lock(&self->store->lock);
    at = store_find(self->store, lookup->path);
    if (at) {
        lookup->entry = entry_of(at);
        attributes_fill(lookup->attributes, (struct view){ at->attributes, at->attribute_bytes });
    }
    pthread_mutex_unlock(&self->store->lock);
    return at ? DONE : memory_not_found(self, lookup->path, report);
}

static enum outcome
read_file(struct backend *self, struct reading *reading, struct report *report)
{
    struct node *at = store_find(self->store, reading->path);
    uint64_t left;

    if (!at)
        return memory_not_found(self, reading->path, report);
    reading->entry = entry_of(at);
    attributes_fill(reading->attributes, (struct view){ at->attributes, at->attribute_bytes });
    if (at->is_directory)
        return report_set(report, REFUSED, CAUSE_IS_A_DIRECTORY, "%s: %s is a directory",
            self->name, path_excerpt(reading->path).text);
    if (reading->if_version && reading->if_version != at->version)
        return report_set(report, RETRY, CAUSE_CONFLICT, "%s: %s was replaced while it was read",
            self->name, path_excerpt(reading->path).text);
    node_used(self->store, at);
    if (reading->offset >= at->content->size)
        return DONE;
    left = at->content->size - reading->offset;
    reading->got = reading->length < left ? reading->length : (size_t) left;
    if (reading->got > 0)
        memcpy(reading->into, at->content->bytes + reading->offset, reading->got);
    return DONE;
}

static enum outcome
memory_read(struct backend *self, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    enum outcome outcome = path_check(self->name, reading->path, report);

    (void) fiber;
    if (outcome != DONE)
        return outcome;
    pthread_mutex_lock(&self->store->lock);
    outcome = read_file(self, reading, report);
    pthread_mutex_unlock(&self->store->lock);
    return outcome;
}

static void
copy_page(const struct node *directory, size_t limit, struct names *names)
{
    struct node *at = node_after(directory, names->last);

    for (; at && names->count < limit; at = at->next[0]) {
        const struct entry entry = entry_of(at);

        if (!name_is_temporary(at->name))
            names_add(names, at->name, &entry);
    }
    names->has_more = at;
}

static enum outcome
list_directory(struct backend *self, const struct listing *listing, struct names *names,
    struct report *report)
{
    struct node *directory = store_find(self->store, listing->path);

    if (!directory)
        return memory_not_found(self, listing->path, report);
    if (!directory->is_directory)
        return report_set(report, REFUSED, CAUSE_NOT_A_DIRECTORY, "%s: %s is not a directory",
            self->name, path_excerpt(listing->path).text);
    copy_page(directory, listing->limit, names);
    return DONE;
}

static enum outcome
memory_list(struct backend *self, struct fiber *fiber, const struct listing *listing,
    struct names *names, struct report *report)
{
    enum outcome outcome = path_check(self->name, listing->path, report);

    (void) fiber;
    if (outcome != DONE)
        return outcome;
    pthread_mutex_lock(&self->store->lock);
    outcome = list_directory(self, listing, names, report);
    pthread_mutex_unlock(&self->store->lock);
    return outcome;
}

/* ---- PUT ------------------------------------------------------------------------------------- */

struct draft {
    struct content *content; /* NULL: evicted, because other drafts fill the store */
    uint64_t size;
};

static enum outcome
too_large(struct backend *self, const char *path, uint64_t size, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_TOO_LARGE,
        "%s: %s with %" PRIu64 " bytes is larger than the whole store (max_bytes %" PRIu64 ")",
        self->name, path_excerpt(path).text, size, self->store->max_bytes);
}

static bool
can_hold(const struct store *store, uint64_t size)
{
    return !store->max_bytes ||
        (store->max_bytes >= CONTENT_OVERHEAD && size <= store->max_bytes - CONTENT_OVERHEAD);
}

static enum outcome
memory_begin(struct backend *self, struct upload *upload, struct report *report)
{
    const struct change *change = &upload->change;
    const uint64_t size = change->size == SIZE_UNKNOWN ? 0 : change->size;

    if (change_check(self->name, change, report) != DONE)
        return REFUSED;
    if (!can_hold(self->store, size))
        return too_large(self, change->path, size, report);
    upload->draft = memory_new(sizeof *upload->draft);
    pthread_mutex_lock(&self->store->lock);
    upload->draft->content = content_new(self->store);
    pthread_mutex_unlock(&self->store->lock);
    return DONE;
}

static enum outcome
memory_write(struct backend *self, struct upload *upload, struct view bytes, struct report *report)
{
    struct draft *draft = upload->draft;

    if (!can_hold(self->store, draft->size + bytes.length))
        return too_large(self, upload->change.path, draft->size + bytes.length, report);
    pthread_mutex_lock(&self->store->lock);
    if (draft->content && content_grow(self->store, draft->content, bytes.length))
        memcpy(draft->content->bytes + draft->size, bytes.at, bytes.length);
    else
        content_release(self->store, &draft->content);
    pthread_mutex_unlock(&self->store->lock);
    draft->size += bytes.length;
    return DONE;
}

static enum outcome
memory_finish(struct backend *self, struct upload *upload, struct report *report)
{
    const struct change *change = &upload->change;
    struct node *file;

    (void) report;
    pthread_mutex_lock(&self->store->lock);
    file = store_set_file(self->store, change->path, upload->draft->content);
    upload->draft->content = NULL;
    file->mode = change->mode & 0777;
    node_set_attributes(file, change->attributes);
    if (change->mtime_ns)
        file->mtime_ns = change->mtime_ns;
    if (!file->content) /* the older version is gone, too */
        node_remove(self->store, file);
    pthread_mutex_unlock(&self->store->lock);
    return DONE;
}

static void
memory_drop(struct backend *self, struct draft *draft)
{
    pthread_mutex_lock(&self->store->lock);
    content_release(self->store, &draft->content);
    pthread_mutex_unlock(&self->store->lock);
    free(draft);
}

/* ---- the other changes ----------------------------------------------------------------------- */

static enum outcome
make_directory(struct backend *self, const struct change *change, struct report *report)
{
    struct store *store = self->store;
    struct node *at = store_find(store, change->path), *parent;

    (void) report;
    if (at == store->root)
        return DONE;
    if (at && !at->is_directory) {
        node_remove(store, at);
        at = NULL;
    }
    if (!at) {
        parent = store_make_parent(store, change->path);
        at = node_new(store, path_name(view_of(change->path)), true);
        node_insert(parent, at);
    }
    at->mode = change->mode & 0777;
    return DONE;
}

static enum outcome
remove_path(struct backend *self, const struct change *change, struct report *report)
{
    struct node *at = store_find(self->store, change->path);

    if (!at)
        return DONE;
    if (change->kind == REMOVE && at->is_directory && at->children[0])
        return report_set(report, REFUSED, CAUSE_DIRECTORY_NOT_EMPTY,
            "%s: the directory %s is not empty", self->name, path_excerpt(change->path).text);
    node_remove(self->store, at);
    return DONE;
}

static enum outcome
rename_path(struct backend *self, const struct change *change, struct report *report)
{
    struct store *store = self->store;
    struct node *at = store_find(store, change->path), *existing, *parent;

    if (!at)
        return memory_not_found(self, change->path, report);
    if (strcmp(change->path, change->to) == 0)
        return DONE;
    existing = store_find(store, change->to);
    if (existing)
        node_remove(store, existing);
    parent = store_make_parent(store, change->to);
    node_detach(at);
    free(at->name);
    at->name = view_dup(path_name(view_of(change->to)));
    node_insert(parent, at);
    return DONE;
}

static enum outcome
link_path(struct backend *self, const struct change *change, struct report *report)
{
    struct store *store = self->store;
    struct node *at = store_find(store, change->path), *file;

    if (!at)
        return memory_not_found(self, change->path, report);
    if (at->is_directory)
        return report_set(report, REFUSED, CAUSE_IS_A_DIRECTORY,
            "%s: %s is a directory and cannot be linked", self->name,
            path_excerpt(change->path).text);
    if (strcmp(change->path, change->to) == 0)
        return DONE;
    at->content->references++;
    file = store_set_file(store, change->to, at->content);
    file->mode = at->mode;
    file->mtime_ns = at->mtime_ns;
    node_set_attributes(file,
        change->attributes.length > 0 ? change->attributes
                                      : (struct view){ at->attributes, at->attribute_bytes });
    return DONE;
}

static enum outcome
change_mode(struct backend *self, const struct change *change, struct report *report)
{
    struct node *at = store_find(self->store, change->path);

    if (!at)
        return memory_not_found(self, change->path, report);
    at->mode = change->mode & 0777;
    if (change->sets_attributes && !at->is_directory) {
        node_set_attributes(at, change->attributes);
        at->mtime_ns = change->mtime_ns;
        at->version = ++self->store->versions;
    }
    return DONE;
}

static enum outcome (*const changes[CHANGE_KINDS])(struct backend *, const struct change *,
    struct report *) = {
    [MKDIR] = make_directory,
    [REMOVE] = remove_path,
    [REMOVE_TREE] = remove_path,
    [RENAME] = rename_path,
    [LINK] = link_path,
    [CHMOD] = change_mode,
};

static enum outcome
memory_change(struct backend *self, struct fiber *fiber, const struct change *change,
    struct report *report)
{
    enum outcome outcome = change_check(self->name, change, report);

    (void) fiber;
    if (outcome != DONE)
        return outcome;
    pthread_mutex_lock(&self->store->lock);
    outcome = changes[change->kind](self, change, report);
    pthread_mutex_unlock(&self->store->lock);
    return outcome;
}

/* ---- the table ------------------------------------------------------------------------------- */

static enum outcome
memory_space(struct backend *self, struct space *space, struct report *report)
{
    struct store *store = self->store;

    (void) report;
    *space = (struct space){ UINT64_MAX, UINT64_MAX, UINT64_MAX };
    if (!store->max_bytes)
        return DONE;
    pthread_mutex_lock(&store->lock);
    space->total_bytes = store->max_bytes;
    space->free_bytes =
        store->max_bytes > store->used_bytes ? store->max_bytes - store->used_bytes : 0;
    pthread_mutex_unlock(&store->lock);
    return DONE;
}

const struct backend_kind backend_memory = {
    .name = "memory",
    .traits = RENAMES_ATOMICALLY | STORES_MODES | HAS_NO_NETWORK,
    .open = memory_open,
    .close = memory_close,
    .begin = memory_begin,
    .write = memory_write,
    .finish = memory_finish,
    .drop = memory_drop,
    .change = memory_change,
    .lookup = memory_lookup,
    .read = memory_read,
    .list = memory_list,
    .space = memory_space,
};
