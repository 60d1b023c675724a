/*
 * s3_dircache - emulates directories, which S3 does not have, and caches their state.
 *
 *     default/            the marker, an empty object: the directory exists, even if empty
 *     default/a.txt       this object alone would also make the directory exist
 *
 * A PUT needs a parent directory, and no directory at the file's own path. A check for every PUT
 * would double the requests. So a directory is listed once, before the first change inside, and the
 * names of the subdirectories are cached. The cache assumes that no other process writes here.
 *
 *     the parent is known ──▶ LIST ──▶ empty ──▶ HEAD: delete a file in the way ──▶ PUT marker
 *                               └──▶ exists ──▶ PUT marker, if missing
 */
#include "backends/s3/s3_internal.h"

#include "backends/s3/directory/s3_listed.h"
#include <inttypes.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <uthash.h>
#include <utlist.h>
#include <xxhash.h>

enum { DIRECTORIES_MAX = 4096, NAMES_MAX = 65536 /* per cache entry */, PAGES_MAX = 32 };

struct subdirectory {
    UT_hash_handle hh;
    char text[];
};

/* A job that waits while another job examines the directory. */
struct directory_wait {
    struct directory_wait *next;
    struct job *job;
    bool has_result, is_new;
    enum outcome outcome;
};

/* A cache entry that is not ready belongs to the job that examines the directory. */
struct cached_directory {
    UT_hash_handle hh; /* by key */
    struct backend *place;
    struct directory_wait *waits; /* waiting for this cache entry */
    bool is_ready;
    bool knows_all; /* `names` has all subdirectories; else every PUT must check */
    bool exists, is_marked, was_moved, is_new;
    unsigned pages; /* listed */
    struct subdirectory *names;
    char key[]; /* "a/b/" */
};

static struct cached_directory *
find(const struct backend *self, struct view key)
{
    struct cached_directory *directory;

    HASH_FIND(hh, self->directories, key.at, key.length, directory);
    return directory;
}

static bool
is_root(const struct backend *self, const char *key)
{
    const size_t prefix = strlen(self->bucket->prefix);

    return strlen(key) <= (prefix ? prefix + 1 : 0);
}

static char *
file_key(const struct cached_directory *directory)
{
    return memory_copy(directory->key, strlen(directory->key) - 1);
}

/* ---- subdirectories ------------------------------------------------------------------------- */

static void
forget_names(struct cached_directory *directory)
{
    struct subdirectory *name, *next;

    HASH_ITER(hh, directory->names, name, next)
    {
        HASH_DEL(directory->names, name);
        free(name);
    }
}

static struct view
name_of(const char *key)
{
    const size_t above = key_parent(key).length, length = strlen(key);

    return (struct view){ key + above, length - above - (key[length - 1] == '/') };
}

static void
add_name(struct cached_directory *directory, struct view text)
{
    struct subdirectory *name;

    HASH_FIND(hh, directory->names, text.at, text.length, name);
    if (name || !directory->knows_all)
        return;
    if (HASH_COUNT(directory->names) == NAMES_MAX) {
        directory->knows_all = false;
        forget_names(directory);
        return;
    }
    name = memory_new(sizeof *name + text.length + 1);
    memcpy(name->text, text.at, text.length);
    HASH_ADD_KEYPTR(hh, directory->names, name->text, text.length, name);
}

bool
dircache_has(const struct backend *self, const char *key)
{
    const struct cached_directory *directory = find(self, view_of(key));

    return directory && directory->is_ready;
}

bool
dircache_may_be_directory(const struct backend *self, const char *key)
{
    const struct cached_directory *above = find(self, key_parent(key));
    const struct view text = name_of(key);
    struct subdirectory *name;

    if (!above || !above->is_ready || !above->knows_all)
        return true;
    HASH_FIND(hh, above->names, text.at, text.length, name);
    return name != NULL;
}

/* ---- forgetting ----------------------------------------------------------------------------- */

static void
directory_free(struct cached_directory *directory)
{
    HASH_DEL(directory->place->directories, directory);
    forget_names(directory);
    free(directory);
}

static void
forget_name(struct cached_directory *directory, struct view text)
{
    struct subdirectory *name;

    HASH_FIND(hh, directory->names, text.at, text.length, name);
    if (!name)
        return;
    HASH_DEL(directory->names, name);
    free(name);
}

static void
forget_tree(struct backend *self, const char *key)
{
    const size_t length = strlen(key);
    struct cached_directory *directory, *next;

    HASH_ITER(hh, self->directories, directory, next)
    {
        if (!directory->is_ready || strncmp(directory->key, key, length) != 0 ||
            directory->key[length] != '/')
            continue;
        directory_free(directory);
    }
}

