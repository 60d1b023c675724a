/*
 * s3_recent - objects that this handle uploaded recently. A service may list an object only some
 * time after the upload, as Swift does when a part of the service was busy. So the removal or move
 * of a tree looks here for objects that the listing omits.
 *
 * Every PUT into a large directory also looks here, because objects may exist below the file's key.
 * Such objects are very rare. So a count per directory avoids a useless scan of all recent objects.
 */
#include "backends/s3/directory/s3_listed.h"
#include "base/clock.h"

#include <stdio.h>
#include <uthash.h>

enum { RECENT_MS = 60000, RECENTS_MAX = 1 << 14 };

struct recent {
    UT_hash_handle hh; /* by key; oldest first */
    uint64_t until_ms, size;
    char tag[S3_TAG_BYTES];
    bool is_listed; /* seen by the current sweep of the directory */
    char key[];
};

struct prefix_count {
    UT_hash_handle hh; /* by prefix */
    size_t count;      /* recent objects with this prefix */
    char prefix[];     /* with the final slash */
};

static struct prefix_count *
find_above(const struct backend *self, const char *prefix, size_t length)
{
    struct prefix_count *above;

    HASH_FIND(hh, self->prefix_counts, prefix, length, above);
    return above;
}

static void
count_in(struct backend *self, const char *key)
{
    for (const char *slash = strchr(key, '/'); slash; slash = strchr(slash + 1, '/')) {
        const size_t length = (size_t) (slash + 1 - key);
        struct prefix_count *above = find_above(self, key, length);

        if (!above) {
            above = memory_new(sizeof *above + length);
            memcpy(above->prefix, key, length);
            HASH_ADD_KEYPTR(hh, self->prefix_counts, above->prefix, length, above);
        }
        above->count++;
    }
}

static void
count_out(struct backend *self, const char *key)
{
    for (const char *slash = strchr(key, '/'); slash; slash = strchr(slash + 1, '/')) {
        struct prefix_count *above = find_above(self, key, (size_t) (slash + 1 - key));

        if (--above->count > 0)
            continue;
        HASH_DEL(self->prefix_counts, above);
        free(above);
    }
}

static void
drop(struct backend *self, struct recent *recent)
{
    count_out(self, recent->key);
    HASH_DEL(self->recents, recent);
    free(recent);
}

void
recents_free(struct backend *self)
{
    while (self->recents)
        drop(self, self->recents);
}

void
recent_forget(struct backend *self, const char *key)
{
    struct recent *recent;

    HASH_FIND(hh, self->recents, key, strlen(key), recent);
    if (recent)
        drop(self, recent);
}

static void
drop_old(struct backend *self)
{
    while (self->recents &&
        (self->recents->until_ms <= clock_ms() || HASH_COUNT(self->recents) > RECENTS_MAX))
        drop(self, self->recents);
}

void
recent_remember(struct backend *self, const char *key, const char *tag, uint64_t size)
{
    const size_t length = strlen(key);
    struct recent *recent = memory_new(sizeof *recent + length + 1);
    char *text = tag_copy(tag);

    recent_forget(self, key);
    memcpy(recent->key, key, length);
    snprintf(recent->tag, sizeof recent->tag, "%s", text ? text : "");
    recent->size = size;
    recent->until_ms = clock_ms() + RECENT_MS;
    HASH_ADD_KEYPTR(hh, self->recents, recent->key, length, recent);
    count_in(self, recent->key);
    free(text);
    drop_old(self);
}

/* The head of the whole list, or NULL if no recent object is below this directory prefix. */
static struct recent *
first_for(const struct backend *self, const char *prefix)
{
    return !*prefix || find_above(self, prefix, strlen(prefix)) ? self->recents : NULL;
}

static bool
is_below(const struct recent *recent, const char *prefix)
{
    return strncmp(recent->key, prefix, strlen(prefix)) == 0;
}

void
recents_begin(struct backend *self, const char *prefix)
{
    drop_old(self);
    for (struct recent *recent = first_for(self, prefix); recent; recent = recent->hh.next)
        recent->is_listed = recent->is_listed && !is_below(recent, prefix);
}

void
recents_listed(struct backend *self, const struct listed_page *page)
{
    struct recent *recent;

    for (size_t i = 0; i < page->count; i++) {
        HASH_FIND(hh, self->recents, page->at[i].key, strlen(page->at[i].key), recent);
        if (recent)
            recent->is_listed = true;
    }
}

void
recents_add(const struct backend *self, const char *prefix, struct listed_page *page)
{
    for (const struct recent *recent = first_for(self, prefix); recent; recent = recent->hh.next) {
        struct listed *listed;

        if (recent->is_listed || !is_below(recent, prefix))
            continue;
        page->at = memory_resize(page->at, (page->count + 1) * sizeof *page->at);
        listed = &page->at[page->count++];
        *listed = (struct listed){ .key = memory_copy(recent->key, strlen(recent->key)),
            .is_recent = true,
            .size = recent->size };
        memcpy(listed->tag, recent->tag, sizeof listed->tag);
    }
}
