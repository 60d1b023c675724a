/*
 * versions - /api/v1/fs/versions, deleted, deletion, version and restore: the versions that the
 * backups keep (client/backups/earlier.h). Also fs/watched, because only the command restores there.
 *
 * A version is named by its time in nanoseconds: as a text, because JavaScript would round a number.
 */

#include "base/clock.h"
#include "base/memory.h"
#include "client/backups/rollback.h"
#include "client/batch.h"
#include "client/change.h"
#include "client/folder.h"
#include "gateway/api/api.h"
#include "gateway/api/inquiry.h"
#include "gateway/core/context.h"
#include "gateway/files/version.h"
#include "gateway/request/answer.h"
#include "gateway/server/presence.h"
#include "gateway/server/sessions.h"
#include "gateway/users/access.h"
#include "gateway/wire/name_match.h"
#include "gateway/wire/text.h"

#include <string.h>

enum { VERSIONS_MAX = 100, NAMES_MAX = 10000 };

struct past {
    struct inquiry inquiry;
    const char *pattern; /* for the names of deleted files */
    struct earlier_listing listing;
    struct knarr_result result;
    json_t *list;
    struct rollback rollback;
    struct batch *batch;         /* for the small files of a directory */
    uint64_t restored;           /* files of a directory */
    struct knarr_result failure; /* of one of them */
    bool is_answered;
};

/* Read the parameter `uri`.  False: the error is answered. */
static bool
past_init(struct past *self, struct request *request)
{
    *self = (struct past){ .listing = { .path = self->inquiry.path, .context = self } };
    if (!inquiry_init(&self->inquiry, request))
        return false;
    self->listing.time.at_ns = self->inquiry.now_ns;
    return true;
}

static void
past_fini(struct past *self)
{
    inquiry_fini(&self->inquiry);
}

static void
answer_list(struct past *self,
    enum knarr_outcome (*list)(struct knarr *, struct earlier_listing *, struct knarr_result *),
    size_t limit)
{
    self->list = json_array();
    self->listing.on_backup = inquiry_note_backup;
    list(self->inquiry.request->knarr, &self->listing, &self->result);
    if (!self->is_answered)
        answer_outcome(self->inquiry.request, &self->result, self->inquiry.uri,
            json_pack("{s:O, s:b, s:O, s:b}", "entries", self->list, "has_more",
                json_array_size(self->list) == limit, "unseen", self->inquiry.unseen,
                "has_versions", self->inquiry.keep_days > 0));
    knarr_result_clear(&self->result);
    json_decref(self->list);
}

static bool
add_version(void *context, const struct earlier_entry *found)
{
    struct past *self = context;

    json_array_append_new(self->list,
        json_pack("{s:o, s:b, s:I, s:o}", "since_ns", inquiry_time(found->since_ns), "removed",
            !found->exists || found->entry.is_directory, "size", (json_int_t) found->entry.size,
            "backups", text_json(found->backups)));
    return json_array_size(self->list) < VERSIONS_MAX;
}

void
fs_versions(struct request *request)
{
    [[gnu::cleanup(past_fini)]] struct past self;

    if (!past_init(&self, request))
        return;
    self.listing.rows = ROWS_ALL;
    self.listing.on_entry = add_version;
    answer_list(&self, earlier_list, VERSIONS_MAX);
}

static bool
is_wanted(const struct past *self, const struct earlier_entry *found)
{
    return inquiry_shows(&self->inquiry, found->entry.uri) &&
        name_matches(self->pattern, strrchr(found->path, '/') + 1);
}

static bool
add_deleted(void *context, const struct earlier_entry *found)
{
    struct past *self = context;

    if (is_wanted(self, found))
        self->is_answered |= !answer_add_item(self->inquiry.request, self->list,
            json_pack("{s:o, s:b, s:I, s:o}", "uri", text_json(found->entry.uri), "isDir",
                found->entry.is_directory, "size", (json_int_t) found->entry.size, "since_ns",
                inquiry_time(found->since_ns)));
    return !self->is_answered && json_array_size(self->list) < NAMES_MAX;
}

/* For a whole tree, earlier_list_deleted() would hold all present names, so we look up each match. */
static bool
add_if_deleted(void *context, const struct earlier_entry *found)
{
    struct past *self = context;
    enum presence presence;

    if (!found->exists || !is_wanted(self, found))
        return true;
    presence = presence_of(self->inquiry.request->knarr, found->entry.uri, &self->failure);
    if (presence == IS_UNKNOWN) {
        answer_failure(self->inquiry.request, &self->failure, found->entry.uri);
        self->is_answered = true;
    }
    return presence == IS_ABSENT ? add_deleted(self, found) : !self->is_answered;
}

