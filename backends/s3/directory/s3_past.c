#include "backends/s3/directory/s3_past.h"

#include "backends/request.h"
#include "base/bucket/xml.h"
#include "base/clock.h"
#include "base/names/past.h"

#include <inttypes.h>
#include <stdio.h>

#define RESULT "ListVersionsResult"
#define NS_PER_DAY (86400 * UINT64_C(1000000000))
#define VERSIONS_OF_ONE "50" /* a page for one key; longer keys with the same start fill the rest */

enum { PAGES_MAX = 10000 /* of 1,000 versions */, ID_BYTES = 1025 };

/* An older time would give only the files that have not changed since. */
static enum outcome
past_check(const struct backend *self, uint64_t at_ns, struct report *report)
{
    const uint64_t now_ns = clock_wall_ns();

    if (at_ns == 0)
        return DONE;
    if (self->keep_days == 0)
        return report_set(report, REFUSED, CAUSE_UNSUPPORTED,
            "backup '%s' keeps no versions: its \"keep_days\" is not set", self->name);
    if (at_ns < now_ns && now_ns - at_ns > self->keep_days * NS_PER_DAY)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "backup '%s' keeps versions for %" PRIu64
            " days. If the bucket has older versions, raise \"keep_days\"",
            self->name, self->keep_days);
    return DONE;
}

char *
past_key(struct job *job, const char *path, bool is_directory, uint64_t *at_ns)
{
    *at_ns = past_time(view_of(path));
    if (path_check(job->place->name, path, &job->report) != DONE ||
        past_check(job->place, *at_ns, &job->report) != DONE)
        return NULL;
    return key_of(job->place, past_plain(view_of(path)).at, is_directory, &job->report);
}

/* ---- one page -------------------------------------------------------------------------------- */

struct page {
    struct version *at, now;
    size_t count;
    char key[3 * KEY_MAX + 1], id[ID_BYTES];
    char next_key[3 * KEY_MAX + 1], next_id[ID_BYTES];
    bool is_listing, is_encoded, has_more;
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

/* Swift does not encode the key for the next page, and always names the version "null". */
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
    return a->number < b->number ? -1 : a->number > b->number;
}

static void
choose_versions(struct versions *versions)
{
    size_t kept = 0, next;

    qsort(versions->at, versions->count, sizeof *versions->at, by_key_then_newest);
    for (size_t i = 0; i < versions->count; i = next) {
        struct version *newest = &versions->at[i];

        for (next = i + 1; next < versions->count &&
             strcmp(versions->at[next].listed.key, newest->listed.key) == 0;
             next++)
            version_free(&versions->at[next]);
        if (newest->is_removal)
            version_free(newest);
        else
            versions->at[kept++] = *newest;
    }
    versions->count = kept;
}

/* Replace the page by the next page; a zeroed page by the first page. */
static enum outcome
next_page(struct job *job, const char *prefix, bool is_one_key, struct page *page)
{
    const enum outcome outcome = ask_plain(job, HTTP_GET, NULL,
        query_of("delimiter", "/", "encoding-type", "url", "key-marker",
            *page->next_key ? page->next_key : NULL, "max-keys",
            is_one_key ? VERSIONS_OF_ONE : NULL, "prefix", prefix, "version-id-marker",
            *page->next_id ? page->next_id : NULL, "versions", "", (char *) NULL));

    *page = (struct page){ .at = NULL };
    if (outcome == DONE && !xml_read(ask_answer(&job->ask), on_element, page))
        page->is_listing = false;
    decode_keys(page);
    return outcome;
}

/* Move the page's versions up to the time `at_ns` to `versions`, and free the rest. */
static void
take_candidates(struct versions *versions, struct page *page, const char *prefix, bool is_one_key,
    uint64_t at_ns)
{
    const size_t length = strlen(prefix);

    versions->at =
        memory_resize(versions->at, (versions->count + page->count + 1) * sizeof *versions->at);
    for (size_t i = 0; i < page->count; i++) {
        struct version *version = &page->at[i];
        const char *key = version->listed.key;

        version->number = versions->count;
        if (version->listed.mtime_ns <= at_ns && strncmp(key, prefix, length) == 0 &&
            (!is_one_key || !key[length]))
            versions->at[versions->count++] = *version;
        else
            version_free(version);
    }
    free(page->at);
}

enum outcome
versions_find(struct job *job, const char *prefix, bool is_one_key, uint64_t at_ns,
    struct versions *versions)
{
    struct page page = { .at = NULL };
    unsigned pages = 0;

    *versions = (struct versions){ NULL, 0 };
    do {
        const enum outcome outcome = next_page(job, prefix, is_one_key, &page);

        take_candidates(versions, &page, prefix, is_one_key, at_ns);
        if (outcome != DONE)
            return outcome;
        if (!page.is_listing || (page.has_more && !*page.next_key) || ++pages > PAGES_MAX)
            return report_set(&job->report, RETRY, CAUSE_DAMAGED,
                "%s: the service gives no complete list of the versions of %.200s",
                job->place->name, prefix);
    } while (page.has_more &&
        (!is_one_key || (versions->count == 0 && strcmp(page.next_key, prefix) == 0)));
    choose_versions(versions);
    return DONE;
}

void
versions_fini(struct versions *versions)
{
    for (size_t i = 0; i < versions->count; i++)
        version_free(&versions->at[i]);
    free(versions->at);
}
