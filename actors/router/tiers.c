/*
 * tiers - redirected files whose content leaves the primary, or comes back. A stub is the entry
 * that stays on the primary.
 *
 *     OFFLOAD ──▶ lock ──granted──▶ COMMIT of a STUB, refused if the file has changed
 *     a change that builds on a stub ──RECALL──▶ RECALLED ──▶ as if granted now
 *     OFFLOAD with id 0 ──▶ lock ──RECALL──▶ RECALLED    the content is elsewhere, not
 *                                                        encrypted as it should be, or damaged
 *     REPAIR of the primary ──▶ the same, and the client gets the result
 *
 * Both directions hold the lock on the path, so no client sees a partial file.
 */

#include "actors/router/router_internal.h"

#include "actors/policy/plan.h"
#include "base/log.h"
#include "base/memory.h"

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
mend_primary(struct router *self, struct view path)
{
    if (!is_being_mended(self, path))
        begin_offload(self, &(struct message_offload){ .path = path, .damaged = true });
}

bool
was_mended(const struct router *self, uint64_t version, uint64_t mtime_ns)
{
    for (size_t i = 0; i < MENDED_REMEMBERED; i++)
        if (self->mended[i].version == version && self->mended[i].mtime_ns == mtime_ns)
            return true;
    return false;
}

void
on_offload(void *arg, struct envelope *envelope)
{
    const struct message_offload *m = &envelope_message(envelope)->offload;

    if (m->damaged)
        mend_primary(arg, m->path);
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
    struct report report;
    struct entry entry;
    struct attributes attributes;
    const bool is_there =
        (r->content_id == 0 ? look_closely(r, &entry, &report)
                            : look_with_attributes(r, &entry, &attributes, &report)) == DONE;

    if (r->is_damaged && is_there && !was_mended(r->router, entry.version, entry.mtime_ns))
        r->router->mended[r->router->mended_count++ % MENDED_REMEMBERED] =
            (struct mended){ entry.version, entry.mtime_ns };
    if (r->is_damaged && (is_there || r->tag == REPAIR)) {
        send_recall(r);
        return;
    }
    if (r->content_id == 0 && is_there && recall(r, &entry))
        return;
    if (r->content_id == 0 ||
        (is_there ? entry.content_id != 0 : report.cause != CAUSE_NOT_FOUND)) {
        request_free(r);
        return;
    }
    if (!is_there || entry.is_directory) /* the journal does not know of this state */
        entry = (struct entry){ .size = SIZE_UNKNOWN };
    else
        request_set_attributes(r, attributes_view(&attributes));
    r->old = entry;
    r->mode = entry.mode;
    change_commit(r, STUB, 0);
}

/* Without this failure, the recall would repeat forever if the journal knows of no redirect. */
static void
did_not_come_back(struct request *r)
{
    struct report report;

    report_set(&report, RETRY, CAUSE_ELSEWHERE, "its content did not come back");
    request_failed(r, RETRY, &report);
}

bool
recall(struct request *r, const struct entry *old)
{
    const bool rewrites = r->tag == OFFLOAD && old->is_odd;

    if (old->content_id == 0 && !rewrites)
        return false;
    if (r->tag != OFFLOAD) {
        if (r->content_id == old->content_id) {
            did_not_come_back(r);
            return true;
        }
        r->content_id = old->content_id;
    }
    send_recall(r);
    return true;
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
    if (r->tag == REPAIR)
        request_answer(r, outcome, &report);
    else if (outcome == DONE || (r->is_base_proved && m->cause == CAUSE_PERMISSION_DENIED))
        change_granted(r);
    else if (r->tag == OFFLOAD)
        request_free(r);
    else
        request_failed(r, outcome, &report);
}

bool
moves_as_stub(const struct request *r, const struct entry *from)
{
    const struct conf *conf = r->router->conf;
    const struct conf_targets *before, *after;

    return from->content_id && plan_redirect(conf, r->path, from->size, &before) &&
        plan_redirect(conf, r->to, from->size, &after) && before->set == after->set;
}
