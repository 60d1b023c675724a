#include "base/health/loss.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/moment.h"
#include "base/names/shell.h"

#include <stdlib.h>
#include <string.h>

/* Return the sentence for the undo of an earlier removal, on the heap; it may be empty. */
static char *
second_undo(const struct folder_facts *folder)
{
    char time[MOMENT_BYTES];

    if (folder->earlier_loss_ns == 0)
        return memory_print("%s", "");
    return memory_print(". Then, if you also want the files that were removed earlier: " CMD
                        "knarr restore %s --at %s" CMD_END,
        shell_word(folder->directory).text,
        shell_word(moment_print(folder->earlier_loss_ns, time)).text);
}

/*
 * Return the step that must come before the undo, on the heap; it may be empty. In a folder that has
 * vanished since, the undo alone would put old versions in the place of the later work.
 */
static char *
step_before_undo(const struct folder_facts *folder)
{
    if (!folder->has_vanished_since)
        return memory_print("%s", "");
    return memory_print("first mount the folder's disk, or bring back the files that it has lost "
                        "since: " CMD "knarr restore %s" CMD_END ". Then, ",
        shell_word(folder->directory).text);
}

/* Two machines may have the same path. Their copies then have names of their own, which we use. */
static const char *
name_to_accept(const struct folder_facts *folder)
{
    return strcmp(strrchr(folder->directory, '/'), strrchr(folder->uri, '/')) == 0
        ? folder->directory
        : folder->uri;
}

/* We print no undo of the whole folder, because it may take back weeks of work. */
static char *
remedy_in_doubt(const struct folder_facts *folder)
{
    char time[MOMENT_BYTES], *first = step_before_undo(folder), *second = second_undo(folder),
                             *remedy;

    moment_print(folder->before_loss_ns, time);
    remedy = memory_print(
        "%slook at the files that were overwritten all at once, some time before the loss that you "
        "have undone: " CMD "knarr versions -r %s --since %s" CMD_END
        ". If that was not your work, restore them by their own paths, with --at %s --overwrite. "
        "For the whole folder, that would also take back your later work%s. If all is as you want "
        "it, give up the lost files: " CMD "knarr folder accept %s" CMD_END,
        first, shell_word(folder->directory).text, time, time, second,
        shell_word(name_to_accept(folder)).text);
    free(first);
    free(second);
    return remedy;
}

/* We see an undo only in the folder's copy, so one may have happened while the watcher is failing. */
static char *
remedy_with_undo(const struct folder_facts *folder)
{
    const bool is_failing = *folder->trouble && folder->code == HEALTH_FOLDER_FAILING;
    const char *end = is_failing
        ? "The problem clears a few minutes after the watcher can send the restored files. If the "
          "primary's disk is full, enlarge it, or make room for them by removing files that are "
          "not knarr's"
        : "The problem then clears by itself";
    const bool has_two = folder->earlier_loss_ns > 0;
    char time[MOMENT_BYTES], *first = step_before_undo(folder), *second = second_undo(folder),
                             *remedy;

    remedy = memory_print("%sto undo the %sloss%s%s: " CMD "knarr restore %s --at %s%s" CMD_END
                          "%s. %s. If %s intended, give up these files: " CMD
                          "knarr folder accept %s" CMD_END,
        first, has_two ? "latest " : "", folder->is_external ? ", on the folder's machine" : "",
        is_failing ? ", unless you have already done so" : "", shell_word(folder->directory).text,
        shell_word(moment_print(folder->before_loss_ns, time)).text,
        folder->has_overwrites ? " --overwrite" : "", second, end,
        has_two ? "both losses are" : "the loss is", shell_word(name_to_accept(folder)).text);
    free(first);
    free(second);
    return remedy;
}

char *
loss_remedy(const struct folder_facts *folder)
{
    return folder->may_be_work ? remedy_in_doubt(folder) : remedy_with_undo(folder);
}
