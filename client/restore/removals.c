/*
 * removals - finds the other restores that the user may want, from the times at which files went.
 *
 * A *run* is a series of removals without a long pause, whose files all existed just before the first
 * one. So one time gets them all. The files whose removal no backup has heard of yet are one run, too.
 *
 * After a restore without a time, we list all files that are still gone. With a time in a watched
 * folder, we list the work that the undo has missed, because it lies between that time and the accident.
 * The alarm's time can be too early: it cannot tell the user's last steps from an attacker's first ones.
 *
 * If the time has changed nothing, we give the last run before it, and then count overwrites, too.
 */
#include "client/restore/step.h"

#include "base/clock.h"
#include "base/names/path.h"

#include <sys/param.h>

#define UNHEARD UINT64_MAX /* instead of the time of a removal */

static const uint64_t longest_pause_ns = UINT64_C(60) * 1000000000;

struct removal {
    char *path;
    uint64_t written_ns, removed_ns;
};

struct removals {
    struct restore *restore;
    uint64_t until_ns;  /* later changes do not count */
    struct bytes all;   /* of struct removal */
    struct removal *at; /* the same, once it is complete */
    size_t count;
    char path[PATH_BYTES_MAX + 1]; /* whose changes are arriving, the newest first */
    uint64_t removed_ns;           /* of that path; 0: its last version has passed */
};

struct run {
    const struct removal *first;
    size_t count;
    uint64_t at_ns;
};

/* Add a version that has ended at `removed_ns`. The logs of a database come and go all the time. */
static void
add_if_file(struct removals *self, const struct earlier_entry *found)
{
    AUTO_FREE char *database = database_of_log(found->path);

    if (!found->entry.is_directory && *found->entry.uri && !database &&
        !restore_skips(self->restore, found->path)) {
        const struct removal removal = { view_dup(view_of(found->path)), found->since_ns,
            self->removed_ns };

        bytes_add(&self->all, (struct view){ (const char *) &removal, sizeof removal });
    }
}

static bool
note_change(void *context, const struct earlier_entry *found)
{
    struct removals *self = context;

    if (found->since_ns > self->until_ns)
        return true;
    if (strcmp(self->path, found->path) != 0) {
        strcpy(self->path, found->path);
        self->removed_ns = !found->exists || found->is_unsure ? UNHEARD : 0;
    }
    if (self->removed_ns == 0)
        return true;
    if (!found->exists) {
        self->removed_ns = found->since_ns;
        return true;
    }
    add_if_file(self, found);
    self->removed_ns = 0;
    return true;
}

static int
oldest_first(const void *a, const void *b)
{
    const struct removal *one = a, *other = b;

    if (one->removed_ns == other->removed_ns)
        return strcmp(one->path, other->path);
    return one->removed_ns < other->removed_ns ? -1 : 1;
}

/* Return the run that begins with this removal. */
static struct run
run_from(const struct removal *first, const struct removal *end)
{
    const bool is_unheard = first->removed_ns == UNHEARD;
    struct run run = { first, 1, is_unheard ? first->written_ns : first->removed_ns - 1 };

    for (const struct removal *next = first + 1; next < end; next++, run.count++) {
        if (next->removed_ns - next[-1].removed_ns > longest_pause_ns ||
            (next->written_ns > run.at_ns && !is_unheard))
            break;
        run.at_ns = MAX(run.at_ns, next->written_ns);
    }
    return run;
}

/* Return the run's only file, or the deepest directory with all its files. The caller frees it. */
static char *
common_path(struct run run)
{
    char *common = view_dup(view_of(run.first->path));

    for (size_t i = 1; i < run.count; i++)
        while (!restore_is_within(run.first[i].path, common))
            common[path_parent(view_of(common)).length] = '\0';
    return common;
}

static void
add_hint(struct restore *self, struct run run, bool overwrites)
{
    struct restore_hints *hints = &self->result->hints;

    hints->at[hints->count++] =
        (struct restore_hint){ common_path(run), view_dup(view_of(run.first->path)), run.count,
            run.at_ns, run.first->removed_ns == UNHEARD ? 0 : run.first->removed_ns, overwrites };
}

/* Add the latest runs, the newest first. */
static void
add_runs(struct restore *self, const struct removal *at, const struct removal *end)
{
    struct run latest[RESTORE_RUNS_MAX];
    size_t count = 0;

    for (; at < end; at += latest[count++ % RESTORE_RUNS_MAX].count)
        latest[count % RESTORE_RUNS_MAX] = run_from(at, end);
    for (size_t i = 1; i <= MIN(count, (size_t) RESTORE_RUNS_MAX); i++)
        add_hint(self, latest[(count - i) % RESTORE_RUNS_MAX], false);
    self->result->hints.has_more = count > RESTORE_RUNS_MAX;
}

