#include "client/backups/pairs.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/names/uri.h"
#include "client/backups/rollback.h"
#include "client/pages.h"

#include <stdlib.h>
#include <string.h>

struct directory {
    char *path;
    bool exists; /* on the primary */
};

struct walk {
    struct pairs *asked;
    struct directory *pending;
    size_t pending_count;

    const char *directory; /* whose entries we merge */
    char uri[URI_BYTES_MAX + 1];
    struct knarr_entry page[PAGE_ENTRIES]; /* of the primary; these own their texts */
    size_t count, next;
    bool has_more;
    bool has_visited;           /* the top */
    struct knarr_result result; /* the primary's first failure */
};

/* ---- the present ----------------------------------------------------------------------------- */

static bool
add_to_page(void *context, const struct knarr_entry *entry)
{
    struct walk *self = context;
    struct knarr_entry *copy = &self->page[self->count++];

    *copy = *entry;
    copy->uri = view_dup(view_of(entry->uri));
    copy->name = view_dup(view_of(entry->name));
    copy->attributes = view_dup(view_of(entry->attributes));
    self->has_more = self->count == PAGE_ENTRIES;
    return !self->has_more;
}

static void
clear_page(struct walk *self)
{
    for (size_t i = 0; i < self->count; i++) {
        free((char *) self->page[i].uri);
        free((char *) self->page[i].name);
        free((char *) self->page[i].attributes);
    }
    self->count = self->next = 0;
    self->has_more = false;
}

/* A missing path is an answer, too. */
static void
note_result(struct walk *self, struct knarr_result *take_result)
{
    if (take_result->outcome == KNARR_DONE || self->result.outcome != KNARR_DONE ||
        strcmp(take_result->cause, cause_name(CAUSE_NOT_FOUND)) == 0 ||
        strcmp(take_result->cause, cause_name(CAUSE_NOT_A_DIRECTORY)) == 0)
        knarr_result_clear(take_result);
    else
        self->result = *take_result;
}

/* Return the primary's next entry, without passing it; or NULL. */
static const struct knarr_entry *
peek(struct walk *self)
{
    if (self->next == self->count && self->has_more) {
        AUTO_FREE char *after =
            view_dup(view_of(self->count > 0 ? self->page[self->count - 1].name : ""));
        struct knarr_result result;

        clear_page(self);
        knarr_list_names(self->asked->knarr, self->uri, after, PAGE_ENTRIES, add_to_page, self,
            &result);
        note_result(self, &result);
    }
    return self->next < self->count ? &self->page[self->next] : nullptr;
}

/* ---- the merge ------------------------------------------------------------------------------- */

static void
visit(struct walk *self, struct pair pair)
{
    const bool existed = pair.then && pair.then->entry.is_directory;
    const bool exists = pair.now && pair.now->is_directory;

    self->has_visited = true;
    if (!self->asked->on_pair(self->asked->context, &pair) ||
        !(exists || (existed && !self->asked->skips_gone)))
        return;
    self->pending = memory_resize(self->pending, (self->pending_count + 1) * sizeof *self->pending);
    self->pending[self->pending_count++] =
        (struct directory){ view_dup(view_of(pair.path)), exists };
}

/* Visit the primary's entries that come before the name; with NULL, all. */
static void
visit_present_before(struct walk *self, const char *name)
{
    for (const struct knarr_entry *now;
         (now = peek(self)) && (!name || strcmp(now->name, name) < 0); self->next++) {
        AUTO_FREE char *path = memory_print("%s/%s", self->directory, now->name);

        if (view_begins(view_of(now->uri), self->uri))
            visit(self, (struct pair){ path, now->uri, .now = now });
    }
}

/* The buckets lie below the account's directory, but not below viking://. */
static bool
visit_child(void *context, const struct earlier_entry *then)
{
    struct walk *self = context;
    const char *name = strrchr(then->path, '/') + 1;
    const struct knarr_entry *now;

    if (!then->exists || !view_begins(view_of(then->entry.uri), self->uri))
        return true;
    visit_present_before(self, name);
    now = peek(self);
    if (now && strcmp(now->name, name) != 0)
        now = nullptr;
    self->next += now != nullptr;
    visit(self, (struct pair){ then->path, then->entry.uri, then, now });
    return self->result.outcome == KNARR_DONE;
}

static bool
visit_top(void *context, const struct earlier_entry *then)
{
    struct walk *self = context;

    if (then->exists)
        visit(self, (struct pair){ then->path, self->uri, then, peek(self) });
    return true;
}

static void
pass_backup(void *context, const struct earlier_backup *backup)
{
    const struct pairs *asked = ((const struct walk *) context)->asked;

    if (asked->on_backup)
        asked->on_backup(asked->context, backup);
}

static void
list_past(struct walk *self, const char *path, enum history_scope scope)
{
    struct earlier_listing listing = { self->asked->time, path, scope,
        scope == SCOPE_PATH ? visit_top : visit_child, pass_backup, .context = self };
    struct knarr_result result;

    if (self->asked->skips_past || self->result.outcome != KNARR_DONE)
        return;
    if (earlier_list(self->asked->knarr, &listing, &result) != KNARR_DONE &&
        self->result.outcome == KNARR_DONE)
        self->result = result;
    else
        knarr_result_clear(&result);
    self->asked->is_uncertain |= listing.is_uncertain;
}

/* The history may have no row for a directory, such as a scope, and yet have rows below it. */
static void
merge_directory(struct walk *self, struct directory directory)
{
    clear_page(self);
    self->directory = directory.path;
    self->has_more = directory.exists;
    path_to_uri(view_of(directory.path), self->uri);
    list_past(self, directory.path, SCOPE_CHILDREN);
    visit_present_before(self, nullptr);
}

enum knarr_outcome
pairs_walk(struct pairs *asked, const char *path, struct knarr_result *result)
{
    AUTO_FREE struct walk *self = memory_new(sizeof *self);

    self->asked = asked;
    result_init(&self->result);
    path_to_uri(view_of(path), self->uri);
    knarr_describe(asked->knarr, self->uri, add_to_page, self, result);
    note_result(self, result);
    list_past(self, path, SCOPE_PATH);
    if (!self->has_visited && peek(self))
        visit(self, (struct pair){ path, self->uri, .now = peek(self) });
    while (self->pending_count > 0) {
        const struct directory directory = self->pending[--self->pending_count];

        if (self->result.outcome == KNARR_DONE)
            merge_directory(self, directory);
        free(directory.path);
    }
    clear_page(self);
    free(self->pending);
    *result = self->result;
    return result->outcome;
}

/* ---- contents -------------------------------------------------------------------------------- */

/* Only the server can compare the keyed hash of an encrypted backup, which costs a request. */
bool
pair_has_same_content(const struct pairs *self, const struct pair *pair)
{
    uint8_t hash[CONTENT_HASH_BYTES] = {};

    if (pair->then->entry.size != pair->now->size)
        return false;
    if (!*pair->now->hash)
        return pair->then->entry.mtime_ns == pair->now->mtime_ns;
    for (size_t i = 0; i < sizeof hash; i++)
        hash[i] = (uint8_t) strtoul(
            (char[]){ pair->now->hash[2 * i], pair->now->hash[2 * i + 1], 0 }, nullptr, 16);
    return rollback_has_hash(&(struct rollback){ .reader = self->knarr, .time = self->time },
        pair->then, content_hash_view(hash));
}
