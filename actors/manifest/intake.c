#include "actors/manifest/intake_internal.h"

#include "actors/manifest/manifest.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/wal/wal.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>

#define RESERVE_NAME "reserve"
#define FOREVER_MS UINT64_MAX

enum {
    FIRST_EPOCH = 1, /* a log is opened for writing only once */
    HEADER_CAPACITY = 2 * PATH_BYTES_MAX + ATTRIBUTES_STORED_BYTES,
    AMPLE_BYTES = 256 << 20, /* of free space; the log takes up to 20 MiB until the stop */
    LATE_MS = 5000,          /* from the first record to the flush */
    AGAIN_MS = 60000         /* the log stays off this long after a failure */
};

struct intake {
    char *name;    /* of the backup, for messages */
    int root;      /* owned by the backend */
    int directory; /* -1: not created yet */
    struct wal *wal;
    uint64_t seq;
    uint64_t first_segment;
    uint64_t records; /* since the log was last empty */
    uint64_t first_ms;
    uint64_t off_until_ms;
    bool lacks_reserve; /* a segment has taken the reserve, and a new reserve did not fit */
};

struct intake *
intake_new(const struct backend_kind *kind, struct backend *backend,
    const struct backend_args *args)
{
    const int root = kind->directory ? kind->directory(backend) : -1;
    struct intake *intake;

    if (root < 0 || !(kind->traits & HAS_NO_NETWORK))
        return NULL;
    intake = memory_new(sizeof *intake);
    intake->name = memory_copy(args->name, strlen(args->name));
    intake->root = root;
    intake->directory = -1;
    return intake;
}

/* ---- files ---------------------------------------------------------------------------- */

int
intake_directory(int root)
{
    return disk->openat(root, INTAKE_NAME, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);
}

enum outcome
intake_remove(int root, int directory, const char *name, struct report *report)
{
    char trash[sizeof BACKEND_TEMPORARY + 16];
    void *stream = NULL;
    const char *file;
    unsigned char type;

    snprintf(trash, sizeof trash, BACKEND_TEMPORARY "%016" PRIx64, clock_wall_ns());
    if (disk->renameat(root, INTAKE_NAME, root, trash) != 0 || disk->sync(root) != 0)
        return report_errno(report, errno, "%s: cannot remove the log %s", name, INTAKE_NAME);
    while (disk->list(directory, &stream, &file, &type) > 0)
        disk->unlinkat(directory, file, 0);
    disk->list_end(&stream);
    disk->unlinkat(root, trash, AT_REMOVEDIR);
    return DONE;
}

static void
close_files(struct intake *intake)
{
    wal_close(&intake->wal);
    if (intake->directory >= 0)
        disk->close(intake->directory); /* also releases the lock */
    intake->directory = -1;
    intake->records = 0;
}

static enum outcome
remove_files(struct intake *intake, struct report *report)
{
    const enum outcome outcome =
        intake_remove(intake->root, intake->directory, intake->name, report);

    if (outcome == DONE)
        close_files(intake);
    return outcome;
}

void
intake_free(struct intake **freed)
{
    struct intake *intake = *freed;
    struct report report;

    if (!intake)
        return;
    if (intake->wal && intake->records == 0 && remove_files(intake, &report) != DONE)
        LOG(WARN, "intake_left", "reason=%s", log_quote(report.text));
    close_files(intake);
    free(intake->name);
    free(intake);
    *freed = NULL;
}

/* Refuse any record in a new log. We have redone ours, so another process must have written it. */
static enum outcome
refuse(void *context, const struct wal_record *record, struct report *report)
{
    (void) context;
    (void) record;
    return report_set(report, REFUSED, CAUSE_CONFLICT, "another process writes to the log");
}

