#include "backends/s3/directory/s3_past.h"

#include "backends/request.h"
#include "base/bucket/xml.h"
#include "base/clock.h"
#include "base/names/past.h"

#include <inttypes.h>
#include <stdio.h>
#include <xxhash.h>

#define RESULT "ListVersionsResult"
#define SKEW_NS (900 * UINT64_C(1000000000)) /* a service refuses a clock that differs more */
#define GAP "-gap"                           /* follows a time, for succession.has_gap */
#define VERSIONS_OF_ONE "50" /* a page for one key; longer keys with the same start fill the rest */

enum { PAGES_MAX = 10000 /* of 1,000 versions */, ID_BYTES = 1025 };

/* Refuse a time before keep_days, which would give only the files that have not changed since. */
static enum outcome
past_check(const struct backend *self, uint64_t at_ns, struct report *report)
{
    const uint64_t now_ns = clock_wall_ns();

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
    if (*at_ns > 0 && job->place->keep_days == 0) {
        report_set(&job->report, REFUSED, CAUSE_UNSUPPORTED,
            "backup '%s' keeps no versions: its \"keep_days\" is not set", job->place->name);
        return NULL;
    }
    if (path_check(job->place->name, path, &job->report) != DONE)
        return NULL;
    return key_of(job->place, past_plain(view_of(path)).at, is_directory, &job->report);
}

/* ---- one page -------------------------------------------------------------------------------- */

struct page {
    struct version *at, now;
    size_t count, number;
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
    else if (strcmp(name, "IsLatest") == 0)
        page->now.is_latest = strcmp(text, "true") == 0;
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

/* ---- all pages ------------------------------------------------------------------------------- */

enum scope { ONE_KEY, ONE_DIRECTORY, ALL_BELOW };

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

static bool
is_valid(const struct page *page)
{
    const bool lacks_next_key = page->has_more && !*page->next_key;

    return page->is_listing && !lacks_next_key && page->number <= PAGES_MAX;
}

/* Replace the page by the next page; a zeroed page by the first page. */
static enum outcome
next_page(struct job *job, const char *prefix, enum scope scope, struct page *page)
{
    const size_t number = page->number + 1;
    const enum outcome outcome = s3_send_query(job, HTTP_GET, NULL,
        query_of("delimiter", scope == ALL_BELOW ? NULL : "/", "encoding-type", "url", "key-marker",
            *page->next_key ? page->next_key : NULL, "max-keys",
            scope == ONE_KEY ? VERSIONS_OF_ONE : NULL, "prefix", prefix, "version-id-marker",
            *page->next_id ? page->next_id : NULL, "versions", "", (char *) NULL));

    *page = (struct page){ .at = NULL };
    if (outcome == DONE && !xml_read(s3_response_body(&job->request), on_element, page))
        page->is_listing = false;
    decode_keys(page);
    page->number = number;
    if (outcome == DONE && !is_valid(page))
        return report_set(&job->report, RETRY, CAUSE_DAMAGED,
            "%s: the service gives no complete list of the versions of %.200s", job->place->name,
            prefix);
    return outcome;
}

/* Move the page's wanted versions to `versions`, and free the rest. */
static void
take_candidates(struct versions *versions, struct page *page, const char *prefix, enum scope scope)
{
    const size_t length = strlen(prefix);

    versions->at =
        memory_resize(versions->at, (versions->count + page->count + 1) * sizeof *versions->at);
    for (size_t i = 0; i < page->count; i++) {
        struct version *version = &page->at[i];
        const char *key = version->listed.key;

        version->number = versions->count;
        if (strncmp(key, prefix, length) == 0 && (scope != ONE_KEY || !key[length]))
            versions->at[versions->count++] = *version;
        else
            version_free(version);
    }
    free(page->at);
}

/* True if the version counts from a time up to `at_ns`, whatever its metadata says. */
static bool
is_surely_older(const struct version *version, uint64_t at_ns)
{
    return version->listed.mtime_ns + SKEW_NS <= at_ns;
}

static enum outcome
list_versions(struct job *job, const char *prefix, enum scope scope, uint64_t at_ns,
    struct versions *versions)
{
    struct page page = { .at = NULL };
    enum outcome outcome;

    *versions = (struct versions){ NULL, 0 };
    do {
        outcome = next_page(job, prefix, scope, &page);
        take_candidates(versions, &page, prefix, scope);
        if (scope == ONE_KEY &&
            (strcmp(page.next_key, prefix) != 0 ||
                (versions->count > 1 &&
                    is_surely_older(&versions->at[versions->count - 2], at_ns))))
            break;
    } while (outcome == DONE && page.has_more);
    qsort(versions->at, versions->count, sizeof *versions->at, by_key_then_newest);
    return outcome;
}

enum outcome
versions_find(struct job *job, const char *prefix, uint64_t at_ns, struct versions *versions)
{
    const enum outcome outcome = list_versions(job, prefix, ONE_DIRECTORY, at_ns, versions);
    bool is_decided = false; /* for the present key */
    size_t remaining = 0;

    for (size_t i = 0; i < versions->count; i++) {
        struct version *version = &versions->at[i];
        const bool is_wanted = !is_decided && !version->is_removal;
        const bool hides_older = at_ns != PAST_NEWEST && is_surely_older(version, at_ns);
        const bool has_older =
            i + 1 < versions->count && strcmp(version[1].listed.key, version->listed.key) == 0;

        is_decided = has_older && (is_decided || is_wanted || hides_older);
        if (is_wanted)
            versions->at[remaining++] = *version;
        else
            version_free(version);
    }
    versions->count = remaining;
    return outcome == DONE ? past_check(job->place, at_ns, &job->report) : outcome;
}

void
versions_fini(struct versions *versions)
{
    for (size_t i = 0; i < versions->count; i++)
        version_free(&versions->at[i]);
    free(versions->at);
}

enum outcome
s3_versions(struct backend *self, struct fiber *fiber, struct old_versions *old,
    struct report *report)
{
    char *root = key_of(self, "/", true, report);
    struct page page = { .has_more = true };
    enum outcome outcome = DONE;
    struct job job = { 0 };

