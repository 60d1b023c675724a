/*
 * locked - check and commit a change after its path lock is granted.
 *
 * A resulting file of up to journal_body_bytes goes into the journal with its content, even after
 * an append, a truncate or a rename. A larger file is staged. If the change needs no old content,
 * staging comes before the lock, so a slow client blocks no other client. Otherwise, staging comes
 * after the lock. An append to a large file stages only the new bytes, if possible.
 */

#include "actors/router/router_internal.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/names/object.h"
#include "base/names/path.h"
#include "base/names/uri.h"
#include "conf/gateway/key_list.h"

#include <assert.h>
#include <inttypes.h>
#include <stddef.h>
#include <string.h>

enum { TAIL_BYTES_MAX = 64 << 20 }; /* the journal copies a tail in one step */

bool
is_small(const struct request *r, uint64_t size)
{
    const bool fits_segment = size <= r->router->conf->settings.journal_segment_bytes / 2;

    /* A stage needs free space, but a key must be revocable on a full disk. */
    if (fits_segment && size <= KEY_LIST_BYTES_MAX && strcmp(r->path, KEY_LIST_PATH) == 0)
        return true;
    return size <= r->router->conf->settings.journal_body_bytes;
}

/*
 * Fail the request, and return true, if the checksums of an empty file show lost content. The
 * change itself would read nothing of that file. The same if the request has ended meanwhile.
 */
static bool
fail_if_emptied(struct request *r, const struct entry *old)
{
    struct report report;
    enum outcome outcome;
    char byte;

    if (!old->version || old->size > 0 || r->router->is_slow)
        return false;
    outcome = read_whole(r, 1, &byte, &report);
    if (outcome == DONE || (report.cause != CAUSE_DAMAGED && !r->has_ended))
        return false;
    request_failed(r, outcome, &report);
    return true;
}

/* Fail the request, and return true, if it would build on a file that the primary does not have. */
static bool
fail_if_placeholder(struct request *r, const struct entry *old)
{
    struct report report;

    if (!old->is_placeholder)
        return false;
    report_set(&report, REFUSED, CAUSE_INVALID_OPERATION,
        "The primary keeps no copy of this file, so it cannot change a part of it. Write the whole "
        "file: %.400s",
        r->uri);
    request_answer(r, REFUSED, &report);
    return true;
}

/* Like verify_first(), for a file that nobody may have read since a promotion. */
static bool
verify_promoted_first(struct request *r)
{
    return r->step.file.is_unverified && verify_first(r);
}

/*
 * Like verify_first(), for a file without block checksums. A change that reads only a part of the
 * file cannot give the journal a hash to compare.
 */
static bool
verify_unchecked_first(struct request *r)
{
    return (r->step.file.is_unverified || is_unchecked(r)) && verify_first(r);
}

/* Build a small file of `size` bytes from the old file, and from the new bytes at `head`. */
static void
commit_rebuilt(struct request *r, enum change_kind kind, uint64_t head, uint64_t size)
{
    const struct view fresh = body_view(&r->body);
    const uint64_t needed = r->locked.old.size < size ? r->locked.old.size : size;
    const uint64_t read = size > 0 && is_small(r, r->locked.old.size) ? r->locked.old.size : needed;
    char *bytes = memory_new(read > size ? read : size);
    struct report report;
    const enum outcome outcome = read_whole(r, read, bytes, &report);

    if (outcome != DONE) {
        free(bytes);
        if (!cause_is_absent(report.cause) || !verify_first(r)) /* a backup may have the file */
            request_failed(r, outcome, &report);
        return;
    }
    commit_note_base(r, (struct view){ bytes, read });
    if (fresh.length > 0)
        memcpy(bytes + head, fresh.at, fresh.length);
    body_clear(&r->body);
    body_wrap(&r->body, bytes, size);
    change_commit_small(r, kind);
}

static void
answer_too_large(struct request *r, uint64_t size)
{
    struct report report;

    report_set(&report, REFUSED, CAUSE_TOO_LARGE, "a file cannot be as large as %" PRIu64 " bytes",
        size);
    request_answer(r, REFUSED, &report);
}

static bool
has_no_ordinary_attributes(struct request *r)
{
    struct attributes attributes;
    struct report report;
    struct entry entry;

    return request_lookup_attributes(r, &entry, &attributes, &report) == DONE &&
        attributes_ordinary(attributes_view(&attributes)).length == 0;
}

