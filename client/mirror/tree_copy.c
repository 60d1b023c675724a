#include "client/mirror/tree_copy.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/outcome.h"
#include "base/system/nofollow.h"
#include "client/mirror/local.h"
#include "client/mirror/local_source.h"
#include "client/mirror/local_target.h"
#include "client/mirror/symlink.h"
#include "client/pages.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { POLL_MS = 200 };

struct batch {
    struct knarr_file files[KNARR_BATCH_FILES];
    char *uris[KNARR_BATCH_FILES], *paths[KNARR_BATCH_FILES];
    uint64_t stamps[KNARR_BATCH_FILES]; /* of an upload */
    bool is_new[KNARR_BATCH_FILES];     /* of a download */
    size_t count;
};

struct tree_copy;

/* The steps that differ between upload and download. */
struct direction {
    /* Creates a missing directory, or prepares an existing directory.  False: a reported error. */
    bool (*enter)(struct tree_copy *, struct copy_item *, const char *path, const char *uri);
    void (*copy)(struct tree_copy *, struct copy_item *, const char *path, const char *uri);
    void (*copy_batch)(struct tree_copy *);
    /* Sets the mode, and the time of a directory. */
    void (*finish)(struct tree_copy *, const struct copy_item *, const char *path, const char *uri);
};

struct tree_copy {
    struct copy_plan *plan;
    const struct direction *direction;
    const struct knarr_write_options *write_options;
    const struct knarr_read_options *read_options;
    struct batch *batch;
    enum { TIMES_UNKNOWN, TIMES_STORED, TIMES_LOST } times; /* of directories, on the server */
};

static void
count_file(struct tree_copy *self, bool is_copied)
{
    self->plan->copied += is_copied;
    frontend_count(self->plan->frontend, 1, 0);
}

/* ---- batches ----------------------------------------------------------------------------- */

static void
batch_run(struct tree_copy *self)
{
    struct batch *batch = self->batch;

    if (!self->plan->is_aborted)
        self->direction->copy_batch(self);
    for (size_t i = 0; i < batch->count; i++) {
        knarr_result_clear(&batch->files[i].result);
        free(batch->files[i].bytes);
        free(batch->uris[i]);
        free(batch->paths[i]);
    }
    batch->count = 0;
}

/* Add a file, and run the batch when full.  The batch takes `file.bytes`. */
static void
batch_add(struct tree_copy *self, const struct copy_item *item, const char *path,
    struct knarr_file file)
{
    struct batch *batch = self->batch;

    file.uri = batch->uris[batch->count] = memory_copy(file.uri, strlen(file.uri));
    batch->paths[batch->count] = memory_copy(path, strlen(path));
    batch->stamps[batch->count] = item->stamp;
    batch->is_new[batch->count] = item->is_new;
    batch->files[batch->count++] = file;
    if (batch->count == KNARR_BATCH_FILES)
        batch_run(self);
}

/* ---- to the server ----------------------------------------------------------------------- */

static void
end_put(struct tree_copy *self, const char *uri, uint64_t stamp, struct knarr_result *result)
{
    hash_cache_add(&self->plan->hashes, stamp, result->hash);
    self->plan->frontend->on_receipt(self->plan->frontend->context, uri, result);
    count_file(self, copy_check_result(self->plan, result));
}

static void
put_alone(struct tree_copy *self, const char *path, const char *uri, bool has_grown)
{
    struct knarr_write_options write_options = *self->write_options;
    struct knarr_result result;
    struct local_source source;

    if (!source_open_in_tree(&source, copy_tree_file(self->plan, path))) {
        copy_report_errno(self->plan, path, "read");
        count_file(self, false);
        return;
    }
    write_options.mode = source.mode;
    write_options.mtime_ns = source.mtime_ns;
    source.frontend = self->plan->frontend;
    source.is_cancelled = self->plan->is_cancelled;
    (has_grown ? source_put_grown : source_put)(&source, self->plan->knarr, uri, &write_options,
        &result);
    source_close(&source);
    end_put(self, uri, source.stamp, &result);
}

static void
put_batch(struct tree_copy *self)
{
    struct batch *batch = self->batch;

    knarr_write_batch(self->plan->knarr, batch->files, batch->count, self->write_options);
    for (size_t i = 0; i < batch->count && !self->plan->is_aborted; i++) {
        struct knarr_file *file = &batch->files[i];

        if (file->result.outcome == KNARR_RETRY && file->result.seq == 0) {
            put_alone(self, batch->paths[i], file->uri, false);
            continue;
        }
        frontend_count(self->plan->frontend, 0, file->length);
        end_put(self, file->uri, batch->stamps[i], &file->result);
    }
}

