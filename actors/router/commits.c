/*
 * commits - send a change to the journal, and answer the client.
 */

#include "actors/router/router_internal.h"

#include "base/clock.h"
#include "base/content_hash.h"
#include "base/hex.h"
#include "transport/commit.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

/* Return the size of the file after a PUT, or before any other change. */
static uint64_t
size_of(const struct request *r, enum change_kind kind)
{
    if (kind == PUT)
        return r->result_size;
    return r->old.is_directory ? 0 : r->old.size;
}

/* Return the file's mtime after the change. The time is equal to the nanosecond in every place. */
static uint64_t
mtime_of_change(const struct request *r, enum change_kind kind)
{
    if (kind == RELEASE || kind == RENAME)
        return r->old.mtime_ns;
    if (kind == CHMOD && r->how != HOW_ATTRIBUTES)
        return r->old.is_directory ? r->mtime_ns : clock_wall_ns();
    return r->mtime_ns ? r->mtime_ns : clock_wall_ns();
}

static uint64_t
content_id_of(const struct request *r, enum change_kind kind)
{
    if (kind == RELEASE)
        return r->content_id;
    return kind == RENAME || kind == CHMOD ? r->file.content_id : 0;
}

static bool
builds_on_file(const struct request *r)
{
    return r->tag == TRUNCATE ? r->result_size > 0 : r->how != REPLACE && r->how != CREATE;
}

/* Return true if a watcher makes a file longer. Only then does anybody need to know. */
static bool
may_have_grown(const struct request *r, enum change_kind kind)
{
    return kind == PUT && r->session && r->session->is_watcher && r->old.version != 0 &&
        r->result_size > r->old.size && (r->how == REPLACE || r->how == APPEND);
}

/* `base` has the hash of the new content's start, even if the change does not build on the file. */
static bool
has_grown(const struct request *r, enum change_kind kind)
{
    return may_have_grown(r, kind) && fingerprint_is_known(&r->file.recorded) &&
        memcmp(r->base.hash, r->file.recorded.hash, sizeof r->base.hash) == 0;
}

void
change_commit(struct request *r, enum change_kind kind)
{
    const bool needs_base = r->how == APPEND || r->how == AT_OFFSET;
    struct message message = {
        .tag = COMMIT,
        .commit = {
            .request = r->number,
            .kind = kind,
            .is_tail = r->is_tail,
            .has_grown = has_grown(r, kind),
            .path = view_of(r->path),
            .to = view_of(r->to ? r->to : ""),
            .stage = view_of(r->is_staged ? r->stage : ""),
            .size = size_of(r, kind),
            .mode = r->mode,
            .mtime_ns = mtime_of_change(r, kind),
            .hash = { (const char *) r->hash, r->has_hash ? sizeof r->hash : 0 },
            .is_directory = (kind == RENAME || kind == CHMOD) && r->old.is_directory,
            .only_if_empty = r->tag == DELETE_EMPTY,
            .content_id = content_id_of(r, kind),
            .sets_attributes = r->sets_attributes,
            .lacks_base = needs_base && r->old.version == 0,
            .creates = r->how == CREATE,
            .is_verified = r->is_base_verified,
            .acks = r->acks,
            .timeout_ms = r->timeout_ms,
            .waits = r->waits,
            .has_content = r->has_content,
        },
    };
    struct body body;

    if (r->attributes)
        message.commit.attributes = attributes_view(r->attributes);
    if (r->base.size != r->old.size)
        r->base = (struct fingerprint){ .size = r->old.size };
    r->base.mtime_ns = r->old.mtime_ns;
    if (r->old.version != 0 && (kind == PUT ? builds_on_file(r) : fingerprint_is_known(&r->base)))
        message.commit.base = (struct view){ (const char *) &r->base, sizeof r->base };
    r->is_committed = true;
    body_move(&body, &r->body);
    send_in_order(r->router, &message, &body);
}

void
change_commit_small(struct request *r, enum change_kind kind)
{
    struct view bytes = body_view(&r->body);

    content_hash_of(bytes, r->hash);
    r->has_hash = true;
    r->result_size = bytes.length;
    r->has_content = true;
    if (r->how == REPLACE && may_have_grown(r, kind))
        content_hash_of((struct view){ bytes.at, (size_t) r->old.size }, r->base.hash);
    change_commit(r, kind);
}

/* Add what the router knows about the change, and send the answer. */
static void
send_answer(struct request *r, struct message_answer answer, struct body *copies)
{
    char hash[2 * sizeof r->hash + 1] = "";

    if (r->has_hash)
        hex_write(hash, r->hash, sizeof r->hash);
    answer.id = r->id;
    answer.size = r->result_size;
    answer.hash = view_of(hash);
    request_end(r, &(struct message){ .tag = ANSWER, .answer = answer }, copies);
}

static void
answer_committed(struct request *r, const struct message_committed *m, struct body *copies)
{
    struct report report = { .cause = m->cause };

    snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
    if (r->is_committed && m->outcome != DONE && m->seq == 0)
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
    const uint64_t timeout_ms = conf_wait_timeout_ms(conf, r->timeout_ms, r->waits);
    const uint64_t spent_ms = (clock_ns() - r->began_ns) / 1000000;
    const uint64_t backups = (uint64_t) __builtin_popcountll(conf_receivers(conf));

    if (timeout_ms == 0)
        return r->required < backups ? OTHERS_MS : 0;
    return timeout_ms - MIN(spent_ms, timeout_ms - 1);
}

void
change_hand_over_wait(struct request *r)
{
    struct report report;

    if (r->required == 0) { /* the journal has only delayed the answer */
        send_answer(r, (struct message_answer){ .outcome = DONE, .seq = r->seq }, NULL);
        return;
    }
    report_set(&report, RETRY, CAUSE_QUORUM,
        "the server restarted before the backups had the change; the primary has it as seq "
        "%" PRIu64,
        r->seq);
    send_answer(r,
        (struct message_answer){ .outcome = RETRY,
            .cause = report.cause,
            .reason = view_of(report.text),
            .seq = r->seq,
            .required = r->required,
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
    if (r->has_lock) {
        r->has_lock = false;
        path_lock_release(r->router->locks, &r->lock);
    }
    r->seq = m->seq;
    r->required = m->required;
    if (m->is_final)
        answer_committed(r, m, envelope_body(envelope));
    else if (!r->session)
        request_abandon(r);
}
