#include "client/tree/local.h"

#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/path.h"
#include "base/outcome.h"
#include "base/system/nofollow.h"
#include "client/result.h"
#include "conf/places.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <unistd.h>
#include <xxhash.h>

#define TEMPORARY_PREFIX INTERNAL_PREFIX "-tmp-"

enum knarr_outcome
local_refuse(struct knarr_result *result, const char *file, const char *act, int error)
{
    struct report report;

    result->outcome = report_errno_at(&report, error, file, "%s cannot be %s", file, act) == RETRY
        ? KNARR_RETRY
        : KNARR_REFUSED;
    if (error == ELOOP)
        report_set(&report, REFUSED, report.cause, "%s cannot be %s: " LOCAL_LINK_IN_THE_WAY, file,
            act);
    snprintf(result->cause, sizeof result->cause, "%s", cause_name(report.cause));
    snprintf(result->code, sizeof result->code, "%s", cause_code(report.cause));
    result_set_reason(result, view_of(report.text));
    return result->outcome;
}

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

/* ---- writing --------------------------------------------------------------------------------- */

static bool inherits_owners;

size_t
local_files_at_once(size_t wanted)
{
    enum { DESCRIPTORS_EACH = 8, DESCRIPTORS_SPARE = 56 };
    struct rlimit limit = { 0, 0 };

    getrlimit(RLIMIT_NOFILE, &limit);
    if (limit.rlim_cur < limit.rlim_max &&
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){ limit.rlim_max, limit.rlim_max }) == 0)
        limit.rlim_cur = limit.rlim_max;
    if (limit.rlim_cur < DESCRIPTORS_SPARE + DESCRIPTORS_EACH)
        return 1;
    return MIN((limit.rlim_cur - DESCRIPTORS_SPARE) / DESCRIPTORS_EACH, wanted);
}

int
local_open_top(const char *path)
{
    const int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    struct stat found, trusted;
    bool is_same;
    int other;

    if (fd < 0 || geteuid() != 0)
        return fd;
    other = fstat(fd, &found) == 0 ? nofollow_open_top(path, found.st_uid) : -1;
    is_same = other >= 0 && fstat(other, &trusted) == 0 && local_is_same(&trusted, &found);
    if (other >= 0)
        close(other);
    if (is_same)
        return fd;
    close(fd);
    errno = ELOOP;
    return -1;
}

int
local_open_parent(struct tree_file file)
{
    const char *slash = strrchr(file.below, '/');
    char *parent = memory_copy(file.below, slash ? (size_t) (slash - file.below) : 0);
    const int fd = nofollow_open(file.top_fd, parent, O_PATH | O_DIRECTORY);

    free(parent);
    return fd;
}

char *
local_temporary_name(const char *suffix)
{
    uint64_t number = 0;

    (void) !getrandom(&number, sizeof number, 0);
    return memory_print(TEMPORARY_PREFIX "%016" PRIx64 "%s", number, suffix);
}

bool
local_is_temporary(const char *name)
{
    return view_begins(view_of(name), TEMPORARY_PREFIX);
}

void
local_inherit_owners(bool inherits)
{
    inherits_owners = inherits;
}

void
local_give_owner(int fd, const struct stat *model)
{
    if (fchownat(fd, "", model->st_uid, model->st_gid, AT_EMPTY_PATH) != 0)
        (void) !fchownat(fd, "", (uid_t) -1, model->st_gid, AT_EMPTY_PATH);
}

bool
local_find_owner(int directory, const char *replaced, struct stat *model)
{
    return (replaced && fstatat(directory, replaced, model, AT_SYMLINK_NOFOLLOW) == 0) ||
        (inherits_owners && fstat(directory, model) == 0);
}

void
local_keep_owner(int fd, int directory, const char *replaced)
{
    struct stat model;

    if (local_find_owner(directory, replaced, &model))
        local_give_owner(fd, &model);
}

DIR *
local_open_listing(int directory)
{
    const int fd = nofollow_open(directory, "", O_RDONLY | O_DIRECTORY);
    DIR *stream = fd >= 0 ? fdopendir(fd) : NULL;

    if (!stream && fd >= 0)
        close(fd);
    return stream;
}

const char *
local_next_name(DIR *stream)
{
    for (const struct dirent *entry; stream && (entry = readdir(stream));)
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            return entry->d_name;
    return NULL;
}

static bool
has_entries(int directory)
{
    DIR *stream = local_open_listing(directory);
    const bool has_one = local_next_name(stream);

    if (stream)
        closedir(stream);
    return has_one;
}

