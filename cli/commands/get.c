/* get - downloads a file, or with -r a directory. */

#include "base/memory.h"
#include "base/names/address.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/line/several.h"
#include "cli/line/transfer.h"
#include "cli/line/watched_path.h"
#include "cli/output/receipt.h"
#include "cli/output/terminal.h"
#include "client/mirror/local_target.h"
#include "client/tree/local.h"
#include "client/tree/symlink.h"
#include "conf/conf.h"
#include "conf/places.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static bool
take_mark(void *is_link, const struct knarr_entry *entry)
{
    *(bool *) is_link = symlink_is_marked(entry);
    return true;
}

/* Ask the server whether an entry stands for a symbolic link. Errors are in the result. */
static bool
is_stored_link(struct knarr *knarr, const struct knarr_entry *entry, struct knarr_result *result)
{
    bool is_link = false;

    *result = (struct knarr_result){ .outcome = KNARR_DONE };
    if (!entry->is_directory && entry->size < PATH_MAX)
        (options.at ? past_stat : knarr_describe)(knarr, entry->uri, take_mark, &is_link, result);
    return is_link;
}

/*
 * Download a file, or with -r recreate a symbolic link.  get follows a path that the user has
 * typed, so such a path never becomes a link.
 */
static void
get_link_or_file(struct call *call, const struct knarr_entry *entry, struct tree_file target,
    const struct knarr_read_options *read_options, struct knarr_result *result)
{
    const bool is_typed = strcmp(target.path, call->arguments[1]) == 0;
    const bool is_link = options.recursive && is_stored_link(call->knarr, entry, result);
    struct progress progress = { .label = NULL };
    const struct frontend frontend = terminal_frontend(&progress);
    struct target_file file = { entry->uri, entry->mode, entry->mtime_ns,
        .is_link = is_link && !is_typed, .target = target, .read_options = read_options,
        .frontend = &frontend };

    if (options.recursive && result->outcome != KNARR_DONE)
        return;
    if (is_link && is_typed)
        call_notice("%s is a symbolic link, and arrives as text. For a link, name a directory",
            entry->uri);
    progress_begin(&progress, local_name(entry->uri), entry->size);
    if (strcmp(target.path, "-") == 0) {
        transfer_print(call->knarr, entry->uri, 0, UINT64_MAX, read_options, result);
    } else {
        const bool follows = is_typed || !(is_link || local_is_link(target.path));

        file.access = target_ask_access(call->knarr, &frontend, entry->uri);
        (follows ? target_get : target_copy)(call->knarr, &file, result);
    }
    progress_end(&progress);
}

static void
get_to_path(struct call *call, const struct knarr_entry *entry, const char *path,
    const struct knarr_read_options *read_options, struct knarr_result *result)
{
    const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
    char *directory = memory_print("%.*s.", (int) (name - path), path);
    const struct tree_file target = { local_open_top(directory), name, path };

    *result = (struct knarr_result){ .outcome = KNARR_DONE };
    if (target.top_fd < 0 && strcmp(path, "-") != 0)
        local_refuse(result, path, "written", errno);
    else
        get_link_or_file(call, entry, target, read_options, result);
    if (target.top_fd >= 0)
        close(target.top_fd);
    free(directory);
}

static enum exit_code
get_file(struct call *call, const struct knarr_entry *entry, const char *file,
    const struct knarr_read_options *read_options)
{
    char *name = uri_unescape(view_of(local_name(entry->uri)));
    char *target = local_is_directory(file) ? memory_print("%s/%s", file, name)
                                            : memory_copy(file, strlen(file));
    struct knarr_result result;
    enum exit_code code;

    if (local_is_directory(file) && strchr(name, '/')) {
        code = call_failed("%s is not fetched: the name has a slash", entry->uri);
    } else if (local_is_directory(file) && local_is_alias(target)) {
        code = call_failed(LOCAL_ALIAS, entry->uri, target);
    } else {
        get_to_path(call, entry, target, read_options, &result);
        code = receipt_end_read(entry->uri, strcmp(file, "-") == 0, &result);
    }
    free(target);
    free(name);
    return code;
}

