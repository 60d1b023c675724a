#include "base/health/loss.h"

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/health/remedy.h"
#include "base/names/moment.h"
#include "base/names/shell.h"

#include <inttypes.h>
#include <stdio.h>

constexpr size_t NAMED_PLACES = 3;
constexpr size_t SINGLE_STEPS_MAX = 10; /* more steps share their commands */
constexpr size_t COMMANDS_BYTES = 16384;

/* ---- the plan -------------------------------------------------------------------------------- */

static void
cut_steps(struct loss_plan *self, size_t count)
{
    while (self->count > count)
        free(self->steps[--self->count].path);
}

void
loss_plan_fini(struct loss_plan *self)
{
    cut_steps(self, 0);
    *self = (struct loss_plan){};
}

void
loss_plan_put(struct loss_plan *self, size_t index, struct loss_step step)
{
    cut_steps(self, index);
    if (index < LOSS_STEPS_MAX)
        self->steps[self->count++] = step;
    else
        free(step.path);
}

/* Let the place rise in the list with its new count. It may push the last one out. */
static void
rank(struct loss_plan *self, struct loss_place place)
{
    size_t at = 0;

    while (at < LOSS_PLACES_MAX - 1 && strcmp(self->places[at].name, place.name) != 0)
        at++;
    if (strcmp(self->places[at].name, place.name) == 0)
        place.files = self->places[at].files + 1;
    else if (place.files <= self->places[at].files)
        return;
    for (; at > 0 && self->places[at - 1].files < place.files; at--)
        self->places[at] = self->places[at - 1];
    self->places[at] = place;
}

void
loss_plan_count(struct loss_plan *self, const char *below)
{
    const struct view name =
        strchr(below, '/') ? (struct view){ below, strcspn(below, "/") } : view_of(".");

    if (!view_is(name, self->counted.name)) {
        snprintf(self->counted.name, sizeof self->counted.name, "%.*s", VIEW(name));
        self->counted.files = 0;
    }
    self->counted.files++;
    self->awaited++;
    rank(self, self->counted);
}

void
loss_plan_of_times(struct loss_plan *self, uint64_t at_ns, bool overwrites, uint64_t earlier_ns)
{
    loss_plan_fini(self);
    loss_plan_put(self, 0,
        (struct loss_step){ .path = view_dup(view_of("")),
            .at_ns = at_ns,
            .overwrites = overwrites,
            .is_undo = true });
    if (earlier_ns > 0)
        loss_plan_put(self, 1,
            (struct loss_step){ .path = view_dup(view_of("")),
                .at_ns = earlier_ns,
                .is_undo = true });
}

/* ---- words ----------------------------------------------------------------------------------- */

static void
take_text(struct bytes *text, char *more)
{
    bytes_add_text(text, more);
    free(more);
}

static size_t
count_places(const struct loss_plan *self)
{
    size_t count = 0;

    while (count < LOSS_PLACES_MAX && self->places[count].files > 0)
        count++;
    return count;
}

char *
loss_list_places(const struct loss_plan *self)
{
    struct bytes text = {};

    for (size_t i = 0; i < count_places(self); i++)
        take_text(&text, memory_print("%s\n", self->places[i].name));
    return bytes_text(&text);
}

char *
loss_describe_places(const struct loss_plan *self)
{
    const size_t count = count_places(self);
    struct bytes text = {};

    for (size_t i = 0; i < count && i < NAMED_PLACES; i++) {
        const char *name = self->places[i].name;

        if (i > 0)
            bytes_add_text(&text, i + 1 < count ? ", " : " and ");
        take_text(&text,
            strcmp(name, ".") == 0 ? memory_print("its top directory")
                                   : memory_print("'%s'", name));
    }
    if (count == 0 || count > NAMED_PLACES)
        bytes_add_text(&text, count == 0 ? "the folder" : " and elsewhere");
    return bytes_text(&text);
}

static bool
shares_command(const struct loss_plan *plan, size_t index)
{
    const struct loss_step *step = &plan->steps[index];

    return plan->count > SINGLE_STEPS_MAX && index + 1 < plan->count && !step->is_undo &&
        !step[1].is_undo && step[1].at_ns == step->at_ns && step[1].overwrites == step->overwrites;
}

