/* remove - `knarr folder remove` takes a folder out of ov.conf, and leaves its copy where it is. */

#include "base/cleanup.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "base/names/uri.h"
#include "cli/commands/commands.h"
#include "cli/commands/folder/folder.h"
#include "cli/line/arguments.h"
#include "cli/output/text.h"
#include "cli/setup/revision.h"
#include "client/backups/health.h"
#include "client/tree/local.h"

#include <string.h>

/* The removal would end the problem of a large loss, and so let the versions expire. */
static enum exit_code
check_loss(struct knarr *knarr, const struct conf_folder *folder)
{
    return watch_has_loss(knarr, folder)
        ? call_failed(
              "%s has lost many files, whose versions would expire. To list them first: " CMD
              "knarr folder accept %s" CMD_END,
              folder->path, shell_word(folder->path).text)
        : EXIT_DONE;
}

/* Return the URI that the word names. For a local path, that is the one which `folder add` would choose. */
static char *
guess_uri(const char *word)
{
    AUTO_FREE char *directory = *word && strchr("/~.", *word) ? places_absolute(word) : nullptr;
    AUTO_FREE char *name =
        directory ? uri_escape(view_of(local_name(directory)), ESCAPE_TO_WRITE) : nullptr;

    return arguments_uri(name ? name : word);
}

static bool
is_unwatched(const struct health *health, const char *uri)
{
    for (size_t i = 0; i < health->count; i++)
        if (health_code_find(view_of(health->items[i].code)) == HEALTH_FOLDER_UNWATCHED &&
            strcmp(health->items[i].subject, uri) == 0)
            return true;
    return false;
}

/* After a recovery without the old settings, only the server knows that a copy had a folder. */
static enum exit_code
remove_unwatched(struct knarr *knarr, const char *word)
{
    [[gnu::cleanup(health_fini)]] struct health health = {};
    [[gnu::cleanup(folders_fini)]] struct folders found = {};
    AUTO_FREE char *uri = guess_uri(word);
    struct knarr_result result;

    if (knarr) {
        health_fetch(knarr, 0, &health, &result);
        if (call_end(&result) != EXIT_DONE)
            return EXIT_FAILED;
    }
    if (!is_unwatched(&health, uri))
        return call_failed("%s is not a watched folder; see " CMD "knarr folder list" CMD_END,
            word);
    if (folders_ask(knarr, uri, FOLDER_FORGET, &found, &result) == KNARR_DONE)
        text_line(stdout, "Removed the folder. Its copy stays at %s.", uri);
    return call_end(&result);
}

enum exit_code
run_folder_remove(struct call *call)
{
    const char *word = call->arguments[0];
    struct revision revision;
    struct conf *old = revision_begin(&revision) ? conf_hold(revision.conf) : NULL;
    const struct conf_folder *folder = NULL;
    char key[sizeof KEY_FOLDERS + 24];

    for (size_t i = 0; old && i < old->folder_count && !folder; i++)
        if (watch_is_named(word, old->folders[i].path, old->folders[i].uri))
            folder = &old->folders[i];
    if (old && !folder)
        revision.code = remove_unwatched(revision.server.knarr, word);
    if (folder && revision.server.knarr)
        revision.code = check_loss(revision.server.knarr, folder);
    if (folder && revision.code == EXIT_DONE) {
        snprintf(key, sizeof key, KEY_FOLDERS "[%td]", folder - old->folders);
        revision_edit(&revision, key, NULL);
    }
    if (folder && revision_apply(&revision)) {
        text_line(stdout, "Removed the folder %s. Its copy stays at %s.", folder->path,
            folder->uri);
        if (conf_takes_placeholders(old, folder))
            text_advice(stdout,
                "The folder had no second copy, so only the backups have its large files now. If "
                "one has not reached a backup yet, only the folder itself has it. To download the "
                "files into a new directory: " CMD "knarr get -r %s DIRECTORY" CMD_END,
                shell_word(folder->uri).text);
        if (folder->is_external && unit_is_available(old))
            revision.code = unit_disable(folder->path);
    }
    conf_free(&old);
    return revision_end(&revision);
}
