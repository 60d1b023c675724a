/* assess_folders - the problems and notes of watched folders, and of folders that were watched. */

#include "base/health/assess_internal.h"

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/health/left_out.h"
#include "base/health/loss.h"
#include "base/names/moment.h"
#include "base/names/shell.h"

#include <inttypes.h>
#include <stdio.h>

static bool
begins_with_path(const char *text, const char *path)
{
    return view_begins(view_of(text), path) && text[strlen(path)] == ' ';
}

/* Add a problem of a folder. Without `take_remedy`, it gets the remedy of its code. */
__attribute__((format(printf, 5, 6))) static void
add_for_folder(struct health *health, const struct folder_facts *folder, enum health_code code,
    char *take_remedy, const char *format, ...)
{
    const struct health_kind *kind = &health_kinds[code];
    char *remedy =
        take_remedy ? take_remedy : health_folder_remedy(code, folder->uri, folder->directory);
    char cause[TEXT_BYTES], *text;
    va_list arguments;

    va_start(arguments, format);
    remedy_vformat(cause, sizeof cause, format, arguments);
    va_end(arguments);
    text = begins_with_path(cause, folder->directory)
        ? memory_print("folder %s", cause)
        : memory_print("folder %.400s: %s", folder->directory, cause);
    add_item(health, code,
        (struct health_item){ kind->is_problem, kind->code, folder->uri, text, "", remedy, NULL });
    free(text);
    free(remedy);
}

static char *
remedy_for_versions(const struct folder_facts *folder)
{
    if (!folder->backup)
        return memory_print("every backup excludes these files: include them in a backup with "
                            "keep_days, or exclude them from the folder");
    if (folder->is_at_worker)
        return memory_print("set keep_days in the configuration of the worker for '%s'",
            folder->backup);
    return memory_print(CMD "knarr config set backup.%s.keep_days 30" CMD_END, folder->backup);
}

/* NULL: the remedy of the code. */
static char *
remedy_for_trouble(const struct folder_facts *folder)
{
    if (folder->lost > 0 && folder->lacks_files && folder->code != HEALTH_FOLDER_COMPARING)
        return loss_remedy(folder); /* a plain restore would bring back only the damage */
    if (!folder->has_outgrown_primary)
        return NULL;
    return memory_print("free some space on the primary's disk. Or keep the folder's large files "
                        "only in the folder and on the backups: " CMD
                        "knarr folder add %s --no-copy" CMD_END,
        shell_word(folder->directory).text);
}

/* Under systemd, `folder add` gives a new machine the unit. NULL: the remedy of the code. */
static char *
remedy_for_silence(const struct folder_facts *folder)
{
    if (!folder->is_external || !folder->is_packaged)
        return NULL;
    return *folder->unit
        ? memory_print(CMD "systemctl restart %s" CMD_END, shell_word(folder->unit).text)
        : memory_print(CMD "knarr folder add %s" CMD_END, shell_word(folder->directory).text);
}

/* 1.0 stored such patterns as they were given, and so does an edit by hand. Name one at a time. */
static void
assess_excludes(const struct folder_facts *folder, size_t index, struct health *health)
{
    for (size_t i = 0; folder->excludes && folder->excludes[i]; i++) {
        const char *rest = left_out_find_below_folder(folder->excludes[i], folder->directory);
        char *anchored;

        if (!rest || !*rest)
            continue;
        anchored = memory_print("/%s", rest);
        add_for_folder(health, folder, HEALTH_FOLDER_EXCLUDE_IS_PATH,
            memory_print(CMD "knarr config set 'knarr.folders[%zu].exclude[%zu]' %s" CMD_END, index,
                i, shell_word(anchored).text),
            "the exclude '%.400s' does not match '%.400s', because patterns start at the top of "
            "the folder",
            folder->excludes[i], rest);
        free(anchored);
        return;
    }
}

