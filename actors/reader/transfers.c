#include "actors/reader/transfers.h"

#include "backends/request.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>
#include <utlist.h>

constexpr size_t TRANSFERS_MAX = 1024; /* a client does not say that it has given up */

struct transfer {
    struct transfer *prev, *next;
    uint64_t client;
    struct waiter *lock;
    struct content_hash *hash; /* of the first `hashed` bytes; nullptr: no download is under way */
    uint64_t hashed;
    bool has_failed; /* an attempt has delivered wrong bytes */
    char path[];
};

static void
transfer_drop(struct transfers *all, struct transfer *self)
{
    DL_DELETE(all->all, self);
    all->count--;
    content_hash_free(&self->hash);
    free(self);
}

void
transfers_fini(struct transfers *self)
{
    while (self->all)
        transfer_drop(self, self->all);
}

/* Find a transfer, and mark it as used. */
static struct transfer *
transfer_find(struct transfers *all, uint64_t client, const char *path)
{
    struct transfer *self = all->all;

    while (self && (self->client != client || strcmp(self->path, path) != 0))
        self = self->next;
    if (self) {
        DL_DELETE(all->all, self);
        DL_APPEND(all->all, self);
    }
    return self;
}

static struct transfer *
transfer_new(struct transfers *all, uint64_t client, const char *path)
{
    struct transfer *self = memory_new(sizeof *self + strlen(path) + 1);

    if (all->count >= TRANSFERS_MAX && all->all && !all->all->lock)
        transfer_drop(all, all->all);
    self->client = client;
    memcpy(self->path, path, strlen(path) + 1);
    DL_APPEND(all->all, self);
    all->count++;
    return self;
}

static void
transfer_reset(struct transfer *self)
{
    content_hash_free(&self->hash);
    self->hashed = 0;
}

/* Hash the next piece. False: it is the last one, and the file is wrong. */
static bool
transfer_add(struct transfer *self, const struct reading *reading, const struct fingerprint *wanted)
{
    if (!self->hash)
        self->hash = content_hash_new();
    content_hash_add(self->hash, reading->into, reading->got);
    self->hashed += reading->got;
    if (self->hashed < wanted->size)
        return true;
    const bool is_right = content_hash_is(self->hash, wanted->hash);

    self->has_failed = false;
    transfer_reset(self);
    return is_right;
}

static enum outcome
transfer_fail(struct transfer *self, struct report *report)
{
    self->has_failed = true;
    transfer_reset(self);
    return report_set(report, RETRY, CAUSE_DAMAGED,
        "a copy of %s is damaged. The next attempt looks for another copy",
        path_excerpt(self->path).text);
}

static enum outcome
transfer_read(struct transfer *self, struct sources *sources, struct fiber *fiber,
    struct transfer_piece piece, struct report *report)
{
    const struct fingerprint *wanted = &piece.receipt->placeholder;
    struct reading *reading = piece.reading;

    if (reading->offset == 0)
        transfer_reset(self);
    const bool is_next = reading->offset == self->hashed;

    piece.options.is_hashed = piece.may_restart && is_next && !self->has_failed;
    const enum outcome outcome =
        source_read(sources, fiber, &piece.options, reading, piece.receipt, report);

    if (!is_next || !fingerprint_is_known(wanted))
        return outcome;
    if (outcome != DONE) /* after a conflict, the verifier has found the copy wrong at its end */
        return report->cause == CAUSE_CONFLICT ? transfer_fail(self, report) : outcome;
    if (reading->got == wanted->size) /* the verifier hashes a whole file before it leaves */
        return DONE;
    return transfer_add(self, reading, wanted) ? DONE : transfer_fail(self, report);
}

enum outcome
transfers_read(struct transfers *all, struct sources *sources, struct fiber *fiber,
    struct transfer_piece piece, struct report *report)
{
    struct transfer *self = transfer_find(all, piece.client, piece.reading->path);
    struct waiter waiter = { .pool = host_pool(sources->host), .fiber = fiber };

    if (!self && piece.reading->offset > 0)
        return source_read(sources, fiber, &piece.options, piece.reading, piece.receipt, report);
    if (!self)
        self = transfer_new(all, piece.client, piece.reading->path);
    const enum outcome outcome = pool_lock(&self->lock, &waiter)
        ? transfer_read(self, sources, fiber, piece, report)
        : report_cancelled(report);

    pool_unlock(&self->lock, &waiter);
    if (!self->lock && !self->hash && !self->has_failed)
        transfer_drop(all, self);
    return outcome;
}