/* Return true if an undo of the whole folder also brings back all that the folder lacks. */
static bool
needs_only_undo(const struct folder_facts *folder)
{
    return folder->lacks_files && !folder->has_later_work && folder->loss->steps[0].is_undo;
}

/* Add the command that begins with this step. Returns the index of the next step. */
static size_t
add_command(struct bytes *text, const struct folder_facts *folder, size_t index)
{
    const struct loss_step *step = &folder->loss->steps[index];
    [[gnu::cleanup(bytes_free)]] struct bytes paths = {};
    char time[MOMENT_BYTES];

    for (bool goes_on = true; goes_on; index++) {
        const char *below =
            index == 0 && needs_only_undo(folder) ? "" : folder->loss->steps[index].path;
        AUTO_FREE char *path =
            memory_print("%s%s", *below && !folder->directory[1] ? "" : folder->directory, below);

        take_text(&paths, memory_print("%s ", shell_word(path).text));
        goes_on = shares_command(folder->loss, index) && paths.length < COMMANDS_BYTES;
    }
    take_text(text,
        memory_print(CMD "knarr restore %s--at %s%s" CMD_END, bytes_text(&paths),
            shell_word(moment_print(step->at_ns, time)).text,
            step->overwrites ? " --overwrite" : ""));
    return index;
}

/* Two machines may have the same path. Their copies then have names of their own, which we use. */
static const char *
name_to_accept(const struct folder_facts *folder)
{
    return strcmp(strrchr(folder->directory, '/'), strrchr(folder->uri, '/')) == 0
        ? folder->directory
        : folder->uri;
}

/* We see an undo only in the folder's copy, so one may have happened while the watcher is failing. */
static bool
is_failing(const struct folder_facts *folder)
{
    return *folder->trouble && folder->code == HEALTH_FOLDER_FAILING;
}

/* In a folder that has vanished since, the undo alone would put old versions in the place of later work. */
static void
add_opening(struct bytes *text, const struct folder_facts *folder)
{
    const struct loss_plan *plan = folder->loss;

    if (folder->lacks_files && !needs_only_undo(folder))
        take_text(text,
            memory_print("first mount the folder's disk, or bring back the files that it has lost "
                         "since: " CMD "knarr restore %s" CMD_END ". Then, ",
                shell_word(folder->directory).text));
    else if (folder->lacks_files)
        bytes_add_text(text, "mount the folder's disk if it is missing. Then, ");
    if (plan->steps[0].is_undo)
        bytes_add_text(text, plan->count > 1 ? "to undo the latest loss" : "to undo the loss");
    else if (plan->awaited == 1)
        bytes_add_text(text, "1 file is not back yet. To restore it");
    else
        take_text(text,
            memory_print("%" PRIu64 " files are not back yet. To restore them", plan->awaited));
    bytes_add_text(text, folder->is_external ? ", on the folder's machine" : "");
    bytes_add_text(text, is_failing(folder) ? ", unless you have already done so: " : ": ");
}

static const char *
outlook(const struct folder_facts *folder)
{
    if (is_failing(folder))
        return "The problem clears a few minutes after the watcher can send the restored files. If "
               "the primary's disk is full, enlarge it, or make room for them by removing files "
               "that are not knarr's";
    if (folder->loss->awaited == 0)
        return "knarr can check the result only once a backup has listed the lost files";
    return "The status then lists what is left, and the problem clears when all files are back";
}

char *
loss_remedy(const struct folder_facts *folder)
{
    const struct loss_plan *plan = folder->loss;
    struct bytes text = {};

    add_opening(&text, folder);
    for (size_t i = 0; i < plan->count && text.length < COMMANDS_BYTES;) {
        if (i > 0 && (plan->steps[i].is_undo || plan->steps[i - 1].is_undo))
            bytes_add_text(&text, ". Then, if you also want the files that were lost earlier: ");
        else if (i > 0)
            bytes_add_text(&text, ", and ");
        i = add_command(&text, folder, i);
    }
    take_text(&text,
        memory_print(". %s. If %s, or if the restore finds them on no backup, give up these "
                     "files: " CMD "knarr folder accept %s" CMD_END,
            outlook(folder),
            plan->steps[0].is_undo ? "the loss is intended" : "you have changed them yourself",
            shell_word(name_to_accept(folder)).text));
    return bytes_text(&text);
}
