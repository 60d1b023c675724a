/*
 * commits - send a change to the journal, and answer the client.
 */

#include "actors/router/router_internal.h"

#include "base/clock.h"
#include "base/content_hash.h"
#include "base/hex.h"
#include "transport/commit.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

/* Return the size of the file after a PUT, or before any other change. */
static uint64_t
size_of(const struct request *r, enum change_kind kind)
{
    if (kind == PUT)
        return r->commit.result_size;
    return r->locked.old.is_directory ? 0 : r->locked.old.size;
}

/* Return the file's mtime after the change. The time is equal to the nanosecond in every place. */
static uint64_t
mtime_of_change(const struct request *r, enum change_kind kind)
{
    if (kind == RELEASE || kind == RENAME)
        return r->locked.old.mtime_ns;
    if (kind == CHMOD && r->change.how != HOW_ATTRIBUTES)
        return r->locked.old.is_directory ? r->change.mtime_ns : clock_wall_ns();
    if (r->upload.mtime_ns != 0)
        return r->upload.mtime_ns;
    return r->change.mtime_ns ? r->change.mtime_ns : clock_wall_ns();
}

static uint64_t
content_id_of(const struct request *r, enum change_kind kind)
{
    if (kind == RELEASE)
        return r->recall.content_id;
    return kind == RENAME || kind == CHMOD ? r->step.file.content_id : 0;
}

static bool
builds_on_file(const struct request *r)
{
    return r->tag == TRUNCATE ? r->commit.result_size > 0
                              : r->change.how != REPLACE && r->change.how != CREATE;
}

/* Return true if a watcher makes a file longer. Only then does anybody need to know. */
static bool
may_have_grown(const struct request *r, enum change_kind kind)
{
    return kind == PUT && r->session && r->session->is_watcher && r->locked.old.version != 0 &&
        r->commit.result_size > r->locked.old.size &&
        (r->change.how == REPLACE || r->change.how == APPEND);
}

/* `base` has the hash of the new content's start, even if the change does not build on the file. */
static bool
has_grown(const struct request *r, enum change_kind kind)
{
    return may_have_grown(r, kind) && fingerprint_is_known(&r->step.file.recorded) &&
        memcmp(r->commit.base.hash, r->step.file.recorded.hash, sizeof r->commit.base.hash) == 0;
}

void
commit_note_base(struct request *r, struct view old_bytes)
{
    r->commit.base.size = old_bytes.length;
    content_hash_of(old_bytes, r->commit.base.hash);
}

void
commit_note_stage(struct request *r, const struct message_staged *m)
{
    r->commit.base.size = r->upload.base_bytes;
    r->commit.result_size = m->size;
    r->commit.is_placeholder = m->is_placeholder;
    content_hash_from(r->commit.base.hash, m->head_hash);
    r->commit.has_hash = m->hash.length == sizeof r->commit.hash;
    if (r->commit.has_hash)
        memcpy(r->commit.hash, m->hash.at, sizeof r->commit.hash);
}

void
change_commit(struct request *r, enum change_kind kind)
{
    const bool needs_base = r->change.how == APPEND || r->change.how == AT_OFFSET;
    struct message message = {
        .tag = COMMIT,
        .commit = {
            .request = r->number,
            .kind = kind,
            .is_tail = r->locked.is_tail,
            .has_grown = has_grown(r, kind),
            .is_placeholder = kind == PUT ? r->commit.is_placeholder : r->locked.old.is_placeholder,
            .path = view_of(r->path),
            .to = view_of(r->to ? r->to : ""),
            .stage = view_of(r->upload.is_staged ? r->upload.stage : ""),
            .size = size_of(r, kind),
            .mode = r->change.mode,
            .mtime_ns = mtime_of_change(r, kind),
            .hash = { (const char *) r->commit.hash, r->commit.has_hash ? sizeof r->commit.hash : 0 },
            .is_directory = (kind == RENAME || kind == CHMOD) && r->locked.old.is_directory,
            .only_if_empty = r->tag == DELETE_EMPTY,
            .content_id = content_id_of(r, kind),
            .sets_attributes = r->commit.sets_attributes,
            .stored_position = r->change.keeps_age ? r->locked.old.stored_position : 0,
            .lacks_base = needs_base && r->locked.old.version == 0,
            .creates = r->change.how == CREATE,
            .is_verified = r->recall.is_base_verified,
            .acks = r->change.acks,
            .timeout_ms = r->change.timeout_ms,
            .waits = r->change.waits,
            .has_content = r->commit.has_content,
        },
    };
    struct body body;

    assert(path_lock_is_granted(&r->locked.lock));
    assert(!r->commit.is_sent && !r->upload.expects_data);
    if (r->conditions.attributes)
        message.commit.attributes = attributes_view(r->conditions.attributes);
    if (r->commit.base.size != r->locked.old.size)
        r->commit.base = (struct fingerprint){ .size = r->locked.old.size };
    r->commit.base.mtime_ns = r->locked.old.mtime_ns;
    if (r->locked.old.version != 0 &&
        (kind == PUT ? builds_on_file(r) : fingerprint_is_known(&r->commit.base)))
        message.commit.base =
            (struct view){ (const char *) &r->commit.base, sizeof r->commit.base };
    r->commit.is_sent = true;
    body_move(&body, &r->body);
    send_in_order(r->router, &message, &body);
}

