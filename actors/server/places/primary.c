#include "actors/server/places/primary.h"

#include "actors/catalog/files.h"
#include "actors/journal/notes.h"
#include "actors/recovery/recovery.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/timed_place.h"
#include "actors/verifier/proxy.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/fault/fault.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/wal/wal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

/* Numbers in the catalog.  The names of the first two end with an id from the primary's marker. */
#define PRIMARY "primary/"
#define WORKSPACE "workspace/"
#define RUN_ID "run"
#define NEXT_RUN_ID "run/next"

enum { INSPECT_MS = 2000, HOST_BYTES = 65, OLDER_NAME_BYTES = MARKER_NAME_BYTES + 16 };
enum { SKIPPED_RUNS = 1 << 14 }; /* see inherit_runs() */

struct startup {
    const struct conf *conf;
    struct workspace *workspace;
    struct known_primary known;
    struct place place;
    uint64_t least_since; /* of the next run */
    bool is_promoted;     /* the node leads by an operator's order */
};

/* ---- the state in the workspace ------------------------------------------------------------- */

static void
take_id(void *context, const char *id)
{
    snprintf(context, PLACE_ID_BYTES, "%s", id);
}

static bool
was_interrupted(const struct known_primary *known)
{
    return known->run_id != 0 && known->next_run_id != known->run_id;
}

static void
read_run_ids(struct catalog *catalog, struct known_primary *known)
{
    known->run_id = catalog_number(catalog, RUN_ID);
    known->next_run_id = catalog_number(catalog, NEXT_RUN_ID);
}

void
primary_drop_unused_run(struct catalog *catalog, struct marker *marker)
{
    const struct server_run *last = marker_last_run(marker);
    struct known_primary known;

    read_run_ids(catalog, &known);
    if (was_interrupted(&known) && last && last->id == known.next_run_id)
        marker->run_count--;
}

static enum outcome
read_catalog(struct startup *self, struct report *report)
{
    struct known_primary *known = &self->known;
    struct catalog *catalog;
    enum outcome outcome = self->workspace->is_read_only
        ? catalog_open_read_only(&catalog, self->workspace->directory, report)
        : catalog_open(&catalog, self->workspace->directory, report);

    if (outcome != DONE || !catalog)
        return outcome;
    known->is_known = catalog_number(catalog, "epoch") > 0 || journal_passed_seq(catalog) > 0;
    catalog_numbers(catalog, PRIMARY, take_id, known->id);
    catalog_numbers(catalog, WORKSPACE, take_id, known->workspace);
    read_run_ids(catalog, known);
    primary_drop_unused_run(catalog, &self->place.marker);
    known->last_seq = catalog_checkpoint_seq(catalog);
    known->least_seq = catalog_number(catalog, PRIMARY_SEQ);
    outcome = catalog_is_broken(catalog, report) ? REFUSED : DONE;
    catalog_close(&catalog);
    return outcome;
}

