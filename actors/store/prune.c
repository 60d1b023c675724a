#include "actors/store/prune.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <stdlib.h>
#include <string.h>

enum { PAGE_NAMES = 256 };

static enum outcome
change(const struct prune *self, enum change_kind kind, const char *path, uint32_t mode,
    struct report *report)
{
    return blocking_change(self->place,
        &(struct change){ .kind = kind, .path = path, .seq = self->seq, .mode = mode }, NULL,
        report);
}

/* ---- a path that the primary does not have -------------------------------------------------- */

/* Cut the last part off the path. False: the rest is the root. */
static bool
go_up(char *path)
{
    path[path_parent(view_of(path)).length] = '\0';
    return path[1] != '\0';
}

/* A directory with content was created later, and has its own change. */
static enum outcome
unless_newer(enum outcome outcome, const struct report *report)
{
    const bool is_newer = outcome != DONE &&
        (report->cause == CAUSE_DIRECTORY_NOT_EMPTY || report->cause == CAUSE_IS_A_DIRECTORY);

    return is_newer ? DONE : outcome;
}

/* A new file on the primary has its own change, but a policy may exclude this backup. */
static enum outcome
make_parent(const struct prune *self, char *path, struct report *report)
{
    while (go_up(path)) {
        uint32_t mode;
        const enum outcome outcome = self->ask(self, path, &mode, report);

        if (outcome != DONE && report->cause == CAUSE_IS_A_DIRECTORY)
            return unless_newer(change(self, MKDIR, path, mode, report), report);
        if (outcome != DONE && !is_absent(outcome, report))
            return outcome;
    }
    return DONE;
}

static enum outcome
remove_with_parents(const struct prune *self, char *path, struct report *report)
{
    enum outcome outcome;
    uint32_t mode;

    do {
        outcome = change(self, REMOVE, path, 0, report);
    } while (outcome == DONE && self->is_alone && go_up(path) &&
        is_absent(self->ask(self, path, &mode, report), report));
    return unless_newer(outcome, report);
}

static enum outcome
leave_file(const struct prune *self, const char *path, struct report *report)
{
    struct lookup here = { .path = path };
    const enum outcome outcome = blocking_lookup(self->place, &here, report);

    if (outcome == DONE && !here.entry.is_directory)
        self->extra(self->context, path, &here.entry);
    return is_absent(outcome, report) ? DONE : outcome;
}

enum outcome
prune_absent(const struct prune *self, const char *path, struct report *report)
{
    char *above = view_dup(view_of(path));
    struct lookup parent = { .path = above, .entry.is_directory = true };
    enum outcome outcome = go_up(above) ? blocking_lookup(self->place, &parent, report) : DONE;

    strcpy(above, path);
    if (is_absent(outcome, report) || (outcome == DONE && !parent.entry.is_directory))
        outcome = make_parent(self, above, report);
    else if (outcome == DONE && self->removes)
        outcome = remove_with_parents(self, above, report);
    else if (outcome == DONE)
        outcome = leave_file(self, path, report);
    free(above);
    return outcome;
}

/* ---- a tree --------------------------------------------------------------------------------- */

/* A path of the backup. */
struct item {
    const char *path;
    const struct entry *entry; /* NULL: the backup has nothing there */
    bool is_directory;
    bool is_in_root; /* and is not the start of the prune */
};

static enum outcome visit(const struct prune *, const struct item *, bool *is_gone,
    struct report *);

/* True if a held file is at or below the path. */
static bool
holds(const struct prune *self, const char *path)
{
    for (size_t at = 0; at < self->held.length; at += strlen(self->held.at + at) + 1)
        if (strcmp(self->held.at + at, path) == 0 ||
            path_is_under(view_of(self->held.at + at), view_of(path)))
            return true;
    return false;
}

static enum outcome
visit_page(const struct prune *self, const char *directory, const struct names *names,
    struct report *report)
{
    enum outcome outcome = DONE;
    bool is_gone;

