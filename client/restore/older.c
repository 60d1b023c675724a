/*
 * older - follows up on a version that we could not read. A backup hears of a change before it gets
 * the content, and a folder without a second copy may be lost before any backup has read a file.
 *
 *     the content is on        we
 *     ---------------------    ------------------------------------------------------------
 *     a backup that is away    name that backup, and leave the file out. An older version
 *                              would be in the way of the repeated command
 *     no backup                bring the newest version that we can read, and name the file
 *
 * Only for a placeholder (base/placeholder.h) can the server tell these two apart. Its watcher then
 * holds the path, so the status goes on naming the file until the user has found it, or gives it up.
 */
#include "client/restore/step.h"

struct search {
    uint64_t since_ns;   /* of the version that we could not read */
    bool is_contentless; /* the backups know it, but have only its row */
    struct earlier_entry *older;

    struct bytes unanswered; /* the names of such backups, each with a NUL */
    char *away_holder;       /* one of them that has the placeholder's content; or NULL */
    char *away_other;        /* one that may have an earlier version; or NULL */
    bool has_other_holder;   /* a connected backup should have that content */
};

static void
search_fini(struct search *self)
{
    bytes_free(&self->unanswered);
    free(self->away_holder);
    free(self->away_other);
    free(self->older);
}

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

    if (found->since_ns >= self->since_ns) {
        self->is_contentless = found->exists && !*found->backups;
        return true;
    }
    if (!found->exists || found->entry.is_directory)
        return false;
    if (*found->backups)
        self->older = earlier_copy(found);
    return !self->older;
}

static void
search_versions(struct search *self, const struct step *step)
{
    const struct rollback *rollback = &step->rollback;
    struct earlier_listing listing = { { rollback->began_ns, .backup = rollback->time.backup },
        step->path, SCOPE_PATH, note_version, note_backup, .context = self, .rows = ROWS_ALL };
    struct knarr_result result;

    earlier_list(rollback->reader, &listing, &result); /* fails if no backup answers */
    knarr_result_clear(&result);
}

static bool
note_copy(void *search, const struct knarr_path_status *copy)
{
    struct search *self = search;
    char **away = copy->in_sync ? &self->away_holder : &self->away_other;

    if (*copy->excluded)
        return true;
    if (!bytes_has_text(&self->unanswered, copy->backup))
        self->has_other_holder |= copy->in_sync;
    else if (!*away)
        *away = memory_print("%s", copy->backup);
    return true;
}

/* Return true if no connected backup has the content of the primary's placeholder. */
static bool
is_unfilled(struct search *self, const struct step *step)
{
    struct knarr_result result;
    const bool has_answered = knarr_status(step->rollback.reader, step->uri, nullptr, nullptr,
                                  note_copy, self, &result) == KNARR_DONE;

    knarr_result_clear(&result);
    return has_answered && (self->away_holder || !self->has_other_holder);
}

static void
explain_unfilled(const struct search *self, struct step *step)
{
    const char *away = self->away_holder ? self->away_holder : self->away_other;
    struct report why;
    const enum outcome outcome = away
        ? report_set(&why, RETRY, CAUSE_NETWORK,
              "the backup '%s' %s %.300s, but does not answer. Connect it, and repeat the command",
              away, self->away_holder ? "has" : "may have a version of", step->local.path)
        : report_set(&why, REFUSED, CAUSE_NOT_FOUND, "%.400s had not reached any backup yet",
              step->local.path);

    result_report(&step->result, outcome, &why);
    step_emit(step, away ? RESTORE_AWAITS_BACKUP : RESTORE_UNFILLED);
}

/* A placeholder's event says better than a doubt what is missing. */
static void
restore_older(struct search *self, struct step *step, bool is_placeholder)
{
    const struct earlier_time time = { self->older->since_ns,
        .backup = step->rollback.time.backup };

    self->older->has_gap = self->older->is_unsure = !is_placeholder;
    step_want(step, self->older, time);
    self->older = nullptr;
    step_attempt(step);
    if (!is_placeholder || step->result.outcome != KNARR_DONE)
        return;
    step_emit(step, RESTORE_UNFILLED);
    restore_emit(step->restore,
        (struct restore_event){ RESTORE_OLDER, step->path, self->away_other,
            .time_ns = time.at_ns });
}

/* Test: a_version_whose_content_never_arrived_gives_way_to_the_one_before, in restore_folder_story.py. */
bool
step_fall_back(struct step *step)
{
    const bool is_placeholder = !step->earlier && step->wanted->is_placeholder;
    [[gnu::cleanup(search_fini)]] struct search self = {
        .since_ns = step->earlier ? step->earlier->since_ns : step->wanted->since_ns
    };

    if (step->rollback.time.is_consistent || (!step->earlier && !is_placeholder))
        return false;
    search_versions(&self, step);
    if (is_placeholder ? !is_unfilled(&self, step) : !self.is_contentless || !self.older)
        return false;
    if (self.older && !self.away_holder)
        restore_older(&self, step, is_placeholder);
    else
        explain_unfilled(&self, step);
    return true;
}
