#include "cli/knarrd/restore/restore_internal.h"

#include "actors/journal/journal.h"
#include "actors/reader/prover/proxy.h"
#include "actors/server/keyring.h"
#include "actors/server/places/identity.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/uri.h"
#include "cli/knarr/output/text.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

bool
restore_adds_only(const struct restore *self)
{
    return self->options->is_missing || self->options->is_newer;
}

/* ---- copying ----------------------------------------------------------------------------- */

enum outcome
restore_open(const struct conf *conf, const struct conf_backend *backend,
    const struct backend_kind *kind, struct copier_side *side, struct report *report)
{
    struct backend_args args;

    backend_args_of(conf, backend, &args);
    args.is_reader = backend != &conf->primary;
    args.pool = copier_pool();
    side->kind = kind;
    return kind->open(&side->backend, &args, report);
}

void
restore_close(struct copier_side *side)
{
    if (side->backend)
        side->kind->close(&side->backend);
}

enum outcome
restore_open_source(const struct conf *conf, const struct conf_backend *backup,
    struct copier *copier, struct report *report)
{
    const struct backend_kind *kind = backend_kind_of(conf, backup);
    enum outcome outcome = restore_settle(conf, backup, report);

    copier->is_encrypted = backup->is_encrypted;
    if (outcome == DONE)
        outcome = restore_open(conf, backup, kind, &copier->source, report);
    return outcome == DONE ? restore_open(conf, backup, kind, &copier->listed, report) : outcome;
}

static bool
is_wanted(void *context, const char *path, const struct entry *entry)
{
    const struct restore *self = context;

    return !restore_is_redirected(self, self->backup, path, entry) &&
        !restore_is_removed(self, self->backup, path);
}

/* The catalog shows a change of the path that the backup does not have. */
static bool
is_changed_here(const struct restore *self, const char *path)
{
    struct catalog_row version;

    if (!self->catalog || !catalog_row_get(self->catalog, path, &version))
        return false;
    return version.seq > self->common_seq ||
        journal_is_pending(self->catalog, self->backup->name, path, &version);
}

/*
 * --newer.  A backup that is ahead has the newer version of every file that no client has changed
 * on the primary since.  Without this knowledge, the later time counts.
 */
static bool
is_newer(void *context, const char *path, const struct entry *source, const struct entry *target)
{
    const struct restore *self = context;

    if (!target || source->is_directory || target->is_directory)
        return !target;
    return mtime_is_before(target->mtime_ns, source->mtime_ns) ||
        (self->is_ahead && !is_changed_here(self, path));
}

static void
has_copied(void *context, uint64_t bytes, bool is_end)
{
    struct restore *self = context;

    if (is_end)
        progress_add_file(&self->progress);
    else
        progress_add(&self->progress, bytes);
}

static void
has_skipped(void *context, const char *path)
{
    const struct restore *self = context;

    text_line(stdout,
        "%s is no account, and is left out. To copy it, too: knarr restore %s --missing --force",
        path, self->backup->name);
}

static enum outcome
check_room(const struct restore *self, uint64_t bytes, struct report *report)
{
    const struct copier_side *target = &self->copier.target;
    char needed[TEXT_SIZE_BYTES], left[TEXT_SIZE_BYTES];
    struct report untold;
    struct space space;

    if (!target->kind->space || target->kind->space(target->backend, &space, &untold) != DONE ||
        bytes <= space.free_bytes)
        return DONE;
    return report_set(report, REFUSED, CAUSE_NO_SPACE,
        "the files of '%s' have %s, and there is room for %s at %.200s", self->backup->name,
        text_size(bytes, needed), text_size(space.free_bytes, left), self->conf->primary.place);
}

/* An interruption loses no data, because every file appears complete. */
static void
on_interrupt(int number)
{
    static const char text[] = "\nInterrupted: the same command goes on from here.\n";

    if (write(STDERR_FILENO, text, sizeof text - 1) < 0)
        _exit(1);
    _exit(128 + number);
}

