/*
 * folders - the end of every recovery: how each watched folder gets its files and its watcher back.
 *
 * A recovery fills only the primary. It cannot write into a folder, which may belong to another user
 * or lie on another machine. Until the operator has restored or accepted what a folder lacks, its
 * watcher holds the copy, and the status fails (client/mirror/watch/protection.c).
 */
#include "cli/commands/recover/recover_internal.h"

#include "base/health/remedy.h"
#include "base/names/moment.h"
#include "base/names/path.h"
#include "base/names/shell.h"
#include "conf/service.h"

#include <errno.h>

/* Return true unless this machine starts the folder's watcher by itself. */
static bool
lacks_watcher(const struct conf_folder *folder)
{
    char unit[UNIT_NAME_BYTES];

    return folder->is_external && !*service_find_folder_unit(folder->path, unit);
}

/* `restore` makes only the folder itself, because a missing parent may be a disk or a home. */
static void
advise_parent(const struct recovery *self, const struct conf_folder *folder)
{
    char *parent = view_dup(path_parent(view_of(folder->path)));

    if (!places_exists(parent) && errno == ENOENT)
        recovery_say(self, "    (first mount or create %s)", parent);
    free(parent);
}

static void
advise_watcher(const struct recovery *self, const struct conf *conf, size_t index)
{
    const struct conf_folder *folder = &conf->folders[index];

    if (suspect_had_own_watcher(self, folder))
        recovery_say(self, "    " CMD "knarr config unset 'knarr.folders[%zu].external'" CMD_END,
            index);
    else
        recovery_say(self, "    " CMD "knarr folder %s %s" CMD_END,
            service_is_packaged(conf->file) ? "add" : "watch", shell_word(folder->path).text);
}

/* Only the old settings say which directories of the primary are the copies of folders. */
static void
advise_unknown_folders(const struct recovery *self)
{
    recovery_say(self,
        "No folder is watched, because knarr cannot know your folders without the old settings. "
        "The status does not warn of that. If you had any, create each one if it is gone, add it "
        "again with its excludes, and bring back the files that it lacks:");
    recovery_say(self, "    " CMD "knarr folder add DIR" CMD_END);
    recovery_say(self, "    " CMD "knarr restore DIR" CMD_END);
    recovery_say(self,
        "If its copy has another name than DIR, give that name after DIR. To see the copies: " CMD
        "knarr ls viking://resources" CMD_END);
}

void
recovery_advise_folders(const struct recovery *self, const struct conf *conf)
{
    bool may_be_elsewhere = false;
    char time[MOMENT_BYTES];

    if (conf->folder_count == 0 && self->location && !self->kit.settings && !self->suspect_text)
        advise_unknown_folders(self);
    if (conf->folder_count == 0)
        return;
    if (self->suspect_text)
        recovery_say(self,
            "Check the watched folders and their excludes in %s, and remove any that you do not "
            "recognise.",
            conf->file);
    recovery_say(self, "Then bring back the files that the watched folders lack:");
    for (size_t i = 0; i < conf->folder_count; i++) {
        const struct conf_folder *folder = &conf->folders[i];

        advise_parent(self, folder);
        recovery_say(self, "    " CMD "knarr restore %s" CMD_END, shell_word(folder->path).text);
        if (lacks_watcher(folder))
            advise_watcher(self, conf, i);
        may_be_elsewhere |= lacks_watcher(folder) && !suspect_had_own_watcher(self, folder);
    }
    recovery_say(self,
        "If a folder lacks nothing, its restore only says that it has found no file.");
    if (may_be_elsewhere)
        recovery_say(self,
            "If a folder is on another machine, run only its restore, and do so there.");
    if (self->at)
        recovery_say(self,
            "To also set back the files that a folder still has, add --at %s --overwrite.",
            shell_word(moment_print(self->at_ns, time)).text);
}
