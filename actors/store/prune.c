#include "actors/store/prune.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <stdio.h>
#include <string.h>
#include <utlist.h>

enum { PAGE_NAMES = 256 };

/* A directory that is being scanned. */
struct level {
    struct level *next; /* the parent */
    char *path;
    char *after; /* the last name listed */
    bool has_more;
    bool is_extra; /* the primary does not have this directory */
};

struct name {
    struct name *next;
    struct entry entry;
    char path[];
};

struct prune {
    struct change removal;  /* the current removal, if any */
    struct listing listing; /* the current listing, if any */
    struct lookup lookup;   /* of the start path on the backup */
    struct prune_caller caller;
    const struct backend_kind *kind;
    struct backend *backend;
    uint64_t seq;
    struct level *levels; /* the deepest first */
    struct name *names;   /* names in the deepest level that are still to be checked */
    char *asked;
    struct entry here; /* the backup's entry for `asked` */
    bool is_here;
    bool removes;
    struct view held;
    bool has_heard, found_nothing;
};

struct prune *
prune_new(const struct backend_kind *kind, struct backend *backend, const char *path, uint64_t seq,
    bool removes, struct view held, const struct prune_caller *caller)
{
    struct prune *prune = memory_new(sizeof *prune);

    prune->kind = kind;
    prune->backend = backend;
    prune->seq = seq;
    prune->removes = removes;
    prune->held = held;
    prune->caller = *caller;
    prune->asked = memory_copy(path, strlen(path));
    return prune;
}

static void
leave_level(struct prune *prune)
{
    struct level *level = prune->levels;

    prune->levels = level->next;
    free(level->path);
    free(level->after);
    free(level);
}

void
prune_free(struct prune **prune)
{
    struct prune *p = *prune;

    if (!p)
        return;
    while (p->levels)
        leave_level(p);
    while (p->names) {
        struct name *name = p->names;

        p->names = name->next;
        free(name);
    }
    free(p->asked);
    free(p);
    *prune = NULL;
}

static void
ask(struct prune *prune)
{
    prune->caller.ask(prune->caller.context, prune->asked);
}

const char *
prune_asked(const struct prune *prune)
{
    return prune->asked;
}

bool
prune_found_nothing(const struct prune *prune)
{
    return prune->found_nothing;
}

static void
on_looked(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    struct prune *prune =
        (struct prune *) (void *) ((char *) lookup - offsetof(struct prune, lookup));

    if (outcome != DONE && report->cause != CAUSE_NOT_FOUND &&
        report->cause != CAUSE_NOT_A_DIRECTORY) {
        prune->caller.ended(prune->caller.context, outcome, report);
        return;
    }
    prune->is_here = outcome == DONE;
    if (prune->is_here)
        prune->here = lookup->entry;
    ask(prune);
}

void
prune_begin(struct prune *prune)
{
    prune->lookup = (struct lookup){ .path = prune->asked, .ended = on_looked };
    prune->kind->lookup(prune->backend, &prune->lookup);
}

/* ---- one directory of the backup ---------------------------------------------------- */

static void
on_found(struct listing *listing, const char *name, const struct entry *entry)
{
    struct prune *prune =
        (struct prune *) (void *) ((char *) listing - offsetof(struct prune, listing));
    struct level *level = prune->levels;
    size_t length = strlen(level->path) + 1 + strlen(name);
    struct name *found = memory_new(sizeof *found + length + 1);

    found->entry = *entry;
    snprintf(found->path, length + 1, "%s/%s", level->path[1] ? level->path : "", name);
    free(level->after);
    level->after = memory_copy(name, strlen(name));
    if (path_is_internal(view_of(found->path)))
        free(found); /* knarr's own file: never pruned */
    else
        LL_PREPEND(prune->names, found);
}

static void go_on(struct prune *);
static void remove_here(struct prune *);

/* The backup has a file where the primary has a directory, so the primary has removed the file. */
static void
remove_file(struct prune *prune)
{
    free(prune->asked);
    prune->asked = memory_copy(prune->levels->path, strlen(prune->levels->path));
    leave_level(prune);
    remove_here(prune);
}

static void
on_listed(struct listing *listing, enum outcome outcome, const struct report *report)
{
    struct prune *prune =
        (struct prune *) (void *) ((char *) listing - offsetof(struct prune, listing));

    if (outcome != DONE && report->cause == CAUSE_NOT_A_DIRECTORY && prune->removes) {
        remove_file(prune);
        return;
    }
    /* A missing directory has no files to remove. */
    if (outcome != DONE && report->cause != CAUSE_NOT_FOUND &&
        report->cause != CAUSE_NOT_A_DIRECTORY) {
        prune->caller.ended(prune->caller.context, outcome, report);
        return;
    }
    prune->levels->has_more = outcome == DONE && listing->has_more;
    go_on(prune);
}

static void
list_more(struct prune *prune)
{
    prune->listing = (struct listing){
        .path = prune->levels->path,
        .after = prune->levels->after,
        .limit = PAGE_NAMES,
        .found = on_found,
        .ended = on_listed,
    };
    prune->kind->list(prune->backend, &prune->listing);
}

