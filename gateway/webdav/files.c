/*
 * files - GET, DELETE, MKCOL, COPY, MOVE and OPTIONS.
 */

#include "gateway/files/copy.h"
#include "gateway/files/staging.h"
#include "gateway/request/conditions.h"
#include "gateway/users/access.h"
#include "gateway/webdav/webdav.h"
#include "gateway/wire/text.h"

#include "base/memory.h"
#include "gateway/files/download.h"

#include <strings.h>

enum {
    OK = 200,
    CREATED = 201,
    NO_CONTENT = 204,
    METHOD_NOT_ALLOWED = 405,
    PRECONDITION_FAILED = 412,
    UNSUPPORTED = 415,
};

#define METHODS                                                                       \
    "OPTIONS, GET, HEAD, PUT, DELETE, PROPFIND, PROPPATCH, MKCOL, COPY, MOVE, LOCK, " \
    "UNLOCK"

void
webdav_options(struct request *request)
{
    answer_empty(request, OK);
    answer_header(request, "DAV", "1, 2");
    answer_header(request, "Allow", METHODS);
    answer_header(request, "MS-Author-Via", "DAV");
}

void
webdav_not_allowed(struct request *request, const char *reason)
{
    answer_error_code(request, METHOD_NOT_ALLOWED, "INVALID_ARGUMENT", NULL, "%s: %s",
        request->path, reason);
    answer_header(request, "Allow", METHODS);
}

char *
webdav_changeable(struct request *request)
{
    char *uri = request_webdav_uri(request, request->path);

    if (strchr(uri + strlen("viking://"), '/'))
        return uri;
    webdav_not_allowed(request, "a top-level directory cannot be changed");
    free(uri);
    return NULL;
}

void
webdav_refuse_condition(struct request *request)
{
    answer_error_code(request, PRECONDITION_FAILED, "FAILED_PRECONDITION", NULL,
        "%s does not meet the condition of the request", request->path);
}

/* Return true if another client has changed the file since the check of the conditions. */
static bool
has_lost_race(const struct request *request, const struct knarr_result *result)
{
    return conditions_are_given(request) &&
        (strcmp(result->cause, cause_name(CAUSE_CONFLICT)) == 0 ||
            strcmp(result->cause, cause_name(CAUSE_NOT_FOUND)) == 0 ||
            strcmp(result->cause, cause_name(CAUSE_ALREADY_EXISTS)) == 0);
}

bool
webdav_succeeded(struct request *request, enum knarr_outcome outcome, struct knarr_result *result,
    const char *uri)
{
    if (outcome != KNARR_DONE && !has_lost_race(request, result)) {
        answer_failure(request, result, uri);
        return false;
    }
    knarr_result_clear(result);
    if (outcome != KNARR_DONE)
        webdav_refuse_condition(request);
    return outcome == KNARR_DONE;
}

/* ---- conditions (RFC 9110, section 13) --------------------------------------------------- */

struct file_state {
    uint64_t mtime_ns, version; /* only a file has a version */
    char tag[TEXT_BYTES];       /* "": nothing has the name */
};

static bool
on_entry(void *context, const struct knarr_entry *entry)
{
    struct file_state *self = context;

    self->mtime_ns = entry->mtime_ns;
    self->version = entry->is_directory ? 0 : entry->version;
    text_tag(self->tag, entry->mtime_ns, entry->size);
    return true;
}

struct files {
    struct request *request;
    const char *uri; /* of the request */
    struct file_state own, other;
    char *named; /* the last URI in the header If, or NULL */
};

/*
 * Find the ETag of a second file in the header If.  A file of another user stays unknown, so that
 * its ETag cannot be guessed.
 */
static bool
describe_other(struct files *self, const char *uri)
{
    struct knarr_result result;
    bool is_known;

    if (!access_shows(self->request, uri))
        return false;
    is_known =
        knarr_describe(self->request->knarr, uri, on_entry, &self->other, &result) == KNARR_DONE ||
        strcmp(result.cause, cause_name(CAUSE_NOT_FOUND)) == 0;
    knarr_result_clear(&result);
    return is_known;
}

