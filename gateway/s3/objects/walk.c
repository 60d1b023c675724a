/*
 * walk - walks the directories of a bucket in the order of the keys.
 *
 * The server lists names in the order of their bytes.  Keys have another order in two cases:
 *
 *     a directory         "a" comes before "a-b", but the key "a/x" comes after "a-b"
 *     an escaped name     "%=b" comes before "a", but its key "b" comes after "a"
 *
 * So these entries are deferred, sorted by their keys, until a name with a greater key arrives.
 * The walk needs memory for the escaped names and for a page of each level, not for the bucket.
 *
 * Without a delimiter, a page from the server also has the trees of its directories. So a small
 * directory needs no request. If the page ends inside a directory, that directory asks for the
 * rest.
 */

#include "base/names/object.h"
#include "base/names/path.h"
#include "base/names/utf8.h"
#include "client/list.h"
#include "gateway/s3/objects/listing.h"

/* The greatest short name in UTF-8 that comes before "%". */
#define BEFORE_ESCAPES "$\xf4\x8f\xbf\xbf"

enum { PAGE_MAX = 1000, PAGE_SMALL = 32, PAGE_OF_PROBE = 4 };

/* The tree below an early name is listed in vain.  For "./././a", each level would repeat that. */
enum { EARLY_LEVELS_MAX = 2 };

struct item {
    char *key; /* the whole key; of a directory, with a slash at the end */
    bool is_escaped;
    bool comes_early;        /* the name comes before the end of the escaped names */
    struct object object;    /* without attributes and `uri` */
    struct directory *below; /* of a directory */
};

struct items { /* at[first] to at[count - 1] are valid */
    struct item *at;
    size_t first, count, capacity;
};

struct directory {
    struct directory *parent;
    struct directory *filling; /* the child whose names are arriving */
    struct listing *listing;
    char *uri, *key;
    struct items page, deferred;
    char after[NAME_BYTES_MAX + 1]; /* the last listed name */
    uint64_t page_size, listed;     /* `listed`: names in the last page */
    uint64_t ahead;                 /* files that have arrived below the name `after` */
    unsigned early_levels;          /* names in the path that come early */
    bool has_escapes;               /* all escaped names are in `deferred` */
    bool wants_trees, gets_trees;   /* `gets_trees`: in the current request */
    bool is_empty, is_at_end;
};

/* ---- items ---------------------------------------------------------------------------------- */

static void directory_free(struct directory **);

static void
item_fini(struct item *self)
{
    free(self->key);
    directory_free(&self->below);
}

static void
items_insert(struct items *self, size_t position, struct item item)
{
    if (self->count == self->capacity) {
        self->capacity = 2 * self->capacity + 8;
        self->at = memory_resize(self->at, self->capacity * sizeof *self->at);
    }
    memmove(self->at + position + 1, self->at + position, (self->count++ - position) * sizeof item);
    self->at[position] = item;
}

static void
items_fini(struct items *self)
{
    while (self->first < self->count)
        item_fini(&self->at[self->first++]);
    free(self->at);
}

static struct directory *
directory_new(struct listing *listing, char *take_uri, char *take_key)
{
    struct directory *self = memory_new(sizeof *self);

    *self = (struct directory){ .listing = listing,
        .uri = take_uri,
        .key = take_key,
        .is_empty = true };
    return self;
}

static void
directory_free(struct directory **self)
{
    if (!*self)
        return;
    items_fini(&(*self)->page);
    items_fini(&(*self)->deferred);
    free((*self)->uri);
    free((*self)->key);
    free(*self);
    *self = NULL;
}

