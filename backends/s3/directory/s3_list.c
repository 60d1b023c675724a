/*
 * list. S3 lists keys in byte order, which differs from the order of names: the directory "a/"
 * sorts after "a-b", and escapes change the order, too. So the whole directory is listed and sorted
 * into a "shelf". Pages come from the shelf until the next change. A request for the first page
 * always lists the directory again; several listings may run concurrently.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "backends/s3/directory/s3_listed.h"
#include "backends/s3/s3_past.h"
#include "base/bucket/xml.h"
#include "base/clock.h"
#include "base/names/past.h"

#include <stdio.h>
#include <time.h>
#include <utlist.h>

#define TOKEN "continuation-token"

enum {
    SHELF_MS = 60000,
    IDLE_SHELVES = 4, /* shelves without a waiter, kept for a possible next page */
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

enum outcome
listed_read(const struct ask *ask, const char *prefix, struct listed_page *page,
    struct report *report)
{
    const size_t length = strlen(prefix);
    bool is_good = xml_read(ask_answer(ask), on_element, page) && page->is_listing &&
        (!page->has_more || *page->token);

    for (size_t i = 0; i < page->count && page->is_encoded; i++)
        key_decode(page->at[i].key);
    for (size_t i = 0; i < page->count && is_good; i++)
        is_good = strncmp(page->at[i].key, prefix, length) == 0;
    if (is_good && ask->blanks < PAGES_MAX)
        return DONE;
    listed_free(page);
    if (is_good)
        return report_set(report, RETRY, CAUSE_DAMAGED, "%s: the list of %.200s has no end",
            ask->place->name, prefix);
    return report_set(report, RETRY, CAUSE_DAMAGED,
        "%s: what the service answers to a LIST is no listing of %.200s", ask->place->name, prefix);
}

/* The query for the next page of the same listing. */
static char *
query_behind(const char *query, const char *token)
{
    const char *same =
        strncmp(query, TOKEN "=", strlen(TOKEN "=")) == 0 ? strchr(query, '&') + 1 : query;
    char *begin = query_of(TOKEN, token, (char *) NULL), *next = memory_print("%s&%s", begin, same);

    free(begin);
    return next;
}