void
fs_deleted(struct request *request)
{
    [[gnu::cleanup(past_fini)]] struct past self;
    bool is_recursive = false;

    if (!past_init(&self, request))
        return;
    self.pattern = "";
    if (!request_flag(request, "recursive", &is_recursive) ||
        !request_option(request, "name", &self.pattern))
        return;
    if (strlen(self.pattern) > NAME_PATTERN_BYTES_MAX) {
        answer_error(request, CAUSE_INVALID_ARGUMENT, nullptr, "name may have at most %zu bytes",
            NAME_PATTERN_BYTES_MAX);
        return;
    }
    self.listing.scope = is_recursive ? SCOPE_TREE : SCOPE_CHILDREN;
    self.listing.rows = ROWS_ENDED;
    self.listing.on_entry = is_recursive ? add_if_deleted : add_deleted;
    answer_list(&self, is_recursive ? earlier_list : earlier_list_deleted, NAMES_MAX);
}

void
fs_watched(struct request *request)
{
    struct folders folders = { NULL, 0 };
    [[gnu::cleanup(past_fini)]] struct past self;

    if (!past_init(&self, request))
        return;
    self.list = json_array();
    folders_ask(request->knarr, self.inquiry.uri, FOLDER_LIST, &folders, &self.result);
    for (size_t i = 0; i < folders.count; i++) {
        char *uri = request_canonical(request, folders.at[i].uri);

        if (access_shows(request, uri))
            json_array_append_new(self.list, text_json(uri));
        free(uri);
    }
    folders_fini(&folders);
    answer_outcome(request, &self.result, self.inquiry.uri, self.list);
}

/* ---- a deleted directory ------------------------------------------------------------------- */

void
fs_deletion(struct request *request)
{
    [[gnu::cleanup(past_fini)]] struct past self;
    struct earlier_deletion deletion;

    if (!past_init(&self, request))
        return;
    deletion =
        earlier_before_deletion(request->knarr, self.listing.time, self.inquiry.path, &self.result);
    answer_outcome(request, &self.result, self.inquiry.uri,
        json_pack("{s:o, s:I, s:o}", "since_ns", inquiry_time(deletion.at_ns), "left_out",
            (json_int_t) deletion.left_out, "command", inquiry_command(&self.inquiry, "")));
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
        answer_outcome(self->inquiry.request, &self->result, self->inquiry.uri, json_null());
    else if (!self->is_answered)
        answer_error(self->inquiry.request, CAUSE_NOT_FOUND, NULL,
            "%.400s was not a file at that time", self->inquiry.uri);
}

static bool
download_version(void *context, const struct earlier_entry *found)
{
    struct past *self = context;

    if (!found->exists || found->entry.is_directory)
        return true;
    self->is_answered = true;
    answer_version_of_file(self->inquiry.request, found, self->listing.time.at_ns);
    return true;
}

void
fs_version(struct request *request)
{
    [[gnu::cleanup(past_fini)]] struct past self;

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

    if (!found->exists || !*found->entry.uri ||
        !access_shows(self->inquiry.request, found->entry.uri))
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
    struct earlier_listing tree = { self->listing.time, self->inquiry.path, SCOPE_TREE,
        restore_missing, .context = self };
    struct knarr_result listed, ignored;

    self->rollback.overwrites = false;
    self->batch = gateway_batch_new(self->inquiry.request->gateway, self->rollback.writer);
    restore_missing(self, directory);
    earlier_list(self->rollback.reader, &tree, &listed);
    batch_run(self->batch);
    batch_free(&self->batch);
    rollback_finish(&self->rollback, &ignored);
    answer_outcome(self->inquiry.request, listed.outcome == KNARR_DONE ? &self->failure : &listed,
        self->inquiry.uri,
        json_pack("{s:o, s:I, s:b}", "uri", text_json(self->inquiry.uri), "files",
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
        answer_error(self->inquiry.request, CAUSE_CONFLICT, NULL, "%.400s is a folder now",
            self->inquiry.uri);
    else if (action == ROLLBACK_KEEP_ONLY_COPY)
        answer_error(self->inquiry.request, CAUSE_CONFLICT, NULL,
            "No backup has the present version, which would be lost. "
            "Wait for the backups, or rename the file first");
    else
        answer_outcome(self->inquiry.request, &result, self->inquiry.uri,
            json_pack("{s:o}", "uri", text_json(self->inquiry.uri)));
    knarr_result_clear(&result);
    return true;
}

void
fs_restore(struct request *request)
{
    const struct identity *who = &request->identity;
    [[gnu::cleanup(past_fini)]] struct past self;
    struct knarr *reader;

    if (!version_init(&self, request))
        return;
    reader = session_take_for(request->gateway->sessions, who, &self.result);
    self.rollback = (struct rollback){ reader, request->knarr, self.listing.time, clock_wall_ns(),
        .overwrites = true };
    answer_version(&self, reader, restore_version);
    session_return(request->gateway->sessions, &reader, who->account, who->user);
}