/* The watcher's trouble may end with advice, so the absence comes first. */
static void
assess_watcher(const struct folder_facts *folder, size_t index, struct health *health)
{
    const char *absence = folder->absence ? folder->absence : "", *separator = *absence ? "; " : "";
    char *names = folder->left_out > 0 ? left_out_names(folder) : NULL;

    if (folder->refusal)
        add_for_folder(health, folder, HEALTH_WATCHER_REFUSED, nullptr, "%s", folder->refusal);
    else if (folder->is_away)
        add_for_folder(health, folder, HEALTH_FOLDER_AWAY, NULL, "%s", absence);
    else if (folder->is_silent)
        add_for_folder(health, folder,
            folder->is_external ? HEALTH_WATCHER_MISSING : HEALTH_WATCHER_FAILED,
            remedy_for_silence(folder), "%s%sits watcher has stopped or hangs", absence, separator);
    else if (*folder->trouble)
        add_for_folder(health, folder, folder->code, remedy_for_trouble(folder), "%s%s%s", absence,
            separator, folder->trouble);
    if (folder->busy_path)
        add_for_folder(health, folder, HEALTH_FOLDER_FILE_BUSY, NULL,
            "'%.400s' changes faster than a backup can read it, and the primary has no space for "
            "a copy",
            folder->busy_path);
    if (names)
        add_for_folder(health, folder, HEALTH_FOLDER_LEFT_OUT, left_out_remedy(folder, index),
            "network mounts and snapshots are left out: %s", names);
    if (folder->incomplete > 0)
        add_for_folder(health, folder, HEALTH_FOLDER_METADATA_OMITTED, NULL,
            "the copy lacks an ACL or an extended attribute of %" PRIu64 " %s %s/%s",
            folder->incomplete, folder->incomplete == 1 ? "path:" : "paths, such as",
            folder->directory[1] ? folder->directory : "", folder->incomplete_path);
    if (folder->locked > 0)
        add_for_folder(health, folder, HEALTH_FOLDER_LOCKED, nullptr,
            "%s%s%s%s locked, and everything there had been sent", folder->directory,
            *folder->locked_path && folder->directory[1] ? "/" : "", folder->locked_path,
            folder->locked == 1 ? " is" : " and other directories are");
    free(names);
}

static void
assess_folder(const struct folder_facts *folder, struct health *health)
{
    const char *files = folder->without_versions;
    const bool is_all = files && strcmp(files, "*") == 0;

    if (folder->lost > 0) {
        char *places = loss_describe_places(folder->loss);

        add_for_folder(health, folder, HEALTH_FOLDER_LOST_FILES, loss_remedy(folder),
            "%" PRIu64 " files were removed or replaced%s in %.1000s", folder->lost,
            folder->loss->awaited > 0 && folder->loss->awaited < folder->lost
                ? ", and some are still lost"
                : "",
            places);
        free(places);
    }
    if (files)
        add_for_folder(health, folder, HEALTH_FOLDER_WITHOUT_VERSIONS, remedy_for_versions(folder),
            "no backup keeps versions of %s%s", is_all ? "its files" : "files such as ",
            is_all ? "" : files);
    if (folder->shares_disk)
        add_for_folder(health, folder, HEALTH_FOLDER_SAME_DISK, nullptr,
            "it has no second copy, and is on the same disk as all its backups");
    if (folder->only_copies.count > 0)
        add_for_folder(health, folder, HEALTH_FOLDER_ONLY_COPY, NULL,
            "%" PRIu64 " large %s on no backup yet%s %.1000s", folder->only_copies.count,
            folder->only_copies.count == 1 ? "file is" : "files are",
            folder->only_copies.count == 1 ? ":" : ", such as", folder->only_copies.example);
}

static void
assess_unwatched_alarm(const struct health_facts *facts, struct health *health)
{
    const char *uri = facts->unwatched_alarm;

    if (uri)
        add_for_folder(health, &(struct folder_facts){ .uri = uri, .directory = uri },
            HEALTH_FOLDER_LOST_FILES,
            memory_print("create the folder's directory if it is gone, and add it again with its "
                         "excludes: " CMD "knarr folder add DIRECTORY %s" CMD_END
                         ". The status then shows how to undo the loss, or to accept it",
                shell_word(uri).text),
            "it had lost many files before the recovery, and is not watched now");
}

static void
assess_unwatched_copies(const char *uris, struct health *health)
{
    AUTO_FREE char *lines = memory_print("%s", uris ? uris : "");

    for (char *rest = lines, *uri; (uri = strsep(&rest, "\n")) && *uri;)
        add(health, HEALTH_FOLDER_UNWATCHED, uri, nullptr,
            "%.1000s is the copy of a folder that is no longer watched", uri);
}

void
assess_folders(const struct health_facts *facts, struct health *health)
{
    for (size_t i = 0; i < facts->folder_count; i++) {
        assess_watcher(&facts->folders[i], i, health);
        assess_folder(&facts->folders[i], health);
        assess_excludes(&facts->folders[i], i, health);
    }
    if (facts->secrets)
        add(health, HEALTH_SECRETS_READABLE, "", nullptr,
            "other users can read secrets in ov.conf that may open the private folders: %.1000s",
            facts->secrets);
    assess_unwatched_alarm(facts, health);
    assess_unwatched_copies(facts->unwatched_copies, health);
}
