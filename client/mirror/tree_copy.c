#include "client/mirror/tree_copy.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/outcome.h"
#include "base/system/nofollow.h"
#include "client/batch.h"
#include "client/change.h"
#include "client/mirror/copy_metadata.h"
#include "client/mirror/local_source.h"
#include "client/mirror/local_target.h"
#include "client/pages.h"
#include "client/put.h"
#include "client/tree/symlink.h"
#include "client/tree/writer.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { POLL_MS = 200 };

struct small_download {
    struct target_file file;
    bool is_stored;
};

/* The small files that a download has collected, and its directories. */
struct downloads {
    struct knarr_file reads[BATCH_REQUESTS];
    struct small_download files[BATCH_REQUESTS];
    size_t count, bytes;
    struct tasks *tasks;
    struct directories directories;
};

struct tree_copy;

/* The steps that differ between upload and download. */
struct direction {
    /* Creates a missing directory, or prepares an existing one.  An error sets `is_failed`. */
    void (*enter)(struct tree_copy *, struct copy_item *, const char *path, const char *uri);
    void (*copy)(struct tree_copy *, struct copy_item *, const char *path, const char *uri);
    void (*run_batch)(struct tree_copy *);
    /* Sets the mode, and the time of a directory. */
    void (*finish)(struct tree_copy *, struct copy_item *, const char *path, const char *uri);
};

struct tree_copy {
    struct copy_plan *plan;
    const struct direction *direction;
    const struct knarr_write_options *write_options;
    const struct knarr_read_options *read_options;
    struct batch *batch;                                    /* of an upload */
    struct tasks *tasks;                                    /* for its large files; or NULL */
    struct downloads *downloads;                            /* of a download */
    enum { TIMES_UNKNOWN, TIMES_STORED, TIMES_LOST } times; /* of directories, on the server */
};

static void
count_file(struct tree_copy *self, bool is_copied)
{
    self->plan->copied += is_copied;
    frontend_count(self->plan->frontend, 1, 0);
}

/* ---- to the server ----------------------------------------------------------------------- */

/* A change in the batch. */
struct upload {
    struct tree_copy *copy;
    struct copy_item *item;
    char hash[SOURCE_HASH_BYTES]; /* that the receipt of an append must have; otherwise "" */
};

static void
add_change(struct upload upload, const struct message *request, struct body *take_body,
    batch_ended *ended)
{
    batch_add(upload.copy->batch, request, take_body, ended, memory_copy(&upload, sizeof upload));
}

static bool
may_pass(const struct knarr_result *result)
{
    return result->outcome == KNARR_RETRY && result->seq == 0;
}

/*
 * Take the context of an answer. If the change has failed for a reason that may pass, send it again
 * alone, unless it has content. False: the server is gone, which has been reported.
 */
static bool
take_upload(struct upload *upload, void *take_context, struct batch_answer *answer)
{
    *upload = *(struct upload *) take_context;
    free(take_context);
    if (upload->copy->plan->is_aborted) {
        knarr_result_clear(&answer->result);
        return false;
    }
    if (may_pass(&answer->result) && answer->request->tag != WRITE) {
        knarr_result_clear(&answer->result);
        pages_change(upload->copy->plan->knarr, answer->request, upload->copy->write_options->wait,
            &answer->result);
    }
    return true;
}

/* Return true if the server has refused a repetition, although the file still has its stamp. */
static bool
is_altered(struct tree_copy *self, const struct copy_item *item, const struct knarr_result *result)
{
    struct copy_item now = { .path = item->path };

    return item->terms.repeats && result->outcome == KNARR_REFUSED &&
        strcmp(result->cause, "conflict") == 0 && copy_stat_local(self->plan, &now) &&
        now.stamp == item->stamp;
}

static void
end_put(struct tree_copy *self, const struct copy_item *item, const char *uri, uint64_t stamp,
    struct knarr_result *result)
{
    if (is_altered(self, item, result)) {
        copy_fail_as_altered(self->plan, item);
        knarr_result_clear(result);
        return;
    }
    hash_cache_add(&self->plan->hashes, stamp, result->hash);
    self->plan->frontend->on_receipt(self->plan->frontend->context, uri, result);
    self->plan->copied += copy_check_result(self->plan, result);
}

