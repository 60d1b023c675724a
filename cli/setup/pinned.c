#include "cli/setup/pinned.h"

#include "base/bytes.h"
#include "base/disk.h"
#include "base/memory.h"
#include "client/tree/local.h"
#include "conf/invitation.h"
#include "conf/places.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { TO_ENTER = O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC };

/* How to create a missing directory. */
struct creation {
    mode_t mode;
    uid_t owner;
};

/* ---- the way to the directory. A function that returns an int gives -1 and errno on failure -- */

static int
create(int parent, const char *name, const char *path, const struct creation *how)
{
    const int fd =
        disk->mkdirat(parent, name, how->mode) == 0 ? openat(parent, name, TO_ENTER) : -1;
    const bool has_owner = fd >= 0 &&
        (how->owner == OWNER_UNCHANGED || how->owner == geteuid() ||
            fchownat(fd, "", how->owner, (gid_t) -1, AT_EMPTY_PATH) == 0);

    if (has_owner && disk_sync_parent(path))
        return fd;
    if (fd >= 0)
        close(fd);
    return -1;
}

/* Open one name after the other. Without `how`, all of them must exist. */
static int
open_directory(const char *path, const struct creation *how)
{
    char *first = view_dup(view_of(path)), *second = view_dup(view_of(path));
    const char *above = dirname(first), *name = basename(second);
    const bool is_start = strcmp(above, path) == 0; /* "/" or "." */
    const int parent = is_start ? -1 : open_directory(above, how);
    int fd = is_start ? open(path, TO_ENTER) : -1;

    if (parent >= 0) {
        fd = openat(parent, name, TO_ENTER);
        if (fd < 0 && errno == ENOTDIR) /* perhaps a link */
            fd = local_open_top(path);
        else if (fd < 0 && errno == ENOENT && how)
            fd = create(parent, name, path, how);
        close(parent);
    }
    free(first);
    free(second);
    return fd;
}

/* Expand a leading "~". We cannot use the absolute path, because a ".." makes it resolve all links. */
static char *
expand_home(const char *path)
{
    const size_t length = *path == '~' ? strcspn(path, "/") : 0;
    char *user = memory_copy(path, length);
    char *home = length > 0 ? places_absolute(user) : NULL;
    char *expanded = memory_print("%s%s", home ? home : user, path + length);

    free(user);
    free(home);
    return expanded;
}

/* ---- opening and closing ------------------------------------------------------------------- */

static void
choose_path(struct pinned *self)
{
    self->path = memory_print("/proc/self/fd/%d", self->fd);
    if (geteuid() == 0 && access(self->path, F_OK) == 0)
        return;
    free(self->path);
    self->path = view_dup(view_of(self->name));
}

static enum outcome
pin(struct pinned *self, const char *typed, const struct creation *how, struct report *report)
{
    char *path;
    int error;

    *self = (struct pinned){ .fd = -1, .name = places_absolute(typed) };
    if (!self->name)
        return report_set(report, REFUSED, CAUSE_CONFIG, "the home directory is unknown");
    path = expand_home(typed);
    self->fd = open_directory(*path ? path : ".", how);
    error = errno;
    free(path);
    if (self->fd < 0 && error == ELOOP)
        return report_set(report, REFUSED, CAUSE_INVALID_PATH,
            "the way to %.200s has a symbolic link that another user can change. If you trust that "
            "link, give the path that it leads to",
            typed);
    if (self->fd < 0)
        return report_errno_at(report, error, self->name, "cannot %s the directory %.200s",
            how ? "create" : "open", self->name);
    choose_path(self);
    return DONE;
}

enum outcome
pinned_open(struct pinned *self, const char *path, struct report *report)
{
    return pin(self, path, NULL, report);
}

enum outcome
pinned_make(struct pinned *self, const char *path, mode_t mode, uid_t owner, struct report *report)
{
    return pin(self, path, &(struct creation){ mode, owner }, report);
}

bool
pinned_open_below(struct pinned *self, const struct pinned *parent, const char *name)
{
    *self = (struct pinned){ .name = places_below(parent->name, name) };
    self->fd = openat(parent->fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (self->fd >= 0)
        choose_path(self);
    return self->fd >= 0;
}

enum outcome
pinned_check_way(const char *path, struct report *report)
{
    struct pinned pinned;
    const enum outcome outcome = pinned_open(&pinned, path, report);

    pinned_close(&pinned, outcome, report);
    return outcome != DONE && report->cause == CAUSE_INVALID_PATH ? REFUSED : DONE;
}

char *
pinned_reword(const struct pinned *self, const char *text, const char *name)
{
    const size_t length = strcmp(self->path, self->name) != 0 ? strlen(self->path) : 0;
    struct bytes result = { NULL, 0, 0 };

    while (*text) {
        const bool is_path = length > 0 && strncmp(text, self->path, length) == 0 &&
            !isdigit((unsigned char) text[length]);

        bytes_add(&result, is_path ? view_of(name) : (struct view){ text, 1 });
        text += is_path ? length : 1;
    }
    return bytes_text(&result);
}

enum outcome
pinned_close(struct pinned *self, enum outcome outcome, struct report *report)
{
    if (self->fd >= 0 && outcome != DONE) {
        char *text = pinned_reword(self, report->text, self->name);

        snprintf(report->text, sizeof report->text, "%s", text);
        free(text);
    }
    if (self->fd >= 0)
        close(self->fd);
    free(self->name);
    free(self->path);
    *self = (struct pinned){ .fd = -1 };
    return outcome;
}
