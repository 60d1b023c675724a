#include "backends/s3/directory/s3_past.h"

#include "base/bucket/xml.h"

#include <stdio.h>

#define RESULT "ListVersionsResult"
#define VERSIONS_OF_ONE \
    "50" /* the first page for one key; longer keys with the same start fill the rest */

enum { PAGES_MAX = 100000 /* of 1,000 versions */, OBJECTS_MAX = 10000000, ID_BYTES = 1025 };

/* ---- one page -------------------------------------------------------------------------------- */

struct page {
    struct version *at, now;
    size_t count, number;
    char key[3 * KEY_MAX + 1], id[ID_BYTES];
    char next_key[3 * KEY_MAX + 1], next_id[ID_BYTES];
    bool is_listing, is_encoded, has_more;
    bool is_other_listing; /* a ListBucketResult */
};

static uint64_t
exact_time(const char *text)
{
    const char *digits = strchr(text, '.');
    uint64_t ns = listed_time(text), unit = 100000000;

    for (digits = digits ? digits + 1 : ""; *digits >= '0' && *digits <= '9'; unit /= 10)
        ns += (uint64_t) (*digits++ - '0') * unit;
    return ns;
}

static void
add_version(struct page *page, const char *key)
{
    page->now.listed.key = memory_copy(key, strlen(key));
    page->now.id = memory_copy(page->id, strlen(page->id));
    page->at = memory_resize(page->at, (page->count + 1) * sizeof *page->at);
    page->at[page->count++] = page->now;
    page->now = (struct version){ .id = NULL };
    page->id[0] = '\0';
}

static void
on_field(struct page *page, const char *name, const char *text)
{
    if (strcmp(name, "Key") == 0)
        snprintf(page->key, sizeof page->key, "%s", text);
    else if (strcmp(name, "VersionId") == 0)
        snprintf(page->id, sizeof page->id, "%s", text);
    else if (strcmp(name, "LastModified") == 0)
        page->now.listed.mtime_ns = exact_time(text);
    else if (strcmp(name, "DeletedTime") == 0 && *text)
        page->now.ended_ns = exact_time(text);
    else if (strcmp(name, "Size") == 0)
        page->now.listed.size = strtoull(text, NULL, 10);
    else if (strcmp(name, "ETag") == 0)
        snprintf(page->now.listed.tag, sizeof page->now.listed.tag, "%s", text);
    else if (strcmp(name, "NextKeyMarker") == 0)
        snprintf(page->next_key, sizeof page->next_key, "%s", text);
    else if (strcmp(name, "NextVersionIdMarker") == 0)
        snprintf(page->next_id, sizeof page->next_id, "%s", text);
    else if (strcmp(name, "EncodingType") == 0)
        page->is_encoded = strcmp(text, "url") == 0;
    else if (strcmp(name, "IsTruncated") == 0)
        page->has_more = strcmp(text, "true") == 0;
}

static void
on_element(void *context, const char *path, char *text)
{
    struct page *page = context;

    page->is_listing = strcmp(path, RESULT) == 0;
    page->is_other_listing = strcmp(path, "ListBucketResult") == 0;
    page->now.is_removal = strcmp(path, RESULT "/DeleteMarker") == 0;
    page->now.listed.is_prefix = strcmp(path, RESULT "/CommonPrefixes/Prefix") == 0;
    if (page->now.listed.is_prefix)
        add_version(page, text);
    else if (page->now.is_removal || strcmp(path, RESULT "/Version") == 0)
        add_version(page, page->key);
    else if (strchr(path, '/'))
        on_field(page, strrchr(path, '/') + 1, text);
}

static void
version_free(struct version *version)
{
    free(version->listed.key);
    free(version->id);
}

/*
 * Decode the keys of a page. Swift does not encode the key for the next page, and always names the
 * version "null".
 */
static void
decode_keys(struct page *page)
{
    const struct version *last = page->count > 0 ? &page->at[page->count - 1] : NULL;

    for (size_t i = 0; i < page->count && page->is_encoded; i++)
        key_decode(page->at[i].listed.key);
    if (last && strcmp(last->listed.key, page->next_key) == 0)
        snprintf(page->next_id, sizeof page->next_id, "%s", last->id);
    else if (page->is_encoded)
        key_decode(page->next_key);
}

/*
 * If the service has cut the page without saying where to go on, take the oldest version of the last
 * key. Versions, delete markers and prefixes may come in separate groups.
 */
static void
supply_next_key(struct page *page)
{
    const struct version *last = page->at;

    for (const struct version *version = page->at; version < page->at + page->count; version++) {
        const int order = strcmp(version->listed.key, last->listed.key);

        if (order > 0 || (order == 0 && version->listed.mtime_ns <= last->listed.mtime_ns))
            last = version;
    }
    snprintf(page->next_key, sizeof page->next_key, "%s%s", last->listed.key,
        last->listed.is_prefix ? LAST_CHARACTER : "");
    snprintf(page->next_id, sizeof page->next_id, "%s", last->id);
}

/* ---- all pages ------------------------------------------------------------------------------- */

static int
by_key_then_newest(const void *one, const void *other)
{
    const struct version *a = one, *b = other;
    const int order = strcmp(a->listed.key, b->listed.key);

    if (order != 0)
        return order;
    if (a->listed.mtime_ns != b->listed.mtime_ns)
        return a->listed.mtime_ns > b->listed.mtime_ns ? -1 : 1;
    if (a->generation != b->generation)
        return a->generation > b->generation ? -1 : 1;
    return a->number < b->number ? -1 : a->number > b->number;
}

