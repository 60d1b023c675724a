/*
 * s3_list - lists a directory. S3 lists keys in byte order, which differs from the order of names:
 * the directory "a/" sorts after "a-b", and escapes change the order, too. So the whole directory
 * is listed and sorted for the first page. The caller holds the later pages.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "backends/s3/directory/s3_listed.h"
#include "backends/s3/directory/s3_past.h"
#include "backends/s3/s3_upload.h"
#include "base/bucket/xml.h"
#include "base/clock.h"

#include <stdio.h>
#include <time.h>

#define KEYS_TO_COUNT "8" /* enough to include a key that counts */

enum {
    NAMES_MAX = 10000000,
    PAGES_MAX = 1000, /* consecutive empty pages */
    DATE_ERROR_S = 2, /* of a response: it counts whole seconds, and takes time to arrive */
};

/* ---- parsing a listing ---------------------------------------------------------------------- */

uint64_t
listed_time(const char *text)
{
    struct tm parts = { 0 };

    return strptime(text, "%Y-%m-%dT%H:%M:%S", &parts) ? (uint64_t) timegm(&parts) * 1000000000 : 0;
}

void
listed_add(struct listed_page *page, struct listed listed)
{
    if ((page->count & (page->count - 1)) == 0)
        page->at = memory_resize(page->at, (page->count ? 2 * page->count : 1) * sizeof *page->at);
    listed.key = view_dup(view_of(listed.key));
    page->at[page->count++] = listed;
}