void
dircache_forget(struct backend *self, const char *key)
{
    struct cached_directory *above = find(self, key_parent(key));

    if (above)
        forget_name(above, name_of(key));
    forget_tree(self, key);
}

void
dircache_add(struct backend *self, const char *key)
{
    struct cached_directory *above = find(self, key_parent(key));

    if (above)
        add_name(above, name_of(key));
}

void
dircache_forget_above(struct backend *self, const char *key)
{
    struct cached_directory *directory, *next;

    HASH_ITER(hh, self->directories, directory, next)
    {
        if (directory->is_ready && !is_root(self, directory->key) &&
            strncmp(directory->key, key, strlen(directory->key)) == 0)
            directory_free(directory);
    }
}

void
dircache_suspect(struct backend *self, const char *key, bool is_gone)
{
    if (is_gone)
        forget_tree(self, key);
    for (char *above = view_dup(view_of(key)); above;) {
        char *parent = is_root(self, above) ? NULL : view_dup(key_parent(above));

        if (parent)
            dircache_add(self, above);
        free(above);
        above = parent;
    }
}

void
dircache_free(struct backend *self)
{
    while (self->directories)
        directory_free(self->directories);
}

/* Evict the oldest ready cache entry. */
static void
evict_oldest(struct backend *self)
{
    struct cached_directory *directory = self->directories;

    while (directory && !directory->is_ready)
        directory = directory->hh.next;
    if (directory && HASH_COUNT(self->directories) > DIRECTORIES_MAX)
        directory_free(directory);
}

/* ---- examining a directory ------------------------------------------------------------------ */

/*
 * Return true if a file may have the directory's path. After an unconfirmed PUT, a file and a
 * directory may both exist. The parent's listing shows the file.
 */
static bool
may_be_file(const struct cached_directory *directory)
{
    char *key = file_key(directory);
    const bool exists = tag_may_exist(directory->place, key);

    free(key);
    return exists || !directory->exists;
}

/* Record the subdirectories, the marker, and whether the directory exists. */
static void
take_page(struct cached_directory *directory, const struct listed_page *page)
{
    directory->exists = directory->exists || page->count > 0;
    directory->knows_all =
        directory->knows_all && (!page->has_more || directory->pages < PAGES_MAX);
    for (size_t i = 0; i < page->count; i++) {
        directory->is_marked = directory->is_marked || strcmp(page->at[i].key, directory->key) == 0;
        if (page->at[i].is_prefix)
            add_name(directory, name_of(page->at[i].key));
        else if (view_is(name_of(page->at[i].key), MOVED))
            directory->was_moved = true;
        else
            tag_remember(directory->place, page->at[i].key, page->at[i].tag);
    }
}

static enum outcome
list(struct job *job, struct cached_directory *directory)
{
    const struct list_query query = { .prefix = directory->key, .is_shallow = true };
    struct listed_page page = { 0 };
    enum outcome outcome;

    do {
        directory->pages++;
        outcome = listed_next(job, &query, &page);
        take_page(directory, &page);
    } while (page.has_more && directory->knows_all);
    listed_free(&page);
    return outcome;
}

static enum outcome
delete_own(struct job *job, const char *key)
{
    enum outcome outcome;

    s3_next_request(job)->makes_directory = true;
    outcome = s3_send(job, HTTP_DELETE, key);
    return is_missing(job, outcome) ? DONE : outcome;
}

/*
 * Delete the MOVED object of a directory that is used again. A later DELETE might hit the MOVED
 * object of the next RENAME.
 */
static enum outcome
delete_moved(struct job *job, const struct cached_directory *directory)
{
    char *key = memory_print("%s" MOVED, directory->key);
    const enum outcome outcome = delete_own(job, key);

    free(key);
    return outcome;
}

static enum outcome
delete_file(struct job *job, const struct cached_directory *directory)
{
    char *key = file_key(directory);
    bool exists;
    enum outcome outcome = s3_send_find(job, HTTP_HEAD, key, &exists);

    if (exists)
        outcome = delete_own(job, key);
    if (outcome == DONE)
        tag_remember(job->place, key, NULL);
    free(key);
    return outcome;
}