static bool
find_tag(void *context, struct view address, const char **tag)
{
    struct files *self = context;
    char *text = view_dup(address), *uri = webdav_uri_at(self->request, text);
    const bool is_own = uri && strcmp(uri, self->uri) == 0;
    bool is_known;

    self->other = is_own ? self->own : (struct file_state){ .tag = "" };
    is_known = is_own || (uri && describe_other(self, uri));
    *tag = *self->other.tag ? self->other.tag : NULL;
    free(text);
    free(self->named);
    self->named = uri;
    return is_known;
}

/* A list without an address may also have the token for the target of a COPY or a MOVE. */
static bool
has_lock(void *context, struct view token)
{
    const struct files *self = context;
    const char *address = self->named ? NULL : request_header(self->request, "Destination");
    char *target = address ? webdav_uri_at(self->request, address) : NULL;
    const bool is_found =
        webdav_has_lock(self->request, self->named ? self->named : self->uri, token) ||
        (target && webdav_has_lock(self->request, target, token));

    free(target);
    return is_found;
}

/* Check the header If, and describe the request's file.  False: the error is answered. */
static bool
lists_permit(struct files *self, enum presence presence)
{
    struct request *request = self->request;
    struct knarr_result result;
    bool holds;

    if (presence != IS_ABSENT &&
        !webdav_succeeded(request,
            knarr_describe(request->knarr, self->uri, on_entry, &self->own, &result), &result,
            self->uri))
        return false;
    holds = conditions_lists_hold(request, *self->own.tag ? self->own.tag : NULL, find_tag,
        has_lock, self);
    free(self->named);
    if (!holds)
        webdav_refuse_condition(request);
    return holds;
}

bool
webdav_permits(struct request *request, const char *uri, enum presence presence,
    struct knarr_write_options *options)
{
    struct files files = { .request = request, .uri = uri };
    const char *tag;

    if (!conditions_are_given(request))
        return true;
    if (!lists_permit(&files, presence))
        return false;
    tag = *files.own.tag ? files.own.tag : NULL;
    if (!conditions_hold(request, tag, files.own.mtime_ns) || conditions_exclude(request, tag)) {
        webdav_refuse_condition(request);
        return false;
    }
    if (options) {
        options->version = files.own.version;
        options->how = tag ? KNARR_REPLACE : KNARR_CREATE;
    }
    return true;
}

/* ---- GET ------------------------------------------------------------------------------------ */

void
webdav_get(struct request *request)
{
    const size_t length = strlen(request->path);
    char *uri = request_webdav_uri(request, request->path);

    if (request->path[length - 1] == '/')
        webdav_not_allowed(request, "a directory is listed with PROPFIND");
    else if (!conditions_lists(request) || /* only a job can check the lists */
        (request->knarr &&
            lists_permit(&(struct files){ .request = request, .uri = uri }, IS_FILE)))
        answer_file(request, uri, NULL);
    free(uri);
}

/* ---- DELETE, MKCOL ----------------------------------------------------------------------- */

static const enum lock_reach REMOVAL = ALTERS_SELF | ALTERS_PARENT | ALTERS_MEMBERS;

void
webdav_delete(struct request *request)
{
    struct knarr_write_options options = { 0 };
    char *uri = webdav_changeable(request);
    enum presence presence;
    struct knarr_result result;

    if (!uri)
        return;
    presence = webdav_lookup(request, uri);
    if (presence == IS_ABSENT)
        answer_error(request, CAUSE_NOT_FOUND, NULL, "File not found: %s", uri);
    if ((presence == IS_FILE || presence == IS_DIRECTORY) &&
        webdav_permits(request, uri, presence, &options) &&
        webdav_begin_change(request, uri, REMOVAL) &&
        webdav_succeeded(request, knarr_remove(request->knarr, uri, true, &options, &result),
            &result, uri)) {
        webdav_forget_locks(request, uri, REMOVAL);
        answer_empty(request, NO_CONTENT);
    }
    free(uri);
}

/*
 * Create a directory, and answer.  Another request may create the directory at the same time;
 * rclone sends such requests.
 */
static void
make_directory(struct request *request, const char *uri)
{
    struct knarr_result result;

    if (knarr_mkdir(request->knarr, uri, NULL, &result) == KNARR_DONE)
        answer_empty(request, CREATED);
    else if (strcmp(result.cause, cause_name(CAUSE_ALREADY_EXISTS)) == 0)
        webdav_not_allowed(request, "exists");
    else {
        answer_failure(request, &result, uri);
        return;
    }
    knarr_result_clear(&result);
}