/*
 * No call both creates and opens a directory, so root takes it for new only if it is empty. Otherwise:
 *
 *     1. We create Eve's directory in a shared one.
 *     2. She exchanges it for Bob's private directory.
 *     3. We open that, and make her its owner.
 */
int
local_create_directory(int parent, const char *name, mode_t mode, bool *is_new)
{
    int fd;

    *is_new = mkdirat(parent, name, mode) == 0;
    if (!*is_new && errno != EEXIST)
        return -1;
    fd = openat(parent, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 && !*is_new)
        errno = EEXIST;
    if (fd < 0 || (*is_new && geteuid() == 0 && has_entries(fd)))
        *is_new = false;
    return fd;
}

int
local_make_private_directory(int parent, const char *name, const struct stat *model)
{
    bool is_new;
    const int fd = local_create_directory(parent, name, S_IRWXU, &is_new);

    if (is_new && geteuid() == 0)
        local_give_owner(fd, model);
    return fd;
}

int
local_remove(struct tree_file file)
{
    const int parent = local_open_parent(file);
    const int error = parent >= 0 && unlinkat(parent, local_name(file.below), 0) == 0 ? 0 : errno;

    if (parent >= 0)
        close(parent);
    return error;
}

/* ---- looking --------------------------------------------------------------------------------- */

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

ssize_t
local_read_link(struct tree_file link, char target[PATH_MAX], struct stat *found)
{
    const int fd = nofollow_open(link.top_fd, link.below, O_PATH | O_NOFOLLOW);
    ssize_t length;

    if (fd < 0)
        return -1;
    length = fstat(fd, found) == 0 ? readlinkat(fd, "", target, PATH_MAX) : -1;
    close(fd);
    return length;
}

bool
local_is_alias(const char *path)
{
    const char *name = local_name(path);
    char *parent = memory_print("%.*s.", (int) (name - path), path);
    DIR *stream = places_exists(path) ? nofollow_list_typed(parent) : NULL;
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

bool
local_is_same(const struct stat *one, const struct stat *other)
{
    return one->st_dev == other->st_dev && one->st_ino == other->st_ino;
}

uint64_t
local_stamp(const struct stat *found)
{
    const uint64_t parts[] = { found->st_ino, (uint64_t) found->st_size, mtime_of(&found->st_mtim),
        mtime_of(&found->st_ctim) };

    return XXH3_64bits(parts, sizeof parts) | 1;
}

/* ---- interrupts ------------------------------------------------------------------------------ */

enum { TEMPORARIES_MAX = 512 };

static const int interrupts[] = { SIGINT, SIGTERM, SIGHUP };
static const char *volatile last_message;
static volatile struct {
    int directory;
    const char *name; /* NULL: a free place */
} temporaries[TEMPORARIES_MAX];

static void
on_interrupt(int number)
{
    for (size_t i = 0; i < TEMPORARIES_MAX; i++)
        if (temporaries[i].name)
            unlinkat(temporaries[i].directory, temporaries[i].name, 0);
    if (last_message && write(STDERR_FILENO, last_message, strlen(last_message)) < 0)
        last_message = NULL;
    signal(number, SIG_DFL);
    raise(number);
}

static void
catch_signals(void)
{
    static bool is_done;
    struct sigaction before;

    for (size_t i = 0; i < sizeof interrupts / sizeof *interrupts && !is_done; i++)
        if (sigaction(interrupts[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN)
            signal(interrupts[i], on_interrupt);
    is_done = true;
}

/* Put one name in the place of another. */
static void
replace_temporary(const char *old, int directory, const char *name)
{
    for (size_t i = 0; i < TEMPORARIES_MAX; i++)
        if (temporaries[i].name == old) {
            temporaries[i].name = NULL;
            temporaries[i].directory = directory;
            temporaries[i].name = name;
            return;
        }
}

void
interrupt_remove(int directory, const char *name)
{
    replace_temporary(NULL, directory, name);
    catch_signals();
}

void
interrupt_keep(const char *name)
{
    replace_temporary(name, -1, NULL);
}

void
interrupt_defer(bool defers)
{
    static unsigned depth;
    static sigset_t before;
    sigset_t deferred;

    sigemptyset(&deferred);
    for (size_t i = 0; i < sizeof interrupts / sizeof *interrupts; i++)
        sigaddset(&deferred, interrupts[i]);
    if (defers && depth++ == 0)
        sigprocmask(SIG_BLOCK, &deferred, &before);
    else if (!defers && --depth == 0)
        sigprocmask(SIG_SETMASK, &before, NULL);
}

void
interrupt_print(const char *text)
{
    last_message = text;
    catch_signals();
}
