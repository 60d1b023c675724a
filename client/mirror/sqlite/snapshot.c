#include "client/mirror/sqlite/snapshot.h"

#include "base/cleanup.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/system/nofollow.h"
#include "base/system/temporary.h"
#include "client/mirror/sqlite/decide.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

enum { BLOCK_BYTES = 256 << 10, MEMORY_BYTES_MAX = 32 << 20, FREE_PERCENT = 5 };

void
sqlite_snapshot_init(struct snapshot *self, struct copy_plan *plan, const char *name)
{
    *self = (struct snapshot){ .plan = plan };
    for (enum database_part part = 0; part < DATABASE_PARTS; part++) {
        char *path = database_path(name, part);

        self->parts[part] = (struct snapshot_part){ .path = path,
            .whole_path = copy_path(plan, &(struct copy_item){ .path = path }),
            .copy = -1 };
    }
    self->bridge = (struct snapshot_part){ .whole_path = self->parts[PART_MAIN].whole_path,
        .is_copied = true,
        .copy = -1 };
}

static void
close_live(struct snapshot_part *part)
{
    if (part->exists)
        source_close(&part->live);
    part->exists = part->is_copied = false;
}

static void
close_copy(struct snapshot_part *part)
{
    if (part->copy >= 0)
        close(part->copy);
    part->copy = -1;
}

void
sqlite_snapshot_fini(struct snapshot *self)
{
    for (struct snapshot_part *part = self->parts; part < self->parts + DATABASE_PARTS; part++) {
        close_live(part);
        close_copy(part);
        free(part->path);
        free(part->whole_path);
    }
    close_copy(&self->bridge);
}

int
sqlite_snapshot_content(const struct snapshot_part *part)
{
    if (part->is_copied)
        return part->copy;
    return part->exists ? part->live.fd : -1;
}

static bool
has_same_stamp(const struct snapshot_part *part)
{
    struct stat now;

    return fstat(part->live.fd, &now) == 0 && local_stamp(&now) == local_stamp(&part->live.found);
}

static enum snapshot_outcome
fail_to_read(struct snapshot *self, const struct snapshot_part *part)
{
    copy_report_errno(self->plan, part->whole_path, "read");
    return SNAPSHOT_FAILED;
}

/* ---- the copies ------------------------------------------------------------------------------ */

static enum snapshot_outcome
fail_to_copy(struct snapshot *self, const struct snapshot_part *part)
{
    copy_fail(self->plan, "%s is in use, and needs a temporary copy in %s: %s", part->whole_path,
        part->is_copy_in_memory ? "memory" : temporary_directory(), strerror(errno));
    return SNAPSHOT_FAILED;
}

/* The database's program may need the same disk. */
static bool
has_room(int fd, uint64_t bytes)
{
    struct statvfs space;
    struct stat found;

    if (disk->space(fd, &space) != 0 || fstat(fd, &found) != 0)
        return false;
    errno = ENOSPC;
    return bytes + space.f_blocks / 100 * FREE_PERCENT * space.f_frsize <=
        space.f_bavail * space.f_frsize + (uint64_t) found.st_blocks * 512;
}

/* The next reading overwrites the copy of the last one, which is much faster than a new file. */
static bool
prepare_copy(struct snapshot_part *part)
{
    const bool is_small = part->size <= MEMORY_BYTES_MAX;

    if (part->is_copy_in_memory != is_small)
        close_copy(part);
    part->is_copy_in_memory = is_small;
    if (part->copy < 0)
        part->copy = is_small ? memfd_create("database", MFD_CLOEXEC) : temporary_open();
    return part->copy >= 0 && (is_small || has_room(part->copy, part->size)) &&
        disk->truncate(part->copy, (off_t) part->size) == 0;
}

/*
 * Read a part, and sum it up. A part that must rest spoils the reading at its first write, so that the
 * next one has the whole pause until the following write.
 */
static enum snapshot_outcome
read_part(struct snapshot *self, struct snapshot_part *part, bool copies, bool must_rest,
    uint64_t *sum)
{
    AUTO_FREE char *block = memory_resize(nullptr, BLOCK_BYTES);

    *sum = 0;
    for (uint64_t offset = 0; offset < part->size; offset += BLOCK_BYTES) {
        const size_t bytes = MIN(BLOCK_BYTES, part->size - offset);
        const ssize_t got = disk_read_all(part->live.fd, block, bytes, (off_t) offset);

        if (got < 0)
            return fail_to_read(self, part);
        if ((size_t) got < bytes || (must_rest && !has_same_stamp(part)) ||
            (self->plan->is_cancelled && *self->plan->is_cancelled))
            return SNAPSHOT_SPOILED;
        if (copies && disk_write_all(part->copy, block, bytes, (off_t) offset) != 0)
            return fail_to_copy(self, part);
        *sum = XXH3_64bits_withSeed(block, bytes, *sum);
    }
    return SNAPSHOT_TAKEN;
}

static enum snapshot_outcome
copy_part(struct snapshot *self, struct snapshot_part *part, bool must_rest)
{
    if (!prepare_copy(part))
        return fail_to_copy(self, part);
    part->is_copied = true;
    return read_part(self, part, true, must_rest, &part->sum);
}

/* Return true unless a second reading gives the same bytes. An error is left to the plan. */
static bool
has_changed(struct snapshot *self, struct snapshot_part *part)
{
    uint64_t sum;

    if (!has_same_stamp(part))
        return true;
    return part->is_copied &&
        (read_part(self, part, false, true, &sum) != SNAPSHOT_TAKEN || sum != part->sum);
}

/* ---- a reading ------------------------------------------------------------------------------- */

