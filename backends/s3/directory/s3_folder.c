/*
 * Emulates directories, which S3 does not have. 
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

enum { FOLDERS_MAX = 4096, NAMES_MAX = 65536 /* per cache entry */, PAGES_MAX = 32 };

struct subdirectory {
    UT_hash_handle hh;
    char text[];
};

/* A job that waits while another job examines the directory. */
struct folder_wait {
    struct folder_wait *next;
    struct job *job;
    bool has_result, is_new;
    enum outcome outcome;
};

/* A cache entry that is not ready belongs to the job that examines the directory. */
struct folder {
    UT_hash_handle hh; /* by key */
    struct backend *place;
    struct folder_wait *waits; /* waiting for this cache entry */
    bool is_ready;
    bool knows_all; /* `names` has all subdirectories; else every PUT must check */
    bool is_there, is_marked, was_moved, is_new;
    unsigned pages; /* listed */
    struct subdirectory *names;
    char key[]; /* "a/b/" */
};

static struct folder *
find(const struct backend *self, struct view key)
{
    struct folder *folder;

    HASH_FIND(hh, self->folders, key.at, key.length, folder);
    return folder;
}

static bool
is_root(const struct backend *self, const char *key)
{
    const size_t prefix = strlen(self->bucket->prefix);

    return strlen(key) <= (prefix ? prefix + 1 : 0);
}

static char *
file_key(const struct folder *folder)
{
    return memory_copy(folder->key, strlen(folder->key) - 1);
}

/* ---- subdirectories ------------------------------------------------------------------------- */

