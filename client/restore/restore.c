/*
 * restore - visits the paths in this order, each in a task of its own:
 *
 *     the backups' paths of that time
 *     the primary's other paths, because a folder may lack files that no backup has yet
 *     the databases among them all
 *     the entries that the tree has beyond these. So we take nothing away until the rest is back
 *
 * A survey comes first, which changes nothing. It checks the users' names, finds the logs of
 * databases, and counts the bytes.
 */
#include "client/restore/step.h"

#include "base/clock.h"
#include "base/names/path.h"
#include "base/system/nofollow.h"

#include <sys/param.h>

/* A restore of this size is worth a line that says how to go on. */
enum { LARGE_FILES = 256, LARGE_BYTES = 64 << 20 };

bool
restore_is_within(const char *path, const char *top)
{
    return strcmp(path, top) == 0 || path_is_under(view_of(path), view_of(top));
}

bool
restore_skips(const struct restore *self, const char *path)
{
    for (char *const *copy = self->options->skipped; *copy; copy++)
        if (restore_is_within(path, *copy))
            return true;
    return false;
}

/* ---- events and requests --------------------------------------------------------------------- */

void
restore_emit(struct restore *self, struct restore_event event)
{
    const bool is_outcome = event.kind > RESTORE_UNCHANGED && event.kind <= RESTORE_SHARED;
    const bool is_obstacle = event.kind == RESTORE_IN_USE || event.failure;

    if (self->only_checks && !is_obstacle)
        return;
    self->result->is_aborted |= event.ends_all;
    if (is_outcome || event.failure)
        tasks_await_turn(self->tasks);
    self->result->counts[event.kind]++;
    self->options->on_event(self->options->context, &event);
}

bool
restore_check(struct restore *self, struct knarr_result *result)
{
    const bool is_done = result->outcome == KNARR_DONE;
    const bool ends_all = strcmp(result->cause, cause_name(CAUSE_TIMEOUT)) == 0 ||
        strcmp(result->cause, cause_name(CAUSE_NETWORK)) == 0;

    self->may_pass |= result->outcome == KNARR_RETRY;
    if (!is_done)
        restore_emit(self,
            (struct restore_event){ RESTORE_ERROR, .failure = result, .ends_all = ends_all });
    knarr_result_clear(result);
    return is_done;
}

struct relay {
    const struct restore_options *options;
    const struct earlier_listing *listing;
};

static bool
relay_entry(void *relay, const struct earlier_entry *found)
{
    const struct earlier_listing *listing = ((struct relay *) relay)->listing;

    return listing->on_entry(listing->context, found);
}

static void
relay_backup(void *relay, const struct earlier_backup *backup)
{
    const struct restore_options *options = ((struct relay *) relay)->options;

    options->on_backup(options->context, backup);
}

bool
restore_list_earlier(struct restore *self, struct earlier_listing *listing)
{
    struct earlier_listing relayed = { listing->time, listing->path, listing->scope, relay_entry,
        relay_backup, &(struct relay){ self->options, listing }, .rows = listing->rows };
    struct knarr_result result;

    earlier_list(self->rollback.reader, &relayed, &result);
    listing->is_uncertain = relayed.is_uncertain;
    if (self->tasks)
        tasks_run(self->tasks);
    return restore_check(self, &result);
}

bool
restore_describe(struct restore *self, const char *path, struct described *found)
{
    char uri[URI_BYTES_MAX + 1];
    struct knarr_result result;
    const enum knarr_outcome outcome = knarr_describe(self->options->writer,
        path_to_uri_or_path(path, uri), described_take, found, &result);

    if (outcome == KNARR_RETRY)
        restore_check(self, &result);
    knarr_result_clear(&result);
    return outcome == KNARR_DONE;
}

struct primary_listing {
    struct restore *restore;
    target_visit *visit;
};

static bool
visit_entry(void *listing, const struct knarr_entry *entry)
{
    const struct primary_listing *self = listing;
    const struct restore_options *options = self->restore->options;
    char path[PATH_BYTES_MAX + 1];
    struct report ignored;

    if (options->find_path(entry->uri, path, &ignored) == DONE &&
        restore_is_within(path, options->path) && !restore_skips(self->restore, path))
        self->visit(self->restore,
            &(struct target_entry){ path, entry->is_directory ? 0 : entry->size,
                .is_directory = entry->is_directory });
    return !self->restore->result->is_aborted;
}

