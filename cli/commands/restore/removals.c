/*
 * removals - lists when the files of a directory were deleted, each time with the command that
 * brings them back.
 *
 * A *run* is a series of removals without a long pause, whose files all existed just before the first
 * one. So one --at gets them all. The files whose removal no backup has heard of yet are one run, too.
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
    struct bytes all;              /* of struct removal */
    char path[PATH_BYTES_MAX + 1]; /* whose changes are arriving, the newest first */
    uint64_t removed_ns;           /* of that path; 0: its last version has passed */
};

struct run {
    const struct removal *first;
    size_t count;
    uint64_t at_ns;
};

static bool
note_change(void *context, const struct earlier_entry *found)
{
    struct removals *self = context;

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
    if (!found->entry.is_directory && *found->entry.uri &&
        !restore_skips(self->restore, found->path) && restore_lacks(self->restore, found->path)) {
        const struct removal removal = { view_dup(view_of(found->path)), found->since_ns,
            self->removed_ns };

        bytes_add(&self->all, (struct view){ (const char *) &removal, sizeof removal });
    }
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
print_run(struct restore *self, struct run run)
{
    char *common = common_path(run), exact[MOMENT_BYTES], uri[URI_BYTES_MAX + 1];
    char *arguments = restore_arguments(self, common, moment_print(run.at_ns, exact));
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
        print_run(self, latest[(count - i) % RUNS_MAX]);
    if (count > RUNS_MAX && !options.json)
        text_advice(stdout, "For the earlier ones, see " CMD "knarr ls --deleted -rl" CMD_END);
}

bool
restore_list_removals(struct restore *restore)
{
    struct removals self = { .restore = restore };
    struct earlier_listing listing = { { clock_wall_ns(), .backup = options.from }, restore->top,
        SCOPE_TREE, note_change, .context = &self, .rows = ROWS_ALL };
    struct knarr_result result;
    struct removal *all;
    size_t count;

    past_list(restore->reader.knarr, &listing, &result);
    restore_check(restore, &result);
    all = (void *) self.all.at;
    count = self.all.length / sizeof *all;
    if (options.json)
        json_open(&restore->json, "removals", '[');
    if (count > 0) {
        qsort(all, count, sizeof *all, oldest_first);
        print_runs(restore, all, all + count);
    }
    if (options.json)
        json_close(&restore->json, ']');
    for (size_t i = 0; i < count; i++)
        free(all[i].path);
    bytes_free(&self.all);
    return count > 0;
}