/* Returns 0, or an error number. */
static int
allocate_reserve(int fd)
{
    struct stat found;

    if (disk->allocate(fd, 0, INTAKE_RESERVE_BYTES) != 0 || disk->stat(fd, &found) != 0)
        return errno;
    return found.st_blocks * S_BLKSIZE >= INTAKE_RESERVE_BYTES ? 0 : EOPNOTSUPP;
}

/*
 * Allocate the reserve. Some file systems cannot, and ZFS only pretends to. They get no log, for
 * the reason given in intake.h.
 */
static enum outcome
make_reserve(struct intake *intake, struct report *report)
{
    const int fd = disk->openat(intake->directory, RESERVE_NAME, O_WRONLY | O_CREAT | O_CLOEXEC,
        S_IRUSR | S_IWUSR);
    const int error = fd < 0 ? errno : allocate_reserve(fd);
    enum outcome outcome = DONE;

    if (error != 0)
        outcome = report_errno(report, error, "%s: cannot reserve space in the log %s",
            intake->name, INTAKE_NAME);
    if (error == EOPNOTSUPP || error == ENOSYS)
        intake->off_until_ms = FOREVER_MS;
    if (fd >= 0)
        disk->close(fd);
    intake->lacks_reserve = outcome != DONE;
    return outcome;
}

static enum outcome
open_log(struct intake *intake, struct report *report)
{
    struct wal_args args = { .segment_bytes = INTAKE_SEGMENT_BYTES, .epoch = FIRST_EPOCH };
    struct wal_found found;
    enum outcome outcome;

    if (disk->mkdirat(intake->root, INTAKE_NAME, S_IRWXU) != 0 && errno != EEXIST)
        return report_errno(report, errno, "%s: cannot make the log %s", intake->name, INTAKE_NAME);
    intake->directory = intake_directory(intake->root);
    if (intake->directory < 0 || disk->lock(intake->directory, LOCK_EX) != 0 ||
        disk->sync(intake->root) != 0)
        return report_errno(report, errno, "%s: cannot open the log %s", intake->name, INTAKE_NAME);
    args.directory = intake->directory;
    outcome = make_reserve(intake, report);
    if (outcome == DONE)
        outcome = wal_open(&intake->wal, &args, refuse, NULL, &found, report);
    if (outcome != DONE)
        disk->unlinkat(intake->directory, RESERVE_NAME, 0);
    return outcome;
}

/* Turn the log off for a while. Every group is then flushed, which is only slower. */
static enum outcome
give_up(struct intake *intake, const struct report *report)
{
    if (intake->off_until_ms == FOREVER_MS) /* a property of the file system is no fault */
        return RETRY;
    LOG(WARN, "intake_off", "backup=%s reason=%s", log_quote(intake->name),
        log_quote(report->text));
    intake->off_until_ms = clock_ms() + AGAIN_MS;
    return RETRY;
}

static enum outcome
make_log(struct intake *intake, struct report *report)
{
    if (intake->wal && intake->lacks_reserve && make_reserve(intake, report) != DONE)
        return give_up(intake, report);
    if (intake->wal)
        return DONE;
    if (open_log(intake, report) != DONE) {
        close_files(intake);
        disk->unlinkat(intake->root, INTAKE_NAME, AT_REMOVEDIR);
        return give_up(intake, report);
    }
    intake->seq = 0;
    intake->first_segment = wal_segment(intake->wal);
    return DONE;
}

/* ---- records -------------------------------------------------------------------------- */

enum outcome
intake_add(struct intake *intake, const struct message_item *row, struct view content,
    struct report *report)
{
    char header[HEADER_CAPACITY];
    const struct message message = { .tag = ITEM, .item = *row };
    const size_t length = message_pack(&message, header, sizeof header);
    enum outcome outcome = make_log(intake, report);

    if (outcome != DONE)
        return outcome;
    outcome = wal_append(intake->wal, INTAKE_CHANGE, ++intake->seq, (struct view){ header, length },
        content, report);
    assert(length > 0 && outcome == DONE); /* a small change always fits */
    return DONE;
}

