/*
 * Executes the server's changes, and writes their content as the content arrives.  The tail of an
 * append waits until the worker has hashed its copy (actors/store/append/growth.h).
 */
#include "actors/worker/worker_internal.h"

#include "backends/request.h"
#include "base/memory.h"

#include <string.h>

static void
on_changed(struct change *change, enum outcome outcome, const struct report *report)
{
    job_send_ended((struct job *) change, outcome, report);
}

static void
on_consumed(struct change *change, size_t bytes)
{
    struct job *job = (struct job *) change;

    if (job->tells_taken)
        worker_send(job->mount->worker, job->mount->channel,
            &(struct message){ .tag = FAR_TAKEN, .far_taken = { job->ticket, bytes } }, NULL);
    held_consume(&job->held, bytes);
}

/* ---- appends -------------------------------------------------------------------------------- */

/* The server then sends the whole file. */
static void
refuse_tail(struct job *job)
{
    struct report report;

    if (job->proof) /* the change has begun */
        kind_of(job->mount)->cancel(job->mount->backend, &job->change);
    report_set(&report, RETRY, CAUSE_CONFLICT, "%s: cannot append to the copy of %s",
        job->mount->args.name, path_excerpt(job->path).text);
    job_send_ended(job, RETRY, &report);
}

/* NULL if the place cannot append the tail.  A kept version needs a file of its own. */
static struct growth *
proof_for(struct mount *mount, const struct change *change)
{
    struct report report;
    struct entry copy;

    if (!(kind_of(mount)->traits & EXTENDS) || mount->args.keep_days > 0 || !change->hash ||
        backend_look(kind_of(mount), mount->backend, change->path, &copy, &report) != DONE ||
        copy.size + change->size != change->whole)
        return NULL;
    return growth_new(&mount->prefixes, change->path, &copy, change->whole);
}

bool
change_reads_head(const struct job *job)
{
    return job->proof && growth_lacks_head(job->proof);
}

/* The server's credit limits the early bytes. */
static void
give(struct job *job, struct body *take)
{
    struct view bytes = body_view(take);

    if (change_reads_head(job)) {
        bytes_add(&job->early, bytes);
        return;
    }
    if (job->proof && !growth_add(job->proof, &job->mount->prefixes, &job->change, bytes)) {
        refuse_tail(job);
        return;
    }
    bytes = held_add(&job->held, take);
    put_note(job, bytes);
    kind_of(job->mount)->write(job->mount->backend, &job->change, bytes.at, bytes.length);
}

void
change_read_head(struct job *job)
{
    struct body early;

    if (!growth_read(job->proof, kind_of(job->mount), job->mount->backend, job->path)) {
        refuse_tail(job);
    } else if (!change_reads_head(job) && job->early.length > 0) {
        body_copy(&early, (struct view){ job->early.at, job->early.length });
        bytes_free(&job->early);
        give(job, &early);
        body_clear(&early);
    }
}

/* ---- changes -------------------------------------------------------------------------------- */

static void
take_attributes(struct job *job, struct view text)
{
    if (!job->attributes && text.length > 0)
        job->attributes = memory_new(sizeof *job->attributes);
    attributes_fill(job->attributes, text);
    if (job->attributes)
        job->change.attributes = attributes_view(job->attributes);
}

