#include "backends/s3/s3_past.h"

#include "base/bucket/xml.h"
#include "base/clock.h"

#include <inttypes.h>
#include <stdio.h>

#define RESULT "ListVersionsResult"
#define NS_PER_DAY (86400 * UINT64_C(1000000000))
#define VERSIONS_OF_ONE "50" /* a page for one key; longer keys with the same start fill the rest */

enum { PAGES_MAX = 10000 /* of 1,000 versions */, ID_BYTES = 1025 };

/* An older time would give only the files that have not changed since. */
enum outcome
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

static bool
is_candidate(const struct past *past, const struct listed *listed)
{
    const size_t length = strlen(past->prefix);

    return listed->mtime_ns <= past->at_ns && strncmp(listed->key, past->prefix, length) == 0 &&
        (!past->is_one_key || !listed->key[length]);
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

static void
take_candidates(struct past *past, struct page *page)
{
    decode_keys(page);
    past->found = memory_resize(past->found, (past->count + page->count + 1) * sizeof *past->found);
    for (size_t i = 0; i < page->count; i++) {
        struct version *version = &page->at[i];

        version->number = past->count;
        if (is_candidate(past, &version->listed))
            past->found[past->count++] = *version;
        else
            version_free(version);
    }
    free(page->at);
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
choose_versions(struct past *past)
{
    size_t kept = 0, next;

    qsort(past->found, past->count, sizeof *past->found, by_key_then_newest);
    for (size_t i = 0; i < past->count; i = next) {
        struct version *newest = &past->found[i];

        for (next = i + 1;
             next < past->count && strcmp(past->found[next].listed.key, newest->listed.key) == 0;
             next++)
            version_free(&past->found[next]);
        if (newest->is_removal)
            version_free(newest);
        else
            past->found[kept++] = *newest;
    }
    past->count = kept;
}

static void ask_page(struct backend *, struct past *, const char *key, const char *id);

static void
on_page(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct past *past = (struct past *) ask;
    struct page page = { .at = NULL };
    struct report told = *report;
    const bool is_read = outcome == DONE && xml_read(ask_answer(ask), on_element, &page);

    take_candidates(past, &page);
    if (outcome == DONE &&
        (!is_read || !page.is_listing || (page.has_more && !*page.next_key) ||
            ++past->pages > PAGES_MAX))
        outcome = report_set(&told, RETRY, CAUSE_DAMAGED,
            "%s: the service gives no complete list of the versions of %.200s", ask->place->name,
            past->prefix);
    if (outcome == DONE && page.has_more &&
        (!past->is_one_key || (past->count == 0 && strcmp(page.next_key, past->prefix) == 0))) {
        ask_page(ask->place, past, page.next_key, *page.next_id ? page.next_id : NULL);
        return;
    }
    if (outcome == DONE)
        choose_versions(past);
    past->ended(past, outcome, &told);
}

static void
ask_page(struct backend *self, struct past *past, const char *key, const char *id)
{
    ask_end(&past->ask);
    past->ask.method = HTTP_GET;
    past->ask.query = query_of("delimiter", "/", "encoding-type", "url", "key-marker", key,
        "max-keys", past->is_one_key ? VERSIONS_OF_ONE : NULL, "prefix", past->prefix,
        "version-id-marker", id, "versions", "", (char *) NULL);
    past->ask.heard = on_page;
    ask_begin(self, &past->ask);
}

void
past_begin(struct backend *self, struct past *past, const char *prefix)
{
    past->prefix = memory_copy(prefix, strlen(prefix));
    ask_page(self, past, NULL, NULL);
}

void
past_end(struct past *past)
{
    ask_end(&past->ask);
    for (size_t i = 0; i < past->count; i++)
        version_free(&past->found[i]);
    free(past->found);
    free(past->prefix);
    *past = (struct past){ .found = NULL };
}
