#include "actors/verifier/browse.h"

#include "actors/reader/entry.h"
#include "actors/reader/reader.h"
#include "backends/place/place.h"
#include "backends/request.h"
#include "base/memory.h"

#include <string.h>

enum { NAMES_MAX = 256 /* names per page, and lookups at once */ };

struct found {
    struct lookup lookup;
    char *path;
    bool is_there;
};

struct browse {
    struct blocking place;
    const struct message_browse *asked;
    struct names names;
    struct found found[NAMES_MAX];
    size_t count;
    enum outcome outcome;
    struct report *report;
};

void
browse_refuse(struct host *host, uint64_t request, enum outcome outcome,
    const struct report *report)
{
    host_post(host, "router",
        &(struct message){
            .tag = PAGE_RESPONSE,
            .page_response = { .request = request,
                .outcome = outcome,
                .cause = report->cause,
                .reason = view_of(report->text) },
        },
        NULL);
}

/* ---- the answer ------------------------------------------------------------------------- */

/* Append an entry to the page. False: the page is full. */
static bool
pack(const struct browse *self, const struct found *found, char *page, size_t *used)
{
    struct message message = entry_message(found->path, &found->lookup.entry);
    size_t length;

    if (self->asked->detailed)
        entry_add_details(&message, found->path, &found->lookup.entry, found->lookup.attributes);
    /* Metadata lines on a copy may be out of date. */
    message.entry.attributes = attributes_ordinary(message.entry.attributes);
    length = message_pack(&message, page + *used, PAGE_BYTES_MAX - *used);
    *used += length;
    return length > 0;
}

static void
send_page(struct host *host, const struct browse *self)
{
    struct message message = { .tag = PAGE_RESPONSE,
        .page_response = { .request = self->asked->request } };
    struct message_page_response *m = &message.page_response;
    char *page = memory_new(PAGE_BYTES_MAX);
    size_t used = 0, i = 0;
    struct body body;

    for (; i < self->count; i++) {
        if (self->found[i].is_there && !pack(self, &self->found[i], page, &used))
            break;
        m->count += self->found[i].is_there;
    }
    m->more = i < self->count || self->names.has_more;
    if (i < self->count)
        m->next = path_name(view_of(self->found[i - 1].path)); /* one entry always fits */
    else if (m->more)
        m->next = view_of(self->names.last);
    body_copy(&body, (struct view){ page, used });
    free(page);
    host_post(host, "router", &message, &body);
}

/* ---- listing and lookups ------------------------------------------------------------------ */

/*
 * Look up the facts that the listing lacks. A file that was removed after the listing is not a
 * failure.
 */
static void
lookup_details(struct fiber *fiber, size_t index, void *arg)
{
    struct browse *self = arg;
    struct found *found = &self->found[index];
    const bool may_be_gone = self->asked->limit > 0;
    struct report report;
    enum outcome outcome;

    if (found->lookup.entry.is_directory ||
        (!found->lookup.entry.is_dated_late && !self->asked->detailed))
        return;
    if (self->asked->detailed)
        found->lookup.attributes = memory_new(sizeof(struct attributes));
    outcome = blocking_lookup((struct blocking){ self->place.kind, self->place.backend, fiber },
        &found->lookup, &report);
    found->is_there = outcome == DONE;
    if (outcome != DONE && !(may_be_gone && report.cause == CAUSE_NOT_FOUND)) {
        self->outcome = outcome;
        *self->report = report;
    }
}

static void
add(struct browse *self, char *take_path, const struct entry *entry)
{
    self->found[self->count++] =
        (struct found){ { .path = take_path, .entry = *entry }, take_path, true };
}

/* List a page. Like a walk, skip internal names and the system's entries at the root of a disk. */
static void
list(struct browse *self)
{
    const struct message_browse *m = self->asked;
    char *directory = view_dup(m->path), *after = view_dup(m->after);
    const struct listing listing = { .path = directory,
        .after = after,
        .limit = m->limit < NAMES_MAX ? (size_t) m->limit : NAMES_MAX };
    const bool is_root = m->path.length == 1;

    self->outcome = blocking_list(self->place, &listing, &self->names, self->report);
    for (size_t i = 0; i < self->names.count; i++) {
        const struct name *name = &self->names.at[i];
        char *path = memory_print("%s/%s", is_root ? "" : directory, name->name);

        if (path_flaw(view_of(path)) || path_is_internal(view_of(path)) ||
            (is_root && place_is_own_name(name->name)))
            free(path);
        else
            add(self, path, &name->entry);
    }
    free(directory);
    free(after);
}

enum outcome
browse(struct host *host, struct blocking place, const struct message_browse *m,
    struct report *report)
{
    struct browse self = { .place = place, .asked = m, .report = report };

    if (m->limit > 0)
        list(&self);
    else
        add(&self, view_dup(m->path), &(struct entry){ .is_dated_late = true });
    if (!pool_for_each(host_pool(host), place.fiber, self.count, NAMES_MAX, lookup_details, &self))
        self.outcome = report_cancelled(report);
    if (self.outcome == DONE)
        send_page(host, &self);
    for (size_t i = 0; i < self.count; i++) {
        free(self.found[i].path);
        free(self.found[i].lookup.attributes);
    }
    names_free(&self.names);
    return self.outcome;
}