/* The path may be a file or gone, and a watcher may be removing directories right now. */
static void
list_below(struct restore *self, const char *uri, target_visit *visit)
{
    struct knarr_result result;

    knarr_list(self->options->writer, uri, 0, true, visit_entry,
        &(struct primary_listing){ self, visit }, &result);
    if (self->tasks)
        tasks_run(self->tasks);
    if (strcmp(result.cause, cause_name(CAUSE_NOT_FOUND)) == 0 ||
        strcmp(result.cause, cause_name(CAUSE_NOT_A_DIRECTORY)) == 0)
        knarr_result_clear(&result);
    else
        restore_check(self, &result);
}

void
restore_list_primary(struct restore *self, target_visit *visit)
{
    const char *path = self->options->path;

    if (self->result->is_aborted)
        return;
    list_below(self, self->options->uri, visit);
    if (!strchr(path + 1, '/')) /* the listing of an account leaves out its buckets */
        list_below(self, "s3://", visit);
}

/* Visit the backups' paths of the time. False: they do not reach it, or were not asked. */
static bool
list_backups(struct restore *self, enum history_scope scope,
    bool (*visit)(void *context, const struct earlier_entry *), void *context)
{
    struct earlier_listing listing = { self->rollback.time, self->options->path, scope, visit,
        .context = context };

    if (!self->asks_backups || self->result->is_aborted)
        return false;
    return !restore_list_earlier(self, &listing) || !listing.is_uncertain;
}

/* ---- the survey ------------------------------------------------------------------------------ */

struct survey {
    struct restore *restore;
    uint64_t files, bytes;
};

void
restore_note_log(struct restore *self, const char *path)
{
    AUTO_FREE char *database = database_of_log(path);

    if (database)
        text_set_add(&self->logged, database);
}

static void
survey_entry(struct restore *self, const struct target_entry *entry)
{
    if (!entry->is_directory)
        restore_note_log(self, entry->path);
}

static void
give_up_in(struct restore *self, const char *directory)
{
    const char *below = restore_below_top(self, directory);
    const struct bytes *runs = &self->folder.note.runs;

    for (size_t at = 0; at < runs->length; at += strlen(runs->at + at) + 1) {
        AUTO_FREE char *aside = memory_print("%s%s" INTERNAL_PREFIX "/replaced/%s", below,
            *below ? "/" : "", runs->at + at);
        const int error = swap_give_up(self->folder.top_fd, aside);
        struct knarr_result result = { .outcome = KNARR_DONE };

        if (error)
            local_refuse(&result, aside, "deleted", error);
        restore_check(self, &result);
    }
}

static bool
survey_earlier(void *survey, const struct earlier_entry *found)
{
    struct survey *self = survey;
    struct restore *restore = self->restore;
    const struct restore_options *options = restore->options;

    if (!found->exists || !*found->entry.uri || restore_skips(restore, found->path))
        return true;
    if (options->folder)
        restore_check_names(restore, found->path, &found->entry, false);
    if (found->entry.is_directory)
        return true;
    restore_note_log(restore, found->path);
    restore->result->is_file |= strcmp(found->path, options->path) == 0;
    options->on_expected(options->context, found->entry.size);
    self->files++;
    self->bytes += found->entry.size;
    return true;
}

/* Return true if the named path is a file that the primary has not changed since the time. */
static bool
is_settled_file(struct restore *self)
{
    struct described present;

    return restore_describe(self, self->options->path, &present) && !present.entry.is_directory &&
        rollback_is_answer(&self->rollback, &present.entry, nullptr);
}

static struct survey
survey(struct restore *self)
{
    const char *path = self->options->path;
    AUTO_FREE char *database = database_of_log(path);
    struct survey found = { .restore = self };
    bool is_certain = list_backups(self, SCOPE_PATH, survey_earlier, &found);

    text_set_add(&self->logged, database ? database : path);
    if (!self->result->is_file) {
        is_certain &= list_backups(self, SCOPE_TREE, survey_earlier, &found);
        self->target->list(self, survey_entry);
    }
    if (self->options->folder && !self->result->is_file)
        restore_survey_primary(self);
    if (!is_certain && self->rollback.time.at_ns > 0 && !self->result->is_aborted &&
        !is_settled_file(self))
        self->result->is_uncertain = true;
    return found;
}

/* ---- the tasks ------------------------------------------------------------------------------- */

