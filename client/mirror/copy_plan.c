#include "client/mirror/copy_plan.h"

#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/path.h"
#include "base/names/patterns.h"
#include "base/names/uri.h"
#include "base/placeholder.h"
#include "base/system/nofollow.h"
#include "client/batch.h"
#include "client/mirror/copy_metadata.h"
#include "client/mirror/local_target.h"
#include "client/mirror/overwrite.h"
#include "client/mirror/own_places.h"
#include "client/result.h"
#include "client/tree/local.h"
#include "client/tree/symlink.h"
#include "transport/folder.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

static char *
join(const char *base, const char *below)
{
    const size_t length = strlen(base);
    const bool needs_slash = length > 0 && *below && base[length - 1] != '/';

    return memory_print("%s%s%s", base, needs_slash ? "/" : "", below);
}

char *
copy_path(const struct copy_plan *self, const struct copy_item *item)
{
    return join(self->directory, item->path);
}

struct tree_file
copy_tree_file(const struct copy_plan *self, const char *path)
{
    const char *below = path + strlen(self->directory);

    return (struct tree_file){ self->top_fd, below + (*below == '/'), path };
}

char *
copy_uri(const struct copy_plan *self, const struct copy_item *item)
{
    char *below = uri_escape(view_of(item->path), ESCAPE_TO_WRITE);
    char *uri = join(self->uri, below);

    free(below);
    return uri;
}

void
copy_fail(struct copy_plan *self, const char *format, ...)
{
    char sentence[FRONTEND_SENTENCE_BYTES];
    va_list values;

    va_start(values, format);
    remedy_vformat(sentence, sizeof sentence, format, values);
    va_end(values);
    self->has_failed = true;
    if (self->keeps_errors)
        report_set(&self->error, REFUSED, CAUSE_NONE, "%s", sentence);
    else
        self->frontend->on_error(self->frontend->context, sentence);
}

void
copy_keep_refusal(struct copy_plan *self, const struct knarr_result *result)
{
    char sentence[FRONTEND_SENTENCE_BYTES];
    enum cause cause = CAUSE_NONE;

    cause_find(result->cause, &cause);
    result_describe(result, sentence, sizeof sentence);
    report_set(&self->error, REFUSED, cause, "%s", sentence);
}

/*
 * Report a failure, and end the plan if a ping shows that the server is gone.  A network error alone
 * may concern only a single file, such as a redirected file on a dead backup.
 */
bool
copy_check_result(struct copy_plan *self, struct knarr_result *result)
{
    const bool is_done = result->outcome == KNARR_DONE;
    struct knarr_result ping;

    if (!is_done) {
        self->has_failed = true;
        if (self->keeps_errors)
            copy_keep_refusal(self, result);
        else
            self->frontend->on_refusal(self->frontend->context, result);
        if (strcmp(result->cause, "network") == 0 && knarr_ping(self->knarr, &ping) != KNARR_DONE)
            self->is_aborted = true;
    }
    knarr_result_clear(result);
    return is_done;
}

void
copy_report_errno(struct copy_plan *self, const char *path, const char *act)
{
    const char *reason = errno == ELOOP ? LOCAL_LINK_IN_THE_WAY : strerror(errno);

    copy_fail(self, "%s cannot be %s: %s", path, act, reason);
}

static void
skip(struct copy_plan *self, char *take_name, const char *reason)
{
    self->skipped++;
    copy_fail(self, "%s is skipped: %s", take_name, reason);
    free(take_name);
}

/* ---- the entries of a directory -------------------------------------------------------------- */

static void
items_add(struct copy_items *self, struct copy_item item)
{
    if (self->count == self->capacity) {
        self->capacity = self->capacity ? 2 * self->capacity : 64;
        self->at = memory_resize(self->at, self->capacity * sizeof *self->at);
    }
    self->at[self->count++] = item;
}

void
copy_item_fini(struct copy_item *item)
{
    free(item->hash);
    free(item->attributes);
    item->hash = item->attributes = NULL;
}

static void
items_fini(struct copy_items *self)
{
    for (size_t i = 0; i < self->count; i++) {
        free(self->at[i].path);
        copy_item_fini(&self->at[i]);
    }
    free(self->at);
}

static int
by_path(const void *a, const void *b)
{
    return strcmp(((const struct copy_item *) a)->path, ((const struct copy_item *) b)->path);
}