/* Read a whole file for a batch.  False: the file is too large for a batch, or cannot be read. */
static bool
read_small(struct tree_copy *self, struct copy_item *item, const char *path,
    struct knarr_file *file)
{
    struct local_source source;

    if (!source_open_in_tree(&source, copy_tree_file(self->plan, path)))
        return false;
    source.frontend = self->plan->frontend;
    item->stamp = source.stamp;
    file->mode = source.mode;
    file->mtime_ns = source.mtime_ns;
    file->bytes = source_read_small(&source, &file->length);
    source_close(&source);
    return file->bytes;
}

static void
put_link(struct tree_copy *self, const struct copy_item *item, const char *path, const char *uri)
{
    struct knarr_result result;

    symlink_put(self->plan->knarr, copy_tree_file(self->plan, path), uri, self->write_options,
        &result);
    frontend_count(self->plan->frontend, 0, item->size);
    end_put(self, uri, 0, &result);
}

static void
put_file(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    struct knarr_file file = { .uri = uri };

    if (item->is_link)
        put_link(self, item, path, uri);
    else if (item->size <= KNARR_BATCH_FILE_BYTES && read_small(self, item, path, &file))
        batch_add(self, item, path, file);
    else
        put_alone(self, path, uri, item->has_grown);
}

/*
 * Create a missing directory on the server.  Return true if the directory exists then, also after a
 * missed quorum.
 */
static bool
put_directory(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    struct knarr_write_options write_options = *self->write_options;
    struct knarr_result result;
    bool exists;

    (void) path;
    if (!item->needs_copy)
        return true;
    if (item->replaces_link) {
        knarr_remove(self->plan->knarr, uri, false, &write_options, &result);
        copy_check_result(self->plan, &result);
    }
    write_options.mode = item->mode;
    knarr_mkdir(self->plan->knarr, uri, &write_options, &result);
    if (strcmp(result.cause, "already_exists") == 0 && !item->is_blocked)
        result.outcome = KNARR_DONE; /* another client was faster */
    exists = result.seq > 0;
    return copy_check_result(self->plan, &result) || exists;
}

/*
 * Set the mode on the server, and the time of a directory.  A bucket stores no times of
 * directories, which the first directory shows.
 */
static void
put_attributes(struct tree_copy *self, const struct copy_item *item, const char *path,
    const char *uri)
{
    struct knarr_write_options write_options = *self->write_options;
    struct knarr_result result;

    (void) path;
    if (item->mode == 0 || (!item->has_other_mode && self->times == TIMES_LOST))
        return;
    write_options.mtime_ns = item->is_directory ? item->mtime_ns : 0;
    knarr_chmod(self->plan->knarr, uri, item->mode, &write_options, &result);
    if (copy_check_result(self->plan, &result) && item->is_directory &&
        self->times == TIMES_UNKNOWN)
        self->times = copy_has_time(self->plan, item) ? TIMES_STORED : TIMES_LOST;
}

static bool
take_quorum(void *context, const struct knarr_explained *explained)
{
    struct knarr_write_options *write_options = context;

    if (write_options->acks == KNARR_ACKS_CONFIGURED)
        write_options->acks = explained->required > 0 ? explained->required : KNARR_ACKS_NONE;
    if (write_options->timeout_ms == 0)
        write_options->timeout_ms = explained->timeout_ms;
    return true;
}

static bool
skip_explained_backup(void *context, const struct knarr_explained_backup *explained)
{
    (void) context;
    (void) explained;
    return true;
}

/*
 * Wait until enough backups have the tree.  The server can only wait for all backups, so poll the
 * count. A disk that travels is not excused here, because that would lower the number.
 */
static void
await_quorum(struct copy_plan *plan, const struct knarr_write_options *write_options,
    struct knarr_result *result)
{
    const struct message poll = { .tag = WAIT_SYNC,
        .wait_sync = { .uri = view_of(plan->uri), .timeout_ms = POLL_MS } };
    const uint64_t began_ms = clock_ms();