static enum outcome
examine(struct job *job, struct cached_directory *directory)
{
    struct backend *self = job->place;
    const bool has_parent = !is_root(self, directory->key);
    enum outcome outcome = has_parent ? dircache_make_parent(job, directory->key) : DONE;

    directory->knows_all = true;
    if (outcome == DONE && (!has_parent || dircache_may_be_directory(self, directory->key)))
        outcome = list(job, directory);
    if (outcome == DONE && directory->was_moved)
        outcome = delete_moved(job, directory);
    if (outcome == DONE && has_parent && may_be_file(directory))
        outcome = delete_file(job, directory);
    if (outcome != DONE || !has_parent || self->bucket->marker == MARKER_NONE ||
        directory->is_marked)
        return outcome;
    directory_describe(self, s3_next_request(job), 0, 0);
    job->request.makes_directory = directory->is_new = true;
    return s3_send(job, HTTP_PUT, directory->key);
}

/* ---- one examination for all jobs ----------------------------------------------------------- */

/* Examine a directory, and give waiting jobs the result. After a cancel, one job starts again. */
static enum outcome
examine_for_all(struct job *job, const char *key, bool *is_new)
{
    struct backend *self = job->place;
    struct cached_directory *directory = memory_new(sizeof *directory + strlen(key) + 1);
    enum outcome outcome;

    evict_oldest(self);
    memcpy(directory->key, key, strlen(key));
    directory->place = self;
    HASH_ADD_KEYPTR(hh, self->directories, directory->key, strlen(key), directory);
    outcome = examine(job, directory);
    *is_new = directory->is_new;
    for (struct directory_wait *wait = directory->waits; wait; wait = wait->next) {
        wait->has_result = true;
        wait->is_new = directory->is_new;
        wait->outcome = job_is_cancelled(job) ? DONE : outcome;
        wait->job->report = job->report;
        job_wake(wait->job);
    }
    directory->waits = NULL;
    directory->is_ready = outcome == DONE;
    if (!is_root(self, key) && (outcome == DONE || job_is_cancelled(job)))
        dircache_add(self, key); /* the marker of a cancelled job may exist, too */
    if (outcome != DONE)
        directory_free(directory);
    return outcome;
}

/* Wait for another job's examination. DONE: the examination has not failed. */
static enum outcome
await_examination(struct job *job, struct cached_directory *directory, bool *is_new)
{
    struct directory_wait *wait = memory_new(sizeof *wait);
    enum outcome outcome = DONE;

    wait->job = job;
    LL_APPEND(directory->waits, wait);
    while (!wait->has_result && outcome == DONE)
        outcome = job_wait(job, NO_DEADLINE);
    if (!wait->has_result)
        LL_DELETE(directory->waits, wait);
    if (outcome == DONE)
        outcome = wait->outcome;
    *is_new = wait->is_new;
    free(wait);
    return outcome;
}

enum outcome
dircache_make(struct job *job, const char *key, bool *is_new)
{
    enum outcome outcome = DONE;

    *is_new = false;
    while (outcome == DONE && !dircache_has(job->place, key)) {
        struct cached_directory *directory = find(job->place, view_of(key));

        if (!directory)
            return examine_for_all(job, key, is_new);
        outcome = await_examination(job, directory, is_new);
    }
    return outcome;
}

enum outcome
dircache_make_parent(struct job *job, const char *key)
{
    char *parent = view_dup(key_parent(key));
    bool is_new;
    const enum outcome outcome = dircache_make(job, parent, &is_new);

    free(parent);
    return outcome;
}

/* ---- markers --------------------------------------------------------------------------------- */

uint64_t
directory_id(const struct s3_request *request)
{
    const char *id = http_header(&request->http, "x-amz-meta-knarr-id");

    return id ? strtoull(id, NULL, 16) : 0;
}

uint32_t
directory_mode(const struct s3_request *request)
{
    return object_mode(request, DIRECTORY_MODE);
}

void
directory_default_entry(const char *key, struct entry *entry)
{
    *entry = (struct entry){
        .is_directory = true,
        .mode = DIRECTORY_MODE,
        .version = XXH3_64bits(key, strlen(key)) | 1,
    };
}

void
directory_describe(const struct backend *self, struct s3_request *request, uint32_t mode,
    uint64_t id)
{
    if (id == 0 && RAND_bytes((uint8_t *) &id, sizeof id) != 1)
        memory_exhausted();
    request->body = view_of(self->bucket->marker == MARKER_NONEMPTY ? "\n" : "");
    s3_request_header(request, "x-amz-meta-knarr-id", "%016" PRIx64, id | 1);
    if (mode)
        s3_request_header(request, "x-amz-meta-mode", "%u", 040000 | mode);
}
