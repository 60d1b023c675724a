/*
 * start - gives a restored folder its watcher back, after a recovery.
 *
 *     the folder                                     its watcher
 *     --------------------------------------------   ----------------------------------------
 *     is not external                                is the server's, and runs already
 *     is external only because the kit was suspect   is the server's, once that setting is gone
 *     is external, with the package and as root      gets a unit of systemd
 *     is any other external one                      is the user's to start
 *
 * A watcher reads whatever its settings name, and an intruder may have written those
 * (cli/commands/recover/suspect.c). So we start none unless the user has typed the folder's path, and
 * this machine's ov.conf has that folder.
 */

#include "cli/commands/folder/folder.h"

#include "base/cleanup.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "cli/commands/recover/bare.h"
#include "cli/line/options.h"
#include "cli/line/watched_path.h"
#include "cli/output/text.h"
#include "cli/setup/revision.h"
#include "conf/service.h"

#include <sys/stat.h>
#include <unistd.h>

enum way { BY_USER, BY_UNIT, BY_SERVER };

static FILE *
remarks(void)
{
    return options.json ? stderr : stdout;
}

/* `configured` is NULL if the server is another machine's. */
static enum way
way_of(const struct conf *conf, const struct conf_folder *configured)
{
    if (!configured)
        return BY_USER;
    if (bare_had_own_watcher(conf, configured))
        return BY_SERVER;
    return service_is_packaged(conf->file) ? BY_UNIT : BY_USER;
}

static void
print_command(enum way way, const char *directory, size_t index)
{
    if (way == BY_SERVER)
        text_advice(remarks(),
            "To start the watcher of %s: " CMD
            "knarr config unset 'knarr.folders[%zu].external'" CMD_END,
            directory, index);
    else
        text_advice(remarks(), "To start the watcher of %s: " CMD "knarr folder %s %s" CMD_END,
            directory, way == BY_UNIT ? "add" : "watch", shell_word(directory).text);
}

static bool
hand_to_server(const char *directory)
{
    struct revision revision;
    const struct conf_folder *folder =
        revision_begin(&revision) ? watch_find_configured(revision.conf, directory) : nullptr;

    if (folder) {
        AUTO_FREE char *key =
            memory_print(KEY_KNARR ".folders[%td].external", folder - revision.conf->folders);

        revision_edit(&revision, key, nullptr);
        revision_apply(&revision);
    }
    return revision_end(&revision) == EXIT_DONE;
}

static bool
enable_unit(const char *directory)
{
    struct stat top;

    return watch_stat_top(directory, &top) && unit_enable(directory, top.st_uid) == EXIT_DONE;
}

static bool
may_start(const struct conf *conf, const struct folder *folder, enum way way)
{
    if (!watched_path_was_typed(folder) || folder->state.not_machine == folder_this_machine())
        return false;
    return way == BY_UNIT ? unit_is_available(conf)
                          : way == BY_SERVER && access(conf->file, W_OK) == 0;
}

/* Give the watcher a moment, so that the next command sees its result. The status has any trouble. */
static void
await_comparison(struct knarr *knarr, const char *uri)
{
    constexpr uint64_t WAIT_MS = 10'000;
    struct report ignored;

    watch_await_watcher(knarr, uri);
    call_capture_errors(&ignored);
    watch_flush(knarr, uri, WAIT_MS);
    call_capture_errors(nullptr);
}

/*
 * A watcher that has reported since the recovery may only be asleep. A unit proves nothing, because a
 * restore of /etc brings its files back without starting it.
 */
static bool
lacks_watcher(const struct folder *folder)
{
    return folder->state.is_external && folder->state.machine == 0;
}

bool
folder_start_watcher(struct call *call, const struct folder *folder)
{
    if (!lacks_watcher(folder))
        return true;

    [[gnu::cleanup(conf_free)]] struct conf *conf = call_conf(false);
    const struct conf_folder *configured = watch_find_configured(conf, folder->directory);
    const enum way way = way_of(conf, configured);

    if (!may_start(conf, folder, way)) {
        print_command(way, folder->directory,
            configured ? (size_t) (configured - conf->folders) : 0);
        return true;
    }
    if (!(way == BY_UNIT ? enable_unit(folder->directory) : hand_to_server(folder->directory)))
        return false;
    await_comparison(call->knarr, folder->uri);
    text_line(remarks(), "%s is watched again", folder->directory);
    return true;
}
