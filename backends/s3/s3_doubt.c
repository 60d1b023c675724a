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

struct doubt {
    UT_hash_handle hh; /* by key */
    uint64_t until_ms;
    char key[];
};

/* The uncertain keys of a bucket, shared by all handles, including future handles. */
struct place {
    struct place *next;
    struct bucket *bucket;
    struct doubt *doubts;
};

static struct place *places;
static struct mutex places_guard = { PTHREAD_MUTEX_INITIALIZER };

/* Find the entry of a bucket. The caller holds places_guard. */
static struct place *
find(const struct bucket *bucket)
{
    struct place *place;

    LL_FOREACH(places, place)
    {
        if (strcmp(place->bucket->server, bucket->server) == 0 &&
            strcmp(place->bucket->name, bucket->name) == 0 &&
            strcmp(place->bucket->prefix, bucket->prefix) == 0)
            break;
    }
    return place;
}

static struct place *
place_of(struct backend *self)
{
    struct place *place = find(self->bucket);

    if (!place) {
        place = memory_new(sizeof *place);
        place->bucket = bucket_hold(self->bucket);
        LL_PREPEND(places, place);
    }
    return place;
}

static void
add_doubt(struct backend *self, const char *key, uint64_t until_ms)
{
    const size_t length = strlen(key);
    struct doubt *doubt;
    struct place *place;

    mutex_lock(&places_guard);
    place = place_of(self);
    HASH_FIND(hh, place->doubts, key, length, doubt);
    if (!doubt) {
        doubt = memory_new(sizeof *doubt + length + 1);
        memcpy(doubt->key, key, length);
        HASH_ADD_KEYPTR(hh, place->doubts, doubt->key, length, doubt);
    }
    if (until_ms > doubt->until_ms)
        doubt->until_ms = until_ms;
    mutex_unlock(&places_guard);
}

void
doubt_begin(struct backend *self, const char *key)
{
    add_doubt(self, key, clock_ms() + DOUBT_MS);
}

/* Return true if the result of a change is unknown: the service, a proxy or this client gave up. */
static bool
is_lost(const struct ask *ask, enum outcome outcome)
{
    const int status = ask->http.status;

    return ask->method != HTTP_GET && ask->method != HTTP_HEAD &&
        (outcome == RETRY || ask->http.sent > 1 || status == 500 || status == 502 || status == 504);
}

/*
 * Mark a directory as uncertain. A request for a directory may still be executed when no change
 * waits any more. A late PUT of the marker recreates the directory. A late DELETE of the file at
 * the directory's path may hit a new file.
 */
static void
doubt_folder(struct backend *self, const struct ask *ask)
{
    char *nameless;

    if (!ask->is_of_folder)
        return;
    nameless = memory_print("%s//", ask->key); /* inside, but overlaps no sibling */
    add_doubt(self, nameless, clock_ms() + DOUBT_MS);
    free(nameless);
}

/*
 * Count a lost attempt. A lost copy or batch delete may continue, and finish long after the retry.
 */
void
doubt_lost(struct backend *self, struct ask *ask, enum outcome outcome)
{
    if (!is_lost(ask, outcome))
        return;
    self->losses++;
    ask->lost_tries++;
    doubt_folder(self, ask);
    if (ask->work_ms > 0 && (ask->tree || !ask->query))
        add_doubt(self, ask->tree ? ask->tree : ask->key, clock_ms() + DOUBT_MS + ask->work_ms);
}

/*
 * Mark the key of an unconfirmed completion as uncertain. An upload completes only once. So a
 * completion can be late only if no attempt was confirmed.
 */
void
doubt_given_up(struct backend *self, const struct ask *ask)
{
    if (ask->lost_tries > 0 && ask->work_ms > 0 && ask->method == HTTP_POST && !ask->tree &&
        ask->http.status != 404)
        add_doubt(self, ask->key, clock_ms() + DOUBT_MS + ask->work_ms);
}

/* Return true if the keys are equal, or one key is below the other. */
static bool
keys_meet(const char *a, const char *b)
{
    const size_t length = strlen(a) < strlen(b) ? strlen(a) : strlen(b);
    const char next = a[length] ? a[length] : b[length];

    return strncmp(a, b, length) == 0 &&
        (!next || next == '/' || (length > 0 && a[length - 1] == '/'));
}

/* Drop expired keys. False: no keys remain, and `place` is freed. */
static bool
forget_old(struct place *place)
{
    const uint64_t now = clock_ms();
    struct doubt *doubt, *next;

    HASH_ITER(hh, place->doubts, doubt, next)
    {
        if (doubt->until_ms > now)
            continue;
        HASH_DEL(place->doubts, doubt);
        free(doubt);
    }
    if (place->doubts)
        return true;
    LL_DELETE(places, place);
    bucket_free(&place->bucket);
    free(place);
    return false;
}

uint64_t
doubt_of(struct backend *self, const char *key)
{
    uint64_t until_ms = 0;
    const struct doubt *doubt;
    struct place *place;

    mutex_lock(&places_guard);
    place = find(self->bucket);
    if (place && !forget_old(place))
        place = NULL;
    for (doubt = place ? place->doubts : NULL; doubt; doubt = doubt->hh.next)
        if (keys_meet(doubt->key, key) && doubt->until_ms > until_ms)
            until_ms = doubt->until_ms;
    mutex_unlock(&places_guard);
    return until_ms;
}

uint64_t
doubt_of_task(const struct task *task)
{
    const uint64_t until_ms = doubt_of(task->job.place, task->key),
                   to_until_ms = task->to ? doubt_of(task->job.place, task->to) : 0;

    return until_ms > to_until_ms ? until_ms : to_until_ms;
}