    for (;;) {
        const uint64_t asked_ms = clock_ms();

        pages_ask(plan->knarr, &poll, result);
        if (strcmp(result->cause, cause_name(CAUSE_QUORUM)) != 0)
            return;
        if (result->acked >= write_options->acks) {
            result->outcome = KNARR_DONE;
            return;
        }
        /* After an early answer, a backup can never store a file. */
        if (clock_ms() - asked_ms < POLL_MS / 2 ||
            (write_options->timeout_ms > 0 && clock_ms() - began_ms >= write_options->timeout_ms))
            return;
        knarr_result_clear(result);
    }
}

void
tree_await_backups(struct copy_plan *plan, const struct knarr_write_options *given)
{
    struct knarr_write_options write_options = *given;
    struct knarr_result result;

    if (write_options.wait)
        knarr_sync_wait(plan->knarr, 0, plan->uri, NULL, write_options.timeout_ms, &result);
    else
        knarr_explain(plan->knarr, plan->uri, UINT64_MAX, take_quorum, skip_explained_backup,
            &write_options, &result);
    if (!write_options.wait && result.outcome == KNARR_DONE &&
        write_options.acks != KNARR_ACKS_NONE)
        await_quorum(plan, &write_options, &result);
    copy_check_result(plan, &result);
}

static const struct direction upload = { put_directory, put_file, put_batch, put_attributes };

/* ---- from the server --------------------------------------------------------------------- */

/*
 * Report an error and return true if the path exists, although the listing lacked the name.  The
 * disk then confuses two names, as exFAT does with "a" and "A".
 */
static bool
refuses_alias(struct tree_copy *self, bool is_new, const char *path, const char *uri)
{
    const struct tree_file file = copy_tree_file(self->plan, path);

    if (!is_new || !nofollow_stat(file.top_fd, file.below, &(struct stat){ 0 }))
        return false;
    copy_fail(self->plan, LOCAL_ALIAS, uri, path);
    return true;
}

static void
get_alone(struct tree_copy *self, const struct knarr_entry *entry, const char *path)
{
    struct knarr_result result;

    target_copy(self->plan->knarr, entry, copy_tree_file(self->plan, path), self->read_options,
        self->plan->frontend, &result);
    count_file(self, copy_check_result(self->plan, &result));
}

static void
get_batch(struct tree_copy *self)
{
    struct batch *batch = self->batch;
    const struct knarr_read_options read_options = target_verified_options(self->read_options);
    struct tree_file targets[KNARR_BATCH_FILES];
    bool is_stored[KNARR_BATCH_FILES];

    for (size_t i = 0; i < batch->count; i++)
        targets[i] = copy_tree_file(self->plan, batch->paths[i]);
    knarr_read_batch(self->plan->knarr, batch->files, batch->count, &read_options);
    target_store_batch(batch->files, targets, batch->is_new, batch->count, is_stored);
    for (size_t i = 0; i < batch->count; i++) {
        const struct knarr_file *file = &batch->files[i];
        const struct knarr_entry entry = { .uri = file->uri,
            .mode = file->mode,
            .mtime_ns = file->mtime_ns };

        if (is_stored[i]) {
            frontend_count(self->plan->frontend, 0, file->length);
            count_file(self, true);
        } else if (!self->plan->is_aborted &&
            !refuses_alias(self, batch->is_new[i], batch->paths[i], file->uri)) {
            get_alone(self, &entry, batch->paths[i]);
        }
    }
}

static void
get_link(struct tree_copy *self, const struct copy_item *item, const char *path, const char *uri)
{
    const struct knarr_entry entry = { .uri = uri, .mtime_ns = item->mtime_ns };
    struct knarr_result result;

    if (refuses_alias(self, item->is_new, path, uri))
        return;
    symlink_get(self->plan->knarr, NULL, &entry, copy_tree_file(self->plan, path),
        self->plan->frontend, &result);
    frontend_count(self->plan->frontend, 0, item->size);
    count_file(self, copy_check_result(self->plan, &result));
}

static void
get_file(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    if (item->is_link)
        get_link(self, item, path, uri);
    else if (item->size <= KNARR_BATCH_FILE_BYTES && !self->plan->frontend->past)
        batch_add(self, item, path,
            (struct knarr_file){ .uri = uri,
                .bytes = memory_new((size_t) item->size + 1),
                .length = (size_t) item->size,
                .mode = item->mode,
                .mtime_ns = item->mtime_ns });
    else if (!refuses_alias(self, item->is_new, path, uri))
        get_alone(self,
            &(struct knarr_entry){ .uri = uri, .mode = item->mode, .mtime_ns = item->mtime_ns },
            path);
}

