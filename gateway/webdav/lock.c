/*
 * lock - LOCK and UNLOCK, and what the other methods must ask the table of locks.
 *
 * If a lock ends while its editor is still open, the token fails the header If. So the editor cannot
 * save over what somebody else has written since.
 */

#include "base/clock.h"
#include "base/memory.h"
#include "gateway/core/context.h"
#include "gateway/request/conditions.h"
#include "gateway/webdav/lock_files.h"
#include "gateway/webdav/webdav.h"

#include <inttypes.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <strings.h>
#include <sys/param.h>

enum { OK = 200, CREATED = 201, NO_CONTENT = 204, LOCKED = 423, INSUFFICIENT_STORAGE = 507 };

/* A request and one URI, in the terms of the table, which all accounts share. */
struct subject {
    struct lock_table *table;
    struct lock_client client;
    char *path; /* "ACCOUNT/viking://..." */
    char *user; /* "ACCOUNT/USER" */
};

static struct subject
subject_of(const struct request *request, const char *uri)
{
    const struct identity *who = &request->identity;
    const char *lists = conditions_lists(request);
    char *spelling = writable_uri("", uri);
    struct subject self = { .table = request->gateway->locks,
        .path = memory_print("%s/%s", who->account, spelling),
        .user = memory_print("%s/%s", who->account, who->user) };

    self.client = (struct lock_client){ request, self.user, lists ? lists : "" };
    free(spelling);
    return self;
}

static void
subject_fini(struct subject *self)
{
    free(self->path);
    free(self->user);
}

#define SUBJECT [[gnu::cleanup(subject_fini)]] struct subject

static void
answer_refusal(struct request *request, const char *uri, const struct report *report)
{
    const bool is_full = report->cause == CAUSE_NO_SPACE;

    answer_error_code(request, is_full ? INSUFFICIENT_STORAGE : LOCKED,
        is_full ? cause_code(report->cause) : "LOCKED", nullptr, "%s: %s", uri, report->text);
}

/* ---- for the other methods ------------------------------------------------------------------ */

bool
webdav_begin_change(struct request *request, const char *uri, enum lock_reach reach)
{
    SUBJECT subject = subject_of(request, uri);
    struct report report;

    if (lock_table_begin_change(subject.table, &subject.client, subject.path, reach, &report) ==
        DONE)
        return true;
    answer_refusal(request, uri, &report);
    return false;
}

void
webdav_end_changes(struct request *request)
{
    lock_table_end_changes(request->gateway->locks, request);
}

void
webdav_forget_locks(const struct request *request, const char *uri, enum lock_reach reach)
{
    SUBJECT subject = subject_of(request, uri);

    lock_table_forget(subject.table, subject.path, reach);
    lock_files_sweep(request->gateway->uploads, subject.table);
}

bool
webdav_has_lock(const struct request *request, const char *uri, struct view token)
{
    SUBJECT subject = subject_of(request, uri);

    return lock_table_has_token(subject.table, subject.path, token);
}

/* ---- the property lockdiscovery ------------------------------------------------------------- */

struct discovery {
    const struct request *request;
    struct bytes *text;
};

static void
add_lock(void *context, const struct lock *lock)
{
    const struct discovery *self = context;
    const uint64_t now_ms = clock_ms();
    char *start = memory_print(
        "<D:activelock><D:locktype><D:write/></D:locktype><D:lockscope><D:%s/></D:lockscope>"
        "<D:depth>%s</D:depth><D:timeout>Second-%" PRIu64 "</D:timeout>"
        "<D:locktoken><D:href>%s</D:href></D:locktoken><D:owner>",
        lock->is_shared ? "shared" : "exclusive", lock->is_deep ? "infinity" : "0",
        (MAX(lock->until_ms, now_ms) - now_ms + 999) / 1000, lock->token);

    bytes_add_text(self->text, start);
    xml_add_text(self->text, lock->owner);
    bytes_add_text(self->text, "</D:owner><D:lockroot><D:href>");
    webdav_add_href(self->text, self->request, WEBDAV_ROOT, strchr(lock->path, '/') + 1,
        lock->is_directory);
    bytes_add_text(self->text, "</D:href></D:lockroot></D:activelock>");
    free(start);
}

void
webdav_add_locks(struct bytes *into, const struct request *request, const char *uri)
{
    SUBJECT subject = subject_of(request, uri);

    lock_table_visit(subject.table, subject.path, add_lock, &(struct discovery){ request, into });
}

/* ---- LOCK ----------------------------------------------------------------------------------- */

/* A new or renewed lock, copied out of the table. */
struct granted {
    struct request *request;
    struct bytes description, file;
};

static void
copy_lock(void *context, const struct lock *lock)
{
    struct granted *self = context;

    add_lock(&(struct discovery){ self->request, &self->description }, lock);
    lock_file_pack(lock, &self->file);
}

static void
save_and_answer(struct granted *take_lock, int status)
{
    struct request *request = take_lock->request;
    struct bytes text = {};

    lock_file_save(request->gateway->uploads, bytes_view(&take_lock->file));
    bytes_add_text(&text,
        "<?xml version=\"1.0\" encoding=\"utf-8\"?>\n<D:prop xmlns:D=\"DAV:\"><D:lockdiscovery>");
    bytes_add(&text, bytes_view(&take_lock->description));
    bytes_add_text(&text, "</D:lockdiscovery></D:prop>\n");
    bytes_free(&take_lock->description);
    bytes_free(&take_lock->file);
    answer_bytes(request, status, "application/xml; charset=utf-8", &text);
}