    for (size_t i = 0; i < names->count && outcome == DONE; i++) {
        const struct entry *entry = &names->at[i].entry;
        char *path = memory_print("%s/%s", directory[1] ? directory : "", names->at[i].name);

        if (!path_is_internal(view_of(path)))
            outcome = visit(self, &(struct item){ path, entry, entry->is_directory, !directory[1] },
                &is_gone, report);
        free(path);
    }
    return outcome;
}

/* If the backup has a file instead of the directory, the primary has removed the file. */
static enum outcome
enter(const struct prune *self, const char *path, struct report *report)
{
    struct names names = { .has_more = true };
    enum outcome listed = DONE, outcome = DONE;

    while (names.has_more && outcome == DONE) {
        listed = blocking_list(self->place, &(struct listing){ .path = path, .limit = PAGE_NAMES },
            &names, report);
        outcome = visit_page(self, path, &names, report);
    }
    names_free(&names);
    if (!is_absent(listed, report))
        return listed == DONE ? outcome : listed;
    if (report->cause == CAUSE_NOT_A_DIRECTORY && self->removes && !holds(self, path))
        return change(self, REMOVE_TREE, path, 0, report);
    return DONE;
}

/* An empty directory holds no data, and no change would ever remove the directory. */
static enum outcome
enter_extra(const struct prune *self, const char *path, struct report *report)
{
    const enum outcome outcome = enter(self, path, report);

    if (outcome != DONE)
        return outcome;
    return change(self, REMOVE, path, 0, report) == RETRY ? RETRY : DONE; /* may have files */
}

/*
 * If the primary does not have a directory in the root, the directory may have another owner, for
 * example lost+found or a user's photos. Such a directory is neither entered nor removed. The
 * journal orders a separate prune for an account.
 */
static enum outcome
leave_item(const struct prune *self, const struct item *item, struct report *report)
{
    if (item->is_directory && !item->is_in_root)
        return enter_extra(self, item->path, report);
    if (item->entry)
        self->extra(self->context, item->path, item->entry);
    return DONE;
}

static enum outcome
remove_item(const struct prune *self, const struct item *item, struct report *report)
{
    if (item->is_directory && item->is_in_root)
        return DONE;
    if (!holds(self, item->path))
        return change(self, REMOVE_TREE, item->path, 0, report);
    return item->is_directory ? enter_extra(self, item->path, report) : DONE;
}

static enum outcome
visit(const struct prune *self, const struct item *item, bool *is_gone, struct report *report)
{
    uint32_t mode;
    const enum outcome outcome = self->ask(self, item->path, &mode, report);

    *is_gone = is_absent(outcome, report);
    if (outcome == DONE && !item->is_directory)
        return DONE;
    if (outcome == DONE || *is_gone) /* a file on the primary replaces the directory */
        return (self->removes ? remove_item : leave_item)(self, item, report);
    if (report->cause == CAUSE_IS_A_DIRECTORY && !self->removes && item->entry &&
        !item->is_directory)
        return leave_item(self, item, report);
    if (report->cause == CAUSE_IS_A_DIRECTORY)
        return enter(self, item->path, report);
    if (report->cause != CAUSE_PERMISSION_DENIED)
        return outcome;
    self->passed(self->context, item->path, item->is_directory, report);
    return DONE;
}

enum outcome
prune_tree(const struct prune *self, const char *path, struct report *report)
{
    struct lookup here = { .path = path };
    struct item item = { .path = path };
    enum outcome outcome = blocking_lookup(self->place, &here, report);
    bool is_gone;

    if (outcome == DONE)
        item = (struct item){ path, &here.entry, here.entry.is_directory, false };
    else if (!is_absent(outcome, report))
        return outcome;
    outcome = visit(self, &item, &is_gone, report);
    return outcome == DONE && is_gone ? prune_absent(self, path, report) : outcome;
}
