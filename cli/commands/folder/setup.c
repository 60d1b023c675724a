/*
 * setup - `knarr folder add` adds a folder to ov.conf, or changes its settings.
 *
 *     the folder's watcher runs as       if
 *     --------------------------------   --------------------------------------------------------
 *     the directory's owner, in a unit   the server is the packaged service, and is not that owner
 *     the user who starts the watcher    --external is given
 *     the server's user                  otherwise; that user must be able to read all files
 */

#include "base/health/remedy.h"
#include "cli/commands/commands.h"
#include "cli/commands/folder/folder.h"
#include "cli/commands/folder/space.h"
#include "cli/commands/folder/unkept.h"

#include "base/memory.h"
#include "base/names/patterns.h"
#include "base/names/shell.h"
#include "base/placeholder.h"
#include "base/system/nofollow.h"
#include "cli/line/arguments.h"
#include "cli/line/exclude_options.h"
#include "cli/line/options.h"
#include "cli/output/terminal.h"
#include "cli/output/text.h"
#include "cli/setup/revision.h"
#include "cli/setup/risks.h"
#include "client/mirror/copy_plan.h"
#include "client/mirror/foreign.h"
#include "client/tree/local.h"
#include "conf/changes.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

static int is_external, wants_copy, wants_no_copy, wants_alarm, wants_no_alarm,
    wants_shared; /* the options */

const struct poptOption folder_add_options[] = {
    INCLUDE_OPTIONS(exclude_options),
    { "copy", 0, POPT_ARG_NONE, &wants_copy, 0, "keep a second copy of every file on the primary",
        NULL },
    { "no-copy", 0, POPT_ARG_NONE, &wants_no_copy, 0,
        "keep large files only in the folder and on the backups", NULL },
    { "no-alarm", 0, POPT_ARG_NONE, &wants_no_alarm, 0,
        "raise no alarm for a large loss, because programs rewrite these files all the time",
        NULL },
    { "alarm", 0, POPT_ARG_NONE, &wants_alarm, 0, "raise alarms again", NULL },
    { "shared", 0, POPT_ARG_NONE, &wants_shared, 0,
        "let every client read the copy and its versions, and not only the folder's owner", NULL },
    { "external", 0, POPT_ARG_NONE, &is_external, 0,
        "don't let the server read the folder; you run 'knarr folder watch' yourself", NULL },
    { "yes", 0, POPT_ARG_NONE, &options.yes, 0,
        "confirm that newly excluded files leave the copy, or that a folder without a second copy "
        "shares a disk with all its backups",
        NULL },
    POPT_TABLEEND,
};

/* ---- rights and space ------------------------------------------------------------------------ */

struct contents {
    uint64_t files;
    struct space_need need;
    char unreadable[PATH_MAX]; /* the first such path; or "" */
    bool leaves_out;           /* a network mount or a snapshot */
    struct unkept unkept;
    bool is_complete;
};

struct count {
    struct copy_plan plan;
    struct contents *contents;
    const struct conf *conf;
    const struct conf_folder *folder;
    struct mounts mounts;
};

/* Return true if a mount or a snapshot is left out, and remember that there is one. */
static bool
leave_out(const struct count *count, const char *path)
{
    const bool is_out = !patterns_exclude(count->folder->includes, path, true);

    count->contents->leaves_out |= is_out;
    return is_out;
}

static bool
is_left_out_mount(const void *context, const char *path)
{
    const struct count *count = context;
    char *absolute = places_below(count->plan.directory, path);
    const bool is_out = foreign_is_mount(&count->mounts, absolute) && leave_out(count, path);

    free(absolute);
    return is_out;
}

static void
count_file(const struct count *count, const struct copy_item *item)
{
    char *path = memory_print("%s/%s", count->folder->target, item->path);

    count->contents->files++;
    space_add_file(&count->contents->need, count->conf, path, item->size,
        copy_space_for(&count->plan, item));
    free(path);
}

