/*
 * recalls - the path locks for content that leaves the primary, or returns.
 *
 *     RELEASE_FILE ──▶ lock ──▶ COMMIT of a RELEASE, refused if the file has changed
 *     REWRITE_FILE ──▶ lock ──▶ RECALL, if the file still exists
 *     REPAIR_FILE  ──▶ lock ──▶ RECALL
 *     a change that needs the content ──RECALL──▶ RECALLED ──▶ as if granted now
 */

#include "actors/router/router_internal.h"

#include "base/log.h"

/*
 * Return true if a repair of the path is open. Every read of a damaged file reports the damage
 * again.
 */
static bool
is_being_repaired(const struct router *self, struct view path)
{
    for (const struct request *r = self->requests; r; r = r->hh.next)
        if (r->recall.is_damaged && view_is(path, r->path))
            return true;
    return false;
}

void
repair_primary(struct router *self, struct view path)
{
    struct request *r;

    if (is_being_repaired(self, path))
        return;
    r = request_new_internal(self, REPAIR_FILE, path);
    r->recall.is_damaged = true;
    LOG(WARN, "repairing", "path=%s", log_quote(r->path));
    change_lock(r);
}

void
on_repair_file(void *arg, struct envelope *envelope)
{
    repair_primary(arg, envelope_message(envelope)->repair_file.path);
}

void
on_rewrite_file(void *arg, struct envelope *envelope)
{
    const struct message_rewrite_file *m = &envelope_message(envelope)->rewrite_file;

    change_lock(request_new_internal(arg, REWRITE_FILE, m->path));
}

void
on_release_file(void *arg, struct envelope *envelope)
{
    const struct message_release_file *m = &envelope_message(envelope)->release_file;
    struct request *r = request_new_internal(arg, RELEASE_FILE, m->path);

    r->recall.content_id = m->content_id;
    change_lock(r);
}

static void
send_recall(struct request *r)
{
    send_journal(r->router,
        &(struct message){
            .tag = RECALL,
            .recall = { .request = r->number,
                .path = view_of(r->path),
                .rewrite = r->is_internal || r->recall.is_damaged,
                .damaged = r->recall.is_damaged },
        },
        NULL);
}

void
granted_rewrite(struct request *r)
{
    struct attributes attributes;
    struct report report;
    struct entry old;
    const enum outcome outcome = request_lookup_attributes(r, &old, &attributes, &report);
    const bool is_file = outcome == DONE && !old.is_directory;

    if (!r->has_ended && (is_file || r->recall.is_damaged))
        send_recall(r);
    else
        request_free(r);
}

bool
recall(struct request *r)
{
    if (r->step.file.content_id != 0)
        send_recall(r);
    return r->step.file.content_id != 0;
}

bool
verify_first(struct request *r)
{
    if (r->recall.is_base_verified)
        return false;
    r->recall.is_base_verified = r->recall.is_damaged = true;
    send_recall(r);
    return true;
}

/*
 * Continue the request that has waited for a RECALL. A file that the server may not read cannot be
 * verified, but can be renamed.
 */
void
on_recalled(void *arg, struct envelope *envelope)
{
    const struct message_recalled *m = &envelope_message(envelope)->recalled;
    struct request *r = request_find(arg, m->request);
    struct report report = { .cause = m->cause };

    ((struct router *) arg)->has_recalled |= !m->was_right;
    if (!r)
        return;
    snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
    r->recall.is_damaged = false;
    r->recall.was_recalled |= !m->was_right;
    if (r->commit.is_sent) { /* the policy has sent the RECALL instead */
        commit_take_back(r);
        r->recall.is_base_verified = r->upload.is_staged;
        upload_drop_stage(r);
    }
    if (r->is_internal)
        request_answer(r, m->outcome, &report);
    else if (m->outcome == DONE ||
        (r->recall.is_base_verified && m->cause == CAUSE_PERMISSION_DENIED))
        change_granted(r);
    else
        request_failed(r, m->outcome, &report);
}
