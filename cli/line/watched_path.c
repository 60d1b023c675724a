#include "cli/line/watched_path.h"

#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "cli/line/arguments.h"
#include "cli/line/options.h"
#include "client/backups/earlier.h"
#include "conf/conf.h"
#include "conf/places.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Read once for all arguments. */
static struct {
    struct {
        char *directory, *uri;
        bool is_trusted;
        bool is_typed; /* the user has given a local path in it */
    } at[FOLDERS_MAX];
    size_t count;
    size_t found; /* the index of the folder of the last local path */
    bool is_read;
} folders;

static void
add_folder(const char *directory, const char *uri, bool is_trusted)
{
    if (folders.count == FOLDERS_MAX)
        return;
    folders.at[folders.count].directory = memory_print("%s", directory);
    folders.at[folders.count].is_trusted = is_trusted;
    folders.at[folders.count++].uri = memory_print("%s", uri);
}

/* Read the folders from ov.conf. False: with only --endpoint, we have none. */
static bool
read_folders(void)
{
    struct conf *conf = !folders.is_read && (options.config || !call_is_given(options.endpoint))
        ? call_conf(false)
        : NULL;
    struct stat file;
    const bool is_trusted =
        conf && stat(conf->file, &file) == 0 && (file.st_uid == 0 || file.st_uid == geteuid());

    for (size_t i = 0; conf && i < conf->folder_count; i++)
        add_folder(conf->folders[i].path, conf->folders[i].uri, is_trusted);
    folders.is_read |= conf != NULL;
    conf_free(&conf);
    return folders.is_read;
}

/* Ask the server for the folders. False: the failure is printed. */
static bool
ask_for_folders(struct knarr *knarr)
{
    struct folders told = { NULL, 0 };
    struct knarr_result result;

    folders_ask(knarr, NULL, FOLDER_LIST, &told, &result);
    for (size_t i = 0; i < told.count; i++)
        add_folder(told.at[i].directory, told.at[i].uri, false);
    folders_fini(&told);
    folders.is_read = true;
    return call_end(&result) == EXIT_DONE;
}

bool
watched_path_is_trusted(const struct folder *folder)
{
    read_folders();
    for (size_t i = 0; i < folders.count; i++)
        if ((folders.at[i].is_trusted || folders.at[i].is_typed) &&
            strcmp(folders.at[i].directory, folder->directory) == 0 &&
            strcmp(folders.at[i].uri, folder->uri) == 0)
            return true;
    return false;
}

bool
watched_path_was_typed(const struct folder *folder)
{
    for (size_t i = 0; i < folders.count; i++)
        if (folders.at[i].is_typed && strcmp(folders.at[i].directory, folder->directory) == 0 &&
            strcmp(folders.at[i].uri, folder->uri) == 0)
            return true;
    return false;
}

struct path_name
watched_path_name(const char *uri)
{
    char path[PATH_BYTES_MAX + 1], top[PATH_BYTES_MAX + 1];
    struct path_name name;

    snprintf(name.text, sizeof name.text, "%s", uri);
    call_path_or_empty(uri, path);
    for (size_t i = 0; i < folders.count && *path; i++) {
        call_path_or_empty(folders.at[i].uri, top);
        if (folders.at[i].is_typed &&
            (strcmp(path, top) == 0 || path_is_under(view_of(path), view_of(top))))
            snprintf(name.text, sizeof name.text, "%s%s", folders.at[i].directory,
                path + strlen(top));
    }
    return name;
}

/* ---- from a local path to a URI -------------------------------------------------------------- */

/* Resolve the links of a path, as far as it exists. Only the file systems of `near` are touched. */
static char *
without_links(const char *path, const char *near)
{
    struct resolved_path resolved;
    char *name;

    resolved_path_init(&resolved, path, near);
    name = memory_print("%s", resolved.name);
    resolved_path_fini(&resolved);
    return name;
}

