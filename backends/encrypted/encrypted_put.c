/*
 * PUT: encrypts or decrypts bytes that do not arrive in their stored form.
 *
 * The size decides whether a file is encrypted as a whole or in segments. If the size is unknown,
 * the first bytes are buffered until the layout is clear.
 */
#include "backends/encrypted/encrypted_internal.h"

#include "backends/request.h"
#include "base/memory.h"

#include <openssl/crypto.h>
#include <utlist.h>

/* Bytes that the wrapped kind has received and still needs. */
struct sent {
    struct sent *next;
    struct bytes bytes;
    size_t left;
};

struct task {
    struct change inner; /* first: the wrapped kind hands back a pointer to it */
    struct change *outer;
    struct backend *place;
    struct task *prev, *next;
    uint64_t came;               /* bytes received for the outer change */
    size_t untold;               /* part of `came` not yet reported as consumed */
    struct encryptor *encryptor; /* NULL: decrypting, or the layout is not clear yet */
    struct decryptor *decryptor;
    struct bytes early; /* plain bytes, buffered until the layout is clear */
    struct bytes out;
    struct attributes *attributes; /* in the stored form; or NULL */
    bool passes_bytes;             /* only the attributes need another form */
    struct sent *sent;
    bool *has_ended; /* set if the task ends during a call of the wrapped kind; else NULL */
};

static struct task *
find(struct backend *self, const struct change *outer)
{
    struct task *task;

    DL_SEARCH_SCALAR(self->tasks, task, outer, outer);
    return task;
}

static void
drop_sent(struct task *task)
{
    struct sent *sent = task->sent;

    task->sent = sent->next;
    if (task->decryptor)
        OPENSSL_cleanse(sent->bytes.at, sent->bytes.length);
    sent->bytes.length = 0;
    if (!task->out.at)
        task->out = sent->bytes; /* reuse the buffer */
    else
        bytes_free(&sent->bytes);
    free(sent);
}

static void
forget(struct task *task)
{
    DL_DELETE(task->place->tasks, task);
    if (task->has_ended)
        *task->has_ended = true;
    while (task->sent)
        drop_sent(task);
    if (task->early.at)
        OPENSSL_cleanse(task->early.at, task->early.room);
    if (task->out.at && task->decryptor)
        OPENSSL_cleanse(task->out.at, task->out.room);
    encryptor_drop(&task->encryptor);
    decryptor_free(&task->decryptor);
    bytes_free(&task->early);
    bytes_free(&task->out);
    free(task->attributes);
    free(task);
}

static void
on_ended(struct change *change, enum outcome outcome, const struct report *report)
{
    struct task *task = (struct task *) change;
    struct change *outer = task->outer;

    forget(task);
    outer->ended(outer, outcome, report);
}

/* Call after the wrapped kind has consumed the output, so the caller never sends too fast. */
static void
report_consumed(struct task *task)
{
    const size_t bytes = task->untold;

    task->untold = 0;
    if (bytes > 0 && task->outer->consumed)
        task->outer->consumed(task->outer, bytes); /* may call finish */
}

static void
on_consumed(struct change *change, size_t bytes)
{
    struct task *task = (struct task *) change;

    while (task->sent && bytes >= task->sent->left) {
        bytes -= task->sent->left;
        drop_sent(task);
    }
    if (task->sent)
        task->sent->left -= bytes;
    else if (!task->has_ended)
        report_consumed(task);
}

/* Write the ready bytes to the wrapped kind. false: the task has ended. */
static bool
pass_on(struct task *task)
{
    const struct backend *self = task->place;
    struct sent *sent;
    bool has_ended = false;

    if (task->out.length == 0)
        return true;
    sent = memory_new(sizeof *sent);
    sent->bytes = task->out;
    sent->left = task->out.length;
    task->out = (struct bytes){ NULL, 0, 0 };
    LL_APPEND(task->sent, sent);
    task->has_ended = &has_ended;
    self->how.kind->write(self->inner, &task->inner, sent->bytes.at, sent->bytes.length);
    if (has_ended)
        return false;
    task->has_ended = NULL;
    return true;
}

static void
fail(struct task *task, enum outcome outcome, const struct report *report)
{
    const struct backend *self = task->place;

    self->how.kind->cancel(self->inner, &task->inner);
    on_ended(&task->inner, outcome, report);
}

/* ---- encryption ------------------------------------------------------------------------ */

static enum cipher_layout
layout_of(const struct backend *self, uint64_t size)
{
    return size >= self->how.segments_from ? LAYOUT_SEGMENTS : LAYOUT_WHOLE;
}

static void
begin_encrypting(struct task *task, enum cipher_layout layout)
{
    const char *owner = encrypted_owner(task->place, task->outer->path, task->outer->owner);

    task->encryptor = encryptor_new(task->place->how.keys, owner, layout, &task->out);
    encryptor_add(task->encryptor, (struct view){ task->early.at, task->early.length }, &task->out);
    if (task->early.at)
        OPENSSL_cleanse(task->early.at, task->early.length);
    bytes_free(&task->early);
}

static void
encrypt_it(struct task *task, struct view plain)
{
    if (!task->encryptor) {
        bytes_add(&task->early, plain);
        if (layout_of(task->place, task->early.length) == LAYOUT_SEGMENTS)
            begin_encrypting(task, LAYOUT_SEGMENTS);
        return;
    }
    encryptor_add(task->encryptor, plain, &task->out);
}

/* ---- a PUT ------------------------------------------------------------------------------ */

