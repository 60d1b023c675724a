/*
 * restore - visits the paths in this order, each in a task of its own:
 *
 *     the backups' paths of that time
 *     the primary's other paths, because a folder may lack files that no backup has yet
 *     the databases among them all
 *     the entries that the tree has beyond these. So we take nothing away until the rest is back
 *
 * A consistent restore makes this round twice, the first time only to look for obstacles.
 */
#include "client/restore/step.h"

#include "base/clock.h"
#include "base/names/path.h"
#include "base/system/nofollow.h"
#include "client/tree/restoring.h"

#include <sys/param.h>

/* ---- the tasks ------------------------------------------------------------------------------- */

struct task {
    struct restore *restore;
    void (*run)(struct task *, const struct rollback *connections);
    struct earlier_entry *listed; /* or NULL */
    bool is_protected, has_moved; /* as in struct target_entry */
    char path[];
};

static void
run_task(void *take_task, struct knarr *reader, struct knarr *writer)
{
    struct task *task = take_task;

    if (!task->restore->result->is_aborted)
        task->run(task, &(struct rollback){ .reader = reader, .writer = writer });
    free(task->listed);
    free(task);
}

static void
add_task(struct restore *self, const char *path, uint64_t bytes, struct task model)
{
    struct task *task = memory_new(sizeof *task + strlen(path) + 1);

    *task = model;
    task->restore = self;
    strcpy(task->path, path);
    tasks_add(self->tasks, path, bytes, run_task, task);
}

/* Outside a folder, only `deletes` needs to know the paths, so other restores take no memory for them. */
static void
note_seen(struct restore *self, const char *path)
{
    if (self->options->folder || self->options->deletes)
        text_set_add(&self->seen, path);
}

/* If the path did not exist then, we come to it again among the tree's entries. */
static void
restore_path(struct task *task, const struct rollback *connections)
{
    struct restore *self = task->restore;
    [[gnu::cleanup(step_free)]] struct step *step =
        step_new(self, connections, task->path, task->listed);

    task->listed = nullptr;
    step->uncounted_bytes = step->listed ? step->listed->entry.size : 0;
    if (step->wanted || step->result.outcome != KNARR_DONE) {
        note_seen(self, step->path);
        if (self->options->gives_up && step->facts.then == PLAN_DIRECTORY &&
            !step->rollback.is_dry && !self->only_checks)
            restore_give_up_in(self, step->path);
        step_run(step);
    } else if (step->listed && step->listed->has_gap) {
        text_set_add(&self->gaps, step->path);
        step_emit(step, RESTORE_DOUBTED);
    }
}

static void
restore_database(struct task *task, const struct rollback *connections)
{
    database_restore(task->restore, connections, task->path);
}

/* Return true if the file may belong to a database, whose turn comes later. */
static bool
defer_database(struct restore *self, const char *path)
{
    AUTO_FREE char *of_log = database_of_log(path);
    const char *database = of_log ? of_log : path;

    if (!text_set_has(self->logged, database))
        return false;
    text_set_add(&self->databases, database);
    return true;
}

/* A task may have to hash the present file, too. */
static uint64_t
estimate_bytes(const struct restore *self, const char *path, uint64_t size)
{
    struct stat found;

    if (!self->options->folder || !self->options->has_time || self->folder.top_fd < 0 ||
        !nofollow_stat(self->folder.top_fd, restore_below_top(self, path), &found) ||
        !S_ISREG(found.st_mode))
        return size;
    return MAX(size, (uint64_t) found.st_size);
}

static bool
visit_earlier(void *restore, const struct earlier_entry *found)
{
    struct restore *self = restore;

    if (*found->entry.uri && !restore_skips(self, found->path) &&
        (found->entry.is_directory || !found->exists || !defer_database(self, found->path)))
        add_task(self, found->path, estimate_bytes(self, found->path, found->entry.size),
            (struct task){ .run = restore_path, .listed = earlier_copy(found) });
    return !self->result->is_aborted;
}

static void
visit_present(struct restore *self, const struct target_entry *entry)
{
    const char *path = entry->path;

    if (text_set_has(self->seen, path) || text_set_has(self->gaps, path) ||
        (!self->options->has_time && self->target->has(self, path)) ||
        (!entry->is_directory && defer_database(self, path)))
        return;
    add_task(self, path, estimate_bytes(self, path, entry->size),
        (struct task){ .run = restore_path });
}

/* ---- what came later ------------------------------------------------------------------------- */

static void
judge_later(struct task *task, const struct rollback *connections)
{
    struct restore *self = task->restore;
    [[gnu::cleanup(step_free)]] struct step *step =
        step_new(self, connections, task->path, nullptr);

    if (text_set_has(self->blocked, step->path))
        step_want(step, nullptr, step->rollback.time);
    step->facts.deletes &= !task->is_protected;
    step->is_in_moved_directory = task->has_moved;
    self->target->look(step);
    if (step->wanted)
        note_seen(self, step->path);
    if (step->wanted || step->facts.now != PLAN_DIRECTORY)
        step_run(step);
    else if (step->facts.deletes && !self->result->is_uncertain &&
        !text_set_has(self->gaps, step->path))
        bytes_add(&self->later_directories, (struct view){ step->path, strlen(step->path) + 1 });
}

