/*
 * changes - a client's change, from the request to the path lock.
 */

#include "actors/router/router_internal.h"

#include "actors/reader/reader.h"
#include "base/names/object.h"
#include "base/names/uri.h"

#include <inttypes.h>
#include <string.h>

/*
 * Store how long the change waits, and for how many backups. False: refused and answered. Too many
 * acks are an error here; only the configured count is reduced to the number of backups.
 */
static bool
set_ack_options(struct request *r, uint64_t acks, bool waits, uint64_t timeout_ms)
{
    const uint64_t durable = conf_durable_receivers(r->router->conf);
    const bool has_cache = durable != conf_receivers(r->router->conf);
    const int backups = __builtin_popcountll(durable);
    struct report report;

    r->change.acks = acks;
    r->change.waits = waits;
    r->change.timeout_ms = timeout_ms;
    if (acks == UINT64_MAX || acks <= (uint64_t) backups)
        return true;
    report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "the change asks for %" PRIu64 " acknowledgement%s, and the server has %d backup%s%s", acks,
        acks == 1 ? "" : "s", backups, backups == 1 ? "" : "s",
        has_cache ? "; a backup in memory does not count" : "");
    request_answer(r, REFUSED, &report);
    return false;
}

/*
 * Return true if the change leaves the copies of watched folders alone, or comes from a watcher. The
 * watcher would undo the change. `takes_tree`: all paths below go, too. False: refused and answered.
 */
static bool
require_outside_folders(struct request *r, const char *path, bool takes_tree)
{
    const struct conf *conf = r->router->conf;
    struct report report;

    for (size_t i = 0; i < conf->folder_count && !r->session->is_watcher; i++) {
        const struct conf_folder *folder = &conf->folders[i];
        const bool is_above = path_is_under(view_of(folder->target), view_of(path));

        if (!path_overlaps(view_of(folder->target), view_of(path)) || (is_above && !takes_tree))
            continue;
        report_set(&report, REFUSED, CAUSE_PERMISSION_DENIED,
            "%.300s is the copy of a watched folder. Make the change in that folder", folder->uri);
        request_answer(r, REFUSED, &report);
        return false;
    }
    return true;
}

/* Return true if the URI allows this use. False: refused and answered. */
static bool
require_permission(struct request *r, enum uri_use use, struct view uri, const char *path)
{
    struct report report;

    if (uri_permits(use, uri, view_of(path), &report) == DONE)
        return require_outside_folders(r, path, use != URI_DIRECTORY || path == r->to);
    request_answer(r, REFUSED, &report);
    return false;
}

static bool
require_valid_mode(struct request *r, uint64_t mode)
{
    struct report report;

    if (mode <= MODE_BITS)
        return true;
    report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT, "mode has other than permission bits");
    request_answer(r, REFUSED, &report);
    return false;
}

/* Return the reason why a WRITE with a body of this length is invalid, or NULL. */
static const char *
write_flaw(const struct message_write *m, uint64_t length)
{
    if (m->how > AT_OFFSET && m->how != HOW_ATTRIBUTES)
        return "WRITE: how is 0, 1, 2, 3 or 5";
    if (m->how == HOW_ATTRIBUTES && m->size != 0)
        return "WRITE: how = 5 takes no content";
    if (length > CHUNK_BYTES)
        return "WRITE: the body is longer than chunk_bytes";
    if (m->size != SIZE_UNKNOWN && m->size < length)
        return "WRITE: the body is longer than size";
    return NULL;
}

/* Return true if the request has no flaw, and a valid mode. False: refused and answered. */
static bool
require_no_flaw(struct request *r, const char *flaw, uint64_t mode)
{
    struct report report;

    if (!flaw)
        return require_valid_mode(r, mode);
    report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT, "%s", flaw);
    request_answer(r, REFUSED, &report);
    return false;
}

/* Each upload needs a descriptor, so a session may have only so many. False: refused and answered. */
static bool
require_upload_slot(struct request *r)
{
    struct report report;
    unsigned count = 0;

    for (const struct request *other = r->session->requests; other; other = other->hh_client.next)
        if (other->upload.expects_data || other->change.from)
            count++;
    if (count < UPLOADS_PER_SESSION)
        return true;
    report_set(&report, RETRY, CAUSE_BUSY, "more than %d uploads at once", UPLOADS_PER_SESSION);
    request_answer(r, RETRY, &report);
    return false;
}