/* The input is complete: produce the remaining output. */
static enum outcome
end_bytes(struct task *task, struct report *report)
{
    if (task->decryptor)
        return decryptor_end(task->decryptor, &task->out, report);
    if (!task->encryptor)
        begin_encrypting(task, LAYOUT_WHOLE);
    encryptor_end(&task->encryptor, &task->out);
    return DONE;
}

/* The wrapped kind ends the change by itself if the size is known. */
static void
complete(struct task *task)
{
    const struct backend *self = task->place;
    struct report report;
    const enum outcome outcome = end_bytes(task, &report);

    if (outcome != DONE)
        fail(task, outcome, &report);
    else if (pass_on(task) && task->inner.size == SIZE_UNKNOWN)
        self->how.kind->finish(self->inner, &task->inner);
}

static uint64_t
inner_size(const struct backend *self, const struct change *change)
{
    if (self->how.is_plain || change->size == SIZE_UNKNOWN)
        return SIZE_UNKNOWN;
    return cipher_encrypted_size(layout_of(self, change->size), change->size);
}

static bool
converts_attributes(const struct backend *self, const struct change *change)
{
    return change->attributes.length > 0 &&
        attributes_are_encrypted(change->attributes) == self->how.is_plain;
}

static struct task *
task_new(struct backend *self, struct change *change)
{
    const char *owner =
        encrypted_owner(self, change->to ? change->to : change->path, change->owner);
    struct task *task = memory_new(sizeof *task);

    task->inner = *change;
    task->inner.ended = on_ended;
    task->outer = change;
    task->place = self;
    DL_APPEND(self->tasks, task);
    if (!converts_attributes(self, change))
        return task;
    task->attributes = memory_new(sizeof *task->attributes);
    attributes_fill(task->attributes, change->attributes);
    (self->how.is_plain ? attributes_decrypt : attributes_encrypt)(self->how.keys, owner,
        task->attributes);
    task->inner.attributes = attributes_view(task->attributes);
    return task;
}

static void
on_passed(struct change *change, size_t bytes)
{
    struct task *task = (struct task *) change;

    task->untold = bytes;
    report_consumed(task);
}

static void
begin_passing(struct backend *self, struct change *change)
{
    struct task *task = task_new(self, change);

    task->passes_bytes = true;
    task->inner.consumed = on_passed;
    self->how.kind->begin(self->inner, &task->inner);
}

static void
begin_task(struct backend *self, struct change *change)
{
    const uint64_t expected = change->size == SIZE_UNKNOWN ? change->expected : change->size;
    const bool is_clear =
        expected > 0 || change->size == 0 || self->how.segments_from == UINT64_MAX;
    struct task *task = task_new(self, change);
    bool has_ended = false;

    task->inner.size = inner_size(self, change);
    task->inner.expected = expected; /* an estimate */
    task->inner.hash = NULL;         /* the hash is for the outer bytes */
    task->inner.consumed = on_consumed;
    task->has_ended = &has_ended;
    self->how.kind->begin(self->inner, &task->inner);
    if (has_ended)
        return;
    task->has_ended = NULL;
    if (self->how.is_plain)
        task->decryptor =
            decryptor_new(self->how.keys, encrypted_owner(self, change->path, change->owner));
    else if (is_clear)
        begin_encrypting(task, layout_of(self, expected));
    if (change->size == 0)
        complete(task);
}

void
encrypted_begin(struct backend *self, struct change *change)
{
    const bool is_as_stored =
        change->is_encrypted != self->how.is_plain || encrypted_is_mark(change->path);

    if (change->kind == PUT && !is_as_stored)
        begin_task(self, change);
    else if (converts_attributes(self, change))
        begin_passing(self, change);
    else
        self->how.kind->begin(self->inner, change);
}

void
encrypted_write(struct backend *self, struct change *change, const void *bytes, size_t length)
{
    const struct view view = { bytes, length };
    struct task *task = find(self, change);
    struct report report;
    enum outcome outcome = DONE;
    bool is_last;

    if (!task || task->passes_bytes) {
        self->how.kind->write(self->inner, task ? &task->inner : change, bytes, length);
        return;
    }
    if (length > change->size - task->came) {
        report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "%s: more bytes came for %s than were announced", self->name,
            path_excerpt(change->path).text);
        fail(task, REFUSED, &report);
        return;
    }
    if (!self->how.is_plain && self->how.segments_from == UINT64_MAX &&
        task->came + length > LAYOUT_WHOLE_MAX) {
        report_set(&report, REFUSED, CAUSE_TOO_LARGE,
            "%s: %s is larger than what OpenViking can encrypt; see \"envelope\" in ov.conf",
            self->name, path_excerpt(change->path).text);
        fail(task, REFUSED, &report);
        return;
    }
    task->came += length;
    is_last = task->came == change->size;
    if (task->decryptor)
        outcome = decryptor_add(task->decryptor, view, &task->out, &report);
    else
        encrypt_it(task, view);
    if (outcome != DONE) {
        fail(task, outcome, &report);
        return;
    }
    task->untold += length;
    if (!is_last && !pass_on(task))
        return;
    if (is_last || !task->sent)
        report_consumed(task);
    if (is_last)
        complete(task);
}

void
encrypted_finish(struct backend *self, struct change *change)
{
    struct task *task = find(self, change);

    if (task && !task->passes_bytes)
        complete(task);
    else
        self->how.kind->finish(self->inner, task ? &task->inner : change);
}

void
encrypted_cancel(struct backend *self, struct change *change)
{
    struct task *task = find(self, change);

    self->how.kind->cancel(self->inner, task ? &task->inner : change);
    if (task)
        forget(task);
}