/*
 * Return true if the new bytes may be added to the file itself, without a copy. A replay repeats
 * such an append, so the journal must lead to the head of the file. A recall has no record. An
 * append must also drop the ordinary attributes.
 */
static bool
appends_in_place(struct request *r, uint64_t head)
{
    const struct router *self = r->router;
    const bool extends_large_file = head == r->locked.old.size && !is_small(r, head);
    const bool is_plain_tail = r->change.size > 0 && r->change.size <= TAIL_BYTES_MAX &&
        r->change.mode == r->locked.old.mode;
    const bool is_replayable = !self->conf->redirects && !self->has_recalled;

    return extends_large_file && is_plain_tail && is_replayable &&
        (self->primary_kind->traits & EXTENDS) && has_no_ordinary_attributes(r) &&
        !path_is_in_uploads(view_of(r->path)); /* the bytes of a part may lie elsewhere */
}

/* Write new bytes at offset `head` of the old file. `tail`: keep the old bytes that follow. */
static void
patch(struct request *r, const struct entry *old, uint64_t head, bool tail)
{
    uint64_t length = body_view(&r->body).length;
    uint64_t fresh = r->change.size == SIZE_UNKNOWN ? length : r->change.size;
    uint64_t size = tail && old->size > head + fresh ? old->size : head + fresh;
    const char *base = old->version ? r->path : NULL;

    if (head > INT64_MAX || fresh > INT64_MAX - head) {
        answer_too_large(r, size);
        return;
    }
    r->locked.is_tail = appends_in_place(r, head);
    if (r->has_ended) { /* during that lookup */
        request_free(r);
        return;
    }
    tail = tail && !r->locked.is_tail;
    if (r->upload.expects_data || r->upload.pieces) {
        upload_begin(r, base, head, r->change.size, tail);
        return;
    }
    if (is_small(r, size) && is_small(r, old->size)) {
        commit_rebuilt(r, PUT, head, size);
        return;
    }
    upload_begin(r, base, head, r->change.size, tail);
    if (length > 0) /* otherwise the stage expects no piece */
        upload_take_body(r);
}

enum outcome
check_write(struct request *r, struct entry *old, struct report *report)
{
    const bool changes_old_file = r->change.how != REPLACE && r->change.how != CREATE;
    enum outcome outcome = changes_old_file ? lookup_keeping_metadata(r, old, report)
                                            : request_lookup(r, r->path, old, report);

    if (outcome == DONE && old->is_directory)
        return report_set(report, REFUSED, CAUSE_IS_A_DIRECTORY,
            "Directory URI is not writable as a file: %.400s.", r->uri);
    if (outcome == DONE)
        return r->change.how == CREATE ? client_error_of_cause(report, CAUSE_ALREADY_EXISTS, r->uri)
                                       : check_conditions(r, old, report);
    *old = (struct entry){ 0 };
    if (cause_is_absent(report->cause))
        return check_conditions(r, NULL, report) == DONE ? check_parents(r, r->path, report)
                                                         : REFUSED;
    client_error_of_failure(r, report, false);
    return outcome;
}

/* Return true if the stage has an earlier mode, and would undo a MODE that was answered since. */
static bool
has_lost_mode(const struct request *r, const struct entry *old)
{
    return r->upload.is_staged && r->change.keeps_mode && old->version &&
        old->mode != r->change.mode;
}

/*
 * Return true if the stage is a part whose bytes may have gone with the directory of its upload. A
 * request that has ended during the lookup has lost its stage, too.
 */
static bool
has_lost_upload(struct request *r)
{
    struct report report;
    struct entry entry;
    char *directory;
    bool is_gone;

    if (!r->upload.is_staged || part_number_of(view_of(r->path)) == 0)
        return false;
    directory = view_dup(path_parent(view_of(r->path)));
    is_gone = is_absent(request_lookup(r, directory, &entry, &report), &report);
    free(directory);
    return is_gone || r->has_ended;
}

/*
 * Commit new attributes and a new time. A small file is simply written again. So is a redirected
 * file: its backups name the content after the change that wrote the file.
 */