/* Return the place where the next page begins, as one text. The caller frees it. */
static char *
print_next(const struct page *page)
{
    return memory_print("%s\n%s", page->next_key, page->next_id);
}

static bool
is_valid(const struct page *page, const char *start)
{
    char *next = print_next(page);
    const bool is_stuck = page->has_more && (!*page->next_key || strcmp(next, start) == 0);

    free(next);
    return page->is_listing && !is_stuck && page->number <= PAGES_MAX;
}

static enum outcome
fetch_page(struct job *job, const char *prefix, const char *max_keys, const struct page *before,
    struct page *page)
{
    struct s3_request *request = s3_next_request(job);

    request->query = query_of("delimiter", "/", "encoding-type", "url", "key-marker",
        *before->next_key ? before->next_key : NULL, "max-keys", max_keys, "prefix", prefix,
        "version-id-marker", *before->next_id ? before->next_id : NULL, "versions", "",
        (char *) NULL);
    if (job->place->bucket->has_generations)
        s3_request_header(request, "x-amz-interop-list-objects-format", "enabled");
    const enum outcome outcome = s3_send(job, HTTP_GET, NULL);

    *page = (struct page){ .at = NULL };
    if (outcome == DONE && !xml_read(s3_response_body(request), on_element, page))
        page->is_listing = false;
    return outcome;
}

/* Replace the page by the next page; a zeroed page by the first page. */
static enum outcome
next_page(struct job *job, const char *prefix, enum past_scope scope, struct page *page)
{
    const struct page before = *page;
    const size_t number = page->number + 1;
    const char *max_keys = scope == ONE_KEY && number == 1 ? VERSIONS_OF_ONE : NULL;
    char *start = print_next(page);
    enum outcome outcome = fetch_page(job, prefix, max_keys, &before, page);

    if (page->is_other_listing) {
        job->place->bucket->has_generations = true;
        outcome = fetch_page(job, prefix, max_keys, &before, page);
    }
    decode_keys(page);
    if (page->has_more && !*page->next_key && page->count > 0)
        supply_next_key(page);
    page->number = number;
    if (page->is_other_listing) {
        job->place->bucket->has_generations = false;
        outcome = report_set(&job->report, REFUSED, CAUSE_UNSUPPORTED,
            "%s: the service lists versions in a form that knarr does not know", job->place->name);
    }
    if (outcome == DONE && !is_valid(page, start))
        outcome = report_set(&job->report, RETRY, CAUSE_DAMAGED,
            "%s: the service gives no complete list of the versions of %.200s", job->place->name,
            prefix);
    free(start);
    return outcome;
}

/* Move the page's wanted versions to `versions`, and free the rest. */
static void
take_candidates(struct versions *versions, struct page *page, const char *prefix,
    enum past_scope scope, bool has_generations)
{
    const size_t length = strlen(prefix);

    versions->at =
        memory_resize(versions->at, (versions->count + page->count + 1) * sizeof *versions->at);
    for (size_t i = 0; i < page->count; i++) {
        struct version *version = &page->at[i];
        const char *key = version->listed.key;

        version->number = versions->count;
        version->generation = has_generations ? strtoull(version->id, NULL, 10) : 0;
        if (strncmp(key, prefix, length) == 0 && (scope != ONE_KEY || !key[length]))
            versions->at[versions->count++] = *version;
        else
            version_free(version);
    }
    free(page->at);
}

/*
 * Keep only the object that each key had at that time. The delete marker of `open_key` stays, because
 * the next page has older versions of that key.
 */
static void
reduce(struct versions *versions, uint64_t at_ns, const char *open_key)
{
    bool is_decided = false; /* for the present key */
    size_t remaining = 0;

    qsort(versions->at, versions->count, sizeof *versions->at, by_key_then_newest);
    for (size_t i = 0; i < versions->count; i++) {
        struct version *version = &versions->at[i];
        const bool counts = !is_decided && version->listed.mtime_ns <= at_ns;
        const bool has_older =
            i + 1 < versions->count && strcmp(version[1].listed.key, version->listed.key) == 0;

        version->is_removal |= version->ended_ns > 0 && version->ended_ns <= at_ns;
        is_decided = has_older && (is_decided || counts);
        version->number = remaining;
        if (counts && (!version->is_removal || strcmp(version->listed.key, open_key) == 0))
            versions->at[remaining++] = *version;
        else
            version_free(version);
    }
    versions->count = remaining;
}

enum outcome
versions_find(struct job *job, const char *key, enum past_scope scope, uint64_t at_ns,
    struct versions *versions)
{
    struct page page = { .at = NULL };
    enum outcome outcome;
    bool is_answered;

    *versions = (struct versions){ NULL, 0 };
    do {
        outcome = next_page(job, key, scope, &page);
        const bool is_oldest_first = job->place->bucket->has_generations;

        take_candidates(versions, &page, key, scope, is_oldest_first);
        reduce(versions, at_ns, page.next_key);
        is_answered = scope == ONE_KEY &&
            ((versions->count > 0 && !is_oldest_first) || strcmp(page.next_key, key) != 0);
        if (versions->count > OBJECTS_MAX)
            outcome = report_set(&job->report, REFUSED, CAUSE_TOO_LARGE,
                "%s: %.200s had more than %d names", job->place->name, key, OBJECTS_MAX);
    } while (outcome == DONE && page.has_more && !is_answered);
    reduce(versions, at_ns, "");
    return outcome;
}

void
versions_fini(struct versions *versions)
{
    for (size_t i = 0; i < versions->count; i++)
        version_free(&versions->at[i]);
    free(versions->at);
}