/* Return the end of a lock, from the first wish in "Timeout: Second-180, Infinite". */
static uint64_t
choose_end_ms(const struct request *request)
{
    static const char unit[] = "Second-";
    const char *wish = request_header(request, "Timeout");
    uint64_t seconds = 0;

    if (wish && strncasecmp(wish, unit, strlen(unit)) == 0)
        seconds = strtoull(wish + strlen(unit), nullptr, 10);
    if (seconds == 0 || seconds > LOCK_SECONDS_MAX)
        seconds = LOCK_SECONDS_MAX;
    return clock_ms() + seconds * 1000;
}

/* Make a token from a random UUID. */
static bool
choose_token(char token[LOCK_TOKEN_BYTES])
{
    uint16_t parts[8];

    return RAND_bytes((unsigned char *) parts, sizeof parts) == 1 &&
        snprintf(token, LOCK_TOKEN_BYTES, LOCK_SCHEME "%04x%04x-%04x-4%03x-8%03x-%04x%04x%04x",
            parts[0], parts[1], parts[2], parts[3] & 0xfffU, parts[4] & 0xfffU, parts[5], parts[6],
            parts[7]) > 0;
}

/* Reserve a new name with an empty file.  Return the status of the LOCK; 0: the error is answered. */
static int
create_empty(struct request *request, const char *uri)
{
    const struct knarr_write_options options = { .how = KNARR_CREATE };
    struct knarr_result result;
    enum knarr_outcome outcome;

    if (!webdav_has_parent(request, uri) || !webdav_begin_change(request, uri, ALTERS_PARENT))
        return 0;
    outcome = knarr_write(request->knarr, uri, "", 0, &options, &result);
    if (outcome == KNARR_DONE || strcmp(result.cause, cause_name(CAUSE_ALREADY_EXISTS)) != 0)
        return webdav_succeeded(request, outcome, &result, uri) ? CREATED : 0;
    knarr_result_clear(&result);
    return OK;
}

/* Answer with a lock that is in the table, or take it back if its file cannot be created. */
static void
confirm(struct request *request, const char *uri, enum presence presence, const struct lock *lock)
{
    const int status = presence == IS_ABSENT ? create_empty(request, uri) : OK;
    struct granted granted = { .request = request };
    struct report report;

    if (status == 0) { /* the release fails only if the lock has expired */
        (void) lock_table_release(request->gateway->locks, lock->path, view_of(lock->token),
            nullptr, &report);
        return;
    }
    copy_lock(&granted, lock);
    save_and_answer(&granted, status);
    answer_header(request, "Lock-Token", "<%s>", lock->token);
}

static void
grant(struct request *request, const char *uri, enum presence presence,
    const struct webdav_body *body)
{
    SUBJECT subject = subject_of(request, uri);
    const char *depth = request_header(request, "Depth");
    struct lock lock = { .path = subject.path,
        .user = subject.user,
        .owner = body->owner.at,
        .is_deep = !depth || strcasecmp(depth, "infinity") == 0,
        .is_shared = body->wants_shared_lock,
        .is_directory = presence == IS_DIRECTORY,
        .until_ms = choose_end_ms(request) };
    struct report report;

    lock_files_sweep(request->gateway->uploads, subject.table);
    if (!lock.is_deep && strcmp(depth, "0") != 0)
        answer_error(request, CAUSE_INVALID_ARGUMENT, nullptr, "a lock's Depth is 0 or infinity");
    else if (!choose_token(lock.token))
        answer_error(request, CAUSE_IO, nullptr, "the system has no random bytes for a token");
    else if (lock_table_grant(subject.table, &lock, &report) != DONE)
        answer_refusal(request, uri, &report);
    else
        confirm(request, uri, presence, &lock);
}

static void
refresh(struct request *request, const char *uri)
{
    SUBJECT subject = subject_of(request, uri);
    struct granted granted = { .request = request };

    if (!conditions_lists(request))
        answer_error(request, CAUSE_INVALID_ARGUMENT, nullptr,
            "LOCK needs a body for a new lock, or the header If to renew one");
    else if (lock_table_refresh(subject.table, &subject.client, subject.path,
                 choose_end_ms(request), copy_lock, &granted))
        save_and_answer(&granted, OK);
    else
        webdav_refuse_condition(request);
}

/* A top-level directory takes no lock, because that would cover the files of other users. */
void
webdav_lock(struct request *request)
{
    char *uri = webdav_changeable(request);
    const enum presence presence = uri ? webdav_lookup(request, uri) : IS_UNKNOWN;
    struct webdav_body body;

    if (presence != IS_UNKNOWN && webdav_permits(request, uri, presence, nullptr) &&
        webdav_body_read(request, &body)) {
        if (upload_size(&request->upload) == 0)
            refresh(request, uri);
        else
            grant(request, uri, presence, &body);
        webdav_body_fini(&body);
    }
    free(uri);
}

/* ---- UNLOCK --------------------------------------------------------------------------------- */

static void
release(struct request *request, const char *uri, struct view token)
{
    SUBJECT subject = subject_of(request, uri);
    const char *user = request->identity.role >= ROLE_ADMIN ? nullptr : subject.user;
    struct report report;

    if (lock_table_release(subject.table, subject.path, token, user, &report) == DONE)
        answer_empty(request, NO_CONTENT);
    else
        answer_error(request, report.cause, nullptr, "%s: %s", uri, report.text);
    lock_files_sweep(request->gateway->uploads, subject.table);
}

void
webdav_unlock(struct request *request)
{
    const char *token = request_header(request, "Lock-Token");
    char *uri;

    if (!token) {
        answer_error(request, CAUSE_INVALID_ARGUMENT, nullptr, "the header Lock-Token is missing");
        return;
    }
    token += *token == '<';
    uri = request_webdav_uri(request, request->path);
    release(request, uri, (struct view){ token, strcspn(token, ">") });
    free(uri);
}
