#include "backends/blocking.h"

#include "base/memory.h"

#include <assert.h>
#include <stdlib.h>

enum { DESCRIPTORS = 8, PAGE_NAMES = 1000, JOBS_MAX = 256 };

struct fibers
blocking_fibers(void *owner, const struct backend_kind *kind)
{
    return (struct fibers){ .owner = owner, .limit = kind->traits & ENDS_AT_ONCE ? 0 : JOBS_MAX };
}

void
blocking_lookup_ended(void *owner, void *arg, enum outcome outcome, const struct report *report)
{
    struct lookup *lookup = arg;

    (void) owner;
    lookup->ended(lookup, outcome, report);
}

void
blocking_list_ended(void *owner, void *arg, enum outcome outcome, const struct report *report)
{
    struct listing *listing = arg;

    (void) owner;
    listing->ended(listing, outcome, report);
}

void
names_add(struct names *names, const char *name, const struct entry *entry)
{
    if (names->count == names->room) {
        names->room = names->room ? 2 * names->room : 16;
        names->at = memory_resize(names->at, names->room * sizeof *names->at);
    }
    names->at[names->count++] = (struct name){ *entry, view_dup(view_of(name)) };
}

void
names_free(struct names *names)
{
    for (size_t i = 0; i < names->count; i++)
        free(names->at[i].name);
    free(names->at);
    free(names->last);
    *names = (struct names){ 0 };
}

/* ---- waiting for a request ------------------------------------------------------------------ */

void
backend_turn(const struct backend_kind *kind, struct backend *backend)
{
    struct pollfd fds[DESCRIPTORS];
    int timeout_ms = -1, count;

    assert(!(kind->traits & ENDS_AT_ONCE));
    count = kind->watch(backend, fds, DESCRIPTORS, &timeout_ms);
    poll(fds, (nfds_t) count, timeout_ms);
    kind->turn(backend);
}

void
backend_await(const struct backend_kind *kind, struct backend *backend, const bool *has_ended)
{
    while (!*has_ended)
        backend_turn(kind, backend);
}

struct call {
    union { /* first: the callbacks get a pointer to the request */
        struct lookup lookup;
        struct reading reading;
        struct listing listing;
        struct change change;
        struct flush flush;
    };
    struct blocking place;
    struct report *report;
    struct names *names;
    bool has_ended;
    enum outcome outcome;
};

static void
note(void *request, enum outcome outcome, const struct report *report)
{
    struct call *call = request;

    call->has_ended = true;
    call->outcome = outcome;
    if (outcome != DONE)
        *call->report = *report;
    if (call->place.fiber)
        fiber_wake(call->place.fiber);
}

static enum outcome
await(struct call *call)
{
    if (!call->place.fiber)
        backend_await(call->place.kind, call->place.backend, &call->has_ended);
    else if (!fiber_wait(call->place.fiber, &call->has_ended))
        return report_set(call->report, RETRY, CAUSE_BUSY, "the place was closed");
    return call->outcome;
}

/* ---- the requests --------------------------------------------------------------------------- */

static void
on_looked(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    note(lookup, outcome, report);
}

enum outcome
blocking_lookup(struct blocking place, struct lookup *lookup, struct report *report)
{
    struct call call = { .lookup = *lookup, .place = place, .report = report };
    enum outcome outcome;

    call.lookup.ended = on_looked;
    if (lookup->attributes) {
        lookup->attributes->length = 0;
        lookup->attributes->are_unsupported = false;
    }
    if (!fiber_is_cancelled(place.fiber))
        place.kind->lookup(place.backend, &call.lookup);
    outcome = await(&call);
    lookup->entry = call.lookup.entry;
    return outcome;
}

static void
on_read(struct reading *reading, enum outcome outcome, const struct report *report)
{
    note(reading, outcome, report);
}

enum outcome
blocking_read(struct blocking place, struct reading *reading, struct report *report)
{
    struct call call = { .reading = *reading, .place = place, .report = report };
    enum outcome outcome;

    call.reading.ended = on_read;
    if (!fiber_is_cancelled(place.fiber))
        place.kind->read(place.backend, &call.reading);
    outcome = await(&call);
    call.reading.ended = reading->ended;
    *reading = call.reading;
    return outcome;
}

