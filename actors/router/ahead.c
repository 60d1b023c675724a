/*
 * ahead - prefetch the primary's state of a request's paths.
 *
 *     request ──▶ its paths, and parents of a new path ──▶ then() ──▶ look() uses the result
 *             ──▶ the content of its file ───────────────▶ then() ──▶ read_whole() uses it
 *             ──▶ a few names of its directory ──────────▶ then() with the result
 *
 * An object store answers slowly. So the router looks up the paths of many requests in parallel,
 * and validation never waits. A synchronous primary needs no prefetch.
 */

#include "actors/router/router_internal.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <string.h>
#include <utlist.h>

enum { SEEN_MAX = 8, PROBED_NAMES = 16 };

struct seen {
    char *path;
    enum outcome outcome;
    struct entry entry;
    struct report report;
};

struct ahead {
    struct lookup lookup; /* first member: the backend returns a pointer to it */
    struct ahead *prev, *next;
    struct router *router;
    struct request *request; /* NULL: the request has ended meanwhile */
    void (*then)(struct request *);
    struct seen seen[SEEN_MAX]; /* the last lookup may be in progress */
    size_t count;
    struct reading reading;       /* or this read is in progress */
    struct seen content;          /* the result of the read */
    struct attributes attributes; /* of seen[0], if the request needs them */
    struct listing listing; /* or this listing is in progress; content.path is the directory */
    void (*probed)(struct request *, bool has_names);
    bool has_names;
};

static void
ahead_free(struct ahead *ahead)
{
    DL_DELETE(ahead->router->aheads, ahead);
    for (size_t i = 0; i < ahead->count; i++)
        free(ahead->seen[i].path);
    free(ahead->reading.into);
    free(ahead->content.path);
    free(ahead);
}

static const struct seen *
find(const struct ahead *ahead, const char *path)
{
    for (size_t i = 0; i < ahead->count; i++)
        if (strcmp(ahead->seen[i].path, path) == 0)
            return &ahead->seen[i];
    return NULL;
}

bool
ahead_has(const struct router *self, const char *path, struct entry *entry, enum outcome *outcome,
    struct report *report)
{
    const struct seen *seen = self->at_hand ? find(self->at_hand, path) : NULL;

    if (!seen)
        return false;
    *entry = seen->entry;
    *outcome = seen->outcome;
    if (seen->outcome != DONE)
        *report = seen->report;
    return true;
}

void
ahead_attributes(const struct router *self, struct attributes *into)
{
    attributes_fill(into, attributes_view(&self->at_hand->attributes));
}

bool
ahead_has_content(const struct router *self, const char *path, uint64_t size, char *into,
    enum outcome *outcome, struct report *report)
{
    const struct ahead *ahead = self->at_hand;

    if (!ahead || !ahead->content.path || strcmp(ahead->content.path, path) != 0 ||
        ahead->reading.length != size)
        return false;
    *outcome = ahead->content.outcome;
    if (*outcome == DONE)
        memcpy(into, ahead->reading.into, size);
    else
        *report = ahead->content.report;
    return true;
}

/* ---- choosing the next path ---------------------------------------------------------------- */

/* The path that the request creates, or NULL. Its parents are looked up, too. */
static const char *
new_path(const struct request *r)
{
    return r->tag == MOVE ? r->to : r->tag == WRITE || r->tag == MAKE ? r->path : NULL;
}

static bool
is_missing(const struct seen *seen)
{
    return seen->outcome != DONE &&
        (seen->report.cause == CAUSE_NOT_FOUND || seen->report.cause == CAUSE_NOT_A_DIRECTORY);
}

/* Go up like parents_fit(). False: every path that parents_fit() needs is known. */
static bool
next_above(const struct ahead *ahead, char path[PATH_BYTES_MAX + 1])
{
    const struct seen *seen = find(ahead, path);

    while (seen && is_missing(seen)) {
        const struct view above = path_parent(view_of(path));

        path[above.length] = '\0';
        if (above.length <= 1 || directory_is_known(ahead->router, path))
            return false;
        seen = find(ahead, path);
    }
    return !seen;
}

static bool
next_path(const struct ahead *ahead, char path[PATH_BYTES_MAX + 1])
{
    const struct request *r = ahead->request;
    const char *const wanted[] = { r->path, r->to, r->is_staged ? r->stage : NULL };

    if (ahead->count == SEEN_MAX)
        return false;
    for (size_t i = 0; i < sizeof wanted / sizeof *wanted; i++) {
        if (!wanted[i])
            continue;
        snprintf(path, PATH_BYTES_MAX + 1, "%s", wanted[i]);
        if (wanted[i] == new_path(r) ? next_above(ahead, path) : !find(ahead, path))
            return true;
    }
    return false;
}

/* ---- lookups --------------------------------------------------------------------------------- */

