/*
 * null - accepts every change and stores no data, to measure the cost of the other layers.
 */
#include "backends/request.h"
#include "base/memory.h"

struct backend {
    char *name;
};

static enum outcome
null_open(struct backend **backend, const struct backend_args *args, struct report *report)
{
    (void) report;
    *backend = memory_new(sizeof **backend);
    (*backend)->name = memory_copy(args->name, strlen(args->name));
    return DONE;
}

static void
null_close(struct backend **backend)
{
    if (!*backend)
        return;
    free((*backend)->name);
    free(*backend);
    *backend = NULL;
}

static enum outcome
null_change(struct backend *self, struct fiber *fiber, const struct change *change,
    struct report *report)
{
    (void) fiber;
    return change_check(self->name, change, report);
}

static enum outcome
null_begin(struct backend *self, struct upload *upload, struct report *report)
{
    return change_check(self->name, &upload->change, report);
}

static enum outcome
null_write(struct backend *self, struct upload *upload, struct view bytes, struct report *report)
{
    (void) self, (void) upload, (void) bytes, (void) report;
    return DONE;
}

static enum outcome
null_finish(struct backend *self, struct upload *upload, struct report *report)
{
    (void) self, (void) upload, (void) report;
    return DONE;
}

static enum outcome
nothing(const struct backend *self, const char *path, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_NOT_FOUND, "%s: keeps nothing, so there is no %s",
        self->name, path_excerpt(path).text);
}

static enum outcome
null_lookup(struct backend *self, struct fiber *fiber, struct lookup *lookup, struct report *report)
{
    (void) fiber;
    return nothing(self, lookup->path, report);
}

static enum outcome
null_read(struct backend *self, struct fiber *fiber, struct reading *reading, struct report *report)
{
    (void) fiber;
    return nothing(self, reading->path, report);
}

static enum outcome
null_list(struct backend *self, struct fiber *fiber, const struct listing *listing,
    struct names *names, struct report *report)
{
    (void) fiber, (void) names;
    return listing->path[1] ? nothing(self, listing->path, report) : DONE;
}

static enum outcome
null_space(struct backend *self, struct space *space, struct report *report)
{
    (void) self;
    (void) report;
    *space = (struct space){ UINT64_MAX, UINT64_MAX, UINT64_MAX };
    return DONE;
}

const struct backend_kind backend_null = {
    .name = "null",
    .traits = RENAMES_ATOMICALLY | STORES_MODES | HAS_NO_NETWORK,
    .open = null_open,
    .close = null_close,
    .begin = null_begin,
    .write = null_write,
    .finish = null_finish,
    .change = null_change,
    .lookup = null_lookup,
    .read = null_read,
    .list = null_list,
    .space = null_space,
};
