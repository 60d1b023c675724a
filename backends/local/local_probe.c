/*
 * local_probe - finds the times, modes and names that a place can store. exFAT, FAT, NTFS and
 * network file systems store less metadata than other file systems.
 *
 * The backend probes the place, and does not rely on the name of the file system. Each probe is a
 * file in /.knarr-keeps with a time, a mode or a name that some places cannot store. The stored
 * result is the answer. The files stay, so a read-only handle has the answers, too. A trial probes
 * under a temporary name and removes the files at once.
 *
 *     step     a time whose last digits are all 9: the lost part is less than the resolution
 *     oldest   the year 1870: a place with a later minimum stores the minimum
 *     newest   the year 2454: a place with an earlier maximum stores the maximum
 *     é        does e with a combining accent lead to the same file?
 *     dot.     is the final dot dropped?
 *
 * `step` is also looked up as STEP. If two names lead to one file, every name is compared with the
 * directory's listing before use (local_names.c).
 *
 * A copy of the place on another disk may contain the files with wrong times or modes. So a writing
 * handle probes again if an answer is implausible.
 */
#include "backends/local/local_internal.h"
#include "base/mtime.h"

#include <errno.h>
#include <fcntl.h>

#define NS_PER_S UINT64_C(1000000000)
#define COARSEST_NS (2 * NS_PER_S) /* FAT */

#define TRIAL_NAME BACKEND_TEMPORARY "0000000000000000" /* a server sweeps this after a crash */

enum { MODE_ASKED = 0614 }; /* no mount option gives this mode to all files */

enum probe { STEP, OLDEST, NEWEST, COMPOSED, DOTTED, PROBES };

static const struct {
    const char *name, *alias;
    uint64_t mtime_ns, after_ns, before_ns; /* the last two bound a valid answer */
} probes[PROBES] = {
    [STEP] = { "step", "STEP", 1000000000 * NS_PER_S - 1, 999999997 * NS_PER_S,
        1000000001 * NS_PER_S },
    [OLDEST] = { "oldest", NULL, MTIME_MIN, MTIME_MIN, 999999997 * NS_PER_S },
    [NEWEST] = { "newest", NULL, MTIME_MAX, 2000000000 * NS_PER_S, MTIME_MAX },
    [COMPOSED] = { "\xc3\xa9", "e\xcc\x81", 1, MTIME_MIN, MTIME_MAX },
    [DOTTED] = { "dot.", "dot", 1, MTIME_MIN, MTIME_MAX },
};

static bool
is_plausible(enum probe probe, const struct stat *found)
{
    const uint64_t mtime_ns = mtime_of(&found->st_mtim);

    return !mtime_is_before(mtime_ns, probes[probe].after_ns) &&
        !mtime_is_before(probes[probe].before_ns, mtime_ns);
}

/* Create a probe file, unless a valid file exists. After a failure, the next open tries again. */
static void
write_probe(int dir, enum probe probe)
{
    const uint64_t mtime_ns = probes[probe].mtime_ns;
    struct stat found;
    int fd;

    if (disk->statat(dir, probes[probe].name, &found) == 0 && is_plausible(probe, &found) &&
        (found.st_mode & MODE_MASK) == MODE_ASKED)
        return;
    fd = disk->openat(dir, probes[probe].name, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC,
        MODE_ASKED);
    if (fd < 0)
        return;
    disk->chmod(fd, MODE_ASKED);
    if (disk->stat(fd, &found) == 0 && !is_plausible(probe, &found))
        local_set_time(fd, mtime_timespec(mtime_ns));
    disk->close(fd);
}

static void
read_time(struct fs_limits *limits, enum probe probe, const struct stat *found)
{
    const uint64_t asked_ns = probes[probe].mtime_ns;
    const uint64_t got_ns = mtime_of(&found->st_mtim);

    if (probe == STEP) {
        limits->step_ns = got_ns <= asked_ns ? asked_ns - got_ns + 1 : COARSEST_NS;
    } else if (probe == OLDEST) {
        limits->oldest_ns = got_ns;
    } else if (probe == NEWEST) {
        limits->newest_ns = got_ns;
    }
}

static void
read_probe(struct fs_limits *limits, int dir, enum probe probe)
{
    const char *alias = probes[probe].alias;
    struct stat found;

    if (disk->statat(dir, probes[probe].name, &found) != 0)
        return;
    limits->has_no_modes = (found.st_mode & MODE_MASK) != MODE_ASKED;
    if (is_plausible(probe, &found))
        read_time(limits, probe, &found);
    if (!alias || disk->statat(dir, alias, &found) != 0)
        return;
    if (probe == DOTTED)
        limits->drops_dots = true;
    else
        limits->folds_names = true;
}

int
local_set_time(int fd, struct timespec mtime)
{
    return disk->utimens(fd, (const struct timespec[2]){ mtime, mtime });
}

static void
remove_probes(int root, int dir)
{
    for (enum probe probe = 0; probe < PROBES; probe++)
        disk->unlinkat(dir, probes[probe].name, 0);
    disk->unlinkat(root, TRIAL_NAME, AT_REMOVEDIR);
}

void
fs_limits_probe(struct fs_limits *limits, int root, const struct backend_args *args)
{
    const bool may_write = !args->is_reader, is_trial = may_write && args->is_trial;
    const char *name = is_trial ? TRIAL_NAME : PROBE_DIRECTORY;
    int dir;

    *limits = (struct fs_limits){ .step_ns = 1, .oldest_ns = MTIME_MIN, .newest_ns = MTIME_MAX };
    if (may_write)
        disk->mkdirat(root, name, PARENT_MODE);
    dir = disk->openat(root, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);
    if (dir < 0)
        return;
    for (enum probe probe = 0; probe < PROBES; probe++) {
        if (may_write)
            write_probe(dir, probe);
        read_probe(limits, dir, probe);
    }
    if (is_trial)
        remove_probes(root, dir);
    disk->close(dir);
}

/*
 * Return the resolution at this time. ntfs-3g has steps of 100 ns, but reports a time before 1970
 * as the next whole second.
 */
static uint64_t
step_at(const struct fs_limits *limits, uint64_t mtime_ns)
{
    const bool is_cut = !mtime_is_before(0, mtime_ns) && mtime_timespec(mtime_ns).tv_nsec == 0;

    return is_cut && limits->step_ns > 1 && limits->step_ns < NS_PER_S ? NS_PER_S : limits->step_ns;
}

void
fs_limits_apply(const struct fs_limits *limits, struct entry *entry)
{
    const uint64_t mtime_ns = entry->mtime_ns, less_ns = step_at(limits, mtime_ns) - 1;

    entry->has_no_mode = limits->has_no_modes;
    entry->least_ns = mtime_ns - less_ns;
    entry->most_ns = mtime_ns + less_ns;
    if (mtime_ns == limits->oldest_ns) {
        entry->least_ns = MTIME_MIN;
        entry->most_ns = copy_mtime_ns(entry->most_ns); /* 0 would mean no bounds */
    }
    if (mtime_ns == limits->newest_ns)
        entry->most_ns = MTIME_MAX;
}