void
webdav_mkcol(struct request *request)
{
    char *uri = webdav_changeable(request);
    enum presence presence;

    if (!uri)
        return;
    presence = webdav_lookup(request, uri);
    if (upload_size(&request->upload) > 0)
        answer_error_code(request, UNSUPPORTED, "INVALID_ARGUMENT", NULL, "MKCOL takes no body");
    else if (presence == IS_FILE || presence == IS_DIRECTORY)
        webdav_not_allowed(request, "exists");
    else if (presence == IS_ABSENT && webdav_permits(request, uri, presence, NULL) &&
        webdav_has_parent(request, uri) &&
        webdav_begin_change(request, uri, webdav_reach_of_write(presence)))
        make_directory(request, uri);
    free(uri);
}

/* ---- COPY, MOVE -------------------------------------------------------------------------- */

/*
 * Copy or move.  A file can replace a file directly.  Otherwise the old target gets another name
 * first.
 */
static enum knarr_outcome
transfer(struct request *request, const char *from, enum presence source, const char *to,
    enum presence target, struct knarr_result *result)
{
    const char *depth = request_header(request, "Depth");
    struct copy copy = { .from = from,
        .to = to,
        .replaces = target != IS_ABSENT,
        .is_shallow = depth && strcmp(depth, "0") == 0 };

    if (strcmp(request->method, "COPY") == 0)
        return copy_tree(request, &copy, result);
    if (target == IS_ABSENT || (source == IS_FILE && target == IS_FILE))
        knarr_move(request->knarr, from, to, NULL, result);
    else
        staging_move(request, from, to, result);
    return result->outcome;
}

/*
 * Copy or move, if the locks allow it, and answer.  No lock goes along with the source.  One on the
 * target stays, because many editors save by moving a new file over the one that they have locked.
 */
static void
transfer_unless_locked(struct request *request, const char *from, enum presence source,
    const char *to, enum presence target)
{
    const bool moves = strcmp(request->method, "MOVE") == 0;
    struct knarr_result result;

    if ((moves && !webdav_begin_change(request, from, REMOVAL)) ||
        !webdav_begin_change(request, to, webdav_reach_of_write(target) | ALTERS_MEMBERS) ||
        !webdav_succeeded(request, transfer(request, from, source, to, target, &result), &result,
            from))
        return;
    if (moves)
        webdav_forget_locks(request, from, REMOVAL);
    webdav_forget_locks(request, to, ALTERS_MEMBERS);
    answer_empty(request, target == IS_ABSENT ? CREATED : NO_CONTENT);
}

/* Check and do a COPY or a MOVE.  Both URIs are from request_webdav_uri(). */
static void
copy_or_move(struct request *request, const char *from, const char *to)
{
    const char *overwrite = request_header(request, "Overwrite");
    const enum presence source = webdav_lookup(request, from);
    const enum presence target = source == IS_UNKNOWN ? source : webdav_lookup(request, to);
    struct report report;

    if (target == IS_UNKNOWN)
        return;
    if (source == IS_ABSENT)
        answer_error(request, CAUSE_NOT_FOUND, NULL, "File not found: %s", from);
    else if (target != IS_ABSENT && overwrite && strcasecmp(overwrite, "F") == 0)
        answer_error_code(request, PRECONDITION_FAILED, "FAILED_PRECONDITION", NULL, "%s exists",
            to);
    else if (copy_overlaps(from, to))
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL,
            "%s and %s are the same, or one is inside the other", from, to);
    else if (!strchr(to + strlen("viking://"), '/'))
        webdav_not_allowed(request, "the destination is a top-level directory");
    else if (request_may_create(request, to, source == IS_DIRECTORY ? URI_DIRECTORY : URI_FILE,
                 &report) != DONE)
        answer_error(request, report.cause, NULL, "%s", report.text);
    else if (webdav_permits(request, from, source, NULL) && webdav_has_parent(request, to))
        transfer_unless_locked(request, from, source, to, target);
}

void
webdav_copy_move(struct request *request)
{
    char *from = webdav_changeable(request);
    char *to = from ? webdav_destination(request) : NULL;

    if (to && access_allows(request, to))
        copy_or_move(request, from, to);
    free(from);
    free(to);
}