static void
forget_names(struct folder *folder)
{
    struct subdirectory *name, *next;

    HASH_ITER(hh, folder->names, name, next)
    {
        HASH_DEL(folder->names, name);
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
add_name(struct folder *folder, struct view text)
{
    struct subdirectory *name;

    HASH_FIND(hh, folder->names, text.at, text.length, name);
    if (name || !folder->knows_all)
        return;
    if (HASH_COUNT(folder->names) == NAMES_MAX) {
        folder->knows_all = false;
        forget_names(folder);
        return;
    }
    name = memory_new(sizeof *name + text.length + 1);
    memcpy(name->text, text.at, text.length);
    HASH_ADD_KEYPTR(hh, folder->names, name->text, text.length, name);
}

bool
folder_is_known(const struct backend *self, const char *key)
{
    const struct folder *folder = find(self, view_of(key));

    return folder && folder->is_ready;
}

bool
folder_may_have(const struct backend *self, const char *key)
{
    const struct folder *above = find(self, key_parent(key));
    const struct view text = name_of(key);
    struct subdirectory *name;

    if (!above || !above->is_ready || !above->knows_all)
        return true;
    HASH_FIND(hh, above->names, text.at, text.length, name);
    return name != NULL;
}

/* ---- forgetting ----------------------------------------------------------------------------- */

static void
folder_free(struct folder *folder)
{
    HASH_DEL(folder->place->folders, folder);
    forget_names(folder);
    free(folder);
}

static void
forget_name(struct folder *folder, struct view text)
{
    struct subdirectory *name;

    HASH_FIND(hh, folder->names, text.at, text.length, name);
    if (!name)
        return;
    HASH_DEL(folder->names, name);
    free(name);
}

static void
forget_tree(struct backend *self, const char *key, bool spares_itself)
{
    const size_t length = strlen(key);
    struct folder *folder, *next;

    HASH_ITER(hh, self->folders, folder, next)
    {
        const bool is_itself = strlen(folder->key) == length + 1;

        if (!folder->is_ready || strncmp(folder->key, key, length) != 0 ||
            folder->key[length] != '/')
            continue;
        if (is_itself && spares_itself)
            forget_names(folder);
        else
            folder_free(folder);
    }
}

void
folder_forget(struct backend *self, const char *key)
{
    struct folder *above = find(self, key_parent(key));

    if (above)
        forget_name(above, name_of(key));
    forget_tree(self, key, false);
}

void
folder_note(struct backend *self, const char *key)
{
    struct folder *above = find(self, key_parent(key));

    if (above)
        add_name(above, name_of(key));
}

void
folder_forget_below(struct backend *self, const char *key)
{
    forget_tree(self, key, true);
}

void
folder_forget_above(struct backend *self, const char *key)
{
    struct folder *folder, *next;

    HASH_ITER(hh, self->folders, folder, next)
    {
        if (folder->is_ready && !is_root(self, folder->key) &&
            strncmp(folder->key, key, strlen(folder->key)) == 0)
            folder_free(folder);
    }
}

void
folder_doubt(struct backend *self, const char *key, bool is_gone)
{
    if (is_gone)
        forget_tree(self, key, false);
    for (char *above = view_dup(view_of(key)); above;) {
        char *parent = is_root(self, above) ? NULL : view_dup(key_parent(above));

        if (parent)
            folder_note(self, above);
        free(above);
        above = parent;
    }
}

void
folders_free(struct backend *self)
{
    while (self->folders)
        folder_free(self->folders);
}

/* Evict the oldest ready cache entry. */
static void
make_room(struct backend *self)
{
    struct folder *folder = self->folders;

    while (folder && !folder->is_ready)
        folder = folder->hh.next;
    if (folder && HASH_COUNT(self->folders) > FOLDERS_MAX)
        folder_free(folder);
}

/* ---- examining a directory ------------------------------------------------------------------ */

/*
 * Return true if a file may have the directory's path. After an unconfirmed PUT, a file and a
 * directory may both exist. The parent's listing shows the file.
 */
static bool
may_be_file(const struct folder *folder)
{
    char *key = file_key(folder);
    const bool is_there = tag_may_be(folder->place, key);

    free(key);
    return is_there || !folder->is_there;
}

/* Record the subdirectories, the marker, and whether the directory exists. */
static void
take_page(struct folder *folder, const struct listed_page *page)
{
    folder->is_there = folder->is_there || page->count > 0;
    folder->knows_all = folder->knows_all && (!page->has_more || folder->pages < PAGES_MAX);
    for (size_t i = 0; i < page->count; i++) {
        folder->is_marked = folder->is_marked || strcmp(page->at[i].key, folder->key) == 0;
        if (page->at[i].is_prefix)
            add_name(folder, name_of(page->at[i].key));
        else if (view_is(name_of(page->at[i].key), MOVED))
            folder->was_moved = true;
        else
            tag_note(folder->place, page->at[i].key, page->at[i].tag);
    }
}

static enum outcome
list(struct job *job, struct folder *folder)
{
    const struct list_query query = { .prefix = folder->key, .is_shallow = true };
    struct listed_page page = { 0 };
    enum outcome outcome;

    do {
        folder->pages++;
        outcome = listed_next(job, &query, &page);
        take_page(folder, &page);
    } while (page.has_more && folder->knows_all);
    listed_free(&page);
    return outcome;
}

static enum outcome
delete_own(struct job *job, const char *key)
{
    enum outcome outcome;

    ask_next(job)->is_of_folder = true;
    outcome = ask_send(job, HTTP_DELETE, key);
    return is_missing(job, outcome) ? DONE : outcome;
}

/*
 * Delete the MOVED object of a directory that is used again. A later DELETE might hit the MOVED
 * object of the next RENAME.
 */
static enum outcome
delete_moved(struct job *job, const struct folder *folder)
{
    char *key = memory_print("%s" MOVED, folder->key);
    const enum outcome outcome = delete_own(job, key);

    free(key);
    return outcome;
}

static enum outcome
delete_file(struct job *job, const struct folder *folder)
{
    char *key = file_key(folder);
    bool exists;
    enum outcome outcome = ask_find(job, HTTP_HEAD, key, &exists);

    if (exists)
        outcome = delete_own(job, key);
    if (outcome == DONE)
        tag_note(job->place, key, NULL);
    free(key);
    return outcome;
}

static enum outcome
examine(struct job *job, struct folder *folder)
{
    struct backend *self = job->place;
    const bool has_parent = !is_root(self, folder->key);
    enum outcome outcome = has_parent ? folder_make_parent(job, folder->key) : DONE;

    folder->knows_all = true;
    if (outcome == DONE && (!has_parent || folder_may_have(self, folder->key)))
        outcome = list(job, folder);
    if (outcome == DONE && folder->was_moved)
        outcome = delete_moved(job, folder);
    if (outcome == DONE && has_parent && may_be_file(folder))
        outcome = delete_file(job, folder);
    if (outcome != DONE || !has_parent || self->bucket->marker == MARKER_NONE || folder->is_marked)
        return outcome;
    folder_describe(self, ask_next(job), 0, 0);
    job->ask.is_of_folder = folder->is_new = true;
    return ask_send(job, HTTP_PUT, folder->key);
}

/* ---- one examination for all jobs ----------------------------------------------------------- */

/* Examine a directory, and give waiting jobs the result. After a cancel, one job starts again. */
static enum outcome
examine_for_all(struct job *job, const char *key, bool *is_new)
{
    struct backend *self = job->place;
    struct folder *folder = memory_new(sizeof *folder + strlen(key) + 1);
    enum outcome outcome;

    make_room(self);
    memcpy(folder->key, key, strlen(key));
    folder->place = self;
    HASH_ADD_KEYPTR(hh, self->folders, folder->key, strlen(key), folder);
    outcome = examine(job, folder);
    *is_new = folder->is_new;
    for (struct folder_wait *wait = folder->waits; wait; wait = wait->next) {
        wait->has_result = true;
        wait->is_new = folder->is_new;
        wait->outcome = job_is_cancelled(job) ? DONE : outcome;
        wait->job->report = job->report;
        job_wake(wait->job);
    }
    folder->waits = NULL;
    folder->is_ready = outcome == DONE;
    if (!is_root(self, key) && (outcome == DONE || job_is_cancelled(job)))
        folder_note(self, key); /* the marker of a cancelled job may exist, too */
    if (outcome != DONE)
        folder_free(folder);
    return outcome;
}

/* Wait for another job's examination. DONE: the examination has not failed. */
static enum outcome
await_examination(struct job *job, struct folder *folder, bool *is_new)
{
    struct folder_wait *wait = memory_new(sizeof *wait);
    enum outcome outcome = DONE;

    wait->job = job;
    LL_APPEND(folder->waits, wait);
    while (!wait->has_result && outcome == DONE)
        outcome = job_wait(job, NO_DEADLINE);
    if (!wait->has_result)
        LL_DELETE(folder->waits, wait);
    if (outcome == DONE)
        outcome = wait->outcome;
    *is_new = wait->is_new;
    free(wait);
    return outcome;
}

enum outcome
folder_make(struct job *job, const char *key, bool *is_new)
{
    enum outcome outcome = DONE;

    *is_new = false;
    while (outcome == DONE && !folder_is_known(job->place, key)) {
        struct folder *folder = find(job->place, view_of(key));

        if (!folder)
            return examine_for_all(job, key, is_new);
        outcome = await_examination(job, folder, is_new);
    }
    return outcome;
}

enum outcome
folder_make_parent(struct job *job, const char *key)
{
    char *parent = view_dup(key_parent(key));
    bool is_new;
    const enum outcome outcome = folder_make(job, parent, &is_new);

    free(parent);
    return outcome;
}

/* ---- markers --------------------------------------------------------------------------------- */


uint64_t
folder_id(const struct ask *ask)
{
    const char *id = http_header(&ask->http, "x-amz-meta-knarr-id");

    return id ? strtoull(id, NULL, 16) : 0;
}

uint32_t
folder_mode(const struct ask *ask)
{
    return object_mode(ask, DIRECTORY_MODE);
}

void
folder_entry(const char *key, struct entry *entry)
{
    *entry = (struct entry){
        .is_directory = true,
        .mode = DIRECTORY_MODE,
        .version = XXH3_64bits(key, strlen(key)) | 1,
    };
}

void
folder_describe(const struct backend *self, struct ask *ask, uint32_t mode, uint64_t id)
{
    if (id == 0 && RAND_bytes((uint8_t *) &id, sizeof id) != 1)
        memory_exhausted();
    ask->body = view_of(self->bucket->marker == MARKER_NONEMPTY ? "\n" : "");
    ask_header(ask, "x-amz-meta-knarr-id", "%016" PRIx64, id | 1);
    if (mode)
        ask_header(ask, "x-amz-meta-mode", "%u", 040000 | mode);
    ask_header_own(self, ask);
}