static const struct copy_item *
items_find(const struct copy_items *self, const struct copy_item *item)
{
    return self->count ? bsearch(item, self->at, self->count, sizeof *item, by_path) : NULL;
}

static struct copy_item
item_of_stat(const struct stat *found)
{
    return (struct copy_item){ .size = (uint64_t) found->st_size,
        .mtime_ns = local_mtime_ns(found),
        .stamp = local_stamp(found),
        .mode = found->st_mode & 0777,
        .local = { found->st_mode, found->st_uid, found->st_gid },
        .is_directory = S_ISDIR(found->st_mode),
        .is_link = S_ISLNK(found->st_mode),
        .is_special =
            !S_ISDIR(found->st_mode) && !S_ISREG(found->st_mode) && !S_ISLNK(found->st_mode) };
}

static struct copy_item
item_of_local(const struct copy_plan *self, char *path, const struct stat *found)
{
    struct copy_item item = item_of_stat(found);

    item.path = path;
    item.is_secret = self->is_upload && own_secrets_have(&self->secrets, self->top_fd, path, found);
    return item;
}

static bool
is_excluded(const struct copy_plan *self, const struct copy_item *item)
{
    return patterns_match(self->excludes, item->path, item->is_directory) ||
        local_is_temporary(local_name(item->path)) ||
        (self->is_left_out && self->is_left_out(self->context, item->path));
}

static bool
take_entry(void *context, const struct knarr_entry *entry)
{
    struct copy_item *item = context;

    item->size = entry->size;
    item->mtime_ns = entry->mtime_ns;
    item->mode = entry->mode & 0777;
    item->is_directory = entry->is_directory;
    item->is_placeholder = entry->is_placeholder;
    return false;
}

/* Fill in the item from the server. */
static enum knarr_outcome
stat_remote(struct copy_plan *self, struct copy_item *item, struct knarr_result *result)
{
    const struct past_reader *past = self->frontend->past;
    char *uri = copy_uri(self, item);

    (past ? past->stat : knarr_stat)(self->knarr, uri, take_entry, item, result);
    free(uri);
    return result->outcome;
}

/* Look only at the names that take part, because even a stat() of a dead mount fails or hangs. */
static void
add_local(struct copy_plan *self, DIR *stream, const struct dirent *entry, char *take_path,
    const struct copy_items *only, struct copy_items *into)
{
    struct copy_item item = { .path = take_path, .is_directory = entry->d_type == DT_DIR };
    struct stat found;

    if (only ? !items_find(only, &item) : is_excluded(self, &item)) {
        free(take_path);
        return;
    }
    if (fstatat(dirfd(stream), entry->d_name, &found, AT_SYMLINK_NOFOLLOW) == 0)
        item = item_of_local(self, take_path, &found);
    else
        item = (struct copy_item){ .path = take_path, .is_special = true, .is_failed = true };
    items_add(into, item);
}

static bool
list_local(struct copy_plan *self, const struct copy_item *directory, const struct copy_items *only,
    struct copy_items *into)
{
    char *path = copy_path(self, directory);
    const int fd = nofollow_open(self->top_fd, directory->path, O_RDONLY | O_DIRECTORY);
    DIR *stream = fd >= 0 ? fdopendir(fd) : NULL;
    bool is_complete = false;

    while (stream) {
        const struct dirent *entry;

        errno = 0;
        entry = readdir(stream);
        is_complete = !entry && errno == 0;
        if (!entry)
            break;
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            add_local(self, stream, entry, join(directory->path, entry->d_name), only, into);
    }
    if (!is_complete && self->is_upload) /* in a target, the files are then copied again */
        copy_report_errno(self, path, "read");
    if (stream)
        closedir(stream);
    else if (fd >= 0)
        close(fd);
    free(path);
    return is_complete;
}

struct remote_list {
    struct copy_plan *plan;
    const struct copy_item *directory;
    struct copy_items *into;
};