/* Opens the places and counts the files. */
static enum outcome
prepare(struct restore *self, bool is_begun, struct report *report)
{
    const struct conf *conf = self->conf;
    uint64_t files = 0, bytes = 0;
    enum outcome outcome = restore_open_source(conf, self->backup, &self->copier, report);

    if (outcome == DONE)
        outcome = restore_open(conf, &conf->primary, backend_kind_of(conf, &conf->primary),
            &self->copier.target, report);
    if (outcome == DONE)
        outcome = copier_count(&self->copier, &files, &bytes, report);
    if (outcome == DONE && !is_begun && !restore_adds_only(self))
        outcome = check_room(self, bytes, report);
    progress_begin_files(&self->progress, files, bytes);
    return outcome;
}

/* No server starts between restore_begin() and restore_end(). */
static enum outcome
copy_whole(struct restore *self, struct report *report)
{
    enum outcome outcome = restore_set_aside(self, report);

    if (outcome == DONE)
        outcome = restore_begin(self, report);
    if (outcome == DONE)
        outcome = restore_mark(self, &self->conf->primary, report);
    if (outcome == DONE)
        outcome = copier_run(&self->copier, report);
    progress_end(&self->progress);
    if (outcome == DONE)
        outcome = restore_moved(self, self->backup, &self->copier, report);
    if (outcome == DONE)
        restore_from_others(self);
    if (outcome == DONE) /* again, with the highest change that came back */
        outcome = restore_mark(self, &self->conf->primary, report);
    if (outcome == DONE)
        outcome = restore_redirects(self, report);
    if (outcome == DONE)
        outcome = restore_expect(self, report);
    return outcome == DONE ? restore_end(self, report) : outcome;
}

static enum outcome
copy_more(struct restore *self, struct report *report)
{
    enum outcome outcome = self->options->is_newer ? restore_check_ahead(self, report) : DONE;

    if (outcome == DONE)
        outcome = copier_run(&self->copier, report);
    progress_end(&self->progress);
    if (outcome == DONE)
        outcome = restore_moved(self, self->backup, &self->copier, report);
    if (outcome == DONE && self->options->is_newer && !self->options->uri &&
        self->copier.failed == 0) /* otherwise the backup still has newer files */
        outcome = restore_catch_up(self, report);
    return outcome == DONE ? restore_expect(self, report) : outcome;
}

static bool
has_complete_source(const struct restore *self)
{
    for (size_t i = 0; i < self->other_count; i++)
        if (backup_gets_all_files(self->others[i].backup))
            return true;
    return backup_gets_all_files(self->backup);
}

static void
print_end(const struct restore *self, uint64_t began_ms)
{
    const struct copier *copier = &self->copier;
    char files[TEXT_SIZE_BYTES], size[TEXT_SIZE_BYTES], time[TEXT_SIZE_BYTES];

    printf("restored %s file%s, %s, from '%s' in %s\n", text_count(copier->files, files),
        copier->files == 1 ? "" : "s", text_size(copier->bytes, size), self->backup->name,
        text_duration(clock_ms() - began_ms, time));
    if (!restore_adds_only(self) && !has_complete_source(self))
        puts(
            "No backup that was read gets all files. Files that \"excludes\" or \"history\": false "
            "kept from every backup are not back");
    fflush(stdout);
}

enum outcome
restore_check_copied(const struct conf_backend *backup, const struct copier *copier,
    struct report *report)
{
    if (copier->failed == 0)
        return DONE;
    return report_set(report, REFUSED, copier->first.cause,
        "%" PRIu64 " file%s of '%s' could not be copied; the first: %s", copier->failed,
        copier->failed == 1 ? "" : "s", backup->name, copier->first.text);
}

