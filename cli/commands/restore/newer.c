/*
 * newer - names the files of a watched folder that have come since the time. They all stay, because we
 * cannot tell the user's work from what an attacker has left.
 *
 * After a slow attack, such a file may be as damaged as the others, but it has no state at that time to
 * go back to. So we warn of the *younger* files: those that have been replaced since they came. That
 * would be wrong for the attacker's own files, which have no good version of their own:
 *
 *     the file                                                  as when ransomware
 *     -------------------------------------------------------   ---------------------------------
 *     has changed only in its first minute                      writes it in several steps
 *     came when a file of that time went, with size and mtime   renames that file
 *     has the name of a removed file of that time, and more     writes a.jpg.locked, removes a.jpg
 */
#include "cli/commands/restore/restore.h"

#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/patterns.h"
#include "base/system/nofollow.h"
#include "client/tree/local.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

static const uint64_t minute_ns = UINT64_C(60) * 1000000000;

struct newer_file {
    UT_hash_handle hh;
    struct period versions;  /* when the first and the last one began, since the path was absent */
    uint64_t size, mtime_ns; /* of the first one */
    char path[];
};

void
restore_note_newer(struct restore *self, const char *path)
{
    struct newer_file *file = memory_new(sizeof *file + strlen(path) + 1);

    strcpy(file->path, path);
    HASH_ADD_STR(self->folder.newer, path, file);
}

/* ---- files that the watcher has not sent yet ------------------------------------------------- */

static bool
is_unsent(const struct restore *self, const char *path)
{
    const char *below = restore_folder_below_top(&self->folder, path);
    struct stat found;

    return !restore_has_seen(self, path) && !local_is_temporary(local_name(path)) &&
        !patterns_exclude(self->folder.settings->excludes, below, false) &&
        !folder_leaves_out(self->folder.settings, below) &&
        nofollow_stat(self->folder.top_fd, below, &found) &&
        (S_ISREG(found.st_mode) || S_ISLNK(found.st_mode)) &&
        mtime_of(&found.st_ctim) > self->rollback.time.at_ns;
}

/* We enter no other directory: the watcher may leave it out, for reasons that only it knows. */
static void
note_unsent_in(struct restore *self, const char *directory)
{
    const char *below = restore_folder_below_top(&self->folder, directory);
    const int fd = folder_leaves_out(self->folder.settings, below)
        ? -1
        : nofollow_open(self->folder.top_fd, below, O_RDONLY | O_DIRECTORY);
    DIR *stream = fd >= 0 ? fdopendir(fd) : NULL;

    for (const struct dirent *entry; stream && (entry = readdir(stream));) {
        char *path = memory_print("%s/%s", directory, entry->d_name);

        if (entry->d_name[strspn(entry->d_name, ".")] && is_unsent(self, path))
            restore_note_newer(self, path);
        free(path);
    }
    if (stream)
        closedir(stream);
    else if (fd >= 0)
        close(fd);
}

/* ---- their history --------------------------------------------------------------------------- */

struct history {
    struct restore *restore;
    /* For each file of the time that was removed later: its path, and its rename_key(). */
    struct text_set *removals;

    char path[PATH_BYTES_MAX + 1]; /* whose changes are arriving, the newest first */
    struct newer_file *file;       /* at that path, until we have its first version; or NULL */
    uint64_t removed_ns;           /* of that path; or 0 */
};

/* Return a text that is the same for both names of a file that was renamed in this second. */
static char *
rename_key(uint64_t size, uint64_t mtime_ns, uint64_t at_ns)
{
    return memory_print("%" PRIu64 " %" PRIu64 " %" PRIu64, size, mtime_ns, at_ns / MTIME_SECOND);
}

static void
add_removal(struct history *self, char *take_text)
{
    text_set_add(&self->removals, take_text);
    free(take_text);
}

static bool
note_change(void *context, const struct earlier_entry *found)
{
    struct history *self = context;
    const struct knarr_entry *entry = &found->entry;
    const bool is_file = found->exists && !entry->is_directory;

    if (strcmp(self->path, found->path) != 0) {
        strcpy(self->path, found->path);
        HASH_FIND_STR(self->restore->folder.newer, found->path, self->file);
        self->removed_ns = 0;
    }
    if (!is_file)
        self->file = NULL;
    if (self->file) {
        self->file->versions =
            (struct period){ found->since_ns, MAX(self->file->versions.last_ns, found->since_ns) };
        self->file->size = entry->size;
        self->file->mtime_ns = entry->mtime_ns;
    }
    if (found->since_ns > self->restore->rollback.time.at_ns) {
        self->removed_ns = found->exists ? self->removed_ns : found->since_ns;
        return true;
    }
    if (is_file && self->removed_ns > 0) {
        add_removal(self, memory_print("%s", found->path));
        add_removal(self, rename_key(entry->size, entry->mtime_ns, self->removed_ns));
        /* The new name comes a moment before the old one goes. */
        add_removal(self,
            rename_key(entry->size, entry->mtime_ns, self->removed_ns - MTIME_SECOND));
    }
    self->removed_ns = 0;
    return true;
}

static void
read_history(struct history *self)
{
    struct restore *restore = self->restore;
    struct earlier_listing listing = { { .at_ns = restore->rollback.began_ns }, restore->top,
        SCOPE_TREE, note_change, .context = self, .rows = ROWS_ALL };
    struct knarr_result result;

    earlier_list(restore->reader.knarr, &listing, &result);
    restore_check(restore, &result);
}

static bool
stands_for_removed_file(const struct history *self, const struct newer_file *file)
{
    char *key = rename_key(file->size, file->mtime_ns, file->versions.first_ns);
    char *stem = memory_print("%s", file->path), *name = strrchr(stem, '/');
    bool is_found = text_set_has(self->removals, key);

    for (char *dot = strrchr(name, '.'); dot && !is_found; dot = strrchr(name, '.')) {
        *dot = '\0';
        is_found = text_set_has(self->removals, stem);
    }
    free(stem);
    free(key);
    return is_found;
}

static bool
is_younger(const struct history *self, const struct newer_file *file)
{
    return file->versions.last_ns > file->versions.first_ns + minute_ns &&
        !stands_for_removed_file(self, file);
}

/* ---- the report ------------------------------------------------------------------------------ */

static int
by_path(const struct newer_file *one, const struct newer_file *other)
{
    return strcmp(one->path, other->path);
}

void
restore_list_newer(struct restore *self)
{
    struct restore_folder *folder = &self->folder;
    struct history history = { .restore = self };

    for (size_t at = 0; at < folder->listed.length; at += strlen(folder->listed.at + at) + 1)
        note_unsent_in(self, folder->listed.at + at);
    if (folder->newer && self->rollback.overwrites && !self->is_aborted)
        read_history(&history);
    HASH_SORT(folder->newer, by_path);
    while (folder->newer) {
        struct newer_file *file = folder->newer;

        if (!self->is_aborted)
            restore_report_newer(self, file->path, is_younger(&history, file));
        HASH_DEL(folder->newer, file);
        free(file);
    }
    text_set_clear(&history.removals);
    bytes_free(&folder->listed);
}