/* Add an entry of the server's listing.  Skip a name that could lead outside the directory. */
static bool
add_remote(void *context, const struct knarr_entry *entry)
{
    const struct remote_list *list = context;
    char *name = uri_unescape(view_of(local_name(entry->uri)));
    struct copy_item item = { .path = NULL };

    if (!*name || strchr(name, '/') || strcmp(name, ".") == 0 || strcmp(name, "..") == 0) {
        skip(list->plan, memory_print("%s", entry->uri), "the name cannot be used here");
    } else {
        item.is_link = symlink_is_marked(entry);
        take_entry(&item, entry);
        if (!list->plan->is_upload)
            item.access = access_parse_below(entry->attributes, &list->directory->access);
        item.hash = memory_print("%s", entry->hash);
        if (list->plan->usual.are_known && metadata_has_lines(entry->attributes))
            item.attributes = memory_print("%s", entry->attributes);
        item.path = join(list->directory->path, name);
        items_add(list->into, item);
    }
    free(name);
    return !list->plan->is_aborted;
}

static bool
list_remote(struct copy_plan *self, const struct copy_item *directory, struct copy_items *into)
{
    char *uri = copy_uri(self, directory);
    struct remote_list list = { self, directory, into };
    struct knarr_result result;

    if (self->changes)
        batch_settle(self->changes, uri);
    if (self->frontend->past)
        self->frontend->past->list(self->knarr, uri, add_remote, &list, &result);
    else
        knarr_list_names(self->knarr, uri, "", 0, add_remote, &list, &result);
    free(uri);
    if (strcmp(result.cause, "not_found") == 0) /* removed in the meantime */
        result.outcome = KNARR_DONE;
    return copy_check_result(self, &result);
}

/* ---- the comparison -------------------------------------------------------------------------- */

/*
 * Return true if the target has the source's time, as exactly as its file system allows.  Linux
 * rounds down, so a later time in the target is another time.
 */
bool
copy_is_same_time(uint64_t source_ns, uint64_t target_ns)
{
    return !mtime_is_before(source_ns, target_ns) && mtime_is_near(target_ns, source_ns);
}

bool
copy_has_time(struct copy_plan *self, const struct copy_item *item)
{
    struct copy_item there = { .path = item->path };
    struct knarr_result result;

    stat_remote(self, &there, &result);
    knarr_result_clear(&result);
    return copy_is_same_time(item->mtime_ns, there.mtime_ns);
}

static bool
is_same_content(struct copy_plan *self, const struct copy_item *item, const struct copy_item *there)
{
    const struct copy_item *local = self->is_upload ? item : there,
                           *remote = self->is_upload ? there : item;
    char *path = copy_path(self, item);
    const struct tree_file file = copy_tree_file(self, path);
    const bool is_same = item->is_link ? symlink_has_hash(file, remote->hash)
        : self->reads_no_files
        ? hash_cache_has(&self->hashes, local->stamp, remote->hash)
        : hash_cache_check(&self->hashes, file, local->stamp, local->size, remote->hash);

    free(path);
    return is_same;
}

static enum entry_type
type_of(const struct copy_item *item)
{
    if (!item)
        return TYPE_NONE;
    if (item->is_directory)
        return TYPE_DIRECTORY;
    if (item->is_link)
        return TYPE_LINK;
    return item->is_special ? TYPE_SPECIAL : TYPE_FILE;
}

/* Compare the item with the target's entry, which may be NULL, and note the work in the item. */
static void
compare(struct copy_plan *self, struct copy_item *item, const struct copy_item *there)
{
    const struct copy_facts facts = {
        .source = type_of(item),
        .target = type_of(there),
        .has_same_size = there && item->size == there->size,
        .has_same_time = there && copy_is_same_time(item->mtime_ns, there->mtime_ns),
    };
    enum copy_action action = overwrite_for_copy(facts);
    const bool may_be_equal = facts.source == facts.target && facts.has_same_size &&
        (action == COPY_REPLACE_IF_DIFFERENT || (action == COPY_REPLACE && self->is_protected));
    const bool is_known = self->known_stamp != 0 && item->stamp == self->known_stamp;
    const bool is_equal = may_be_equal && (is_known || is_same_content(self, item, there));

    if (self->ignores_existing && there && !item->is_directory) {
        item->is_new = false;
        return;
    }
    if (action == COPY_REPLACE_IF_DIFFERENT)
        action = is_equal ? COPY_KEEP : COPY_REPLACE;
    item->destroys = action == COPY_BLOCKED || (action == COPY_REPLACE && !is_equal);
    item->needs_copy = action != COPY_KEEP;
    item->is_blocked = action == COPY_BLOCKED;
    item->has_other_time = !facts.has_same_time;
    item->is_new &= !there;
    item->is_placeholder = there && there->is_placeholder;
    item->has_grown = there && !item->is_blocked && !there->is_link && there->size < item->size;
    if (!self->is_upload)
        item->has_other_mode = action == COPY_KEEP && !item->is_link && item->mode != there->mode;
    else if (action == COPY_KEEP || item->is_directory)
        item->has_other_mode =
            copy_compare_metadata(self, item, action == COPY_KEEP ? there : NULL);
    item->replaces_link = facts.target == TYPE_LINK;
}