static char *
uri_below(const char *path, const char *directory, const char *top)
{
    char *names, *uri;

    if (strcmp(path, directory) != 0 && !path_is_under(view_of(path), view_of(directory)))
        return NULL;
    names = uri_escape(view_of(path + strlen(directory)), ESCAPE_TO_WRITE);
    uri = memory_print("%s%s", top, names + (*names && top[strlen(top) - 1] == '/'));
    free(names);
    return uri;
}

/* `take_path` is absolute. The path of a folder has links if somebody has edited ov.conf. */
static char *
uri_in_folder(char *take_path)
{
    char *uri = NULL;

    for (size_t i = 0; i < folders.count && !uri; folders.found = i++)
        uri = uri_below(take_path, folders.at[i].directory, folders.at[i].uri);
    for (size_t i = 0; i < folders.count && !uri; folders.found = i++) {
        char *real = without_links(folders.at[i].directory, take_path);

        uri = uri_below(take_path, real, folders.at[i].uri);
        free(real);
    }
    free(take_path);
    return uri;
}

/* If the working directory was deleted, too, only the shell knows its name. */
static char *
absolute_path(const char *word)
{
    char *path = places_absolute(word), *joined;

    if (path || !getenv("PWD"))
        return path;
    joined = memory_print("%s/%s", getenv("PWD"), word);
    path = places_absolute(joined);
    free(joined);
    return path;
}

/* A link in a folder has versions of its own, so we follow the last part only as a second choice. */
static char *
find_copy(const char *word)
{
    char *path = folders.count > 0 ? absolute_path(word) : NULL, *parent, *real, *uri = NULL;

    if (!path)
        return NULL;
    parent = view_dup(path_parent(view_of(path)));
    real = without_links(parent, path);
    if (word[strlen(word) - 1] != '/')
        uri = uri_in_folder(memory_print("%s%s", real[1] ? real : "", strrchr(path, '/')));
    if (!uri)
        uri = uri_in_folder(without_links(path, path));
    if (!uri)
        uri = uri_in_folder(memory_print("%s", path));
    free(real);
    free(parent);
    free(path);
    return uri;
}

bool
watched_path_is_in_folder(struct knarr *knarr, const char *local_path)
{
    char *copy = read_folders() || ask_for_folders(knarr) ? find_copy(local_path) : NULL;
    const bool is_in_folder = copy;

    free(copy);
    return is_in_folder;
}

/* ---- a short path, or a local one? ----------------------------------------------------------- */

static bool
note_found(void *is_found, const struct earlier_entry *entry)
{
    *(bool *) is_found |= entry->exists;
    return true;
}

/* Return true if the primary or a backup has the URI, now or earlier. */
static bool
is_known(struct knarr *knarr, const char *uri)
{
    char path[PATH_BYTES_MAX + 1];
    struct knarr_result result;
    bool is_found = knarr_stat(knarr, uri, call_copy_entry, &(struct knarr_entry){ .size = 0 },
                        &result) == KNARR_DONE;
    struct earlier_listing listing = { { .at_ns = clock_wall_ns() }, path, SCOPE_PATH, note_found,
        .context = &is_found, .rows = ROWS_LAST };

    knarr_result_clear(&result);
    if (!is_found && call_path(uri, path, &(struct report){ CAUSE_NONE, "" }) == DONE)
        earlier_list(knarr, &listing, &result);
    knarr_result_clear(&result);
    return is_found;
}

/*
 * A link may have taken the place of a directory. For an earlier time, the user then means the paths that
 * the backups have under the typed name, and not the link's present target.
 * Test: a_link_that_came_later_does_not_lead_the_restore_elsewhere, in restore_folder_story.py.
 */
static char *
prefer_typed_name(struct call *call, const char *word, char *take_copy)
{
    const size_t found = folders.found;
    char path[PATH_BYTES_MAX + 1], *typed = uri_in_folder(absolute_path(word));
    struct knarr_result result = { .outcome = KNARR_DONE };
    bool is_found = false;
    struct earlier_listing listing = { { .at_ns = clock_wall_ns() }, path,
        word[strlen(word) - 1] == '/' ? SCOPE_CHILDREN : SCOPE_PATH, note_found,
        .context = &is_found, .rows = ROWS_LAST };

    call_path_or_empty(typed, path);
    if (*path && strcmp(typed, take_copy) != 0 && call_has_server() && call_connect(call))
        earlier_list(call->knarr, &listing, &result);
    knarr_result_clear(&result);
    if (!is_found)
        folders.found = found;
    free(is_found ? take_copy : typed);
    return is_found ? typed : take_copy;
}