    job_init(&job, self, waiting_fiber(self, fiber));
    while (outcome == DONE && page.has_more) {
        struct versions some = { NULL, 0 };

        outcome = next_page(&job, root, ALL_BELOW, &page);
        take_candidates(&some, &page, root, ALL_BELOW);
        for (size_t i = 0; i < some.count; i++)
            if (!some.at[i].is_latest &&
                !view_begins(view_of(some.at[i].listed.key + strlen(root)), INTERNAL_PREFIX))
                old->bytes += some.at[i].listed.size;
        versions_fini(&some);
    }
    free(root);
    return job_fini(&job, outcome, report);
}

/* ---- the times of changes -------------------------------------------------------------------- */

void
past_add_label(struct s3_request *request, const struct change *change)
{
    if (change->succession.changed_ns > 0)
        s3_request_header(request, S3_CHANGED_LABEL, "%" PRIu64 "%s", change->succession.changed_ns,
            change->succession.has_gap ? GAP : "");
}

/* The start of the keys that date the removals of `key`. */
static char *
removals_of(struct job *job, const char *key)
{
    char path[64];

    snprintf(path, sizeof path, "/" INTERNAL_PREFIX "-removed/%016" PRIx64 "-",
        (uint64_t) XXH3_64bits(key, strlen(key)));
    return key_of(job->place, path, false, &job->report);
}

enum outcome
past_record_removal(struct task *task)
{
    const struct succession *succession = &task->change->succession;
    char *start = succession->changed_ns > 0 ? removals_of(&task->job, task->key) : NULL, *record;
    enum outcome outcome;

    if (!start)
        return DONE;
    record = memory_print("%s%" PRIu64 "%s", start, succession->changed_ns,
        succession->has_gap ? GAP : "");
    outcome = s3_send_query(&task->job, HTTP_PUT, record, NULL);
    if (outcome == DONE)
        outcome = s3_send_delete(&task->job, record);
    free(record);
    free(start);
    return outcome;
}

static void
read_label(const char *text, struct succession *change)
{
    *change = (struct succession){ strtoull(text, NULL, 10), .has_gap = strstr(text, GAP) };
}

/*
 * Find the time of the change behind a delete marker. The last record between the marker and the
 * version before the marker counts.
 */
static enum outcome
date_removal(struct job *job, const struct versions *all, size_t index, struct succession *change)
{
    const uint64_t after_ns = index + 1 < all->count ? all->at[index + 1].listed.mtime_ns : 0;
    char *start = removals_of(job, all->at[index].listed.key);
    struct versions records = { NULL, 0 };
    const enum outcome outcome =
        start ? list_versions(job, start, ONE_DIRECTORY, 0, &records) : DONE;

    for (size_t i = 0; i < records.count; i++) {
        const struct listed *record = &records.at[i].listed;

        if (record->mtime_ns >= after_ns && record->mtime_ns <= all->at[index].listed.mtime_ns)
            read_label(record->key + strlen(start), change);
    }
    versions_fini(&records);
    free(start);
    return outcome;
}

static enum outcome
date_version(struct job *job, const struct versions *all, size_t index, struct succession *change)
{
    const struct version *version = &all->at[index];
    enum outcome outcome;

    *change = (struct succession){ .changed_ns = version->listed.mtime_ns };
    if (version->is_removal)
        return date_removal(job, all, index, change);
    outcome = s3_send_query(job, HTTP_HEAD, version->listed.key,
        query_of("versionId", version->id, (char *) NULL));
    if (outcome == DONE && http_header(&job->request.http, S3_CHANGED_LABEL))
        read_label(http_header(&job->request.http, S3_CHANGED_LABEL), change);
    return outcome;
}

/*
 * Use a binary search, because each time costs a request. An object is right even for an old time.
 */
enum outcome
past_find(struct job *job, const char *key, uint64_t at_ns, char **id, struct entry *entry)
{
    struct versions all;
    enum outcome outcome = list_versions(job, key, ONE_KEY, at_ns, &all);
    size_t low = 0, high = all.count;
    struct succession change;

    while (outcome == DONE && low < high) {
        const size_t middle = low + (high - low) / 2;

        outcome = date_version(job, &all, middle, &change);
        if (change.changed_ns > at_ns) {
            low = middle + 1;
            entry->has_gap = change.has_gap;
        } else {
            high = middle;
            entry->since_ns = change.changed_ns;
        }
    }
    *id = low < all.count && !all.at[low].is_removal ? view_dup(view_of(all.at[low].id)) : NULL;
    versions_fini(&all);
    return outcome == DONE && !*id ? past_check(job->place, at_ns, &job->report) : outcome;
}