static void
refuse_special(struct copy_plan *self, const struct copy_item *item)
{
    skip(self, copy_path(self, item),
        item->is_failed ? "it is gone, or cannot be reached"
                        : "it is neither a file nor a directory nor a link");
}

/*
 * Compare an item with the target's entries, and add any work to the plan.  The plan then takes the
 * item's path.
 */
static void
plan_entry(struct copy_plan *self, struct copy_item *item, const struct copy_items *target)
{
    const struct copy_item *there = items_find(target, item);

    if (is_excluded(self, item) || own_places_leave_out(self, item))
        return;
    if (item->is_special) {
        refuse_special(self, item);
        return;
    }
    compare(self, item, there);
    if (!item->is_directory) {
        self->files++;
        self->files_there += !item->needs_copy;
        self->bytes_missing += item->needs_copy ? item->size : 0;
        frontend_count(self->frontend, 1, 0);
    }
    self->items.at[item->parent].has_other_time |= item->needs_copy;
    if (!item->is_directory && !item->needs_copy && !item->has_other_mode)
        return;
    copy_item_fini(item);
    items_add(&self->items, *item);
    item->path = NULL;
}

/* With `only`, a local listing leaves out all other names. */
static bool
list_sorted(struct copy_plan *self, bool is_local, const struct copy_item *directory,
    const struct copy_items *only, struct copy_items *into)
{
    const bool is_complete =
        is_local ? list_local(self, directory, only, into) : list_remote(self, directory, into);

    if (into->count > 0)
        qsort(into->at, into->count, sizeof *into->at, by_path);
    return is_complete;
}

static void
compare_directory(struct copy_plan *self, size_t index)
{
    const struct copy_item directory = self->items.at[index]; /* the array moves when it grows */
    struct copy_items source = { NULL, 0, 0 }, target = { NULL, 0, 0 };
    bool knows_target = true;

    if (list_sorted(self, self->is_upload, &directory, NULL, &source) && source.count > 0 &&
        !directory.needs_copy)
        knows_target = list_sorted(self, !self->is_upload, &directory, &source, &target);
    for (size_t i = 0; i < source.count; i++) {
        source.at[i].parent = index;
        source.at[i].is_new = knows_target;
        plan_entry(self, &source.at[i], &target);
    }
    items_fini(&source);
    items_fini(&target);
}

/*
 * Check both tops, and add the top as the first item.  An existing top may be the user's home
 * directory or a scope, so mode and time stay.
 */
static void
compare_tops(struct copy_plan *self)
{
    char nothing[] = "";
    struct copy_item local = { .path = NULL }, remote = { .path = nothing }, top;
    struct knarr_result result;
    struct stat found;
    const bool has_local = self->top_fd >= 0 && fstat(self->top_fd, &found) == 0;
    bool has_remote;

    if (has_local)
        local = item_of_stat(&found);
    else if (self->top_fd >= 0)
        copy_report_errno(self, self->directory, "read");
    has_remote = stat_remote(self, &remote, &result) == KNARR_DONE;
    if (self->is_upload && strcmp(result.cause, "not_found") == 0)
        result.outcome = KNARR_DONE;
    copy_check_result(self, &result);
    if (has_remote && !remote.is_directory)
        copy_fail(self, "%s is not a directory", self->uri);
    else if (self->is_upload && own_places_contain_target(self))
        copy_fail(self,
            "%s is inside one of knarr's own directories; use knarr cp or knarr restore",
            self->directory);
    self->is_aborted = self->has_failed;
    if (self->is_aborted)
        return;
    top = self->is_upload ? local : remote;
    top.path = memory_copy("", 0);
    if (!self->is_upload)
        top.access = target_ask_access(self->knarr, self->frontend, self->uri);
    top.keeps_attributes = has_local && has_remote;
    top.needs_copy = top.has_other_time = !top.keeps_attributes;
    if (self->is_upload && top.needs_copy)
        copy_compare_metadata(self, &top, NULL);
    items_add(&self->items, top);
}

