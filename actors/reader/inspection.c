#include "actors/reader/inspection.h"

#include "actors/reader/content.h"
#include "base/disk.h"
#include "base/mtime.h"
#include "base/sums/sums.h"
#include "transport/message.h"

#include <fcntl.h>

enum {
    ROW_BYTES_MAX = PATH_BYTES_MAX + ATTRIBUTES_STORED_BYTES + 256,
    UNPAUSED_BYTES = 16 << 20, /* a handle keeps only one decrypted file of up to this size */
};

/*
 * Store the block checksums of a writable file that has none. A read-only file would need another
 * mode for a moment, which a client's change could meet.
 */
static void
store_sums(struct blocking primary, const struct lookup *file, const struct sums *sums)
{
    const int root = primary.kind->directory ? primary.kind->directory(primary.backend) : -1;
    const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
    const int fd = root < 0 ? -1 : disk->openat(root, file->path + 1, flags, 0);
    struct stat found;
    struct sums old;

    if (fd < 0)
        return;
    if (disk->stat(fd, &found) == 0 && (found.st_mode & S_IWUSR) &&
        (uint64_t) found.st_size == file->entry.size &&
        mtime_of(&found.st_mtim) == file->entry.mtime_ns && !sums_load(&old, fd, &found))
        sums_store(sums, fd);
    disk->close(fd);
}

/*
 * Hash a file, and return true on success. A backup stands in for a file that is released or
 * unreadable. Then the file gets no checksums. The report has the reason if a read has failed.
 */
static bool
hash_file(struct sources *sources, struct fiber *fiber, bool is_plain, const struct lookup *file,
    struct fingerprint *version, struct report *report)
{
    const size_t length =
        file->entry.size < CHUNK_BYTES ? (size_t) file->entry.size + 1 : CHUNK_BYTES;
    struct reading reading = { .path = file->path,
        .into = memory_resize(NULL, length),
        .length = length };
    struct content_hash *hash = content_hash_new();
    struct summing summing;
    struct source_receipt receipt;
    bool is_read;

    summing_init(&summing);
    do {
        if (reading.offset > UNPAUSED_BYTES)
            fiber_pause(fiber);
        is_read = source_read(sources, fiber, &(struct source_options){ .choice = READ_STORED },
                      &reading, &receipt, report) == DONE &&
            reading.entry.version == file->entry.version;
        reading.got = is_read ? reading.got : 0;
        content_hash_add(hash, reading.into, reading.got);
        summing_add(&summing, reading.into, reading.got);
        reading.offset += reading.got;
        is_plain &= receipt.served_by == 0;
    } while (reading.got > 0 && reading.offset < reading.entry.size);
    summing_fini(&summing);
    is_read &= reading.offset == reading.entry.size;
    *version = (struct fingerprint){ .size = reading.offset, .mtime_ns = file->entry.mtime_ns };
    content_hash_result(hash, version->hash);
    if (is_read && is_plain)
        store_sums(source_primary(sources, fiber), file, &summing.sums);
    content_hash_free(&hash);
    free(reading.into);
    return is_read;
}

/*
 * Return true if no attempt will ever read the file: it is damaged or archived, or its mode forbids
 * the read. A bucket's denial concerns the keys, and may pass.
 */
static bool
stays_unreadable(struct blocking primary, const struct report *report)
{
    return report->cause == CAUSE_DAMAGED || report->cause == CAUSE_ARCHIVED ||
        (report->cause == CAUSE_PERMISSION_DENIED && (primary.kind->traits & HAS_NO_NETWORK));
}

/*
 * Find the version of a file. Size and time cannot stand in for its hash:
 *
 *     1. A client moves "new" onto "old". Both came from one archive, so they have the same time.
 *     2. The bucket copies the object and deletes "new", but answers with an error.
 *     3. "old" still looks like its row, so its bytes count as damage, and a repair destroys them.
 *
 * Only a file that cannot be hashed keeps the recorded version, if it looks like that version.
 */
static bool
identify(struct sources *sources, struct fiber *fiber, bool is_plain, const struct lookup *file,
    const struct fingerprint *recorded, struct fingerprint *version)
{
    struct report report = { .cause = CAUSE_NONE };

    if (file->entry.is_placeholder && file->placeholder->hash_length == CONTENT_HASH_BYTES) {
        *version =
            (struct fingerprint){ .size = file->entry.size, .mtime_ns = file->entry.mtime_ns };
        content_hash_from(version->hash, placeholder_hash(file->placeholder));
        return true;
    }
    if (file->entry.is_placeholder)
        report.cause = CAUSE_DAMAGED;
    else if (hash_file(sources, fiber, is_plain, file, version, &report))
        return true;
    *version = *recorded;
    return stays_unreadable(source_primary(sources, fiber), &report) &&
        fingerprint_covers(recorded, file->entry.size, file->entry.mtime_ns);
}

static void
inspect(struct sources *sources, struct fiber *fiber, bool is_plain, const char *path,
    struct fingerprint recorded, struct bytes *found)
{
    struct message message = { .tag = ROW, .row = { .path = view_of(path), .kind = REMOVE } };
    struct attributes attributes;
    struct placeholder placeholder = { .size = 0 };
    struct lookup file = { .path = path, .attributes = &attributes, .placeholder = &placeholder };
    struct report report;
    const struct blocking primary = source_primary(sources, fiber);
    struct fingerprint version;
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
        message.row.is_placeholder = file.entry.is_placeholder;
    }
    if (message.row.kind == PUT) {
        if (!identify(sources, fiber, is_plain, &file, &recorded, &version))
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
