/*
 * How a RENAME affects the items of a backup.
 *
 * If the backup's state of the old name is known, the backup renames its own files. Otherwise both
 * names are enqueued by state. An item of the old name goes before the RENAME if the item can be
 * sent unchanged. If not, the item goes after the RENAME, under the new name. An item before a
 * RENAME of its path is "detached". If such an item fails, the later renames determine the current
 * path.
 */

#include "actors/backup/queue_internal.h"

#include "base/memory.h"

#include <string.h>

/* Further renames are enqueued by state, so a backlog grows with paths, not with renames. */
enum { RENAMES_MAX = 1000 };

/* A rename stays in the list while an item exists that this or a later rename may have moved. */
static void
note_rename(struct queue *q, const char *from, const char *to)
{
    if (q->rename_count == q->rename_room) {
        q->rename_room = q->rename_room ? 2 * q->rename_room : 16;
        q->renames = memory_resize(q->renames, q->rename_room * sizeof *q->renames);
    }
    q->renames[q->rename_count++] =
        (struct moved){ memory_copy(from, strlen(from)), memory_copy(to, strlen(to)) };
}

char *
queue_current_name(const struct queue *q, const struct item *item, const char *of)
{
    char *path = memory_copy(of, strlen(of));

    for (size_t i = item->detached_at; item->is_detached && i < q->rename_count; i++) {
        const struct moved *moved = &q->renames[i];
        char *next;

        if (strcmp(path, moved->from) != 0 && !path_is_under(view_of(path), view_of(moved->from)))
            continue;
        next = memory_print("%s%s", moved->to, path + strlen(moved->from));
        free(path);
        path = next;
    }
    return path;
}

static void
detach(struct queue *q, struct item *item)
{
    queue_unindex(q, item);
    item->is_detached = true;
    item->detached_at = (uint32_t) q->rename_count;
    q->detached++;
}

void
queue_rename_by_state(struct queues *queues, struct queue *q, const struct update *u,
    struct wait *wait)
{
    unsigned kind = (u->is_directory ? SYNC_TREE : SYNC_PATH) | REMOVES;

    /* In two steps: the second item may replace the first item and take over its waiters. */
    queue_hold(queues, q, queue_set_left(queues, q, u->path, u->seq, kind, u->to), wait);
    queue_hold(queues, q, queue_set_state(queues, q, u->to, u->seq, kind, u->size), wait);
}

/*
 * Send the unsent content of the old name directly to the new name. The waiters move to the new
 * name. Waiters of an earlier tree at the old name wait for both names.
 */
static void
rename_unsent(struct queues *queues, struct queue *q, struct item *item, const struct update *u,
    struct wait *wait)
{
    bool has_content = item->kind == PUT && item->body;
    struct update put = {
        .seq = u->seq,
        .path = u->to,
        .mode = u->mode,
        .size = item->size,
        .mtime_ns = item->mtime_ns,
        .body = item->body,
        .attributes = { item->attributes, item->attribute_bytes },
    };
    const struct wait_link *stay = item->kind == SYNC_TREE ? item->links : NULL;
    struct wait_link *held = NULL, **links;
    struct item *heir;

    if (!stay)
        wait_pass_on(&item->links, &held);
    heir = queue_set(queues, q, &put, has_content ? PUT : SYNC_PATH); /* may park `item` */
    links = heir ? &heir->links : &q->idle_links;
    if (heir)
        heir->is_exact = false;
    queue_hold_all(queues, q, heir, stay);
    wait_pass_on(&held, links);
    if (wait)
        wait_hold(wait, queue_index(queues, q), links);
    queue_set_left(queues, q, u->path, u->seq, SYNC_PATH | REMOVES, u->to);
}

/* A path to enqueue under the new name, after the RENAME is in the queue. */
struct moved_path {
    struct moved_path *next;
    unsigned kind;
    uint64_t size;
    struct wait_link *links;
    char path[];
};