static enum outcome
read_journal(struct startup *self, int workspace, struct report *report)
{
    const int directory = disk->openat(workspace, "journal", O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    struct wal_found found = { 0 };
    enum outcome outcome;

    if (directory < 0 && errno == ENOENT)
        return DONE;
    if (directory < 0)
        return report_errno(report, errno, "cannot open %s/journal", self->workspace->directory);
    outcome = wal_check(directory, &found, report);
    disk->close(directory);
    if (found.last_seq > self->known.last_seq)
        self->known.last_seq = found.last_seq;
    return outcome;
}

/*
 * Read the state of the workspace. Creates no files, because the disk may not be mounted.
 * Unreadable state is a failure: if it counted as missing, the start could set the journal aside.
 */
static enum outcome
load_known(struct startup *self, struct report *report)
{
    const int workspace =
        disk->openat(AT_FDCWD, self->workspace->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    struct stat found;
    enum outcome outcome = DONE;

    self->known = (struct known_primary){ .is_known = false };
    if (workspace < 0 && errno == ENOENT)
        return DONE;
    if (workspace < 0)
        return report_errno(report, errno, "cannot open %s", self->workspace->directory);
    if (disk->statat(workspace, "catalog.db", &found) == 0)
        outcome = read_catalog(self, report);
    else if (errno != ENOENT)
        outcome =
            report_errno(report, errno, "cannot read %s/catalog.db", self->workspace->directory);
    if (outcome == DONE)
        outcome = read_journal(self, workspace, report);
    disk->close(workspace);
    return outcome;
}

enum outcome
primary_load_known(const struct conf *conf, struct workspace *workspace,
    struct known_primary *known, struct report *report)
{
    struct startup self = { .conf = conf, .workspace = workspace };
    const enum outcome outcome = load_known(&self, report);

    *known = self.known;
    return outcome;
}

/* ---- places -------------------------------------------------------------------------------- */

/*
 * Refuse to start with an empty primary if a backup has files: a disk may not be mounted. Workers
 * connect later, and are not asked.
 */
static enum outcome
check_backups_are_empty(const struct conf *conf, struct report *report)
{
    struct timed_inspection *all = memory_new((conf->backup_count + 1) * sizeof *all), *end = all;
    enum outcome outcome = DONE;

    for (size_t b = 0; b < conf->backup_count; b++) {
        end->kind = backend_kind_find(conf->backups[b].kind);
        if (end->kind)
            backend_args_of(conf, &conf->backups[b], &end++->args);
    }
    timed_place_inspect_all(all, (size_t) (end - all), INSPECT_MS);
    for (const struct timed_inspection *one = all; one < end && outcome == DONE; one++)
        if (one->place.marker.id[0] && !one->place.is_empty)
            outcome = ownership_refuse_empty_start(conf->primary.place, one->args.name,
                &one->place.marker, report);
    free(all);
    return outcome;
}

/*
 * Refuse to start with an empty primary if `recover --location` has written ov.conf, but no file
 * yet. The backups cannot always tell us:
 *
 *     1. The machine reboots while the recovery reads the manifests, or to get a larger disk.
 *     2. The service starts before anybody has mounted the backup's disk.
 *     3. It begins a new workspace, and reports OK without a file.
 *
 * Test: no_empty_server_starts_before_the_first_file, in recover_sweep_story.py.
 */
static enum outcome
check_no_attempt(const struct conf *conf, struct report *report)
{
    char *record = memory_print("%s" ATTEMPT_ENDING, conf->file);
    enum outcome outcome = DONE;

    if (access(record, F_OK) == 0)
        outcome = report_set(report, REFUSED, CAUSE_CONFIG,
            "%.150s is new and empty, but a recovery onto this machine has begun. " ADVICE
            "Is a disk not mounted? Otherwise repeat that command, with --location. To begin "
            "without the files, remove %.150s",
            conf->primary.place, record);
    free(record);
    return outcome;
}

/* Report which server uses the primary. The marker names its workspace, which has the pid. */
static enum outcome
report_other_server(const struct conf *conf, const struct conf_backend *primary,
    struct report *report)
{
    char host[MARKER_USER_BYTES] = "", pid[16] = "";
    struct place place;
    char *colon;

    if (place_inspect_timed(conf, primary, INSPECT_MS, &place, report) == DONE)
        memcpy(host, place.marker.used_by, sizeof host);
    colon = strchr(host, ':');
    if (colon) {
        *colon = '\0';
        workspace_read_text(colon + 1, ".knarr/lock", pid, sizeof pid);
    }
    return report_set(report, REFUSED, CAUSE_CONFLICT, "another server (pid %s on %s) uses %.200s",
        *pid ? pid : "unknown", host[0] ? host : "this machine", primary->place);
}

/* Lock the directory, which two workspaces may share. Some file systems have no locks. */
enum outcome
primary_lock(const struct conf *conf, const struct conf_backend *primary,
    struct workspace *workspace, struct report *report)
{
    if (strcmp(primary->kind, "local") != 0 || workspace->primary >= 0)
        return DONE;
    workspace->primary =
        disk->openat(AT_FDCWD, primary->place, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    if (workspace->primary < 0 || disk->lock(workspace->primary, LOCK_EX) == 0 ||
        errno != EWOULDBLOCK)
        return DONE;
    return report_other_server(conf, primary, report);
}

/* ---- the record of this run ----------------------------------------------------------------- */

void
primary_print_user(const struct conf *conf, char used_by[MARKER_USER_BYTES])
{
    char host[HOST_BYTES] = "";

    gethostname(host, sizeof host - 1);
    snprintf(used_by, MARKER_USER_BYTES, "%s:%s", host, conf->workspace);
    for (char *at = used_by; *at; at++)
        if (*at == '\n')
            *at = '?';
}

/* Return the last seq before this run. If that seq is lost, choose a range that was never used. */
static uint64_t
last_change(const struct startup *self)
{
    const struct server_run *last = marker_last_run(&self->place.marker);
    const uint64_t since = last ? last->since : 0;

    if (!last || (self->known.last_seq > 0 && self->known.last_seq >= since))
        return self->known.last_seq;
    return ((since >> 32) + 1) << 32;
}

static enum outcome
new_marker(const struct startup *self, struct marker *marker, struct report *report)
{
    struct server_run run = { .since = MAX(last_change(self), self->least_since) };
    enum outcome outcome = DONE;

    *marker = self->place.marker;
    if (!marker->workspace[0])
        outcome = marker_make_id(marker->workspace, report);
    if (outcome == DONE && RAND_bytes((unsigned char *) &run.id, sizeof run.id) != 1)
        outcome = report_set(report, REFUSED, CAUSE_INTERNAL,
            "cannot get random numbers from the system");
    run.id = (run.id >> 1) | 1; /* the catalog stores 63 bits */
    marker->seq = run.since;
    marker->used_s = clock_wall_ns() / 1000000000;
    primary_print_user(self->conf, marker->used_by);
    marker_add_run(marker, run);
    return outcome;
}

static enum outcome
commit_number(struct catalog *catalog, const char *name, uint64_t number, struct report *report)
{
    const enum outcome outcome = catalog_set_number(catalog, name, number, report);

    return outcome == DONE ? catalog_checkpoint(catalog, catalog_checkpoint_seq(catalog), report)
                           : outcome;
}

void
primary_read_id(struct catalog *catalog, char id[PLACE_ID_BYTES])
{
    id[0] = '\0';
    catalog_numbers(catalog, PRIMARY, take_id, id);
}

bool
primary_has_workspace(struct catalog *catalog, const struct marker *marker)
{
    char id[PLACE_ID_BYTES] = "";

    catalog_numbers(catalog, WORKSPACE, take_id, id);
    return id[0] && strcmp(id, marker->workspace) == 0;
}

static void
note_id(struct catalog *catalog, const char *prefix, const char *id)
{
    char *name = memory_print("%s%s", prefix, id);

    catalog_forget_numbers(catalog, prefix);
    catalog_note_number(catalog, name, 1);
    free(name);
}

void
primary_note_ids(struct catalog *catalog, const struct marker *marker)
{
    note_id(catalog, PRIMARY, marker->id);
    note_id(catalog, WORKSPACE, marker->workspace);
}

static enum outcome
commit_primary(struct catalog *catalog, const struct marker *marker, struct report *report)
{
    primary_note_ids(catalog, marker);
    catalog_note_bytes(catalog, LEADER_MARKER, view_of(""));
    return commit_number(catalog, RUN_ID, marker_last_run(marker)->id, report);
}

/*
 * Return true if the files of an unguarded primary contradict its plain settings. After a decryption
 * they may only seem to, because clients can store encrypted content.
 */
static bool
seems_encrypted(const struct startup *self, const struct place *found)
{
    return !self->conf->encrypts && !self->conf->allows_plain &&
        self->place.encryption == ENCRYPTION_UNKNOWN &&
        (found->encryption == ENCRYPTION_ALL || found->encryption == ENCRYPTION_MIXED);
}

/* Get arguments with which the catalog tells the plain files. No other thread may use them. */
static void
args_with_records(const struct conf *conf, struct catalog *catalog, struct backend_args *args)
{
    backend_args_of(conf, &conf->primary, args);
    args->encrypted.is_recorded = catalog ? files_is_recorded : NULL;
    args->encrypted.records = catalog;
}

static enum outcome
write_marker(struct startup *self, struct catalog *catalog, const struct marker *marker,
    struct report *report)
{
    struct place place;
    struct backend_args args;
    enum outcome outcome =
        place_mark_timed(self->conf, &self->conf->primary, marker, &place, report);

    if (outcome == DONE && seems_encrypted(self, &place)) {
        args_with_records(self->conf, catalog, &args);
        outcome =
            place_mark(place_kind(self->conf->primary.kind), NULL, &args, marker, &place, report);
    }
    if (outcome == DONE)
        self->place = place;
    return outcome;
}

/*
 * Announce the run in the catalog, then write the marker. The catalog stores two runs, and the
 * marker must end with one of them. So the marker loses an unused run before the catalog gets a new
 * run.
 */
static enum outcome
add_run(struct startup *self, struct catalog *catalog, const struct marker *marker,
    struct report *report)
{
    enum outcome outcome = DONE;

    if (was_interrupted(&self->known))
        outcome = write_marker(self, catalog, &self->place.marker, report);
    if (outcome == DONE)
        outcome = commit_number(catalog, NEXT_RUN_ID, marker_last_run(marker)->id, report);
    return outcome == DONE ? write_marker(self, catalog, marker, report) : outcome;
}

/*
 * Make the new run durable in the marker and in the catalog. Backups get only such runs. If the
 * marker cannot be written, for example on a full disk, the server keeps the id of the last run.
 */
static enum outcome
write_run(struct startup *self, struct catalog *catalog, struct marker *marker,
    struct report *report)
{
    const bool is_durable = marker_find_run(&self->place.marker, self->known.run_id) != NULL;
    const enum outcome outcome = add_run(self, catalog, marker, report);

    if (outcome != DONE && is_durable) {
        LOG(WARN, "marker_not_written", "reason=%s", log_quote(report->text));
        marker->run_count--;
        return DONE;
    }
    if (outcome != DONE)
        return outcome;
    *marker = self->place.marker; /* with the id of a new place */
    return commit_primary(catalog, marker, report);
}

static void
older_name(const char *backup, char name[OLDER_NAME_BYTES])
{
    snprintf(name, OLDER_NAME_BYTES, "unplaced/%s", backup);
}

bool
primary_has_older_backup(struct catalog *catalog, const char *backup)
{
    char name[OLDER_NAME_BYTES];

    older_name(backup, name);
    return catalog_number(catalog, name) > 0;
}

void
primary_forget_older_backup(struct catalog *catalog, const char *backup)
{
    char name[OLDER_NAME_BYTES];

    older_name(backup, name);
    catalog_note_number(catalog, name, 0);
}

/*
 * Record that the configured backups may be older than this new catalog. Then an empty place may be
 * a mount point, and an extra file of a backup may be a lost file, as after a recovery.
 */
static enum outcome
record_older_backups(const struct conf *conf, struct catalog *catalog, struct report *report)
{
    char name[OLDER_NAME_BYTES];
    enum outcome outcome = DONE;

    if (!journal_passed_seq(catalog))
        journal_note_recovery(catalog);
    for (size_t b = 0; b < conf->backup_count && outcome == DONE; b++) {
        older_name(conf->backups[b].name, name);
        outcome = catalog_set_number(catalog, name, 1, report);
    }
    return outcome;
}

static bool
is_new_catalog(const struct known_primary *known)
{
    return !known->is_known && known->next_run_id == 0;
}

/*
 * Continue the runs of the last leader, so that the backups know this node. The node's own last run
 * stays the last, as add_run() needs. Any seq of the last leader may be in use. A node that leaves
 * its cluster skips the seqs of later leaders, too, because a seq names redirected content.
 */
static void
inherit_runs(struct startup *self, struct catalog *catalog)
{
    struct marker *own = &self->place.marker, leader;
    char *text = catalog_text(catalog, LEADER_MARKER);
    uint64_t last = last_change(self);

    marker_parse(&leader, view_of(text));
    free(text);
    if (leader.run_count > 0)
        last = MAX(last, marker_last_run(&leader)->since);
    if (self->conf->cluster.role == AS_SINGLE && journal_has_served_cluster(catalog))
        self->least_since = ((last >> 32) + SKIPPED_RUNS) << 32;
    else if (leader.run_count > 0 || self->conf->cluster.role == AS_LEADER)
        self->least_since = ((last >> 32) + 1) << 32;
    if (leader.run_count == 0)
        return;
    marker_add_run(&leader, (struct server_run){ self->known.run_id, .since = self->least_since });
    memcpy(leader.id, own->id, sizeof leader.id);
    *own = leader;
}

/*
 * Record in the last run that this catalog may lack changes that the backups have: it is new, or
 * belongs to a node that no election has chosen. A recovery has left its own record.
 */
static void
note_lacking_changes(struct startup *self, struct catalog *catalog)
{
    struct marker *marker = &self->place.marker;
    const bool leaves_cluster =
        self->conf->cluster.role == AS_SINGLE && journal_has_served_cluster(catalog);

    if (marker->run_count > 0 && (!self->known.is_known || self->is_promoted || leaves_cluster))
        run_limit_explained(&marker->runs[marker->run_count - 1],
            journal_complete_seq(catalog) + 1);
}

/* Record a new run. `has_past`: the backups may have served another catalog. */
static enum outcome
begin_run(struct startup *self, bool has_past, struct marker *marker, struct report *report)
{
    struct catalog *catalog;
    enum outcome outcome = catalog_open(&catalog, self->workspace->directory, report);

    if (outcome == DONE) {
        inherit_runs(self, catalog);
        note_lacking_changes(self, catalog);
    }
    if (outcome == DONE && has_past && is_new_catalog(&self->known) && !self->place.is_empty)
        outcome = record_older_backups(self->conf, catalog, report);
    if (outcome == DONE && !self->place.marker.id[0] && !self->place.is_empty)
        outcome = journal_expect_import(catalog, report); /* no server of ours wrote these files */
    if (outcome == DONE)
        outcome = new_marker(self, marker, report);
    if (outcome == DONE)
        outcome = write_run(self, catalog, marker, report);
    catalog_close(&catalog);
    return outcome;
}

/* ---- the whole start --------------------------------------------------------------------- */

/* Give up a catalog that does not describe the files. Seqs stay above those of its journal. */
static enum outcome
set_aside(struct startup *self, struct report *report)
{
    char name[32];
    const enum outcome outcome =
        workspace_set_aside(self->workspace, self->conf, name, sizeof name, report);

    self->least_since = self->known.last_seq;
    if (outcome == DONE)
        LOG(WARN, "set_aside", "reason=%s as=%s",
            log_quote(".knarr does not describe the files and was set aside"), name);
    return outcome == DONE ? load_known(self, report) : outcome;
}

static enum outcome
apply_action(struct startup *self, enum start_action action, struct report *report)
{
    switch (action) {
    case START_REFUSE: return REFUSED;
    case START_CONTINUE: break;
    case START_EMPTY: LOG(INFO, "new_workspace", "at=%s", log_quote(self->conf->workspace)); break;
    case START_IMPORT: LOG(INFO, "took_over", "at=%s", log_quote(self->conf->primary.place)); break;
    case START_UNRECORDED:
        LOG(WARN, "catalog_lost", "reason=%s",
            log_quote("no backup keeps a manifest, so the files are imported as they are"));
        return self->known.is_known ? set_aside(self, report) : DONE;
    }
    return DONE;
}

static enum outcome
inspect_for_start(struct startup *self, enum start_action *action, struct report *report)
{
    const struct conf *conf = self->conf;
    const enum outcome outcome =
        place_inspect_timed(conf, &conf->primary, PRIMARY_TIMEOUT_MS, &self->place, report);

    *action = START_REFUSE;
    if (outcome != DONE && report->cause == CAUSE_IO && conf_keeps_manifests(conf) &&
        !conf->cluster.name) {
        const struct report failure = *report;

        return report_set(report, outcome, failure.cause, "%.200s. " ADVICE DEAD_DISK_ADVICE,
            failure.text);
    }
    if (outcome != DONE)
        return outcome;
    if (primary_lock(conf, &conf->primary, self->workspace, report) != DONE ||
        load_known(self, report) != DONE)
        return REFUSED;
    *action = ownership_decide_start(&self->known, conf->primary.place, &self->place, report);
    if (*action == START_EMPTY)
        return check_backups_are_empty(conf, report) == DONE ? check_no_attempt(conf, report)
                                                             : REFUSED;
    if (*action == START_UNRECORDED && conf_keeps_manifests(conf))
        return ownership_refuse_unrecorded(&self->known, conf->primary.place,
            conf->cluster.name != NULL, report);
    return *action == START_REFUSE ? REFUSED : DONE;
}

/*
 * Inspect the primary and the workspace, and decide how to start. Change nothing. Wherever a recovery
 * is the way back, a promotion is the quicker one.
 */
static enum outcome
decide_start(struct startup *self, enum start_action *action, struct report *report)
{
    const enum outcome outcome = inspect_for_start(self, action, report);

    if (outcome == REFUSED && remedy_has_command(report->text, "knarr recover") &&
        conf_keeps_manifests(self->conf) && !self->conf->cluster.name) {
        const struct report refusal = *report;

        report_set(report, REFUSED, refusal.cause, "%s. " PROMOTION_ADVICE, refusal.text);
    }
    return outcome;
}

/*
 * Compare the encryption of the files with the configuration. A start does that when it has marked the primary.
 */
static enum outcome
check_encryption(struct startup *self, struct report *report)
{
    const struct conf *conf = self->conf;
    const bool is_unguarded = self->place.encryption == ENCRYPTION_UNKNOWN && !self->place.is_empty;
    const bool gets_new_key = conf->primary.is_encrypted && !conf->keys;
    struct catalog *catalog = NULL;
    struct backend_args args;
    struct report ignored;
    enum outcome outcome = DONE;

    if (is_unguarded && !conf->encrypts && self->known.is_known)
        catalog_open_read_only(&catalog, self->workspace->directory, &ignored);
    args_with_records(conf, catalog, &args);
    args.is_reader = true;
    if (is_unguarded && !conf->allows_plain)
        outcome =
            place_read_encryption(place_kind(conf->primary.kind), &args, &self->place, report);
    catalog_close(&catalog);
    if (outcome != DONE)
        return outcome;
    if (gets_new_key && self->place.encryption == ENCRYPTION_NONE && !conf->allows_plain)
        return place_refuse_plain(&args, report);
    return place_check_encryption(&self->place, &args, report);
}

enum outcome
primary_check_encryption(const struct conf *conf, struct report *report)
{
    struct startup self = { .conf = conf };
    const enum outcome outcome =
        place_inspect_timed(conf, &conf->primary, PRIMARY_TIMEOUT_MS, &self.place, report);

    return outcome == DONE ? check_encryption(&self, report) : outcome;
}

enum outcome
primary_check(const struct conf *conf, struct workspace *workspace, struct report *report)
{
    struct startup self = { .conf = conf, .workspace = workspace };
    enum start_action action;
    enum outcome outcome;

    if (!place_is_persistent(&conf->primary))
        return DONE;
    outcome = decide_start(&self, &action, report);
    return outcome == DONE ? check_encryption(&self, report) : outcome;
}

bool
primary_is_intact(const struct conf *conf, struct workspace *workspace)
{
    struct startup self = { .conf = conf, .workspace = workspace };
    enum start_action action;
    struct report ignored;

    if (!place_is_persistent(&conf->primary))
        return false;
    return decide_start(&self, &action, &ignored) == DONE
        ? action == START_CONTINUE
        : self.place.marker.format > MARKER_FORMAT ||
            catalog_check_format(workspace->directory, &ignored) != DONE;
}

enum outcome
primary_begin(const struct conf *conf, struct workspace *workspace, bool is_promoted,
    struct marker *primary, uint64_t *since, struct report *report)
{
    struct startup self = { .conf = conf, .workspace = workspace, .is_promoted = is_promoted };
    enum outcome outcome = DONE;

    *primary = (struct marker){ .id = "" };
    if (place_is_persistent(&conf->primary)) {
        enum start_action action;
        struct backend_args args;

        backend_args_of(conf, &conf->primary, &args);
        outcome = decide_start(&self, &action, report);
        if (outcome != DONE)
            return outcome;
        outcome = apply_action(&self, action, report);
        if (outcome == DONE)
            outcome = begin_run(&self, action == START_UNRECORDED, primary, report);
        if (outcome == DONE)
            outcome = place_check_encryption(&self.place, &args, report);
        if (outcome == DONE)
            outcome = primary_lock(conf, &conf->primary, workspace,
                report); /* a new directory exists only now */
    }
    workspace->is_new = workspace->is_new && outcome != DONE;
    *since = outcome == DONE ? primary->seq : 0;
    return outcome == DONE ? DONE : REFUSED;
}

/*
 * Refuse to accept the files of a backup, and files that belong to this workspace: a new catalog
 * would take their damage for the truth, and would lack the redirected files.
 */
static enum outcome
check_acceptable(const struct startup *self, struct report *report)
{
    const struct conf *conf = self->conf;
    const struct marker *found = &self->place.marker;
    const bool is_ours = ownership_is_of_workspace(&self->known, found) ||
        (found->id[0] && (!self->known.id[0] || strcmp(self->known.id, found->id) == 0));

    if (found->name[0]) {
        ownership_decide_start(&self->known, conf->primary.place, &self->place, report);
        return REFUSED;
    }
    if (!is_ours || self->place.is_empty || !conf_keeps_manifests(conf))
        return DONE;
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "%.200s has this server's own files, and only the backups can tell whether they are "
        "right. " ADVICE "If the server does not start, %srun: " CMD "knarr recover" CMD_END,
        conf->primary.place,
        conf->cluster.name ? "move them away and repeat this command, or " : "");
}

enum outcome
primary_accept(const struct conf *conf, struct workspace *workspace, struct report *report)
{
    struct startup self = { .conf = conf, .workspace = workspace };
    struct marker marker;
    enum outcome outcome = primary_lock(conf, &conf->primary, workspace, report);

    if (outcome == DONE)
        outcome =
            place_inspect_timed(conf, &conf->primary, PRIMARY_TIMEOUT_MS, &self.place, report);
    if (outcome == DONE)
        outcome = load_known(&self, report);
    if (outcome == DONE)
        outcome = check_acceptable(&self, report);
    if (outcome == DONE && self.known.is_known)
        outcome = set_aside(&self, report);
    if (outcome == DONE)
        outcome = begin_run(&self, true, &marker, report);
    workspace->is_new = workspace->is_new && outcome != DONE;
    return outcome;
}

/*
 * Commit the catalog, and then write the marker, which says that the rows are back. Seqs go on in a
 * new epoch.
 */
enum outcome
primary_commit_recovery(const struct conf *conf, struct recovery_destination *target,
    struct report *report)
{
    const uint64_t highest =
        MAX(MAX(target->highest_seq, target->known.last_seq), target->place.seq);
    struct startup self = { .conf = conf, .known = target->known, .place.marker = target->marker };
    struct marker *marker = &target->marker;
    enum outcome outcome =
        is_new_catalog(&target->known) ? record_older_backups(conf, target->catalog, report) : DONE;
    const struct server_run *last = marker_last_run(marker);

    primary_print_user(conf, marker->used_by);
    primary_note_ids(target->catalog, marker);
    catalog_note_number(target->catalog, RUN_ID, last ? last->id : 0);
    catalog_note_number(target->catalog, NEXT_RUN_ID, last ? last->id : 0);
    if (outcome == DONE)
        outcome = catalog_checkpoint(target->catalog, ((highest >> 32) + 1) << 32, report);
    fault_point("recovery_committed");
    return outcome == DONE ? write_marker(&self, target->catalog, marker, report) : outcome;
}