bool
listed_goes_on(struct ask *ask)
{
    const struct ask before = *ask;
    struct listed_page page = { 0 };
    const bool is_blank = xml_read(ask_answer(ask), on_element, &page) && page.is_listing &&
        page.count == 0 && page.has_more && *page.token && ask->blanks < PAGES_MAX;
    char *query = is_blank ? query_behind(ask->query, page.token) : NULL;

    listed_free(&page);
    if (!is_blank)
        return false;
    ask_end(ask);
    ask->method = HTTP_GET;
    ask->query = query;
    ask->heard = before.heard;
    ask->blanks = before.blanks + 1;
    ask_begin(before.place, ask);
    return true;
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

size_t
listed_count(const struct listed_page *page, const char *marker, bool *is_marked)
{
    const size_t above = strlen(marker);
    size_t count = 0;

    *is_marked = page->count > 0 && strcmp(page->at[0].key, marker) == 0;
    for (size_t i = *is_marked; i < page->count; i++)
        count += !is_about(page->at[i].key, above);
    return count;
}

/* ---- a directory, sorted -------------------------------------------------------------------- */

struct item {
    char *name;
    struct entry entry;
};

struct shelf {
    struct ask ask; /* must be first */
    struct backend *place;
    struct shelf *prev, *next;
    struct listing *listing; /* the waiting request; or NULL */
    char *path, *key;        /* of the directory, with a slash */
    struct item *items;
    size_t count, room;
    bool is_there;
    unsigned empty_pages;
    uint64_t taken_ms, changes;
    struct past past; /* for a path of the past */
};

static void
shelf_free(struct shelf *shelf)
{
    DL_DELETE(shelf->place->shelves, shelf);
    ask_end(&shelf->ask);
    past_end(&shelf->past);
    for (size_t i = 0; i < shelf->count; i++)
        free(shelf->items[i].name);
    free(shelf->items);
    free(shelf->path);
    free(shelf->key);
    free(shelf);
}

void
shelves_free(struct backend *self)
{
    while (self->shelves)
        shelf_free(self->shelves);
}

/* Free the oldest idle shelves, down to IDLE_SHELVES. */
static void
shelves_tidy(struct backend *self)
{
    struct shelf *shelf, *next;
    unsigned idle = 0;

    DL_FOREACH(self->shelves, shelf)
    idle += !shelf->listing;
    DL_FOREACH_SAFE(self->shelves, shelf, next)
    {
        if (!shelf->listing && idle > IDLE_SHELVES) {
            shelf_free(shelf);
            idle--;
        }
    }
}

static int
by_name(const void *a, const void *b)
{
    return strcmp(((const struct item *) a)->name, ((const struct item *) b)->name);
}

static void
tell(struct shelf *shelf, enum outcome outcome, const struct report *report)
{
    struct listing *listing = shelf->listing;
    const struct report told = *report;

    shelf->listing = NULL;
    if (outcome != DONE)
        shelf_free(shelf);
    listing->ended(listing, outcome, &told);
}

/* Report one page, starting after `after`. */
static void
tell_page(struct shelf *shelf)
{
    struct listing *listing = shelf->listing;
    const struct report none = { CAUSE_NONE, "" };
    size_t first = 0, end = shelf->count, last;

    while (first < end) {
        const size_t middle = first + (end - first) / 2;

        if (strcmp(shelf->items[middle].name, listing->after) > 0)
            end = middle;
        else
            first = middle + 1;
    }
    last = shelf->count - first > listing->limit ? first + listing->limit : shelf->count;
    listing->has_more = last < shelf->count;
    for (size_t i = first; i < last; i++)
        listing->found(listing, shelf->items[i].name, &shelf->items[i].entry);
    tell(shelf, DONE, &none);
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
    if (shelf->count == shelf->room) {
        shelf->room = shelf->room ? 2 * shelf->room : LIST_MAX;
        shelf->items = memory_resize(shelf->items, shelf->room * sizeof *shelf->items);
    }
    shelf->items[shelf->count++] = (struct item){ memory_copy(name, strlen(name)),
        { .is_directory = listed->is_prefix,
            .mode = listed->is_prefix ? 0755 : 0644,
            .size = listed->size,
            .mtime_ns = listed->mtime_ns,
            .is_dated_late = true,
            .version = listed->is_prefix ? 1 : version_of(listed->tag) } };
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

static void ask_page(struct shelf *, const char *token);

static void
on_file_looked(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct shelf *shelf = (struct shelf *) ask;
    struct report told = *report;

    if (outcome == DONE)
        outcome = report_set(&told, REFUSED, CAUSE_NOT_A_DIRECTORY, "%s: %s is a file",
            shelf->place->name, path_excerpt(shelf->path).text);
    else if (report->cause == CAUSE_NOT_FOUND)
        outcome = report_set(&told, REFUSED, CAUSE_NOT_FOUND, "%s: there is no %s",
            shelf->place->name, path_excerpt(shelf->path).text);
    tell(shelf, outcome, &told);
}

/* No objects are below the key. Check whether the key is a file. */
static void
ask_of_file(struct shelf *shelf)
{
    ask_end(&shelf->ask);
    shelf->ask.method = HTTP_HEAD;
    shelf->ask.key = memory_copy(shelf->key, strlen(shelf->key) - 1);
    shelf->ask.heard = on_file_looked;
    ask_begin(shelf->place, &shelf->ask);
}

static void
on_page(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct shelf *shelf = (struct shelf *) ask;
    struct listed_page page = { 0 };
    struct report told = *report;

    if (outcome == DONE)
        outcome = listed_read(ask, shelf->key, &page, &told);
    if (outcome == DONE && shelf->count > NAMES_MAX)
        outcome = report_set(&told, REFUSED, CAUSE_TOO_LARGE, "%s: %s has more than %d names",
            shelf->place->name, path_excerpt(shelf->path).text, NAMES_MAX);
    shelf->empty_pages = page.count > 0 ? 0 : shelf->empty_pages + 1;
    if (outcome == DONE && shelf->empty_pages > PAGES_MAX)
        outcome = report_set(&told, RETRY, CAUSE_DAMAGED, "%s: the list of %s has no end",
            shelf->place->name, path_excerpt(shelf->path).text);
    for (size_t i = 0; i < page.count && outcome == DONE; i++)
        add_item(shelf, &page.at[i]);
    if (outcome != DONE) {
        tell(shelf, outcome, &told);
    } else if (page.has_more) {
        ask_page(shelf, page.token);
    } else if (!shelf->is_there && shelf->path[1]) {
        ask_of_file(shelf);
    } else {
        sort(shelf);
        tell_page(shelf);
    }
    listed_free(&page);
}

/*
 * Wait until any doubt ends. A writer lists in order to compare; the comparison would miss a late
 * object, and the object would stay.
 */
static void
ask_page(struct shelf *shelf, const char *token)
{
    ask_end(&shelf->ask);
    shelf->ask.due_ms = doubt_of(shelf->place, shelf->key);
    shelf->ask.method = HTTP_GET;
    shelf->ask.query = query_of("continuation-token", token, "delimiter", "/", "encoding-type",
        "url", "list-type", "2", "prefix", shelf->key, (char *) NULL);
    shelf->ask.heard = on_page;
    ask_begin(shelf->place, &shelf->ask);
}

static void
on_versions(struct past *past, enum outcome outcome, const struct report *report)
{
    struct shelf *shelf = past->owner;

    if (outcome != DONE) {
        tell(shelf, outcome, report);
        return;
    }
    for (size_t i = 0; i < past->count; i++)
        add_item(shelf, &past->found[i].listed);
    past_end(past);
    sort(shelf);
    tell_page(shelf);
}

/* A shelf that has the next page, or NULL. */
static struct shelf *
shelf_find(const struct backend *self, const struct listing *listing)
{
    struct shelf *shelf;

    DL_FOREACH(self->shelves, shelf)
    if (*listing->after && !shelf->listing && strcmp(shelf->path, listing->path) == 0 &&
        shelf->changes == self->changes && clock_ms() < shelf->taken_ms + SHELF_MS)
        return shelf;
    return NULL;
}

void
s3_list(struct backend *self, struct listing *listing)
{
    const uint64_t at_ns = past_time(view_of(listing->path));
    struct report report;
    struct shelf *shelf = shelf_find(self, listing);
    char *key;

    listing->has_more = false;
    if (shelf) {
        shelf->listing = listing;
        tell_page(shelf);
        return;
    }
    key = path_check(self->name, listing->path, &report) == DONE &&
            past_check(self, at_ns, &report) == DONE
        ? key_of(self, past_plain(view_of(listing->path)).at, true, &report)
        : NULL;
    if (!key) {
        listing->ended(listing, REFUSED, &report);
        return;
    }
    shelf = memory_new(sizeof *shelf);
    shelf->place = self;
    shelf->listing = listing;
    shelf->path = memory_copy(listing->path, strlen(listing->path));
    shelf->key = key;
    shelf->taken_ms = clock_ms();
    shelf->changes = self->changes;
    DL_APPEND(self->shelves, shelf);
    shelves_tidy(self);
    shelf->past = (struct past){ .at_ns = at_ns, .owner = shelf, .ended = on_versions };
    if (at_ns > 0)
        past_begin(self, &shelf->past, key);
    else
        ask_page(shelf, NULL);
}
