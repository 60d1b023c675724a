/*
 * Emulates directories, which S3 does not have. A folder is the cached state of a directory.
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
#include <stdio.h>
#include <uthash.h>
#include <utlist.h>

enum { FOLDERS_MAX = 4096, NAMES_MAX = 65536 /* per folder */, PAGES_MAX = 32 };

struct name {
    UT_hash_handle hh;
    char text[];
};

struct folder {
    struct ask ask;           /* must be first */
    struct folder_wait above; /* this folder's wait for the parent */
    UT_hash_handle hh;        /* by key */
    struct backend *place;
    struct folder_wait *waits; /* waiting for this folder */
    bool is_ready;
    bool knows_all; /* `names` has all subdirectories; else every PUT must check */
    bool is_there, is_marked, was_moved, is_new;
    unsigned pages; /* listed */
    struct name *names;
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
    struct name *name, *next;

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
    struct name *name;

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
    struct name *name;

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
    ask_end(&folder->ask);
    forget_names(folder);
    free(folder);
}

static void
forget_name(struct folder *folder, struct view text)
{
    struct name *name;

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

        if (strncmp(folder->key, key, length) != 0 || folder->key[length] != '/')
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
    const size_t length = strlen(key);
    struct folder *folder, *next;

    HASH_ITER(hh, self->folders, folder, next)
    {
        if (is_gone && folder->is_ready && strncmp(folder->key, key, length) == 0 &&
            folder->key[length] == '/')
            folder_free(folder);
    }
    for (char *above = memory_copy(key, length); above;) {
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

/* Evict the oldest folder without waiters. */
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

/* The callbacks may change the cache and request other folders. */
static void
tell_waits(struct folder *folder, enum outcome outcome, const struct report *report)
{
    struct folder_wait *waits = folder->waits;
    const bool is_new = folder->is_new;

    folder->waits = NULL;
    if (outcome != DONE)
        folder_free(folder);
    while (waits) {
        struct folder_wait *wait = waits;

        waits = wait->next;
        wait->is_new = is_new;
        wait->ready(wait, outcome, report);
    }
}

static void
settle(struct folder *folder)
{
    const struct report none = { CAUSE_NONE, "" };

    if (!is_root(folder->place, folder->key))
        folder_note(folder->place, folder->key);
    ask_end(&folder->ask);
    folder->is_ready = true;
    tell_waits(folder, DONE, &none);
}

static void
on_marked(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct folder *folder = (struct folder *) ask;

    folder->is_new = outcome == DONE;
    if (outcome == DONE)
        settle(folder);
    else
        tell_waits(folder, outcome, report);
}

static void
ask_own(struct folder *folder, enum http_method method, char *take_key,
    void (*heard)(struct ask *, enum outcome, const struct report *))
{
    folder->ask.method = method;
    folder->ask.key = take_key;
    folder->ask.is_of_folder = true;
    folder->ask.heard = heard;
    ask_begin(folder->place, &folder->ask);
}

static void
mark(struct folder *folder)
{
    struct backend *self = folder->place;

    if (self->bucket->marker == MARKER_NONE || folder->is_marked) {
        settle(folder);
        return;
    }
    ask_end(&folder->ask);
    folder_describe(self, &folder->ask, 0, 0);
    ask_own(folder, HTTP_PUT, memory_copy(folder->key, strlen(folder->key)), on_marked);
}

static void look_on(struct folder *);

static void
on_removed(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct folder *folder = (struct folder *) ask;

    if (outcome != DONE && report->cause != CAUSE_NOT_FOUND) {
        tell_waits(folder, outcome, report);
        return;
    }
    tag_note(folder->place, ask->key, NULL);
    if (!folder->was_moved) {
        mark(folder);
        return;
    }
    folder->was_moved = false;
    look_on(folder);
}

static void
ask_for_file(struct folder *folder, enum http_method method,
    void (*heard)(struct ask *, enum outcome, const struct report *))
{
    ask_end(&folder->ask);
    ask_own(folder, method, file_key(folder), heard);
}

static void
on_file_looked(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct folder *folder = (struct folder *) ask;

    if (outcome == DONE)
        ask_for_file(folder, HTTP_DELETE, on_removed);
    else
        on_removed(ask, outcome, report);
}

/*
 * After an unconfirmed PUT, a file and a directory may both exist. The parent's listing shows the
 * file.
 */
static bool
may_be_file(const struct folder *folder)
{
    char *key = file_key(folder);
    const bool is_there = tag_may_be(folder->place, key);

    free(key);
    return is_there || !folder->is_there;
}

/*
 * Continue after the listing. A directory that was moved away is now reused, so delete the MOVED
 * object now. A later DELETE might hit the MOVED object of the next RENAME.
 */
static void
look_on(struct folder *folder)
{
    if (folder->was_moved) {
        ask_end(&folder->ask);
        ask_own(folder, HTTP_DELETE, memory_print("%s" MOVED, folder->key), on_removed);
    } else if (is_root(folder->place, folder->key)) {
        settle(folder);
    } else if (may_be_file(folder)) {
        ask_for_file(folder, HTTP_HEAD, on_file_looked);
    } else {
        mark(folder);
    }
}

static void ask_page(struct folder *, const char *token);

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

static void
on_listed(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct folder *folder = (struct folder *) ask;
    struct listed_page page = { 0 };
    struct report told = *report;

    if (outcome == DONE)
        outcome = listed_read(ask, folder->key, &page, &told);
    take_page(folder, &page);
    if (outcome != DONE)
        tell_waits(folder, outcome, &told);
    else if (page.has_more && folder->knows_all)
        ask_page(folder, page.token);
    else
        look_on(folder);
    listed_free(&page);
}

static void
ask_page(struct folder *folder, const char *token)
{
    ask_end(&folder->ask);
    folder->pages++;
    folder->ask.method = HTTP_GET;
    folder->ask.query = query_of("continuation-token", token, "delimiter", "/", "encoding-type",
        "url", "list-type", "2", "prefix", folder->key, (char *) NULL);
    folder->ask.heard = on_listed;
    ask_begin(folder->place, &folder->ask);
}

static void
on_above_ready(struct folder_wait *wait, enum outcome outcome, const struct report *report)
{
    struct folder *folder =
        (struct folder *) (void *) ((char *) wait - offsetof(struct folder, above));

    folder->knows_all = true;
    if (outcome != DONE)
        tell_waits(folder, outcome, report);
    else if (!is_root(folder->place, folder->key) && !folder_may_have(folder->place, folder->key))
        ask_for_file(folder, HTTP_HEAD, on_file_looked);
    else
        ask_page(folder, NULL);
}

void
folder_want(struct backend *self, const char *key, struct folder_wait *wait)
{
    struct folder *folder = find(self, view_of(key));
    const struct report none = { CAUSE_NONE, "" };
    const size_t length = strlen(key);
    const struct view above = key_parent(key);

    if (folder && folder->is_ready) {
        wait->is_new = false;
        wait->ready(wait, DONE, &none);
        return;
    }
    if (folder) {
        LL_APPEND(folder->waits, wait);
        return;
    }
    make_room(self);
    folder = memory_new(sizeof *folder + length + 1);
    memcpy(folder->key, key, length);
    folder->place = self;
    wait->next = NULL;
    folder->waits = wait;
    folder->above.ready = on_above_ready;
    HASH_ADD_KEYPTR(hh, self->folders, folder->key, length, folder);
    if (is_root(self, key)) {
        on_above_ready(&folder->above, DONE, &none);
    } else {
        char *parent = view_dup(above);

        folder_want(self, parent, &folder->above);
        free(parent);
    }
}

void
folder_unwant(struct backend *self, const struct folder_wait *wait)
{
    for (struct folder *folder = self->folders; folder; folder = folder->hh.next)
        for (struct folder_wait **at = &folder->waits; *at; at = &(*at)->next)
            if (*at == wait) {
                *at = wait->next;
                return;
            }
}