/*
 * Open the local top, through links, because the user has typed this path.  The top of a download
 * may be missing.
 */
static void
open_top(struct copy_plan *self)
{
    self->top_fd = self->is_upload ? open(self->directory, O_PATH | O_DIRECTORY | O_CLOEXEC)
                                   : local_open_top(self->directory);
    if (self->top_fd >= 0)
        return;
    if (errno == ENOTDIR)
        copy_fail(self, "%s is not a directory", self->directory);
    else if (self->is_upload || errno != ENOENT)
        copy_report_errno(self, self->directory, self->is_upload ? "read" : "written");
}

void
copy_plan_make(struct copy_plan *self)
{
    hash_cache_init(&self->hashes, self->directory);
    if (self->is_upload)
        own_secrets_read(&self->secrets, self->frontend->conf_file);
    open_top(self);
    compare_tops(self);
    for (size_t i = 0; i < self->items.count && !self->is_aborted; i++)
        if (self->items.at[i].is_directory)
            compare_directory(self, i);
}

void
copy_plan_close_top(struct copy_plan *self)
{
    if (self->top_fd >= 0)
        close(self->top_fd);
    self->top_fd = -1;
}

void
copy_plan_fini(struct copy_plan *self)
{
    copy_plan_close_top(self);
    items_fini(&self->items);
    hash_cache_fini(&self->hashes);
    own_secrets_fini(&self->secrets);
}

/* ---- for a watcher --------------------------------------------------------------------------- */

static void
reset(struct copy_plan *self)
{
    items_fini(&self->items);
    self->items = (struct copy_items){ NULL, 0, 0 };
    self->bytes_missing = self->altered_stamp = 0;
    self->has_failed = false;
}

void
copy_plan_clear(struct copy_plan *self)
{
    reset(self);
    items_add(&self->items,
        (struct copy_item){ .path = memory_copy("", 0), .keeps_attributes = true });
}

void
copy_plan_tops(struct copy_plan *self)
{
    reset(self);
    compare_tops(self);
}

bool
copy_stat_local(struct copy_plan *self, struct copy_item *item)
{
    char *path = copy_path(self, item), *below = item->path;
    struct stat found;
    const bool exists = nofollow_stat(self->top_fd, below, &found);

    if (exists)
        *item = item_of_local(self, below, &found);
    else if (errno != ENOENT && errno != ENOTDIR)
        copy_report_errno(self, path, "read");
    free(path);
    return exists;
}

static bool
take_details(void *context, const struct knarr_entry *entry)
{
    struct copy_item *item = context;

    item->is_link = symlink_is_marked(entry);
    item->hash = memory_print("%s", entry->hash);
    if (metadata_has_lines(entry->attributes))
        item->attributes = memory_print("%s", entry->attributes);
    return take_entry(item, entry);
}

bool
copy_stat_row(struct copy_plan *self, struct copy_item *item)
{
    char *uri = copy_uri(self, item);
    struct knarr_result result;

    if (self->changes)
        batch_settle(self->changes, uri);
    knarr_describe(self->knarr, uri, take_details, item, &result);
    if (result.outcome == KNARR_REFUSED) /* also an impossible name, which an upload reports */
        result.outcome = KNARR_DONE;
    free(uri);
    return copy_check_result(self, &result) && item->hash;
}

bool
copy_stat_remote(struct copy_plan *self, struct copy_item *item)
{
    const bool exists = copy_stat_row(self, item);

    free(item->attributes);
    item->attributes = NULL;
    return exists;
}

bool
copy_ignores(struct copy_plan *self, const struct copy_item *item)
{
    return (item->is_special && !item->is_failed) || is_excluded(self, item) ||
        own_places_leave_out(self, item);
}

bool
copy_is_served(const struct copy_plan *self, const struct copy_item *item)
{
    return self->serves && !item->is_directory && item->size > PLACEHOLDER_ABOVE_BYTES &&
        !(self->is_busy && item->size <= self->free_bytes);
}

uint64_t
copy_space_for(const struct copy_plan *self, const struct copy_item *item)
{
    const bool may_have_holes = self->keeps_holes && item->size >= DISK_HOLE_BYTES;
    uint64_t holes;
    int fd;

    if (copy_is_served(self, item))
        return PLACEHOLDER_SPACE_BYTES;
    fd = may_have_holes ? nofollow_open_file(self->top_fd, item->path) : -1;
    if (fd < 0)
        return item->size;
    holes = disk_count_holes(fd);
    close(fd);
    return item->size - MIN(item->size, holes);
}

