/*
 * time - chooses the time of a restore for which the user has given none.
 *
 *     the named path                              the time
 *     -----------------------------------------   ---------------------------------------------
 *     is gone                                     the one that `ls --deleted` shows
 *     is gone, and had a SQLite log               the same, or that of the log's last version
 *     is gone from a folder, but not its copy     just before that accident
 *     is a directory that exists                  none: a folder gets what the primary has
 */
#include "client/restore/step.h"

#include <sys/param.h>

struct deletion {
    struct restore *restore;
    bool is_heard; /* a backup knows of it */
    bool is_file;
    uint64_t at_ns; /* 0: unknown */
};

/* The changes of the path arrive from the newest one on, until we have its last version. */
static bool
note_last_version(void *deletion, const struct earlier_entry *found)
{
    struct deletion *self = deletion;
    struct rollback *rollback = &self->restore->rollback;

    self->is_heard |= !found->exists;
    self->is_file = found->exists && !found->entry.is_directory;
    if (!found->exists)
        self->at_ns = found->since_ns;
    else
        rollback->time.at_ns =
            earlier_time_of_deleted(rollback->reader, self->restore->options->time, found);
    return !found->exists;
}

/* Move the time on to the last version that a log got before the deletion. */
static bool
note_last_log(void *deletion, const struct earlier_entry *found)
{
    const struct deletion *self = deletion;
    uint64_t *at_ns = &self->restore->rollback.time.at_ns;

    if (!found->exists || (self->at_ns > 0 && found->since_ns >= self->at_ns))
        return true;
    *at_ns = MAX(*at_ns, found->since_ns);
    return false;
}

/* A database's last commits are in its WAL, which may be much newer than the file itself. */
static bool
follow_log(struct deletion *self)
{
    const struct restore_options *options = self->restore->options;
    AUTO_FREE char *log = database_path(options->path, PART_WAL);

    return path_flaw(view_of(log)) ||
        restore_list_earlier(self->restore,
            &(struct earlier_listing){ options->time, log, SCOPE_PATH, note_last_log,
                .context = self, .rows = ROWS_ALL });
}

/* Choose the time at which the named path was last complete. False: a backup should know a later one. */
static bool
choose_before_deletion(struct restore *self)
{
    struct deletion deletion = { .restore = self };
    struct earlier_listing listing = { self->options->time, self->options->path, SCOPE_PATH,
        note_last_version, .context = &deletion, .rows = ROWS_ALL };

    return restore_list_earlier(self, &listing) && (!deletion.is_file || follow_log(&deletion)) &&
        (deletion.is_heard || !listing.is_uncertain);
}

/*
 * A directory has vanished from the folder, but the primary still has it. The user wants those files,
 * and any whose removal the watcher had copied in the same accident, but not what she deleted earlier.
 *
 * If nobody was watching when the whole folder went, no removal belongs to the accident, and none will
 * follow. We then choose no time, because a backup that lags would still list some deleted files.
 */
static bool
choose_before_accident(struct restore *self)
{
    const struct restore_options *options = self->options;
    const uint64_t intact_ns = options->folder->state.current_ns;
    struct knarr_result result;
    bool is_certain;

    if (intact_ns == 0 && !options->time.backup && strcmp(options->path, options->copy) == 0)
        return true;
    self->rollback.time.at_ns = earlier_before_accident(options->reader, options->time,
        options->path, intact_ns > 0 ? intact_ns : options->time.at_ns, &is_certain, &result);
    return restore_check(self, &result) && is_certain;
}

/* A folder that has lost all its entries is as good as gone, and so is one that a killed restore has just made. */
static bool
is_gone(struct restore *self)
{
    const struct restore_options *options = self->options;

    return !self->target->has(self, options->path) ||
        (options->folder && strcmp(options->path, options->copy) == 0 &&
            restore_folder_is_empty(self));
}

void
restore_choose_time(struct restore *self)
{
    const struct folder *folder = self->options->folder;
    struct described present;
    bool is_on_primary, is_certain;

    self->rollback.time.at_ns = 0;
    if (!is_gone(self))
        return;
    is_on_primary = restore_describe(self, self->options->path, &present);
    is_certain = self->options->has_versions &&
        (is_on_primary && present.entry.is_directory && folder ? choose_before_accident(self)
                                                               : choose_before_deletion(self));
    /* The doubt matters only if the primary may have lost some of the files, too. */
    self->result->is_uncertain |= !is_certain &&
        (!is_on_primary ||
            (folder && folder->state.watcher == WATCHER_ALIVE && folder->state.held == 0));
}
