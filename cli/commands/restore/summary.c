/*
 * summary - ends the undo in a watched folder with a few names of each kind, because a line for each
 * of a thousand files would bury the one that matters.
 *
 * All lines go to a list, .knarr/restore-TIME.txt in the folder. Each is written at once, so after a
 * kill the list still says what we have replaced. If the list cannot be written, we print it.
 *
 * Root may be writing into a folder of another user. So we follow no link, and open no file that
 * exists. The list is private, and that user gets it only if it names nothing from the directories of
 * others.
 */
#include "cli/commands/restore/restore.h"

#include "base/memory.h"
#include "base/system/nofollow.h"
#include "cli/output/text.h"
#include "client/tree/shared_sync.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char *const headings[SUMMARY_KINDS] = {
    [SUMMARY_CREATED] = "Brought back",
    [SUMMARY_REPLACED] = "Replaced, with the newer content kept as a version",
    [SUMMARY_SET_ASIDE] = "Replaced, with the newer content set aside",
    [SUMMARY_MODE] = "Given the earlier mode",
    [SUMMARY_OWNER] = "Given the earlier owner, ACL or attributes",
    [SUMMARY_GROWN] = "Left, because nothing was lost",
    [SUMMARY_SKIPPED] = "Not replaced",
    [SUMMARY_FAILED] = "Not restored",
    [SUMMARY_OLDER] = "In an older version, because no backup has the wanted one",
    [SUMMARY_DOUBTED] = "Perhaps not as at that time",
    [SUMMARY_NEWER] = "New since that time, and not deleted",
    [SUMMARY_YOUNGER] = "New since that time, and perhaps damaged",
    [SUMMARY_UNVOUCHED] = "Perhaps forged by a worker or a bucket",
};

struct summary {
    struct restore *restore;
    struct {
        uint64_t count;
        char *samples[SAMPLES_MAX];
    } kinds[SUMMARY_KINDS];

    int directory, fd;        /* .knarr, and the list; -1 until the first line */
    char *name, *path;        /* of the list */
    char *interrupt_text;     /* says where it is */
    struct bytes lines;       /* that it has, in case we must print them */
    bool is_printed;          /* instead of written */
    struct stat top;          /* of the folder */
    bool names_foreign_files; /* in a directory that does not belong to the folder's owner */
};

struct summary *
summary_new(struct restore *restore)
{
    struct summary *self = memory_new(sizeof *self);

    *self = (struct summary){ restore, .directory = -1, .fd = -1 };
    self->name = memory_print("restore-%s.txt", restore->folder.time);
    self->path =
        memory_print("%s/" INTERNAL_PREFIX "/%s", restore->folder.settings->directory, self->name);
    self->interrupt_text = memory_print("\nThe files so far are listed in %s\n", self->path);
    return self;
}

/* ---- the list -------------------------------------------------------------------------------- */

/* False: see errno. */
static bool
create_list(struct summary *self)
{
    const int top_fd = self->restore->folder.top_fd;

    errno = ENOENT;
    if (top_fd >= 0 && fstat(top_fd, &self->top) == 0)
        self->directory = local_make_private_directory(top_fd, INTERNAL_PREFIX, &self->top);
    if (self->directory >= 0)
        self->fd = openat(self->directory, self->name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
            S_IRUSR | S_IWUSR);
    if (self->fd >= 0)
        interrupt_print(self->interrupt_text);
    return self->fd >= 0;
}

/* Give up the file, which also frees its room for the restore. */
static void
print_list(struct summary *self, int error)
{
    interrupt_print(NULL);
    if (self->fd >= 0) {
        close(self->fd);
        unlinkat(self->directory, self->name, 0);
    }
    self->fd = -1;
    self->is_printed = true;
    progress_end(&self->restore->progress);
    call_notice("%s cannot be written (%s), so the list follows here", self->path, strerror(error));
    fputs(bytes_text(&self->lines), stdout);
    fflush(stdout);
    bytes_free(&self->lines);
}