static void
put_link_alone(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    struct knarr_write_options write_options = *self->write_options;
    struct knarr_result result = { .outcome = KNARR_DONE };
    char target[PATH_MAX];
    const ssize_t length = copy_prepare_link(self->plan, item, target, &write_options);

    if (length < 0)
        local_refuse(&result, path, "read", errno);
    else
        knarr_write(self->plan->knarr, uri, target, (size_t) length, &write_options, &result);
    frontend_count(self->plan->frontend, 1, 0);
    end_put(self, item, uri, 0, &result);
}

/* Upload a file. A task reports in its turn, when the plan's own connection is free. */
static void
put_file_through(struct tree_copy *self, struct knarr *knarr, struct copy_item *item,
    const char *path, const char *uri)
{
    struct knarr_write_options write_options = *self->write_options;
    struct knarr_result result;
    struct local_source source;

    if (!source_open_in_tree(&source, copy_tree_file(self->plan, path))) {
        copy_report_errno(self->plan, path, "read");
        count_file(self, false);
        return;
    }
    copy_prepare_file(self->plan, item, &source, &write_options);
    source.frontend = self->plan->frontend;
    source.is_cancelled = self->plan->is_cancelled;
    source.terms = item->terms;
    (item->has_grown ? source_put_grown : source_put)(&source, knarr, uri, &write_options, &result);
    source_close(&source);
    frontend_count(self->plan->frontend, 1, 0); /* our turn may come only at the batch's end */
    tasks_await_turn(self->tasks);
    if (self->plan->is_aborted && result.outcome != KNARR_DONE)
        knarr_result_clear(&result);
    else
        end_put(self, item, uri, source.stamp, &result);
}

static void
put_alone(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    if (item->is_link)
        put_link_alone(self, item, path, uri);
    else
        put_file_through(self, self->plan->knarr, item, path, uri);
}

static void
put_in_task(void *take_upload, struct knarr *knarr, struct knarr *)
{
    AUTO_FREE struct upload *upload = take_upload;
    const struct copy_plan *plan = upload->copy->plan;
    AUTO_FREE char *path = copy_path(plan, upload->item);
    AUTO_FREE char *uri = copy_uri(plan, upload->item);

    if (!plan->is_aborted)
        put_file_through(upload->copy, knarr, upload->item, path, uri);
}

/* Let a large file travel beside others, so that their stages share the server's syncs. */
static void
add_large_file(struct tree_copy *self, struct copy_item *item, const char *uri)
{
    const struct upload upload = { self, item, "" };

    if (!self->tasks) {
        self->tasks = tasks_new(self->plan->knarr, nullptr);
        tasks_set_flight(self->tasks, put_bytes_at_once(self->plan->knarr));
    }
    tasks_add(self->tasks, uri, item->size, put_in_task, memory_copy(&upload, sizeof upload));
}

static void
on_written(void *context, struct batch_answer *answer)
{
    struct knarr_result *result = &answer->result;
    struct upload upload;
    char *path;

    if (!take_upload(&upload, context, answer))
        return;
    if (*upload.hash ? result->seq > 0 && strcmp(result->hash, upload.hash) == 0
                     : !may_pass(result)) {
        frontend_count(upload.copy->plan->frontend, 1, upload.item->size);
        end_put(upload.copy, upload.item, answer->uri, upload.item->stamp, result);
        return;
    }
    knarr_result_clear(result);
    upload.item->has_grown = false;
    path = copy_path(upload.copy->plan, upload.item);
    put_alone(upload.copy, upload.item, path, answer->uri);
    free(path);
}