static void
on_found(struct listing *listing, const char *name, const struct entry *entry)
{
    names_add(((struct call *) listing)->names, name, entry);
}

static void
on_listed(struct listing *listing, enum outcome outcome, const struct report *report)
{
    note(listing, outcome, report);
}

enum outcome
blocking_list(struct blocking place, const struct listing *listing, struct names *names,
    struct report *report)
{
    struct names page = { 0 };
    struct call call = { .listing = *listing, .place = place, .report = report, .names = &page };
    enum outcome outcome;

    if (!listing->after)
        call.listing.after = names->last ? names->last : "";
    call.listing.found = on_found;
    call.listing.ended = on_listed;
    if (!fiber_is_cancelled(place.fiber))
        place.kind->list(place.backend, &call.listing);
    outcome = await(&call);
    page.has_more = call.listing.has_more;
    page.last =
        view_dup(view_of(page.count > 0 ? page.at[page.count - 1].name : call.listing.after));
    if (outcome != DONE)
        names_free(&page);
    names_free(names);
    *names = page;
    return outcome;
}

static void
on_changed(struct change *change, enum outcome outcome, const struct report *report)
{
    note(change, outcome, report);
}

enum outcome
blocking_change(struct blocking place, const struct change *change, const void *content,
    struct report *report)
{
    struct call call = { .change = *change, .place = place, .report = report };

    if (fiber_is_cancelled(place.fiber))
        return await(&call);
    call.change.ended = on_changed;
    call.change.consumed = NULL;
    place.kind->begin(place.backend, &call.change);
    if (!call.has_ended && change->kind == PUT && change->size > 0)
        place.kind->write(place.backend, &call.change, content, (size_t) change->size);
    return await(&call);
}

static void
on_flushed(struct flush *flush, enum outcome outcome, const struct report *report)
{
    note(flush, outcome, report);
}

enum outcome
blocking_flush(struct blocking place, struct report *report)
{
    struct call call = { .flush = { on_flushed }, .place = place, .report = report };

    if (!fiber_is_cancelled(place.fiber))
        place.kind->flush(place.backend, &call.flush);
    return await(&call);
}

/* ---- the short forms of backend.h, for a thread that may wait ------------------------------- */

enum outcome
backend_describe(const struct backend_kind *kind, struct backend *backend, const char *path,
    struct entry *entry, struct attributes *attributes, struct report *report)
{
    struct lookup lookup = { .path = path, .attributes = attributes };
    const enum outcome outcome =
        blocking_lookup((struct blocking){ kind, backend, NULL }, &lookup, report);

    *entry = lookup.entry;
    return outcome;
}

enum outcome
backend_look(const struct backend_kind *kind, struct backend *backend, const char *path,
    struct entry *entry, struct report *report)
{
    return backend_describe(kind, backend, path, entry, NULL, report);
}

enum outcome
backend_do(const struct backend_kind *kind, struct backend *backend, const struct change *change,
    const void *content, struct report *report)
{
    return blocking_change((struct blocking){ kind, backend, NULL }, change, content, report);
}

enum outcome
backend_flush(const struct backend_kind *kind, struct backend *backend, struct report *report)
{
    return blocking_flush((struct blocking){ kind, backend, NULL }, report);
}

enum outcome
backend_read(const struct backend_kind *kind, struct backend *backend, struct reading *reading,
    struct report *report)
{
    return blocking_read((struct blocking){ kind, backend, NULL }, reading, report);
}

enum outcome
backend_each(const struct backend_kind *kind, struct backend *backend, const char *path,
    bool (*found)(void *context, const char *name, const struct entry *), void *context,
    struct report *report)
{
    struct names names = { 0 };
    bool wants_more = true;
    enum outcome outcome;

    do {
        outcome = blocking_list((struct blocking){ kind, backend, NULL },
            &(struct listing){ .path = path, .limit = PAGE_NAMES }, &names, report);
        for (size_t i = 0; i < names.count && wants_more; i++)
            wants_more = found(context, names.at[i].name, &names.at[i].entry);
    } while (names.has_more && wants_more);
    names_free(&names);
    return outcome;
}
