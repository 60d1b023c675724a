/*
 * list. S3 lists keys in byte order, which differs from the order of names: the directory "a/"
 * sorts after "a-b", and escapes change the order, too. So the whole directory is listed and sorted
 * into a "shelf". Pages come from the shelf until the next change of this handle. The names that
 * other handles have touched are looked up when their page comes. A request for the first page
 * always lists the directory again; several listings may run concurrently.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "backends/s3/directory/s3_listed.h"
#include "backends/s3/directory/s3_past.h"
#include "backends/s3/s3_upload.h"
#include "backends/touched.h"
#include "base/bucket/xml.h"
#include "base/clock.h"

#include <stdio.h>
#include <time.h>
#include <utlist.h>

#define KEYS_TO_COUNT "8" /* enough to include a key that counts */

enum {
    SHELF_MS = 60000,
    IDLE_SHELVES = 5, /* shelves that are kept for a possible next page */
    NAMES_MAX = 10000000,
    PAGES_MAX = 1000 /* consecutive empty pages */
};

/* ---- parsing a listing ---------------------------------------------------------------------- */

uint64_t
listed_time(const char *text)
{
    struct tm parts = { 0 };

    return strptime(text, "%Y-%m-%dT%H:%M:%S", &parts) ? (uint64_t) timegm(&parts) * 1000000000 : 0;
}

static void
add(struct listed_page *page, const char *key, bool is_prefix)
{
    if ((page->count & (page->count - 1)) == 0)
        page->at = memory_resize(page->at, (page->count ? 2 * page->count : 1) * sizeof *page->at);
    page->now.key = memory_copy(key, strlen(key));
    page->now.is_prefix = is_prefix;
    page->at[page->count++] = page->now;
    page->now = (struct listed){ NULL };
}

static void
on_element(void *context, const char *path, char *text)
{
    struct listed_page *page = context;

    page->is_listing = strcmp(path, "ListBucketResult") == 0;
    if (strcmp(path, "ListBucketResult/Contents/Key") == 0)
        snprintf(page->key, sizeof page->key, "%s", text);
    else if (strcmp(path, "ListBucketResult/Contents/Size") == 0)
        page->now.size = strtoull(text, NULL, 10);
    else if (strcmp(path, "ListBucketResult/Contents/ETag") == 0)
        snprintf(page->now.tag, sizeof page->now.tag, "%s", text);
    else if (strcmp(path, "ListBucketResult/Contents/LastModified") == 0)
        page->now.mtime_ns = listed_time(text);
    else if (strcmp(path, "ListBucketResult/Contents") == 0)
        add(page, page->key, false);
    else if (strcmp(path, "ListBucketResult/CommonPrefixes/Prefix") == 0)
        add(page, text, true);
    else if (strcmp(path, "ListBucketResult/EncodingType") == 0)
        page->is_encoded = strcmp(text, "url") == 0;
    else if (strcmp(path, "ListBucketResult/IsTruncated") == 0)
        page->has_more = strcmp(text, "true") == 0;
    else if (strcmp(path, "ListBucketResult/NextContinuationToken") == 0)
        snprintf(page->token, sizeof page->token, "%s", text);
}

static bool
parse(const struct ask *ask, const char *prefix, struct listed_page *page)
{
    bool is_good = xml_read(ask_answer(ask), on_element, page) && page->is_listing &&
        (!page->has_more || *page->token);

    for (size_t i = 0; i < page->count && page->is_encoded; i++)
        key_decode(page->at[i].key);
    for (size_t i = 0; i < page->count && is_good; i++)
        is_good = strncmp(page->at[i].key, prefix, strlen(prefix)) == 0;
    return is_good;
}