/* An attacker has chosen some of the names, and the user will show the list on her terminal. */
static void
add_escaped(struct bytes *lines, const char *line)
{
    char *escaped;
    size_t length;
    FILE *buffer = open_memstream(&escaped, &length);

    if (!buffer)
        memory_exhausted();
    text_print_cut(buffer, line, SIZE_MAX);
    fputc('\n', buffer);
    fclose(buffer);
    bytes_add(lines, (struct view){ escaped, length });
    free(escaped);
}

static void
write_line(struct summary *self, const char *line)
{
    size_t written = self->lines.length;
    ssize_t count = 0;

    add_escaped(&self->lines, line);
    if (self->fd < 0 && !create_list(self))
        count = -1;
    for (; count >= 0 && written < self->lines.length; written += (size_t) count)
        count = write(self->fd, self->lines.at + written, self->lines.length - written);
    if (count < 0)
        print_list(self, errno);
}

static bool
is_below_foreign_directory(const struct summary *self, const char *path)
{
    const struct restore_folder *folder = &self->restore->folder;
    char *above = memory_print("%s", restore_folder_below_top(folder, path));
    bool is_foreign = false;
    struct stat found;

    for (char *slash = strrchr(above, '/'); slash && !is_foreign; slash = strrchr(above, '/')) {
        *slash = '\0';
        is_foreign =
            !nofollow_stat(folder->top_fd, above, &found) || found.st_uid != self->top.st_uid;
    }
    free(above);
    return is_foreign;
}

static bool
may_hand_over(const struct summary *self)
{
    return geteuid() == 0 && self->top.st_uid != 0 && !self->names_foreign_files;
}

static void
close_list(struct summary *self)
{
    int error;

    if (may_hand_over(self))
        (void) !fchown(self->fd, self->top.st_uid, self->top.st_gid);
    error = shared_sync_alone(self->fd);
    if (error)
        print_list(self, error);
    else
        close(self->fd);
    interrupt_print(NULL);
}

/* ---- the summary ----------------------------------------------------------------------------- */

bool
summary_has_enough(const struct summary *self, enum summary_kind kind)
{
    return self && self->kinds[kind].count >= SAMPLES_MAX;
}

void
summary_add(struct summary *self, enum summary_kind kind, const char *path, const char *line,
    const char *sample)
{
    if (!summary_has_enough(self, kind))
        self->kinds[kind].samples[self->kinds[kind].count] = memory_print("%s", sample);
    self->kinds[kind].count++;
    if (self->is_printed) {
        progress_end(&self->restore->progress);
        text_line(stdout, "%s", line);
        fflush(stdout);
        return;
    }
    write_line(self, line);
    if (may_hand_over(self))
        self->names_foreign_files = is_below_foreign_directory(self, path);
}

static void
print_kind(struct summary *self, enum summary_kind kind)
{
    const uint64_t count = self->kinds[kind].count;
    char number[TEXT_FIELD_BYTES];

    printf("%s: %s file%s\n", headings[kind], text_count(count, number), count == 1 ? "" : "s");
    for (size_t i = 0; i < count && i < SAMPLES_MAX; i++) {
        text_line(stdout, "    %s", self->kinds[kind].samples[i]);
        free(self->kinds[kind].samples[i]);
    }
    if (count > SAMPLES_MAX)
        printf("    and %s more\n", text_count(count - SAMPLES_MAX, number));
}

void
summary_end(struct summary **summary)
{
    struct summary *self = *summary;

    if (!self)
        return;
    if (self->fd >= 0)
        close_list(self);
    for (enum summary_kind kind = 0; kind < SUMMARY_KINDS; kind++)
        if (self->kinds[kind].count > 0)
            print_kind(self, kind);
    if (self->lines.length > 0)
        text_line(stdout, "The whole list is in %s", self->path);
    if (self->directory >= 0)
        close(self->directory);
    bytes_free(&self->lines);
    free(self->interrupt_text);
    free(self->path);
    free(self->name);
    free(self);
    *summary = NULL;
}
