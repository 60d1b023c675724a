/*
 * folder_file - stores the record of the watched folders in the place (actors/manifest/folder_record.h).
 *
 * The journal sends a new record before the rows that have caused it, and we make it durable before the
 * segment that announces those rows. Otherwise:
 *
 *     1. Ransomware overwrites a folder. We store its files, and plan to store the alarm soon.
 *     2. The user pulls the plug, and reinstalls the machine.
 *     3. The recovery finds no alarm, and its restore brings back the attacker's files.
 *
 * Test: a_backup_with_the_files_of_an_attack_has_its_alarm, in alarm_recovery_story.py.
 *
 * A new catalog learns from the old record which copies are private. So the journal sees that record
 * before we replace it, and before we answer a question about the past.
 */
#include "actors/backup/claim/claim.h"

#include "actors/manifest/folder_record.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/system/rights.h"

#include <fcntl.h>

constexpr uint64_t POLL_MS = 20;

static enum outcome
read_file(struct blocking place, struct bytes *file, struct report *report)
{
    return blocking_read_file(place, (struct reading){ .path = FOLDER_FILE, .shows_damage = true },
        FOLDER_FILE_BYTES_MAX, file, report);
}

enum outcome
folder_file_read(struct backup *self, struct fiber *fiber, struct body *record,
    struct report *report)
{
    [[gnu::cleanup(bytes_free)]] struct bytes file = {}, packed = {};
    const enum outcome outcome =
        backup_is_volatile(self) ? DONE : read_file(backup_place(self, fiber), &file, report);
    const struct folder_record found = folder_record_parse_file(bytes_view(&file));

    if (outcome == RETRY && !is_absent(outcome, report) && report->cause != CAUSE_IO)
        return RETRY;
    if (found.head.made_ns > 0)
        packed = folder_record_pack(&found);
    body_copy(record, bytes_view(&packed));
    return DONE;
}

enum outcome
folder_file_show(struct backup *self, struct fiber *fiber, struct report *report)
{
    struct body record;

    if (!self->tune.wants_folders)
        return DONE;
    if (folder_file_read(self, fiber, &record, report) != DONE)
        return RETRY;
    backup_post(self, "journal",
        (struct message){ .tag = STORED_FOLDERS, .stored_folders.session = self->session },
        &record);
    while (self->tune.wants_folders && !fiber_is_cancelled(fiber))
        pool_wait(&(struct waiter){ host_pool(self->host), .fiber = fiber }, clock_ms() + POLL_MS);
    return fiber_is_cancelled(fiber) ? RETRY : DONE;
}

void
folder_file_take(struct backup *self, struct view record)
{
    struct folder_file *file = &self->claim->folder_file;

    if (view_equal(record, bytes_view(&file->record)))
        return;
    file->record.length = 0;
    bytes_add(&file->record, record);
    file->is_stored = false;
    if (self->phase == FOLLOWING)
        rounds_want(self, ROUND_SOON);
}

bool
folder_file_is_due(const struct backup *self)
{
    return self->claim->folder_file.record.length > 0 && !self->claim->folder_file.is_stored &&
        !backup_is_volatile(self);
}

static enum outcome
put_file(struct backup *self, struct blocking place, struct view file, struct report *report)
{
    const struct change put = { .kind = PUT,
        .path = FOLDER_FILE,
        .seq = ++self->number,
        .size = file.length,
        .mode = 0600 };

    return blocking_change(place, &put, file.at, report);
}

/* Write over the old file, which takes no new space. The checksum tells a reader of a torn write. */
static bool
overwrite_on_disk(int root, struct view file)
{
    const int fd = disk->openat(root, &FOLDER_FILE[1], O_WRONLY | O_NOFOLLOW | O_CLOEXEC, 0);
    const bool is_written = fd >= 0 && disk_write_all(fd, file.at, file.length, 0) == 0 &&
        disk->truncate(fd, (off_t) file.length) == 0 && disk->datasync(fd) == 0;

    if (fd >= 0)
        disk->close(fd);
    return is_written;
}

/* Return true if the place has a record without an alarm, whose removal would hide none. */
static bool
has_record_without_alarm(struct blocking place)
{
    [[gnu::cleanup(bytes_free)]] struct bytes file = {};
    struct report ignored;

    return read_file(place, &file, &ignored) == DONE &&
        folder_record_parse_file(bytes_view(&file)).alarms.length == 0;
}

/*
 * Put the file into the space of the old one. A bucket cannot do that in one step, and neither can a
 * file system that copies on write.
 *
 * Test: a_full_backup_stores_the_alarm, in alarm_recovery_story.py.
 */
static bool
reuse_space(struct backup *self, struct blocking place, struct view file)
{
    const int root = place.kind->directory ? place.kind->directory(place.backend) : -1;
    const struct change removal = { .kind = REMOVE, .path = FOLDER_FILE, .seq = ++self->number };
    struct report ignored;

    if (root >= 0 && overwrite_on_disk(root, file))
        return true;
    return folder_record_parse_file(file).alarms.length > 0 && has_record_without_alarm(place) &&
        blocking_change(place, &removal, nullptr, &ignored) == DONE &&
        put_file(self, place, file, &ignored) == DONE;
}

/* The members of the server's group may use its socket, but must not read private files here. */
static void
close_if_private(struct blocking place, struct view record)
{
    struct view homes = folder_record_parse(record).homes;

    if (place.kind->directory && packed_owners_next(&homes, &(struct message_folder_owner){}))
        rights_close_directory(place.kind->directory(place.backend));
}

enum outcome
folder_file_store(struct backup *self, struct blocking place, struct report *report)
{
    [[gnu::cleanup(bytes_free)]] struct bytes file = {};
    enum outcome outcome;

    if (!folder_file_is_due(self))
        return DONE;
    close_if_private(place, bytes_view(&self->claim->folder_file.record));
    file = folder_record_pack_file(bytes_view(&self->claim->folder_file.record));
    self->claim->folder_file.is_stored = true; /* unless the next record comes meanwhile */
    outcome = put_file(self, place, bytes_view(&file), report);
    if (outcome == DONE &&
        self->prune.alarms.length > 0) /* a power cut may keep only the segment */
        return blocking_flush(place, report);
    if (outcome == DONE ||
        (report->cause == CAUSE_NO_SPACE && reuse_space(self, place, bytes_view(&file))))
        return DONE;
    if (outcome == REFUSED && report->cause != CAUSE_NO_SPACE) {
        LOG(WARN, "folders_unsaved", "reason=%s", log_quote(report->text));
        return DONE;
    }
    self->claim->folder_file.is_stored = false;
    return report->cause == CAUSE_NO_SPACE ? DONE : outcome;
}