enum outcome
listed_next(struct job *job, const struct list_query *query, struct listed_page *page)
{
    for (unsigned i = 0; i <= PAGES_MAX; i++) {
        const char *token = page->has_more ? page->token : NULL;
        const enum outcome outcome = ask_plain(job, HTTP_GET, NULL,
            query_of("continuation-token", token, "delimiter", query->is_shallow ? "/" : NULL,
                "encoding-type", "url", "list-type", "2", "max-keys", query->max_keys, "prefix",
                query->prefix, "start-after", token ? NULL : query->after, (char *) NULL));

        listed_free(page);
        if (outcome != DONE)
            return outcome;
        if (!parse(&job->ask, query->prefix, page)) {
            listed_free(page);
            return report_set(&job->report, RETRY, CAUSE_DAMAGED,
                "%s: what the service answers to a LIST is no listing of %.200s", job->place->name,
                query->prefix);
        }
        if (page->count > 0 || !page->has_more)
            return DONE;
    }
    listed_free(page);
    return report_set(&job->report, RETRY, CAUSE_DAMAGED, "%s: the list of %.200s has no end",
        job->place->name, query->prefix);
}

void
listed_free(struct listed_page *page)
{
    for (size_t i = 0; i < page->count; i++)
        free(page->at[i].key);
    free(page->at);
    *page = (struct listed_page){ .at = NULL };
}

/*
 * Is the key an internal file at or below a directory whose key has `above` bytes? Such a file may
 * arrive late, and does not make a directory exist.
 */
static bool
is_about(const char *key, size_t above)
{
    const char *name = above > 0 ? strrchr(key + above - 1, '/') : NULL;

    return name && name[1] == '.' && path_is_internal(view_of(name));
}

enum outcome
listed_below(struct job *job, const char *key, struct below *below)
{
    char *marker = key_below(key);
    const struct list_query query = { .prefix = marker, .max_keys = KEYS_TO_COUNT };
    struct listed_page page = { 0 };
    const enum outcome outcome = listed_next(job, &query, &page);

    *below = (struct below){ .is_marked = page.count > 0 && strcmp(page.at[0].key, marker) == 0 };
    for (size_t i = below->is_marked; i < page.count; i++)
        below->has_content |= !is_about(page.at[i].key, strlen(marker));
    listed_free(&page);
    free(marker);
    return outcome;
}

/* ---- a directory, sorted -------------------------------------------------------------------- */

struct item {
    char *name;
    struct entry entry;
    bool is_touched; /* the entry is unknown */
};

struct shelf {
    struct backend *place;
    struct shelf *prev, *next;
    char *path, *key; /* of the directory, with a slash */
    struct touched *touched;
    struct item *items;
    size_t count, room;
    bool is_there;
    uint64_t taken_ms, changes;
};

static void
shelf_free(struct shelf *shelf)
{
    for (size_t i = 0; i < shelf->count; i++)
        free(shelf->items[i].name);
    touched_free(&shelf->touched);
    free(shelf->items);
    free(shelf->path);
    free(shelf->key);
    free(shelf);
}

static void
drop_oldest(struct backend *self)
{
    struct shelf *shelf = self->shelves;

    DL_DELETE(self->shelves, shelf);
    shelf_free(shelf);
}

void
shelves_free(struct backend *self)
{
    while (self->shelves)
        drop_oldest(self);
}

void
shelf_keep(struct backend *self, struct shelf *take)
{
    const struct shelf *shelf;
    unsigned count;

    DL_APPEND(self->shelves, take);
    DL_COUNT(self->shelves, shelf, count);
    if (count > IDLE_SHELVES)
        drop_oldest(self);
}

/* The index of the first name greater than `after`. */
static size_t
first_after(const struct shelf *shelf, const char *after)
{
    size_t first = 0, end = shelf->count;

    while (first < end) {
        const size_t middle = first + (end - first) / 2;

        if (strcmp(shelf->items[middle].name, after) > 0)
            end = middle;
        else
            first = middle + 1;
    }
    return first;
}