static void
replace_attributes(struct request *r)
{
    if (recall(r) || verify_promoted_first(r) || fail_if_emptied(r, &r->locked.old))
        return;
    if (is_small(r, r->locked.old.size) && !r->locked.old.is_placeholder)
        commit_rebuilt(r, PUT, 0, r->locked.old.size);
    else if (r->recall.was_recalled || r->step.file.is_redirected)
        upload_begin(r, r->path, r->locked.old.size, 0, false);
    else
        change_commit_attributes(r);
}

/*
 * Call verify_promoted_first(), unless the file was written since the start: a growing log would be
 * read again for each line. That is safe, because the journal compares the old bytes' hash anyway.
 */
static bool
verify_before_append(struct request *r)
{
    return r->locked.old.mtime_ns / 1000000000 <= r->router->args->run && verify_promoted_first(r);
}

/* Return true if the write was meant to repeat the recorded content, and has another one. */
static bool
fails_to_repeat(const struct request *r)
{
    uint8_t hash[CONTENT_HASH_BYTES];

    if (!r->change.repeats)
        return false;
    if (r->upload.is_staged)
        memcpy(hash, r->commit.hash, sizeof hash);
    else
        content_hash_of(body_view(&r->body), hash);
    return memcmp(hash, r->step.file.recorded.hash, sizeof hash) != 0;
}

static void
granted_write(struct request *r)
{
    struct report report;
    struct entry old;
    enum outcome outcome = check_write(r, &old, &report);

    if (outcome == DONE && has_lost_mode(r, &old))
        outcome = report_set(&report, RETRY, CAUSE_CONFLICT,
            "The file's mode changed while it was written: %.400s", r->uri);
    if (outcome == DONE && fails_to_repeat(r))
        outcome = report_set(&report, REFUSED, CAUSE_CONFLICT,
            "The file has other bytes than knarr has recorded: %.400s", r->uri);
    if (outcome == DONE && has_lost_upload(r))
        outcome =
            report_set(&report, REFUSED, CAUSE_NOT_FOUND, "The upload has ended: %.400s", r->uri);
    if (outcome != DONE) {
        request_answer(r, outcome, &report);
        return;
    }
    r->locked.old = old;
    if ((r->change.how == APPEND || r->change.how == AT_OFFSET) &&
        (fail_if_placeholder(r, &old) || recall(r) || verify_before_append(r) ||
            fail_if_emptied(r, &old)))
        return;
    if (r->change.how == AT_OFFSET && r->change.offset != old.size && verify_unchecked_first(r))
        return;
    if (r->change.mode == 0)
        r->change.mode = old.version ? old.mode : MODE_FILE;
    if (r->upload.is_staged)
        change_commit(r, PUT);
    else if (r->change.how == APPEND)
        patch(r, &old, old.size, false);
    else if (r->change.how == HOW_ATTRIBUTES)
        replace_attributes(r);
    else if (r->change.how == AT_OFFSET)
        patch(r, &old, r->change.offset, true);
    else
        change_commit_small(r, PUT);
}

static void
granted_truncate(struct request *r)
{
    struct report report;
    struct entry old;
    enum outcome outcome = lookup_keeping_metadata(r, &old, &report);

    if (outcome != DONE) {
        request_failed(r, outcome, &report);
        return;
    }
    if (old.is_directory) {
        report_set(&report, REFUSED, CAUSE_IS_A_DIRECTORY,
            "Directory URI has no size to be set: %.400s", r->uri);
        request_answer(r, REFUSED, &report);
        return;
    }
    if (r->change.size > INT64_MAX) {
        answer_too_large(r, r->change.size);
        return;
    }
    if (r->change.size > 0 &&
        (fail_if_placeholder(r, &old) || recall(r) || fail_if_emptied(r, &old)))
        return;
    r->locked.old = old;
    r->change.mode = old.mode;
    if (r->change.size > 0 && verify_unchecked_first(r))
        return;
    if (is_small(r, r->change.size))
        commit_rebuilt(r, PUT, 0, r->change.size);
    else
        upload_begin(r, r->path, r->change.size, 0, false);
}

/*
 * Answer the removal of a missing path. In a cluster, the path must be absent on every node that
 * may lead.
 */
static void
answer_absent(struct request *r, enum outcome outcome, const struct report *report)
{
    if (outcome == DONE && r->router->conf->cluster.name)
        send_in_order(r->router,
            &(struct message){ .tag = AWAIT, .await = { r->number, .backup = view_of("primary") } },
            NULL);
    else
        request_answer(r, outcome, report);
}

