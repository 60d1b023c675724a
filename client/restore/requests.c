/* requests - asks the server about the whole restored tree, and passes on the events of all parts. */
#include "client/restore/step.h"

#include "base/names/path.h"

bool
restore_is_within(const char *path, const char *top)
{
    return strcmp(path, top) == 0 || path_is_under(view_of(path), view_of(top));
}

bool
restore_skips(const struct restore *self, const char *path)
{
    for (char *const *copy = self->options->skipped; *copy; copy++)
        if (restore_is_within(path, *copy))
            return true;
    return false;
}

void
restore_emit(struct restore *self, struct restore_event event)
{
    const bool is_outcome = event.kind > RESTORE_UNCHANGED && event.kind <= RESTORE_SHARED;
    const bool is_obstacle = event.kind == RESTORE_IN_USE || event.failure;

    if (self->only_checks && !is_obstacle)
        return;
    self->result->is_aborted |= event.ends_all;
    if (is_outcome || event.failure)
        tasks_await_turn(self->tasks);
    self->result->counts[event.kind]++;
    self->options->on_event(self->options->context, &event);
}

bool
restore_check(struct restore *self, struct knarr_result *result)
{
    const bool is_done = result->outcome == KNARR_DONE;
    const bool ends_all = strcmp(result->cause, cause_name(CAUSE_TIMEOUT)) == 0 ||
        strcmp(result->cause, cause_name(CAUSE_NETWORK)) == 0;

    self->may_pass |= result->outcome == KNARR_RETRY;
    if (!is_done)
        restore_emit(self,
            (struct restore_event){ RESTORE_ERROR, .failure = result, .ends_all = ends_all });
    knarr_result_clear(result);
    return is_done;
}

struct relay {
    const struct restore_options *options;
    const struct earlier_listing *listing;
};

static bool
relay_entry(void *relay, const struct earlier_entry *found)
{
    const struct earlier_listing *listing = ((struct relay *) relay)->listing;

    return listing->on_entry(listing->context, found);
}

static void
relay_backup(void *relay, const struct earlier_backup *backup)
{
    const struct restore_options *options = ((struct relay *) relay)->options;

    options->on_backup(options->context, backup);
}

bool
restore_list_earlier(struct restore *self, struct earlier_listing *listing)
{
    struct earlier_listing relayed = { listing->time, listing->path, listing->scope, relay_entry,
        relay_backup, &(struct relay){ self->options, listing }, .rows = listing->rows };
    struct knarr_result result;

    earlier_list(self->rollback.reader, &relayed, &result);
    listing->is_uncertain = relayed.is_uncertain;
    if (self->tasks)
        tasks_run(self->tasks);
    return restore_check(self, &result);
}

bool
restore_describe(struct restore *self, const char *path, struct described *found)
{
    char uri[URI_BYTES_MAX + 1];
    struct knarr_result result;
    const enum knarr_outcome outcome = knarr_describe(self->options->writer,
        path_to_uri_or_path(path, uri), described_take, found, &result);

    if (outcome == KNARR_RETRY)
        restore_check(self, &result);
    knarr_result_clear(&result);
    return outcome == KNARR_DONE;
}

struct primary_listing {
    struct restore *restore;
    target_visit *visit;
};

static bool
visit_entry(void *listing, const struct knarr_entry *entry)
{
    const struct primary_listing *self = listing;
    const struct restore_options *options = self->restore->options;
    char path[PATH_BYTES_MAX + 1];
    struct report ignored;

    if (options->find_path(entry->uri, path, &ignored) == DONE &&
        restore_is_within(path, options->path) && !restore_skips(self->restore, path))
        self->visit(self->restore,
            &(struct target_entry){ path, entry->is_directory ? 0 : entry->size,
                .is_directory = entry->is_directory });
    return !self->restore->result->is_aborted;
}

/* The path may be a file or gone, and a watcher may be removing directories right now. */
static void
list_below(struct restore *self, const char *uri, target_visit *visit)
{
    struct knarr_result result;

    knarr_list(self->options->writer, uri, 0, true, visit_entry,
        &(struct primary_listing){ self, visit }, &result);
    if (self->tasks)
        tasks_run(self->tasks);
    if (strcmp(result.cause, cause_name(CAUSE_NOT_FOUND)) == 0 ||
        strcmp(result.cause, cause_name(CAUSE_NOT_A_DIRECTORY)) == 0)
        knarr_result_clear(&result);
    else
        restore_check(self, &result);
}

void
restore_list_primary(struct restore *self, target_visit *visit)
{
    const char *path = self->options->path;

    if (self->result->is_aborted)
        return;
    list_below(self, self->options->uri, visit);
    if (!strchr(path + 1, '/')) /* the listing of an account leaves out its buckets */
        list_below(self, "s3://", visit);
}

/* ---- the backups' paths ---------------------------------------------------------------------- */

constexpr size_t KEPT_BYTES_MAX = 32 << 20; /* a larger tree is listed again for each pass */

struct keeping {
    struct kept_tree *tree;
    bool (*visit)(void *context, const struct earlier_entry *);
    void *context;
};

static bool
keep_entry(void *keeping, const struct earlier_entry *found)
{
    const struct keeping *self = keeping;
    struct kept_tree *tree = self->tree;

    tree->bytes += sizeof *found + 2 * strlen(found->path) + strlen(found->entry.attributes) +
        found->row.length;
    if (tree->bytes <= KEPT_BYTES_MAX)
        bytes_add(&tree->entries,
            (struct view){ (const char *) &(void *){ earlier_copy(found) }, sizeof(void *) });
    return self->visit(self->context, found);
}

static size_t
kept_entries(const struct kept_tree *tree, struct earlier_entry ***entries)
{
    *entries = (struct earlier_entry **) tree->entries.at;
    return tree->entries.length / sizeof(void *);
}

void
restore_forget_tree(struct restore *self)
{
    struct earlier_entry **entries;

    for (size_t i = kept_entries(&self->tree, &entries); i > 0; i--)
        free(entries[i - 1]);
    bytes_free(&self->tree.entries);
}

static bool
visit_kept(struct restore *self, const struct keeping *visitor)
{
    struct earlier_entry **entries;
    const size_t count = kept_entries(&self->tree, &entries);

    for (size_t i = 0; i < count && visitor->visit(visitor->context, entries[i]); i++)
        ;
    if (self->tasks)
        tasks_run(self->tasks);
    return true;
}

/* Only an answer that is certain cannot improve. */
bool
restore_list_backups(struct restore *self, enum history_scope scope,
    bool (*visit)(void *context, const struct earlier_entry *), void *context)
{
    struct keeping keeping = { &self->tree, visit, context };
    const bool keeps = scope == SCOPE_TREE && self->tree.bytes == 0;
    struct earlier_listing listing = { self->rollback.time, self->options->path, scope,
        keeps ? keep_entry : visit, .context = keeps ? &keeping : context };

    if (!self->asks_backups || self->result->is_aborted)
        return false;
    if (scope == SCOPE_TREE && self->tree.is_complete)
        return visit_kept(self, &keeping);
    const bool is_listed = restore_list_earlier(self, &listing);

    if (keeps)
        self->tree.is_complete =
            is_listed && !listing.is_uncertain && self->tree.bytes <= KEPT_BYTES_MAX;
    if (keeps && !self->tree.is_complete)
        restore_forget_tree(self);
    return !is_listed || !listing.is_uncertain;
}