/* Count an entry and all below it, except what the watcher would leave out, and say so for knarr's own. */
static void
count_entry(void *context, const struct copy_item *item)
{
    struct count *count = context;
    struct contents *contents = count->contents;
    char *path;

    if (*item->path && (item->is_link || copy_ignores(&count->plan, item)))
        return;
    if (*item->path && item->is_directory && foreign_is_snapshot(count->plan.top_fd, item->path) &&
        leave_out(count, item->path))
        return;
    path = copy_path(&count->plan, item);
    if (access(path, R_OK) != 0) {
        if (errno != ENOENT && !*contents->unreadable)
            snprintf(contents->unreadable, sizeof contents->unreadable, "%s", path);
    } else if (item->is_directory) {
        copy_list_local(&count->plan, item->path, count_entry, count);
    } else {
        count_file(count, item);
        unkept_examine(&contents->unkept, path);
    }
    free(path);
}

static void
count_tree(struct count *count)
{
    char top[] = "";

    count->plan.top_fd = open(count->plan.directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    count->plan.is_left_out = is_left_out_mount;
    count->plan.context = count;
    mounts_read(&count->mounts);
    count_entry(count, &(struct copy_item){ .path = top, .is_directory = true });
    count->contents->is_complete = true;
}

/* Become the user, with the groups of a login. Only root can; any other user stays. */
static bool
become(uid_t user)
{
    const struct passwd *entry = getpwuid(user);

    if (geteuid() != 0 || user == 0)
        return true;
    if (entry)
        return initgroups(entry->pw_name, entry->pw_gid) == 0 && setgid(entry->pw_gid) == 0 &&
            setuid(user) == 0;
    return setgroups(0, NULL) == 0 && setgid(user) == 0 && setuid(user) == 0;
}

/* Walk the directory in a child process, with the rights of the watcher's user. */
static struct contents
count_as(const struct conf *conf, uid_t user, const struct conf_folder *folder)
{
    struct contents *shared =
        mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    struct contents contents;
    pid_t child;

    if (shared == MAP_FAILED)
        memory_exhausted();
    fflush(stdout); /* a notice of the child flushes it, too */
    child = fork();
    if (child == 0) {
        const struct frontend frontend = terminal_frontend(NULL);
        struct count count = { .plan = { .frontend = &frontend,
                                   .directory = folder->path,
                                   .is_upload = true,
                                   .excludes = folder->excludes,
                                   .keeps_holes = conf_keeps_holes(&conf->primary) },
            .contents = shared,
            .conf = conf,
            .folder = folder };

        own_secrets_read(&count.plan.secrets, frontend.conf_file);
        if (become(user))
            count_tree(&count);
        _exit(0);
    }
    if (child > 0)
        waitpid(child, NULL, 0);
    contents = *shared;
    munmap(shared, sizeof *shared);
    return contents;
}

static enum exit_code
check_rights(const struct contents *contents, const char *directory, uid_t user)
{
    const struct passwd *entry = getpwuid(user);
    char number[TEXT_FIELD_BYTES]; /* a container's user has no name here */

    snprintf(number, sizeof number, "%u", (unsigned) user);
    if (!contents->is_complete)
        return call_failed("%s cannot be examined", directory);
    if (*contents->unreadable)
        return call_failed("the watcher's user %s cannot read %s. Change its permissions, leave it "
                           "out with --exclude, or add --external and run the watcher yourself",
            entry ? entry->pw_name : number, contents->unreadable);
    return EXIT_DONE;
}

const struct conf_folder *
watch_find_same(const struct conf *conf, const struct conf_folder *folder)
{
    for (size_t i = 0; i < conf->folder_count; i++)
        if (strcmp(conf->folders[i].path, folder->path) == 0 &&
            strcmp(conf->folders[i].uri, folder->uri) == 0)
            return &conf->folders[i];
    return NULL;
}

/* Return true if a folder needs more of the primary than before. `before` is NULL for a new one. */
static bool
needs_more(const struct conf_folder *before, const struct conf_folder *folder)
{
    return !before || (folder->has_copy && !before->has_copy) ||
        patterns_find_missing(before->excludes, folder->excludes) ||
        patterns_find_missing(folder->includes, before->includes);
}

enum exit_code
watch_check_new_folders(const struct revision *revision, const struct conf *old)
{
    const struct conf *conf = revision->conf;
    uint64_t bytes = 0, least_bytes = 0;

    for (size_t i = 0; i < conf->folder_count; i++) {
        const struct conf_folder *folder = &conf->folders[i];
        const struct conf_folder *before = watch_find_same(old, folder);
        struct space_need need;

        if (!folder->has_copy && (!before || before->has_copy) &&
            space_check_no_copy(conf) != EXIT_DONE)
            return EXIT_FAILED;
        if (!needs_more(before, folder))
            continue;
        need = space_still_needed(count_as(conf, geteuid(), folder).need, revision->server.knarr,
            folder->uri);
        bytes += conf_takes_placeholders(conf, folder) ? need.without_copy : need.with_copy;
        least_bytes += need.without_copy;
    }
    return space_check_need(conf, bytes, least_bytes, "set the folder's \"copy\" to false");
}

/* ---- folder add ------------------------------------------------------------------------------ */

struct new_folder {
    char *directory, *uri;
    char *owner;                      /* of the directory; NULL if that is missing */
    const struct conf_folder *before; /* if it is watched already, maybe in another directory */
    uid_t user;                       /* of the watcher */
    bool has_unit, has_copy;
    struct contents contents;
};

static uid_t
server_user(const struct conf *conf)
{
    struct stat workspace;

    return stat(conf->workspace, &workspace) == 0 ? workspace.st_uid : geteuid();
}

bool
watch_stat_top(const char *directory, struct stat *top)
{
    const int fd = nofollow_open_absolute(directory);
    const bool is_found = fd >= 0 && fstat(fd, top) == 0;

    if (!is_found && errno == ELOOP)
        call_failed("%s leads through a symbolic link of another user; name the real directory",
            directory);
    else if (!is_found && errno == ENOTDIR)
        call_failed("%s is not a directory", directory);
    else if (!is_found)
        call_failed("%s cannot be read: %s", directory, strerror(errno));
    if (fd >= 0)
        close(fd);
    return is_found;
}

/*
 * Replace the path by one without links, because the watcher follows none. With a link to a directory
 * of somebody else, a user could get that directory copied, so such a path stays as it is.
 */
static void
resolve_links(char **directory)
{
    struct stat target, opened;
    char *real = realpath(*directory, NULL);
    const int fd =
        real && lstat(real, &target) == 0 ? nofollow_open_top(*directory, target.st_uid) : -1;

    if (fd >= 0 && fstat(fd, &opened) == 0 && opened.st_dev == target.st_dev &&
        opened.st_ino == target.st_ino) {
        free(*directory);
        *directory = real;
    } else {
        free(real);
    }
    if (fd >= 0)
        close(fd);
}

static struct contents
count_new(const struct conf *conf, const struct new_folder *folder)
{
    const struct conf_folder *before = folder->before;
    char target[PATH_BYTES_MAX + 1] = "";
    struct report report; /* the check of the revision refuses a wrong URI */

    uri_to_path(view_of(folder->uri), view_of(conf->default_account), view_of(conf->default_user),
        target, &report);
    return count_as(conf, folder->user,
        &(struct conf_folder){ .path = folder->directory,
            .target = target,
            .excludes = before && !exclude_options_are_given()
                ? before->excludes
                : (char **) exclude_options_patterns(),
            .includes = before ? before->includes : NULL });
}

/* Choose the watcher's user and whether a new folder has a copy, and check the rights and the space. */
static enum exit_code
examine(struct revision *revision, struct new_folder *folder)
{
    const struct conf *conf = revision->conf;
    struct space_need need;
    bool has_placeholders;
    struct stat top;

    if (!watch_stat_top(folder->directory, &top))
        return EXIT_FAILED;
    folder->has_unit = !is_external && unit_is_available(conf) &&
        (top.st_uid != server_user(conf) || conf->cluster.name);
    folder->user = folder->has_unit ? top.st_uid : is_external ? geteuid() : server_user(conf);
    folder->contents = count_new(conf, folder);
    if (check_rights(&folder->contents, folder->directory, folder->user) != EXIT_DONE)
        return EXIT_FAILED;
    need = space_still_needed(folder->contents.need, revision->server.knarr, folder->uri);
    if (!folder->before && !wants_copy && space_is_scarce(conf, need.with_copy))
        folder->has_copy = false;
    has_placeholders = !folder->has_copy && conf_allows_placeholders(conf);
    return space_check_need(conf, has_placeholders ? need.without_copy : need.with_copy,
        need.without_copy, wants_copy ? "give --no-copy instead of --copy" : "add --no-copy");
}

static json_t *
excludes_as_json(void)
{
    json_t *list = json_array();

    for (char *const *pattern = exclude_options_patterns(); pattern && *pattern; pattern++)
        json_array_append_new(list, json_string(*pattern));
    return list;
}

static json_t *
settings_of(const struct new_folder *folder)
{
    json_t *settings = json_pack("{s:s, s:s, s:o}", "path", folder->directory, "uri", folder->uri,
        "exclude", excludes_as_json());

    if (!exclude_options_patterns())
        json_object_del(settings, "exclude");
    if (is_external || folder->has_unit)
        json_object_set_new(settings, "external", json_true());
    if (wants_shared)
        json_object_set_new(settings, "shared", json_true());
    else if (folder->owner)
        json_object_set_new(settings, "owner", json_string(folder->owner));
    if (!folder->has_copy)
        json_object_set_new(settings, "copy", json_false());
    if (wants_no_alarm)
        json_object_set_new(settings, "alarm", json_false());
    return settings;
}

static bool
may_keep_versions(const struct conf *conf)
{
    for (size_t b = 0; b < conf->backup_count; b++)
        if (conf->backups[b].keep_days > 0 || backup_has_worker(&conf->backups[b]))
            return true;
    return false;
}

static void
print_meaning_of_no_copy(void)
{
    text_line(stdout,
        "The primary holds no second copy of files above %d KiB. Until a backup has such a file, "
        "only the folder has it, and clients need a connected backup to read it.",
        PLACEHOLDER_ABOVE_BYTES >> 10);
}

static void
print_size(const struct new_folder *folder)
{
    const struct contents *contents = &folder->contents;
    char files[TEXT_FIELD_BYTES], size[TEXT_FIELD_BYTES], held[TEXT_FIELD_BYTES];
    const char *plural = contents->files == 1 ? "" : "s";

    text_count(contents->files, files);
    size_text(contents->need.with_copy, size);
    if (folder->has_copy) {
        text_advice(stdout,
            "The primary holds a second copy: %s file%s, %s. To wait for the backups: " CMD
            "knarr wait" CMD_END,
            files, plural, size);
        return;
    }
    if (!wants_no_copy)
        text_line(stdout, "A copy of it would take more than half of the primary's free space.");
    print_meaning_of_no_copy();
    if (contents->need.without_backup > 0)
        text_line(stdout, "But no backup gets %s of these files, so the primary must hold %s.",
            text_count(contents->need.without_backup, held),
            contents->need.without_backup == 1 ? "it" : "them");
    text_advice(stdout,
        "The folder has %s file%s, %s, and needs %s on the primary. To wait for the backups: " CMD
        "knarr wait" CMD_END,
        files, plural, size, size_text(contents->need.without_copy, held));
}

static void
print_added(const struct conf *conf, const struct new_folder *folder)
{
    text_line(stdout, "Added the folder %s as %s.", folder->directory, folder->uri);
    print_size(folder);
    if (folder->contents.leaves_out)
        text_advice(stdout,
            "That does not count network mounts and snapshots. To see which are left out: " CMD
            "knarr status" CMD_END);
    unkept_print(&folder->contents.unkept);
    if (is_external)
        text_advice(stdout, "Now start its watcher: " CMD "knarr folder watch %s" CMD_END,
            shell_word(folder->directory).text);
    fflush(stdout);
    if (!may_keep_versions(conf))
        call_notice("warning: files that you delete from the folder are deleted everywhere, "
                    "because no backup keeps versions. Add a backup, or set keep_days");
}

const struct conf_folder *
watch_find_configured(const struct conf *conf, const char *directory)
{
    for (size_t i = 0; conf && i < conf->folder_count; i++)
        if (strcmp(conf->folders[i].path, directory) == 0)
            return &conf->folders[i];
    return NULL;
}

/* A copy and an alarm are the defaults, so they need no setting. */
static void
set_choices(struct revision *revision, const struct conf *old, const struct conf_folder *before,
    bool has_copy)
{
    char key[sizeof KEY_FOLDERS + 32];

    snprintf(key, sizeof key, KEY_FOLDERS "[%td].copy", before - old->folders);
    if (has_copy != before->has_copy)
        revision_edit(revision, key, has_copy ? NULL : "false");
    snprintf(key, sizeof key, KEY_FOLDERS "[%td].alarm", before - old->folders);
    if (before->has_alarm ? wants_no_alarm : wants_alarm)
        revision_edit(revision, key, wants_alarm ? NULL : "false");
    snprintf(key, sizeof key, KEY_FOLDERS "[%td].shared", before - old->folders);
    if (wants_shared)
        revision_edit(revision, key, "true");
}

/* After a move or a reinstallation, the directory may have another owner. Returns true in that case. */
static bool
follow_owner(struct revision *revision, const struct conf *old, const struct conf_folder *before,
    const char *owner)
{
    char key[sizeof KEY_FOLDERS + 32];

    if (!folder_has_other_owner(old, before, owner))
        return false;
    snprintf(key, sizeof key, KEY_FOLDERS "[%td].owner", before - old->folders);
    revision_set(revision, key, json_string(owner));
    return true;
}

static void
print_alarm_choice(const char *directory)
{
    if (wants_alarm)
        text_line(stdout, "knarr raises an alarm if %s loses many files.", directory);
    if (wants_no_alarm)
        text_line(stdout,
            "knarr raises no new alarm for %s, so its versions expire even after an attack.",
            directory);
}

static void
print_choice(const struct conf *conf, const char *directory)
{
    if (wants_no_copy)
        print_meaning_of_no_copy();
    if (wants_no_copy && conf_durable_receivers(conf) == 0)
        text_line(stdout, "But there is no backup yet, so the primary must still hold all files.");
    if (wants_copy || wants_no_copy)
        text_advice(stdout, "%s %s its second copy. To wait for that: " CMD "knarr wait" CMD_END,
            directory, wants_copy ? "gets" : "gives up");
    if (wants_shared)
        text_line(stdout, "Every client of the server can now read the copy of %s.", directory);
    print_alarm_choice(directory);
}

/*
 * Change the excludes of a folder of `old`, or whether it has a copy. With fewer excludes or a new copy,
 * more files need rights and space.
 */
static void
change_folder(struct revision *revision, const struct conf *old, const struct conf_folder *before,
    struct new_folder *folder)
{
    const bool has_excludes = exclude_options_are_given();
    char key[sizeof KEY_FOLDERS + 32];

    if (strcmp(folder->uri, before->uri) != 0 || (is_external && !before->is_external))
        revision->code = call_failed(
            "%s is watched already, as %s. Only its excludes, second copy, alarm and sharing can "
            "change; for anything else, first run " CMD "knarr folder remove" CMD_END,
            before->path, before->uri);
    is_external |= before->is_external && !unit_is_available(old);
    if (revision->code == EXIT_DONE &&
        ((wants_copy && !before->has_copy) ||
            (has_excludes && patterns_find_missing(before->excludes, exclude_options_patterns()))))
        revision->code = examine(revision, folder);
    snprintf(key, sizeof key, KEY_FOLDERS "[%td].exclude", before - old->folders);
    if (has_excludes)
        revision_set(revision, key, excludes_as_json());
    set_choices(revision, old, before, folder->has_copy);
    if (!watch_apply(revision, old, has_excludes ? before->path : NULL))
        return;
    if (has_excludes)
        text_advice(stdout,
            "Set the excludes of %s. To wait for the copy: " CMD "knarr wait" CMD_END,
            before->path);
    print_choice(old, before->path);
}

/*
 * Start the watcher of a folder that the server already knows, and may have given up waiting for.
 * Until the first report, `knarr wait` would claim that the watcher is not running.
 */
static enum exit_code
revive_watcher(const struct revision *revision, const char *directory, const char *uri, uid_t user)
{
    const enum exit_code code = unit_enable(directory, user);

    if (code == EXIT_DONE && revision->server.knarr)
        watch_await_watcher(revision->server.knarr, uri);
    return code;
}

bool
watch_has_loss(struct knarr *knarr, const struct conf_folder *folder)
{
    [[gnu::cleanup(folders_fini)]] struct folders found = {};
    struct knarr_result result;

    folders_ask(knarr, folder->uri, FOLDER_LIST, &found, &result);
    knarr_result_clear(&result);
    return found.count == 1 && found.at->state.lost > 0;
}

static enum exit_code
refuse_missing(const struct revision *revision, const struct conf_folder *folder)
{
    if (revision->server.knarr && watch_has_loss(revision->server.knarr, folder))
        return call_failed(
            "%s is missing, and has an alarm. The status shows how to bring its files "
            "back: " CMD "knarr status" CMD_END,
            folder->path);
    return call_failed("%s is missing. Mount its disk, and repeat this command. Or bring its files "
                       "back, which also starts its watcher: " CMD "knarr restore %s" CMD_END,
        folder->path, shell_word(folder->path).text);
}

/* Handle a folder that ov.conf has. After a recovery, the new machine lacks the folder's unit. */
static void
add_again(struct revision *revision, const struct conf *old, const struct conf_folder *before,
    struct new_folder *folder)
{
    const bool only_chooses =
        (wants_copy || wants_no_copy || wants_alarm || wants_no_alarm || wants_shared) &&
        !exclude_options_are_given();
    const bool has_unit =
        before->is_external && !is_external && unit_is_available(old) && !only_chooses;
    struct stat top;

    if (only_chooses || exclude_options_are_given())
        change_folder(revision, old, before, folder);
    else if (follow_owner(revision, old, before, folder->owner) && revision_apply(revision))
        text_line(stdout, "The copy of %s is now private to %s.", before->path, folder->owner);
    else if (!has_unit && revision->code == EXIT_DONE)
        revision->code = call_failed("%s is watched already, as %s. To change its excludes, give "
                                     "the whole new list with --exclude or --exclude-from",
            before->path, before->uri);
    if (!has_unit || revision->code != EXIT_DONE)
        return;
    if (!places_exists(before->path) && errno == ENOENT)
        revision->code = refuse_missing(revision, before);
    else if (watch_stat_top(before->path, &top) &&
        revive_watcher(revision, before->path, before->uri, top.st_uid) == EXIT_DONE)
        text_line(stdout, "The folder %s is %s, and its watcher runs.", before->path, before->uri);
    else
        revision->code = EXIT_FAILED;
}

static void
add_new(struct revision *revision, const struct conf *old, struct new_folder *folder)
{
    revision->code =
        folder_check_privacy(old, folder->uri, folder->owner, wants_shared, options.yes);
    if (revision->code == EXIT_DONE)
        revision->code = examine(revision, folder);
    revision_set(revision, KEY_FOLDERS "[]", settings_of(folder));
    if (!watch_apply(revision, old, NULL))
        return;
    print_added(revision->conf, folder);
    print_alarm_choice(folder->directory);
    if (folder->has_unit && unit_enable(folder->directory, folder->user) != EXIT_DONE)
        revision->code = EXIT_FAILED;
}

/* Return the folder with this URI, if its directory is gone. */
static const struct conf_folder *
find_moved(const struct conf *conf, const char *uri)
{
    for (size_t i = 0; i < conf->folder_count; i++)
        if (strcmp(conf->folders[i].uri, uri) == 0 && !places_exists(conf->folders[i].path) &&
            errno == ENOENT)
            return &conf->folders[i];
    return NULL;
}

/*
 * Give a folder its new directory. It keeps its copy, its history and its excludes. The user must name
 * the old one, because an equal name proves nothing: the old directory may be on an unmounted disk.
 */
static void
add_moved(struct revision *revision, const struct conf *old, const struct conf_folder *before,
    struct new_folder *folder)
{
    const char *directory = folder->directory;
    const bool has_unit = before->is_external && !is_external && unit_is_available(old);
    char key[sizeof KEY_FOLDERS + 32];
    struct stat top;

    if (is_external && !before->is_external)
        revision->code = call_failed("%s has no external watcher. To change that, first run " CMD
                                     "knarr folder remove %s" CMD_END,
            before->path, shell_word(before->path).text);
    else if (!watch_stat_top(directory, &top))
        revision->code = EXIT_FAILED;
    else if (wants_copy && !before->has_copy)
        revision->code = examine(revision, folder);
    if (revision->code != EXIT_DONE)
        return;
    snprintf(key, sizeof key, KEY_FOLDERS "[%td].path", before - old->folders);
    revision_set(revision, key, json_string(directory));
    follow_owner(revision, old, before, folder->owner);
    set_choices(revision, old, before, folder->has_copy);
    if (!risks_check_revision(revision) || !revision_apply(revision))
        return;
    text_line(stdout, "The folder %s is now in %s.", before->path, directory);
    print_choice(old, directory);
    if (has_unit &&
        (unit_disable(before->path) != EXIT_DONE ||
            revive_watcher(revision, directory, before->uri, top.st_uid) != EXIT_DONE))
        revision->code = EXIT_FAILED;
    if (before->is_external && !has_unit)
        text_advice(stdout, "Now start its watcher: " CMD "knarr folder watch %s" CMD_END,
            shell_word(directory).text);
}

/* Return the URI that the user has given; else that of the configured folder; else the default. */
static char *
choose_uri(const struct call *call, const struct conf_folder *configured, const char *name)
{
    return arguments_uri(call->count > 1 ? call->arguments[1]
            : configured                 ? configured->uri
                                         : name);
}

/* A folder that is already watched stays as it is, unless the user chooses. */
static bool
will_have_copy(const struct conf_folder *before)
{
    return wants_copy || (!wants_no_copy && (!before || before->has_copy));
}

enum exit_code
run_folder_add(struct call *call)
{
    struct new_folder folder = { .directory = NULL };
    struct revision revision;
    char *name;

    if (wants_copy && wants_no_copy)
        return call_usage(call, "give either --copy or --no-copy");
    if (wants_alarm && wants_no_alarm)
        return call_usage(call, "give either --alarm or --no-alarm");
    folder.directory = *call->arguments[0] ? places_absolute(call->arguments[0]) : NULL;
    if (!folder.directory)
        return call_usage(call, "'%s' is not a path of a directory", call->arguments[0]);
    if (!exclude_options_read(folder.directory)) {
        free(folder.directory);
        return EXIT_USAGE;
    }
    name = uri_escape(view_of(local_name(folder.directory)), ESCAPE_TO_WRITE);
    resolve_links(&folder.directory);
    folder.owner = folder_find_owner(folder.directory);
    if (revision_begin(&revision)) {
        struct conf *old = conf_hold(revision.conf);
        const struct conf_folder *configured = watch_find_configured(old, folder.directory);
        const struct conf_folder *moved;

        folder.uri = choose_uri(call, configured, name);
        moved = find_moved(old, folder.uri);
        folder.before = configured ? configured : moved;
        folder.has_copy = will_have_copy(folder.before);
        if (wants_no_copy && space_check_no_copy(old) != EXIT_DONE)
            revision.code = EXIT_FAILED;
        else if (configured)
            add_again(&revision, old, configured, &folder);
        else if (moved && call->count == 1)
            revision.code =
                call_failed("%s is the copy of %s, which is missing. If that folder has moved "
                            "here, add this URI to the command; otherwise add a new URI",
                    moved->uri, moved->path);
        else if (moved && !exclude_options_are_given())
            add_moved(&revision, old, moved, &folder);
        else
            add_new(&revision, old, &folder);
        conf_free(&old);
    }
    free(name);
    free(folder.directory);
    free(folder.uri);
    free(folder.owner);
    return revision_end(&revision);
}
