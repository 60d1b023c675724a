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

#include "base/system/nofollow.h"
#include "cli/output/text.h"
#include "client/tree/local.h"
#include "client/tree/shared_sync.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char *const headings[SUMMARY_KINDS] = {
    [RESTORE_CREATED] = "Brought back",
    [RESTORE_REPLACED] = "Replaced, with the newer content kept as a version",
    [SUMMARY_SET_ASIDE] = "Replaced, with the newer content set aside",
    [RESTORE_DELETED] = "Deleted, and kept as a version",
    [SUMMARY_MOVED_AWAY] = "Deleted, and set aside",
    [RESTORE_MODE_SET] = "Given the earlier mode",
    [RESTORE_OWNERS_SET] = "Given the earlier owner",
    [RESTORE_ATTRIBUTES_SET] = "Given the earlier ACL or attributes",
    [RESTORE_NEWER] = "New since that time, and not deleted",
    [RESTORE_CHANGED] = "Not replaced",
    [RESTORE_BLOCKED] = "Hidden by a directory",
    [RESTORE_IN_USE] = "In use",
    [RESTORE_UNKNOWN] = "Not deleted, because the backups lack that time",
    [RESTORE_UNSEEN] = "Left, because they seem to be of that time",
    [RESTORE_FAILED] = "Not restored",
    [RESTORE_OLDER] = "In an older version, because no backup has the wanted one",
    [RESTORE_DOUBTED] = "Perhaps not as at that time",
    [RESTORE_SHARED] = "With the old content still in another place",
    [RESTORE_UNVOUCHED] = "Perhaps forged by a worker or a bucket",
};

struct summary {
    struct restore_command *restore;
    struct {
        uint64_t count;
        char *samples[SAMPLES_MAX];
    } kinds[SUMMARY_KINDS];

    int top_fd, directory, fd; /* the folder, .knarr, and the list; -1 until the first line */
    char *name, *path;         /* of the list */
    char *interrupt_text;      /* says where it is */
    struct bytes lines;        /* that it has, in case we must print them */
    bool is_printed;           /* instead of written */
    struct stat top;           /* of the folder */
    bool names_foreign_files;  /* in a directory that does not belong to the folder's owner */
};

struct summary *
summary_new(struct restore_command *restore)
{
    struct summary *self = memory_new(sizeof *self);

    *self = (struct summary){ restore, .top_fd = -1, .directory = -1, .fd = -1 };
    self->name = memory_print("restore-%s.txt", restore->run_name);
    self->path =
        memory_print("%s/" INTERNAL_PREFIX "/%s", restore->options.folder->directory, self->name);
    self->interrupt_text = memory_print("\nThe files so far are listed in %s\n", self->path);
    return self;
}

/* ---- the list -------------------------------------------------------------------------------- */

/* False: see errno. */
static bool
create_list(struct summary *self)
{
    self->top_fd = local_open_top(self->restore->options.folder->directory);
    if (self->top_fd >= 0 && fstat(self->top_fd, &self->top) == 0)
        self->directory = local_make_private_directory(self->top_fd, INTERNAL_PREFIX, &self->top);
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
    const char *below = path + strlen(self->restore->options.copy);
    char *above = memory_print("%s", below + (*below == '/'));
    bool is_foreign = false;
    struct stat found;

    for (char *slash = strrchr(above, '/'); slash && !is_foreign; slash = strrchr(above, '/')) {
        *slash = '\0';
        is_foreign =
            !nofollow_stat(self->top_fd, above, &found) || found.st_uid != self->top.st_uid;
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
summary_has_enough(const struct summary *self, unsigned kind)
{
    return self && self->kinds[kind].count >= SAMPLES_MAX;
}

void
summary_add(struct summary *self, unsigned kind, const char *path, const char *line,
    const char *sample)
{
    if (headings[kind] && !summary_has_enough(self, kind))
        self->kinds[kind].samples[self->kinds[kind].count] = memory_print("%s", sample);
    self->kinds[kind].count += headings[kind] != NULL;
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
print_kind(struct summary *self, unsigned kind)
{
    const uint64_t count = self->kinds[kind].count;
    const bool is_given_up =
        self->restore->options.gives_up && (kind == RESTORE_REPLACED || kind == RESTORE_DELETED);
    const char *heading = !is_given_up ? headings[kind]
        : kind == RESTORE_DELETED      ? "Deleted"
                                       : "Replaced";
    char number[TEXT_FIELD_BYTES];

    printf("%s: %s file%s\n", heading, text_count(count, number), count == 1 ? "" : "s");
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
    for (unsigned kind = 0; kind < SUMMARY_KINDS; kind++)
        if (self->kinds[kind].count > 0)
            print_kind(self, kind);
    if (self->lines.length > 0)
        text_line(stdout, "The whole list is in %s", self->path);
    if (self->directory >= 0)
        close(self->directory);
    if (self->top_fd >= 0)
        close(self->top_fd);
    bytes_free(&self->lines);
    free(self->interrupt_text);
    free(self->path);
    free(self->name);
    free(self);
    *summary = NULL;
}