struct task {
    struct restore *restore;
    void (*run)(struct task *, const struct rollback *connections);
    struct earlier_entry *listed; /* or NULL */
    bool is_protected;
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
            give_up_in(self, step->path);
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
            (struct task){ .run = judge_later, .is_protected = entry->is_protected });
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

    list_backups(self, SCOPE_PATH, visit_earlier, self);
    if (!self->result->is_file && restore_describe(self, path, &present) &&
        (self->options->folder || self->options->deletes || !present.entry.is_directory))
        visit_present(self,
            &(struct target_entry){ path, present.entry.size,
                .is_directory = present.entry.is_directory });
    tasks_run(self->tasks);
}

static void
visit_paths(struct restore *self, struct survey survey)
{
    write_note(self);
    visit_named_path(self);
    write_note(self); /* if the folder itself was missing */
    if (!self->result->is_noted && !self->options->is_dry && self->rollback.time.at_ns > 0 &&
        (survey.files > LARGE_FILES || (survey.files > 1 && survey.bytes > LARGE_BYTES)))
        restore_emit(self,
            (struct restore_event){ RESTORE_UNNOTED, .time_ns = self->rollback.time.at_ns });
    if (!self->result->is_file)
        list_backups(self, SCOPE_TREE, visit_earlier, self);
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
can_change_all(struct restore *self, struct survey survey)
{
    const uint64_t *counts = self->result->counts;

    self->only_checks = true;
    visit_paths(self, survey);
    self->only_checks = false;
    return counts[RESTORE_IN_USE] + counts[RESTORE_FAILED] + counts[RESTORE_ERROR] == 0;
}

/* The earlier runs may have set files aside in any directory, also above the named one. */
static void
give_up_above(struct restore *self)
{
    AUTO_FREE char *path = view_dup(view_of(self->options->path));

    for (; restore_is_within(path, self->options->copy);
         path[path_parent(view_of(path)).length] = '\0')
        give_up_in(self, path);
    if (self->folder.note.runs.length > 0)
        restore_emit(self, (struct restore_event){ .kind = RESTORE_GIVEN_UP });
}

static void
carry_out(struct restore *self, struct survey survey)
{
    const struct restore_options *options = self->options;

    if (options->folder && !options->is_dry) {
        restore_prepare_top(self);
        if (options->gives_up)
            give_up_above(self);
    }
    visit_paths(self, survey);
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

/* The top gets its owners at the end of the watcher's first comparison (M3 in metadata.h). */
static bool
prepare_folder(struct restore *self)
{
    restore_find_usual_owners(self);
    if (self->options->deletes && self->folder.owners.then_since_ns > self->rollback.time.at_ns) {
        self->result->complete_ns =
            self->folder.owners.then.are_known ? self->folder.owners.then_since_ns : 0;
        return refuse(self, RESTORE_IS_TOO_EARLY);
    }
    restore_begin_names(self);
    return true;
}

static void
run(struct restore *self)
{
    const struct restore_options *options = self->options;
    struct survey found;

    if (!find_time(self) || (options->folder && !prepare_folder(self)))
        return;
    found = survey(self);
    if (options->folder && !restore_are_names_settled(self))
        refuse(self, RESTORE_NEEDS_NAMES);
    if (self->result->refusal != RESTORE_NOT_REFUSED || self->result->is_aborted)
        return;
    restore_emit(self, (struct restore_event){ .kind = RESTORE_BEGUN });
    self->tasks = tasks_new(options->reader, options->folder ? nullptr : options->writer);
    if (options->time.is_consistent && !options->is_dry && !can_change_all(self, found))
        refuse(self, RESTORE_WOULD_BE_MIXED);
    else if (!options->only_checks)
        carry_out(self, found);
    tasks_free(&self->tasks);
}

void
restore_run(const struct restore_options *options, struct restore_result *result)
{
    struct restore self = { options, result, options->folder ? &folder_target : &primary_target,
        .rollback = { options->reader, options->writer, options->time, clock_wall_ns(),
            options->overwrites, .is_dry = options->is_dry },
        .folder.top_fd = -1 };

    if (!options->folder || restore_folder_open(&self))
        run(&self);
    if (options->folder)
        restore_folder_close(&self);
    text_set_clear(&self.logged);
    bytes_free(&self.later_directories);
}

void
restore_result_fini(struct restore_result *self)
{
    for (size_t i = 0; i < self->hints.count; i++) {
        free(self->hints.at[i].path);
        free(self->hints.at[i].example);
    }
}