enum outcome
intake_commit(struct intake *intake, const struct message_segment *head, struct report *report)
{
    char end[HEADER_CAPACITY];
    struct message message = { .tag = SEGMENT, .segment = *head };
    size_t length;

    message.segment.format = MANIFEST_FORMAT;
    length = message_pack(&message, end, sizeof end);
    if (intake->records++ == 0)
        intake->first_ms = clock_ms(); /* even a failed commit may survive a crash */
    if (wal_append(intake->wal, INTAKE_POINT, ++intake->seq, (struct view){ end, length },
            view_of(""), report) == DONE &&
        wal_commit(intake->wal, report) == DONE)
        return DONE;
    return give_up(intake, report);
}

enum outcome
intake_save_segment(struct intake *intake, const char *path, struct view segment,
    struct report *report)
{
    const int manifest =
        disk->openat(intake->root, &MANIFEST_DIRECTORY[1], O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    const int fd = disk->openat(intake->directory, RESERVE_NAME, O_WRONLY | O_CLOEXEC, 0);
    enum outcome outcome = DONE;
    struct report ignored;

    if (manifest < 0 || fd < 0 || disk_write_all(fd, segment.at, segment.length, 0) != 0 ||
        disk->truncate(fd, (off_t) segment.length) != 0 || disk->sync(fd) != 0 ||
        disk_rename(intake->directory, RESERVE_NAME, manifest, strrchr(path, '/') + 1) != 0 ||
        disk->sync(manifest) != 0)
        outcome = report_errno(report, errno, "%s: cannot write %s", intake->name, path);
    if (fd >= 0)
        disk->close(fd);
    if (manifest >= 0)
        disk->close(manifest);
    make_reserve(intake, &ignored); /* before files take the space */
    return outcome;
}

/* Release the earlier segments, which are obsolete. A failure only wastes space. */
static void
release(struct intake *intake)
{
    struct report report;

    if (wal_release(intake->wal, wal_segment(intake->wal), &report) != DONE)
        LOG(WARN, "intake_not_released", "backup=%s reason=%s", log_quote(intake->name),
            log_quote(report.text));
    intake->first_segment = wal_segment(intake->wal);
    intake->records = 0;
}

enum outcome
intake_flushed(struct intake *intake, struct report *report)
{
    if (intake->records == 0)
        return DONE;
    if (clock_ms() < intake->off_until_ms)
        return remove_files(intake, report);
    if (wal_append(intake->wal, INTAKE_FLUSHED, ++intake->seq, view_of(""), view_of(""), report) !=
            DONE ||
        wal_commit(intake->wal, report) != DONE) {
        give_up(intake, report);
        return remove_files(intake, report);
    }
    release(intake);
    return DONE;
}

bool
intake_give_back(struct intake *intake)
{
    struct report ignored;

    if (!intake->wal || intake->records > 0 || remove_files(intake, &ignored) != DONE)
        return false;
    intake->off_until_ms = clock_ms() + AGAIN_MS;
    return true;
}

/* ---- state ---------------------------------------------------------------------------- */

bool
intake_is_empty(const struct intake *intake)
{
    return intake->records == 0;
}

bool
intake_accepts_changes(const struct intake *intake)
{
    const bool is_full = intake->wal && wal_segment(intake->wal) > intake->first_segment;

    return !is_full && clock_ms() >= intake->off_until_ms;
}

bool
intake_is_affordable(const struct intake *intake)
{
    struct statvfs found;

    return intake->wal ||
        (disk->space(intake->root, &found) == 0 &&
            (uint64_t) found.f_bavail * found.f_frsize >= AMPLE_BYTES);
}

uint64_t
intake_due_ms(const struct intake *intake)
{
    if (intake->records == 0)
        return UINT64_MAX;
    return intake_accepts_changes(intake) ? intake->first_ms + LATE_MS : 0;
}