/* Calls can nest: the end of one request may continue another request. */
static void
go_on(struct ahead *ahead)
{
    struct router *self = ahead->router;
    struct ahead *outer = self->at_hand;
    struct request *r = ahead->request;

    r->ahead = NULL;
    self->at_hand = ahead;
    ahead->then(r);
    self->at_hand = outer;
    ahead_free(ahead);
}

static void on_looked(struct lookup *, enum outcome, const struct report *);

static bool
needs_attributes(const struct request *r)
{
    return r->tag == MOVE || r->tag == OFFLOAD || r->is_detailed;
}

static void
ask_next(struct ahead *ahead)
{
    struct router *self = ahead->router;
    char path[PATH_BYTES_MAX + 1];

    if (!next_path(ahead, path)) {
        go_on(ahead);
        return;
    }
    ahead->seen[ahead->count].path = memory_copy(path, strlen(path));
    ahead->lookup = (struct lookup){ .path = ahead->seen[ahead->count++].path,
        .wants_odd = ahead->request->tag == OFFLOAD,
        .ended = on_looked };
    if (ahead->count == 1 && needs_attributes(ahead->request))
        ahead->lookup.attributes = &ahead->attributes;
    self->primary_kind->lookup(self->slow, &ahead->lookup);
}

static void
on_looked(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    struct ahead *ahead = (struct ahead *) lookup;
    struct seen *seen = &ahead->seen[ahead->count - 1];

    if (!ahead->request) {
        ahead_free(ahead);
        return;
    }
    seen->outcome = outcome;
    seen->entry = lookup->entry;
    if (outcome != DONE)
        seen->report = *report;
    ask_next(ahead);
}

static struct ahead *
ahead_new(struct request *r, void (*then)(struct request *))
{
    struct ahead *ahead = memory_new(sizeof *ahead);

    ahead->router = r->router;
    ahead->request = r;
    ahead->then = then;
    DL_APPEND(r->router->aheads, ahead);
    r->ahead = ahead;
    return ahead;
}

void
ahead_ask(struct request *r, void (*then)(struct request *))
{
    if (r->router->slow)
        ask_next(ahead_new(r, then));
    else
        then(r);
}

static void
on_content(struct reading *reading, enum outcome outcome, const struct report *report)
{
    struct ahead *ahead = (struct ahead *) ((char *) reading - offsetof(struct ahead, reading));

    ahead->content.outcome = outcome;
    if (outcome != DONE)
        ahead->content.report = *report;
    if (ahead->request)
        go_on(ahead);
    else
        ahead_free(ahead);
}

void
ahead_read(struct request *r, uint64_t size, void (*then)(struct request *))
{
    struct router *self = r->router;
    struct ahead *ahead;

    if (!self->slow || size == 0) {
        then(r);
        return;
    }
    ahead = ahead_new(r, then);
    ahead->content.path = memory_copy(r->path, strlen(r->path));
    ahead->reading = (struct reading){ .path = ahead->content.path,
        .into = memory_new(size),
        .length = (size_t) size,
        .ended = on_content };
    self->primary_kind->read(self->slow, &ahead->reading);
}

static struct ahead *
ahead_of(struct listing *listing)
{
    return (struct ahead *) ((char *) listing - offsetof(struct ahead, listing));
}

static void
on_name(struct listing *listing, const char *name, const struct entry *entry)
{
    (void) entry;
    ahead_of(listing)->has_names |= !name_is_internal(view_of(name), false);
}

static void
on_probed(struct listing *listing, enum outcome outcome, const struct report *report)
{
    struct ahead *ahead = ahead_of(listing);
    struct request *r = ahead->request;

    if (r)
        r->ahead = NULL;
    if (r && outcome == DONE)
        ahead->probed(r, ahead->has_names || listing->has_more);
    else if (r && report->cause == CAUSE_NOT_FOUND)
        request_answer(r, DONE, report);
    else if (r)
        request_failed(r, outcome, report);
    ahead_free(ahead);
}

void
ahead_probe(struct request *r, void (*then)(struct request *, bool has_names))
{
    struct router *self = r->router;
    struct ahead *ahead = ahead_new(r, NULL);

    ahead->probed = then;
    ahead->content.path = memory_copy(r->path, strlen(r->path));
    ahead->listing = (struct listing){ .path = ahead->content.path,
        .after = "",
        .limit = PROBED_NAMES,
        .is_sample = true,
        .found = on_name,
        .ended = on_probed };
    self->primary_kind->list(self->slow ? self->slow : self->primary, &ahead->listing);
}

void
ahead_forget(struct request *r)
{
    if (r->ahead)
        r->ahead->request = NULL;
    r->ahead = NULL;
}

void
aheads_close(struct router *self)
{
    if (self->slow)
        self->primary_kind->close(&self->slow);
    while (self->aheads) {
        if (self->aheads->request)
            self->aheads->request->ahead = NULL;
        ahead_free(self->aheads);
    }
}