static bool
lacks(struct restore *self, const char *path)
{
    return !self->target->has(self, path);
}

/* ---- the lists ------------------------------------------------------------------------------- */

/* Let the visitor gather removals, and sort them by their time. */
static void
removals_gather(struct removals *self, enum history_scope scope,
    bool (*visit)(void *removals, const struct earlier_entry *))
{
    const struct restore_options *options = self->restore->options;
    struct earlier_listing listing = { { clock_wall_ns(), .backup = options->time.backup },
        options->path, scope, visit, .context = self, .rows = ROWS_ALL };

    restore_list_earlier(self->restore, &listing);
    self->at = (void *) self->all.at;
    self->count = self->all.length / sizeof *self->at;
    if (self->count > 0)
        qsort(self->at, self->count, sizeof *self->at, oldest_first);
}

/* Find the files that were gone at a time. */
static struct removals
removals_find(struct restore *restore, uint64_t until_ns)
{
    struct removals self = { .restore = restore, .until_ns = until_ns };

    removals_gather(&self, SCOPE_TREE, note_change);
    return self;
}

static void
removals_fini(struct removals *self)
{
    for (size_t i = 0; i < self->count; i++)
        free(self->at[i].path);
    bytes_free(&self->all);
}

/* Move the files that are still gone to the front, in their order, and return their number. */
static size_t
gather_lacking(struct restore *self, struct removal *at, size_t count)
{
    size_t lacking = 0;

    for (size_t i = 0; i < count; i++) {
        const struct removal removal = at[i];

        if (!lacks(self, removal.path))
            continue;
        at[i] = at[lacking];
        at[lacking++] = removal;
    }
    return lacking;
}

static void
find_removals(struct restore *self)
{
    const uint64_t at_ns = self->rollback.time.at_ns;
    struct restore_hints *hints = &self->result->hints;
    struct removals removals = removals_find(self, UINT64_MAX);
    const size_t lacking = gather_lacking(self, removals.at, removals.count);

    for (const struct removal *one = removals.at; one < removals.at + lacking; one++)
        hints->just_before +=
            one->removed_ns <= at_ns && at_ns - one->removed_ns <= longest_pause_ns;
    add_runs(self, removals.at, removals.at + lacking);
    removals_fini(&removals);
}

/* Return the number of removals from this one on that follow each other without a long pause. */
static size_t
series_from(const struct removal *first, const struct removal *end)
{
    const struct removal *next = first + 1;

    while (next < end && next->removed_ns - next[-1].removed_ns <= longest_pause_ns)
        next++;
    return (size_t) (next - first);
}

/* Keep the files that were written after the time, and deleted together with a file of that time. */
static void
keep_later_work(struct removals *self, uint64_t at_ns)
{
    size_t kept = 0;

    for (size_t i = 0, end; i < self->count;) {
        bool is_undone = false;

        end = i + series_from(self->at + i, self->at + self->count);
        for (const struct removal *one = self->at + i; one < self->at + end; one++)
            is_undone |= one->written_ns <= at_ns && at_ns < one->removed_ns;
        for (; i < end; i++)
            if (is_undone && self->at[i].written_ns > at_ns && self->at[i].removed_ns != UNHEARD)
                self->at[kept++] = self->at[i];
            else
                free(self->at[i].path);
    }
    self->count = kept;
}

/*
 * The later content of a file that is back may be the user's work, or that of ransomware which has
 * overwritten the file and then renamed it. So offer it only for a few files, and not after an attack.
 */
static void
find_later_work(struct restore *self)
{
    struct removals removals = removals_find(self, self->rollback.began_ns);
    size_t lacking, offered;

    keep_later_work(&removals, self->rollback.time.at_ns);
    lacking = gather_lacking(self, removals.at, removals.count);
    offered = self->rollback.overwrites || removals.count - lacking > RESTORE_RUNS_MAX
        ? lacking
        : removals.count;
    self->result->hints.kind = HINT_LATER_WORK;
    self->result->hints.has_overwritten = offered < removals.count;
    add_runs(self, removals.at, removals.at + lacking);
    for (const struct removal *one = removals.at + lacking; one < removals.at + offered; one++)
        add_hint(self, (struct run){ one, .count = 1, .at_ns = one->removed_ns - 1 }, true);
    removals_fini(&removals);
}

