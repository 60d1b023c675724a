#include "backends/touched.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/system/thread.h"

#include <utlist.h>

enum { TOUCHED_BYTES_MAX = 256 << 10 };

struct touched {
    struct touched *prev, *next;
    char *directory;
    struct bytes names; /* each with its NUL */
    bool is_lost;
};

static struct mutex mutex = { PTHREAD_MUTEX_INITIALIZER };
static struct touched *all;

/* A change deep in a tree may create or remove the name at the top. */
static void
note(struct touched *self, struct view path)
{
    const struct view directory = view_of(self->directory);

    if (self->is_lost || !path_overlaps(path, directory))
        return;
    self->is_lost = !path_is_under(path, directory) || self->names.length > TOUCHED_BYTES_MAX;
    if (self->is_lost)
        return;
    while (path_parent(path).length > directory.length)
        path = path_parent(path);
    bytes_add(&self->names, path_name(path));
    bytes_add(&self->names, (struct view){ "", 1 });
}

void
touched_note(const struct change *change)
{
    mutex_lock(&mutex);
    for (struct touched *self = all; self; self = self->next) {
        note(self, view_of(change->path));
        if (change->to)
            note(self, view_of(change->to));
    }
    mutex_unlock(&mutex);
}

struct touched *
touched_new(const char *directory)
{
    struct touched *self = memory_new(sizeof *self);

    self->directory = view_dup(view_of(directory));
    mutex_lock(&mutex);
    DL_APPEND(all, self);
    mutex_unlock(&mutex);
    return self;
}

void
touched_free(struct touched **touched)
{
    struct touched *self = *touched;

    *touched = NULL;
    if (!self)
        return;
    mutex_lock(&mutex);
    DL_DELETE(all, self);
    mutex_unlock(&mutex);
    bytes_free(&self->names);
    free(self->directory);
    free(self);
}

bool
touched_take(struct touched *self, void (*each)(void *context, const char *name), void *context)
{
    struct bytes names;
    bool is_lost;

    mutex_lock(&mutex);
    names = self->names;
    is_lost = self->is_lost;
    self->names = (struct bytes){ 0 };
    mutex_unlock(&mutex);
    for (size_t at = 0; at < names.length && !is_lost; at += strlen(names.at + at) + 1)
        each(context, names.at + at);
    bytes_free(&names);
    return !is_lost;
}
