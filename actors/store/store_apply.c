#include "actors/store/store_internal.h"

#include "base/fault/fault.h"

#include <utlist.h>

void
apply_free(struct apply *apply)
{
    if (apply->store->turns)
        turn_end(apply);
    envelope_close(&apply->chunk);
    body_clear(&apply->body);
    free(apply->attributes);
    free(apply->path);
    free(apply->to);
    free(apply);
}

static void
on_change_ended(struct change *change, enum outcome outcome, const struct report *report)
{
    struct apply *apply = (struct apply *) change;
    struct store *self = apply->store;

    if (apply->has_ended)
        *apply->has_ended = true;
    if (change->has_left)
        host_post(self->host, "journal",
            &(struct message){ .tag = LEFT,
                .left = { view_of(apply->to ? apply->to : apply->path), change->content_id } },
            NULL);
    fault_point("ack");
    host_post(self->host, "journal",
        &(struct message){ .tag = APPLIED,
            .applied = { .attempt = change->seq,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text) } },
        NULL);
    DL_DELETE(self->started, apply);
    apply_free(apply);
}

static void
on_job_ended(void *store, void *apply, enum outcome outcome, const struct report *report)
{
    (void) store;
    on_change_ended(apply, outcome, report);
}

struct apply *
apply_new(struct store *self, const struct message_apply *m, struct body *take)
{
    struct apply *apply = memory_new(sizeof *apply);
    const bool is_encrypted = m->kind & BODY_IS_ENCRYPTED;

    apply->store = self;
    apply->path = view_dup(m->path);
    apply->to = m->to.length > 0 ? view_dup(m->to) : NULL;
    apply->attributes = m->attributes.length > 0 ? view_dup(m->attributes) : NULL;
    body_move(&apply->body, take);
    apply->compares = m->compares;
    apply->wanted = fingerprint_from(m->wanted);
    apply->wanted_seq = m->wanted_seq;
    apply->is_recall =
        (m->kind == PUT && !m->inlined) || m->kind == APPLY_PROVE || m->kind == APPLY_MEND;
    apply->change = (struct change){
        .kind = (enum change_kind)(m->kind & ~KIND_FLAGS),
        .path = apply->path,
        .to = apply->to,
        .seq = m->attempt,
        .size = is_encrypted ? body_view(&apply->body).length : m->size,
        .is_encrypted = is_encrypted,
        .mode = (uint32_t) m->mode,
        .mtime_ns = m->mtime_ns,
        .content_id = m->content_id,
        .whole = m->kind & IS_TAIL ? m->size : 0,
        .as_of = m->seq,
        .attributes = { apply->attributes, m->attributes.length },
        .sets_attributes = m->kind == CHMOD && m->was_ns != 0,
        .ended = on_change_ended,
    };
    return apply;
}

static void
start(struct apply *apply)
{
    struct store *self = apply->store;
    const struct view content = body_view(&apply->body);
    bool has_ended = false;

    DL_APPEND(self->started, apply);
    if (apply->change.kind == RENAME)
        prefixes_forget(&self->prefixes, NULL); /* may move a directory */
    else if (apply->change.whole == 0)
        prefixes_forget(&self->prefixes, apply->to ? apply->to : apply->path);
    if (apply->is_recall || apply->change.kind >= CHANGE_KINDS) {
        fiber_start(apply->is_recall ? &self->recalls : &self->fibers, store_job, on_job_ended,
            apply);
        return;
    }
    apply->has_ended = &has_ended;
    self->kind->begin(self->backend, &apply->change);
    if (has_ended)
        return;
    apply->has_ended = NULL;
    if (apply->change.kind == PUT && apply->change.size > 0)
        self->kind->write(self->backend, &apply->change, content.at, content.length);
}

void
applies_advance(struct store *self)
{
    if (self->is_advancing)
        return;
    self->is_advancing = true;
    while (self->waiting) {
        struct apply *apply = self->waiting;

        DL_DELETE(self->waiting, apply);
        start(apply);
    }
    self->is_advancing = false;
}