static void
granted_delete(struct request *r)
{
    struct report report;
    struct entry old;
    enum outcome outcome = request_lookup(r, r->path, &old, &report);

    if (outcome != DONE && report.cause == CAUSE_NOT_FOUND) {
        answer_absent(r, check_conditions(r, NULL, &report), &report);
        return;
    }
    if (outcome == DONE && check_conditions(r, &old, &report) != DONE) {
        request_answer(r, REFUSED, &report);
        return;
    }
    if (outcome == DONE && old.is_directory && !r->change.recursive) {
        outcome = REFUSED;
        report.cause = CAUSE_DIRECTORY_NOT_EMPTY;
    }
    r->locked.old = old;
    if (outcome != DONE)
        request_failed(r, outcome, &report);
    else
        change_commit(r, old.is_directory ? REMOVE_TREE : REMOVE);
}

/* Return true if the path is an empty directory. Otherwise answer the request. */
static bool
require_empty(struct request *r)
{
    struct report report;
    bool has_names;
    const enum outcome outcome = request_has_children(r, &has_names, &report);

    if (outcome == DONE && !has_names)
        return true;
    if (outcome == DONE)
        request_answer(r,
            report_set(&report, REFUSED, CAUSE_DIRECTORY_NOT_EMPTY,
                "Directory is not empty: %.400s", r->uri),
            &report);
    else if (report.cause == CAUSE_NOT_FOUND)
        answer_absent(r, check_parents(r, r->path, &report), &report);
    else
        request_failed(r, outcome, &report);
    return false;
}

void
lock_if_empty(struct request *r)
{
    if (require_empty(r))
        change_lock(r);
}

/* Commit the removal as a REMOVE_TREE, because the directory may still have internal files. */
static void
granted_delete_empty(struct request *r)
{
    if (!require_empty(r))
        return;
    change_commit(r, REMOVE_TREE);
}

static void
granted_make(struct request *r)
{
    struct report report;
    struct entry old;
    enum outcome outcome = request_lookup(r, r->path, &old, &report);

    if (outcome == DONE)
        outcome = client_error_of_cause(&report, CAUSE_ALREADY_EXISTS, r->uri);
    else if (cause_is_absent(report.cause))
        outcome = check_parents(r, r->path, &report);
    else
        client_error_of_failure(r, &report, false);
    if (r->change.mode == 0)
        r->change.mode = MODE_DIRECTORY;
    if (outcome != DONE)
        request_answer(r, outcome, &report);
    else
        change_commit(r, MKDIR);
}

/* Check that a MOVE may use its new path. The report is already worded for the client. */
static enum outcome
check_target(struct request *r, const struct entry *from, struct report *report)
{
    struct entry to;
    enum outcome outcome = request_lookup(r, r->to, &to, report);

    if (outcome == DONE && to.is_directory)
        return client_error_of_cause(report, CAUSE_ALREADY_EXISTS, r->to_uri);
    if (outcome == DONE && from->is_directory)
        return client_error_of_cause(report, CAUSE_NOT_A_DIRECTORY, r->to_uri);
    if (is_absent(outcome, report))
        return check_parents(r, r->to, report);
    if (outcome != DONE)
        client_error_of_failure(r, report, true);
    return outcome;
}

/*
 * Check that the new URI may name a file. on_move() does not know the kind of the source, and
 * checks the target only as a directory. The bytes of a part may lie in a file of its directory.
 */
static enum outcome
target_takes_file(const struct request *r, struct report *report)
{
    struct view uri = view_of(r->to_uri);

    if (part_number_of(view_of(r->path)) > 0)
        return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
            "A part of an upload cannot be moved. Copy the part");
    if (uri.at[uri.length - 1] == '/') /* a MOVE ignores a final slash */
        uri.length--;
    return uri_permits(URI_FILE, uri, view_of(r->to), report);
}

/*
 * Refuse to move a directory onto the root of the buckets, or into or out of the uploads. The
 * directory would give wrong names to buckets, or lack its files on the backups.
 */
