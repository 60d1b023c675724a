#include "actors/journal/core/op.h"

#include "actors/encryption/form.h"
#include "actors/journal/core/context.h"
#include "base/clock.h"
#include "base/memory.h"

#include <stdlib.h>

void
op_free(struct op **op)
{
    if (!*op)
        return;
    free((*op)->path);
    free((*op)->to);
    free((*op)->stage);
    free((*op)->attributes);
    bytes_free(&(*op)->leader_row.redirect);
    body_clear(&(*op)->body);
    free(*op);
    *op = NULL;
}

static char *
dup_or_null(struct view text)
{
    return text.length > 0 ? view_dup(text) : NULL;
}

void
op_set_attributes(struct op *op, struct view attributes)
{
    op->attributes = dup_or_null(attributes);
    op->attribute_bytes = attributes.length;
}

struct view
op_attributes(const struct op *op)
{
    return (struct view){ op->attributes, op->attribute_bytes };
}

void
op_decrypt_attributes(const struct journal *self, const struct op *op, struct attributes *plain)
{
    const struct form form = form_plain(self->primary_args.encrypted.keys);

    form_attributes(&form, op->path, op_attributes(op), plain);
}

struct message_redirect
op_redirect(const struct op *op)
{
    struct view packed = bytes_view(&op->leader_row.redirect);
    struct message message;

    if (packed.length > 0 && message_next(&packed, &message) && message.tag == REDIRECT)
        return message.redirect;
    return (struct message_redirect){ .content_id = 0 };
}

bool
op_renames_directory(const struct op *op)
{
    return op->kind == RENAME && op->is_directory;
}

uint64_t
op_changed_ns(const struct op *op)
{
    return op->leader_row.changed_ns > 0 || op->leader_row.is_from_leader
        ? op->leader_row.changed_ns
        : clock_wall_ns();
}

struct op *
op_of_commit(const struct message_commit *m, struct body *take_body)
{
    struct op *op = memory_new(sizeof *op);

    op->request = m->request;
    op->kind = (enum change_kind) m->kind;
    op->is_tail = m->is_tail;
    op->has_grown = m->has_grown;
    op->is_placeholder = m->is_placeholder;
    op->is_encrypted = m->is_encrypted;
    op->path = view_dup(m->path);
    op->to = dup_or_null(m->to);
    op->stage = dup_or_null(m->stage);
    op->size = m->size;
    op->mode = (uint32_t) m->mode;
    op->mtime_ns = m->mtime_ns;
    op->is_directory = m->is_directory;
    op->only_if_empty = m->only_if_empty;
    op->targets = m->targets;
    op->acks = m->acks;
    op->waits = m->waits;
    op->timeout_ms = m->timeout_ms;
    op->content_id = m->content_id;
    op->sets_attributes = m->sets_attributes;
    op->stored_position = m->stored_position;
    op->lacks_base = m->lacks_base;
    op->creates = m->creates;
    op->has_base = m->base.length > 0 || m->is_verified; /* a verification passes over an edit */
    op->base = fingerprint_from(m->base);
    op_set_attributes(op, m->attributes);
    content_hash_from(op->hash, m->hash);
    body_move(&op->body, take_body);
    return op;
}

/* ---- records in the log ---------------------------------------------------------------------- */

enum { RECORD_HEADER_BYTES = 16384 }; /* of a packed PROMISE: two paths, a stage, attributes */

enum outcome
op_append_promise(struct journal *self, const struct op *op, struct report *report)
{
    char header[RECORD_HEADER_BYTES];
    struct message message = {
        .tag = PROMISE,
        .promise = {
            .kind = op->kind,
            .path = view_of(op->path),
            .to = view_of(op->to ? op->to : ""),
            .stage = view_of(op->stage ? op->stage : ""),
            .size = op->size,
            .mode = op->mode,
            .mtime_ns = op->mtime_ns,
            .is_encrypted = op->is_encrypted,
            .is_tail = op->is_tail,
            .has_grown = op->has_grown,
            .is_placeholder = op->is_placeholder,
            .only_if_empty = op->only_if_empty,
            .is_directory = op->is_directory,
            .directory_version = op->directory_version,
            .content_id = op->content_id,
            .attributes = op_attributes(op),
            .sets_attributes = op->sets_attributes,
            .stored_position = op->stored_position,
            .is_from_leader = op->leader_row.is_from_leader,
            .position = op->leader_row.position,
            .row_seq = op->leader_row.seq,
            .changed_ns = op_changed_ns(op),
            .row_kind = op->leader_row.kind,
            .awaited = op->leader_row.is_awaited,
            .redirect = bytes_view(&op->leader_row.redirect),
        },
    };
    struct attributes hash;
    size_t length;

    catalog_encrypt(self->catalog, content_hash_view(op->hash), &hash);
    message.promise.hash = attributes_view(&hash);
    length = message_pack(&message, header, sizeof header);
    return wal_append(self->wal, RECORD_PROMISE, op->seq, (struct view){ header, length },
        body_view(&op->body), report);
}

struct op *
op_of_promise(const struct journal *self, const struct message_promise *m, uint64_t seq,
    struct view body)
{
    struct op *op = memory_new(sizeof *op);
    struct attributes hash;

    op->seq = seq;
    op->kind = (enum change_kind) m->kind;
    op->is_tail = m->is_tail;
    op->has_grown = m->has_grown;
    op->is_placeholder = m->is_placeholder;
    op->is_encrypted = m->is_encrypted;
    op->path = view_dup(m->path);
    op->to = m->to.length > 0 ? view_dup(m->to) : NULL;
    op->stage = m->stage.length > 0 ? view_dup(m->stage) : NULL;
    op->size = m->size;
    op->mode = (uint32_t) m->mode;
    op->mtime_ns = m->mtime_ns;
    op->directory_version = m->directory_version;
    op->is_directory = m->is_directory;
    op->only_if_empty = m->only_if_empty;
    op->content_id = m->content_id;
    catalog_decrypt(self->catalog, m->hash, &hash);
    content_hash_from(op->hash, attributes_view(&hash));
    op->sets_attributes = m->sets_attributes;
    op->stored_position = m->stored_position;
    op->leader_row = (struct leader_row){ m->is_from_leader, m->position, m->row_seq, m->changed_ns,
        (enum change_kind) m->row_kind, .is_awaited = m->awaited };
    bytes_add(&op->leader_row.redirect, m->redirect);
    op_set_attributes(op, m->attributes);
    body_copy(&op->body, body);
    return op;
}

void
op_append_record(struct journal *self, enum record_type type, const struct message *message)
{
    char header[RECORD_HEADER_BYTES];
    const size_t length = message_pack(message, header, sizeof header);
    struct report report;

    if (wal_append(self->wal, (uint8_t) type, self->next_seq - 1, (struct view){ header, length },
            view_of(""), &report) != DONE)
        journal_break(self, &report);
}

void
op_append_abort(struct journal *self, const struct op *op)
{
    op_append_record(self, RECORD_ABORT, &(struct message){ .tag = ABORT, .abort = { op->seq } });
}