/* Return true if a plain relative word means the copy. Say so if it could mean either. */
static bool
means_copy(struct call *call, const char *word, const char *short_uri, const char *copy)
{
    if (strcmp(short_uri, copy) == 0)
        return true;
    if (!call_has_server() || !call_connect(call))
        return false;
    if (!places_exists(word) && !is_known(call->knarr, copy))
        return false;
    if (!is_known(call->knarr, short_uri))
        return true;
    call_notice("%s means %s. For the file in the watched folder, write ./%s", word, short_uri,
        word);
    return false;
}

static bool
has_first_part(const char *word, const char *part)
{
    return view_is((struct view){ word, strcspn(word, "/") }, part);
}

/* Return true for a word such as /home/ann or ../a, which cannot be a URI. */
static bool
is_only_local(const char *word)
{
    char path[PATH_BYTES_MAX + 1], *top;
    bool has_scope;

    if (*word != '/')
        return has_first_part(word, "..");
    top = memory_copy(word, 1 + strcspn(word + 1, "/"));
    has_scope = call_path(top, path, &(struct report){ CAUSE_NONE, "" }) == DONE;
    free(top);
    return !has_scope;
}

static bool
is_plain(const char *word)
{
    return *word != '/' && !has_first_part(word, ".") && !has_first_part(word, "..");
}

/* Return true if the word is a short path or a URI, even in a watched folder. */
static bool
is_never_local(const char *word, enum path_use use)
{
    if (use == PATH_IS_READ || is_only_local(word))
        return false;
    return use == PATH_IS_CREATED || !has_first_part(word, ".");
}

/* Tell a user who may have meant the watched folder where a write goes instead. */
static void
note_short_path(const char *word, const char *short_uri, enum path_use use)
{
    const bool looks_local =
        use == PATH_IS_CREATED ? has_first_part(word, ".") : is_plain(word) && places_exists(word);
    char *copy = looks_local && read_folders() ? find_copy(word) : NULL;

    if (copy && strcmp(copy, short_uri) != 0)
        call_notice("%s means %s here, and not the path in the watched folder", word, short_uri);
    free(copy);
}

/* Return the copy that the user has named; or NULL, with an error, if the command would change it. */
static char *
use_copy(const char *word, char *take_copy, enum path_use use)
{
    folders.at[folders.found].is_typed = true;
    if (use == PATH_IS_READ)
        return take_copy;
    call_failed(
        "%s belongs to the watched folder %s. Make the change in that folder, and knarr will "
        "copy it",
        word, folders.at[folders.found].directory);
    free(take_copy);
    return NULL;
}

char *
watched_path_uri(struct call *call, const char *word, enum path_use use)
{
    char *uri = arguments_uri(word), *copy;

    if (!*word || strstr(word, ":/"))
        return uri;
    if (is_never_local(word, use)) {
        note_short_path(word, uri, use);
        return uri;
    }
    if (!read_folders() && !is_plain(word) &&
        !(call_connect(call) && ask_for_folders(call->knarr))) {
        free(uri);
        return NULL;
    }
    copy = find_copy(word);
    if (copy && options.at)
        copy = prefer_typed_name(call, word, copy);
    if (copy && (!is_plain(word) || means_copy(call, word, uri, copy))) {
        free(uri);
        return use_copy(word, copy, use);
    }
    free(copy);
    if (!is_only_local(word))
        return uri;
    call_failed("%s is not in a watched folder. Name a file by its URI, such as "
                "viking://resources/a.txt, or see " CMD "knarr folder list" CMD_END,
        word);
    free(uri);
    return NULL;
}
