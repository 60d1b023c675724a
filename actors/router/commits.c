/*
 * commits - send a change to the journal, and answer the client.
 */

#include "actors/router/router_internal.h"

#include "actors/policy/plan.h"
#include "actors/store/store.h"
#include "backends/encrypted/encrypted.h"
#include "base/clock.h"
#include "base/content_hash.h"
#include "base/hex.h"

#include <string.h>

/*
 * --wait waits for every backup that the policies select. The configured count is limited to these
 * backups, even to zero.
 */
static uint64_t
acks_of(const struct request *r, uint64_t targets)
{
    const struct conf *conf = r->router->conf;

    if (r->waits)
        return (uint64_t) __builtin_popcountll(targets);
    if (r->acks != UINT64_MAX)
        return r->acks;
    return conf->sync_type == SYNC_SYNC && targets != 0 ? conf->write_ack_count : 0;
}

static uint64_t
timeout_of(const struct request *r)
{
    if (r->timeout_ms > 0)
        return r->timeout_ms;
    return r->waits ? 0 : r->router->conf->write_ack_timeout_ms;
}

static uint64_t
targets_of(struct request *r, enum change_kind kind)
{
    struct subject subject = {
        .kind = kind,
        .path = r->path,
        .to = r->to,
        .size = kind == PUT ? r->result_size : r->old.size,
        .is_directory = r->old.is_directory,
    };

    if (kind == STUB)
        return 0; /* the backups already have the content */
    if (r->tag == DELETE_EMPTY)
        return r->router->targets;
    return plan_targets(r->router->conf, r->router->targets, &subject);
}

/* The size of the file after a PUT, or before any other change. */
static uint64_t
size_of(const struct request *r, enum change_kind kind)
{
    if (kind == PUT)
        return r->result_size;
    return r->old.is_directory ? 0 : r->old.size;
}

/* The file's mtime: the time of the write, equal to the nanosecond in every place. */
static enum outcome
find_mtime(struct request *r, enum change_kind kind, uint64_t *mtime_ns, struct report *report)
{
    struct entry stage;
    enum outcome outcome;

    if (kind == STUB || kind == RENAME) {
        *mtime_ns = r->old.mtime_ns;
        return DONE;
    }
    if (kind == CHMOD) {
        *mtime_ns = r->old.is_directory ? r->mtime_ns : clock_wall_ns();
        return DONE;
    }
    if (!r->is_staged) {
        *mtime_ns = r->mtime_ns ? r->mtime_ns : clock_wall_ns();
        return DONE;
    }
    outcome = look(r, r->stage, &stage, report);
    if (outcome == DONE)
        *mtime_ns = stage.mtime_ns;
    return outcome;
}

static void
change_plan(struct request *r, struct message_commit *m)
{
    const enum change_kind kind = (enum change_kind)(m->kind & ~KIND_FLAGS);

    m->targets = targets_of(r, kind);
    m->lacks_base = (r->how == APPEND || r->how == AT_OFFSET || r->repairs) && r->old.version == 0;
    m->repairs = r->repairs;
    m->acks = acks_of(r, m->targets);
    m->timeout_ms = timeout_of(r);
}

/* The encryption keys, or NULL. */
static struct keys *
keys_of(const struct request *r)
{
    const struct encrypted_args *encrypted = &r->router->args->primary.encrypted;

    return is_encrypting(encrypted) ? encrypted->keys : NULL;
}

static void
commit(struct request *r, enum change_kind kind, uint64_t inode, uint64_t mtime_ns)
{
    struct message message = {
        .tag = COMMIT,
        .commit = {
            .request = r->number,
            .kind = kind | (r->is_encrypted ? BODY_IS_ENCRYPTED : 0) | (r->is_tail ? IS_TAIL : 0),
            .path = view_of(r->path),
            .to = view_of(r->to ? r->to : ""),
            .stage = view_of(r->is_staged ? r->stage : ""),
            .size = size_of(r, kind),
            .mode = r->mode,
            .mtime_ns = mtime_ns,
            .hash = { (const char *) r->hash, r->has_hash ? sizeof r->hash : 0 },
            .inode = inode,
            .content_id = kind == STUB ? r->content_id : kind == RENAME ? r->old.content_id : 0,
            .was_ns = r->was_ns,
        },
    };
    struct body body;

    if (r->attributes && keys_of(r))
        attributes_encrypt(keys_of(r), r->path, r->attributes);
    if (r->attributes)
        message.commit.attributes = attributes_view(r->attributes);
    r->base.mtime_ns = r->old.mtime_ns;
    if (r->old.version != 0 && r->base.size == r->old.size)
        message.commit.base = fingerprint_view(&r->base);
    r->is_committed = true;
    change_plan(r, &message.commit);
    body_move(&body, &r->body);
    send_journal(r->router, &message, &body);
}

void
change_commit(struct request *r, enum change_kind kind, uint64_t inode)
{
    struct report report;
    uint64_t mtime_ns;
    const enum outcome outcome = find_mtime(r, kind, &mtime_ns, &report);

    if (outcome == DONE)
        commit(r, kind, inode, mtime_ns);
    else
        request_failed(r, outcome, &report);
}

/* Encrypt once, for the journal and all places. */
static void
ask_to_encrypt(struct request *r, enum change_kind kind)
{
    struct body body;

    r->encrypted_for = kind;
    body_move(&body, &r->body);
    host_post(r->router->host, "encryption",
        &(struct message){
            .tag = ENCRYPT,
            .encrypt = { .request = r->number, .path = view_of(kind == RENAME ? r->to : r->path) },
        },
        &body);
}

void
on_encrypted(void *arg, struct envelope *envelope)
{
    struct request *r = request_find(arg, envelope_message(envelope)->encrypted.request);

    if (!r)
        return; /* the client is gone */
    body_move(&r->body, envelope_body(envelope));
    r->is_encrypted = true;
    change_commit(r, r->encrypted_for, 0);
}

void
change_commit_small(struct request *r, enum change_kind kind)
{
    struct view bytes = body_view(&r->body);

    content_hash_of(bytes, r->hash);
    r->has_hash = true;
    r->result_size = bytes.length;
    if (keys_of(r))
        ask_to_encrypt(r, kind);
    else
        change_commit(r, kind, 0);
}

static void
answer_committed(struct request *r, const struct message_committed *m, struct body *copies)
{
    char hash[2 * sizeof r->hash + 1] = "";
    struct report report = { .cause = m->cause };

    if (r->has_hash)
        hex_write(hash, r->hash, sizeof r->hash);
    snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
    if (r->is_committed && m->outcome != DONE && m->seq == 0)
        client_error_of_failure(r, &report,
            false); /* reword the primary's message for the client */
    request_end(r,
        &(struct message){
            .tag = ANSWER,
            .answer = { .id = r->id,
                .outcome = m->outcome,
                .cause = m->cause,
                .reason = view_of(report.text),
                .seq = m->seq,
                .size = r->result_size,
                .hash = view_of(hash),
                .required = m->required,
                .acked = m->acked },
        },
        copies);
}

void
on_committed(void *arg, struct envelope *envelope)
{
    const struct message_committed *m = &envelope_message(envelope)->committed;
    struct request *r = request_find(arg, m->request);

    if (!r)
        return;
    if (r->has_lock) {
        r->has_lock = false;
        path_lock_release(r->router->locks, &r->lock);
    }
    if (m->is_final)
        answer_committed(r, m, envelope_body(envelope));
    else if (!r->session)
        request_abandon(r);
}