static enum outcome
target_takes_directory(const struct request *r, struct report *report)
{
    const struct view to = view_of(r->to);

    if (path_is_in_uploads(view_of(r->path)) || path_is_in_uploads(to) ||
        (path_is_in_buckets(to) && path_is_scope(to)))
        return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
            "A directory cannot be moved to " URI_S3 ", or to or from " URI_S3 UPLOADS_BUCKET);
    return DONE;
}

/*
 * Commit the RENAME of a file. The record carries the file's content, so a replay does not need to
 * find the file.
 */
static void
move_file(struct request *r, const struct entry *from)
{
    r->change.mode = from->mode;
    r->change.keeps_age = object_is_other_path(view_of(r->path), view_of(r->to));
    if (r->step.file.content_id) {
        change_commit(r, RENAME);
    } else if (verify_promoted_first(r) || fail_if_emptied(r, from)) {
        return;
    } else if (is_small(r, from->size) && !from->is_placeholder) {
        commit_rebuilt(r, RENAME, 0, from->size);
    } else {
        upload_link(r);
    }
}

static void
granted_move(struct request *r)
{
    struct report report;
    struct entry from;
    struct attributes attributes;
    enum outcome outcome = request_lookup_attributes(r, &from, &attributes, &report);

    if (outcome != DONE) {
        request_failed(r, outcome, &report);
        return;
    }
    if (path_is_under(view_of(r->to), view_of(r->path)))
        outcome = report_set(&report, REFUSED, CAUSE_INVALID_OPERATION,
            "Cannot move below itself: %.400s", r->uri);
    else
        outcome = check_target(r, &from, &report);
    if (outcome == DONE)
        outcome = (from.is_directory ? target_takes_directory : target_takes_file)(r, &report);
    r->locked.old = from;
    if (!from.is_directory) /* a replay writes the file again */
        request_set_attributes(r, attributes_view(&attributes));
    if (outcome != DONE)
        request_answer(r, outcome, &report);
    else if (from.is_directory)
        change_commit(r, RENAME);
    else
        move_file(r, &from);
}

static void
granted_mode(struct request *r)
{
    struct report report;
    struct entry old;
    enum outcome outcome = lookup_keeping_metadata(r, &old, &report);

    r->locked.old = old;
    request_add_bucket_id(r);
    if (outcome != DONE)
        request_failed(r, outcome, &report);
    else if (!verify_promoted_first(r)) /* the scan passes over a file that changes */
        change_commit(r, CHMOD);
}

static void
granted_release(struct request *r)
{
    struct attributes attributes;
    struct report report;
    const enum outcome outcome = request_lookup_attributes(r, &r->locked.old, &attributes, &report);
    const bool is_file = outcome == DONE && !r->locked.old.is_directory;

    if (r->step.file.content_id != 0 || (outcome != DONE && !cause_is_absent(report.cause))) {
        request_free(r);
        return;
    }
    if (is_file)
        request_set_attributes(r, attributes_view(&attributes));
    else /* a failed change has taken the file away */
        r->locked.old = (struct entry){ .size = SIZE_UNKNOWN };
    r->change.mode = r->locked.old.mode;
    change_commit_release(r);
}

static void
decide(struct request *r)
{
    switch (r->tag) {
    case WRITE:
    case ASSEMBLE: granted_write(r); break;
    case TRUNCATE: granted_truncate(r); break;
    case DELETE: granted_delete(r); break;
    case DELETE_EMPTY: granted_delete_empty(r); break;
    case MAKE: granted_make(r); break;
    case MOVE: granted_move(r); break;
    case MODE: granted_mode(r); break;
    case RELEASE_FILE: granted_release(r); break;
    case REWRITE_FILE:
    case REPAIR_FILE: granted_rewrite(r); break;
    default: break;
    }
}

void
change_granted(struct request *r)
{
    assert(path_lock_is_granted(&r->locked.lock) && !r->commit.is_sent);
    if (r->router->left_ms == 0)
        request_run(r, decide);
}

static void
on_granted(struct path_lock *lock)
{
    void *request = (char *) lock - offsetof(struct request, locked.lock);

    change_granted(request);
}

void
change_lock(struct request *r)
{
    r->locked.has_lock = true;
    r->locked.lock.granted = on_granted;
    path_lock_request(r->router->locks, &r->locked.lock, r->path, r->to);
}

void
change_unlock(struct request *r)
{
    r->locked.has_lock = false;
    path_lock_release(r->router->locks, &r->locked.lock);
}