static void
begin_change(struct mount *mount, const struct message_far_change *m, struct body *body)
{
    struct job *job = job_new(mount, FAR_CHANGE, m->ticket, m->path, m->to);
    bool has_ended = false;

    job->change = (struct change){ .kind = (enum change_kind) m->kind,
        .path = job->path,
        .to = m->to.length > 0 ? job->to : NULL,
        .seq = ++mount->worker->changes,
        .size = m->size,
        .expected = m->expected,
        .mode = (uint32_t) m->mode,
        .mtime_ns = m->mtime_ns,
        .clear = m->clear,
        .is_aside = m->aside,
        .as_of = m->as_of,
        .whole = m->whole,
        .sets_attributes = m->sets_attributes,
        .hash = m->hash.length == sizeof job->hash ? job->hash : NULL,
        .ended = on_changed,
        .consumed = on_consumed };
    take_attributes(job, m->attributes);
    if (job->change.hash)
        memcpy(job->hash, m->hash.at, sizeof job->hash);
    if (!mount->is_up || m->kind >= STUB) {
        on_changed(&job->change, RETRY, &mount->down);
        return;
    }
    job->proof = m->whole > 0 ? proof_for(mount, &job->change) : NULL;
    if (m->whole > 0 && !job->proof) {
        refuse_tail(job);
        return;
    }
    /* A rename may move a directory. */
    prefixes_forget(&mount->prefixes, m->kind == RENAME ? NULL : job->to[0] ? job->to : job->path);
    job->has_ended = &has_ended;
    kind_of(mount)->begin(mount->backend, &job->change);
    if (!has_ended && m->kind == PUT && m->whole == 0 && link_resumes(m->size))
        put_send_has(job);
    if (!has_ended && body_view(body).length > 0)
        give(job, body);
    if (!has_ended)
        job->has_ended = NULL;
}

static void
on_change(struct mount *mount, const struct message_far_change *m, struct body *body)
{
    const bool may_resume = mount->is_up && m->kind == PUT && m->whole == 0 && mount->left_ms > 0;
    struct job *job = may_resume ? put_resume(mount, m) : NULL;

    if (!job) {
        begin_change(mount, m, body);
        return;
    }
    take_attributes(job, m->attributes);
    put_send_has(job);
}

/* NULL if the PUT has already failed: its bytes or its cancel may still arrive. */
static struct job *
put_of(const struct mount *mount, uint64_t ticket)
{
    struct job *job;

    HASH_FIND(hh, mount->jobs, &ticket, sizeof ticket, job);
    return job && job->tag == FAR_CHANGE && job->change.kind == PUT ? job : NULL;
}

static void
on_bytes(struct mount *mount, const struct message_far_bytes *m, struct body *body)
{
    struct job *job = put_of(mount, m->ticket);
    bool has_ended = false;

    if (!job)
        return;
    job->tells_taken = true;
    job->has_ended = &has_ended;
    if (body_view(body).length > 0)
        give(job, body);
    if (!has_ended && m->last)
        kind_of(mount)->finish(mount->backend, &job->change);
    if (!has_ended)
        job->has_ended = NULL;
}

void
change_cancel(struct job *job)
{
    kind_of(job->mount)->cancel(job->mount->backend, &job->change);
    job_free(job);
}

static void
cancel(struct mount *mount, uint64_t ticket)
{
    struct job *job = put_of(mount, ticket);

    if (job)
        change_cancel(job);
}

/* ---- flushes ---------------------------------------------------------------------------------- */

static void
on_flushed(struct flush *flush, enum outcome outcome, const struct report *report)
{
    struct job *job = (struct job *) flush;

    job->mount->is_unsure = job->mount->is_unsure || outcome != DONE;
    job_send_ended(job, outcome, report);
}

static void
on_flush(struct mount *mount, uint64_t ticket)
{
    const struct view none = { "", 0 };
    struct job *job = job_new(mount, FAR_FLUSH, ticket, none, none);

    job->flush.ended = on_flushed;
    if (mount->is_up)
        kind_of(mount)->flush(mount->backend, &job->flush);
    else
        on_flushed(&job->flush, RETRY, &mount->down);
}

void
change_receive(struct mount *mount, const struct message *message, struct body *body)
{
    if (message->tag == FAR_CHANGE)
        on_change(mount, &message->far_change, body);
    else if (message->tag == FAR_BYTES)
        on_bytes(mount, &message->far_bytes, body);
    else if (message->tag == FAR_FLUSH)
        on_flush(mount, message->far_flush.ticket);
    else
        cancel(mount, message->far_cancel.ticket);
}
