/*
 * mirror - turns a row of the leader into a change of the standby's journal.
 *
 *     the leader sends            this node has                 the change
 *     -------------------------   ---------------------------   --------------------------------
 *     any row                     the same row                  none
 *     a client's move or rm -r                                  the same, as one record
 *     a file                      the content at the path       CHMOD
 *                                 the staged content            PUT of a link
 *                                 the content at a former path  PUT of a link
 *                                 the head of an append         PUT of the tail
 *                                 anything else                 PUT
 *     a released file                                           RELEASE
 *     a directory                                               MKDIR
 *     a tombstone, or no row                                    REMOVE_TREE
 *
 * A file that no later change explains is set aside first. Such a file is damaged, or is from a
 * change that its leader never acknowledged, or that the operator has given up.
 */
#include "actors/journal/cluster/node_internal.h"

#include "actors/backup/backup.h"
#include "actors/encryption/form.h"
#include "actors/journal/changes/changes.h"
#include "actors/journal/core/decide.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/core/upward.h"
#include "actors/journal/rows/rows.h"
#include "actors/manifest/item.h"
#include "backends/encrypted/encrypted.h"
#include "backends/place/aside.h"
#include "backends/place/verification.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/memory.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* What this node has at a path. */
struct own_file {
    struct catalog_row row;
    struct verification file;
    bool has_file;
    bool is_intact;      /* the file fits the row, and has no finding */
    bool is_outdated;    /* as in encrypted_examine() */
    bool has_content;    /* the row has the leader's hash */
    bool has_attributes; /* and the leader's ordinary attributes and time */
    bool has_metadata;   /* the row has all of the leader's lines */
};

/* ---- content ------------------------------------------------------------------------------- */

/*
 * Get the leader's bytes from the offset on: for the PUT, or without a PUT into `content`. A failure
 * of the leader is no failure of this node, and only sets `failure`. That report keeps its cause
 * only if the leader's file itself is at fault.
 */
static enum outcome
fetch(struct mirror *self, uint64_t offset, const struct change *put, struct bytes *content,
    struct report *report)
{
    struct transfer transfer = { .place = self->place,
        .item = &self->item,
        .offset = offset,
        .is_awaited = self->offer.awaited,
        .busy_since_ms = &self->moved_ms };
    enum outcome outcome;
    bool is_lasting;

    if (self->item.row.hash.length == 0)
        return report_set(&self->failure, DONE, CAUSE_DAMAGED, "%s is damaged at the leader",
            path_excerpt(self->item.path).text);
    outcome = put ? download_to_file(self->downloads, &transfer, *put, report)
                  : download_to_memory(self->downloads, &transfer, content, report);
    if (!transfer.has_source_failed)
        return outcome;
    is_lasting = outcome == REFUSED || report->cause == CAUSE_IO;
    return report_set(&self->failure, DONE, is_lasting ? report->cause : CAUSE_NONE,
        "at the leader: %s", report->text);
}

static void
take_body(struct mirror *self, struct op *op)
{
    const struct form form = form_of_place(&self->journal->primary_args);

    op->is_encrypted = form.encrypts;
    form_content(&form, op->to ? op->to : op->path, &self->body, false, &op->body);
    body_clear(&self->body);
}

static char *
stage_path(const struct mirror *self)
{
    return memory_print(STAGE_DIRECTORY "/%" PRIx64, self->number);
}

/* Make a stage of the content that has come before the row. False: no such content. */
static bool
take_staged(struct mirror *self, struct op *op, uint64_t head)
{
    char *path = stage_path(self);

    if (download_take_staged(self->downloads, self->place, op, head, path))
        op->stage = path;
    else
        free(path);
    return op->stage != NULL;
}

/* Make a stage: a link to `source`; or, without a source, the leader's bytes from the offset on. */
static enum outcome
stage(struct mirror *self, struct op *op, const char *source, uint64_t offset,
    struct report *report)
{
    char *path = stage_path(self);
    const struct change link = { LINK, source, path, self->number, .is_durable = true };
    const struct change put = { PUT, path, .mode = op->mode, .mtime_ns = op->mtime_ns };
    const enum outcome outcome = source ? blocking_change(self->place, &link, NULL, report)
                                        : fetch(self, offset, &put, NULL, report);