/*
 * Stage a large body before the lock, with the file's current mode. Reject an impossible upload
 * before its data arrives, and check again afterwards.
 */
static void
stage_large(struct request *r)
{
    struct report report;
    struct entry old;
    enum outcome outcome = check_write(r, &old, &report);

    if (outcome != DONE) {
        request_answer(r, outcome, &report);
        return;
    }
    r->change.keeps_mode = r->change.mode == 0;
    if (r->change.keeps_mode)
        r->change.mode = old.version ? old.mode : MODE_FILE;
    if (r->change.from)
        upload_assemble(r);
    else
        upload_begin(r, NULL, 0, r->change.size, false);
}

/* Begin the upload of a whole file. DATA may arrive before the check in stage_large(). */
static void
begin_large(struct request *r)
{
    upload_take_body(r);
    request_run(r, stage_large);
}

/* Begin an append or a write at an offset: lock the path. DATA may arrive before the lock. */
static void
begin_patch(struct request *r)
{
    if (body_view(&r->body).length != r->change.size)
        upload_take_body(r);
    change_lock(r);
}

/*
 * Return true if a whole file goes into the log. In a batch, a larger one does so, too, because a
 * stage would make all the others wait for further syncs. But only a stage can share the blocks of
 * the client's file, or be a placeholder.
 */
static bool
goes_into_log(const struct request *r, const struct message_write *m)
{
    enum { BATCHED_FACTOR = 16 }; /* of journal_body_bytes */
    const struct conf *conf = r->router->conf;
    const bool needs_stage = r->upload.clone > 0 || r->change.is_served;

    return is_small(r, m->size) ||
        (m->is_batched && !needs_stage &&
            m->size <= BATCHED_FACTOR * conf->settings.journal_body_bytes &&
            m->size <= conf->settings.journal_segment_bytes / 2);
}

void
on_write(void *arg, struct envelope *envelope)
{
    const struct message_write *m = &envelope_message(envelope)->write;
    struct request *r = request_new(arg, envelope, m->id);

    if (r)
        upload_take_handover(r, m->handover);
    if (!r ||
        !require_no_flaw(r, write_flaw(m, body_view(envelope_body(envelope)).length), m->mode) ||
        !request_paths(r, m->uri, view_of("")) ||
        !require_permission(r, m->mtime_ns > 0 ? URI_PUT_BACK : URI_FILE, m->uri, r->path))
        return;
    if (!set_ack_options(r, m->acks, m->wait, m->timeout_ms))
        return;
    r->change.how = m->how;
    r->change.holes = m->holes;
    r->change.is_served = m->is_served && r->session->is_watcher && m->how == REPLACE;
    r->change.repeats = m->repeats;
    r->change.keeps_age = m->keeps_age && m->how == HOW_ATTRIBUTES;
    r->change.offset = m->offset;
    r->change.size = m->size;
    r->change.mode = (uint32_t) m->mode;
    r->change.mtime_ns = m->mtime_ns;
    request_expect_version(r, m->version);
    if (!take_attributes(r, m->attributes))
        return;
    body_move(&r->body, envelope_body(envelope));
    if (body_view(&r->body).length != r->change.size && !require_upload_slot(r))
        return;
    if (r->change.how == APPEND || r->change.how == AT_OFFSET)
        begin_patch(r);
    else if (body_view(&r->body).length == r->change.size && goes_into_log(r, m))
        change_lock(r);
    else
        begin_large(r);
}

/* Return the reason why an ASSEMBLE is invalid, or NULL. */
static const char *
assemble_flaw(const struct message_assemble *m, struct view parts)
{
    uint64_t count = 0, last = 0;
    struct message part;

    if (m->how != REPLACE && m->how != CREATE)
        return "ASSEMBLE: how is 0 or 2";
    for (; parts.length > 0; count++, last = part.part.number) {
        if (!message_next(&parts, &part) || part.tag != PART)
            return "ASSEMBLE: the body must hold only PARTs";
        if (part.part.number > PARTS_MAX || (count > 0 && (last == 0 || part.part.number <= last)))
            return "ASSEMBLE: the numbers must ascend between 1 and 10000, or be a single 0";
    }
    return count > 0 && m->from.length > 0 ? NULL : "ASSEMBLE: needs `from` and a PART";
}

