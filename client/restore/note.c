#include "client/restore/note.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/path.h"
#include "base/system/nofollow.h"
#include "client/tree/local.h"
#include "client/tree/metadata/apply.h"
#include "client/tree/shared_sync.h"

#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>
#include <xxhash.h>

enum { NOTE_BYTES_MAX = 1 << 20 };

static constexpr uint64_t week_ns = UINT64_C(7) * 86400 * 1000000000;

static char *
name_of(const struct note *self)
{
    const uint64_t hash = XXH3_64bits_withSeed(self->command, strlen(self->command), geteuid());

    return memory_print("restore-%016" PRIx64 ".note", hash);
}

/* Open our own note; -1 for any other file. */
static int
open_note(const struct note *self, int top_fd, int flags, struct stat *found)
{
    AUTO_FREE char *name = name_of(self);
    AUTO_FREE char *below = memory_print(INTERNAL_PREFIX "/%s", name);
    const int fd = top_fd < 0 ? -1 : nofollow_open(top_fd, below, flags | O_NONBLOCK | O_NOCTTY);

    if (fd < 0 ||
        (fstat(fd, found) == 0 && S_ISREG(found->st_mode) && found->st_uid == geteuid() &&
            found->st_nlink == 1 && found->st_size <= NOTE_BYTES_MAX &&
            (!(found->st_mode & (S_IWGRP | S_IWOTH)) || metadata_is_fixed(fd))))
        return fd;
    close(fd);
    return -1;
}

/* Return the next complete text, or NULL. */
static const char *
next_text(struct view *rest)
{
    const char *text = rest->at, *end = memchr(text, '\0', rest->length);

    if (end)
        *rest = view_after(*rest, (size_t) (end - text) + 1);
    return end ? text : nullptr;
}

static bool
parse(struct note *self, struct view rest)
{
    const char *command = next_text(&rest), *time = next_text(&rest);

    if (!time || strcmp(command, self->command) != 0)
        return false;
    self->at_ns = strtoull(time, nullptr, 10);
    for (const char *run = next_text(&rest); run; run = next_text(&rest))
        if (*run && *run != '.' && !strchr(run, '/'))
            bytes_add(&self->runs, (struct view){ run, strlen(run) + 1 });
    return self->at_ns > 0;
}

bool
note_read(struct note *self, int top_fd)
{
    struct stat found;
    const int fd = open_note(self, top_fd, O_RDONLY, &found);
    AUTO_FREE char *text = fd < 0 ? nullptr : memory_new((size_t) found.st_size + 1);
    ssize_t length;

    if (fd < 0)
        return false;
    length = disk_read_all(fd, text, (size_t) found.st_size, 0);
    close(fd);
    return length > 0 && mtime_of(&found.st_mtim) + week_ns > clock_wall_ns() &&
        parse(self, (struct view){ text, (size_t) length });
}

static bool
write_and_close(int fd, struct view text)
{
    const bool is_written =
        fd >= 0 && write(fd, text.at, text.length) == (ssize_t) text.length && fdatasync(fd) == 0;

    if (fd >= 0)
        close(fd);
    return is_written;
}

static bool
create(const struct note *self, int top_fd, struct view text)
{
    AUTO_FREE char *name = name_of(self);
    struct stat top;
    const int directory =
        fstat(top_fd, &top) == 0 ? local_make_private_directory(top_fd, INTERNAL_PREFIX, &top) : -1;
    bool is_created;

    if (directory < 0)
        return false;
    unlinkat(directory, name, 0); /* one that does not count */
    is_created =
        write_and_close(openat(directory, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600),
            text) &&
        shared_sync_alone(directory) == 0 && shared_sync_alone(top_fd) == 0;
    close(directory);
    if (!is_created)
        note_remove(self, top_fd);
    return is_created;
}

bool
note_write(const struct note *self, int top_fd, uint64_t at_ns, const char *run)
{
    [[gnu::cleanup(bytes_free)]] struct bytes text = {};
    AUTO_FREE char *time = memory_print("%" PRIu64, at_ns);
    const struct view last = { run, strlen(run) + 1 };
    struct stat found;

    if (self->at_ns > 0) { /* the note has the time even if the disk is too full for this run */
        write_and_close(open_note(self, top_fd, O_WRONLY | O_APPEND, &found), last);
        return true;
    }
    bytes_add(&text, (struct view){ self->command, strlen(self->command) + 1 });
    bytes_add(&text, (struct view){ time, strlen(time) + 1 });
    bytes_add(&text, last);
    return top_fd >= 0 && create(self, top_fd, bytes_view(&text));
}

void
note_remove(const struct note *self, int top_fd)
{
    AUTO_FREE char *name = name_of(self);
    const int directory = nofollow_open(top_fd, INTERNAL_PREFIX, O_PATH | O_DIRECTORY);

    if (directory < 0)
        return;
    if (unlinkat(directory, name, 0) == 0)
        shared_sync_alone(directory);
    close(directory);
    unlinkat(top_fd, INTERNAL_PREFIX, AT_REMOVEDIR); /* unless it has more */
}
