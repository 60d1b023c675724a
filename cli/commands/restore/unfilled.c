/*
 * unfilled - a file of which the primary has only a placeholder (base/placeholder.h), and which no
 * connected backup could supply. Its folder may have been lost before any backup had read it.
 *
 *     the last content is on      we
 *     ------------------------    ------------------------------------------------------------
 *     a backup that is away       name that backup, and leave the file out. An older version
 *                                 would be in the way of the repeated command
 *     no backup                   bring the newest version that we can read, and name the file
 *
 * The watcher then holds the path, because the folder differs from its copy. So the status goes on
 * naming the file, until the user has found it elsewhere, or gives it up.
 */
#include "cli/commands/restore/job.h"

#include "base/memory.h"
#include "client/result.h"

#include <stdlib.h>
#include <string.h>

struct search {
    const struct job *job;
    const struct knarr_entry *present;
    struct bytes unanswered; /* the names of such backups, each with a NUL */
    char *away_holder;       /* one of them that has the last content; or NULL */
    char *away_other;        /* one that may have an earlier version; or NULL */
    bool has_other_holder;   /* a connected backup should have the last content */
    struct earlier_entry *older;
};

static void
note_backup(void *search, const struct earlier_backup *backup)
{
    struct search *self = search;

    if (*backup->failure)
        bytes_add(&self->unanswered, (struct view){ backup->name, strlen(backup->name) + 1 });
}

/* The changes of the path arrive from the newest one on. */
static bool
note_version(void *search, const struct earlier_entry *found)
{
    struct search *self = search;

    if (found->since_ns > self->present->since_ns)
        return true;
    if (!found->exists || found->entry.is_directory)
        return false;
    if (*found->backups)
        self->older = earlier_copy(found);
    return !self->older;
}

static bool
is_unanswered(const struct search *self, const char *name)
{
    const struct bytes *names = &self->unanswered;

    for (size_t at = 0; at < names->length; at += strlen(names->at + at) + 1)
        if (strcmp(names->at + at, name) == 0)
            return true;
    return false;
}

static bool
note_copy(void *search, const struct knarr_path_status *copy)
{
    struct search *self = search;
    char **away = copy->in_sync ? &self->away_holder : &self->away_other;

    if (*copy->excluded)
        return true;
    if (!is_unanswered(self, copy->backup))
        self->has_other_holder |= copy->in_sync;
    else if (!*away)
        *away = memory_print("%s", copy->backup);
    return true;
}

/* False: the server could not tell. */
static bool
ask_server(struct search *self)
{
    const struct rollback *rollback = &self->job->task->rollback;
    struct earlier_listing listing = { { .at_ns = rollback->began_ns }, self->job->path, SCOPE_PATH,
        note_version, note_backup, .context = self, .rows = ROWS_ALL };
    struct knarr_result result;
    bool has_answered;

    earlier_list(rollback->reader, &listing, &result); /* fails if no backup answers */
    knarr_result_clear(&result);
    has_answered = knarr_status(rollback->reader, self->job->uri, NULL, NULL, note_copy, self,
                       &result) == KNARR_DONE;
    knarr_result_clear(&result);
    return has_answered;
}

static void
explain_failure(const struct search *self, struct knarr_result *failure)
{
    const char *away = self->away_holder ? self->away_holder : self->away_other;
    struct restore_folder *folder = &self->job->restore->folder;
    struct report why;
    const enum outcome outcome = away
        ? report_set(&why, RETRY, CAUSE_NETWORK,
              "the backup '%s' %s %.300s, but does not answer. Connect it, and repeat the command",
              away, self->away_holder ? "has" : "may have a version of", self->job->local.path)
        : report_set(&why, REFUSED, CAUSE_NOT_FOUND, "%.400s had not reached any backup yet",
              self->job->local.path);

    result_report(failure, outcome, &why);
    folder->awaits_backup |= away != NULL;
    folder->unfilled += !away;
}

static void
restore_older(const struct search *self, struct knarr_result *result)
{
    struct restore_task *task = self->job->task;
    const struct earlier_time time = task->rollback.time;

    self->older->has_gap = self->older->is_unsure = false; /* we know better what is missing */
    task->rollback.time.at_ns = self->older->since_ns;
    job_restore_version(*self->job, &self->older->entry, self->older, result);
    task->rollback.time = time;
    if (result->outcome == KNARR_DONE)
        restore_report_older(task->restore, self->job->path, self->older->since_ns,
            self->away_other);
}

bool
job_restore_unfilled(const struct job *job, const struct knarr_entry *present,
    struct knarr_result *result)
{
    struct search self = { job, present, .older = NULL };
    const bool is_unfilled = present->is_placeholder && result->outcome != KNARR_DONE &&
        ask_server(&self) && (self.away_holder || !self.has_other_holder);

    if (is_unfilled && self.older && !self.away_holder)
        restore_older(&self, result);
    else if (is_unfilled)
        explain_failure(&self, result);
    bytes_free(&self.unanswered);
    free(self.away_holder);
    free(self.away_other);
    free(self.older);
    return is_unfilled;
}
