/*
 * redirected - keeps the table of redirected files in step with each change.
 *
 * Each redirected file has a row in the catalog's table `redirected`. Its holders store the
 * content, and the primary releases its own copy.
 *
 *     change of the path               effect on the row
 *     -----------------------------    ------------------------------------------------
 *     PUT, or RENAME under a rule      new row: the content is on the primary, and
 *                                        offload.c will move it
 *     RELEASE                          the primary no longer has the content
 *     RENAME of a redirected file,     the row moves, and keeps its content id
 *       or of a directory                (see also renames.c)
 *     any other change                 the row is deleted
 *
 * The content id is the seq of the change that wrote the content. That makes it unique, and
 * independent of the file's name.
 *
 * A standby receives each row of this table from its leader, together with the file's ordinary row.
 * In a cluster, a RELEASE and every later change of the holders therefore give that row a new
 * position.
 */

#include "actors/journal/redirect/redirect_internal.h"

#include "actors/policy/rules.h"
#include "base/mtime.h"

static void
forget_file(struct journal *self, const char *path)
{
    struct catalog_redirected redirected;

    if (!catalog_redirected_get(self->catalog, path, &redirected))
        return;
    if (redirected.is_released)
        map_changes(self, path);
    catalog_redirected_forget(self->catalog, path);
}

/* Forget the row of the path, and all rows below it. */
static void
forget_tree(struct journal *self, const char *path)
{
    struct catalog_redirected redirected;

    if (catalog_redirected_get(self->catalog, path, &redirected) && redirected.is_released)
        map_changes(self, path);
    catalog_redirected_forget(self->catalog, path);
}

/* The path has new content, so forget its row. It gets a new one only if a rule redirects it. */
static void
note_content(struct journal *self, const char *path, const struct op *op)
{
    forget_file(self, path);
    if (op->is_placeholder || !rules_redirect_targets(self->conf, path, op->size))
        return;
    redirected_put(self,
        &(struct catalog_redirected){ .path = path,
            .content_id = op->seq,
            .size = op->size,
            .mtime_ns = op->mtime_ns,
            .mode = op->mode,
            .is_open = true });
}

/*
 * Mark the file as released. We build the row from the record, because a replay cannot rely on the
 * table:
 *
 *     1. `config apply` redirects an existing file. Its row and generated id are not logged.
 *     2. The RELEASE is logged, and the primary removes the content.
 *     3. The server crashes before the next checkpoint, which takes the row with it.
 *
 * Outside a replay we prefer the table's holders, since more may have joined after the record was
 * written.
 *
 * This serves invariant 2.
 * Test: the scene replayed_release.
 */
static void
note_released(struct journal *self, const struct op *op)
{
    struct catalog_redirected known;
    const bool is_known = catalog_redirected_get(self->catalog, op->path, &known) &&
        known.content_id == op->content_id;

    if (is_known && known.is_released)
        return; /* a checkpoint has already saved this release */
    offload_forget_request(self, op->content_id);
    redirected_put(self,
        &(struct catalog_redirected){ .path = op->path,
            .content_id = op->content_id,
            .holders = is_known && !self->replay ? known.holders : body_view(&op->body),
            .size = op->size,
            .mtime_ns = op->mtime_ns,
            .mode = op->mode,
            .is_released = true,
            .is_open = true,
            .is_moved = true });
    map_changes(self, op->path);
    redirected_replicate(self, op->path);
}

static void
note_mode(struct journal *self, const struct op *op)
{
    struct catalog_redirected redirected;

    if (!catalog_redirected_get(self->catalog, op->path, &redirected))
        return;
    redirected.mode = op->mode;
    if (op->sets_attributes)
        redirected.mtime_ns = op->mtime_ns;
    redirected_put(self, &redirected);
}

static bool
is_same_file(const struct catalog_redirected *file, const struct op *op)
{
    return file->size == op->size && mtime_is_near(op->mtime_ns, file->mtime_ns);
}

/*
 * Move the row of a renamed file. It keeps its content id if it is released, or if it is unchanged
 * and still redirected. Otherwise we treat it as a new write, whose content the log has.
 */
static void
rename_file(struct journal *self, const struct op *op)
{
    const bool is_released = op->content_id != 0;
    struct catalog_redirected file;
    const bool keeps_id = catalog_redirected_get(self->catalog, op->path, &file) &&
        (is_released ||
            (rules_redirect_targets(self->conf, op->to, op->size) && is_same_file(&file, op)));

    if (keeps_id) {
        file.path = op->to;
        file.is_released = is_released;
        file.is_open = file.is_moved = true;
        redirected_put(self, &file);
        offload_forget_request(self, file.content_id);
    }
    forget_file(self, op->path);
    if (is_released)
        map_changes(self, op->to);
    else if (!keeps_id)
        note_content(self, op->to, op);
}

