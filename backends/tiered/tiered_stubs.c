#include "backends/tiered/tiered_internal.h"

#include "base/crc32c.h"
#include "base/memory.h"

#include <assert.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

enum { DIRECTORY_MODE = 0755 };

extern const struct backend_kind backend_memory;

/* One lock for all places: a server has only one tiered place. */
static pthread_mutex_t still = PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP;

struct stub { /* the content of a file in the memory store */
    uint64_t size, content_id;
};

enum outcome
stubs_open(struct backend *self, const char *place, struct report *report)
{
    char *name = memory_print("stubs of %s", place);
    const struct backend_args args = { .name = self->name, .place = name };
    enum outcome outcome = backend_memory.open(&self->stubs, &args, report);

    free(name);
    return outcome;
}

void
stubs_close(struct backend *self)
{
    backend_memory.close(&self->stubs);
}

void
stubs_hold(void)
{
    pthread_mutex_lock(&still);
}

void
stubs_release(void)
{
    pthread_mutex_unlock(&still);
}

/* ---- one stub --------------------------------------------------------------------- */

bool
stub_find(const struct backend *self, const char *path, struct entry *entry)
{
    return stub_describe(self, path, entry, NULL);
}

bool
stub_describe(const struct backend *self, const char *path, struct entry *entry,
    struct attributes *attributes)
{
    struct stub stub;
    struct reading reading = { .path = path,
        .into = &stub,
        .length = sizeof stub,
        .attributes = attributes };
    struct report report;

    if (backend_read(&backend_memory, self->stubs, &reading, &report) != DONE)
        return false;
    *entry = (struct entry){
        .mode = reading.entry.mode,
        .size = stub.size,
        .mtime_ns = reading.entry.mtime_ns,
        .version = stub.content_id,
        .content_id = stub.content_id,
    };
    return true;
}

/* A refusal is no error: the path has no stub, or a directory is not empty. */
static void
apply(struct backend *self, struct change change, const struct stub *content)
{
    struct report report;

    backend_do(&backend_memory, self->stubs, &change, content, &report);
}

void
stub_put(struct backend *self, const char *path, const struct entry *entry, struct view attributes)
{
    const struct stub stub = { entry->size, entry->content_id };
    struct change change = {
        .kind = PUT,
        .path = path,
        .size = sizeof stub,
        .mode = entry->mode,
        .mtime_ns = entry->mtime_ns,
        .attributes = attributes,
    };

    assert(entry->content_id != 0);
    stubs_hold();
    apply(self, change, &stub);
    stubs_release();
}

/* Counters by the hash of the path, also shared by all places. */
static _Atomic uint64_t returns[256];

static _Atomic uint64_t *
returns_of(const char *path)
{
    return &returns[crc32c(0, path, strlen(path)) % (sizeof returns / sizeof *returns)];
}

uint64_t
stub_returns(const char *path)
{
    return *returns_of(path);
}

/* ---- many stubs ------------------------------------------------------------------- */

/* Remove parent directories that no longer contain stubs. */
static void
drop_empty(struct backend *self, const char *path)
{
    struct view above = path_parent(view_of(path));
    char directory[PATH_BYTES_MAX + 1];
    struct entry entry;

    for (; above.length > 1; above = path_parent(above)) {
        memcpy(directory, above.at, above.length);
        directory[above.length] = '\0';
        if (stub_find(self, directory, &entry))
            return;
        apply(self, (struct change){ .kind = REMOVE, .path = directory }, NULL);
    }
}

void
stubs_change(struct backend *self, enum change_kind kind, const char *path, const char *to,
    uint32_t mode)
{
    struct entry entry;

    stubs_hold();
    if (kind == REMOVE_TREE && stub_find(self, path, &entry))
        ++*returns_of(path);
    apply(self, (struct change){ .kind = kind, .path = path, .to = to, .mode = mode }, NULL);
    if (kind != CHMOD)
        drop_empty(self, path);
    stubs_release();
}

struct page {
    struct listing listing; /* first */
    struct names *names;
};

static void
on_name(struct listing *listing, const char *name, const struct entry *entry)
{
    names_add(((struct page *) listing)->names, name, entry);
}

static void
on_listed(struct listing *listing, enum outcome outcome, const struct report *report)
{
    (void) report;
    ((struct page *) listing)->names->has_more = outcome == DONE && listing->has_more;
}

/* The page includes the store's directories; the entry tells the type. */
static void
list_page(const struct backend *self, const char *path, const char *after, size_t limit,
    struct names *names)
{
    struct page page = {
        .listing = { .path = path,
            .after = after,
            .limit = limit,
            .found = on_name,
            .ended = on_listed },
        .names = names,
    };

    backend_memory.list(self->stubs, &page.listing);
}

bool
stubs_are_below(const struct backend *self, const char *path)
{
    struct names names = { 0 };
    bool are_below;

    list_page(self, path, "", 1, &names);
    are_below = names.count > 0;
    names_free(&names);
    return are_below;
}

bool
stubs_are_none(const struct backend *self)
{
    return !stubs_are_below(self, "/");
}

bool
stubs_make_directory(const struct backend *self, const char *path, struct entry *entry)
{
    if (!self->is_in_pieces || !stubs_are_below(self, path))
        return false;
    *entry = (struct entry){ .is_directory = true, .mode = DIRECTORY_MODE, .version = 1 };
    return true;
}

/* Move the page's stubs and implied directories to `names`. */
static void
keep_some(const struct backend *self, const char *path, struct names *page, struct names *names)
{
    names->at = memory_resize(names->at, (names->count + page->count + 1) * sizeof *names->at);
    for (size_t i = 0; i < page->count; i++) {
        struct name *found = &page->at[i];
        char *whole = memory_print("%s/%s", path[1] ? path : "", found->name);

        if (found->entry.is_directory ? stubs_make_directory(self, whole, &found->entry)
                                      : stub_find(self, whole, &found->entry)) {
            names->at[names->count++] = *found;
            found->name = NULL;
        }
        free(whole);
    }
}

void
stubs_list(const struct backend *self, const char *path, const char *after, size_t limit,
    struct names *names)
{
    char last[NAME_BYTES_MAX + 1];

    snprintf(last, sizeof last, "%s", after);
    *names = (struct names){ .has_more = true };
    while (names->has_more && names->count < limit) {
        struct names page = { 0 };

        list_page(self, path, last, limit, &page);
        if (page.count > 0)
            snprintf(last, sizeof last, "%s", page.at[page.count - 1].name);
        names->has_more = page.has_more;
        keep_some(self, path, &page, names);
        names_free(&page);
    }
}
