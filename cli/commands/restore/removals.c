/*
 * removals - lists when the files of a directory were deleted, each time with the command that
 * brings them back.
 *
 * A *run* is a series of removals without a long pause, whose files all existed just before the first
 * one. So one --at gets them all. The files whose removal no backup has heard of yet are one run, too.
 *
 * After a restore without --at, we list all files that are still gone. With --at in a watched folder, we
 * list the work that the undo has missed, because it lies between that time and the accident. The
 * alarm's time can be too early: it cannot tell the user's last steps from an attacker's first ones.
 *
 * If --at has changed nothing, we print the last run before that time, and then count overwrites, too.
 */
#include "cli/commands/restore/restore.h"

#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/moment.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/output/text.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define UNHEARD UINT64_MAX /* instead of the time of a removal */

enum { RUNS_MAX = 10 };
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

/* Add a version that has ended at `removed_ns`. */
static void
add_if_file(struct removals *self, const struct earlier_entry *found)
{
    if (!found->entry.is_directory && *found->entry.uri &&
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
print_run(struct restore *self, struct run run, bool overwrites)
{
    char *common = common_path(run), exact[MOMENT_BYTES], uri[URI_BYTES_MAX + 1];
    char *arguments = restore_arguments(self, common, moment_print(run.at_ns, exact), overwrites);
    char time[TEXT_FIELD_BYTES], count[TEXT_FIELD_BYTES];

    if (options.json) {
        json_open(&self->json, NULL, '{');
        json_text(&self->json, "uri", path_to_uri_or_path(common, uri));
        json_text(&self->json, "at", exact);
        json_number(&self->json, "files", run.count);
        json_close(&self->json, '}');
    } else {
        text_line(stdout, "%s file%s deleted %s %s, %s %s", text_count(run.count, count),
            run.count == 1 ? "" : "s", run.first->removed_ns == UNHEARD ? "after" : "at",
            text_time(run.at_ns, time), run.count == 1 ? "namely" : "such as",
            run.first->path + strlen(self->top) + 1);
        text_advice(stdout, "    " CMD "knarr restore %s" CMD_END, arguments);
    }
    free(arguments);
    free(common);
}

/* Print the latest runs, the newest first. */
static void
print_runs(struct restore *self, const struct removal *at, const struct removal *end)
{
    struct run latest[RUNS_MAX];
    size_t count = 0;

    for (; at < end; at += latest[count++ % RUNS_MAX].count)
        latest[count % RUNS_MAX] = run_from(at, end);
    for (size_t i = 1; i <= MIN(count, (size_t) RUNS_MAX); i++)
        print_run(self, latest[(count - i) % RUNS_MAX], false);
    if (count > RUNS_MAX && !options.json)
        text_advice(stdout, "For the earlier ones, see " CMD "knarr ls --deleted -rl" CMD_END);
}

/* ---- the lists ------------------------------------------------------------------------------- */

/* Let the visitor gather removals, and sort them by their time. */
static void
removals_gather(struct removals *self, enum history_scope scope,
    bool (*visit)(void *removals, const struct earlier_entry *))
{
    struct earlier_listing listing = { { clock_wall_ns(), .backup = options.from },
        self->restore->top, scope, visit, .context = self, .rows = ROWS_ALL };
    struct knarr_result result;

    past_list(self->restore->reader.knarr, &listing, &result);
    restore_check(self->restore, &result);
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

        if (!restore_lacks(self, removal.path))
            continue;
        at[i] = at[lacking];
        at[lacking++] = removal;
    }
    return lacking;
}

struct removals_left
restore_list_removals(struct restore *self)
{
    const uint64_t at_ns = self->rollback.time.at_ns;
    struct removals removals = removals_find(self, UINT64_MAX);
    struct removals_left left = { .files = gather_lacking(self, removals.at, removals.count) };

    for (const struct removal *one = removals.at; one < removals.at + left.files; one++)
        left.just_before += one->removed_ns <= at_ns && at_ns - one->removed_ns <= longest_pause_ns;
    print_runs(self, removals.at, removals.at + left.files);
    removals_fini(&removals);
    return left;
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
void
restore_list_later_work(struct restore *self)
{
    struct removals removals = removals_find(self, self->rollback.began_ns);
    size_t lacking, offered;

    keep_later_work(&removals, self->rollback.time.at_ns);
    lacking = gather_lacking(self, removals.at, removals.count);
    offered =
        self->rollback.overwrites || removals.count - lacking > RUNS_MAX ? lacking : removals.count;
    if (offered > 0 && !options.json)
        puts("Some files were written after that time, and then deleted with the others. To get "
             "them as they were last:");
    print_runs(self, removals.at, removals.at + lacking);
    for (const struct removal *one = removals.at + lacking; one < removals.at + offered; one++)
        print_run(self, (struct run){ one, .count = 1, .at_ns = one->removed_ns - 1 }, true);
    if (offered < removals.count && !options.json)
        text_advice(stdout,
            "Some of the restored files were overwritten before they were deleted. If that was "
            "your own work, see " CMD "knarr versions FILE" CMD_END);
    removals_fini(&removals);
}

/* ---- the version before ---------------------------------------------------------------------- */

/* Return when the primary's version of the named file began, if that was up to the time; or 0. */
static uint64_t
find_present_version(const struct removals *self)
{
    const struct call *writer = self->restore->writer;
    struct knarr_entry present = { .since_ns = 0 };
    struct knarr_result result;

    knarr_describe(writer->knarr, writer->arguments[0], call_copy_entry, &present, &result);
    knarr_result_clear(&result);
    return present.since_ns <= self->until_ns ? present.since_ns : 0;
}

/* Gather all versions that had ended. A backup that lags does not know that its newest one has. */
static bool
note_ended_version(void *context, const struct earlier_entry *found)
{
    struct removals *self = context;

    if (strcmp(self->path, found->path) != 0) {
        const bool is_named = strcmp(found->path, self->restore->top) == 0;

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
offer_run(struct restore *self, struct run run)
{
    char *common = common_path(run), *name = restore_name(self, run.first->path), *arguments;
    char exact[MOMENT_BYTES], time[TEXT_FIELD_BYTES], count[TEXT_FIELD_BYTES];
    bool overwrites = false;

    for (size_t i = 0; i < run.count && !overwrites; i++)
        overwrites = !restore_lacks(self, run.first[i].path);
    arguments = restore_arguments(self, common, moment_print(run.at_ns, exact), overwrites);
    text_time(run.first->removed_ns, time);
    if (run.count == 1)
        text_line(stdout, "That time changes nothing. For the version of %s before %s:", name,
            time);
    else
        text_line(stdout,
            "That time changes nothing. For the versions of %s files before %s, such as %s:",
            text_count(run.count, count), time, name);
    text_advice(stdout, "    " CMD "knarr restore %s" CMD_END, arguments);
    free(arguments);
    free(name);
    free(common);
}

void
restore_offer_version_before(struct restore *self)
{
    struct removals ended = { .restore = self, .until_ns = self->rollback.time.at_ns };

    if (self->directories == 0)
        removals_gather(&ended, SCOPE_PATH, note_ended_version);
    if (ended.count == 0 && !self->is_file)
        removals_gather(&ended, SCOPE_TREE, note_ended_version);
    if (ended.count > 0)
        offer_run(self, last_run(&ended));
    removals_fini(&ended);
}
