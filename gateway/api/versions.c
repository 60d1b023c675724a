/*
 * versions - /api/v1/fs/versions, deleted, deletion, version and restore: the versions that the
 * backups keep (client/backups/earlier.h). Also fs/watched, because only the command restores there.
 *
 * A version is named by its time in nanoseconds: as a text, because JavaScript would round a number.
 */

#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "client/backups/rollback.h"
#include "client/batch.h"
#include "client/change.h"
#include "client/folder.h"
#include "gateway/api/api.h"
#include "gateway/core/context.h"
#include "gateway/http/stream.h"
#include "gateway/request/answer.h"
#include "gateway/server/presence.h"
#include "gateway/server/sessions.h"
#include "gateway/users/access.h"
#include "gateway/wire/text.h"

#include <inttypes.h>
#include <string.h>

enum { VERSIONS_MAX = 100, NAMES_MAX = 10000 };

struct past {
    struct request *request;
    const char *uri;
    char path[PATH_BYTES_MAX + 1];
    struct earlier_listing listing;
    struct knarr_result result;
    json_t *list, *problems;
    struct rollback rollback;
    struct batch *batch;         /* for the small files of a directory */
    uint64_t restored;           /* files of a directory */
    struct knarr_result failure; /* of one of them */
    bool has_versions;           /* a backup that keeps some has answered, or a promoted primary */
    bool is_answered;
};

/* Read the parameter `uri`.  False: the error is answered. */
static bool
past_init(struct past *self, struct request *request)
{
    const struct identity *who = &request->identity;
    struct report report;

    *self = (struct past){ .request = request,
        .listing = { .time.at_ns = clock_wall_ns(), .path = self->path, .context = self } };
    if (!request_text(request, "uri", &self->uri))
        return false;
    if (uri_to_path(view_of(self->uri), view_of(who->account), view_of(who->user), self->path,
            &report) == DONE)
        return true;
    answer_error(request, report.cause, NULL, "%s", report.text);
    return false;
}

static void
note_backup(void *context, const struct earlier_backup *backup)
{
    struct past *self = context;

    self->has_versions |= backup->keep_days > 0;
    if (*backup->failure)
        json_object_set_new(self->problems, backup->name, text_json(backup->failure));
}

static void
answer_list(struct request *request, enum history_rows rows,
    bool (*add)(void *, const struct earlier_entry *), size_t limit)
{
    struct past self;

    if (!past_init(&self, request))
        return;
    self.list = json_array();
    self.problems = json_object();
    self.listing.scope = rows == ROWS_ALL ? SCOPE_PATH : SCOPE_CHILDREN;
    self.listing.rows = rows;
    self.listing.on_entry = add;
    self.listing.on_backup = note_backup;
    (rows == ROWS_ALL ? earlier_list : earlier_list_deleted)(request->knarr, &self.listing,
        &self.result);
    if (!self.is_answered)
        answer_outcome(request, &self.result, self.uri,
            json_pack("{s:O, s:b, s:O, s:b}", "entries", self.list, "has_more",
                json_array_size(self.list) == limit, "unseen", self.problems, "has_versions",
                self.has_versions));
    knarr_result_clear(&self.result);
    json_decref(self.list);
    json_decref(self.problems);
}

static bool
add_version(void *context, const struct earlier_entry *found)
{
    struct past *self = context;

    json_array_append_new(self->list,
        json_pack("{s:o, s:b, s:I, s:o}", "since_ns", json_sprintf("%" PRIu64, found->since_ns),
            "removed", !found->exists || found->entry.is_directory, "size",
            (json_int_t) found->entry.size, "backups", text_json(found->backups)));
    return json_array_size(self->list) < VERSIONS_MAX;
}

void
fs_versions(struct request *request)
{
    answer_list(request, ROWS_ALL, add_version, VERSIONS_MAX);
}

static bool
add_deleted(void *context, const struct earlier_entry *found)
{
    struct past *self = context;
    const char *uri = found->entry.uri;

    if (access_shows(self->request, uri))
        self->is_answered |= !answer_add_item(self->request, self->list,
            json_pack("{s:o, s:b}", "uri", text_json(uri), "isDir", found->entry.is_directory));
    return !self->is_answered && json_array_size(self->list) < NAMES_MAX;
}

void
fs_deleted(struct request *request)
{
    answer_list(request, ROWS_LAST, add_deleted, NAMES_MAX);
}

void
fs_watched(struct request *request)
{
    struct folders folders = { NULL, 0 };
    struct past self;

    if (!past_init(&self, request))
        return;
    self.list = json_array();
    folders_ask(request->knarr, self.uri, FOLDER_LIST, &folders, &self.result);
    for (size_t i = 0; i < folders.count; i++) {
        char *uri = request_canonical(request, folders.at[i].uri);

        if (access_shows(request, uri))
            json_array_append_new(self.list, text_json(uri));
        free(uri);
    }
    folders_fini(&folders);
    answer_outcome(request, &self.result, self.uri, self.list);
}

/* ---- a deleted directory ------------------------------------------------------------------- */