static void
enqueue_moved(struct moved_path **list, struct item *item, const struct update *u, bool is_tree)
{
    const char *rest = item->path + strlen(u->path);
    size_t length = strlen(u->to) + strlen(rest);
    struct moved_path *pending = memory_new(sizeof *pending + length + 1);

    pending->kind = (is_tree ? SYNC_TREE : SYNC_PATH) | queue_flags(item);
    pending->size = item->size;
    wait_pass_on(&item->links, &pending->links);
    snprintf(pending->path, length + 1, "%s%s", u->to, rest);
    LL_PREPEND(*list, pending);
}

static bool
is_ready(const struct item *item)
{
    if (item->state != READY)
        return false;
    if (item->kind == PUT)
        return item->body || item->size == 0;
    return item->kind == MKDIR || item->kind == CHMOD || item->kind == REMOVE ||
        item->kind == REMOVE_TREE;
}

/*
 * Handle an item below a renamed directory. An item that has all its data goes before the RENAME,
 * under the old name. Other items read from the primary, where the old name no longer exists. So
 * the backup first removes the old copy, and the path is enqueued under the new name.
 */
static void
rename_below(struct queues *queues, struct queue *q, struct item *item, const struct update *u,
    struct moved_path **list)
{
    bool is_tree = item->kind == SYNC_TREE || item->kind == SYNC_PRUNE || item->kind == REMOVE_TREE;
    bool is_itself = strcmp(item->path, u->path) == 0;

    if (is_ready(item)) {
        detach(q, item);
        return;
    }
    enqueue_moved(list, item, u, is_tree);
    queue_unlist(q, item);
    queue_drop_body(q, item);
    /* Only the attributes of the directory are pending, or a tree that may lose no file. */
    if (is_itself || (is_tree && !item->removes)) {
        queue_forget(queues, q, item);
        q->superseded++;
        return;
    }
    item->kind = is_tree ? REMOVE_TREE : REMOVE;
    item->state = READY;
    item->is_disowned = true;
    queue_list(q, item, false);
    detach(q, item);
}

static void
rename_items(struct queues *queues, struct queue *q, const struct update *u,
    struct moved_path **list)
{
    struct view from = view_of(u->path);
    struct item *item, *next;

    HASH_ITER(hh, q->items, item, next)
    {
        if (!view_equal(view_of(item->path), from) && !path_is_under(view_of(item->path), from))
            continue;
        if (item->state == WALKING)
            queue_cancel_walk(q);
        if (item->state == SENT)
            detach(q, item);
        else
            rename_below(queues, q, item, u, list);
    }
}

static void
enqueue_all(struct queues *queues, struct queue *q, struct moved_path *list, uint64_t seq)
{
    while (list) {
        struct moved_path *pending = list;
        struct item *item =
            queue_set_state(queues, q, pending->path, seq, pending->kind, pending->size);

        list = pending->next;
        wait_pass_on(&pending->links, item ? &item->links : &q->idle_links);
        free(pending);
    }
}

bool
queue_reads_primary(const struct item *item)
{
    return item->kind >= SYNC_TREE || (item->kind == PUT && !item->body && item->size > 0);
}

static bool
covers_tree(const struct item *item)
{
    return item->kind == SYNC_TREE || item->kind == SYNC_PRUNE;
}

/* True if a parent tree is still to be compared or removed: the state of the path is unknown. */
static bool
is_in_pending_tree(struct queue *q, const char *path)
{
    struct view above = view_of(path);

    while (above.length > 1) {
        const struct item *item;

        above = path_parent(above);
        HASH_FIND(hh, q->items, above.at, above.length, item);
        if (item && (covers_tree(item) || item->kind == REMOVE_TREE))
            return true;
    }
    return false;
}

static bool
is_at_or_below(const char *path, const char *tree)
{
    return strcmp(path, tree) == 0 || path_is_under(view_of(path), view_of(tree));
}

/*
 * True if the backup's state of the old name is known at the time of the RENAME, and worth
 * renaming. Not while an item by state is pending for the old name. That item may run after the
 * primary has reused the name, and the RENAME would then move the wrong file.
 */
