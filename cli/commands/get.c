/* get - downloads a file, or with -r a directory. */

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/names/address.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/line/pending.h"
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
    const bool is_typed = !options.has_several && strcmp(target.path, call->arguments[1]) == 0;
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

static void
print_withheld(void)
{
    if (access_first_withheld())
        call_notice("only you can read some private files now, such as %s. Their name or their "
                    "directory belongs to a user or a group that may have no right to them",
            access_first_withheld());
}

/* ---- several small files --------------------------------------------------------------------- */

/* The downloads that wait to share their syncs. They all go to one directory. */
static struct {
    struct download {
        struct knarr_entry entry; /* with `uri`, on the heap */
        struct target_file file;
        struct knarr_result result;
    } at[BATCH_REQUESTS];
    size_t count;
    char *directory;
    struct knarr_read_options read_options;
    bool inherits_owners;
    bool may_have_lost_server; /* then each further task would only use up its timeouts */
} downloads;

static void
get_in_task(void *download, struct knarr *reader, struct knarr *)
{
    struct download *self = download;
    struct target_file *file = &self->file;

    if (downloads.may_have_lost_server)
        return;
    self->result.outcome = KNARR_DONE;
    file->is_link = options.recursive && is_stored_link(reader, &self->entry, &self->result);
    if (self->result.outcome == KNARR_DONE) {
        file->access = target_ask_access(reader, file->frontend, file->uri);
        (file->is_link ? target_copy : target_get)(reader, file, &self->result);
    }
    downloads.may_have_lost_server |= self->result.outcome == KNARR_RETRY && !reader->socket;
}

static void
run_downloads(struct call *call)
{
    const struct frontend frontend = terminal_frontend(nullptr);
    AUTO_FREE char *top = memory_print("%s/.", downloads.directory);
    const int top_fd = local_open_top(top);
    struct tasks *tasks = tasks_new(call->knarr, nullptr);

    for (struct download *self = downloads.at; self < downloads.at + downloads.count; self++) {
        self->file.target.top_fd = top_fd;
        self->file.frontend = &frontend;
        self->file.tasks = tasks;
        self->result = (struct knarr_result){ .outcome = KNARR_RETRY };
        if (top_fd >= 0)
            tasks_add(tasks, self->file.target.below, self->entry.size, get_in_task, self);
    }
    tasks_run(tasks);
    downloads.may_have_lost_server = false;
    tasks_free(&tasks);
    if (top_fd >= 0)
        close(top_fd);
}

/* A file that has failed goes again alone, which names the reason. */
static enum exit_code
end_download(struct call *call, struct download *self)
{
    if (self->result.outcome == KNARR_DONE)
        return receipt_end_read(self->entry.uri, false, &self->result);
    knarr_result_clear(&self->result);
    if (!pending_has_lost_server() &&
        get_file(call, &self->entry, downloads.directory, &downloads.read_options) == EXIT_DONE)
        return EXIT_DONE;
    pending_check_server(call);
    return EXIT_FAILED;
}

static enum exit_code
finish_downloads(struct call *call)
{
    enum exit_code code = EXIT_DONE;

    local_inherit_owners(downloads.inherits_owners);
    run_downloads(call);
    for (struct download *self = downloads.at; self < downloads.at + downloads.count; self++) {
        if (end_download(call, self) != EXIT_DONE)
            code = EXIT_FAILED;
        call_free_uri(&self->entry);
        free((char *) self->file.target.path);
    }
    print_withheld();
    free(downloads.directory);
    downloads.count = 0;
    return code;
}

/*
 * Put off the download of a small file that replaces nothing, or only a regular file of its very name.
 * A free name must still be free in the end, because a disk such as exFAT takes "a" and "A" for one.
 */
static bool
get_later(struct call *call, const struct knarr_entry *entry,
    const struct knarr_read_options *read_options)
{
    const char *directory = call->arguments[1];

    if (entry->is_directory || entry->size > BATCH_FILE_BYTES || transfer_has_tree_options() ||
        !local_is_directory(directory))
        return false;
    AUTO_FREE char *name = uri_unescape(view_of(local_name(entry->uri)));
    AUTO_FREE char *target = memory_print("%s/%s", directory, name);
    struct stat found;
    const bool is_new = lstat(target, &found) != 0;

    if (strchr(name, '/') || (!is_new && (!S_ISREG(found.st_mode) || local_is_alias(target))))
        return false;
    const bool inherits_owners = returns_to_folder(entry->uri, directory);

    if (downloads.count == BATCH_REQUESTS || inherits_owners != downloads.inherits_owners ||
        (downloads.count > 0 && strcmp(directory, downloads.directory) != 0))
        pending_run(call);
    if (downloads.count == 0)
        downloads.directory = view_dup(view_of(directory));
    downloads.inherits_owners = inherits_owners;
    downloads.read_options = *read_options;
    struct download *self = &downloads.at[downloads.count++];
    const char *path = view_dup(view_of(target));

    call_copy_entry_and_uri(&self->entry, entry);
    self->file =
        (struct target_file){ self->entry.uri, entry->mode, entry->mtime_ns, .is_new = is_new,
            .target = { -1, local_name(path), path }, .read_options = &downloads.read_options };
    pending_call_later(finish_downloads);
    return true;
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
    past_stat(call->knarr, call->arguments[0], call_copy_entry_and_uri, &found, &result);
    if (options.has_several && result.outcome == KNARR_DONE && found.uri &&
        get_later(call, &found, &read_options)) {
        code = EXIT_DONE;
    } else if (pending_run(call)) {
        code = result.outcome == KNARR_DONE ? get_found(call, &found, &read_options)
                                            : call_refused(&result);
        print_withheld();
    } else {
        code = EXIT_FAILED;
    }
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