static void
defer(struct directory *self, struct item item)
{
    size_t low = self->deferred.first, high = self->deferred.count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (strcmp(self->deferred.at[middle].key, item.key) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    items_insert(&self->deferred, low, item);
}

/* Make an item of an entry.  False: no key leads to the entry. */
static bool
item_init(struct item *item, const struct directory *self, const struct knarr_entry *entry)
{
    const bool is_mapped = self->listing->call->bucket.is_mapped;
    const struct view name = view_of(entry->name);
    struct bytes key = { NULL, 0, 0 };
    bool has_key = true;

    bytes_add_text(&key, self->key);
    if (is_mapped)
        bytes_add(&key, name);
    else
        has_key = object_add_part(&key, name) &&
            !(entry->is_directory && view_begins(name, OBJECT_SHADOWED));
    bytes_add_text(&key, entry->is_directory ? "/" : "");
    if (!has_key || key.length > OBJECT_KEY_BYTES_MAX ||
        !utf8_is_valid(view_of(bytes_text(&key)))) {
        bytes_free(&key);
        return false;
    }
    *item = (struct item){ .key = key.at,
        .comes_early = !is_mapped && (unsigned char) *name.at <= '%',
        .is_escaped = !is_mapped && *name.at == '%' };
    object_from_entry(&item->object, entry);
    if (entry->is_directory)
        item->below =
            directory_new(self->listing, view_dup(view_of(entry->uri)), view_dup(view_of(key.at)));
    return true;
}

/* ---- names from the server ------------------------------------------------------------------ */

static void
end_filling(struct directory *self, bool is_complete)
{
    while (self->filling) {
        struct directory *child = self->filling;

        self->filling = NULL;
        child->is_at_end = is_complete;
        self = child;
    }
}

/*
 * Add a listed name to the page of its directory.  Any number of early names may be deferred, so
 * these directories keep no trees.
 */
static bool
on_name(void *context, const struct knarr_entry *entry)
{
    struct directory *self = context;
    struct knarr_entry child = *entry;
    struct item item;

    self->listed++;
    for (; self && strchr(child.name, '/'); self = self->filling) {
        child.name = strchr(child.name, '/') + 1;
        self->ahead += !child.is_directory;
    }
    if (!self)
        return true;
    end_filling(self, true);
    self->ahead = 0;
    self->is_empty = false;
    strcpy(self->after, child.name);
    if (!item_init(&item, self, &child))
        return true;
    items_insert(&self->page, self->page.count, item);
    if (((struct directory *) context)->gets_trees && !item.comes_early)
        self->filling = item.below;
    return true;
}

/* Return true if the request has succeeded.  A directory that has just gone is empty. */
static bool
is_answered(struct directory *self, struct knarr_result *result)
{
    if (result_is(result, CAUSE_NOT_FOUND) || result_is(result, CAUSE_NOT_A_DIRECTORY))
        result->outcome = KNARR_DONE;
    return call_succeeded(self->listing->call, result);
}

static void
begin_names(struct directory *self, struct view after)
{
    items_fini(&self->page);
    self->page = (struct items){ .at = NULL };
    *(char *) mempcpy(self->after, after.at, after.length) = '\0';
    self->ahead = 0;
    self->is_at_end = false;
}

/* Return the next name, which stays in the page.  NULL at the end, and after a refusal. */
static struct item *
peek(struct directory *self)
{
    while (self->page.first == self->page.count && !self->is_at_end) {
        const uint64_t left = self->listing->max - self->listing->count;
        const uint64_t enough = (left > self->ahead ? left - self->ahead : 0) + PAGE_SMALL;
        char *after = view_dup(view_of(self->after));
        struct knarr_result result;

        self->page.first = self->page.count = self->listed = 0;
        self->gets_trees = self->wants_trees && (!*after || (unsigned char) *after > '%');
        if (self->gets_trees && self->page_size > enough)
            self->page_size = enough;
        session_list_tree(self->listing->call->knarr, self->uri, after,
            self->gets_trees ? OBJECT_KEY_BYTES_MAX : 1, self->page_size, on_name, self, &result);
        free(after);
        self->is_at_end = !is_answered(self, &result) || self->listed < self->page_size;
        end_filling(self, self->is_at_end);
        self->page_size = 4 * self->page_size < PAGE_MAX ? 4 * self->page_size : PAGE_MAX;
    }
    return self->page.first < self->page.count ? &self->page.at[self->page.first] : NULL;
}

/* ---- a start in the middle of a directory --------------------------------------------------- */

static void
defer_escapes(struct directory *self)
{
    begin_names(self, view_of(BEFORE_ESCAPES));
    self->page_size = PAGE_OF_PROBE;
    for (struct item *item = peek(self); item && item->comes_early; item = peek(self)) {
        self->page.first++;
        if (item->is_escaped)
            defer(self, *item);
        else
            item_fini(item);
    }
    self->has_escapes = true;
}

static bool
on_described(void *context, const struct knarr_entry *entry)
{
    struct item item;

    if (item_init(&item, context, entry)) {
        if (item.is_escaped)
            item_fini(&item);
        else
            defer(context, item);
    }
    return true;
}

/*
 * Defer the entries that the server will not list.  The listing will begin after the name `first`.
 * That name counts, too, and so does a directory whose key is greater: "a/" for the name "a-b".
 */
static void
defer_earlier(struct directory *self, struct view first)
{
    struct call *call = self->listing->call;

    for (size_t length = 1; length <= first.length && !call->refusal.error; length++) {
        struct refusal impossible = {};
        struct knarr_result result;
        char *key, *uri;

        if (length < first.length && (unsigned char) first.at[length] > '/')
            continue;
        key = memory_print("%s%.*s", self->key, (int) length, first.at);
        uri = object_uri(&call->bucket, view_of(key), false, &impossible);
        if (uri) {
            knarr_describe(call->knarr, uri, on_described, self, &result);
            is_answered(self, &result);
        }
        free(uri);
        free(key);
    }
}

/*
 * Return the part of this directory in the marker or in the prefix; empty: begin with the first
 * name.
 */
static struct view
first_name(const struct directory *self)
{
    const struct listing *listing = self->listing;
    const char *bound =
        strcmp(listing->last.at, listing->prefix) > 0 ? listing->last.at : listing->prefix;
    const char *rest = view_begins(view_of(bound), self->key) ? bound + strlen(self->key) : "";
    size_t length = 0;

    while (rest[length] && rest[length] != '/' && utf8_length(rest + length) > 0 &&
        length + utf8_length(rest + length) <= NAME_BYTES_MAX)
        length += utf8_length(rest + length);
    return (struct view){ rest, length };
}

/* ---- the walk ------------------------------------------------------------------------------- */

/* Return false if no more keys below the directory can belong on the page. */
static bool
may_add_keys(const struct listing *listing, const char *key)
{
    const char *last = listing->last.at;

    if (listing->is_truncated || listing->call->refusal.error)
        return false;
    if (listing->last_is_common && view_begins(view_of(key), last))
        return false;
    return strcmp(key, last) > 0 || view_begins(view_of(last), key);
}

/* Return true if no later name can have a smaller key than the deferred item. */
static bool
is_due(const struct directory *self, const struct item *deferred, const struct item *next)
{
    const struct view name = { next->key, strlen(next->key) - next->object.is_directory };

    if (next->is_escaped || (next->comes_early && !self->has_escapes))
        return false;
    return view_compare(view_of(deferred->key), name) < 0;
}

static bool
is_beyond_prefix(const struct directory *self, const struct item *item)
{
    const char *prefix = self->listing->prefix;
    const size_t length = strlen(item->key) - item->object.is_directory;

    return !item->comes_early &&
        strncmp(item->key, prefix, length < strlen(prefix) ? length : strlen(prefix)) > 0;
}

/* Take the next item in the order of the keys.  Return false at the end. */
static bool
next_item(struct directory *self, struct item *item)
{
    struct items *deferred = &self->deferred;

    for (;;) {
        struct item *next = peek(self);

        next = next && !is_beyond_prefix(self, next) ? next : NULL;
        if (deferred->first < deferred->count &&
            (!next || is_due(self, &deferred->at[deferred->first], next))) {
            *item = deferred->at[deferred->first++];
            if (deferred->first == deferred->count)
                deferred->first = deferred->count = 0;
            return true;
        }
        if (!next)
            return false;
        *item = self->page.at[self->page.first++];
        if (item->is_escaped && self->has_escapes)
            item_fini(item);
        else if (item->object.is_directory || (item->comes_early && !self->has_escapes))
            defer(self, *item);
        else
            return true;
    }
}

static uint64_t
first_page_size(const struct listing *listing, const char *key)
{
    const uint64_t wanted = listing->max - listing->count + 1;

    /* The prefix selects a part of the names, often a small part. */
    if (!view_begins(view_of(key), listing->prefix))
        return wanted < PAGE_SMALL ? wanted : PAGE_SMALL;
    /* The first key below the directory makes the directory a common prefix. */
    if (*listing->delimiter && strstr(key + strlen(listing->prefix), listing->delimiter))
        return PAGE_OF_PROBE;
    return wanted;
}

static struct directory *
enter(struct directory *self, struct directory *parent)
{
    const struct view first = first_name(self);

    if (first.length > 0) {
        if (!self->listing->call->bucket.is_mapped)
            defer_escapes(self);
        defer_earlier(self, first);
        begin_names(self, first);
        self->is_empty = false;
    }
    self->parent = parent;
    self->wants_trees = !*self->listing->delimiter && self->early_levels <= EARLY_LEVELS_MAX;
    self->page_size = first_page_size(self->listing, self->key);
    return self;
}

/*
 * Free a finished directory, and return the parent.  In a mapped bucket, an empty directory is the
 * object "dir/".
 */
static struct directory *
leave(struct directory *self, listing_found *found)
{
    struct directory *parent = self->parent;
    struct call *call = self->listing->call;
    struct object object = { .exists = false };
    const bool may_be_object = call->bucket.is_mapped && self->is_empty && *self->key &&
        may_add_keys(self->listing, self->key);

    if (may_be_object && object_find(call, &call->bucket, self->key, &object) && object.exists &&
        listing_takes(self->listing, self->key))
        found(self->listing, self->key, &object);
    object_fini(&object);
    directory_free(&self);
    return parent;
}

/* Enter the deepest directory of the prefix.  NULL: no key has this prefix. */
static struct directory *
enter_prefix(struct listing *self)
{
    const struct bucket_root *bucket = &self->call->bucket;
    const char *slash = strrchr(self->prefix, '/');
    const size_t length = slash ? (size_t) (slash - self->prefix) : 0;
    struct refusal impossible = {};
    char *uri = slash
        ? object_uri(bucket, (struct view){ self->prefix, length }, false, &impossible)
        : view_dup(view_of(bucket->uri));

    if (uri && uri[strlen(uri) - 1] != '/')
        return enter(directory_new(self, uri, memory_copy(self->prefix, slash ? length + 1 : 0)),
            NULL);
    free(uri);
    return NULL;
}

bool
listing_walk(struct listing *self, listing_found *found)
{
    struct directory *directory = self->max > 0 ? enter_prefix(self) : NULL;
    struct item item;

    while (directory) {
        if (!may_add_keys(self, directory->key) || !next_item(directory, &item)) {
            directory = leave(directory, found);
        } else if (item.object.is_directory && view_begins(view_of(item.key), self->prefix) &&
            may_add_keys(self, item.key)) {
            item.below->early_levels = directory->early_levels + item.comes_early;
            directory = enter(item.below, directory);
            free(item.key);
        } else {
            if (!item.object.is_directory && listing_takes(self, item.key))
                found(self, item.key, &item.object);
            item_fini(&item);
        }
    }
    /* A key shows that the bucket exists. */
    return !self->call->refusal.error &&
        (self->count > 0 || bucket_exists(self->call, &self->call->bucket));
}
