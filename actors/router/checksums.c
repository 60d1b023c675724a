/*
 * checksums - compares the bytes from a backup with the hash that the journal has recorded.
 *
 * This check is for copies without checksums of their own (base/sums/sums.h), as on exFAT.
 *
 * A file of one piece is checked before the client gets a byte. A larger file is checked while its
 * pieces pass in order. After a difference, the last piece fails, and later reads skip the copy. A
 * part of a large file cannot be checked, except for the size of the file.
 *
 * A difference starts no repair: the primary's file may be unchecked, too, and worse.
 */

#include "actors/router/router_internal.h"

#include "base/log.h"
#include "base/memory.h"

/* The check of one large file on one backup. */
struct checksum {
    uint64_t key, version;
    uint64_t offset;     /* of the next piece */
    XXH3_state_t *state; /* of the earlier pieces */
    bool is_damaged;
};

static uint64_t
key_of(const char *path, unsigned backup)
{
    return XXH3_64bits_withSeed(path, strlen(path), backup);
}

static struct checksum **
slot_of(struct router *self, uint64_t key)
{
    return &self->checksums[key % CHECKSUMS_REMEMBERED];
}

static void
forget(struct checksum **slot)
{
    if (*slot)
        XXH3_freeState((*slot)->state);
    free(*slot);
    *slot = NULL;
}

void
checksums_forget(struct router *self)
{
    for (size_t i = 0; i < CHECKSUMS_REMEMBERED; i++)
        forget(&self->checksums[i]);
}

static enum bytes_verdict
check_piece(struct request *r, const struct copy *copy, const struct found *found,
    struct view bytes)
{
    const uint64_t key = key_of(r->path, (unsigned) copy->serial);
    /* With the hash in the version, a write during the read ends the check. */
    const uint64_t version = XXH3_64bits_withSeed(r->hash, sizeof r->hash, found->version);
    struct checksum **slot = slot_of(r->router, key), *sum = *slot;
    const bool is_known = sum && sum->key == key && sum->version == version;

    if (is_known && sum->is_damaged)
        return BYTES_WRONG;
    if (found->offset == 0) {
        forget(slot);
        sum = *slot = memory_new(sizeof *sum);
        *sum = (struct checksum){ .key = key, .version = version, .state = content_hash_new() };
    } else if (!is_known || sum->offset != found->offset) {
        return BYTES_PASS;
    }
    XXH3_128bits_update(sum->state, bytes.at, bytes.length);
    sum->offset += bytes.length;
    if (sum->offset < found->size || content_hash_is(sum->state, r->hash))
        return BYTES_PASS;
    sum->is_damaged = true;
    LOG(WARN, "copy_damaged", "backup=%s path=%s", copy->name, log_quote(r->path));
    return EARLIER_BYTES_WRONG;
}

/* The recorded hash says nothing about a copy that may lack changes. */
static bool
is_current(const struct request *r, const struct copy *copy)
{
    struct view lacks = body_view(&r->body);
    struct message message;

    while (message_next(&lacks, &message))
        if (message.stale.backup == copy->backup)
            return false;
    return true;
}

enum bytes_verdict
checksums_judge(struct request *r, const struct copy *copy, const struct found *found,
    struct view bytes)
{
    uint8_t hash[CONTENT_HASH_BYTES];

    if (!r->has_hash || !is_current(r, copy))
        return BYTES_PASS;
    if (found->size != r->size)
        return BYTES_WRONG;
    if (bytes.length < found->size)
        return check_piece(r, copy, found, bytes);
    content_hash_write(hash, XXH3_128bits(bytes.at, bytes.length));
    return memcmp(hash, r->hash, sizeof hash) == 0 ? BYTES_PASS : BYTES_WRONG;
}