static struct item *
insert(struct shelf *shelf, size_t at, const char *name)
{
    if (shelf->count == shelf->room) {
        shelf->room = shelf->room ? 2 * shelf->room : LIST_MAX;
        shelf->items = memory_resize(shelf->items, shelf->room * sizeof *shelf->items);
    }
    memmove(shelf->items + at + 1, shelf->items + at, (shelf->count++ - at) * sizeof *shelf->items);
    shelf->items[at] = (struct item){ .name = memory_copy(name, strlen(name)) };
    return &shelf->items[at];
}

static void
touch(void *context, const char *name)
{
    struct shelf *shelf = context;
    const size_t at = first_after(shelf, name);

    if (at > 0 && strcmp(shelf->items[at - 1].name, name) == 0)
        shelf->items[at - 1].is_touched = true;
    else
        insert(shelf, at, name)->is_touched = true;
}

struct shelf *
shelf_take(struct backend *self, const struct listing *listing)
{
    for (struct shelf *shelf = self->shelves; shelf && *listing->after; shelf = shelf->next)
        if (strcmp(shelf->path, listing->path) == 0 && shelf->changes == self->changes &&
            clock_ms() < shelf->taken_ms + SHELF_MS && touched_take(shelf->touched, touch, shelf)) {
            DL_DELETE(self->shelves, shelf);
            return shelf;
        }
    return NULL;
}

static enum outcome
look_again(struct job *job, const struct shelf *shelf, struct item *item)
{
    char *path = memory_print("%s/%s", shelf->path[1] ? shelf->path : "", item->name);
    struct reading reading = { .path = path };
    const enum outcome outcome = object_lookup(job, &reading);

    item->entry = reading.entry;
    item->is_touched = outcome != DONE;
    free(path);
    return outcome;
}

enum outcome
shelf_refresh(struct job *job, struct shelf *shelf, const char *after, size_t limit)
{
    const size_t first = first_after(shelf, after);

    for (size_t i = first; i < shelf->count && i - first < limit;) {
        struct item *item = &shelf->items[i];
        const enum outcome outcome = item->is_touched ? look_again(job, shelf, item) : DONE;

        if (outcome == DONE) {
            i++;
            continue;
        }
        if (!cause_is_absent(job->report.cause) && job->report.cause != CAUSE_INVALID_PATH)
            return outcome;
        free(item->name);
        memmove(item, item + 1, (--shelf->count - i) * sizeof *item);
    }
    return DONE;
}

static int
by_name(const void *a, const void *b)
{
    return strcmp(((const struct item *) a)->name, ((const struct item *) b)->name);
}

/* Report one page, starting after `after`. */
void
shelf_emit(const struct shelf *shelf, struct listing *listing)
{
    const size_t first = first_after(shelf, listing->after);
    const size_t last =
        shelf->count - first > listing->limit ? first + listing->limit : shelf->count;

    listing->has_more = last < shelf->count;
    for (size_t i = first; i < last; i++)
        listing->found(listing, shelf->items[i].name, &shelf->items[i].entry);
}

static void
add_item(struct shelf *shelf, const struct listed *listed)
{
    const size_t above = strlen(shelf->key), length = strlen(listed->key);
    char name[NAME_BYTES_MAX + 1];

    if (strcmp(listed->key + above, MOVED) == 0 || strcmp(listed->key + above, NOTES "/") == 0)
        return; /* knarr's own objects */
    shelf->is_there = shelf->is_there || !is_about(listed->key, above);
    if (length <= above || (listed->is_prefix && !key_fits_xml(listed->key)) ||
        !key_name(shelf->place,
            (struct view){ listed->key + above, length - above - listed->is_prefix }, name) ||
        name_is_temporary(name))
        return; /* the marker, or a key without a legal path */
    insert(shelf, shelf->count, name)->entry = (struct entry){ .is_directory = listed->is_prefix,
        .mode = listed->is_prefix ? 0755 : 0644,
        .size = listed->size,
        .mtime_ns = listed->mtime_ns,
        .is_dated_late = true,
        .version = listed->is_prefix ? 1 : version_of(listed->tag) };
}