/* Return the command that puts the directory back into its watched folder, or null. */
static json_t *
command_json(const struct past *self)
{
    const struct identity *who = &self->request->identity;
    struct folders folders = { NULL, 0 };
    char top[PATH_BYTES_MAX + 1];
    struct knarr_result result;
    json_t *json = json_null();

    folders_ask(self->request->knarr, self->uri, FOLDER_LIST, &folders, &result);
    if (folders.count == 1 && who->role >= ROLE_ADMIN && /* a user is told no local paths */
        uri_to_path(view_of(folders.at->uri), view_of(who->account), view_of(who->user), top,
            &(struct report){ CAUSE_NONE, "" }) == DONE) {
        char *local = folder_local_path(folders.at, top, self->path);
        char *plain = memory_print(CMD "knarr restore %s" CMD_END, shell_word(local).text);
        char *command = remedy_adapt(plain, REMEDY_ONE_LINE);

        json = text_json(command);
        free(command);
        free(plain);
        free(local);
    }
    knarr_result_clear(&result);
    folders_fini(&folders);
    return json;
}

void
fs_deletion(struct request *request)
{
    struct past self;
    struct earlier_deletion deletion;

    if (!past_init(&self, request))
        return;
    deletion = earlier_before_deletion(request->knarr, self.listing.time, self.path, &self.result);
    answer_outcome(request, &self.result, self.uri,
        json_pack("{s:o, s:I, s:o}", "since_ns", json_sprintf("%" PRIu64, deletion.at_ns),
            "left_out", (json_int_t) deletion.left_out, "command", command_json(&self)));
}

/* ---- one version --------------------------------------------------------------------------- */

/* Read the parameters `uri` and `since_ns`. False: the error is answered. */
static bool
version_init(struct past *self, struct request *request)
{
    const char *since;

    if (!past_init(self, request) || !request_text(request, "since_ns", &since))
        return false;
    if (since[strspn(since, "0123456789")] || strtoll(since, NULL, 10) == 0) {
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "since_ns must come from fs/versions");
        return false;
    }
    self->listing.time.at_ns = (uint64_t) strtoll(since, NULL, 10);
    return true;
}

/* Let `on_entry` answer with the version; or answer with the failure. `reader` may be NULL. */
static void
answer_version(struct past *self, struct knarr *reader,
    bool (*on_entry)(void *, const struct earlier_entry *))
{
    self->listing.on_entry = on_entry;
    if (!reader || earlier_list(reader, &self->listing, &self->result) != KNARR_DONE)
        answer_outcome(self->request, &self->result, self->uri, json_null());
    else if (!self->is_answered)
        answer_error(self->request, CAUSE_NOT_FOUND, NULL, "%.400s was not a file at that time",
            self->uri);
}

struct download {
    char *path;
    struct bytes row;
    uint64_t offset, size;
    struct bytes piece; /* borrows the buffer of the stream */
};

static bool
take_piece(void *download, const void *bytes, size_t length, uint64_t size)
{
    struct bytes *piece = &((struct download *) download)->piece;

    (void) size;
    if (length > piece->capacity - piece->length)
        return false;
    memcpy(piece->at + piece->length, bytes, length);
    piece->length += length;
    return true;
}

static ssize_t
download_more(struct request *request, void *download, char *into, size_t capacity)
{
    struct download *self = download;
    const struct earlier_entry version = { .path = self->path, .row = bytes_view(&self->row) };
    struct knarr_result result;

    if (self->offset >= self->size)
        return 0;
    self->piece = (struct bytes){ .at = into, .capacity = capacity };
    if (earlier_get(request->knarr, &version, NULL, EARLIER_STREAM, self->offset, capacity,
            take_piece, self, &result) != KNARR_DONE) {
        answer_failure(request, &result, NULL);
        return -1;
    }
    knarr_result_clear(&result);
    self->offset += self->piece.length;
    return (ssize_t) self->piece.length;
}

static void
download_free(void *download)
{
    struct download *self = download;

    free(self->path);
    bytes_free(&self->row);
    free(self);
}

static bool
download_version(void *context, const struct earlier_entry *found)
{
    struct past *self = context;
    struct download *download;

    if (!found->exists || found->entry.is_directory)
        return true;
    self->is_answered = true;
    download = memory_new(sizeof *download);
    download->path = view_dup(view_of(found->path));
    download->size = found->entry.size;
    bytes_add(&download->row, found->row);
    answer_attachment(self->request, strrchr(found->path, '/') + 1);
    answer_stream(self->request, 200, "application/octet-stream",
        &(struct stream){ download_more, download_free, download, .size = download->size });
    return true;
}

void
fs_version(struct request *request)
{
    struct past self;

    if (version_init(&self, request))
        answer_version(&self, request->knarr, download_version);
}

/* ---- restore ----------------------------------------------------------------------------- */

/* The first failure stays in `failure`. */
static void
note_restored(struct past *self, struct knarr_result *take_result, bool is_new_file)
{
    self->restored += is_new_file && take_result->outcome == KNARR_DONE;
    if (take_result->outcome != KNARR_DONE && self->failure.outcome == KNARR_DONE)
        self->failure = *take_result;
    else
        knarr_result_clear(take_result);
}

