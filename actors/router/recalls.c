/*
 * recalls - the path locks for content that leaves the primary, or returns.
 *
 *     OFFLOAD             ──▶ lock ──▶ COMMIT of a RELEASE, refused if the file has changed
 *     OFFLOAD with id 0   ──▶ lock ──▶ RECALL: the content is released, damaged, or has an old key
 *     a change that needs the content ──RECALL──▶ RECALLED ──▶ as if granted now
 */

#include "actors/router/router_internal.h"

#include "base/log.h"
#include "base/memory.h"
#include "transport/commit.h"

#include <string.h>

/* Every read of a damaged file reports the damage again. */
static bool
is_being_mended(const struct router *self, struct view path)
{
    for (const struct request *r = self->requests; r; r = r->hh.next)
        if (r->is_damaged && view_is(path, r->path))
            return true;
    return false;
}

static void
begin_offload(struct router *self, const struct message_offload *m)
{
    struct request *r = memory_new(sizeof *r);

    r->is_damaged = m->damaged;
    r->router = self;
    r->number = self->next_number++;
    r->tag = OFFLOAD;
    r->path = view_dup(m->path);
    r->content_id = m->content_id;
    if (m->damaged)
        LOG(WARN, "mending", "path=%s", log_quote(r->path));
    body_init(&r->body);
    HASH_ADD(hh, self->requests, number, sizeof r->number, r);
    change_lock(r);
}

void
repair_primary(struct router *self, struct view path)
{
    if (!is_being_mended(self, path))
        begin_offload(self, &(struct message_offload){ .path = path, .damaged = true });
}

void
on_offload(void *arg, struct envelope *envelope)
{
    const struct message_offload *m = &envelope_message(envelope)->offload;

    if (m->damaged)
        repair_primary(arg, m->path);
    else
        begin_offload(arg, m);
}

static void
send_recall(struct request *r)
{
    send_journal(r->router,
        &(struct message){
            .tag = RECALL,
            .recall = { .request = r->number,
                .path = view_of(r->path),
                .rewrite = r->tag == OFFLOAD || r->is_damaged,
                .damaged = r->is_damaged },
        },
        NULL);
}

void
granted_offload(struct request *r)
{
    struct attributes attributes;
    struct report report;
    const enum outcome outcome = look_with_attributes(r, &r->old, &attributes, &report);
    const bool is_file = outcome == DONE && !r->old.is_directory;

    if (r->content_id == 0 && !r->has_ended && (is_file || r->is_damaged)) {
        send_recall(r);
        return;
    }
    if (r->content_id == 0 || r->file.content_id != 0 ||
        (outcome != DONE && !cause_is_absent(report.cause))) {
        request_free(r);
        return;
    }
    if (is_file)
        request_set_attributes(r, attributes_view(&attributes));
    else /* a failed change has taken the file away */
        r->old = (struct entry){ .size = SIZE_UNKNOWN };
    r->mode = r->old.mode;
    r->has_hash = true;
    memcpy(r->hash, r->file.recorded.hash, sizeof r->hash);
    change_commit(r, RELEASE);
}

bool
recall(struct request *r)
{
    if (r->file.content_id != 0)
        send_recall(r);
    return r->file.content_id != 0;
}

bool
prove_first(struct request *r)
{
    if (r->is_base_proved)
        return false;
    r->is_base_proved = r->is_damaged = true;
    send_recall(r);
    return true;
}

/* A file that the server may not read cannot be proved, but can be renamed. */
void
on_recalled(void *arg, struct envelope *envelope)
{
    const struct message_recalled *m = &envelope_message(envelope)->recalled;
    const bool was_right = m->cause == CAUSE_ALREADY_EXISTS;
    const enum outcome outcome = was_right ? DONE : m->outcome;
    struct request *r = request_find(arg, m->request);
    struct report report = { .cause = m->cause };

    ((struct router *) arg)->has_recalled |= !was_right;
    if (!r)
        return;
    snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
    r->is_damaged = false;
    r->was_recalled |= !was_right;
    if (r->is_committed) { /* the policy has sent the RECALL instead */
        r->is_committed = false;
        r->is_base_proved = r->is_staged;
        upload_drop_stage(r);
    }
    if (r->tag == OFFLOAD)
        request_answer(r, outcome, &report);
    else if (outcome == DONE || (r->is_base_proved && m->cause == CAUSE_PERMISSION_DENIED))
        change_granted(r);
    else
        request_failed(r, outcome, &report);
}
