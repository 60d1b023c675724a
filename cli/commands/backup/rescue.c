/*
 * rescue - copies the files that only one place has into a new local directory.
 *
 * A primary that returns after a loss may have answered writes that no backup got. Clients have gone
 * on without them, so only a person can tell where they belong. Once our copies are durable, the
 * place sets its own aside, and the alarm ends. A power cut may have torn such a file. No other copy
 * could repair it, so we deliver its bytes as they are, in a directory of their own.
 *
 * We also copy files that the primary has lost, because its disk may be unable to store them. They
 * stay on the backup, so that a recovery can still bring them to a better disk.
 */

#include "backends/place/marker.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/address.h"
#include "base/names/shell.h"
#include "base/system/nofollow.h"
#include "cli/commands/backup/extras.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/terminal.h"
#include "cli/output/text.h"
#include "client/mirror/local_target.h"
#include "client/pages.h"
#include "client/tree/symlink.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define DAMAGED_DIRECTORY "damaged"

static int is_forced;
static const struct stored_access anybody = { ACCESS_ANYBODY, .group = ACCESS_UNSTATED };

struct rescue {
    struct call *call;
    const char *backup;
    char *directory;
    int top;                    /* the open directory */
    struct bytes paths, copied; /* each with a NUL */
    uint64_t count, failed, damaged, unreplicated, lost;
};

static void
add_path(struct bytes *paths, const char *path)
{
    bytes_add(paths, (struct view){ path, strlen(path) + 1 });
}

static bool
add_file(void *context, const struct knarr_finding *file)
{
    struct rescue *self = context;

    if (extra_can_be_rescued(file)) {
        add_path(&self->paths, file->path);
        self->count++;
        self->unreplicated += extra_is_unreplicated(file);
        self->lost += strcmp(file->kind, "lost") == 0;
    }
    return true;
}

/* ---- the new directory ----------------------------------------------------------------------- */

static char *
default_directory(const char *backup)
{
    const time_t now = time(NULL);
    char text[TEXT_FIELD_BYTES];
    struct tm parts;

    strftime(text, sizeof text, "%Y%m%d-%H%M%S", clock_local(now, &parts));
    return memory_print("knarr-rescued-%s-%s", backup, text);
}

static bool
belongs_to_sudo_user(int directory)
{
    const char *uid = getenv("SUDO_UID");
    struct stat status;

    return uid && fstat(directory, &status) == 0 && status.st_uid == strtoul(uid, NULL, 10);
}

/*
 * Return true if the directory belongs to a primary or a backup. Our copies would be extra files there,
 * and a prune would remove them together with the originals.
 */
static bool
is_inside_place(const char *path)
{
    char *copy = view_dup(view_of(path)), *parent = realpath(dirname(copy), NULL);
    bool is_inside = false;

    for (char *end = parent ? strchr(parent, '\0') : NULL; end && !is_inside;
         end = strrchr(parent, '/')) {
        char *marker;

        *end = '\0';
        marker = memory_print("%s" PLACE_MARKER, parent);
        is_inside = access(marker, F_OK) == 0;
        free(marker);
    }
    free(parent);
    free(copy);
    return is_inside;
}

/* Create and open the directory. It is private, because the files arrive decrypted. -1: see errno. */
static int
create_top(const char *path)
{
    struct new_directory wanted = { { -1, "", path }, .mode = S_IRWXU, .access = anybody };
    const int parent = directory_open_parent(wanted.file);
    int fd, top;

    if (parent < 0)
        return -1;
    local_inherit_owners(belongs_to_sudo_user(parent));
    fd = directory_make_in(&(struct directories){}, parent, &wanted);
    close(parent);
    if (fd < 0)
        return -1;
    errno = EEXIST;
    top = wanted.is_new ? nofollow_open(fd, "", O_RDONLY | O_DIRECTORY) : -1;
    close(fd);
    return top;
}

/*
 * Choose where a file goes, and create its directories. Several files may have one origin, and then
 * all but the first go below a directory with a number. Returns 0 or an errno; free `target->path`.
 */
static int
choose_target(const struct rescue *self, const char *below, const char *origin,
    struct tree_file *target)
{
    char number[TEXT_FIELD_BYTES] = "";

    for (unsigned tries = 1;; tries++) {
        char *shown = memory_print("%s%s%s%s", self->directory, below, number, origin);
        int error;

        *target = (struct tree_file){ self->top, shown + strlen(self->directory) + 1, shown };
        error = directory_make_parents(*target, ACCESSPERMS, ACCESSPERMS);
        if (!error && nofollow_stat(self->top, target->below, &(struct stat){}))
            error = EEXIST; /* or the disk takes two names for the same */
        if ((error != EEXIST && error != ENOTDIR && error != ELOOP) || tries == self->count)
            return error;
        snprintf(number, sizeof number, "/%u", tries + 1);
        free(shown);
    }
}

/* ---- the files ------------------------------------------------------------------------------- */

static void
download(const struct rescue *self, const struct knarr_entry *entry,
    enum knarr_consistency consistency, struct knarr_result *result)
{
    const struct knarr_read_options from_place = { consistency, .backup = self->backup };
    const char *below = consistency == KNARR_AS_STORED ? "/" DAMAGED_DIRECTORY : "";
    struct knarr *knarr = self->call->knarr;
    struct progress progress = { .label = NULL };
    const struct frontend frontend = terminal_frontend(&progress);
    struct target_file file = { entry->uri, entry->mode, entry->mtime_ns, anybody,
        symlink_is_marked(entry), .read_options = &from_place, .frontend = &frontend };
    const int error = choose_target(self, below, path_origin(entry->uri), &file.target);

