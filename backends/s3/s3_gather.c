/*
 * s3_gather - one request for the lookups, or for the deletions, of many jobs.
 *
 *     job  job  job ... ──▶ a gathering ──▶ LIST, or a batch delete ──▶ each job goes on
 *
 * A backup that follows the rename of a directory runs hundreds of jobs, which all ask about
 * neighbouring keys. The first job to arrive waits a moment for others, and then sends the request
 * for all. It does so only on a busy handle, so a single change never waits.
 *
 * We keep no answer for later. The request begins after the last job has joined, so a listing is as
 * fresh as that job's own HEAD would be. A job that gets no clear answer, for whatever reason, sends
 * its own request, and only that one can fail its change.
 */
#include "backends/s3/directory/s3_listed.h"

#include "base/clock.h"
#include "base/memory.h"

#include <stdio.h>
#include <sys/param.h>

enum {
    BUSY_JOBS = 4,
    MEMBERS_MIN = 8,     /* a LIST is slower than a HEAD, and costs more */
    MEMBERS_MAX = 512,   /* a lost batch leaves its keys uncertain, the longer the larger it is */
    STEP_MS = 3,         /* we stop waiting if nobody has joined for so long */
    WAIT_MS = 250,       /* and at the latest after this time */
    KEYS_PER_MEMBER = 2, /* in a page, which also has markers and other files */
    SPARE_KEYS = 32,
};

struct member {
    struct job *job; /* NULL: it has left */
    char *key;
    struct sighting sighting;
    bool is_deleted;
};

struct gathering {
    struct member members[MEMBERS_MAX];
    size_t count, present_count;
    bool is_over;
};

/* ---- gathering ------------------------------------------------------------------------------ */

static bool
is_busy(const struct backend *self)
{
    size_t count = 0;

    for (const struct job *job = self->jobs; job && count < BUSY_JOBS; job = job->next)
        count++;
    return count == BUSY_JOBS;
}

/* Wait while jobs keep joining, or while a request would only queue for a connection. */
static enum outcome
await_members(struct job *job, const struct gathering *self)
{
    const uint64_t until_ms = clock_ms() + WAIT_MS;
    size_t before;

    do {
        before = self->count;
        if (job_sleep(job, clock_ms() + STEP_MS) != DONE)
            return RETRY;
    } while ((self->count > before || job->place->small.tickets) && self->count < MEMBERS_MAX &&
        clock_ms() < until_ms);
    return DONE;
}

typedef void gathering_serve(struct job *, struct gathering *);

static void
lead(struct job *job, struct gathering **open, gathering_serve *serve)
{
    struct gathering *self = *open;
    const enum outcome outcome = await_members(job, self);

    if (*open == self)
        *open = nullptr;
    if (outcome == DONE && self->count >= MEMBERS_MIN)
        serve(job, self);
    self->is_over = true;
    for (size_t i = 1; i < self->count; i++)
        if (self->members[i].job)
            job_wake(self->members[i].job);
}

/* Join the open gathering, or begin one, and return the results for the key. */
static struct member
take_part(struct job *job, struct gathering **open, const char *key, gathering_serve *serve)
{
    if (!job->waiter.fiber || (!*open && !is_busy(job->place)))
        return (struct member){};
    if (!*open)
        *open = memory_new(sizeof **open);
    struct gathering *self = *open;
    struct member *member = &self->members[self->count++];

    *member = (struct member){ .job = job, .key = view_dup(view_of(key)) };
    self->present_count++;
    if (self->count == MEMBERS_MAX)
        *open = nullptr;
    if (member == self->members)
        lead(job, open, serve);
    while (!self->is_over && job_wait(job, NO_DEADLINE) == DONE)
        continue;
    const struct member results = { .sighting = member->sighting,
        .is_deleted = member->is_deleted };

    member->job = nullptr;
    if (--self->present_count == 0) {
        for (size_t i = 0; i < self->count; i++)
            free(self->members[i].key);
        free(self);
    }
    return results;
}

/* ---- lookups -------------------------------------------------------------------------------- */

static int
by_key(const void *a, const void *b)
{
    return strcmp((*(struct member *const *) a)->key, (*(struct member *const *) b)->key);
}

/* Return a key just before this one: the same without its last character. */
static char *
key_before(const char *key)
{
    size_t length = strlen(key) - 1;

    while (length > 0 && ((uint8_t) key[length] & 0xc0) == 0x80)
        length--;
    return memory_copy(key, length);
}

/*
 * Return true if every object between the start and the end of the page is in it. Swift may list an
 * object late (s3_recent.c), and MinIO may hide some in a versioned bucket (s3_hidden.c).
 */
