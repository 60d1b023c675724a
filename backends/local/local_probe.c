/*
 * Which times, modes and names can a place store? exFAT, FAT, NTFS and network file systems store
 * less metadata than other file systems.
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

enum question { STEP, OLDEST, NEWEST, COMPOSED, DOTTED, QUESTIONS };

static const struct {
    const char *name, *alias;
    uint64_t mtime_ns, after_ns, before_ns; /* the last two bound a valid answer */
} questions[QUESTIONS] = {
    [STEP] = { "step", "STEP", 1000000000 * NS_PER_S - 1, 999999997 * NS_PER_S,
        1000000001 * NS_PER_S },
    [OLDEST] = { "oldest", NULL, MTIME_MIN, MTIME_MIN, 999999997 * NS_PER_S },
    [NEWEST] = { "newest", NULL, MTIME_MAX, 2000000000 * NS_PER_S, MTIME_MAX },
    [COMPOSED] = { "\xc3\xa9", "e\xcc\x81", 1, MTIME_MIN, MTIME_MAX },
    [DOTTED] = { "dot.", "dot", 1, MTIME_MIN, MTIME_MAX },
};

static bool
is_answer(enum question question, const struct stat *found)
{
    const uint64_t mtime_ns = mtime_of(&found->st_mtim);

    return !mtime_is_before(mtime_ns, questions[question].after_ns) &&
        !mtime_is_before(questions[question].before_ns, mtime_ns);
}

/* Create a probe file, unless a valid file exists. After a failure, the next open tries again. */
static void
ask(int dir, enum question question)
{
    const uint64_t mtime_ns = questions[question].mtime_ns;
    struct stat found;
    int fd;

    if (disk->statat(dir, questions[question].name, &found) == 0 && is_answer(question, &found) &&
        (found.st_mode & MODE_MASK) == MODE_ASKED)
        return;
    fd = disk->openat(dir, questions[question].name, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC,
        MODE_ASKED);
    if (fd < 0)
        return;
    disk->chmod(fd, MODE_ASKED);
    if (disk->stat(fd, &found) == 0 && !is_answer(question, &found))
        local_set_time(fd, mtime_timespec(mtime_ns));
    disk->close(fd);
}

static void
read_time(struct keeps *keeps, enum question question, const struct stat *found)
{
    const uint64_t asked_ns = questions[question].mtime_ns;
    const uint64_t got_ns = mtime_of(&found->st_mtim);

    if (question == STEP) {
        keeps->step_ns = got_ns <= asked_ns ? asked_ns - got_ns + 1 : COARSEST_NS;
    } else if (question == OLDEST) {
        keeps->oldest_ns = got_ns;
    } else if (question == NEWEST) {
        keeps->newest_ns = got_ns;
    }
}

static void
read_answer(struct keeps *keeps, int dir, enum question question)
{
    const char *alias = questions[question].alias;
    struct stat found;

    if (disk->statat(dir, questions[question].name, &found) != 0)
        return;
    keeps->has_no_modes = (found.st_mode & MODE_MASK) != MODE_ASKED;
    if (is_answer(question, &found))
        read_time(keeps, question, &found);
    if (!alias || disk->statat(dir, alias, &found) != 0)
        return;
    if (question == DOTTED)
        keeps->drops_dots = true;
    else
        keeps->folds_names = true;
}

int
local_set_time(int fd, struct timespec mtime)
{
    return disk->utimens(fd, (const struct timespec[2]){ mtime, mtime });
}

static void
forget(int root, int dir)
{
    for (enum question question = 0; question < QUESTIONS; question++)
        disk->unlinkat(dir, questions[question].name, 0);
    disk->unlinkat(root, TRIAL_NAME, AT_REMOVEDIR);
}

void
keeps_find(struct keeps *keeps, int root, const struct backend_args *args)
{
    const bool may_ask = !args->is_reader, is_trial = may_ask && args->is_trial;
    const char *name = is_trial ? TRIAL_NAME : KEEPS_NAME;
    int dir;

    *keeps = (struct keeps){ .step_ns = 1, .oldest_ns = MTIME_MIN, .newest_ns = MTIME_MAX };
    if (may_ask)
        disk->mkdirat(root, name, PARENT_MODE);
    dir = disk->openat(root, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);
    if (dir < 0)
        return;
    for (enum question question = 0; question < QUESTIONS; question++) {
        if (may_ask)
            ask(dir, question);
        read_answer(keeps, dir, question);
    }
    if (is_trial)
        forget(root, dir);
    disk->close(dir);
}

/*
 * Return the resolution at this time. ntfs-3g has steps of 100 ns, but reports a time before 1970
 * as the next whole second.
 */
static uint64_t
step_at(const struct keeps *keeps, uint64_t mtime_ns)
{
    const bool is_cut = !mtime_is_before(0, mtime_ns) && mtime_timespec(mtime_ns).tv_nsec == 0;

    return is_cut && keeps->step_ns > 1 && keeps->step_ns < NS_PER_S ? NS_PER_S : keeps->step_ns;
}

void
keeps_widen(const struct keeps *keeps, struct entry *entry)
{
    const uint64_t mtime_ns = entry->mtime_ns, less_ns = step_at(keeps, mtime_ns) - 1;

    entry->has_no_mode = keeps->has_no_modes;
    entry->least_ns = mtime_ns - less_ns;
    entry->most_ns = mtime_ns + less_ns;
    if (mtime_ns == keeps->oldest_ns) {
        entry->least_ns = MTIME_MIN;
        entry->most_ns = copy_mtime_ns(entry->most_ns); /* 0 would mean no bounds */
    }
    if (mtime_ns == keeps->newest_ns)
        entry->most_ns = MTIME_MAX;
}
