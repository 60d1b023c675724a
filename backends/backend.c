/* backend - the rules of backend.h that are the same for all kinds. */
#include "backends/backend.h"

#include "backends/request.h"
#include "base/memory.h"

#include <stdatomic.h>
#include <stdlib.h>

/* Return `outcome`, or RETRY in a cancelled job: an interrupted call is no fault of the place. */
static enum outcome
unless_cancelled(struct blocking place, enum outcome outcome, struct report *report)
{
    return fiber_is_cancelled(place.fiber) ? report_cancelled(report) : outcome;
}

/* ---- changes -------------------------------------------------------------------------------- */

static bool
may_continue(struct upload *self)
{
    self->outcome = unless_cancelled(self->place, self->outcome, &self->report);
    return self->outcome == DONE;
}

static void
refuse_size(struct upload *self, const char *how)
{
    self->outcome = report_set(&self->report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "%s bytes came for %s than were announced", how, path_excerpt(self->change.path).text);
}

void
upload_start(struct upload *self, struct blocking place)
{
    self->place = place;
    if (may_continue(self))
        self->outcome = place.kind->begin(place.backend, self, &self->report);
}

bool
upload_write(struct upload *self, struct view bytes)
{
    if (may_continue(self) && bytes.length > self->change.size - self->written)
        refuse_size(self, "more");
    if (may_continue(self) && bytes.length > 0) {
        self->outcome = self->place.kind->write(self->place.backend, self, bytes, &self->report);
        self->written += bytes.length;
    }
    return may_continue(self) && self->written < self->change.size;
}

enum outcome
upload_end(struct upload *self, enum outcome source, struct report *report)
{
    if (may_continue(self) && self->change.size != SIZE_UNKNOWN &&
        self->written < self->change.size)
        refuse_size(self, "fewer");
    if (source == DONE && may_continue(self))
        self->outcome = self->place.kind->finish(self->place.backend, self, &self->report);
    if (self->draft)
        self->place.kind->drop(self->place.backend, self->draft);
    self->draft = NULL;
    if (source != DONE || may_continue(self))
        return source;
    *report = self->report;
    return self->outcome;
}

static enum outcome
put(struct blocking place, const struct change *change, const void *content, struct report *report)
{
    struct upload upload = { .change = *change };

    upload_start(&upload, place);
    upload_write(&upload, (struct view){ content, (size_t) change->size });
    return upload_end(&upload, DONE, report);
}

/* End a call. A kind may try several ways, so the caller's report changes only after a failure. */
static enum outcome
conclude(struct blocking place, enum outcome outcome, const struct report *why,
    struct report *report)
{
    if (outcome != DONE)
        *report = *why;
    return unless_cancelled(place, outcome, report);
}

enum outcome
blocking_change(struct blocking place, const struct change *change, const void *content,
    struct report *report)
{
    struct report why = { .cause = CAUSE_NONE };

    if (fiber_is_cancelled(place.fiber))
        return report_cancelled(report);
    if (change->kind == PUT)
        return put(place, change, content, report);
    return conclude(place, place.kind->change(place.backend, place.fiber, change, &why), &why,
        report);
}

enum outcome
blocking_flush(struct blocking place, struct report *report)
{
    if (fiber_is_cancelled(place.fiber) || !place.kind->flush)
        return unless_cancelled(place, DONE, report);
    return unless_cancelled(place, place.kind->flush(place.backend, place.fiber, report), report);
}

/* ---- reads ---------------------------------------------------------------------------------- */

enum outcome
blocking_lookup(struct blocking place, struct lookup *lookup, struct report *report)
{
    struct report why = { .cause = CAUSE_NONE };

    if (lookup->attributes) {
        lookup->attributes->length = 0;
        lookup->attributes->are_unsupported = false;
    }
    if (fiber_is_cancelled(place.fiber))
        return report_cancelled(report);
    return conclude(place, place.kind->lookup(place.backend, place.fiber, lookup, &why), &why,
        report);
}

enum outcome
blocking_read(struct blocking place, struct reading *reading, struct report *report)
{
    struct report why = { .cause = CAUSE_NONE };

    reading->got = reading->stored_size = 0;
    if (fiber_is_cancelled(place.fiber))
        return report_cancelled(report);
    return conclude(place, place.kind->read(place.backend, place.fiber, reading, &why), &why,
        report);
}

enum outcome
blocking_read_file(struct blocking place, struct reading reading, size_t most_bytes,
    struct bytes *file, struct report *report)
{
    enum { PIECE_BYTES = 1 << 20 };
    enum outcome outcome;

    file->length = 0;
    reading.length = PIECE_BYTES;
    do {
        reading.offset = file->length;
        reading.into = bytes_more(file, reading.length);
        outcome = blocking_read(place, &reading, report);
        file->length += outcome == DONE ? reading.got : 0;
    } while (outcome == DONE && reading.got > 0 && file->length < reading.entry.size &&
        file->length < most_bytes);
    return outcome;
}

uint64_t
ahead_key_new(void)
{
    static atomic_uint_least64_t next = UINT64_C(1) << 63;

    return atomic_fetch_add(&next, 1);
}

void
names_add(struct names *names, const char *name, const struct entry *entry)
{
    if (names->count == names->capacity) {
        names->capacity = names->capacity ? 2 * names->capacity : 16;
        names->at = memory_resize(names->at, names->capacity * sizeof *names->at);
    }
    names->at[names->count++] = (struct name){ *entry, view_dup(view_of(name)) };
}

static void
empty_page(struct names *names)
{
    while (names->count > 0)
        free(names->at[--names->count].name);
    names->has_more = false;
}

void
names_free(struct names *names)
{
    empty_page(names);
    bytes_free(&names->rest);
    free(names->at);
    free(names->last);
    *names = (struct names){ 0 };
}

void
flat_listing_fini(struct flat_listing *flat)
{
    names_free(&flat->keys);
    free(flat->after);
    flat->after = NULL;
}

enum outcome
blocking_list(struct blocking place, const struct listing *listing, struct names *names,
    struct report *report)
{
    struct report why = { .cause = CAUSE_NONE };
    struct listing next = *listing;
    enum outcome outcome = RETRY;

    if (listing->after || !names->last) {
        char *after = view_dup(view_of(listing->after ? listing->after : ""));

        names_free(names);
        names->last = after;
    }
    next.after = NULL;
    empty_page(names);
    if (!fiber_is_cancelled(place.fiber))
        outcome = place.kind->list(place.backend, place.fiber, &next, names, &why);
    outcome = conclude(place, outcome, &why, report);
    if (outcome != DONE)
        names_free(names);
    if (names->count > 0) {
        free(names->last);
        names->last = view_dup(view_of(names->at[names->count - 1].name));
    }
    return outcome;
}
