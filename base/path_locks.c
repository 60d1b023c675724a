/*
 * path_locks - lock queues at the nodes of the path tree.
 *
 * A lock on /a/b has shared tickets at "/" and "/a", and an exclusive ticket at "/a/b". In a queue,
 * a shared ticket waits for earlier exclusive tickets, and an exclusive ticket waits for all
 * earlier tickets. So the granted tickets are always the first ones of a queue, and only the first
 * waiting ticket can be next. Two locks conflict exactly if they share a queue in which one of them
 * has an exclusive ticket. A lock takes all its tickets in one step, so all queues have the same
 * order, and a deadlock is impossible.
 *
 * The key of a node is its parent and its name, so a lock costs the length of its path, however
 * many locks exist. A node lives while it has tickets. A lock with a ticket at a node also has a
 * ticket at the parent, so parents outlive their children.
 */

#include "base/path_locks.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <assert.h>
#include <stdint.h>
#include <string.h>
#include <xxhash.h>

#define HASH_FUNCTION(key, bytes, hash) ((hash) = (unsigned) XXH3_64bits((key), (bytes)))
#define uthash_malloc(bytes) memory_new(bytes)
#include <uthash.h>
#include <utlist.h>

struct node {
    struct path_lock_ticket *queue;   /* in the order of the requests */
    struct path_lock_ticket *waiting; /* the first waiting ticket, or NULL */
    UT_hash_handle hh;
    char key[]; /* the address of the parent, then the name */
};

struct path_lock_ticket {
    struct path_lock *lock;
    struct node *node;
    struct path_lock_ticket *prev, *next; /* in the queue of the node */
    bool is_exclusive;
    /* Only for the first ticket of a lock: granted, but granted() has not been called yet. */
    bool is_ready;
    struct path_lock_ticket *ready_prev, *ready_next;
};

struct path_locks {
    struct node *nodes;
    struct path_lock_ticket *ready;
    bool is_calling_back;
};

struct path_locks *
path_locks_new(void)
{
    return memory_new(sizeof(struct path_locks));
}

void
path_locks_free(struct path_locks **locks)
{
    if (!*locks)
        return;
    assert(!(*locks)->nodes);
    free(*locks);
    *locks = NULL;
}

size_t
path_locks_count(const struct path_locks *locks)
{
    return HASH_COUNT(locks->nodes);
}

bool
path_lock_is_granted(const struct path_lock *lock)
{
    return lock->tickets && lock->waiting == 0;
}

static struct node *
node_at(struct path_locks *locks, const struct node *parent, struct view name)
{
    char key[sizeof parent + NAME_BYTES_MAX];
    size_t bytes = sizeof parent + name.length;
    struct node *node;

    assert(name.length <= NAME_BYTES_MAX);
    memcpy(key, &parent, sizeof parent);
    if (name.length > 0)
        memcpy(key + sizeof parent, name.at, name.length);
    HASH_FIND(hh, locks->nodes, key, bytes, node);
    if (node)
        return node;
    node = memory_new(sizeof *node + bytes);
    memcpy(node->key, key, bytes);
    HASH_ADD(hh, locks->nodes, key, bytes, node);
    return node;
}

static bool
may_be_granted(const struct path_lock_ticket *ticket)
{
    const struct path_lock_ticket *first = ticket->node->queue;

    return ticket == first || (!ticket->is_exclusive && !first->is_exclusive);
}

/* Grant tickets from the head of the queue, up to the first ticket that must still wait. */
static void
advance(struct path_locks *locks, struct node *node)
{
    while (node->waiting && may_be_granted(node->waiting)) {
        struct path_lock_ticket *ticket = node->waiting, *first = ticket->lock->tickets;

        node->waiting = ticket->next;
        if (--ticket->lock->waiting > 0)
            continue;
        first->is_ready = true;
        DL_APPEND2(locks->ready, first, ready_prev, ready_next);
    }
}

/*
 * Call granted() for each ready lock. granted() may call path_lock_request() and
 * path_lock_release(). Only the outermost call has the loop, so a thousand locks that end together
 * do not need a thousand nested calls.
 */
