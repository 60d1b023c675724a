/*
 * versions - /api/v1/fs/versions, deleted and restore: the versions that the backups keep
 * (client/backups/earlier.h).
 *
 * A version is named by its time in nanoseconds: as a text, because JavaScript would round a number.
 */

#include "base/clock.h"
#include "client/backups/rollback.h"
#include "gateway/answer.h"
#include "gateway/gateway.h"
#include "gateway/routes.h"
#include "gateway/server/presence.h"
#include "gateway/text.h"
#include "gateway/users/access.h"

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
add_problem(void *context, const struct earlier_backup *backup)
{
    if (*backup->failure)
        json_object_set_new(((struct past *) context)->problems, backup->name,
            text_json(backup->failure));
}

static void
answer_list(struct request *request, enum history_scope scope,
    bool (*add)(void *, const struct earlier_entry *), size_t limit)
{
    struct past self;

    if (!past_init(&self, request))
        return;
    self.list = json_array();
    self.problems = json_object();
    self.listing.scope = scope;
    self.listing.on_entry = add;
    self.listing.on_backup = add_problem;
    earlier_list(request->knarr, &self.listing, &self.result);
    answer_outcome(request, &self.result, self.uri,
        json_pack("{s:o, s:b, s:o}", "entries", self.list, "has_more",
            json_array_size(self.list) == limit, "unseen", self.problems));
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
    answer_list(request, SCOPE_VERSIONS, add_version, VERSIONS_MAX);
}

static bool
add_deleted(void *context, const struct earlier_entry *found)
{
    struct past *self = context;
    struct knarr_result result = { .outcome = KNARR_DONE };
    const char *uri = found->entry.uri;

    if (*uri && access_shows(self->request, uri) &&
        presence_of(self->request->knarr, uri, &result) == IS_ABSENT)
        json_array_append_new(self->list,
            json_pack("{s:o, s:b}", "uri", text_json(uri), "isDir", found->entry.is_directory));
    knarr_result_clear(&result);
    return json_array_size(self->list) < NAMES_MAX;
}

void
fs_deleted(struct request *request)
{
    answer_list(request, SCOPE_REMOVED, add_deleted, NAMES_MAX);
}

/* ---- restore ----------------------------------------------------------------------------- */

/* Restore the version, and answer. The page sets no file aside: its user could not reach that file. */
static bool
restore_version(void *context, const struct earlier_entry *found)
{
    struct past *self = context;
    struct knarr_result result, ignored;
    enum rollback_action action;

    if (!found->exists || found->entry.is_directory)
        return true;
    self->is_answered = true;
    rollback_parents(&self->rollback, found->path);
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
    const char *since;

    if (!past_init(&self, request) || !request_text(request, "since_ns", &since))
        return;
    if (since[strspn(since, "0123456789")] || strtoll(since, NULL, 10) == 0) {
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "since_ns must come from fs/versions");
        return;
    }
    reader = session_take(request->gateway->sessions, who->account, who->user, &self.result);
    self.listing.time.at_ns = (uint64_t) strtoll(since, NULL, 10);
    self.listing.on_entry = restore_version;
    self.rollback = (struct rollback){ reader, request->knarr, self.listing.time, clock_wall_ns(),
        .overwrites = true };
    if (!reader || earlier_list(reader, &self.listing, &self.result) != KNARR_DONE)
        answer_outcome(request, &self.result, self.uri, json_null());
    else if (!self.is_answered)
        answer_error(request, CAUSE_NOT_FOUND, NULL, "%.400s was no file at that time", self.uri);
    session_return(request->gateway->sessions, &reader, who->account, who->user);
}