/* Anything but a regular file is no part of the database. */
static enum snapshot_outcome
open_part(struct snapshot *self, struct snapshot_part *part)
{
    struct stat found;

    close_live(part);
    if (nofollow_stat(self->plan->top_fd, part->path, &found)) {
        if (!S_ISREG(found.st_mode))
            return SNAPSHOT_GONE;
        part->exists =
            source_open_in_tree(&part->live, copy_tree_file(self->plan, part->whole_path));
    }
    if (!part->exists)
        return errno == ENOENT || errno == ENOTDIR || errno == ENAMETOOLONG
            ? SNAPSHOT_GONE
            : fail_to_read(self, part);
    part->size = (uint64_t) part->live.found.st_size;
    return SNAPSHOT_TAKEN;
}

/* Copy a part other than NAME, and note what has happened to it meanwhile. */
static enum snapshot_outcome
take_log(struct snapshot *self, enum database_part which, struct reading_facts *facts)
{
    struct snapshot_part *part = &self->parts[which];
    unsigned char copied[SQLITE_LOG_HEADER_BYTES], present[SQLITE_LOG_HEADER_BYTES];
    enum snapshot_outcome outcome = open_part(self, part);

    if (outcome == SNAPSHOT_TAKEN)
        outcome = copy_part(self, part, false);
    if (outcome != SNAPSHOT_TAKEN)
        return outcome == SNAPSHOT_GONE ? SNAPSHOT_TAKEN : outcome;
    sqlite_read_header(part->copy, copied);
    sqlite_read_header(part->live.fd, present);
    if (which == PART_WAL)
        facts->wal_has_new_header = memcmp(copied, present, sizeof copied) != 0;
    if (which == PART_JOURNAL) {
        facts->journal_was_hot = sqlite_journal_is_hot(copied);
        facts->journal_has_changed = facts->journal_was_hot && has_changed(self, part);
    }
    return SNAPSHOT_TAKEN;
}

/* Return true if NAME is still our file. The logs that we have found may belong to its successor. */
static bool
has_its_name(const struct snapshot *self)
{
    const struct snapshot_part *main = &self->parts[PART_MAIN];
    struct stat found;

    return nofollow_stat(self->plan->top_fd, main->path, &found) &&
        local_is_same(&found, &main->live.found);
}

enum snapshot_outcome
sqlite_snapshot_take(struct snapshot *self, bool copies_main)
{
    struct snapshot_part *main = &self->parts[PART_MAIN];
    struct reading_facts facts = {};
    enum snapshot_outcome outcome = open_part(self, main);

    if (outcome == SNAPSHOT_TAKEN && (copies_main || main->live.stamp == 0))
        outcome = copy_part(self, main, true);
    for (enum database_part part = 0; part < PART_MAIN && outcome == SNAPSHOT_TAKEN; part++)
        outcome = take_log(self, part, &facts);
    if (outcome != SNAPSHOT_TAKEN)
        return outcome;
    facts.main_has_changed = !has_its_name(self) || has_changed(self, main);
    if (self->plan->has_failed)
        return SNAPSHOT_FAILED;
    return sqlite_reading_counts(facts) ? SNAPSHOT_TAKEN : SNAPSHOT_SPOILED;
}

bool
sqlite_snapshot_is_intact(const struct snapshot *self)
{
    return self->parts[PART_MAIN].is_copied || has_same_stamp(&self->parts[PART_MAIN]);
}

static struct sqlite_files
files_of(const struct snapshot *self)
{
    return (struct sqlite_files){ sqlite_snapshot_content(&self->parts[PART_MAIN]),
        sqlite_snapshot_content(&self->parts[PART_WAL]),
        sqlite_snapshot_content(&self->parts[PART_JOURNAL]),
        sqlite_snapshot_content(&self->parts[PART_SHM]) };
}

enum snapshot_outcome
sqlite_snapshot_complete(struct snapshot *self, bool *has_changed)
{
    struct snapshot_part *main = &self->parts[PART_MAIN];
    const enum sqlite_finding finding = sqlite_examine(files_of(self));
    enum snapshot_outcome outcome = SNAPSHOT_TAKEN;
    struct stat found;

    *has_changed = finding == SQLITE_NEEDS_LOG;
    if (finding != SQLITE_NEEDS_LOG)
        return finding == SQLITE_FAILED ? fail_to_read(self, main) : SNAPSHOT_TAKEN;
    if (!main->is_copied)
        outcome = copy_part(self, main, true);
    if (outcome != SNAPSHOT_TAKEN)
        return outcome;
    if (!sqlite_complete(files_of(self)) || fstat(main->copy, &found) != 0)
        return fail_to_copy(self, main);
    main->size = (uint64_t) found.st_size;
    return SNAPSHOT_TAKEN;
}

enum snapshot_outcome
sqlite_snapshot_make_bridge(struct snapshot *self, const struct sqlite_pages *pages)
{
    struct snapshot_part *bridge = &self->bridge;

    bridge->size = pages->count > 0 ? sqlite_wal_size(pages) : 0;
    if (!prepare_copy(bridge) || (pages->count > 0 && !sqlite_write_wal(pages, bridge->copy)))
        return fail_to_copy(self, bridge);
    return sqlite_snapshot_is_intact(self) ? SNAPSHOT_TAKEN : SNAPSHOT_SPOILED;
}

bool
sqlite_snapshot_open(const struct snapshot *self, const struct snapshot_part *part,
    struct local_source *source)
{
    if (!source_open_settled(source, part->whole_path, sqlite_snapshot_content(part)))
        return false;
    source->frontend = self->plan->frontend;
    source->is_cancelled = self->plan->is_cancelled;
    return true;
}