static void
visit_later(struct restore *self, const struct target_entry *entry)
{
    const bool is_later =
        !text_set_has(self->seen, entry->path) || text_set_has(self->blocked, entry->path);

    if (is_later && !entry->is_excluded && (self->options->deletes || !entry->is_directory))
        add_task(self, entry->path,
            self->options->deletes ? estimate_bytes(self, entry->path, entry->size) : 0,
            (struct task){ .run = judge_later,
                .is_protected = entry->is_protected,
                .has_moved = entry->has_moved });
}

static void
take_directories_away(struct task *task, const struct rollback *connections)
{
    struct restore *self = task->restore;
    struct bytes *paths = &self->later_directories;

    while (paths->length > 0 && !self->result->is_aborted) {
        const char *before = memrchr(paths->at, '\0', paths->length - 1);
        const char *path = before ? before + 1 : paths->at;
        [[gnu::cleanup(step_free)]] struct step *step = step_new(self, connections, path, nullptr);

        paths->length = (size_t) (path - paths->at);
        step_want(step, nullptr, step->rollback.time);
        step_run(step);
    }
}

static void
restore_blocked(struct task *task, const struct rollback *connections)
{
    [[gnu::cleanup(step_free)]] struct step *step =
        step_find(task->restore, connections, task->path);

    step_run(step);
}

static void
run_each(struct restore *self, const struct text_set *paths, struct task model)
{
    for (; paths; paths = paths->hh.next)
        add_task(self, paths->text, estimate_bytes(self, paths->text, 0), model);
    tasks_run(self->tasks);
}

/* A path that the backups do not know at all is more likely mistyped than meant to go. */
static void
visit_later_entries(struct restore *self)
{
    const struct restore_options *options = self->options;
    const bool is_blocked = text_set_has(self->blocked, options->path);
    const bool has_existed =
        text_set_has(self->seen, options->path) || path_is_scope(view_of(options->path));

    if (!has_existed || (self->result->is_file && !is_blocked) ||
        !(options->deletes || (options->folder && options->has_time && self->asks_backups)))
        return;
    if (is_blocked)
        visit_later(self, &(struct target_entry){ options->path, .is_directory = true });
    self->target->list(self, visit_later);
    tasks_run(self->tasks);
    add_task(self, options->path, 0, (struct task){ .run = take_directories_away });
    tasks_run(self->tasks);
    run_each(self, self->blocked, (struct task){ .run = restore_blocked });
}

/* ---- the passes ------------------------------------------------------------------------------ */

static void
write_note(struct restore *self)
{
    const struct restore_options *options = self->options;

    if (options->folder && !options->is_dry && !self->only_checks && !self->result->is_file &&
        self->rollback.time.at_ns > 0 && !self->result->is_noted)
        self->result->is_noted = note_write(&self->folder.note, self->folder.top_fd,
            self->rollback.time.at_ns, options->run_name);
}

static void
visit_named_path(struct restore *self)
{
    const char *path = self->options->path;
    struct described present;

    restore_list_backups(self, SCOPE_PATH, visit_earlier, self);
    if (!self->result->is_file && restore_describe(self, path, &present) &&
        (self->options->folder || self->options->deletes || !present.entry.is_directory))
        visit_present(self,
            &(struct target_entry){ path, present.entry.size,
                .is_directory = present.entry.is_directory });
    tasks_run(self->tasks);
}

static void
visit_paths(struct restore *self)
{
    write_note(self);
    visit_named_path(self);
    write_note(self); /* if the folder itself was missing */
    if (self->is_large && !self->options->is_dry && !self->only_checks && self->folder.top_fd >= 0)
        self->folder.sign_fd = restoring_announce(self->folder.top_fd);
    if (!self->result->is_noted && !self->options->is_dry && self->rollback.time.at_ns > 0 &&
        self->is_large)
        restore_emit(self,
            (struct restore_event){ RESTORE_UNNOTED, .time_ns = self->rollback.time.at_ns });
    if (!self->result->is_file)
        restore_list_backups(self, SCOPE_TREE, visit_earlier, self);
    if (self->options->folder && !self->result->is_file)
        restore_list_primary(self, visit_present);
    run_each(self, self->databases, (struct task){ .run = restore_database });
    visit_later_entries(self);
    text_set_clear(&self->seen);
    text_set_clear(&self->gaps);
    text_set_clear(&self->databases);
    text_set_clear(&self->blocked);
}

