#include "gateway/webdav/lock_table.h"

#include "base/clock.h"
#include "base/memory.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

struct entry {
    struct lock lock;
    size_t bytes;
    char texts[]; /* of the lock */
};

struct change {
    struct change *prev, *next;
    const void *request;
    enum lock_reach reach;
    char path[];
};

struct lock_table {
    pthread_mutex_t mutex;
    struct entry **entries; /* sorted by path; one that has ended stays until the next sweep */
    size_t count;
    struct change *changes;
};

/* The locks that cover one path. They all overlap, so there cannot be more. */
struct cover {
    struct lock *locks[LOCK_SHARERS_MAX];
    size_t count;
};

struct lock_table *
lock_table_new(void)
{
    struct lock_table *self = memory_new(sizeof *self);

    pthread_mutex_init(&self->mutex, nullptr);
    return self;
}

void
lock_table_free(struct lock_table **table)
{
    struct lock_table *self = *table;

    *table = nullptr;
    if (!self)
        return;
    for (size_t i = 0; i < self->count; i++)
        free(self->entries[i]);
    free((void *) self->entries);
    pthread_mutex_destroy(&self->mutex);
    free(self);
}

/* ---- searching ------------------------------------------------------------------------------ */

static bool
is_below(const char *path, const char *directory)
{
    return view_begins(view_of(path), directory) && path[strlen(directory)] == '/';
}

static struct view
parent_of(const char *path)
{
    const char *slash = strrchr(path, '/');

    return (struct view){ path, slash ? (size_t) (slash - path) : 0 };
}

static bool
is_live(const struct lock *lock)
{
    return clock_ms() < lock->until_ms;
}