static bool
has_no_gaps(const struct job *job, const struct listed_page *page, const char *after)
{
    const bool is_swift = http_header(&job->request.http, "x-openstack-request-id");

    for (size_t i = 0; i < page->count; after = page->at[i++].key)
        if (page->at[i].is_prefix || strcmp(page->at[i].key, after) <= 0)
            return false;
    return !is_swift && (job->place->is_unversioned || !job->place->may_hide_keys);
}

/* Answer the sorted members that the page covers, and return their number. */
static size_t
answer_from_page(const struct listed_page *page, struct member *const *members, size_t count)
{
    const struct listed *listed = page->at, *end = page->count > 0 ? listed + page->count : listed;
    size_t answered = 0;

    for (; answered < count; answered++) {
        struct member *member = members[answered];

        while (listed != end && strcmp(listed->key, member->key) < 0)
            listed++;
        if (listed == end && page->has_more)
            break;
        if (listed == end || strcmp(listed->key, member->key) != 0) {
            member->sighting.state = SEEN_ABSENT;
            continue;
        }
        member->sighting = (struct sighting){ SEEN_PRESENT, .size = listed->size };
        memcpy(member->sighting.tag, listed->tag, sizeof listed->tag);
    }
    return answered;
}

/* List a page from the first of the sorted members on, and return how many it has answered. */
static size_t
list_for(struct job *job, struct member *const *members, size_t count)
{
    char *root = key_below(job->place->bucket->prefix), *after = key_before(members[0]->key);
    char *keys = memory_print("%zu", MIN(count * KEYS_PER_MEMBER + SPARE_KEYS, LIST_MAX));
    const struct list_query query = { root, after, keys, .skips_hidden = true };
    struct listed_page page = {};
    size_t answered = 0;

    if (listed_next(job, &query, &page) == DONE) {
        job->place->lists_singly |= !has_no_gaps(job, &page, after);
        answered = job->place->lists_singly ? 0 : answer_from_page(&page, members, count);
    }
    listed_free(&page);
    free(keys);
    free(after);
    free(root);
    return answered;
}

/* List page by page, until the keys prove to lie too far apart. */
static void
serve_lookups(struct job *job, struct gathering *self)
{
    enum { POOR_PAGES_MAX = 2 }; /* the sources and the targets of a rename may each have one */
    struct member *sorted[MEMBERS_MAX];
    size_t done = 0, poor_pages = 0;

    for (size_t i = 0; i < self->count; i++)
        sorted[i] = &self->members[i];
    qsort((void *) sorted, self->count, sizeof *sorted, by_key);
    while (self->count - done >= MEMBERS_MIN && poor_pages < POOR_PAGES_MAX) {
        const size_t answered = list_for(job, sorted + done, self->count - done);

        if (answered == 0)
            return;
        done += answered;
        poor_pages += answered < MEMBERS_MIN;
    }
}

/* A key with odd characters may also have an object in OpenViking's spelling. */
struct sighting
gather_lookup(struct job *job, const char *key)
{
    struct backend *place = job->place;
    char *theirs = view_dup(view_of(key));
    const bool is_plain = *key && !key_to_openviking(place, theirs) && escaping_fits_xml(key);

    free(theirs);
    if (!is_plain || place->lists_singly || place->bucket->loses_metadata)
        return (struct sighting){ NOT_LISTED_FOR };
    return take_part(job, &place->lookups, key, serve_lookups).sighting;
}

/* ---- deletions ------------------------------------------------------------------------------ */

/*
 * Delete the objects of the jobs that still wait, and so still have their locks. As in a single
 * DELETE, each object has its expected ETag (s3_tag.c), and is uncertain after a lost attempt.
 */
static void
serve_deletions(struct job *job, struct gathering *self)
{
    struct backend *place = job->place;
    const bool has_conditions = fallback_allows(place, IF_SAME_DELETE);
    struct bytes body = {};

    for (const struct member *each = self->members; each < self->members + self->count; each++)
        if (each->job)
            batch_delete_add(&body, each->key,
                has_conditions ? tag_expected(place, each->key) : nullptr);
    const bool is_done = batch_delete_send(job, self->members[0].key, &body, self->count) == DONE;

    place->deletes_singly |= !is_done && batch_delete_is_refused(&job->request);
    for (struct member *each = self->members; each < self->members + self->count; each++) {
        uncertain_add_if_lost(place, &job->request, each->key);
        each->is_deleted = is_done;
    }
    s3_next_request(job); /* it points to the body */
    bytes_free(&body);
}

bool
gather_deletion(struct job *job, const char *key)
{
    struct backend *place = job->place;

    if (place->bucket->deletes_singly || place->refuses_batches || place->deletes_singly ||
        !escaping_fits_xml(key))
        return false;
    return take_part(job, &place->deletions, key, serve_deletions).is_deleted;
}