    knarr_result_clear(result);
    if (error) {
        local_refuse(result, file.target.path, "written", error);
    } else if (!file.is_link || target_copy(knarr, &file, result) != KNARR_DONE) {
        knarr_result_clear(result);
        file.is_link = false; /* a disk without links gets a file with the link's target */
        progress_begin(&progress, local_name(entry->uri), entry->size);
        target_copy(knarr, &file, result);
        progress_end(&progress);
    }
    if (result->outcome == KNARR_DONE)
        text_listing("%s", file.target.path);
    free((char *) file.target.path);
}

static enum exit_code
copy_file(struct rescue *self, const char *path)
{
    struct described copy = { .entry.mode = 0600 };
    struct knarr_result result;

    knarr_describe_copy(self->call->knarr, self->backup, path, described_take, &copy, &result);
    copy.entry.uri = path;
    copy.entry.attributes = copy.attributes;
    if (result.outcome == KNARR_DONE)
        download(self, &copy.entry, KNARR_CONFIGURED, &result);
    if (result.outcome != KNARR_DONE && strcmp(result.cause, cause_name(CAUSE_DAMAGED)) == 0) {
        download(self, &copy.entry, KNARR_AS_STORED, &result);
        self->damaged += result.outcome == KNARR_DONE;
    }
    return call_end(&result);
}

static void
copy_files(struct rescue *self)
{
    for (size_t at = 0; at < self->paths.length; at += strlen(self->paths.at + at) + 1) {
        if (copy_file(self, self->paths.at + at) == EXIT_DONE)
            add_path(&self->copied, self->paths.at + at);
        else
            self->failed++;
    }
}

/* Let the place set these files aside. The server ignores those that are not unreplicated. */
static enum exit_code
confirm(const struct rescue *self, const struct bytes *paths)
{
    enum exit_code code = EXIT_DONE;
    struct knarr_result result;

    for (size_t at = 0; at < paths->length && code == EXIT_DONE; at += strlen(paths->at + at) + 1) {
        pages_ask(self->call->knarr,
            &(struct message){ .tag = RESCUED,
                .rescued = { .backup = view_of(self->backup), .path = view_of(paths->at + at) } },
            &result);
        code = call_end(&result);
    }
    return code;
}

static enum exit_code
rescue_files(struct rescue *self)
{
    const uint64_t count = self->count;

    if (is_inside_place(self->directory))
        return call_failed(
            "%s would be inside a primary or a backup, where a prune could remove it. "
            "Name a directory elsewhere: " CMD "knarr backup rescue %s DIR" CMD_END,
            self->directory, shell_word(self->backup).text);
    self->top = create_top(self->directory);
    if (self->top < 0)
        return call_failed("cannot create the directory %s: %s. Name a new one: " CMD
                           "knarr backup rescue %s DIR" CMD_END,
            self->directory, strerror(errno), shell_word(self->backup).text);
    copy_files(self);
    if (!disk_sync_file_system(self->top))
        return call_failed("cannot sync %s: %s", self->directory, strerror(errno));
    text_line(stdout,
        "Copied %" PRIu64 " of %" PRIu64 " file%s into %s. They are not backed up "
        "there, so put back those that you need.",
        count - self->failed, count, count == 1 ? "" : "s", self->directory);
    if (self->damaged > 0)
        call_notice(
            "%" PRIu64 " of them %s damaged, as happens when the power fails during a write. "
            "%s/" DAMAGED_DIRECTORY " has the bytes as they were stored, not even decrypted",
            self->damaged, self->damaged == 1 ? "is" : "are", self->directory);
    if (confirm(self, is_forced ? &self->paths : &self->copied) != EXIT_DONE)
        return EXIT_FAILED;
    if (self->failed > 0 && !is_forced)
        return call_failed("'%s' keeps the files that could not be copied. Fix the cause and "
                           "repeat this command, or name a directory on another disk: " CMD
                           "knarr backup rescue %s DIR" CMD_END "%s",
            self->backup, shell_word(self->backup).text,
            self->lost < count ? ". To give them up, add --force" : "");
    if (self->lost > 0)
        text_advice(stdout,
            "The status reports the files that the primary has lost until they are back there, or "
            "until you give them up: " CMD "knarr backup accept %s" CMD_END,
            shell_word(self->backup).text);
    return extras_await(self->call, self->backup, extra_is_unreplicated, self->unreplicated);
}

enum exit_code
run_backup_rescue(struct call *call)
{
    struct rescue self = { call, call->arguments[0], .top = -1 };
    struct knarr_result result;
    struct report report;
    enum exit_code code;

    if (call->count > 1 && address_require_local(call->arguments[1], &report) != DONE)
        return call_usage(call, "%s", report.text);
    if (!call_connect(call))
        return call->status;
    self.directory =
        call->count > 1 ? view_dup(view_of(call->arguments[1])) : default_directory(self.backup);
    knarr_findings(call->knarr, self.backup, add_file, &self, &result);
    code = call_end(&result);
    if (code == EXIT_DONE && self.count > 0)
        code = rescue_files(&self);
    else if (code == EXIT_DONE)
        text_advice(stdout,
            "So far, knarr has found nothing to rescue on '%s'. For a new scan: " CMD
            "knarr verify --on %s" CMD_END,
            self.backup, shell_word(self.backup).text);
    if (self.top >= 0)
        close(self.top);
    bytes_free(&self.paths);
    bytes_free(&self.copied);
    free(self.directory);
    return code;
}

const struct poptOption backup_rescue_options[] = {
    { "force", 0, POPT_ARG_NONE, &is_forced, 0,
        "give up the files that cannot be copied; the backup sets them aside, too", NULL },
    POPT_TABLEEND,
};