static enum outcome
fill_primary(struct restore *self, struct report *report)
{
    const uint64_t began_ms = clock_ms();
    bool is_begun;
    enum outcome outcome = restore_check_primary(self, &is_begun, report);

    if (outcome == DONE && !restore_adds_only(self))
        restore_look_at_others(self);
    if (outcome == DONE)
        outcome = restore_open_catalog(self, report);
    if (outcome == DONE && !restore_adds_only(self))
        restore_weigh_pending(self);
    if (outcome == DONE)
        outcome = prepare(self, is_begun, report);
    signal(SIGINT, on_interrupt);
    signal(SIGTERM, on_interrupt);
    if (outcome == DONE)
        outcome = (restore_adds_only(self) ? copy_more : copy_whole)(self, report);
    if (outcome == DONE)
        print_end(self, began_ms);
    return outcome == DONE ? restore_check_copied(self->backup, &self->copier, report) : outcome;
}

/* ---- the command ------------------------------------------------------------------------- */

static enum outcome
check_key(const struct conf *conf, struct report *report)
{
    char *name;

    if (!conf->encrypts || conf->keys)
        return DONE;
    name = keeper_of(conf)->name(conf);
    report_set(report, REFUSED, CAUSE_CONFIG,
        "%s is missing, and the backup is encrypted with it: bring back your copy of the key",
        name);
    free(name);
    return REFUSED;
}

enum outcome
restore_open_workspace(struct restore *self, struct report *report)
{
    const enum outcome outcome = workspace_open(&self->workspace, self->conf, report);

    if (outcome == DONE || report->cause != CAUSE_CONFLICT)
        return outcome;
    return report_set(report, REFUSED, CAUSE_CONFLICT,
        "a server runs on %.200s: stop the server first", self->conf->workspace);
}

static enum outcome
run(struct restore *self, struct report *report)
{
    enum outcome outcome = restore_find_backup(self, report);

    if (outcome == DONE)
        outcome = check_key(self->conf, report);
    if (outcome == DONE)
        outcome = restore_become_owner(self, true, report);
    if (outcome == DONE)
        outcome = restore_open_workspace(self, report);
    if (outcome == DONE)
        outcome = workers_visit(&self->workers, self->conf, false, report);
    if (outcome == DONE)
        outcome = restore_check_backup(self, report);
    if (outcome == DONE)
        outcome = (self->options->is_in_place ? restore_in_place : fill_primary)(self, report);
    if (outcome != DONE || self->warnings == 0)
        return outcome;
    return report_set(report, REFUSED, CAUSE_NOT_FOUND,
        "the server can start, but files may be missing or old: see the lines above");
}

static void
advise_root(const struct restore *self, struct report *report)
{
    const size_t used = strlen(report->text);

    if (report->cause == CAUSE_PERMISSION_DENIED && geteuid() != 0)
        snprintf(report->text + used, sizeof report->text - used, ". As root: knarr restore %s",
            self->options->name);
}

void
restore_leave(struct restore *self)
{
    restore_close(&self->copier.source);
    restore_close(&self->copier.listed);
    restore_close(&self->copier.target);
    workers_leave(&self->workers);
    catalog_close(&self->catalog);
    workspace_close(&self->workspace);
}

enum outcome
restore(struct conf *conf, const struct restore_options *options, struct report *report)
{
    struct restore self = { .conf = conf,
        .options = options,
        .trusts_removals = options->is_missing || options->is_newer,
        .workspace = { .lock = -1, .primary = -1 } };
    char path[PATH_BYTES_MAX + 1] = "/";
    enum outcome outcome = DONE;

    if (options->uri)
        outcome = uri_to_path(view_of(options->uri), view_of(conf->default_account),
            view_of(conf->default_user), path, report);
    self.copier = (struct copier){ .start = path,
        .takes = options->is_newer ? is_newer : NULL,
        .is_whole = !options->is_missing && !options->is_newer,
        .takes_foreign = options->is_forced,
        .has_skipped = has_skipped,
        .is_wanted = is_wanted,
        .has_copied = has_copied,
        .context = &self };
    if (outcome == DONE)
        outcome = run(&self, report);
    if (outcome != DONE)
        advise_root(&self, report);
    restore_leave(&self);
    return outcome;
}