    if (outcome == DONE && !self->failure.text[0])
        op->stage = path;
    else
        free(path);
    return outcome;
}

/* ---- this node's file ---------------------------------------------------------------------- */

static void
read_own_row(struct mirror *self, const char *path, struct own_file *own)
{
    const struct message_item *row = &self->item.row;

    *own = (struct own_file){ .file.path = path };
    catalog_row_get(self->journal->catalog, path, &own->row);
    own->has_content = view_equal(content_hash_view(own->row.hash), row->hash);
    own->has_attributes = own->has_content && own->row.mtime_ns == row->mtime_ns &&
        view_equal(attributes_ordinary(own->row.attributes), attributes_ordinary(row->attributes));
    own->has_metadata = view_equal(own->row.attributes, row->attributes);
    own->is_intact = !own->row.is_uncertain &&
        catalog_finding_at(self->journal->catalog, 0, path) == FINDING_KINDS;
}

/* Compare this node's file with its row. */
static void
check_own_file(struct mirror *self, struct own_file *own)
{
    const struct fingerprint wanted = row_fingerprint(&own->row);
    struct lookup found = { .path = own->file.path };
    struct report report;
    const enum outcome outcome = self->offer.evicts
        ? encrypted_examine(self->place, &found, &own->is_outdated, &report)
        : blocking_lookup(self->place, &found, &report);

    own->has_file = outcome == DONE && !found.entry.is_directory;
    own->is_intact &=
        own->has_file && fingerprint_fits(&wanted, found.entry.size, found.entry.mtime_ns);
    own->file.is_check = true;
    if (own->is_intact && self->offer.checks)
        own->is_intact =
            !is_wrong_copy(verify_copy(self->place, &own->file, &wanted, &report), &report);
    verification_fini(&own->file);
    own->file.entry = found.entry;
}

bool
mirror_has_content(struct journal *journal, struct blocking place, const char *path,
    struct view hash)
{
    struct mirror mirror = { .journal = journal, .item.row.hash = hash, .place = place };
    struct own_file own;

    read_own_row(&mirror, path, &own);
    if (own.has_content)
        check_own_file(&mirror, &own);
    return own.has_content && own.is_intact;
}

static enum outcome
set_aside(struct mirror *self, const struct own_file *own, struct report *report)
{
    char *name = aside_name_of(&own->file);
    enum outcome outcome =
        aside_link(self->place, "standby", self->number, &own->file, name, report);

    if (outcome == DONE)
        outcome = blocking_flush(self->place, report);
    if (outcome == DONE)
        standby_note_aside(self->journal, name, own->file.entry.size);
    free(name);
    return outcome;
}

/* Return true if this node has the same file at its former path. */
static bool
has_former(struct mirror *self)
{
    struct own_file former;

    if (!self->other)
        return false;
    read_own_row(self, self->other, &former);
    check_own_file(self, &former);
    return former.is_intact && former.has_attributes && former.row.mode == self->item.row.mode;
}

/* ---- the change ---------------------------------------------------------------------------- */

/*
 * Take the leader's state of a redirected file. After a recall at the leader, the holders still
 * have the content. So this node's file stays released, until the row names no holder.
 */
static void
take_redirect(const struct mirror *self, struct op *op)
{
    struct catalog_redirected own;
    struct message message = { .tag = REDIRECT };

    bytes_add(&op->leader_row.redirect, bytes_view(&self->redirect));
    message.redirect = op_redirect(op);
    if (message.redirect.holders.length > 0 && !message.redirect.released && !self->offer.inlined &&
        catalog_redirected_get(self->journal->catalog, op->path, &own) && own.is_released &&
        own.content_id == message.redirect.content_id) {
        struct bytes packed = { NULL, 0, 0 };

        message.redirect.released = true;
        message_append(&message, &packed);
        bytes_free(&op->leader_row.redirect);
        op->leader_row.redirect = packed;
    }
    op->content_id = message.redirect.released ? message.redirect.content_id : 0;
}