static void
note_rename(struct journal *self, const struct op *op)
{
    if (!op->is_directory) {
        forget_file(self, op->to);
        rename_file(self, op);
        return;
    }
    forget_tree(self, op->to);
    maps_moved(self, op->path, op->to);
    catalog_redirected_move(self->catalog, op->path, op->to);
    renames_note(self, op);
}

/* On a standby, take over the leader's row of a file. */
static void
note_from_leader(struct journal *self, const struct op *op)
{
    const struct message_redirect m = op_redirect(op);
    const char *path = op->to ? op->to : op->path;

    if (op->kind == REMOVE_TREE)
        forget_tree(self, op->path);
    else
        forget_file(self, op->path);
    if (op->to)
        forget_file(self, op->to);
    if (m.content_id == 0)
        return;
    redirected_put(self,
        &(struct catalog_redirected){ .path = path,
            .content_id = m.content_id,
            .holders = m.holders,
            .size = op->size,
            .mtime_ns = op->mtime_ns,
            .mode = op->mode,
            .is_released = m.released,
            .is_open = m.open,
            .is_moved = m.moved });
    if (m.released)
        map_changes(self, path);
}

void
redirected_note(struct journal *self, const struct op *op)
{
    self->redirects->are_used |= op->content_id != 0 || op->leader_row.redirect.length > 0;
    if (!self->redirects->are_used)
        return;
    if (op->leader_row.is_from_leader && !op_renames_directory(op)) {
        note_from_leader(self, op);
        return;
    }
    if (op->content_id != 0 && op->seq > self->redirects->released_seq)
        self->redirects->released_seq = op->seq;
    switch (op->kind) {
    case PUT: note_content(self, op->path, op); break;
    case RELEASE: note_released(self, op); break;
    case CHMOD: note_mode(self, op); break;
    case RENAME: note_rename(self, op); break;
    case REMOVE: forget_file(self, op->path); break;
    case REMOVE_TREE: forget_tree(self, op->path); break;
    case MKDIR:
    case LINK: break;
    }
}

static struct release_facts
release_facts_of(struct journal *self, const struct op *op, struct catalog_redirected *file)
{
    if (!catalog_redirected_get(self->catalog, op->path, file))
        return (struct release_facts){ .is_current = false };
    return (struct release_facts){
        .is_current = file->content_id == op->content_id && !file->is_released,
        .is_gone = op->size == SIZE_UNKNOWN,
        .differs = !is_same_file(file, op),
        .has_target = rules_redirect_targets(self->conf, op->path, op->size) != 0,
        .has_holder = decide_offload(holders_facts(self, file)) == OFFLOAD_RELEASE,
    };
}

/*
 * Check that a RELEASE is still safe now that the path is locked, and add the holders to the op.
 * Much can happen while the request waits for its lock. For example:
 *
 *     1. A target confirms its copy, and we ask the router for the release.
 *     2. A reload removes that backup, and the rule now names another one.
 *     3. The RELEASE arrives. The primary would drop a file that no configured backup holds.
 *
 * So it is not enough that the file looks the same: a present target must have applied the present
 * row. That also covers a file that was renamed and renamed back.
 *
 * The op describes the file as it lies on the primary. If that file differs from the table or is
 * gone, the primary has carried out a change that it had reported as failed.
 *
 * This serves invariant 1.
 * Test: a_release_is_refused_after_a_reload_has_removed_the_holder, in journal_test.c.
 */
enum outcome
redirected_check(struct journal *self, struct op *op, struct report *report)
{
    struct catalog_redirected redirected;

    switch (decide_release(release_facts_of(self, op, &redirected))) {
    case RELEASE_IS_OUTDATED:
        return report_set(report, REFUSED, CAUSE_CONFLICT, "%s has changed since", op->path);
    case RELEASE_HAS_NO_FILE:
        forget_file(self, op->path);
        return report_set(report, REFUSED, CAUSE_NOT_FOUND, "there is no %s", op->path);
    case RELEASE_HAS_OTHER_FILE:
        redirected_add(self, op->path, op->size, op->mtime_ns, op->mode);
        pending_move_end(self, op->content_id);
        return report_set(report, REFUSED, CAUSE_CONFLICT, "%s is not the expected version",
            op->path);
    case RELEASE_HAS_NO_TARGET:
        return report_set(report, REFUSED, CAUSE_CONFLICT, "%s is no longer redirected", op->path);
    case RELEASE_HAS_NO_HOLDER:
        offload_forget_request(self, op->content_id); /* ask again as soon as a target has it */
        return report_set(report, REFUSED, CAUSE_CONFLICT, "no backup has %s yet", op->path);
    case RELEASE_IS_ALLOWED: break;
    }
    op->mtime_ns = redirected.mtime_ns; /* not rounded, as on the holders */
    body_copy(&op->body, redirected.holders);
    return DONE;
}
