#include "cli/knarrd/forecast.h"

#include "actors/place/walk.h"
#include "actors/policy/plan.h"
#include "base/memory.h"
#include "cli/knarrd/places/identity.h"

#include <string.h>
#include <unistd.h>

/* ---- the same backup in both configurations -------------------------------------------- */

static bool
is_same_place(const struct conf_backend *a, const struct conf_backend *b)
{
    return strcmp(a->kind, b->kind) == 0 && strcmp(a->place, b->place) == 0;
}

/* A backup with the same place, but with a name that is new in the other configuration. */
static const struct conf_backend *
find_renamed(const struct conf *in, const struct conf *other, const struct conf_backend *backup)
{
    for (size_t i = 0; i < in->backup_count; i++)
        if (is_same_place(&in->backups[i], backup) && !conf_find_backup(other, in->backups[i].name))
            return &in->backups[i];
    return NULL;
}

static void
add(struct forecast *self, const struct conf_backend *was, const struct conf_backend *is)
{
    enum fate fate = KEPT;

    if (!was || !is)
        fate = is ? ADDED : REMOVED;
    else if (strcmp(was->name, is->name) != 0)
        fate = RENAMED;
    else if (!is_same_place(was, is))
        fate = MOVED;
    self->backups[self->backup_count++] =
        (struct backup_forecast){ .was = was, .is = is, .fate = fate };
}

static void
match(struct forecast *self, const struct conf *was, const struct conf *is)
{
    for (size_t i = 0; i < is->backup_count; i++) {
        const struct conf_backend *old = conf_find_backup(was, is->backups[i].name);

        add(self, old ? old : find_renamed(was, is, &is->backups[i]), &is->backups[i]);
    }
    for (size_t i = 0; i < was->backup_count; i++)
        if (!conf_find_backup(is, was->backups[i].name) && !find_renamed(is, was, &was->backups[i]))
            add(self, &was->backups[i], NULL);
}

/* ---- the files ---------------------------------------------------------------------------- */

static bool
gets(const struct conf *conf, const struct conf_backend *backup, const char *path, uint64_t size)
{
    return backup && backup->receives &&
        !plan_rule(conf, (unsigned) (backup - conf->backups), path, size);
}

static void
count(struct share *share, uint64_t size)
{
    share->files++;
    share->bytes += size;
}

/* A removed backup keeps its files, so the files do not count. */
static void
judge(struct forecast *self, const struct conf *was, const struct conf *is, const char *path,
    uint64_t size)
{
    count(&self->all, size);
    for (size_t i = 0; i < self->backup_count; i++) {
        struct backup_forecast *backup = &self->backups[i];
        bool had = gets(was, backup->was, path, size), has = gets(is, backup->is, path, size);

        if (has && !had)
            count(&backup->copy, size);
        else if (had && !has && backup->is)
            count(&backup->drop, size);
        else if (had && has && backup->fate == MOVED)
            count(&backup->move, size);
    }
}

static enum outcome
walk_all(struct forecast *self, const struct backend_kind *kind, struct backend *primary,
    const struct conf *was, const struct conf *is, struct report *report)
{
    struct walk *walk = memory_new(sizeof *walk);
    enum outcome outcome;

    walk_init(walk, kind, primary, "/", view_of(""));
    while (walk_next(walk) == WALK_ENTRY)
        if (!walk->entry.is_directory)
            judge(self, was, is, walk->path, walk->entry.size);
    outcome = walk->outcome;
    *report = walk->report;
    walk_fini(walk);
    free(walk);
    return outcome;
}

enum outcome
forecast_make(struct forecast *self, const struct conf *was, const struct conf *is,
    struct report *report)
{
    const struct backend_kind *kind = backend_kind_of(was, &was->primary);
    struct backend *primary;
    enum outcome outcome;

    *self = (struct forecast){ 0 };
    conf_compare(was, is, &self->settings);
    match(self, was, is);
    if (!(kind->traits & KEEPS_OVER_RESTART))
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "only its server knows what a primary in memory has");
    if (strcmp(was->primary.kind, "local") == 0 && access(was->primary.place, F_OK) != 0)
        return DONE; /* the primary has no files yet, and open() would create the directory */
    outcome = place_open_reader(was, &was->primary, kind, &primary, report);
    if (outcome != DONE)
        return outcome;
    outcome = walk_all(self, kind, primary, was, is, report);
    kind->close(&primary);
    return outcome;
}

void
forecast_fini(struct forecast *self)
{
    conf_changes_free(&self->settings);
}