static struct op *
op_new(const struct mirror *self)
{
    const struct form form = form_of_place(&self->journal->primary_args);
    const struct message_item *row = &self->item.row;
    const enum change_kind kind =
        row->excluded || row->kind == NO_ROW ? REMOVE : (enum change_kind) row->kind;
    struct op *op = memory_new(sizeof *op);
    struct attributes attributes;

    *op = (struct op){ .request = self->number,
        .kind = kind == REMOVE ? REMOVE_TREE : kind,
        .path = view_dup(row->path),
        .size = row->size,
        .mode = (uint32_t) row->mode,
        .mtime_ns = row->mtime_ns,
        .stored_position = self->offer.stored_position,
        .leader_row = { true, row->excluded ? 0 : row->position, row->excluded ? 0 : row->seq,
            row->changed_ns, kind, .is_awaited = self->offer.awaited } };
    body_init(&op->body);
    content_hash_from(op->hash, row->hash);
    form_attributes(&form, op->path, row->attributes, &attributes);
    op_set_attributes(op, attributes_view(&attributes));
    take_redirect(self, op);
    return op;
}

/*
 * Return true if the change would remove a child, or a file in the place of a parent. Only the row
 * of a path may remove that path.
 */
static bool
must_wait(struct catalog *catalog, const struct op *op)
{
    struct catalog_row parent = { .kind = REMOVE };
    char path[PATH_BYTES_MAX + 1];

    if (op->kind != MKDIR && catalog_has_certain_below(catalog, op->path))
        return true;
    for (strcpy(path, op->path); op->kind != REMOVE_TREE && path[1] && parent.kind == REMOVE;) {
        path[path_parent(view_of(path)).length] = '\0';
        catalog_row_get(catalog, path, &parent);
    }
    return parent.kind != REMOVE && parent.kind != MKDIR;
}

/* Fetch a moved file, which the leader has only at its new path. */
static enum outcome
stage_moved(struct mirror *self, struct op *op, struct report *report)
{
    const struct item item = self->item;
    enum outcome outcome;

    item_relocate(&self->item, op->to);
    outcome = stage(self, op, NULL, 0, report);
    self->item = item;
    if (!self->failure.text[0])
        return outcome;
    *report = self->failure;
    return RETRY;
}

static enum outcome
prepare_move(struct mirror *self, struct op *op, struct report *report)
{
    struct catalog_redirected own;

    op->is_directory = op->kind == MKDIR;
    op->kind = RENAME;
    op->to = view_dup(view_of(self->other));
    if (op->is_directory || op->content_id != 0)
        return DONE;
    op->lacks_source =
        catalog_redirected_get(self->journal->catalog, op->path, &own) && own.is_released;
    if (self->offer.inlined)
        take_body(self, op);
    if (self->offer.inlined || take_staged(self, op, 0))
        return DONE;
    return op->lacks_source ? stage_moved(self, op, report) : stage(self, op, op->path, 0, report);
}

/*
 * Make the stage from the cheapest source. No hash checks a tail that is fetched now. So the leader
 * must hold the lock of the path.
 */
static enum outcome
stage_large(struct mirror *self, struct op *op, const struct own_file *own, struct report *report)
{
    op->is_tail = self->offer.appended && own->is_intact &&
        own->row.seq == self->offer.previous_seq && (self->place.kind->traits & EXTENDS);
    if (op->is_tail && take_staged(self, op, own->row.size))
        return DONE;
    if (op->is_tail && self->offer.awaited)
        return stage(self, op, NULL, own->row.size, report);
    op->is_tail = false;
    if (take_staged(self, op, 0))
        return DONE;
    return stage(self, op, has_former(self) ? self->other : NULL, 0, report);
}

static enum outcome
prepare_file(struct mirror *self, struct op *op, const struct own_file *own, struct report *report)
{
    struct bytes content = { NULL, 0, 0 };

    if (!self->offer.inlined && own->is_intact && own->has_content && !own->is_outdated) {
        op->kind = CHMOD;
        op->sets_attributes = !own->has_attributes || self->offer.checks;
        return DONE;
    }
    if (!self->offer.inlined && op->size > self->journal->conf->settings.journal_body_bytes)
        return stage_large(self, op, own, report);
    if (!self->offer.inlined && take_staged(self, op, 0)) /* an upload of an unknown size */
        return DONE;
    if (!self->offer.inlined) {
        fetch(self, 0, NULL, &content, report);
        body_clear(&self->body);
        body_take(&self->body, &content);
    }
    if (!self->failure.text[0])
        take_body(self, op);
    return DONE;
}

