#include "tests/history/support/model.h"

#include "base/memory.h"
#include "tests/check.h"
#include "tests/history/payload.h"
#include "tests/history/snapshot.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <sys/stat.h>
#include <unistd.h>

enum { TREE_FDS = 16 };

void
model_open(struct model *self)
{
    char real[] = "/tmp/model-XXXXXX";

    check(mkdtemp(real));
    self->root = open(real, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    check(self->root >= 0);
}

/* Return the real path for a path of the model. */
static char *
real_path(const struct model *self, const char *path)
{
    char root[256] = "", *link = memory_print("/proc/self/fd/%d", self->root);
    const ssize_t length = readlink(link, root, sizeof root - 1);

    check(length > 0);
    free(link);
    return memory_print("%s%s", root, path);
}

static int
remove_one(const char *path, const struct stat *status, int flag, struct FTW *where)
{
    (void) status;
    (void) flag;
    (void) where;
    return remove(path);
}

static bool
remove_tree(const char *real)
{
    return nftw(real, remove_one, TREE_FDS, FTW_DEPTH | FTW_PHYS) == 0 || errno == ENOENT;
}

void
model_close(struct model *self)
{
    char *real = real_path(self, "");

    check(remove_tree(real));
    free(real);
    close(self->root);
}

void
model_snapshot(const struct model *self, struct snapshot *into)
{
    char *real = real_path(self, "");

    check(snapshot_take(into, real));
    free(real);
}

/* Return 'f', 'd', or 0 if absent. */
static char
kind_at(const char *real)
{
    struct stat status;

    if (lstat(real, &status) != 0)
        return 0;
    return S_ISDIR(status.st_mode) ? 'd' : 'f';
}

/* Create all parent directories, or none. */
static bool
make_parents(const struct model *self, const char *path)
{
    char *parent = memory_copy(path, (size_t) (strrchr(path, '/') - path));
    char *real = real_path(self, parent);
    bool is_made = kind_at(real) == 'd';

    if (!is_made && kind_at(real) == 0 && *parent && make_parents(self, parent))
        is_made = mkdir(real, 0755) == 0;
    free(real);
    free(parent);
    return is_made;
}

static bool
write_file(const struct model *self, const struct step *step, uint64_t id, const char *real)
{
    const int append = step->kind == OP_APPEND ? O_APPEND : 0;
    const int flags = step->kind == OP_PUT ? O_TRUNC : append;
    char *bytes = memory_new(step->size + 1);
    int fd;

    if (kind_at(real) == 'd' || !make_parents(self, step->path))
        return free(bytes), false;
    fd = open(real, O_WRONLY | O_CREAT | O_CLOEXEC | flags, 0644);
    payload_fill(id, 0, bytes, step->size);
    check(fd >= 0 && lseek(fd, (off_t) step->offset, SEEK_SET) == (off_t) step->offset);
    check(write(fd, bytes, step->size) == (ssize_t) step->size);
    close(fd);
    free(bytes);
    return true;
}

static bool
rename_to(const struct model *self, const struct step *step, const char *real)
{
    char *to = real_path(self, step->to);
    const char from_kind = kind_at(real), to_kind = kind_at(to);
    const bool is_blocked = to_kind == 'd' || (from_kind == 'd' && to_kind);
    const bool is_allowed = from_kind && !is_blocked && strcmp(step->path, step->to) != 0;
    const bool is_done = is_allowed && make_parents(self, step->to) && rename(real, to) == 0;

    free(to);
    return is_done;
}

bool
model_apply(struct model *self, const struct step *step, uint64_t id)
{
    char *real = real_path(self, step->path);
    bool is_done = false;

    switch (step->kind) {
    case OP_PUT:
    case OP_APPEND:
    case OP_WRITE_AT: is_done = write_file(self, step, id, real); break;
    case OP_TRUNCATE:
        is_done = kind_at(real) == 'f' && truncate(real, (off_t) step->size) == 0;
        break;
    case OP_REMOVE: is_done = remove(real) == 0; break;
    case OP_REMOVE_TREE: is_done = remove_tree(real); break;
    case OP_RENAME: is_done = rename_to(self, step, real); break;
    case OP_MKDIR:
        is_done = kind_at(real) == 0 && make_parents(self, step->path) && mkdir(real, 0755) == 0;
        break;
    case OP_KINDS: break;
    }
    free(real);
    return is_done;
}