/* A file hides a directory with the same name. */
static void
sort(struct shelf *shelf)
{
    size_t kept = 0;

    if (shelf->count > 0)
        qsort(shelf->items, shelf->count, sizeof *shelf->items, by_name);
    for (size_t i = 0; i < shelf->count; i++) {
        struct item *before = kept > 0 ? &shelf->items[kept - 1] : NULL;

        if (!before || strcmp(before->name, shelf->items[i].name) != 0) {
            shelf->items[kept++] = shelf->items[i];
            continue;
        }
        if (before->entry.is_directory)
            before->entry = shelf->items[i].entry;
        free(shelf->items[i].name);
    }
    shelf->count = kept;
}

/* ---- fetching the listing ------------------------------------------------------------------- */

/*
 * Each page waits until any doubt ends. A writer lists in order to compare; the comparison would
 * miss a late object, and the object would stay.
 */
static enum outcome
fill(struct job *job, struct shelf *shelf)
{
    const struct list_query query = { .prefix = shelf->key, .is_shallow = true };
    struct listed_page page = { 0 };
    enum outcome outcome;

    do {
        outcome = job_sleep(job, doubt_of(job->place, shelf->key));
        if (outcome == DONE)
            outcome = listed_next(job, &query, &page);
        if (outcome == DONE && shelf->count > NAMES_MAX)
            outcome =
                report_set(&job->report, REFUSED, CAUSE_TOO_LARGE, "%s: %s has more than %d names",
                    job->place->name, path_excerpt(shelf->path).text, NAMES_MAX);
        for (size_t i = 0; i < page.count && outcome == DONE; i++)
            add_item(shelf, &page.at[i]);
    } while (outcome == DONE && page.has_more);
    listed_free(&page);
    return outcome;
}

static enum outcome
fill_from_past(struct job *job, struct shelf *shelf, uint64_t at_ns)
{
    struct versions versions;
    const enum outcome outcome = versions_find(job, shelf->key, false, at_ns, &versions);

    for (size_t i = 0; i < versions.count && outcome == DONE; i++)
        add_item(shelf, &versions.at[i].listed);
    versions_fini(&versions);
    return outcome;
}

/* No objects are below the key. The report says whether the key is a file. */
static enum outcome
refuse_missing(struct job *job, const struct shelf *shelf)
{
    char *key = memory_copy(shelf->key, strlen(shelf->key) - 1);
    bool is_file;
    const enum outcome outcome = ask_find(job, HTTP_HEAD, key, &is_file);

    free(key);
    if (outcome != DONE)
        return outcome;
    if (is_file)
        return report_set(&job->report, REFUSED, CAUSE_NOT_A_DIRECTORY, "%s: %s is a file",
            job->place->name, path_excerpt(shelf->path).text);
    return report_set(&job->report, REFUSED, CAUSE_NOT_FOUND, "%s: there is no %s",
        job->place->name, path_excerpt(shelf->path).text);
}

enum outcome
shelf_fetch(struct job *job, const char *path, struct shelf **fetched)
{
    struct backend *self = job->place;
    uint64_t at_ns;
    char *key = past_key(job, path, true, &at_ns);
    struct shelf *shelf;
    enum outcome outcome;

    if (!key)
        return REFUSED;
    shelf = memory_new(sizeof *shelf);
    shelf->place = self;
    shelf->path = memory_copy(path, strlen(path));
    shelf->key = key;
    shelf->touched = touched_new(path);
    shelf->taken_ms = clock_ms();
    shelf->changes = self->changes;
    outcome = at_ns > 0 ? fill_from_past(job, shelf, at_ns) : fill(job, shelf);
    if (outcome == DONE && at_ns == 0 && !shelf->is_there && path[1])
        outcome = refuse_missing(job, shelf);
    if (outcome != DONE) {
        shelf_free(shelf);
        return outcome;
    }
    sort(shelf);
    *fetched = shelf;
    return DONE;
}