static bool
is_in_directory(const char *file, const char *directory)
{
    char *absolute = places_absolute(file);
    struct resolved_path inner, outer;
    enum relation relation;

    if (!absolute)
        return false;
    resolved_path_init(&inner, absolute, directory);
    resolved_path_init(&outer, directory, directory);
    relation = resolved_path_compare(&inner, &outer);
    resolved_path_fini(&inner);
    resolved_path_fini(&outer);
    free(absolute);
    return relation == SAME || relation == INSIDE;
}

/*
 * Return true if root fetches files back into the watched folder that they came from. As root's files
 * they would be of no use to the folder's owner, and the watcher might be unable to read them.
 */
static bool
returns_to_folder(const char *uri, const char *file)
{
    struct conf *conf = geteuid() == 0 ? call_conf(false) : NULL;
    char path[PATH_BYTES_MAX + 1];
    struct report report;
    bool returns = false;

    if (conf && conf->folder_count > 0 && call_path(uri, path, &report) == DONE)
        for (const struct conf_folder *folder = conf->folders;
             folder < conf->folders + conf->folder_count; folder++)
            returns |= (strcmp(path, folder->target) == 0 ||
                           path_is_under(view_of(path), view_of(folder->target))) &&
                is_in_directory(file, folder->path);
    conf_free(&conf);
    return returns;
}

static enum exit_code
get_found(struct call *call, const struct knarr_entry *found,
    const struct knarr_read_options *read_options)
{
    const char *file = call->arguments[1];

    if (!found->uri)
        return call_failed("%s: the server sent no attributes", call->arguments[0]);
    if (!found->is_directory && transfer_has_tree_options())
        return call_usage(call, "--ignore-existing, --exclude and --dry-run need a directory");
    local_inherit_owners(returns_to_folder(found->uri, file));
    if (!found->is_directory)
        return get_file(call, found, file, read_options);
    if (!options.recursive)
        return call_failed("%s is a directory; get it with -r", watched_path_name(found->uri).text);
    if (options.receipt)
        return call_usage(call, "--receipt is only for single files, and not for a directory");
    if (options.has_several && local_is_alias(file))
        return call_failed(LOCAL_ALIAS, found->uri, file);
    if (options.has_several && local_is_link(file))
        return call_failed("%s is not fetched: %s is a symbolic link", found->uri, file);
    if (strcmp(found->uri, "viking://") == 0)
        call_notice("viking:// does not include buckets; get these from " URI_S3);
    return transfer_get_tree(call->knarr, found->uri, file, read_options);
}

enum exit_code
run_get(struct call *call)
{
    struct knarr_entry found = { .uri = NULL };
    struct knarr_result result;
    struct knarr_read_options read_options;
    struct report report;
    enum exit_code code;

    if (!options_for_read(call, &read_options))
        return EXIT_USAGE;
    if (options.recursive && address_require_local(call->arguments[1], &report) != DONE)
        return call_usage(call, "%s", report.text);
    if (!past_connect(call, call->arguments[0]))
        return call->status;
    if (past_stat(call->knarr, call->arguments[0], call_copy_entry_and_uri, &found, &result) ==
        KNARR_DONE)
        code = get_found(call, &found, &read_options);
    else
        code = call_refused(&result);
    if (access_first_withheld())
        call_notice("only you can read some private files now, such as %s. Their name or their "
                    "directory belongs to a user or a group that may have no right to them",
            access_first_withheld());
    knarr_result_clear(&result);
    call_free_uri(&found);
    return code;
}

const struct poptOption get_options[] = {
    { "recursive", 'r', POPT_ARG_NONE, &options.recursive, 0,
        "download a directory with everything in it", NULL },
    INCLUDE_OPTIONS(transfer_tree_options),
    INCLUDE_OPTIONS(consistency_options),
    INCLUDE_OPTIONS(past_options),
    POPT_TABLEEND,
};