/* Add a file to the batch.  False: it is too large, or cannot be read. */
static bool
add_file(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    struct knarr_write_options write_options = *self->write_options;
    struct upload upload = { self, item, "" };
    struct local_source source;
    struct put_hints hints = { 0, 0 };
    struct message request;
    struct body body;
    bool appends;
    size_t length;
    void *bytes;

    if (item->size > BATCH_FILE_BYTES ||
        !source_open_in_tree(&source, copy_tree_file(self->plan, path)))
        return false;
    source.frontend = self->plan->frontend;
    item->terms.repeats &= item->stamp == source.stamp;
    item->stamp = source.stamp;
    copy_prepare_file(self->plan, item, &source, &write_options);
    appends =
        item->has_grown && source_skip_stored(&source, self->plan->knarr, uri, &write_options);
    bytes = source_read_small(&source, &length);
    if (appends)
        source_print_hash(&source, upload.hash);
    else if (bytes)
        hints = put_offer_file(self->plan->knarr, source.fd, length);
    source_close(&source);
    if (!bytes)
        return false;
    request = write_message(0, uri, length, &write_options);
    request.write.handover = hints.handover;
    request.write.holes = hints.holes;
    request.write.is_served = item->terms.is_served;
    request.write.repeats = item->terms.repeats;
    body_wrap(&body, bytes, length);
    add_change(upload, &request, &body, on_written);
    return true;
}

/* Add a link to the batch.  False: it cannot be read. */
static bool
add_link(struct tree_copy *self, struct copy_item *item, const char *uri)
{
    struct knarr_write_options write_options = *self->write_options;
    char target[PATH_MAX];
    const ssize_t length = copy_prepare_link(self->plan, item, target, &write_options);
    struct message request;
    struct body body;

    if (length < 0)
        return false;
    item->stamp = 0; /* the cache of hashes is for files */
    request = write_message(0, uri, (uint64_t) length, &write_options);
    body_copy(&body, (struct view){ target, (size_t) length });
    add_change((struct upload){ self, item, "" }, &request, &body, on_written);
    return true;
}

static void
put_entry(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    if (item->size > BATCH_FILE_BYTES && self->plan->items.count > 1)
        add_large_file(self, item, uri);
    else if (!(item->is_link ? add_link(self, item, uri) : add_file(self, item, path, uri)))
        put_alone(self, item, path, uri);
}

static void
on_changed(void *context, struct batch_answer *answer)
{
    struct upload upload;

    if (take_upload(&upload, context, answer))
        copy_check_result(upload.copy->plan, &answer->result);
}

/* A directory exists also after a missed quorum. */
static void
on_made(void *context, struct batch_answer *answer)
{
    struct knarr_result *result = &answer->result;
    struct upload upload;

    if (!take_upload(&upload, context, answer))
        return;
    if (strcmp(result->cause, "already_exists") == 0 && !upload.item->is_blocked)
        result->outcome = KNARR_DONE; /* another client was faster */
    upload.item->is_failed = !copy_check_result(upload.copy->plan, result) && result->seq == 0;
}

static void
put_directory(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    const struct upload upload = { self, item, "" };
    struct knarr_write_options write_options = *self->write_options;
    struct message request;

    (void) path;
    if (!item->needs_copy)
        return;
    if (item->replaces_link) {
        request = remove_message(uri, false, &write_options);
        add_change(upload, &request, NULL, on_changed);
        batch_run(self->batch);
    }
    write_options.mode = item->mode;
    write_options.attributes = item->attributes;
    request = mkdir_message(uri, &write_options);
    add_change(upload, &request, NULL, on_made);
}

/*
 * Set the mode on the server, and the time of a directory.  A bucket stores no times of
 * directories, which the first directory shows.
 */
static void
put_attributes(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    struct knarr_write_options write_options = *self->write_options;
    struct message request;

    (void) path;
    if (!item->has_other_mode && self->times == TIMES_LOST)
        return;
    write_options.mtime_ns = item->is_directory ? item->mtime_ns : 0;
    write_options.attributes = item->attributes;
    request = chmod_message(uri, item->mode, &write_options);
    add_change((struct upload){ self, item, "" }, &request, NULL, on_changed);
    if (item->has_other_mode || self->times != TIMES_UNKNOWN)
        return;
    batch_run(self->batch);
    if (!self->plan->has_failed)
        self->times = copy_has_time(self->plan, item) ? TIMES_STORED : TIMES_LOST;
    else
        self->times = TIMES_STORED; /* this very change may have failed */
}

