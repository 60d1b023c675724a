/*
 * s3_uncertain - keys that a late request may still change.
 *
 * A request without a response may still be executed, after a newer request. So the keys that were
 * being changed at that time are uncertain for a while. That also applies to the next handle, which
 * a reload opens at once.
 */
#include "backends/s3/s3_internal.h"

#include "base/clock.h"

#include <uthash.h>
#include <utlist.h>

struct uncertain_key {
    UT_hash_handle hh; /* by key */
    uint64_t until_ms;
    char key[];
};

/* The uncertain keys of a bucket, shared by all handles, including future handles. */
struct uncertain_place {
    struct uncertain_place *next;
    struct bucket *bucket;
    struct uncertain_key *keys;
};

static struct uncertain_place *places;
static struct mutex places_mutex = { PTHREAD_MUTEX_INITIALIZER };

/* Find the entry of a bucket. The caller holds places_mutex. */
static struct uncertain_place *
find(const struct bucket *bucket)
{
    struct uncertain_place *place;

    LL_FOREACH(places, place)
    {
        if (strcmp(place->bucket->server, bucket->server) == 0 &&
            strcmp(place->bucket->name, bucket->name) == 0 &&
            strcmp(place->bucket->prefix, bucket->prefix) == 0)
            break;
    }
    return place;
}

static struct uncertain_place *
place_of(struct backend *self)
{
    struct uncertain_place *place = find(self->bucket);

    if (!place) {
        place = memory_new(sizeof *place);
        place->bucket = bucket_hold(self->bucket);
        LL_PREPEND(places, place);
    }
    return place;
}

static void
add_key(struct backend *self, const char *key, uint64_t until_ms)
{
    const size_t length = strlen(key);
    struct uncertain_key *uncertain;
    struct uncertain_place *place;

    mutex_lock(&places_mutex);
    place = place_of(self);
    HASH_FIND(hh, place->keys, key, length, uncertain);
    if (!uncertain) {
        uncertain = memory_new(sizeof *uncertain + length + 1);
        memcpy(uncertain->key, key, length);
        HASH_ADD_KEYPTR(hh, place->keys, uncertain->key, length, uncertain);
    }
    if (until_ms > uncertain->until_ms)
        uncertain->until_ms = until_ms;
    mutex_unlock(&places_mutex);
}

void
uncertain_add(struct backend *self, const char *key)
{
    add_key(self, key, clock_ms() + UNCERTAIN_MS);
}

void
uncertain_add_if_lost(struct backend *self, const struct s3_request *request, const char *key)
{
    if (request->lost_tries > 0)
        add_key(self, key, clock_ms() + UNCERTAIN_MS + request->work_ms);
}

/* Return true if the result of a change is unknown: the service, a proxy or this client gave up. */
static bool
is_lost(const struct s3_request *request, enum outcome outcome)
{
    const int status = request->http.status;
    const bool lacks_response = outcome == RETRY || request->http.sent > 1;
    const bool is_server_failure = status == 500 || status == 502 || status == 504;

    return !s3_request_is_read(request) && (lacks_response || is_server_failure);
}

/*
 * Mark a directory as uncertain. A request for a directory may still be executed when no change
 * waits any more. A late PUT of the marker recreates the directory. A late DELETE of the file at
 * the directory's path may hit a new file.
 */
static void
add_directory(struct backend *self, const struct s3_request *request)
{
    char *nameless;

    if (!request->makes_directory)
        return;
    nameless = memory_print("%s//", request->key); /* inside, but overlaps no sibling */
    add_key(self, nameless, clock_ms() + UNCERTAIN_MS);
    free(nameless);
}

/*
 * Count a lost attempt. A lost copy or batch delete may continue, and finish long after the retry.
 */
void
uncertain_after_attempt(struct backend *self, struct s3_request *request, enum outcome outcome)
{
    if (!is_lost(request, outcome))
        return;
    self->losses++;
    request->lost_tries++;
    add_directory(self, request);
    if (request->work_ms > 0 && (request->tree || !request->query))
        add_key(self, request->tree ? request->tree : request->key,
            clock_ms() + UNCERTAIN_MS + request->work_ms);
}

/*
 * Mark the key of an unconfirmed completion as uncertain. An upload completes only once. So a
 * completion can be late only if no attempt was confirmed.
 */
void
uncertain_after_failure(struct backend *self, const struct s3_request *request)
{
    const bool is_completion =
        request->method == HTTP_POST && request->work_ms > 0 && !request->tree;
    const bool is_upload_gone = request->http.status == 404;

    if (is_completion && request->lost_tries > 0 && !is_upload_gone)
        add_key(self, request->key, clock_ms() + UNCERTAIN_MS + request->work_ms);
}

/* Return true if the keys are equal, or one key is below the other. */
static bool
keys_overlap(const char *a, const char *b)
{
    const size_t length = strlen(a) < strlen(b) ? strlen(a) : strlen(b);
    const char next = a[length] ? a[length] : b[length];
    const bool ends_at_name = !next || next == '/' || (length > 0 && a[length - 1] == '/');

    return ends_at_name && strncmp(a, b, length) == 0;
}

/* Drop expired keys. False: no keys remain, and `place` is freed. */
static bool
forget_old(struct uncertain_place *place)
{
    const uint64_t now = clock_ms();
    struct uncertain_key *uncertain, *next;

    HASH_ITER(hh, place->keys, uncertain, next)
    {
        if (uncertain->until_ms > now)
            continue;
        HASH_DEL(place->keys, uncertain);
        free(uncertain);
    }
    if (place->keys)
        return true;
    LL_DELETE(places, place);
    bucket_free(&place->bucket);
    free(place);
    return false;
}

uint64_t
uncertain_until_ms(struct backend *self, const char *key)
{
    uint64_t until_ms = 0;
    const struct uncertain_key *uncertain;
    struct uncertain_place *place;

    mutex_lock(&places_mutex);
    place = find(self->bucket);
    if (place && !forget_old(place))
        place = NULL;
    for (uncertain = place ? place->keys : NULL; uncertain; uncertain = uncertain->hh.next)
        if (keys_overlap(uncertain->key, key) && uncertain->until_ms > until_ms)
            until_ms = uncertain->until_ms;
    mutex_unlock(&places_mutex);
    return until_ms;
}

uint64_t
task_uncertain_until_ms(const struct task *task)
{
    const uint64_t until_ms = uncertain_until_ms(task->job.place, task->key),
                   to_until_ms = task->to ? uncertain_until_ms(task->job.place, task->to) : 0;

    return until_ms > to_until_ms ? until_ms : to_until_ms;
}