static void
on_restored(void *context, struct batch_answer *answer)
{
    struct past *self = context;

    batch_repeat_if_busy(self->rollback.writer, false, answer);
    note_restored(self, &answer->result, true);
}

static bool
add_content(void *content, const void *bytes, size_t length, uint64_t)
{
    bytes_add(content, (struct view){ bytes, length });
    return true;
}

/* Add a small missing file to the batch. False: it must go alone, which also explains any error. */
static bool
restore_later(struct past *self, const struct earlier_entry *found)
{
    const struct knarr_entry *file = &found->entry;
    const struct message request = write_message(0, file->uri, file->size,
        &(struct knarr_write_options){ .how = KNARR_CREATE,
            .attributes = file->attributes,
            .mode = file->mode,
            .mtime_ns = file->mtime_ns > 0 ? file->mtime_ns : 1 });
    struct knarr_result result = { .outcome = KNARR_DONE };
    struct bytes content = {};
    struct body body;
    const bool is_read = file->size <= BATCH_FILE_BYTES &&
        presence_of(self->rollback.writer, file->uri, &result) == IS_ABSENT &&
        (file->size == 0 ||
            earlier_get(self->rollback.reader, found, self->rollback.time.backup, EARLIER_STREAM, 0,
                file->size, add_content, &content, &result) == KNARR_DONE) &&
        content.length == file->size;

    knarr_result_clear(&result);
    if (is_read) {
        body_take(&body, &content);
        batch_add(self->batch, &request, &body, on_restored, self);
    }
    bytes_free(&content);
    return is_read;
}

/* Bring a path of a directory back, unless it exists. */
static bool
restore_missing(void *context, const struct earlier_entry *found)
{
    struct past *self = context;
    struct knarr_result result;

    if (!found->exists || !*found->entry.uri || !access_shows(self->request, found->entry.uri))
        return true;
    if (found->entry.is_directory) {
        rollback_directory(&self->rollback, found, &result);
        note_restored(self, &result, false);
    } else if (!restore_later(self, found)) {
        const enum rollback_action action = rollback_file(&self->rollback, found, &result);

        note_restored(self, &result, action == ROLLBACK_CREATE);
    }
    return true;
}

/* Restore the missing files of a directory, and answer. */
static void
restore_directory(struct past *self, const struct earlier_entry *directory)
{
    struct earlier_listing tree = { self->listing.time, self->path, SCOPE_TREE, restore_missing,
        .context = self };
    struct knarr_result listed, ignored;

    self->rollback.overwrites = false;
    self->batch = gateway_batch_new(self->request->gateway, self->rollback.writer);
    restore_missing(self, directory);
    earlier_list(self->rollback.reader, &tree, &listed);
    batch_run(self->batch);
    batch_free(&self->batch);
    rollback_finish(&self->rollback, &ignored);
    answer_outcome(self->request, listed.outcome == KNARR_DONE ? &self->failure : &listed,
        self->uri,
        json_pack("{s:o, s:I, s:b}", "uri", text_json(self->uri), "files",
            (json_int_t) self->restored, "is_uncertain", tree.is_uncertain));
    knarr_result_clear(&self->failure);
    knarr_result_clear(&listed);
    knarr_result_clear(&ignored);
}

/* Restore the version, and answer. The page sets no file aside: its user could not reach that file. */
static bool
restore_version(void *context, const struct earlier_entry *found)
{
    struct past *self = context;
    struct knarr_result result, ignored;
    enum rollback_action action;

    if (!found->exists)
        return true;
    self->is_answered = true;
    rollback_parents(&self->rollback, found->path);
    if (found->entry.is_directory) {
        restore_directory(self, found);
        return true;
    }
    action = rollback_file(&self->rollback, found, &result);
    rollback_finish(&self->rollback, &ignored);
    knarr_result_clear(&ignored);
    if (action == ROLLBACK_KEEP_DIRECTORY)
        answer_error(self->request, CAUSE_CONFLICT, NULL, "%.400s is a folder now", self->uri);
    else if (action == ROLLBACK_KEEP_ONLY_COPY)
        answer_error(self->request, CAUSE_CONFLICT, NULL,
            "No backup has the present version, which would be lost. "
            "Wait for the backups, or rename the file first");
    else
        answer_outcome(self->request, &result, self->uri,
            json_pack("{s:o}", "uri", text_json(self->uri)));
    knarr_result_clear(&result);
    return true;
}

void
fs_restore(struct request *request)
{
    const struct identity *who = &request->identity;
    struct past self;
    struct knarr *reader;

    if (!version_init(&self, request))
        return;
    reader = session_take_for(request->gateway->sessions, who, &self.result);
    self.rollback = (struct rollback){ reader, request->knarr, self.listing.time, clock_wall_ns(),
        .overwrites = true };
    answer_version(&self, reader, restore_version);
    session_return(request->gateway->sessions, &reader, who->account, who->user);
}
