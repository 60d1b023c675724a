/*
 * versions - /api/v1/fs/versions, deleted and restore: the versions that one backup keeps
 * (base/names/past.h).
 *
 * A version is named by its time in nanoseconds: as a text, because JavaScript would round a number.
 */

#include "base/content_hash.h"
#include "base/names/past.h"
#include "gateway/answer.h"
#include "gateway/gateway.h"
#include "gateway/reader.h"
#include "gateway/routes.h"
#include "gateway/server/presence.h"
#include "gateway/text.h"
#include "gateway/users/access.h"

#include <inttypes.h>
#include <string.h>

enum { VERSIONS_MAX = 100, NAMES_MAX = 10000 };

struct past {
    struct request *request;
    const char *uri, *backup;
    char path[PATH_BYTES_MAX + 1];
    struct knarr_result result;
    struct knarr_entry entry; /* of the last lookup, without its texts */
    char attributes[KNARR_ATTRIBUTES_BYTES + 1];
    json_t *list;
    size_t names;
};

/* Read the parameters `uri` and `backup`.  False: the error is answered. */
static bool
past_init(struct past *self, struct request *request)
{
    const struct identity *who = &request->identity;
    struct report report;

    *self = (struct past){ .request = request };
    if (!request_text(request, "uri", &self->uri) ||
        !request_text(request, "backup", &self->backup))
        return false;
    if (uri_to_path(view_of(self->uri), view_of(who->account), view_of(who->user), self->path,
            &report) == DONE)
        return true;
    answer_error(request, report.cause, NULL, "%s", report.text);
    return false;
}

static bool
on_entry(void *context, const struct knarr_entry *entry)
{
    struct past *self = context;

    self->entry = *entry;
    snprintf(self->attributes, sizeof self->attributes, "%s", entry->attributes);
    return true;
}

static void
list_at(struct past *self, uint64_t at_ns, bool is_itself, knarr_found *found)
{
    char *path = past_path(at_ns, self->path);

    knarr_list_copy(self->request->knarr, self->backup, path, is_itself, found, self,
        &self->result);
    free(path);
}

/*
 * List the versions, the newest first.  The backup refuses a time before the oldest version as an
 * invalid argument, which ends the list.
 */
void
fs_versions(struct request *request)
{
    struct past self;

    if (!past_init(&self, request))
        return;
    self.list = json_array();
    for (uint64_t at_ns = PAST_NEWEST; self.names++ < VERSIONS_MAX;
         at_ns = self.entry.since_ns - 1) {
        list_at(&self, at_ns, true, on_entry);
        if (self.result.outcome != KNARR_DONE || self.entry.since_ns <= 1 ||
            self.entry.since_ns > at_ns)
            break;
        json_array_append_new(self.list,
            json_pack("{s:o, s:b, s:I}", "since_ns", json_sprintf("%" PRIu64, self.entry.since_ns),
                "removed", self.entry.is_directory, "size", (json_int_t) self.entry.size));
    }
    if (self.names > 1 && strcmp(self.result.cause, cause_name(CAUSE_INVALID_ARGUMENT)) == 0)
        self.result.outcome = KNARR_DONE;
    answer_outcome(request, &self.result, self.uri, self.list);
}

static bool
add_deleted(void *context, const struct knarr_entry *entry)
{
    struct past *self = context;
    struct knarr_result result = { .outcome = KNARR_DONE };
    char uri[URI_BYTES_MAX + 1];

    if (entry->is_directory && path_to_uri(past_plain(view_of(entry->uri)), uri) &&
        access_shows(self->request, uri) &&
        presence_of(self->request->knarr, uri, &result) == IS_ABSENT)
        json_array_append_new(self->list,
            json_pack("{s:o, s:b}", "uri", text_json(uri), "isDir", entry->since_ns == 0));
    knarr_result_clear(&result);
    return ++self->names < NAMES_MAX;
}