static void
add(struct listed_page *page, char *key, bool is_prefix)
{
    page->now.key = key;
    page->now.is_prefix = is_prefix;
    listed_add(page, page->now);
    page->now = (struct listed){};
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
    else if (strcmp(path, "ListBucketResult/Contents/StorageClass") == 0)
        page->now.may_be_archived = storage_class_may_archive(text);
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

/* Return how far the service's clock is ahead of ours, as far as the response can tell. */
static int64_t
clock_lead_s(const struct s3_request *request)
{
    const char *date = http_header(&request->http, "Date");
    const int64_t there_s = date ? http_date(date) : -1;
    const int64_t lead_s = there_s - (int64_t) (clock_wall_ns() / 1000000000);

    return there_s > 0 && llabs(lead_s) > DATE_ERROR_S ? lead_s : 0;
}

static bool
parse(const struct s3_request *request, const char *prefix, struct listed_page *page)
{
    bool is_good = xml_read(s3_response_body(request), on_element, page) && page->is_listing;
    const int64_t lead_s = clock_lead_s(request);

    for (size_t i = 0; i < page->count; i++)
        if (page->at[i].mtime_ns > 0)
            page->at[i].uploaded_s = page->at[i].mtime_ns / 1000000000 - (uint64_t) lead_s;
    for (size_t i = 0; i < page->count && page->is_encoded; i++)
        key_decode(page->at[i].key);
    for (size_t i = 0; i < page->count && is_good; i++)
        is_good = strncmp(page->at[i].key, prefix, strlen(prefix)) == 0;
    return is_good;
}

/*
 * Note where a page without a token ends, and return false if that is not beyond `after`. After a
 * common prefix, the next page must skip all keys below it.
 */
static bool
note_last_key(struct listed_page *page, const char *after)
{
    for (size_t i = 0; i < page->count; i++)
        if (strcmp(page->at[i].key, page->last) > 0)
            snprintf(page->last, sizeof page->last, "%s%s", page->at[i].key,
                page->at[i].is_prefix ? LAST_CHARACTER : "");
    return strcmp(page->last, after) > 0;
}

static bool
goes_on(struct listed_page *page, const char *after)
{
    return !page->has_more || *page->token || note_last_key(page, after);
}

/* A service that sends no token may know only the first version of LIST, and its `marker`. */
static char *
query_after(const struct list_query *query, const struct listed_page *page)
{
    const char *token = page->has_more && *page->token ? page->token : NULL;
    const char *last = *page->last ? page->last : NULL;

    return query_of("continuation-token", token, "delimiter", query->is_shallow ? "/" : NULL,
        "encoding-type", "url", "list-type", "2", "marker", last, "max-keys", query->max_keys,
        "prefix", query->prefix, "start-after", token || last ? last : query->after, (char *) NULL);
}

static enum outcome
fetch_page(struct job *job, const struct list_query *query, struct listed_page *page)
{
    char *after = view_dup(view_of(page->last));
    enum outcome outcome = s3_send_query(job, HTTP_GET, NULL, query_after(query, page));

    listed_free(page);
    if (outcome == DONE && !parse(&job->request, query->prefix, page))
        outcome = report_set(&job->report, RETRY, CAUSE_DAMAGED,
            "%s: the service's answer is not a valid listing of %.200s", job->place->name,
            query->prefix);
    else if (outcome == DONE && !goes_on(page, after))
        outcome = report_set(&job->report, RETRY, CAUSE_UNSUPPORTED,
            "%s: the service cuts the listing of %.200s short, and offers no way to continue it",
            job->place->name, query->prefix);
    if (outcome != DONE)
        listed_free(page);
    free(after);
    return outcome;
}

enum outcome
listed_next(struct job *job, const struct list_query *query, struct listed_page *page)
{
    for (unsigned i = 0; i <= PAGES_MAX; i++) {
        const enum outcome outcome = fetch_page(job, query, page);

        if (outcome != DONE)
            return outcome;
        job->place->may_hide_keys = hidden_is_possible(&job->request);
        if (page->count > 0 || !page->has_more)
            return job->place->may_hide_keys && !query->skips_hidden ? hidden_add(job, query, page)
                                                                     : DONE;
    }
    listed_free(page);
    return report_set(&job->report, RETRY, CAUSE_DAMAGED, "%s: the list of %.200s has no end",
        job->place->name, query->prefix);
}

enum outcome
listed_next_settled(struct job *job, const struct list_query *query, struct listed_page *page)
{
    const enum outcome outcome = job_sleep(job, uncertain_until_ms(job->place, query->prefix));

    return outcome == DONE ? listed_next(job, query, page) : outcome;
}

struct entry
listed_entry(const struct listed *listed)
{
    return (struct entry){ .is_directory = listed->is_prefix,
        .mode = listed->is_prefix ? 0755 : 0644,
        .size = listed->size,
        .mtime_ns = listed->mtime_ns,
        .is_dated_late = true,
        .uploaded_s = listed->uploaded_s ? listed->uploaded_s : UINT64_MAX,
        .may_be_archived = listed->may_be_archived,
        .version = listed->is_prefix ? 1 : version_of(listed->tag) };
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
is_internal_key(const char *key, size_t above)
{
    const char *name = above > 0 ? strrchr(key + above - 1, '/') : NULL;

    return name && name[1] == '.' && path_is_internal(view_of(name));
}

static enum outcome
list_first_keys(struct job *job, const char *key, bool skips_hidden, struct below *below)
{
    char *marker = key_below(key);
    const struct list_query query = { .prefix = marker,
        .max_keys = KEYS_TO_COUNT,
        .skips_hidden = skips_hidden };
    struct listed_page page = { 0 };
    const enum outcome outcome = listed_next(job, &query, &page);

    *below = (struct below){ .is_marked = page.count > 0 && strcmp(page.at[0].key, marker) == 0 };
    for (size_t i = below->is_marked; i < page.count; i++)
        below->has_content |= !is_internal_key(page.at[i].key, strlen(marker));
    listed_free(&page);
    free(marker);
    return outcome;
}

enum outcome
listed_below(struct job *job, const char *key, struct below *below)
{
    return list_first_keys(job, key, /* skips_hidden: */ true, below);
}

enum outcome
listed_below_with_hidden(struct job *job, const char *key, struct below *below)
{
    return list_first_keys(job, key, /* skips_hidden: */ false, below);
}

/* ---- a directory, sorted -------------------------------------------------------------------- */

struct directory {
    struct backend *place;
    const char *path;
    char *key; /* with a slash */
    struct names all;
    bool exists;
};

static int
by_name(const void *a, const void *b)
{
    return strcmp(((const struct name *) a)->name, ((const struct name *) b)->name);
}

/* Add an object, or the prefix of a subdirectory. */
static void
add_key(struct directory *directory, const char *key, struct entry entry)
{
    const size_t above = strlen(directory->key), length = strlen(key);
    const char *escaped = bucket_escaped(directory->place->bucket);
    char name[NAME_BYTES_MAX + 1];

    if (strcmp(key + above, MOVED) == 0 || strcmp(key + above, UPLOAD_RECORDS "/") == 0)
        return; /* knarr's own objects */
    directory->exists = directory->exists || !is_internal_key(key, above);
    if (length <= above)
        return; /* the marker */
    if ((entry.is_directory && *escaped && !escaping_fits_xml(key)) ||
        !escaping_read(escaped, (struct view){ key + above, length - above - entry.is_directory },
            name) ||
        name_is_temporary(name))
        return; /* a key without a legal path */
    names_add(&directory->all, name, &entry);
}

/* Add the names that the window has. The keys below a subdirectory follow each other. */
static void
add_window(struct directory *directory, const struct flat_listing *flat)
{
    const size_t above = strlen(directory->key);
    char *subdirectory = NULL;

    for (size_t i = flat_index_after(flat, directory->key);
         i < flat->keys.count && strncmp(flat->keys.at[i].name, directory->key, above) == 0; i++) {
        const char *key = flat->keys.at[i].name, *slash = strchr(key + above, '/');

        if (!slash) {
            add_key(directory, key, flat->keys.at[i].entry);
        } else if (!subdirectory || !view_begins(view_of(key), subdirectory)) {
            free(subdirectory);
            subdirectory = memory_copy(key, (size_t) (slash + 1 - key));
            add_key(directory, subdirectory, listed_entry(&(struct listed){ .is_prefix = true }));
        }
    }
    free(subdirectory);
}

/* Pack the names after names->last, each after its entry. A file hides a directory of its name. */
static void
pack_sorted(struct names *all, struct names *names)
{
    if (all->count > 0)
        qsort(all->at, all->count, sizeof *all->at, by_name);
    for (size_t i = 0; i < all->count; i++) {
        const struct name *name = &all->at[i];

        while (i + 1 < all->count && strcmp(all->at[i + 1].name, name->name) == 0) {
            i++;
            name = name->entry.is_directory ? &all->at[i] : name;
        }
        if (strcmp(name->name, names->last) <= 0)
            continue;
        bytes_add(&names->rest, (struct view){ (const char *) &name->entry, sizeof name->entry });
        bytes_add(&names->rest, (struct view){ name->name, strlen(name->name) + 1 });
    }
}

/* ---- fetching the listing ------------------------------------------------------------------- */

/* List the directory with a delimiter: after a key, or from the start. */
static enum outcome
fill(struct job *job, struct directory *directory, const char *after)
{
    const struct list_query query = { .prefix = directory->key,
        .after = after,
        .is_shallow = true };
    struct listed_page page = { 0 };
    enum outcome outcome;

    do {
        outcome = listed_next_settled(job, &query, &page);
        if (outcome == DONE && directory->all.count > NAMES_MAX)
            outcome =
                report_set(&job->report, REFUSED, CAUSE_TOO_LARGE, "%s: %s has more than %d names",
                    job->place->name, path_excerpt(directory->path).text, NAMES_MAX);
        for (size_t i = 0; i < page.count && outcome == DONE; i++)
            add_key(directory, page.at[i].key, listed_entry(&page.at[i]));
    } while (outcome == DONE && page.has_more);
    listed_free(&page);
    return outcome;
}

static enum outcome
fill_from_window(struct job *job, struct directory *directory, struct flat_listing *flat)
{
    const enum outcome outcome = flat_move_to(job, flat, directory->key);

    if (outcome != DONE)
        return outcome;
    if (flat->is_unsupported)
        return fill(job, directory, NULL);
    directory->exists = true; /* the window may begin after the marker */
    add_window(directory, flat);
    if (directory->all.count == 0 && job->place->may_hide_keys) /* and so among hidden keys */
        return fill(job, directory, NULL);
    return flat_has_tree(flat, directory->key) ? DONE : fill(job, directory, flat_last_key(flat));
}

static enum outcome
fill_from_past(struct job *job, struct directory *directory, uint64_t at_ns)
{
    struct versions versions;
    const enum outcome outcome =
        versions_find(job, directory->key, ONE_DIRECTORY, at_ns, &versions);

    for (size_t i = 0; i < versions.count && outcome == DONE; i++)
        add_key(directory, versions.at[i].listed.key, listed_entry(&versions.at[i].listed));
    versions_fini(&versions);
    return outcome;
}

/* Refuse a listing without objects. The report says whether the key is a file. */
static enum outcome
refuse_missing(struct job *job, const struct directory *directory)
{
    char *key = memory_copy(directory->key, strlen(directory->key) - 1);
    bool is_file;
    const enum outcome outcome = s3_send_find(job, HTTP_HEAD, key, &is_file);

    free(key);
    if (outcome != DONE)
        return outcome;
    if (is_file)
        return report_set(&job->report, REFUSED, CAUSE_NOT_A_DIRECTORY, "%s: %s is a file",
            job->place->name, path_excerpt(directory->path).text);
    return report_set(&job->report, REFUSED, CAUSE_NOT_FOUND, "%s: there is no %s",
        job->place->name, path_excerpt(directory->path).text);
}

/*
 * Return true if a flat listing saves work. The root may have large trees of other programs. A
 * service without metadata is a gateway to real directories, and walks them for a flat listing.
 */
static bool
prefers_flat(const struct backend *place, const struct listing *listing)
{
    return listing->flat && listing->path[1] && !place->bucket->loses_metadata;
}

static enum outcome
fetch_names(struct job *job, const struct listing *listing, struct names *names)
{
    const char *path = listing->path;
    const uint64_t at_ns = job->place->bucket->as_of_ns;
    struct directory directory = { .place = job->place, .path = path };
    enum outcome outcome = path_check(job->place->name, path, &job->report);

    directory.key = outcome == DONE ? key_of(job->place, path, true, &job->report) : NULL;
    if (!directory.key)
        return REFUSED;
    if (at_ns > 0)
        outcome = fill_from_past(job, &directory, at_ns);
    else if (prefers_flat(job->place, listing))
        outcome = fill_from_window(job, &directory, listing->flat);
    else
        outcome = fill(job, &directory, NULL);
    if (outcome == DONE && at_ns == 0 && !directory.exists && path[1])
        outcome = refuse_missing(job, &directory);
    if (outcome == DONE)
        pack_sorted(&directory.all, names);
    names->is_partial = hidden_may_remain(job->place, directory.key);
    names_free(&directory.all);
    free(directory.key);
    return outcome;
}

enum outcome
directory_list(struct job *job, const struct listing *listing, struct names *names)
{
    const enum outcome outcome = names->rest.length > 0 ? DONE : fetch_names(job, listing, names);

    while (names->rest_offset < names->rest.length && names->count < listing->limit) {
        const char *packed = names->rest.at + names->rest_offset;
        struct entry entry;

        memcpy(&entry, packed, sizeof entry);
        names_add(names, packed + sizeof entry, &entry);
        names->rest_offset += sizeof entry + strlen(packed + sizeof entry) + 1;
    }
    names->has_more = names->rest_offset < names->rest.length;
    return outcome;
}