void
change_commit_small(struct request *r, enum change_kind kind)
{
    struct view bytes = body_view(&r->body);
    struct report report;

    if (placeholder_refuse_as_content(bytes, &report) != DONE) {
        request_answer(r, REFUSED, &report);
        return;
    }
    content_hash_of(bytes, r->commit.hash);
    r->commit.has_hash = true;
    r->commit.result_size = bytes.length;
    r->commit.has_content = true;
    if (r->change.how == REPLACE && may_have_grown(r, kind))
        content_hash_of((struct view){ bytes.at, (size_t) r->locked.old.size },
            r->commit.base.hash);
    change_commit(r, kind);
}

void
change_commit_attributes(struct request *r)
{
    r->commit.sets_attributes = true;
    r->commit.result_size = r->locked.old.size;
    change_commit(r, CHMOD);
}

void
change_commit_release(struct request *r)
{
    r->commit.has_hash = true;
    memcpy(r->commit.hash, r->step.file.recorded.hash, sizeof r->commit.hash);
    change_commit(r, RELEASE);
}

void
commit_take_back(struct request *r)
{
    r->commit.is_sent = false;
}

/* Add what the router knows about the change, and send the answer. */
static void
send_answer(struct request *r, struct message_answer answer, struct body *copies)
{
    char hash[2 * sizeof r->commit.hash + 1] = "";

    if (r->commit.has_hash)
        hex_write(hash, r->commit.hash, sizeof r->commit.hash);
    answer.id = r->id;
    answer.size = r->commit.result_size;
    answer.hash = view_of(hash);
    request_end(r, &(struct message){ .tag = ANSWER, .answer = answer }, copies);
}

static void
answer_committed(struct request *r, const struct message_committed *m, struct body *copies)
{
    struct report report = { .cause = m->cause };

    snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
    if (r->commit.is_sent && m->outcome != DONE && m->seq == 0)
        client_error_of_failure(r, &report, false);
    send_answer(r,
        (struct message_answer){ .outcome = m->outcome,
            .cause = m->cause,
            .reason = view_of(report.text),
            .seq = m->seq,
            .required = m->required,
            .acked = m->acked },
        copies);
}

/*
 * Return the time that is left for the wait; 0: no limit. The next server waits for every backup,
 * so a change that needs only some of them always gets a limit: the others may be down.
 */
static uint64_t
rest_of_wait_ms(const struct request *r)
{
    enum { OTHERS_MS = 30000 };
    const struct conf *conf = r->router->conf;
    const uint64_t timeout_ms = conf_wait_timeout_ms(conf, r->change.timeout_ms, r->change.waits);
    const uint64_t spent_ms = (clock_ns() - r->began_ns) / 1000000;
    const uint64_t backups = (uint64_t) __builtin_popcountll(conf_receivers(conf));

    if (timeout_ms == 0)
        return r->commit.required < backups ? OTHERS_MS : 0;
    return timeout_ms - MIN(spent_ms, timeout_ms - 1);
}

void
change_hand_over_wait(struct request *r)
{
    struct report report;

    if (r->commit.required == 0) { /* the journal has only delayed the answer */
        send_answer(r, (struct message_answer){ .outcome = DONE, .seq = r->commit.seq }, NULL);
        return;
    }
    report_set(&report, RETRY, CAUSE_QUORUM,
        "the server restarted before the backups had the change; the primary has it as seq "
        "%" PRIu64,
        r->commit.seq);
    send_answer(r,
        (struct message_answer){ .outcome = RETRY,
            .cause = report.cause,
            .reason = view_of(report.text),
            .seq = r->commit.seq,
            .required = r->commit.required,
            .count = rest_of_wait_ms(r),
            .is_busy = true },
        NULL);
}

void
on_committed(void *arg, struct envelope *envelope)
{
    const struct message_committed *m = &envelope_message(envelope)->committed;
    struct request *r = request_find(arg, m->request);

    sessions_send_news(arg, NEWS_OF_FILES);
    if (!r)
        return;
    change_unlock(r);
    r->commit.seq = m->seq;
    r->commit.required = m->required;
    if (m->is_final)
        answer_committed(r, m, envelope_body(envelope));
    else if (!r->session)
        request_abandon(r);
}