/* The file may have been the user's last work, or ransomware's, so we only say that it exists. */
static void
find_later_version(struct restore *self)
{
    struct removals last = { .restore = self, .until_ns = self->rollback.began_ns };

    removals_gather(&last, SCOPE_PATH, note_change);
    self->result->hints.has_overwritten =
        last.count > 0 && last.at->written_ns > self->rollback.time.at_ns;
    removals_fini(&last);
}

/* ---- the version before ---------------------------------------------------------------------- */

/* Return when the primary's version of the named file began, if that was up to the time; or 0. */
static uint64_t
find_present_version(const struct removals *self)
{
    struct described present = { .entry.since_ns = 0 };

    restore_describe(self->restore, self->restore->options->path, &present);
    return present.entry.since_ns <= self->until_ns ? present.entry.since_ns : 0;
}

/* Gather all versions that had ended. A backup that lags does not know that its newest one has. */
static bool
note_ended_version(void *context, const struct earlier_entry *found)
{
    struct removals *self = context;

    if (strcmp(self->path, found->path) != 0) {
        const bool is_named = strcmp(found->path, self->restore->options->path) == 0;

        strcpy(self->path, found->path);
        self->removed_ns = is_named && found->is_unsure ? find_present_version(self) : 0;
    }
    if (found->since_ns > self->until_ns)
        return true;
    if (found->exists && *found->backups && self->removed_ns > found->since_ns)
        add_if_file(self, found);
    self->removed_ns = found->since_ns;
    return true;
}

static struct run
last_run(const struct removals *self)
{
    const struct removal *last = self->at + self->count - 1, *first = last;
    uint64_t written_ns = last->written_ns;

    while (first > self->at && first->removed_ns - first[-1].removed_ns <= longest_pause_ns &&
        first[-1].removed_ns > written_ns) {
        first--;
        written_ns = MAX(written_ns, first->written_ns);
    }
    return (struct run){ first, (size_t) (last - first) + 1,
        first == last ? written_ns : first->removed_ns - 1 };
}

static void
find_version_before(struct restore *self)
{
    struct removals ended = { .restore = self, .until_ns = self->rollback.time.at_ns };
    bool overwrites = false;

    if (self->result->counts[RESTORE_DIRECTORY] == 0)
        removals_gather(&ended, SCOPE_PATH, note_ended_version);
    if (ended.count == 0 && !self->result->is_file)
        removals_gather(&ended, SCOPE_TREE, note_ended_version);
    if (ended.count > 0) {
        const struct run run = last_run(&ended);

        for (size_t i = 0; i < run.count && !overwrites; i++)
            overwrites = !lacks(self, run.first[i].path);
        self->result->hints.kind = HINT_VERSION_BEFORE;
        add_hint(self, run, overwrites);
    }
    removals_fini(&ended);
}

/* ---- which of them --------------------------------------------------------------------------- */

/* Return true if the tree was as at the time already, so that the mistake must be older. */
static bool
has_changed_nothing(const struct restore *self)
{
    const uint64_t *counts = self->result->counts;
    const struct folder *folder = self->options->folder;

    for (enum restore_event_kind kind = RESTORE_CREATED; kind <= RESTORE_OLDER; kind++)
        if (counts[kind] > 0 && kind != RESTORE_NEWER)
            return false;
    return counts[RESTORE_METADATA_DIFFERS] + counts[RESTORE_ERROR] + counts[RESTORE_RESUMED] ==
        0 &&
        !(folder && folder->state.lost > 0);
}

/*
 * We offer nothing that would repeat a dry run's lines, or bring an older version of a file that we
 * have left out because its backup is away.
 */
void
restore_find_hints(struct restore *self)
{
    const struct restore_options *options = self->options;
    const bool has_written = restore_count_written(self->result) > 0;

    if (!options->wants_hints || !options->has_versions || self->result->is_aborted ||
        self->result->counts[RESTORE_AWAITS_BACKUP] > 0)
        return;
    if (options->has_time && has_changed_nothing(self))
        find_version_before(self);
    else if (self->result->is_file && options->has_time && options->folder &&
        self->result->counts[RESTORE_CREATED] > 0)
        find_later_version(self);
    else if (self->result->is_file || options->deletes)
        return;
    else if (options->has_time && options->folder && has_written)
        find_later_work(self);
    else if (!options->has_time && !(options->is_dry && has_written))
        find_removals(self);
}
