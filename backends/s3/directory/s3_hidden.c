/*
 * s3_hidden - finds the objects that MinIO leaves out of its listings.
 *
 * MinIO keeps the versions of the key "a" in the file a/xl.meta on its disks. Once a listing meets
 * that file, it takes a/ for an object, and ignores everything else in there:
 *
 *     1. A client removes the file "a". In a versioned bucket, a/xl.meta stays.
 *     2. It makes the directory "a", and writes a/b.
 *     3. We can read a/b, but every listing, also of versions, shows only the marker "a/".
 *
 * However, MinIO first drops the names that do not fit the request's prefix or start. So we cover
 * the directory with requests that cannot match "xl.meta": one for all later names, and one for each
 * prefix that turns off before it ("a" to "w", "xa" to "xk", and so on). These are nearly a thousand
 * requests, which we send only for a directory that looks empty and whose name has a delete marker.
 *
 * MinIO refuses the prefixes "." and "..", so we try each ASCII character after them. A name that
 * goes on with a blank or with any other character stays hidden, so we call the listing partial.
 *
 * Source: WalkDir() in MinIO's cmd/metacache-walk.go.
 */
#include "backends/s3/directory/s3_listed.h"

#include "backends/s3/s3_object.h"

#include <stdio.h>

#define METADATA "xl.meta"

enum { ASCII_END = 128, HOST_ID_DIGITS = 64, PROBES_MAX = (sizeof METADATA + 2) * ASCII_END };

struct search {
    const char *directory; /* with a slash */
    bool is_shallow;
    struct listed_page *result;
    char prefixes[PROBES_MAX][sizeof METADATA]; /* "" stands for the names after METADATA */
    size_t count;
};

/* A reverse proxy replaces the name of the server, but not MinIO's kind of host id. */
bool
hidden_is_possible(const struct s3_request *request)
{
    const char *server = http_header(&request->http, "Server");
    const char *host_id = http_header(&request->http, "x-amz-id-2");

    return (server && view_begins(view_of(server), "MinIO")) ||
        (host_id && strspn(host_id, "0123456789abcdef") == HOST_ID_DIGITS);
}

/* Add the stem with each character below `end`, and with a slash for a directory of its name. */
static void
add_prefixes(struct search *self, struct view stem, int end)
{
    const bool is_name = stem.length > 0 && stem.at[0] != '.';

    for (int next = 1; next < ASCII_END; next++)
        if (next == '/' ? is_name : next < end)
            snprintf(self->prefixes[self->count++], sizeof METADATA, "%.*s%c", VIEW(stem), next);
}

static void
add_found(struct search *self, struct listed found)
{
    char *slash = self->is_shallow ? strchr(found.key + strlen(self->directory), '/') : NULL;

    if (slash)
        slash[1] = '\0';
    listed_add(self->result,
        slash ? (struct listed){ .key = found.key, .is_prefix = true } : found);
}

static bool
refuses_prefix(const struct s3_request *request)
{
    struct refusal refusal;

    return request->http.status == 400 && refusal_read(request, &refusal) &&
        view_begins(view_of(refusal.code), "XMinioInvalid");
}

static enum outcome
list_prefix(struct job *job, size_t index, void *search)
{
    struct search *self = search;
    char *prefix = memory_print("%s%s", self->directory, self->prefixes[index]);
    char *after = *self->prefixes[index] ? NULL : memory_print("%s" METADATA "\x01", prefix);
    const struct list_query query = { prefix, after, .is_shallow = self->is_shallow };
    struct listed_page page = { 0 };
    enum outcome outcome;

    do {
        outcome = listed_next(job, &query, &page);
        for (size_t i = 0; i < page.count; i++)
            add_found(self, page.at[i]);
    } while (page.has_more);
    listed_free(&page);
    free(prefix);
    free(after);
    return outcome != DONE && refuses_prefix(&job->request) ? DONE : outcome;
}

/* Look for a file whose name is a beginning of METADATA, which no prefix can single out. */
static enum outcome
find_stem(struct job *job, size_t index, void *search)
{
    struct search *self = search;
    struct listed found = { .key = memory_print("%s%.*s", self->directory, (int) index + 1,
                                METADATA) };
    bool exists;
    const enum outcome outcome = s3_send_find(job, HTTP_HEAD, found.key, &exists);
    struct entry entry;

    if (outcome == DONE && exists) {
        const char *tag = s3_response_etag(&job->request);

        object_entry(&job->request, &entry);
        found.size = entry.size;
        found.mtime_ns = entry.mtime_ns;
        snprintf(found.tag, sizeof found.tag, "%s", tag ? tag : "");
        add_found(self, found);
    }
    free(found.key);
    return outcome;
}

bool
hidden_may_remain(const struct backend *place, const char *directory)
{
    return bytes_has_text(&place->hiding, directory);
}

static enum outcome
search_directory(struct job *job, const char *directory, bool is_shallow,
    struct listed_page *result)
{
    struct search *self = memory_new(sizeof *self);
    enum outcome outcome;

    if (!hidden_may_remain(job->place, directory))
        bytes_add(&job->place->hiding, (struct view){ directory, strlen(directory) + 1 });
    self->directory = directory;
    self->is_shallow = is_shallow;
    self->result = result;
    self->count = 1;
    for (size_t length = 0; length < strlen(METADATA); length++)
        add_prefixes(self, (struct view){ METADATA, length }, METADATA[length]);
    add_prefixes(self, view_of("."), ASCII_END);
    add_prefixes(self, view_of(".."), ASCII_END);
    outcome = job_for_each(job, self->count, list_prefix, self);
    if (outcome == DONE)
        outcome = job_for_each(job, strlen(METADATA) - 1, find_stem, self);
    free(self);
    return outcome;
}

static enum outcome
search_if_former_file(struct job *job, const char *directory, bool is_shallow,
    struct listed_page *result)
{
    char *file = memory_copy(directory, strlen(directory) - 1);
    bool exists;
    const enum outcome outcome = s3_send_find(job, HTTP_HEAD, file, &exists);

    free(file);
    return outcome == DONE && http_header(&job->request.http, "x-amz-delete-marker")
        ? search_directory(job, directory, is_shallow, result)
        : outcome;
}

static int
by_key(const void *a, const void *b)
{
    return strcmp(((const struct listed *) a)->key, ((const struct listed *) b)->key);
}

static void
sort_and_deduplicate(struct listed_page *page)
{
    size_t count = 1;

    qsort(page->at, page->count, sizeof *page->at, by_key);
    for (size_t i = 1; i < page->count; i++)
        if (by_key(&page->at[count - 1], &page->at[i]) == 0)
            free(page->at[i].key);
        else
            page->at[count++] = page->at[i];
    page->count = count;
}

enum outcome
hidden_add(struct job *job, const struct list_query *query, struct listed_page *page)
{
    const size_t count = page->count;
    enum outcome outcome = DONE;

    for (size_t i = 0; i < count && outcome == DONE; i++) {
        const char *key = page->at[i].key;
        const bool is_marker = !page->at[i].is_prefix && *key && key[strlen(key) - 1] == '/';

        if (is_marker && !(i + 1 < count && view_begins(view_of(page->at[i + 1].key), key)))
            outcome = search_if_former_file(job, key, query->is_shallow, page);
    }
    if (outcome != DONE)
        listed_free(page);
    else if (page->count > count)
        sort_and_deduplicate(page);
    return outcome;
}
