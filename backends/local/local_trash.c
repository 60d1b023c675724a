/*
 * local_trash - hides a tree before its deletion.
 *
 * A tree that must be removed first goes to the trash: it is renamed, in one step, to a temporary
 * name in the root of the place. The whole tree then disappears for every reader, and a replacement
 * can take the name. Deletion follows afterwards. Deletion may take long and may fail halfway, but
 * no reader sees half a tree.
 *
 *     move ──▶ the change ──▶ discard     delete the tree; undeletable files remain
 *                   └───────▶ put_back    the change failed: restore the old name
 *
 * A crash or a failure leaves the tree in the root, under the temporary name. A sweep finds the
 * tree without a walk. Sweeps run when a handle is opened and after another tree is discarded. A
 * sweep takes at most SWEEP_MS; the next sweep continues.
 *
 * The name is the wall-clock time in 16 hexadecimal digits. A sweep removes names older than the
 * handle. The temporary file of a PUT has
 * a number far from the wall-clock time: small for an attempt, near the top of the range for a
 * stage.
 *
 * The rename to the root may be refused (EXDEV: the root has another quota; EACCES: no write
 * permission for the directory). The tree then gets the temporary name in its own parent directory,
 * and is removed together with the parent.
 */
#include "backends/local/local_internal.h"

#include "backends/request.h"
#include "base/clock.h"
#include "base/log.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { SWEEP_MS = 500, TRASH_DIGITS = 16 };

static void
next_name(struct backend *self, struct trash *trash)
{
    const uint64_t now = clock_wall_ns();

    self->trash_ns = now > self->trash_ns ? now : self->trash_ns + 1;
    snprintf(trash->name, sizeof trash->name, BACKEND_TEMPORARY "%016" PRIx64, self->trash_ns);
}

static bool
is_taken(int error)
{
    return error == ENOTEMPTY || error == EEXIST || error == ENOTDIR || error == EISDIR;
}

enum outcome
trash_move(struct backend *self, struct trash *trash, int dir, const char *name, const char *path,
    struct report *report)
{
    trash_discard(self, trash); /* another process has filled the name again */
    parents_forget(self);
    notes_add(self, view_of("/"));
    trash->dir = self->root;
    for (int tries = 1;; tries++) {
        next_name(self, trash);
        if (disk_rename(dir, name, trash->dir, trash->name) == 0)
            return DONE;
        if (errno == EACCES && tries == 1)
            directory_at(dir, name, directory_lend);
        else if ((errno == EXDEV || errno == EACCES || errno == EPERM) && trash->dir != dir)
            trash->dir = dir;
        else if (!is_taken(errno) || tries == TRIES_MAX)
            break;
    }
    trash->name[0] = '\0';
    return errno == ENOENT ? DONE : local_removal_failed(self, path, report);
}

void
trash_put_back(const struct backend *self, struct trash *trash, int dir, const char *name)
{
    if (!trash->name[0])
        return;
    if (disk_rename(trash->dir, trash->name, dir, name) != 0)
        LOG(ERROR, "not_brought_back", "place=%s name=%s stands=%s reason=%s",
            log_quote(self->place), log_quote(name), log_quote(trash->name),
            log_quote(strerror(errno)));
    trash->name[0] = '\0';
}

static void
log_leftover(struct backend *self, const char *name, const char *reason)
{
    if (!self->has_leftovers)
        LOG(WARN, "leftover", "place=%s name=%s reason=%s", log_quote(self->place), log_quote(name),
            log_quote(reason));
    self->has_leftovers = true;
}

void
trash_discard(struct backend *self, struct trash *trash)
{
    struct report report;

    if (!trash->name[0])
        return;
    if (local_remove_at(self, trash->dir, trash->name, trash->name, &report) != DONE)
        log_leftover(self, trash->name, report.text);
    else if (self->has_leftovers)
        trash_sweep(self);
    trash->name[0] = '\0';
}

bool
trash_is_older(const char *name, uint64_t before_ns)
{
    const char *digits = name_is_temporary(name) ? name + strlen(BACKEND_TEMPORARY) : "";
    const bool is_trash =
        strspn(digits, "0123456789abcdef") == TRASH_DIGITS && digits[TRASH_DIGITS] == '\0';

    return is_trash && strtoull(digits, NULL, 16) < before_ns;
}

/* Delete old trash. Skip this handle's own trash: after a failure, the next handle tries again. */
void
trash_sweep(struct backend *self)
{
    const uint64_t until_ns = clock_ns() + SWEEP_MS * UINT64_C(1000000);
    struct report report;
    void *stream = NULL;
    const char *name;
    unsigned char type;
    int more;

    self->has_leftovers = false;
    while ((more = disk->list(self->root, &stream, &name, &type)) > 0)
        if (trash_is_older(name, self->swept_ns) && disk->unlinkat(self->root, name, 0) != 0 &&
            local_remove_tree(self, NULL, self->root, name, name, until_ns, &report) != DONE)
            log_leftover(self, name, report.text);
    if (more < 0)
        log_leftover(self, ".", strerror(errno));
    disk->list_end(&stream);
}
