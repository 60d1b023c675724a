#include "actors/reader/browse.h"

#include "actors/place/place.h"
#include "actors/reader/entry.h"
#include "actors/reader/reader.h"
#include "base/memory.h"
#include "base/names/past.h"
#include "base/names/uri.h"

#include <string.h>
#include <utlist.h>

enum { NAMES_MAX = 256 /* names per page, and lookups at once */ };

struct found {
    struct lookup lookup; /* must be the first member */
    struct browse *browse;
    char *path;
    bool is_there;
};

struct browse {
    struct listing listing; /* must be the first member */
    struct browse **all, *prev, *next;
    struct host *host;
    const struct backend_kind *kind;
    struct backend *backend;
    uint64_t request;
    bool is_detailed, is_primary;
    char *path, *after;
    char *last; /* the last listed name, or NULL */
    struct found *found;
    size_t count, asked; /* asked: lookups in progress */
    enum outcome outcome;
    struct report report;
};

static void
browse_free(struct browse *self)
{
    DL_DELETE(*self->all, self);
    for (size_t i = 0; i < self->count; i++) {
        free(self->found[i].path);
        free(self->found[i].lookup.attributes);
    }
    free(self->found);
    free(self->path);
    free(self->after);
    free(self->last);
    free(self);
}

void
browse_refuse(struct host *host, uint64_t request, enum outcome outcome,
    const struct report *report)
{
    host_post(host, "router",
        &(struct message){
            .tag = BROWSED,
            .browsed = { .request = request,
                .outcome = outcome,
                .cause = report->cause,
                .reason = view_of(report->text) },
        },
        NULL);
}

void
browses_end(struct browse **all, const struct report *why)
{
    while (*all) {
        if (why)
            browse_refuse((*all)->host, (*all)->request, RETRY, why);
        browse_free(*all);
    }
}

/* ---- the answer ------------------------------------------------------------------------- */

/* False: the page is full. */
static bool
pack(const struct browse *self, const struct found *found, char *page, size_t *used)
{
    char uri[URI_BYTES_MAX + 1];
    const bool has_uri = self->is_primary && path_to_uri(view_of(found->path), uri);
    struct message message = entry_message(has_uri ? uri : found->path, &found->lookup.entry);
    size_t length;

    if (self->is_detailed)
        entry_add_details(&message, found->path, &found->lookup.entry, found->lookup.attributes);
    length = message_pack(&message, page + *used, PAGE_BYTES_MAX - *used);
    *used += length;
    return length > 0;
}

static void
send_page(const struct browse *self)
{
    struct message message = { .tag = BROWSED, .browsed = { .request = self->request } };
    struct message_browsed *m = &message.browsed;
    char *page = memory_new(PAGE_BYTES_MAX);
    size_t used = 0, i = 0;
    struct body body;

    for (; i < self->count; i++) {
        if (self->found[i].is_there && !pack(self, &self->found[i], page, &used))
            break;
        m->count += self->found[i].is_there;
    }
    m->more = i < self->count || self->listing.has_more;
    if (i < self->count)
        m->next = path_name(view_of(self->found[i - 1].path)); /* one entry always fits */
    else if (m->more)
        m->next = view_of(self->last);
    body_copy(&body, (struct view){ page, used });
    free(page);
    host_post(self->host, "router", &message, &body);
}

static void
end(struct browse *self)
{
    if (self->outcome == DONE)
        send_page(self);
    else
        browse_refuse(self->host, self->request, self->outcome, &self->report);
    browse_free(self);
}

/* ---- listing and lookups ------------------------------------------------------------------ */

/* A file that was removed after the listing is not a failure. But the past does not change. */
static void
on_looked(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    struct found *found = (struct found *) lookup;
    struct browse *self = found->browse;
    const bool may_be_gone = self->listing.limit > 0 && past_time(view_of(self->path)) == 0;

    found->is_there = outcome == DONE;
    if (outcome != DONE && !(may_be_gone && report->cause == CAUSE_NOT_FOUND)) {
        self->outcome = outcome;
        self->report = *report;
    }
    if (--self->asked == 0)
        end(self);
}

static void
look_up_late(struct browse *self)
{
    self->asked = 1; /* so that a synchronous lookup cannot end the page early */
    for (size_t i = 0; i < self->count && self->outcome == DONE; i++) {
        struct found *found = &self->found[i];

        found->is_there = true;
        if ((!found->lookup.entry.is_dated_late && !self->is_detailed) ||
            found->lookup.entry.is_directory)
            continue;
        self->asked++;
        found->browse = self;
        found->lookup = (struct lookup){ .path = found->path, .ended = on_looked };
        if (self->is_detailed)
            found->lookup.attributes = memory_new(sizeof(struct attributes));
        self->kind->lookup(self->backend, &found->lookup);
    }
    if (--self->asked == 0)
        end(self);
}

static void
add(struct browse *self, char *take_path, const struct entry *entry)
{
    self->found = memory_resize(self->found, (self->count + 1) * sizeof *self->found);
    self->found[self->count++] = (struct found){ .lookup = { .entry = *entry }, .path = take_path };
}

/* Like a walk, skip internal names and the system's entries at the root of a disk. */
static void
on_found(struct listing *listing, const char *name, const struct entry *entry)
{
    struct browse *self = (struct browse *) listing;
    const bool is_root = !self->path[1];
    char *path = memory_print("%s/%s", is_root ? "" : self->path, name);
    const struct view plain = past_plain(view_of(path));
    char uri[URI_BYTES_MAX + 1];

    free(self->last);
    self->last = memory_copy(name, strlen(name));
    if (path_flaw(plain) || path_is_internal(plain) || (is_root && place_is_own_name(name)) ||
        (self->is_primary && !path_to_uri(plain, uri)))
        free(path);
    else
        add(self, path, entry);
}

static void
on_listed(struct listing *listing, enum outcome outcome, const struct report *report)
{
    struct browse *self = (struct browse *) listing;

    /* A scope without files is an empty directory for clients. */
    if (outcome != DONE && self->is_primary && report->cause == CAUSE_NOT_FOUND &&
        path_is_scope(view_of(self->path)))
        outcome = DONE;
    self->outcome = outcome;
    if (outcome != DONE)
        self->report = *report;
    look_up_late(self);
}

void
browse_begin(struct browse **all, struct host *host, const struct backend_kind *kind,
    struct backend *backend, const struct message_browse *m, bool is_primary)
{
    struct browse *self = memory_new(sizeof *self);

    self->all = all;
    self->host = host;
    self->kind = kind;
    self->backend = backend;
    self->request = m->request;
    self->is_detailed = m->detailed;
    self->is_primary = is_primary;
    self->path = view_dup(m->path);
    self->after = view_dup(m->after);
    self->listing = (struct listing){ .path = self->path,
        .after = self->after,
        .limit = m->limit < NAMES_MAX ? (size_t) m->limit : NAMES_MAX,
        .found = on_found,
        .ended = on_listed };
    DL_APPEND(*all, self);
    if (m->limit > 0) {
        kind->list(backend, &self->listing);
        return;
    }
    add(self, view_dup(m->path), &(struct entry){ .is_dated_late = true });
    look_up_late(self);
}
