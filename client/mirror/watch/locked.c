/*
 * locked - keeps the copy of a directory that fscrypt has locked, such as a home before the login.
 *
 * Without its key, such a directory shows scrambled names, so a comparison would take all its files for
 * removed. No job touches the copy below it. Neither locking nor unlocking causes an event, so we poll
 * the outermost encrypted directories. Whether a locked one has unsent changes is up to audit.c.
 *
 * Tests: folder_mounts_story.py.
 */

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/system/nofollow.h"
#include "client/mirror/watch/watcher.h"
#include "client/tree/local.h"

#include <fcntl.h>
#include <linux/fscrypt.h>
#include <sys/ioctl.h>
#include <unistd.h>

enum { LOOK_MS = 2000 };
enum { SCRAMBLED_BYTES_MIN = 22 }; /* one block of the cipher, in base64 */

/* ---- what the kernel says -------------------------------------------------------------------- */

static bool
has_only_scrambled_names(DIR *stream)
{
    static const char digits[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+,-_";
    const char *name = local_next_name(stream);
    const bool has_name = name != nullptr;

    while (name && strlen(name) >= SCRAMBLED_BYTES_MIN && !name[strspn(name, digits)])
        name = local_next_name(stream);
    return has_name && !name;
}

/* The key of a policy of version 1 may be in a user's keyring, of which the file system knows nothing. */
static bool
lacks_key(DIR *stream)
{
    struct fscrypt_get_policy_ex_arg found = { .policy_size = sizeof found.policy };
    struct fscrypt_get_key_status_arg key = {};
    bool is_old;

    if (ioctl(dirfd(stream), FS_IOC_GET_ENCRYPTION_POLICY_EX, &found) != 0)
        return false;
    is_old = found.policy.version == FSCRYPT_POLICY_V1;
    key.key_spec.type =
        is_old ? FSCRYPT_KEY_SPEC_TYPE_DESCRIPTOR : FSCRYPT_KEY_SPEC_TYPE_IDENTIFIER;
    if (is_old)
        memcpy(key.key_spec.u.descriptor, found.policy.v1.master_key_descriptor,
            FSCRYPT_KEY_DESCRIPTOR_SIZE);
    else
        memcpy(key.key_spec.u.identifier, found.policy.v2.master_key_identifier,
            FSCRYPT_KEY_IDENTIFIER_SIZE);
    if (ioctl(dirfd(stream), FS_IOC_GET_ENCRYPTION_KEY_STATUS, &key) != 0)
        return false;
    return is_old && key.status == FSCRYPT_KEY_STATUS_ABSENT
        ? has_only_scrambled_names(stream)
        : key.status != FSCRYPT_KEY_STATUS_PRESENT;
}

static bool
is_locked(int directory)
{
    DIR *stream = local_open_listing(directory);
    const bool lacks = stream && lacks_key(stream);

    if (stream)
        closedir(stream);
    return lacks;
}

/* False: no directory is at the path. */
static bool
stat_directory(const struct watcher *self, const char *path, struct statx *found)
{
    const int fd = nofollow_open(self->plan.top_fd, path, O_PATH | O_DIRECTORY);
    const bool exists = fd >= 0 && statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, found) == 0;

    if (fd >= 0)
        close(fd);
    return exists;
}

/* Return the outermost encrypted directory at or above a path that need not exist, on the heap; or NULL. */
static char *
find_encrypted(const struct watcher *self, const char *path)
{
    AUTO_FREE char *above = memory_print("%s", path);
    char *outermost = nullptr;
    struct statx found, inner = {};

    for (bool has_parent = true; has_parent;) {
        char *slash = strrchr(above, '/');

        if (stat_directory(self, above, &found)) {
            if (!(found.stx_attributes & STATX_ATTR_ENCRYPTED) ||
                (outermost &&
                    (found.stx_dev_major != inner.stx_dev_major ||
                        found.stx_dev_minor != inner.stx_dev_minor)))
                break;
            free(outermost);
            outermost = memory_print("%s", above);
            inner = found;
        }
        has_parent = *above != '\0';
        *(slash ? slash : above) = '\0';
    }
    return outermost;
}

/* ---- locking and unlocking ------------------------------------------------------------------- */

/* A watch keeps its directory in the kernel's memory, where the real names would stay visible. */
static void
note_locked(struct watcher *self, const struct watch_job *encrypted)
{
    const char *directory = encrypted->path;

    job_add(&self->locks.locked, directory)->is_followed =
        encrypted->is_followed && encrypted->stamp != 0;
    events_unwatch(self, directory);
    work_cancel(self, directory);
    stamps_forget_within(self, directory);
    protection_suspend(self, directory);
    audit_order(self, directory);
}

static void
note_unlocked(struct watcher *self, struct watch_job *locked)
{
    audit_cancel(self, locked->path);
    job_add(&self->paths[BACKGROUND], locked->path)->is_deep = true;
    for (const struct watch_job *job = self->protected; job; job = job->hh.next)
        if (watch_is_within(job->path, locked->path)) /* no listing may name it */
            job_add(&self->paths[BACKGROUND], job->path)->is_deep = true;
    job_drop(&self->locks.locked, locked);
    checkpoints_note_change(self);
    self->report_ms = 0;
}