/* The holders of a file count only after its release. */
static bool
has_redirect(struct catalog *catalog, const struct op *op)
{
    const struct message_redirect wanted = op_redirect(op);
    struct catalog_redirected own;

    if (!catalog_redirected_get(catalog, op->path, &own))
        return wanted.content_id == 0;
    return own.content_id == wanted.content_id && own.is_released == wanted.released &&
        (!own.is_released ||
            (view_equal(own.holders, wanted.holders) && own.is_moved == wanted.moved));
}

static bool
has_row(const struct own_file *own, const struct op *op)
{
    const bool has_numbers =
        own->row.position == op->leader_row.position && own->row.seq == op->leader_row.seq;
    const bool has_state = op->kind == REMOVE_TREE
        ? own->row.kind == REMOVE
        : own->has_attributes && own->has_metadata && own->row.mode == op->mode;

    if (op->leader_row.position == 0)
        return own->row.position == 0;
    return has_numbers && has_state && own->is_intact;
}

/* Return true if the row is from a change that the operator has given up. */
static bool
is_given_up(struct catalog *catalog, const struct catalog_row *row)
{
    return row->seq <= catalog_number(catalog, NODE_GIVEN_UP_SEQ) &&
        row->seq > catalog_number(catalog, NODE_COMMON_SEQ);
}

static bool
must_set_aside(const struct mirror *self, const struct op *op, const struct own_file *own)
{
    return decide_standby_sets_aside((struct standby_file_facts){
        .is_intact = own->is_intact,
        .has_same_content = own->has_content,
        .is_older = own->row.seq < op->leader_row.seq &&
            (self->offer.awaited || !is_given_up(self->journal->catalog, &own->row)),
        .is_removed =
            op->kind == REMOVE_TREE || (op->kind == RELEASE && op_redirect(op).holders.length == 0),
        .lacks_new_content = self->failure.text[0] != '\0',
    });
}

/*
 * Get the content for the change, and set this node's file aside if necessary. `*is_needed` is
 * false if this node stays as it is.
 */
static enum outcome
prepare(struct mirror *self, struct op *op, bool *is_needed, struct report *report)
{
    enum outcome outcome = DONE;
    struct own_file own;

    read_own_row(self, op->path, &own);
    *is_needed =
        !has_row(&own, op) || !has_redirect(self->journal->catalog, op) || self->offer.checks;
    if (*is_needed && !self->offer.awaited && must_wait(self->journal->catalog, op)) {
        *is_needed = false;
        return report_set(&self->failure, DONE, CAUSE_NONE, "waits for the change of another path");
    }
    if (!*is_needed)
        return DONE;
    check_own_file(self, &own);
    if (op->content_id != 0)
        op->kind = RELEASE;
    if (op->kind == PUT)
        outcome = prepare_file(self, op, &own, report);
    if (self->failure.text[0]) {
        *report = self->failure;
        *is_needed = self->is_last_attempt && self->failure.cause != CAUSE_NONE &&
            (own.has_file || own.row.position != op->leader_row.position);
        op->kind = own.is_intact && own.has_attributes ? CHMOD : REMOVE_TREE;
        outcome = self->offer.awaited ? RETRY : DONE;
    }
    if (outcome != DONE || !*is_needed || !own.has_file)
        return outcome;
    return must_set_aside(self, op, &own) ? set_aside(self, &own, report) : DONE;
}

enum outcome
mirror_row(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct journal *journal = owner;
    struct mirror *self = arg;
    struct op *op = op_new(self);
    bool is_needed = true;
    enum outcome outcome;

    self->place = primary_place(journal, fiber);
    self->moved_ms = clock_ms();
    outcome = self->offer.moves_to.length > 0 ? prepare_move(self, op, report)
                                              : prepare(self, op, &is_needed, report);
    self->place.fiber = NULL;
    if (outcome == DONE && is_needed && !fiber_is_cancelled(fiber)) {
        changes_submit(journal, op);
        return DONE;
    }
    if (op->stage)
        primary_remove(journal, op->stage);
    op_free(&op);
    standby_end_row(journal, self->number, outcome, report);
    return outcome;
}