/* Create the missing top, and open it for all that follows. */
static bool
make_top(struct copy_plan *plan, mode_t mode)
{
    char *above = memory_print("%s", plan->directory), *name = memory_print("%s", plan->directory);
    const int parent = local_open_top(dirname(above));

    if (parent >= 0) {
        plan->top_fd = local_make_directory(parent, basename(name), mode);
        close(parent);
    }
    free(above);
    free(name);
    return plan->top_fd >= 0;
}

/* Make the entry a real directory.  No later rename can replace a directory with a link. */
static bool
make_directory(const struct copy_item *item, struct tree_file file, mode_t mode)
{
    const int parent = local_open_parent(file);
    const char *name = local_name(file.below);
    int fd;

    if (parent < 0)
        return false;
    if (item->replaces_link && readlinkat(parent, name, &(char){ 0 }, 1) > 0)
        unlinkat(parent, name, 0);
    fd = local_make_directory(parent, name, mode);
    close(parent);
    return fd >= 0 && close(fd) == 0;
}

/*
 * Create or prepare a local directory.  Until the end, the owner may write.  Other users never get
 * more than the final mode allows.
 */
static bool
get_directory(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    const struct tree_file file = copy_tree_file(self->plan, path);
    const mode_t mode = item->mode | S_IRWXU;

    if (refuses_alias(self, item->is_new, path, uri))
        return false;
    if (item->needs_copy &&
        !(*item->path ? make_directory(item, file, mode) : make_top(self->plan, mode))) {
        copy_report_errno(self->plan, path, "made");
        return false;
    }
    if (item->needs_copy)
        item->has_other_mode = true; /* because of the umask */
    else if (!item->keeps_attributes &&
        (item->has_other_mode || (item->has_other_time && mode != item->mode)))
        item->has_other_mode |= local_set_mode(file, mode);
    return true;
}

/*
 * Set the local mode, and the time of a directory.  A foreign directory refuses the time, which is
 * no error.
 */
static void
get_attributes(struct tree_copy *self, const struct copy_item *item, const char *path,
    const char *uri)
{
    const struct tree_file file = copy_tree_file(self->plan, path);

    (void) uri;
    if (item->is_directory)
        local_set_mtime(file, item->mtime_ns);
    if (item->has_other_mode && !local_set_mode(file, item->mode))
        copy_report_errno(self->plan, path, "given its mode");
}

static const struct direction download = { get_directory, get_file, get_batch, get_attributes };

/* ---- both directions --------------------------------------------------------------------- */

static void
begin_item(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    if (self->plan->items.at[item->parent].is_failed)
        item->is_failed = true; /* the directory's error is enough */
    else if (item->is_directory)
        item->is_failed = !self->direction->enter(self, item, path, uri);
    else if (item->needs_copy)
        self->direction->copy(self, item, path, uri);
}

static void
finish_item(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    const bool differs = item->has_other_mode || (item->is_directory && item->has_other_time);

    if (!item->is_failed && !item->keeps_attributes && differs)
        self->direction->finish(self, item, path, uri);
    frontend_count(self->plan->frontend, 0, 0);
}

static void
visit(struct tree_copy *self, bool is_backward,
    void (*step)(struct tree_copy *, struct copy_item *, const char *path, const char *uri))
{
    const struct copy_items *items = &self->plan->items;

    for (size_t i = 0; i < items->count && !self->plan->is_aborted; i++) {
        struct copy_item *item = &items->at[is_backward ? items->count - 1 - i : i];
        char *path = copy_path(self->plan, item), *uri = copy_uri(self->plan, item);

        step(self, item, path, uri);
        free(path);
        free(uri);
    }
}

/*
 * Copy all items, and then set modes and times.  The second pass goes backward, because the mode of
 * a directory may close the way to its entries.
 */
static void
copy_items(struct tree_copy *self)
{
    self->batch = memory_new(sizeof *self->batch);
    visit(self, false, begin_item);
    batch_run(self);
    visit(self, true, finish_item);
    free(self->batch);
}

void
tree_send(struct copy_plan *plan, const struct knarr_write_options *write_options)
{
    copy_items(&(struct tree_copy){ plan, &upload, .write_options = write_options });
}

void
tree_fetch(struct copy_plan *plan, const struct knarr_read_options *read_options)
{
    copy_items(&(struct tree_copy){ plan, &download, .read_options = read_options });
}