/* Ask for the present state of an encrypted directory, and forget it if it has gone. True: it is locked. */
static bool
follow(struct watcher *self, struct watch_job *encrypted)
{
    const int fd = nofollow_open(self->plan.top_fd, encrypted->path, O_PATH | O_DIRECTORY);
    const bool is_locked_now = fd >= 0 && is_locked(fd);
    struct watch_job *locked = job_find(self->locks.locked, encrypted->path);

    if (is_locked_now && !locked)
        note_locked(self, encrypted);
    encrypted->is_followed &= !is_locked_now;
    if (!is_locked_now && locked)
        note_unlocked(self, locked);
    if (fd >= 0) {
        close(fd);
    } else {
        stamps_forget_within(self, encrypted->path);
        job_drop(&self->locks.encrypted, encrypted);
    }
    return is_locked_now;
}

/* Return the job of the directory that locks the path at this moment; or NULL. */
static const struct watch_job *
find_lock(struct watcher *self, const char *path)
{
    struct watch_job *known = job_covering(self->locks.encrypted, path);

    if (!known || !follow(self, known)) {
        AUTO_FREE char *directory = find_encrypted(self, path);

        if (directory && !job_find(self->locks.encrypted, directory))
            follow(self, job_add(&self->locks.encrypted, directory));
    }
    return job_covering(self->locks.locked, path);
}

bool
locked_hides(struct watcher *self, const char *path, bool exists)
{
    const struct watch_job *lock =
        !exists || job_covering(self->locks.encrypted, path) ? find_lock(self, path) : nullptr;

    return lock && strcmp(lock->path, path) != 0;
}

bool
locked_hides_entries(const struct watcher *self, const char *directory)
{
    const int fd = nofollow_open(self->plan.top_fd, directory, O_PATH | O_DIRECTORY);
    const bool hides = fd < 0 || is_locked(fd);

    if (fd >= 0)
        close(fd);
    return hides;
}

bool
locked_take_listing(struct watcher *self, const char *directory)
{
    const struct watch_job *lock = find_lock(self, directory);

    if (lock && strcmp(lock->path, directory) == 0)
        audit_order(self, directory);
    return lock != nullptr;
}

uint64_t
locked_step(struct watcher *self)
{
    struct locks *locks = &self->locks;

    if (clock_ms() >= locks->look_ms) {
        for (struct watch_job *job = locks->encrypted, *next; job; job = next) {
            next = job->hh.next;
            follow(self, job);
        }
        locks->look_ms = clock_ms() + LOOK_MS;
    }
    if (audit_step(self))
        return 0;
    return locks->encrypted ? locks->look_ms : UINT64_MAX;
}

static bool
has_followed_lock(const struct watcher *self)
{
    const struct watch_job *job = self->locks.locked;

    while (job && !job->is_followed)
        job = job->hh.next;
    return job;
}

/* Test: a_new_hard_link_raises_no_problem_after_the_logout_and_a_boot[True]. */
void
locked_finish(struct watcher *self, uint64_t until_ms)
{
    for (struct watch_job *job = self->locks.encrypted, *next; job; job = next) {
        next = job->hh.next;
        if (job->is_followed)
            follow(self, job);
    }
    while (has_followed_lock(self) && !self->plan.is_aborted && clock_ms() < until_ms &&
        audit_step(self))
        ;
}

char *
locked_find_top(struct watcher *self)
{
    AUTO_FREE char *above = memory_print("%s", self->top);
    unsigned depth = 0;
    int fd = -1;
    bool hides_top;

    for (char *slash; fd < 0 && (slash = strrchr(above, '/')) > above; depth++) {
        *slash = '\0';
        fd = nofollow_open_absolute(above);
    }
    if (fd < 0)
        return nullptr;
    hides_top = is_locked(fd);
    close(fd);
    return hides_top ? sources_find_top(self, above, depth) : nullptr;
}

/* ---- for the reports ------------------------------------------------------------------------- */

const struct watch_job *
locked_find_unsent(const struct watcher *self)
{
    const struct watch_job *job = self->locks.locked;

    while (job && !job->has_unsent)
        job = job->hh.next;
    return job;
}

uint64_t
locked_count_sent(const struct watcher *self, const char **first)
{
    uint64_t count = 0;

    *first = "";
    for (const struct watch_job *job = self->locks.locked; job; job = job->hh.next)
        if (job->is_audited && !job->has_unsent && count++ == 0)
            *first = job->path;
    return count;
}

void
locked_close(struct watcher *self)
{
    while (self->locks.audits)
        audit_cancel(self, self->locks.audits->path);
    jobs_clear(&self->locks.locked);
    jobs_clear(&self->locks.encrypted);
    jobs_clear(&self->locks.stamps);
    jobs_clear(&self->locks.outdated);
    jobs_clear(&self->locks.unsummed);
    jobs_clear(&self->locks.excluded[false]);
    jobs_clear(&self->locks.excluded[true]);
}