static void
on_tidied(struct change *change, enum outcome outcome, const struct report *report)
{
    struct prune *prune = (struct prune *) change;

    if (outcome == RETRY)
        prune->caller.ended(prune->caller.context, outcome, report);
    else
        go_on(prune); /* a directory that is not empty stays */
}

/* An empty directory holds no data, and no change would ever remove the directory. */
static void
remove_if_empty(struct prune *prune)
{
    free(prune->asked);
    prune->asked = memory_copy(prune->levels->path, strlen(prune->levels->path));
    leave_level(prune);
    prune->removal = (struct change){
        .kind = REMOVE,
        .path = prune->asked,
        .seq = prune->seq,
        .ended = on_tidied,
    };
    prune->kind->begin(prune->backend, &prune->removal);
}

/* Ask for the next name. At the end of a directory, continue with the parent. */
static void
go_on(struct prune *prune)
{
    const struct report none = { CAUSE_NONE, "" };
    struct name *name;

    while (prune->levels && !prune->names && !prune->levels->has_more) {
        if (prune->levels->is_extra) {
            remove_if_empty(prune);
            return;
        }
        leave_level(prune);
    }
    if (!prune->levels && !prune->names) {
        prune->caller.ended(prune->caller.context, DONE, &none);
        return;
    }
    if (!prune->names) {
        list_more(prune);
        return;
    }
    name = prune->names;
    prune->names = name->next;
    free(prune->asked);
    prune->asked = memory_copy(name->path, strlen(name->path));
    prune->here = name->entry;
    prune->is_here = true;
    free(name);
    ask(prune);
}

/* ---- the primary's answers ----------------------------------------------------------- */

static void
enter(struct prune *prune, bool is_extra)
{
    struct level *level = memory_new(sizeof *level);

    level->is_extra = is_extra;
    level->path = memory_copy(prune->asked, strlen(prune->asked));
    level->after = memory_copy("", 0);
    LL_PREPEND(prune->levels, level);
    list_more(prune);
}

static void
on_removed(struct change *change, enum outcome outcome, const struct report *report)
{
    struct prune *prune = (struct prune *) change;

    if (outcome != DONE)
        prune->caller.ended(prune->caller.context, outcome, report);
    else
        go_on(prune);
}

/* True if a held file is at or below the path. */
static bool
holds(const struct prune *prune, const char *path)
{
    const char *end = prune->held.at + prune->held.length;

    for (const char *at = prune->held.at; at < end; at += strlen(at) + 1)
        if (strcmp(at, path) == 0 || path_is_under(view_of(at), view_of(path)))
            return true;
    return false;
}

static void
remove_here(struct prune *prune)
{
    if (prune->levels && !prune->levels->path[1] && prune->here.is_directory) {
        go_on(prune); /* a directory in the root may have another owner */
        return;
    }
    if (holds(prune, prune->asked)) {
        if (prune->here.is_directory)
            enter(prune, true);
        else
            go_on(prune);
        return;
    }
    prune->removal = (struct change){
        .kind = REMOVE_TREE,
        .path = prune->asked,
        .seq = prune->seq,
        .ended = on_removed,
    };
    prune->kind->begin(prune->backend, &prune->removal);
}

static void
pass_over(struct prune *prune, const struct report *report)
{
    prune->caller.passed(prune->caller.context, prune->asked, prune->here.is_directory, report);
    go_on(prune);
}

/*
 * If the primary does not have a directory in the root, the directory may have another owner, for
 * example lost+found or a user's photos. Do not enter such a directory.
 * The journal orders a separate prune for an account.
 */
static void
leave_here(struct prune *prune)
{
    const bool is_in_root = prune->levels && strchr(prune->asked + 1, '/') == NULL;

    if (prune->here.is_directory && !is_in_root) {
        enter(prune, true);
        return;
    }
    if (prune->is_here)
        prune->caller.extra(prune->caller.context, prune->asked, &prune->here);
    go_on(prune);
}

void
prune_heard(struct prune *prune, enum outcome outcome, const struct report *report)
{
    bool is_gone = outcome != DONE &&
        (report->cause == CAUSE_NOT_FOUND || report->cause == CAUSE_NOT_A_DIRECTORY);

    if (!prune->has_heard)
        prune->found_nothing = is_gone;
    prune->has_heard = true;
    if (outcome == DONE && !prune->here.is_directory)
        go_on(prune);
    else if (!prune->removes && (outcome == DONE || is_gone))
        leave_here(prune);
    else if (outcome == DONE || is_gone) /* a file on the primary replaces the directory */
        remove_here(prune);
    else if (report->cause == CAUSE_IS_A_DIRECTORY && !prune->removes && prune->is_here &&
        !prune->here.is_directory)
        leave_here(prune);
    else if (report->cause == CAUSE_IS_A_DIRECTORY)
        enter(prune, false);
    else if (report->cause == CAUSE_PERMISSION_DENIED)
        pass_over(prune, report);
    else
        prune->caller.ended(prune->caller.context, outcome, report);
}