/* Return true if a consistent restore could change all its files now. */
static bool
can_change_all(struct restore *self)
{
    const uint64_t *counts = self->result->counts;

    self->only_checks = true;
    visit_paths(self);
    self->only_checks = false;
    return counts[RESTORE_IN_USE] + counts[RESTORE_FAILED] + counts[RESTORE_ERROR] == 0;
}

static void
carry_out(struct restore *self)
{
    const struct restore_options *options = self->options;

    if (options->folder && !options->is_dry) {
        restore_prepare_top(self);
        if (options->gives_up)
            restore_give_up_above(self);
    }
    visit_paths(self);
    self->target->finish(self);
    restore_find_hints(self);
}

/* ---- the whole ------------------------------------------------------------------------------- */

static bool
refuse(struct restore *self, enum restore_refusal refusal)
{
    self->result->refusal = refusal;
    return false;
}

static bool
find_time(struct restore *self)
{
    const struct restore_options *options = self->options;
    struct described present;

    if (!options->has_time && self->target->has(self, options->path) &&
        restore_describe(self, options->path, &present) && !present.entry.is_directory)
        return refuse(self, RESTORE_IS_PRESENT);
    if (options->folder && note_read(&self->folder.note, self->folder.top_fd)) {
        self->rollback.time.at_ns = self->folder.note.at_ns;
        restore_emit(self,
            (struct restore_event){ RESTORE_RESUMED, .time_ns = self->folder.note.at_ns });
    } else if (!options->has_time) {
        restore_choose_time(self);
    }
    self->asks_backups = options->has_versions && self->rollback.time.at_ns > 0;
    self->result->at_ns = self->rollback.time.at_ns;
    return true;
}

static void
note_next_point(void *first_ns, const struct earlier_backup *backup)
{
    uint64_t *self = first_ns;

    if (backup->next_ns > 0 && (*self == 0 || backup->next_ns < *self))
        *self = backup->next_ns;
}

static bool
skip_entry(void *, const struct earlier_entry *)
{
    return true;
}

/* Return the first time, or the first recovery point, at which the folder's copy was complete; or 0. */
static uint64_t
find_earliest_ns(const struct restore *self)
{
    const uint64_t complete_ns = self->folder.owners.then_since_ns;
    uint64_t point_ns = 0;
    struct earlier_listing listing = { { complete_ns - 1, .backup = self->options->time.backup },
        self->options->copy, SCOPE_PATH, skip_entry, note_next_point, .context = &point_ns };
    struct knarr_result result;

    if (complete_ns == UINT64_MAX || !self->options->time.is_consistent)
        return complete_ns == UINT64_MAX ? 0 : complete_ns;
    earlier_list(self->options->reader, &listing, &result);
    knarr_result_clear(&result);
    return point_ns;
}

/* The top gets its owners at the end of the watcher's first comparison (M3 in metadata.h). */
static bool
prepare_folder(struct restore *self)
{
    restore_find_usual_owners(self);
    if (self->options->deletes && self->folder.owners.then_since_ns > self->rollback.time.at_ns) {
        self->result->earliest_ns = find_earliest_ns(self);
        return refuse(self, RESTORE_IS_TOO_EARLY);
    }
    restore_begin_names(self);
    return true;
}

static void
run(struct restore *self)
{
    const struct restore_options *options = self->options;

    if (!find_time(self) || (options->folder && !prepare_folder(self)))
        return;
    self->is_large = restore_survey(self);
    if (options->folder && !restore_are_names_settled(self))
        refuse(self, RESTORE_NEEDS_NAMES);
    if (self->result->refusal != RESTORE_NOT_REFUSED || self->result->is_aborted)
        return;
    restore_emit(self, (struct restore_event){ .kind = RESTORE_BEGUN });
    self->tasks = tasks_new(options->reader, options->folder ? nullptr : options->writer);
    if (options->time.is_consistent && !options->is_dry && !can_change_all(self))
        refuse(self, RESTORE_WOULD_BE_MIXED);
    else if (!options->only_checks)
        carry_out(self);
    tasks_free(&self->tasks);
}

void
restore_run(const struct restore_options *options, struct restore_result *result)
{
    struct restore self = { options, result, options->folder ? &folder_target : &primary_target,
        .rollback = { options->reader, options->writer, options->time, clock_wall_ns(),
            options->overwrites, .is_dry = options->is_dry },
        .folder = { .top_fd = -1, .sign_fd = -1 } };

    if (!options->folder || restore_folder_open(&self))
        run(&self);
    if (options->folder)
        restore_folder_close(&self);
    restore_forget_tree(&self);
    text_set_clear(&self.logged);
    bytes_free(&self.later_directories);
    bytes_free(&self.stamps);
}

void
restore_result_fini(struct restore_result *self)
{
    for (size_t i = 0; i < self->hints.count; i++) {
        free(self->hints.at[i].path);
        free(self->hints.at[i].example);
    }
}