/* A placeholder takes no more than the file that it replaces, so a full primary can give up its copy. */
bool
copy_reserve_space(struct copy_plan *self, const struct copy_item *item)
{
    const bool takes_space =
        item->needs_copy && !item->is_directory && !(item->terms.is_served && !item->is_new);
    const uint64_t size = takes_space ? copy_space_for(self, item) : 0;

    if (size > self->free_bytes) {
        copy_fail(self,
            "%s/%s: the primary's disk has no space left, apart from a reserve of %d %%",
            self->directory, item->path, FOLDER_FREE_PERCENT);
        self->error.cause = CAUSE_NO_SPACE;
        return false;
    }
    self->free_bytes -= size;
    return true;
}

void
copy_plan_item(struct copy_plan *self, struct copy_item *item)
{
    struct copy_item there = { .path = item->path }, work;

    item->is_new = true;
    compare(self, item, !self->is_absent && copy_stat_row(self, &there) ? &there : NULL);
    copy_item_fini(&there);
    item->terms = (struct put_terms){ .is_served = copy_is_served(self, item),
        .repeats = self->resends && !item->needs_copy && item->stamp == self->known_stamp };
    item->needs_copy |= self->resends && !item->is_directory;
    item->has_grown &= !self->resends && !item->terms.is_served && !item->is_placeholder;
    if (item->is_blocked || (item->destroys && self->is_protected) || self->has_failed ||
        !copy_reserve_space(self, item)) {
        copy_item_fini(item);
        return;
    }
    work = *item;
    item->attributes = NULL;
    work.has_other_mode &= !item->is_directory && !item->needs_copy;
    work.path = memory_print("%s", item->path);
    work.has_other_time = false; /* would cost a change for each directory */
    self->bytes_missing += item->size;
    items_add(&self->items, work);
}

static void
list_difference(struct copy_plan *self, struct copy_item *item, const struct copy_item *there,
    copy_differs *differs, void *context)
{
    const bool is_unwanted = (item->is_special && !item->is_failed) || item->is_secret;

    if (is_excluded(self, item))
        return;
    if (item->is_secret)
        own_places_leave_out(self, item);
    item->is_new = true;
    if (!is_unwanted)
        compare(self, item, there);
    item->needs_copy |= copy_was_altered(self, item);
    if (there && (is_unwanted || (there->is_directory && item->is_blocked && !item->is_failed)))
        differs(context, there, true);
    else if (!is_unwanted &&
        (item->is_directory || item->needs_copy || item->has_other_mode || item->has_omissions ||
            item->is_placeholder != copy_is_served(self, item)))
        differs(context, item, false);
}

void
copy_list_differences(struct copy_plan *self, const struct copy_item *directory,
    copy_differs *differs, void *context)
{
    struct copy_items source = { NULL, 0, 0 }, target = { NULL, 0, 0 };
    const bool is_complete = list_sorted(self, true, directory, NULL, &source) &&
        list_sorted(self, false, directory, NULL, &target);

    self->reads_no_files = true;
    for (size_t i = 0; i < source.count && is_complete; i++)
        list_difference(self, &source.at[i], items_find(&target, &source.at[i]), differs, context);
    self->reads_no_files = false;
    for (size_t i = 0; i < target.count && is_complete; i++)
        if (!items_find(&source, &target.at[i]) || is_excluded(self, &target.at[i]))
            differs(context, &target.at[i], true);
    items_fini(&source);
    items_fini(&target);
}

static bool
visit_included(struct copy_plan *self, bool is_local, char *directory, copy_visit *each,
    void *context)
{
    struct copy_items items = { NULL, 0, 0 };
    const bool is_complete =
        list_sorted(self, is_local, &(struct copy_item){ .path = directory }, NULL, &items);

    for (size_t i = 0; i < items.count; i++)
        if (!is_excluded(self, &items.at[i]))
            each(context, &items.at[i]);
    items_fini(&items);
    return is_complete;
}

bool
copy_list_local(struct copy_plan *self, char *directory, copy_visit *each, void *context)
{
    return visit_included(self, true, directory, each, context);
}

bool
copy_list_stored(struct copy_plan *self, char *directory, copy_visit *each, void *context)
{
    return visit_included(self, false, directory, each, context);
}
