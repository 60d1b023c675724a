/*
 * extract - `recover [PATH] --to DIR`: only the files, without a server.
 *
 * An ordinary recovery runs in a hidden workspace inside DIR, with a plain primary, and tree.c then
 * moves the files up. The workspace stays until nothing is missing, and allows the next run in DIR.
 * That run begins with a new catalog, and fetches only what neither DIR nor the primary has. So it
 * does not matter where the last run has stopped.
 *
 * No byte of the backup changes. After a crash, its last changes may be only in its intake log. A copy
 * of the log is then redone in the workspace, and the recovery reads these files first.
 */
#include "cli/commands/recover/recover_internal.h"

#include "actors/manifest/intake.h"
#include "actors/policy/rules.h"
#include "actors/recovery/recovery.h"
#include "actors/server/serve.h"
#include "base/disk.h"
#include "base/names/path.h"
#include "base/names/shell.h"
#include "base/names/uri.h"
#include "cli/output/recovered.h"
#include "cli/output/text.h"
#include "conf/changes.h"
#include "conf/places.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <sys/stat.h>
#include <unistd.h>

#define LOG_COPY "log" /* in the workspace */
#define STATE INTERNAL_PREFIX
#define KEPT_LOG INTERNAL_PREFIX "-" RECOVERY_LOG /* in DIR */

enum { COPY_BYTES = 1 << 20, SEGMENTS_MAX = 8 }; /* twice as many as a backup keeps */

/* ---- the copy of the log ------------------------------------------------------------------- */

/*
 * Copy a regular file into the directory `to`, up to the size of a segment. A running server may
 * have removed the file meanwhile.
 */
