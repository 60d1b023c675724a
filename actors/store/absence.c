#include "actors/store/absence.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <string.h>

struct absence {
    struct change change; /* first member: the backend returns a pointer to it */
    struct lookup lookup;
    struct prune_caller caller;
    const struct backend_kind *kind;
    struct backend *backend;
    uint64_t seq;
    char *path;
    char *above; /* the parent to look up, in the backup and on the primary */
    bool removes, is_alone;
    bool is_tidying; /* the path is removed; its parents may be empty */
};

struct absence *
absence_new(const struct backend_kind *kind, struct backend *backend, const char *path,
    uint64_t seq, bool removes, bool is_alone, const struct prune_caller *caller)
{
    struct absence *absence = memory_new(sizeof *absence);

    absence->kind = kind;
    absence->backend = backend;
    absence->seq = seq;
    absence->removes = removes;
    absence->is_alone = is_alone;
    absence->caller = *caller;
    absence->path = memory_copy(path, strlen(path));
    absence->above = view_dup(path_parent(view_of(path)));
    return absence;
}

void
absence_free(struct absence **absence)
{
    if (!*absence)
        return;
    free((*absence)->path);
    free((*absence)->above);
    free(*absence);
    *absence = NULL;
}

static void
ended(struct absence *absence, enum outcome outcome, const struct report *report)
{
    const struct report none = { CAUSE_NONE, "" };

    absence->caller.ended(absence->caller.context, outcome, report ? report : &none);
}

static void ask_above(struct absence *);

static void
go_up(struct absence *absence)
{
    char *above = view_dup(path_parent(view_of(absence->above)));

    free(absence->above);
    absence->above = above;
    ask_above(absence);
}

static void
on_changed(struct change *change, enum outcome outcome, const struct report *report)
{
    struct absence *absence = (struct absence *) change;
    /* A directory with content was created later, and has its own change. */
    bool is_newer = outcome != DONE &&
        (report->cause == CAUSE_DIRECTORY_NOT_EMPTY || report->cause == CAUSE_IS_A_DIRECTORY);

    if (outcome == DONE && change->kind == REMOVE && absence->is_alone) {
        if (absence->is_tidying) {
            go_up(absence);
            return;
        }
        absence->is_tidying = true;
        ask_above(absence);
        return;
    }
    ended(absence, is_newer ? DONE : outcome, report);
}

static void
change(struct absence *absence, enum change_kind kind, const char *path, uint32_t mode)
{
    absence->change = (struct change){
        .kind = kind,
        .path = path,
        .seq = absence->seq,
        .mode = mode,
        .ended = on_changed,
    };
    absence->kind->begin(absence->backend, &absence->change);
}

static void
ask_above(struct absence *absence)
{
    if (strcmp(absence->above, "/") == 0)
        ended(absence, DONE, NULL);
    else
        absence->caller.ask(absence->caller.context, absence->above);
}

static void
on_path_looked(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    struct absence *absence =
        (struct absence *) (void *) ((char *) lookup - offsetof(struct absence, lookup));
    const bool is_nothing = outcome != DONE &&
        (report->cause == CAUSE_NOT_FOUND || report->cause == CAUSE_NOT_A_DIRECTORY);

    if (outcome == DONE && !lookup->entry.is_directory)
        absence->caller.extra(absence->caller.context, absence->path, &lookup->entry);
    ended(absence, is_nothing ? DONE : outcome, report);
}

static void
leave_path(struct absence *absence)
{
    absence->lookup = (struct lookup){ .path = absence->path, .ended = on_path_looked };
    absence->kind->lookup(absence->backend, &absence->lookup);
}

static void
go(struct absence *absence)
{
    if (absence->removes)
        change(absence, REMOVE, absence->path, 0);
    else
        leave_path(absence);
}

static void
on_looked(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    struct absence *absence =
        (struct absence *) (void *) ((char *) lookup - offsetof(struct absence, lookup));

    if (outcome == DONE && lookup->entry.is_directory)
        go(absence);
    else if (outcome == DONE || report->cause == CAUSE_NOT_FOUND ||
        report->cause == CAUSE_NOT_A_DIRECTORY)
        ask_above(absence);
    else
        ended(absence, outcome, report);
}

void
absence_begin(struct absence *absence)
{
    absence->lookup = (struct lookup){ .path = absence->above, .ended = on_looked };
    if (strcmp(absence->above, "/") == 0)
        go(absence);
    else
        absence->kind->lookup(absence->backend, &absence->lookup);
}

void
absence_heard(struct absence *absence, enum outcome outcome, const struct report *report,
    uint32_t mode)
{
    const bool is_gone = outcome != DONE &&
        (report->cause == CAUSE_NOT_FOUND || report->cause == CAUSE_NOT_A_DIRECTORY);

    if (absence->is_tidying) {
        if (is_gone)
            change(absence, REMOVE, absence->above, 0);
        else
            ended(absence, DONE, NULL);
        return;
    }
    /* A new file on the primary has its own change, but a policy may exclude this backup. */
    if (outcome != DONE && report->cause == CAUSE_IS_A_DIRECTORY) {
        change(absence, MKDIR, absence->above, mode);
    } else if (outcome == DONE || is_gone) {
        go_up(absence);
    } else {
        ended(absence, outcome, report);
    }
}
