#include "cli/knarr/local.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "conf/places.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

const char *
local_name(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash && slash[1] ? slash + 1 : path;
}

uint64_t
local_mtime_ns(const struct stat *found)
{
    const uint64_t mtime_ns = mtime_of(&found->st_mtim);

    return mtime_ns ? mtime_ns : 1;
}

const struct timespec *
local_times(uint64_t mtime_ns, struct timespec times[2])
{
    times[0] = times[1] = (struct timespec){ .tv_nsec = UTIME_OMIT };
    if (mtime_ns > 0)
        times[1] = mtime_timespec(mtime_ns);
    return times;
}

bool
local_set_mode(const char *path, uint32_t mode)
{
    struct stat found;

    return stat(path, &found) == 0 &&
        ((found.st_mode & 0777) == mode || chmod(path, (found.st_mode & 07000) | mode) == 0);
}

static bool inherits_owners;

void
local_inherit_owners(bool inherits)
{
    inherits_owners = inherits;
}

static bool
stat_parent(const char *path, struct stat *found)
{
    char *copy = memory_print("%s", path);
    const bool exists = stat(dirname(copy), found) == 0;

    free(copy);
    return exists;
}

static void
give_owner(int fd, const char *name, const struct stat *model)
{
    const int flags = AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW;

    if (fchownat(fd, name, model->st_uid, model->st_gid, flags) != 0)
        (void) !fchownat(fd, name, (uid_t) -1, model->st_gid, flags);
}

void
local_keep_owner(int fd, const char *name, const char *replaced)
{
    struct stat model;

    if (lstat(replaced, &model) == 0 || (inherits_owners && stat_parent(replaced, &model)))
        give_owner(fd, name, &model);
}

/* The owner comes from the real parent, because a user may swap a part of the path for a link. */
bool
local_make_directory(const char *path, mode_t mode)
{
    struct stat parent;
    int fd;

    if (mkdir(path, mode) != 0)
        return false;
    fd = inherits_owners ? open(path, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC) : -1;
    if (fd < 0)
        return true;
    if (fstatat(fd, "..", &parent, 0) == 0)
        give_owner(fd, "", &parent);
    close(fd);
    return true;
}

int
local_make_link(const char *target, const char *path, uint64_t mtime_ns)
{
    char *temporary =
        memory_print("%.*s.link.%" PRIx64, (int) (local_name(path) - path), path, clock_wall_ns());
    struct timespec times[2];
    int error = symlink(target, temporary) == 0 ? 0 : errno;

    if (!error) {
        interrupt_remove(temporary);
        utimensat(AT_FDCWD, temporary, local_times(mtime_ns, times), AT_SYMLINK_NOFOLLOW);
        local_keep_owner(AT_FDCWD, temporary, path);
        error = rename(temporary, path) == 0 ? 0 : errno;
        if (error)
            unlink(temporary);
        interrupt_remove(NULL);
    }
    free(temporary);
    return error;
}

bool
local_is_directory(const char *path)
{
    struct stat about;

    return stat(path, &about) == 0 && S_ISDIR(about.st_mode);
}

bool
local_is_link(const char *path)
{
    struct stat about;

    return lstat(path, &about) == 0 && S_ISLNK(about.st_mode);
}

bool
local_is_alias(const char *path)
{
    const char *name = local_name(path);
    char *parent = memory_print("%.*s.", (int) (name - path), path);
    DIR *stream = places_exists(path) ? opendir(parent) : NULL;
    const struct dirent *entry;
    bool is_alias;

    free(parent);
    if (!stream)
        return false;
    do {
        entry = readdir(stream);
    } while (entry && strcmp(entry->d_name, name) != 0);
    is_alias = !entry;
    closedir(stream);
    return is_alias;
}

uint64_t
local_stamp(const struct stat *found)
{
    const uint64_t parts[] = { found->st_ino, (uint64_t) found->st_size, mtime_of(&found->st_mtim),
        mtime_of(&found->st_ctim) };

    return XXH3_64bits(parts, sizeof parts) | 1;
}

/* ---- interrupts ------------------------------------------------------------------------------ */

static const char *volatile temporary, *volatile last_message;

static void
on_interrupt(int number)
{
    if (temporary)
        unlink(temporary);
    if (last_message && write(STDERR_FILENO, last_message, strlen(last_message)) < 0)
        last_message = NULL;
    signal(number, SIG_DFL);
    raise(number);
}

static void
catch_signals(void)
{
    static const int numbers[] = { SIGINT, SIGTERM, SIGHUP };
    static bool is_done;
    struct sigaction before;

    for (size_t i = 0; i < sizeof numbers / sizeof *numbers && !is_done; i++)
        if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN)
            signal(numbers[i], on_interrupt);
    is_done = true;
}

void
interrupt_remove(const char *path)
{
    temporary = path;
    catch_signals();
}

void
interrupt_print(const char *text)
{
    last_message = text;
    catch_signals();
}
