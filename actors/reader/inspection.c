#include "actors/reader/inspection.h"

#include "actors/place/proof.h"
#include "actors/reader/content.h"
#include "base/disk.h"
#include "base/mtime.h"
#include "base/sums/sums.h"
#include "transport/message.h"

#include <fcntl.h>

enum { ROW_BYTES_MAX = PATH_BYTES_MAX + ATTRIBUTES_STORED_BYTES + 256 };

/* A read-only file would need another mode for a moment, which a client's change could meet. */
static void
store_sums(struct blocking primary, const struct proof *proof)
{
    const int root = primary.kind->directory ? primary.kind->directory(primary.backend) : -1;
    const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
    const int fd = root < 0 ? -1 : disk->openat(root, proof->path + 1, flags, 0);
    struct stat found;
    struct sums old;

    if (fd < 0)
        return;
    if (disk->stat(fd, &found) == 0 && (found.st_mode & S_IWUSR) &&
        (uint64_t) found.st_size == proof->hashed &&
        mtime_of(&found.st_mtim) == proof->entry.mtime_ns && !sums_load(&old, fd, &found))
        sums_store(&proof->summing->sums, fd);
    disk->close(fd);
}

static bool
hash_file(struct blocking primary, bool is_plain, const struct lookup *file,
    struct fingerprint *version)
{
    struct summing summing;
    struct proof proof = { .path = file->path, .summing = &summing, .entry = file->entry };
    struct report untold;
    bool is_read;

    summing_init(&summing);
    *version = (struct fingerprint){ .size = file->entry.size, .mtime_ns = file->entry.mtime_ns };
    is_read = prove_copy(primary, &proof, version, &untold) == DONE;
    summing_fini(&summing);
    version->size = proof.hashed;
    if (is_read)
        content_hash_result(proof.hash, version->hash);
    if (is_read && is_plain)
        store_sums(primary, &proof);
    proof_fini(&proof);
    return is_read;
}

/* A takeover has found the file on a backup. */
static bool
hash_released(struct sources *sources, struct fiber *fiber, const struct lookup *file,
    struct fingerprint *version)
{
    struct reading reading = { .path = file->path,
        .into = memory_resize(NULL, CHUNK_BYTES),
        .length = CHUNK_BYTES };
    struct content_hash *hash = content_hash_new();
    struct report untold;

    while (source_read(sources, fiber, READ_STORED, &reading, NULL, &untold) == DONE &&
        reading.got > 0) {
        content_hash_add(hash, reading.into, reading.got);
        reading.offset += reading.got;
    }
    *version = (struct fingerprint){ .size = file->entry.size, .mtime_ns = file->entry.mtime_ns };
    content_hash_result(hash, version->hash);
    content_hash_free(&hash);
    free(reading.into);
    return reading.offset == version->size;
}

static void
inspect(struct sources *sources, struct fiber *fiber, bool is_plain, const char *path,
    struct fingerprint version, struct bytes *found)
{
    struct message message = { .tag = ROW, .row = { .path = view_of(path), .kind = REMOVE } };
    struct attributes attributes;
    struct lookup file = { .path = path, .attributes = &attributes };
    struct report report;
    const struct blocking primary = source_primary(sources, fiber);
    struct file row;
    enum outcome outcome = files_find(sources->catalog, fiber, path, &row, &attributes, &report);

    file.entry = row.entry;
    if (outcome != RETRY && row.content_id == 0)
        outcome = blocking_lookup(primary, &file, &report);
    if (outcome != DONE && !is_absent(outcome, &report) && report.cause != CAUSE_INVALID_PATH)
        return;
    if (outcome == DONE) {
        message.row.kind = file.entry.is_directory ? MKDIR : PUT;
        message.row.mode = file.entry.mode;
    }
    if (message.row.kind == PUT) {
        if (!fingerprint_covers(&version, file.entry.size, file.entry.mtime_ns) &&
            !(row.content_id ? hash_released(sources, fiber, &file, &version)
                             : hash_file(primary, is_plain, &file, &version)))
            return;
        message.row.version = fingerprint_view(&version);
        message.row.attributes = attributes_if_valid(&attributes);
    }
    found->length += message_pack(&message, bytes_more(found, ROW_BYTES_MAX), ROW_BYTES_MAX);
}

void
inspection_run(struct sources *sources, struct fiber *fiber, bool is_plain, struct view asked,
    struct bytes *found)
{
    struct message message;

    while (message_next(&asked, &message)) {
        char *path = view_dup(message.row.path);

        inspect(sources, fiber, is_plain, path, fingerprint_from(message.row.version), found);
        free(path);
        fiber_pause(fiber);
    }
}