static bool
copy_file(const char *to, int from, const char *name)
{
    const int source = openat(from, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    char *copy = places_below(to, name);
    struct stat found;
    const bool is_file = source >= 0 && fstat(source, &found) == 0 && S_ISREG(found.st_mode);
    const int target = is_file ? open(copy, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600) : -1;
    char *buffer = memory_new(COPY_BYTES);
    bool is_ok = target >= 0 ||
        (!is_file && (source >= 0 || errno == ENOENT || errno == ELOOP || errno == ENXIO));
    ssize_t got = COPY_BYTES;

    for (off_t at = 0; target >= 0 && is_ok && got == COPY_BYTES && at < INTAKE_SEGMENT_BYTES;
         at += got) {
        got = disk_read_all(source, buffer, COPY_BYTES, at);
        is_ok = got >= 0 && disk_write_all(target, buffer, (size_t) got, at) == 0;
    }
    if (source >= 0)
        close(source);
    if (target >= 0)
        close(target);
    free(buffer);
    free(copy);
    return is_ok;
}

struct log_copy {
    const char *directory;
    unsigned count;
};

/* Anybody who could write to the backup may have left files in the log that would fill our disk. */
static bool
copy_if_segment(void *context, int from, const char *name)
{
    struct log_copy *self = context;

    if (fnmatch("????????????????.wal", name, 0) != 0)
        return true;
    errno = EFBIG;
    return ++self->count <= SEGMENTS_MAX && copy_file(self->directory, from, name);
}

static enum outcome
redo_copy(const char *name, const char *copy, struct report *report)
{
    const struct backend_kind *kind = backend_kind_find("local");
    const struct backend_args args = { .name = name, .place = copy };
    struct backend *backend;
    enum outcome outcome = kind->open(&backend, &args, report);

    if (outcome != DONE)
        return outcome;
    outcome = intake_redo(kind, backend, &args, report);
    kind->close(&backend);
    return outcome;
}

/* Open the directory of the backup's log. -1: there is none. A link could lead root anywhere. */
static int
open_log(const struct recovery *self)
{
    char *path = self->draft.disk ? places_below(self->probe->backups->place, INTAKE_NAME) : NULL;
    const int log = path ? open(path, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC) : -1;

    free(path);
    return log;
}

/* Copy the backup's log into a new directory, and redo its changes there. */
static enum outcome
redo_log(struct recovery *self, int log, const char *copy)
{
    char *from = memory_print("%s/" INTAKE_NAME, self->probe->backups->place);
    char *to = memory_print("%s/" INTAKE_NAME, copy);
    const bool is_copied = files_remove_tree(copy) && mkdir(copy, 0700) == 0 &&
        mkdir(to, 0700) == 0 &&
        (files_each(log, copy_if_segment, &(struct log_copy){ to, 0 }) || errno == ENOENT);
    const enum outcome outcome = is_copied
        ? redo_copy(self->draft.name, copy, &self->report)
        : report_errno_at(&self->report, errno, from, "cannot copy %.200s", from);

    free(from);
    free(to);
    return outcome;
}

/* ---- the recovery --------------------------------------------------------------------------- */

/* Take the escaping of the bucket's keys from the old settings, if there are any. */
static void
take_escaping(const struct recovery *self, const struct conf *conf, struct bucket *bucket)
{
    const struct conf_backend *old = conf ? conf_find_backup(conf, self->place.marker.name) : NULL;

    if (old && old->bucket) {
        free(bucket->escaped);
        bucket->escaped = memory_print("%s", old->bucket->escaped);
    }
}

/* Give the settings the keys, which lie in no file. The primary stays plain. */
static void
complete_settings(struct recovery *self, const struct conf *old)
{
    struct conf *conf = self->conf;

    conf->encrypts = self->draft.encrypts;
    conf->allows_plain = self->is_unverified;
    conf->keys = conf->encrypts || conf->allows_plain ? keys_hold(self->keys) : NULL;
    conf->backups[0].is_read_only = true;
    conf->backups[0].is_encrypted =
        self->draft.encrypts && self->place.encryption != ENCRYPTION_NONE;
    origin_share_bucket(self, conf);
    if (conf->backups[0].bucket && !self->configured)
        take_escaping(self, old, conf->backups[0].bucket);
}

static enum outcome
parse_settings(struct recovery *self, char *workspace)
{
    struct draft draft = self->draft;

    draft.directory = workspace;
    draft.port = HTTP_PORT;
    draft.vault = NULL;
    conf_free(&self->conf);
    return draft_parse(&draft, &self->conf, &self->report);
}

/* The first settings only refuse an overlap with the backup, before we create anything. */
static enum outcome
prepare(struct recovery *self, const struct conf *old, const char *directory, struct outdir *outdir)
{
    char *workspace = places_below(directory, OUTDIR_WORKSPACE);
    enum outcome outcome = origin_check_kit(self, old);

    if (outcome == DONE)
        outcome = parse_settings(self, workspace);
    if (outcome == DONE)
        outcome = outdir_open(self, outdir);
    if (outcome == DONE && !outdir_remove(outdir, STATE))
        outcome =
            report_errno_at(&self->report, errno, workspace, "cannot write to %.200s", workspace);
    if (outcome == DONE)
        outcome = parse_settings(self, outdir->workspace.path);
    if (outcome == DONE)
        complete_settings(self, old);
    free(workspace);
    return outcome;
}

/* Keep the log beside the files if it names a path. */
static bool
keep_log(const struct outdir *outdir)
{
    const char *log = STATE "/" RECOVERY_LOG;
    struct stat found;

    return disk->statat(outdir->workspace.fd, log, &found) == 0 && found.st_size > 0
        ? renameat(outdir->workspace.fd, log, outdir->top.fd, KEPT_LOG) == 0
        : unlinkat(outdir->top.fd, KEPT_LOG, 0) == 0 || errno == ENOENT;
}

struct display {
    const struct outdir *outdir;
    struct recovered *recovered;
};

/* Show a summary, whose reasons may name the workspace. */
static bool
show(void *display, const char *json)
{
    const struct display *self = display;
    char *reworded = pinned_reword(&self->outdir->workspace, json, OUTDIR_WORKSPACE);
    const bool goes_on = recovered_show(self->recovered, reworded);

    free(reworded);
    return goes_on;
}

static enum outcome
recover_files(struct recovery *self, const struct outdir *outdir, struct extraction *extraction,
    struct recovered *recovered)
{
    const int log = extraction->reads_primary ? -1 : open_log(self);
    char *copy = log >= 0 ? places_below(outdir->workspace.path, LOG_COPY) : NULL;
    struct recovery_options options = { .backup = self->draft.name,
        .redone_directory = copy,
        .is_consistent = self->is_consistent,
        .takes_unlisted = self->takes_unlisted || extraction->reads_primary,
        .at_ns = self->at_ns,
        .overwrites = true,
        .extraction = extraction,
        .show = show,
        .warn = recovered_warn,
        .context = &(struct display){ outdir, recovered } };
    enum outcome outcome = copy ? redo_log(self, log, copy) : DONE;

    if (log >= 0)
        close(log);
    if (outcome != DONE &&
        (self->report.cause == CAUSE_DAMAGED || self->report.cause == CAUSE_TOO_LARGE)) {
        recovered_warn("the backup's log " INTAKE_NAME
                       " is damaged, so the changes of its last seconds may be missing");
        recovered->lacks_changes = true;
        options.redone_directory = NULL;
        files_remove_tree(copy);
        outcome = DONE;
    }
    if (outcome == DONE && self->location && !self->at && !extraction->reads_primary)
        newest_kit_compare(self, extraction->path, options.redone_directory);
    recovered->lacks_changes |= self->newest.ahead != 0;
    if (outcome == DONE)
        outcome = serve_recovery(self->conf, &options, &self->report);
    free(copy);
    progress_end(&recovered->progress);
    if (options.has_hung) {
        fputs("knarr recover: the backup does not answer. Repeat the command.\n", stderr);
        fflush(NULL);
        _exit(EXIT_FAILURE);
    }
    return outcome;
}

/* Fill the directory. `has_all` false: another run may bring more. */
static enum outcome
fill_directory(struct recovery *self, struct outdir *outdir, struct extraction *extraction,
    struct recovered *recovered, bool *has_all)
{
    struct tree *tree;
    enum outcome outcome = tree_open(&tree, outdir, &self->report);

    extraction->find = tree_find;
    extraction->collides = tree_collides;
    extraction->context = tree;
    if (outcome == DONE)
        outcome = recover_files(self, outdir, extraction, recovered);
    *has_all = !extraction->has_faults;
    if (outcome == DONE)
        outcome =
            tree_deliver(tree, self->conf->workspace, extraction->path, has_all, &self->report);
    tree_close(&tree);
    if (outcome == DONE &&
        !(keep_log(outdir) &&
            (*has_all ? outdir_remove_workspace(outdir) : outdir_remove(outdir, STATE))))
        outcome = report_errno(&self->report, errno, "cannot complete %.200s", outdir->top.name);
    return outcome;
}

/* ---- the command --------------------------------------------------------------------------- */

/* Return ./a or ../a as an absolute path if it is in a watched folder; otherwise the word itself. */
static const char *
absolute_if_watched(const char *word, const struct conf *old, char into[PATH_MAX])
{
    const struct view first = { word, strcspn(word, "/") };
    char *path = view_is(first, ".") || view_is(first, "..") ? places_absolute(word) : NULL;

    snprintf(into, PATH_MAX, "%s", path ? path : "");
    free(path);
    for (size_t i = 0; old && *into && i < old->folder_count; i++)
        if (strcmp(into, old->folders[i].path) == 0 ||
            path_is_under(view_of(into), view_of(old->folders[i].path)))
            return into;
    return word;
}

/*
 * Find the PATH in the backup. Apart from a URI, it may be a path of a watched folder on the old
 * machine, or /ACCOUNT/... as in the backup itself.
 */
static enum outcome
resolve_path(struct recovery *self, const struct conf *old, char path[PATH_BYTES_MAX + 1])
{
    char local[PATH_MAX];
    struct view word = view_of(self->only ? absolute_if_watched(self->only, old, local) : "/");
    const char *top = "";
    enum outcome outcome = REFUSED;

    word.length -= word.length > 1 && word.at[word.length - 1] == '/';
    for (size_t i = 0; old && i < old->folder_count && !*top; i++)
        if (view_is(word, old->folders[i].path) ||
            path_is_under(word, view_of(old->folders[i].path))) {
            top = old->folders[i].target;
            word = view_after(word, strlen(old->folders[i].path));
        }
    if (!*top && !view_is(word, "/")) {
        char *uri = conf_s3_expand_uri(old ? &old->s3 : NULL, self->only);

        outcome = uri_to_path(view_of(uri), view_of(old ? old->default_account : "default"),
            view_of("default"), path, &self->report);
        free(uri);
        if (outcome == DONE || word.at[0] != '/')
            return outcome;
    }
    if (snprintf(path, PATH_BYTES_MAX + 1, "%s%.*s", top, VIEW(word)) > PATH_BYTES_MAX ||
        path_flaw(view_of(path)))
        return recovery_refuse(self, "%.200s is not a valid path", self->only);
    return DONE;
}

/* Return the other backups of the old settings that may have acknowledged a write without this one. */
static uint64_t
find_unread(const struct recovery *self, const struct conf *old)
{
    const struct conf_backend *own = old ? settings_find_backup(self, old) : NULL;

    return old ? rules_sole_acknowledgers(old, ~(own ? UINT64_C(1) << (own - old->backups) : 0))
               : 0;
}

static void
advise_unread(const struct recovery *self, const struct conf_backend *backup, const char *finding,
    bool may_be_lost)
{
    const bool is_here = !backup_has_worker(backup);

    recovery_say(self,
        "The backup '%s' %s that '%s' lacks. %s repeat the command%s with %s %s and another "
        "directory for --to.",
        backup->name, finding, self->draft.name,
        may_be_lost ? "If it is lost, go on with these files. Otherwise" : "To get them,",
        is_here ? "" : " on its worker's machine",
        is_here && !self->location ? "--from" : "--location",
        is_here ? shell_word(self->location ? backup->place : backup->name).text : "DIRECTORY");
}

/*
 * A backup that we could not ask is only named, unless it may have acknowledged a write. The other
 * disk has usually burnt, or is somewhere else, and so the command could never succeed.
 */
static void
advise_others(const struct recovery *self, const struct conf *old, uint64_t unread)
{
    for (size_t b = 0; old && b < old->backup_count; b++) {
        const struct conf_backend *backup = &old->backups[b];

        if (self->newest.ahead >> b & 1)
            advise_unread(self, backup, "has later changes", false);
        else if (unread >> b & 1)
            advise_unread(self, backup, "was not read, and may have acknowledged writes", true);
        else if (self->newest.uncompared >> b & 1)
            advise_unread(self, backup, "was not read, and may have later changes", true);
    }
    if (recovery_has_primary(self))
        survivor_advise(self);
    else if (!old && !self->at)
        recovery_say(self,
            OTHERS_UNKNOWN "repeat the command with %s and another directory for --to.",
            self->keys ? "its --location" : "--key FILE or with its --location,");
}

enum outcome
extract(struct recovery *self)
{
    char *directory = places_absolute(self->to);
    struct conf *old = settings_of_old_server(self);
    const uint64_t unread = find_unread(self, old);
    struct recovered recovered = { directory, self->wants_json, .is_only_files = true,
        .lacks_changes = unread != 0, .is_ok = unread == 0 };
    enum outcome outcome =
        directory ? DONE : recovery_refuse(self, "the home directory is unknown");
    struct extraction extraction = { .reads_primary = recovery_has_primary(self) };
    struct outdir outdir = { .top.fd = -1, .workspace.fd = -1 };
    bool has_all = false;

    if (outcome == DONE)
        outcome = resolve_path(self, old, extraction.path);
    if (outcome == DONE)
        outcome = prepare(self, old, directory, &outdir);
    if (outcome == DONE)
        outcome = fill_directory(self, &outdir, &extraction, &recovered, &has_all);
    outdir_close(&outdir, outcome, &self->report);
    if (outcome == DONE || self->newest.ahead != 0) /* PATH may be only on that backup */
        advise_others(self, old, unread);
    if (outcome == DONE && recovery_has_partial_primary(self))
        outcome = recovery_refuse(self,
            "files may be missing, because the recovery of this primary was interrupted");
    if (outcome == DONE && !(recovered.is_ok && has_all))
        outcome = recovery_refuse(self, "files may be missing or old%s",
            has_all ? "" : ". If you repeat the command, it fetches only the rest");
    conf_free(&old);
    free(directory);
    return outcome;
}