static void
run_granted(struct path_locks *locks)
{
    if (locks->is_calling_back)
        return;
    locks->is_calling_back = true;
    while (locks->ready) {
        struct path_lock_ticket *first = locks->ready;
        struct path_lock *lock = first->lock;

        DL_DELETE2(locks->ready, first, ready_prev, ready_next);
        first->is_ready = false;
        if (lock->granted)
            lock->granted(lock);
    }
    locks->is_calling_back = false;
}

static size_t
count_parts(struct view path)
{
    struct view part;
    size_t count = 0;

    while (path_next(&path, &part))
        count++;
    return count;
}

static struct path_lock_ticket *
add_ticket(struct path_locks *locks, struct path_lock *lock, const struct node *parent,
    struct view name)
{
    struct path_lock_ticket *ticket = &lock->tickets[lock->ticket_count++];

    ticket->lock = lock;
    ticket->node = node_at(locks, parent, name);
    return ticket;
}

/* The number of equal leading parts. */
static size_t
count_common(struct view a, struct view b)
{
    struct view part_a, part_b;
    size_t count = 0;

    while (path_next(&a, &part_a) && path_next(&b, &part_b) && view_equal(part_a, part_b))
        count++;
    return count;
}

/* Add tickets for a path. The first `known` parts have tickets already, up to tickets[known]. */
static void
add_path(struct path_locks *locks, struct path_lock *lock, struct view path, size_t known)
{
    struct path_lock_ticket *ticket = &lock->tickets[known];
    struct view part;

    for (size_t i = 0; path_next(&path, &part); i++)
        if (i >= known)
            ticket = add_ticket(locks, lock, ticket->node, part);
    ticket->is_exclusive = true;
}

/* Drop a path that equals the other path or is below it. */
static void
merge(struct view *a, struct view *b)
{
    if (b->at && (view_equal(*a, *b) || path_is_under(*b, *a)))
        b->at = NULL;
    if (b->at && path_is_under(*a, *b)) {
        *a = *b;
        b->at = NULL;
    }
}

void
path_lock_request(struct path_locks *locks, struct path_lock *lock, const char *path,
    const char *other)
{
    struct view a = view_of(path), b = other ? view_of(other) : (struct view){ NULL, 0 };
    size_t capacity;

    assert(!lock->tickets);
    merge(&a, &b);
    capacity = 1 + count_parts(a) + (b.at ? count_parts(b) : 0);
    lock->tickets = memory_new(capacity * sizeof *lock->tickets);
    lock->ticket_count = 0;
    add_ticket(locks, lock, NULL, view_of(""));
    add_path(locks, lock, a, 0);
    if (b.at)
        add_path(locks, lock, b, count_common(a, b));
    lock->waiting = lock->ticket_count;
    for (size_t i = 0; i < lock->ticket_count; i++) {
        struct node *node = lock->tickets[i].node;

        DL_APPEND(node->queue, &lock->tickets[i]);
        if (!node->waiting)
            node->waiting = &lock->tickets[i];
        advance(locks, node);
    }
    run_granted(locks);
}

static void
leave(struct path_locks *locks, struct path_lock_ticket *ticket)
{
    struct node *node = ticket->node;

    if (node->waiting == ticket)
        node->waiting = ticket->next;
    DL_DELETE(node->queue, ticket);
    if (node->queue) {
        advance(locks, node);
        return;
    }
    HASH_DEL(locks->nodes, node);
    free(node);
}

void
path_lock_release(struct path_locks *locks, struct path_lock *lock)
{
    struct path_lock_ticket *tickets = lock->tickets;

    if (!tickets)
        return;
    if (tickets->is_ready)
        DL_DELETE2(locks->ready, tickets, ready_prev, ready_next);
    for (size_t i = lock->ticket_count; i-- > 0;)
        leave(locks, &tickets[i]);
    lock->tickets = NULL;
    lock->ticket_count = lock->waiting = 0;
    free(tickets);
    run_granted(locks);
}