static bool
is_certain(const struct queues *queues, struct queue *q, const struct update *u,
    const struct item *at)
{
    struct sent *sent, *next;
    struct item *left, *next_left;
    bool certain = !catalog_holds_below(queues->args.catalog, q->id, u->path) &&
        q->rename_count < RENAMES_MAX && (!at || is_ready(at) || at->state == SENT) &&
        !is_in_pending_tree(q, u->path) && !queue_has_arrivals(q, u->path);

    HASH_ITER(hh, q->sent, sent, next)
    {
        const struct item *item = sent->item;

        if (item && queue_reads_primary(item) && !item->is_detached &&
            (is_at_or_below(item->path, u->path) ||
                (covers_tree(item) && is_at_or_below(u->path, item->path))))
            certain = false;
    }
    HASH_ITER(hh, q->items, left, next_left)
    {
        if (left->moved_to && is_at_or_below(left->path, u->path))
            certain = false; /* an old copy stays in place until the new copy has arrived */
    }
    return certain;
}

/* True if, after all later renames, a path of the item is at or below `path`. */
static bool
is_within(const struct queue *q, const struct item *item, const char *path)
{
    const char *ends[] = { item->path, item->to };
    bool is_within = false;

    for (int i = 0; i < 2 && ends[i] && !is_within; i++) {
        char *now = queue_current_name(q, item, ends[i]);

        is_within = is_at_or_below(now, path);
        free(now);
    }
    return is_within;
}

void
queue_hold_below(struct queues *queues, struct queue *q, const char *path, struct wait *wait)
{
    unsigned index = queue_index(queues, q);
    struct sent *sent, *next_sent;
    struct item *item, *next;

    HASH_ITER(hh, q->items, item, next)
    {
        if (is_within(q, item, path))
            wait_hold(wait, index, &item->links);
    }
    HASH_ITER(hh, q->sent, sent, next_sent)
    {
        item = sent->item;
        if (item && !item->is_newest && is_within(q, item, path))
            wait_hold(wait, index, &item->links);
    }
    for (item = q->ready; item && q->detached > 0; item = item->next)
        if (item->is_detached && is_within(q, item, path))
            wait_hold(wait, index, &item->links);
}

/*
 * Supersede the pending items at the target of a RENAME. True if the backup may still have an old
 * directory at the target. Then a later item by state must be a tree item.
 */
static bool
drop_target(struct queues *queues, struct queue *q, const char *to, struct wait_link **links)
{
    const struct item *there = queue_find(q, to);
    bool is_dropped = there && there->state != SENT;
    bool is_tree = there && (there->covers_tree || queue_by_state(there->kind) != SYNC_PATH);
    uint64_t newest_seq = 0; /* the RENAME is newer */

    return queue_drop_below(queues, q, to, true, links, &newest_seq) > is_dropped || is_tree;
}

void
queue_rename(struct queues *queues, struct queue *q, const struct update *u, struct wait *wait)
{
    const bool is_full = queue_is_full(queues, q);
    struct item *old = queue_known(queues, q, u->path), *item;
    struct wait_link *links = NULL;
    struct moved_path *list = NULL;
    bool covers_tree;

    if (!is_full && !u->is_directory && old && old->state != SENT) {
        rename_unsent(queues, q, old, u, wait);
        return;
    }
    if (is_full || q->has_parked || !is_certain(queues, q, u, old)) {
        queue_rename_by_state(queues, q, u, wait);
        return;
    }
    covers_tree = drop_target(queues, q, u->to, &links);
    if (wait) /* a tree is complete only after all pending items under the old name */
        queue_hold_below(queues, q, u->path, wait);
    rename_items(queues, q, u, &list);
    item = queue_item_new(q, u->path, RENAME, u->seq);
    item->to = memory_copy(u->to, strlen(u->to));
    item->is_file = !u->is_directory;
    item->covers_tree = covers_tree;
    wait_pass_on(&links, &item->links);
    if (wait)
        wait_hold(wait, queue_index(queues, q), &item->links);
    queue_list(q, item, false);
    note_rename(q, u->path, u->to);
    detach(q, item); /* later renames may move the paths of this item */
    enqueue_all(queues, q, list, u->seq);
}