/* Return the position of the first entry that does not sort before the path. */
static size_t
position_of(const struct lock_table *self, struct view path)
{
    size_t low = 0, high = self->count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (strncmp(self->entries[middle]->lock.path, path.at, path.length) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct cover
cover_of(const struct lock_table *self, struct view path)
{
    struct cover cover = { .count = 0 };

    for (struct view top = { path.at, 1 }; top.length <= path.length; top.length++) {
        if (top.length < path.length && path.at[top.length] != '/')
            continue;
        for (size_t i = position_of(self, top);
             i < self->count && view_is(top, self->entries[i]->lock.path); i++) {
            struct lock *lock = &self->entries[i]->lock;

            if (is_live(lock) && (lock->is_deep || top.length == path.length))
                cover.locks[cover.count++] = lock;
        }
    }
    return cover;
}

static struct lock *
find_token(const struct lock_table *self, const char *path, struct view token)
{
    const struct cover cover = cover_of(self, view_of(path));

    for (size_t i = 0; i < cover.count; i++)
        if (view_is(token, cover.locks[i]->token))
            return cover.locks[i];
    return nullptr;
}

static struct lock *
find_held(const struct cover *cover, const struct lock_client *client)
{
    for (size_t i = 0; i < cover->count; i++) {
        char token[LOCK_TOKEN_BYTES + 2];

        (void) snprintf(token, sizeof token, "<%s>", cover->locks[i]->token);
        if (strcmp(cover->locks[i]->user, client->user) == 0 && strstr(client->tokens, token))
            return cover->locks[i];
    }
    return nullptr;
}

void
lock_table_visit(struct lock_table *self, const char *path, lock_visitor *visit, void *context)
{
    struct cover cover;

    pthread_mutex_lock(&self->mutex);
    cover = cover_of(self, view_of(path));
    for (size_t i = 0; i < cover.count; i++)
        visit(context, cover.locks[i]);
    pthread_mutex_unlock(&self->mutex);
}

bool
lock_table_has_token(struct lock_table *self, const char *path, struct view token)
{
    bool is_found;

    pthread_mutex_lock(&self->mutex);
    is_found = find_token(self, path, token);
    pthread_mutex_unlock(&self->mutex);
    return is_found;
}

/* The report names no path, because the client may have no right to see a lock's. */
static enum outcome
report_lock(struct report *report, const struct lock *lock, const char *path)
{
    const uint64_t now_ms = clock_ms();

    return report_set(report, RETRY, CAUSE_CONFLICT,
        "another program has locked %s. Unless it renews the lock, that ends in %" PRIu64 " s",
        strcmp(lock->path, path) == 0    ? "it"
            : is_below(lock->path, path) ? "something in it"
                                         : "its directory",
        (MAX(lock->until_ms, now_ms) - now_ms + 999) / 1000);
}

/* ---- granting and ending -------------------------------------------------------------------- */

static bool
covers(const struct lock *lock, const char *path)
{
    return strcmp(lock->path, path) == 0 || (lock->is_deep && is_below(path, lock->path));
}

static bool
alters(const struct change *change, const struct lock *lock)
{
    return (change->reach & ALTERS_SELF && covers(lock, change->path)) ||
        (change->reach & ALTERS_PARENT && view_is(parent_of(change->path), lock->path)) ||
        (change->reach & ALTERS_MEMBERS && is_below(lock->path, change->path));
}

void
lock_table_sweep(struct lock_table *self, lock_visitor *visit, void *context)
{
    size_t kept = 0;

    pthread_mutex_lock(&self->mutex);
    for (size_t i = 0; i < self->count; i++) {
        if (is_live(&self->entries[i]->lock)) {
            self->entries[kept++] = self->entries[i];
            continue;
        }
        visit(context, &self->entries[i]->lock);
        free(self->entries[i]);
    }
    self->count = kept;
    pthread_mutex_unlock(&self->mutex);
}

static enum outcome
check_conflicts(const struct lock_table *self, const struct lock *lock, struct report *report)
{
    size_t sharers = 1;

    for (size_t i = 0; i < self->count; i++) {
        const struct lock *other = &self->entries[i]->lock;

        if ((covers(other, lock->path) || covers(lock, other->path)) && is_live(other) &&
            (!lock->is_shared || !other->is_shared || ++sharers > LOCK_SHARERS_MAX))
            return report_lock(report, other, lock->path);
    }
    for (const struct change *change = self->changes; change; change = change->next)
        if (alters(change, lock))
            return report_set(report, RETRY, CAUSE_CONFLICT, "another program is changing it");
    return DONE;
}

static enum outcome
check_room(const struct lock_table *self, const struct entry *entry, struct report *report)
{
    size_t all_bytes = entry->bytes, user_bytes = entry->bytes;

    for (size_t i = 0; i < self->count; i++) {
        all_bytes += self->entries[i]->bytes;
        if (strcmp(self->entries[i]->lock.user, entry->lock.user) == 0)
            user_bytes += self->entries[i]->bytes;
    }
    if (user_bytes <= LOCK_USER_BYTES_MAX && all_bytes <= LOCK_TABLE_BYTES_MAX)
        return DONE;
    return report_set(report, RETRY, CAUSE_NO_SPACE, "%s too many locks; release some, or wait",
        user_bytes > LOCK_USER_BYTES_MAX ? "you have" : "the server has");
}

static struct entry *
entry_new(const struct lock *lock)
{
    const size_t bytes =
        sizeof(struct entry) + strlen(lock->path) + strlen(lock->user) + strlen(lock->owner) + 3;
    struct entry *self = memory_new(bytes);
    char *user = stpcpy(self->texts, lock->path) + 1, *owner = stpcpy(user, lock->user) + 1;

    stpcpy(owner, lock->owner);
    self->lock = *lock;
    self->lock.path = self->texts;
    self->lock.user = user;
    self->lock.owner = owner;
    self->bytes = bytes;
    return self;
}

static void
insert(struct lock_table *self, struct entry *take_entry)
{
    const size_t at = position_of(self, view_of(take_entry->lock.path));

    self->entries = (struct entry **) memory_resize((void *) self->entries,
        (self->count + 1) * sizeof(struct entry *));
    for (size_t i = self->count++; i > at; i--)
        self->entries[i] = self->entries[i - 1];
    self->entries[at] = take_entry;
}

enum outcome
lock_table_grant(struct lock_table *self, const struct lock *lock, struct report *report)
{
    struct entry *entry = entry_new(lock);
    enum outcome outcome;

    pthread_mutex_lock(&self->mutex);
    outcome = check_conflicts(self, lock, report);
    if (outcome == DONE)
        outcome = check_room(self, entry, report);
    if (outcome == DONE)
        insert(self, entry);
    else
        free(entry);
    pthread_mutex_unlock(&self->mutex);
    return outcome;
}

bool
lock_table_refresh(struct lock_table *self, const struct lock_client *client, const char *path,
    uint64_t until_ms, lock_visitor *visit, void *context)
{
    struct cover cover;
    struct lock *lock;

    pthread_mutex_lock(&self->mutex);
    cover = cover_of(self, view_of(path));
    lock = find_held(&cover, client);
    if (lock) {
        lock->until_ms = until_ms;
        visit(context, lock);
    }
    pthread_mutex_unlock(&self->mutex);
    return lock;
}

enum outcome
lock_table_release(struct lock_table *self, const char *path, struct view token, const char *user,
    struct report *report)
{
    enum outcome outcome = DONE;
    struct lock *lock;

    pthread_mutex_lock(&self->mutex);
    lock = find_token(self, path, token);
    if (!lock)
        outcome = report_set(report, REFUSED, CAUSE_CONFLICT, "it has no lock with this token");
    else if (user && strcmp(user, lock->user) != 0)
        outcome = report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
            "only an administrator may end the lock of another user");
    else
        lock->until_ms = 0;
    pthread_mutex_unlock(&self->mutex);
    return outcome;
}

/* Return the lock at a position, if its path begins with these bytes. */
static struct lock *
lock_at(const struct lock_table *self, size_t position, const char *start)
{
    struct lock *lock = position < self->count ? &self->entries[position]->lock : nullptr;

    return lock && view_begins(view_of(lock->path), start) ? lock : nullptr;
}

void
lock_table_forget(struct lock_table *self, const char *path, enum lock_reach reach)
{
    pthread_mutex_lock(&self->mutex);
    for (size_t i = position_of(self, view_of(path)); lock_at(self, i, path); i++) {
        struct lock *lock = lock_at(self, i, path);

        if (is_below(lock->path, path) || (reach & ALTERS_SELF && strcmp(lock->path, path) == 0))
            lock->until_ms = 0;
    }
    pthread_mutex_unlock(&self->mutex);
}

/* ---- changes -------------------------------------------------------------------------------- */

/* Return a lock that keeps the client from the path. Of several shared ones, it needs only one. */
static const struct lock *
find_obstacle(const struct lock_table *self, const struct lock_client *client, struct view path)
{
    const struct cover cover = cover_of(self, path);

    return cover.count == 0 || find_held(&cover, client) ? nullptr : cover.locks[0];
}

static const struct lock *
find_obstacle_below(const struct lock_table *self, const struct lock_client *client,
    const char *path)
{
    const struct lock *obstacle = nullptr;

    for (size_t i = position_of(self, view_of(path)); !obstacle && lock_at(self, i, path); i++)
        if (is_below(self->entries[i]->lock.path, path))
            obstacle = find_obstacle(self, client, view_of(self->entries[i]->lock.path));
    return obstacle;
}

static void
add_change(struct lock_table *self, const void *request, const char *path, enum lock_reach reach)
{
    struct change *change = memory_new(sizeof *change + strlen(path) + 1);

    change->request = request;
    change->reach = reach;
    stpcpy(change->path, path);
    DL_APPEND(self->changes, change);
}

enum outcome
lock_table_begin_change(struct lock_table *self, const struct lock_client *client, const char *path,
    enum lock_reach reach, struct report *report)
{
    const struct lock *obstacle = nullptr;
    enum outcome outcome = DONE;

    pthread_mutex_lock(&self->mutex);
    if (reach & ALTERS_SELF)
        obstacle = find_obstacle(self, client, view_of(path));
    if (!obstacle && reach & ALTERS_PARENT)
        obstacle = find_obstacle(self, client, parent_of(path));
    if (!obstacle && reach & ALTERS_MEMBERS)
        obstacle = find_obstacle_below(self, client, path);
    if (obstacle)
        outcome = report_lock(report, obstacle, path);
    else
        add_change(self, client->request, path, reach);
    pthread_mutex_unlock(&self->mutex);
    return outcome;
}

void
lock_table_end_changes(struct lock_table *self, const void *request)
{
    struct change *change, *next;

    pthread_mutex_lock(&self->mutex);
    DL_FOREACH_SAFE(self->changes, change, next)
    {
        if (change->request == request) {
            DL_DELETE(self->changes, change);
            free(change);
        }
    }
    pthread_mutex_unlock(&self->mutex);
}