void
fs_deleted(struct request *request)
{
    struct past self;

    if (!past_init(&self, request))
        return;
    self.list = json_array();
    list_at(&self, PAST_NEWEST, false, add_deleted);
    answer_outcome(request, &self.result, self.uri,
        json_pack("{s:o, s:b}", "entries", self.list, "has_more", self.names == NAMES_MAX));
}

/* ---- restore ----------------------------------------------------------------------------- */

/*
 * Return true if the backup has the content of the primary, and so will keep that content as a
 * version.
 */
static bool
backup_has_current(struct past *self)
{
    struct content_hash *primary_hash = content_hash_new(), *backup_hash = content_hash_new();
    const struct knarr_read_options fresh = { KNARR_FRESH, .version = self->entry.version },
                                    from_backup = { .backup = self->backup };
    struct knarr *knarr = self->request->knarr;
    uint8_t hash[CONTENT_HASH_BYTES];
    bool is_same;

    if (knarr_get(knarr, self->path, 0, UINT64_MAX, content_hash_take, backup_hash, &from_backup,
            &self->result) == KNARR_DONE)
        knarr_get(knarr, self->uri, 0, UINT64_MAX, content_hash_take, primary_hash, &fresh,
            &self->result);
    content_hash_result(primary_hash, hash);
    is_same = self->result.outcome == KNARR_DONE && content_hash_is(backup_hash, hash);
    content_hash_free(&primary_hash);
    content_hash_free(&backup_hash);
    return is_same;
}

/*
 * Write a version to the primary.  Replace only the file in self->entry.  Reads and writes overlap,
 * so each has a session.
 */
static void
restore_version(struct past *self, uint64_t at_ns)
{
    const struct request *request = self->request;
    const struct identity *who = &request->identity;
    char *path = past_path(at_ns, self->path);
    struct reader reader = { .uri = path, .backup = self->backup, .length = UINT64_MAX };
    struct knarr_write_options options = { self->entry.version ? KNARR_REPLACE : KNARR_CREATE,
        .acks = KNARR_ACKS_CONFIGURED, .attributes = self->attributes,
        .version = self->entry.version };

    reader.knarr = session_take(request->gateway->sessions, who->account, who->user, &self->result);
    if (reader.knarr &&
        knarr_describe_copy(reader.knarr, self->backup, path, on_entry, self, &self->result) ==
            KNARR_DONE &&
        !self->entry.is_directory) {
        options.mode = self->entry.mode;
        options.mtime_ns = self->entry.mtime_ns > 0 ? self->entry.mtime_ns : 1;
        knarr_put(request->knarr, self->uri, KNARR_SIZE_UNKNOWN, reader_more, &reader, &options,
            &self->result);
    }
    answer_outcome(self->request,
        reader.result.outcome == KNARR_DONE ? &self->result : &reader.result, self->uri,
        json_pack("{s:o}", "uri", text_json(self->uri)));
    if (self->entry.is_directory)
        answer_error(self->request, CAUSE_NOT_FOUND, NULL, "%.400s was no file at that time",
            self->uri);
    knarr_result_clear(&self->result);
    session_return(request->gateway->sessions, &reader.knarr, who->account, who->user);
    free(path);
}

void
fs_restore(struct request *request)
{
    struct past self;
    const char *since;

    if (!past_init(&self, request) || !request_text(request, "since_ns", &since))
        return;
    if (since[strspn(since, "0123456789")] || strtoll(since, NULL, 10) == 0)
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "since_ns must come from fs/versions");
    else if (knarr_describe(request->knarr, self.uri, on_entry, &self, &self.result) ==
            KNARR_DONE &&
        !backup_has_current(&self))
        answer_error(request, CAUSE_CONFLICT, NULL,
            "'%.140s' does not have the present version, which would be lost. "
            "Wait for the backup, or rename the file first",
            self.backup);
    else
        restore_version(&self, (uint64_t) strtoll(since, NULL, 10));
}