static void
put_batch(struct tree_copy *self)
{
    if (self->plan->is_aborted)
        batch_cancel(self->batch);
    batch_run(self->batch);
    if (self->tasks)
        tasks_run(self->tasks);
    tasks_free(&self->tasks);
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

static const struct direction to_server = { put_directory, put_entry, put_batch, put_attributes };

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
get_alone(struct tree_copy *self, struct target_file file)
{
    struct knarr_result result;

    if (refuses_alias(self, file.is_new, file.target.path, file.uri))
        return;
    file.is_new = false;
    file.tasks = nullptr;
    file.read = nullptr;
    target_copy(self->plan->knarr, &file, &result);
    count_file(self, copy_check_result(self->plan, &result));
}

/* After a failure, get_alone() tries again, and names the reason. */
static void
get_in_task(void *download, struct knarr *reader, struct knarr *)
{
    struct small_download *self = download;
    struct knarr_result result;

    self->is_stored = target_copy(reader, &self->file, &result) == KNARR_DONE;
    knarr_result_clear(&result);
}

static void
get_batch(struct tree_copy *self)
{
    struct downloads *batch = self->downloads;
    const struct knarr_read_options options = target_verified_options(self->read_options);

    if (!self->plan->is_aborted && !self->plan->frontend->past)
        batch_read_files(self->plan->knarr, batch->reads, batch->count, &options);
    for (size_t i = 0; i < batch->count && !self->plan->is_aborted; i++)
        tasks_add(batch->tasks, batch->reads[i].uri, batch->reads[i].length, get_in_task,
            &batch->files[i]);
    tasks_run(batch->tasks);
    for (size_t i = 0; i < batch->count; i++) {
        struct knarr_file *read = &batch->reads[i];

        if (batch->files[i].is_stored)
            count_file(self, true);
        else if (!self->plan->is_aborted)
            get_alone(self, batch->files[i].file);
        knarr_result_clear(&read->result);
        free(read->bytes);
        free((char *) read->uri);
        free((char *) batch->files[i].file.target.path);
    }
    batch->count = batch->bytes = 0;
}

/* A file of an earlier time takes several requests, which depend on each other, so its task reads it. */
static void
get_entry(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    struct downloads *batch = self->downloads;
    const size_t size = (size_t) item->size;
    struct target_file file = { uri, item->mode, item->mtime_ns, item->access, item->is_link,
        item->is_new, copy_tree_file(self->plan, path), self->read_options,
        .frontend = self->plan->frontend };

    if (item->size > BATCH_FILE_BYTES) {
        get_alone(self, file);
        return;
    }
    if (batch->count == BATCH_REQUESTS || batch->bytes + size > BATCH_BYTES)
        get_batch(self);
    file.uri = view_dup(view_of(uri));
    file.target = copy_tree_file(self->plan, view_dup(view_of(path)));
    file.tasks = batch->tasks;
    file.read = file.frontend->past ? nullptr : &batch->reads[batch->count];
    batch->files[batch->count] = (struct small_download){ .file = file };
    batch->reads[batch->count++] =
        (struct knarr_file){ file.uri, file.read ? memory_new(size + 1) : nullptr, .length = size };
    batch->bytes += size;
}

/* Make the entry a real directory.  No later rename can replace a directory with a link. */
static bool
make_directory(struct tree_copy *self, const struct copy_item *item, struct tree_file file)
{
    struct new_directory wanted = { file, .mode = item->mode, .access = item->access };
    struct stat found;
    int fd;

    if (item->replaces_link && nofollow_stat(file.top_fd, file.below, &found) &&
        S_ISLNK(found.st_mode))
        local_remove(file);
    fd = directory_make(&self->downloads->directories, &wanted);
    if (!*item->path)
        self->plan->top_fd = fd;
    else if (fd >= 0)
        close(fd);
    return fd >= 0;
}

/* The user has chosen the top, so it need not have the stored owner, as long as nobody has planted it. */
static bool
is_exposed(const struct copy_item *item, struct tree_file file, bool has_failed_chmod)
{
    const struct stored_access unstated = access_parse(NULL);

    return access_is_exposed(file, item->mode, &item->access, has_failed_chmod) &&
        (!item->keeps_attributes || access_is_exposed(file, item->mode, &unstated, false));
}

/*
 * Create or prepare a local directory.  Until the end, the owner may write.  Other users never get
 * more than the final mode allows.
 */
static void
get_directory(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    const struct tree_file file = copy_tree_file(self->plan, path);
    const mode_t mode = item->mode | S_IRWXU;
    bool has_mode = true;

    item->is_failed = refuses_alias(self, item->is_new, path, uri);
    if (item->is_failed)
        return;
    if (item->needs_copy && !make_directory(self, item, file)) {
        copy_report_errno(self->plan, path, "made");
        item->is_failed = true;
        return;
    }
    if (item->needs_copy) {
        item->has_other_mode = true;
    } else if (!item->keeps_attributes &&
        (item->has_other_mode || (item->has_other_time && mode != item->mode))) {
        has_mode = access_set_existing(file, mode, &item->access);
        item->has_other_mode |= has_mode;
    }
    item->is_exposed = is_exposed(item, file, !has_mode);
}

/* Set the local mode, except for the rights that we need until the end. */
static void
get_attributes(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    const struct tree_file file = copy_tree_file(self->plan, path);
    const mode_t needed = item->is_directory ? S_IRWXU : S_IRUSR;
    const bool has_new_mode =
        item->has_other_mode && access_set_existing(file, item->mode | needed, &item->access);

    (void) uri;
    if (item->has_other_mode && !has_new_mode)
        copy_report_errno(self->plan, path, "given its mode");
    directory_finish_later(&self->downloads->directories, file.below,
        item->is_directory ? item->mtime_ns : 0, has_new_mode ? needed & ~item->mode : 0);
}

static void
report_mode(void *context, const char *below, int error)
{
    struct copy_plan *plan = context;
    AUTO_FREE char *path = copy_path(plan, &(struct copy_item){ .path = (char *) below });

    errno = error;
    copy_report_errno(plan, path, "given its mode");
}

/* Close an item to all but us, because its directory no longer protects it. */
static void
close_item(struct copy_item *item, const char *path)
{
    if (item->is_link)
        return;
    item->mode &= S_IRWXU;
    item->access.owner = ACCESS_NOBODY;
    item->has_other_mode |= item->is_directory;
    access_note_withheld(path);
}

static const struct direction from_server = { get_directory, get_entry, get_batch, get_attributes };

/* ---- both directions --------------------------------------------------------------------- */

static void
begin_item(struct tree_copy *self, struct copy_item *item, const char *path, const char *uri)
{
    if (self->plan->items.at[item->parent].is_exposed)
        close_item(item, path);
    if (self->plan->items.at[item->parent].is_failed)
        item->is_failed = true; /* the directory's error is enough */
    else if (item->is_directory)
        self->direction->enter(self, item, path, uri);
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

        if (self->batch) /* the changes of a directory and of its entries keep their order */
            batch_settle(self->batch, uri);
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
    visit(self, false, begin_item);
    self->direction->run_batch(self);
    visit(self, true, finish_item);
    self->direction->run_batch(self);
}

void
tree_send(struct copy_plan *plan, const struct knarr_write_options *write_options)
{
    struct batch *batch = batch_new(plan->knarr, write_options->wait);

    copy_items(
        &(struct tree_copy){ plan, &to_server, .write_options = write_options, .batch = batch });
    batch_free(&batch);
}

void
tree_fetch(struct copy_plan *plan, const struct knarr_read_options *read_options)
{
    AUTO_FREE struct downloads *batch = memory_new(sizeof *batch);

    batch->directories.tasks = batch->tasks = tasks_new(plan->knarr, NULL);
    copy_items(&(
        struct tree_copy){ plan, &from_server, .read_options = read_options, .downloads = batch });
    errno = directories_finish(&batch->directories, plan->top_fd, report_mode, plan);
    if (errno)
        copy_report_errno(plan, plan->directory, "written");
    tasks_free(&batch->tasks);
}