void
on_assemble(void *arg, struct envelope *envelope)
{
    const struct message_assemble *m = &envelope_message(envelope)->assemble;
    struct request *r = request_new(arg, envelope, m->id);

    if (!r || !require_no_flaw(r, assemble_flaw(m, body_view(envelope_body(envelope))), m->mode) ||
        !require_upload_slot(r) || !request_paths(r, m->uri, m->from))
        return;
    r->change.from = r->to;
    r->to = NULL;
    r->change.how = m->how;
    r->change.mode = (uint32_t) m->mode;
    request_expect_version(r, m->version);
    if (!require_permission(r, URI_FILE, m->uri, r->path) ||
        !set_ack_options(r, m->acks, m->wait, m->timeout_ms) || !take_attributes(r, m->attributes))
        return;
    body_move(&r->body, envelope_body(envelope));
    request_run(r, stage_large);
}

void
on_truncate(void *arg, struct envelope *envelope)
{
    const struct message_truncate *m = &envelope_message(envelope)->truncate;
    struct request *r = request_new(arg, envelope, m->id);

    if (!r || !request_paths(r, m->uri, view_of("")) ||
        !require_permission(r, URI_FILE, m->uri, r->path))
        return;
    if (!set_ack_options(r, m->acks, m->wait, m->timeout_ms))
        return;
    r->change.size = m->size;
    change_lock(r);
}

void
on_delete(void *arg, struct envelope *envelope)
{
    const struct message_delete *m = &envelope_message(envelope)->delete;
    struct request *r = request_new(arg, envelope, m->id);

    if (!r || !request_paths(r, m->uri, view_of("")) ||
        !require_permission(r, URI_REMOVAL, m->uri, r->path))
        return;
    if (!set_ack_options(r, m->acks, m->wait, m->timeout_ms))
        return;
    r->change.recursive = m->recursive;
    r->conditions.stored_by = m->stored_by;
    request_expect_version(r, m->version);
    change_lock(r);
}

/*
 * Check the directory, then lock it and check again. Most directories are not empty. The first
 * check needs no lock, and so delays no write.
 */
void
on_delete_empty(void *arg, struct envelope *envelope)
{
    const struct message_delete_empty *m = &envelope_message(envelope)->delete_empty;
    struct request *r = request_new(arg, envelope, m->id);

    if (r && request_paths(r, m->uri, view_of("")) &&
        require_permission(r, URI_REMOVAL, m->uri, r->path) &&
        set_ack_options(r, m->acks, m->wait, m->timeout_ms))
        request_run(r, lock_if_empty);
}

void
on_make(void *arg, struct envelope *envelope)
{
    const struct message_make *m = &envelope_message(envelope)->make;
    struct request *r = request_new(arg, envelope, m->id);

    if (!r || !require_valid_mode(r, m->mode) || !request_paths(r, m->uri, view_of("")) ||
        !require_permission(r, URI_DIRECTORY, m->uri, r->path))
        return;
    if (!set_ack_options(r, m->acks, m->wait, m->timeout_ms) || !take_attributes(r, m->attributes))
        return;
    r->change.mode = (uint32_t) m->mode;
    change_lock(r);
}

void
on_move(void *arg, struct envelope *envelope)
{
    const struct message_move *m = &envelope_message(envelope)->move;
    struct request *r = request_new(arg, envelope, m->id);
    struct report report;

    if (!r || !request_paths(r, m->uri, m->to))
        return;
    if (!r->to || strcmp(r->path, r->to) == 0) {
        report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT,
            r->to ? "both names are the same" : "the new name is missing");
        request_answer(r, REFUSED, &report);
        return;
    }
    if (!require_permission(r, URI_REMOVAL, m->uri, r->path) ||
        !require_permission(r, URI_DIRECTORY, m->to, r->to) || !privacy_admits_move(r))
        return;
    if (!set_ack_options(r, m->acks, m->wait, m->timeout_ms))
        return;
    change_lock(r);
}

void
on_mode(void *arg, struct envelope *envelope)
{
    const struct message_mode *m = &envelope_message(envelope)->mode;
    struct request *r = request_new(arg, envelope, m->id);

    if (!r || !require_valid_mode(r, m->mode) || !request_paths(r, m->uri, view_of("")) ||
        !require_outside_folders(r, r->path, false))
        return;
    if (!set_ack_options(r, m->acks, m->wait, m->timeout_ms) || !take_attributes(r, m->attributes))
        return;
    r->change.mode = (uint32_t) m->mode;
    r->change.mtime_ns = m->mtime_ns;
    r->change.bucket_id = m->bucket_id;
    change_lock(r);
}
