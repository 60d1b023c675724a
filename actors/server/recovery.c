/*
 * recovery - the supervisor's part of a recovery or a drill (actors/recovery/recovery.h).
 *
 *     lock ──▶ backups, recovery ──▶ `recovering` ──▶ files ──▶ catalog ──▶ marker ──▶ no `recovering`
 *
 * The catalog has a single commit, and no server starts while .knarr/recovering exists. So a recovery
 * may end at any moment, and the same command goes on.
 *
 * A promotion after a loss is a recovery whose destination is the named backup itself. It leaves
 * `recovering` to the command, which must change ov.conf first (promotion.h).
 */
#include "actors/recovery/recovery.h"
#include "actors/catalog/catalog.h"
#include "actors/encryption/key_store.h"
#include "actors/journal/notes.h"
#include "actors/server/places/bucket_lease.h"
#include "actors/server/places/primary.h"
#include "actors/server/places/rewind.h"
#include "actors/server/places/timed_place.h"
#include "actors/server/promotion.h"
#include "actors/server/serve.h"
#include "actors/server/server.h"
#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/moment.h"
#include "base/names/shell.h"
#include "conf/changes.h"

#include <czmq.h>
#include <sys/param.h>

enum { STOP_MS = 1000 };
enum {
    BUCKET_FENCE_MS = 15000
}; /* the old server's last change has arrived: see backup/claim/claim.c */

struct offline_recovery {
    struct recovery_destination target; /* first: the actor hands back a pointer to it */
    struct recovery_options *options;
    struct server server;
    struct report worker_failure;
    uint64_t promoted_s;             /* of our fence; or 0 */
    const struct conf *result;       /* whose primary gets the files */
    struct catalog *drilled_catalog; /* read-only; a drill also works without one */
    bool awaits_fence;               /* the run has ended early, and begins again */
};

void
server_drill(struct server *s, struct envelope *envelope)
{
    const struct message *drill = envelope_message(envelope);
    struct report report;

    if (!s->recovery)
        s->recovery = actor_start(&recovery_actor, "recovery",
            &(struct recovery_args){ .conf = s->conf, .is_beside_server = true }, &report);
    if (s->recovery)
        inbox_post(s->inbox, "recovery", drill, envelope_body(envelope));
    else
        inbox_post(s->inbox, "router",
            &(struct message){ .tag = PAGE_RESPONSE,
                .page_response = { .request = drill->drill.id,
                    .outcome = REFUSED,
                    .cause = report.cause,
                    .reason = view_of(report.text) } },
            NULL);
}

/* ---- the primary --------------------------------------------------------------------------- */

static enum outcome
open_catalog(struct offline_recovery *self, struct report *report)
{
    const struct conf *conf = self->server.conf;
    const enum outcome outcome =
        catalog_open(&self->target.catalog, self->target.directory, report);

    return outcome == DONE ? catalog_use_keys(self->target.catalog, conf->keys,
                                 conf->keys && conf->primary.is_encrypted, report)
                           : outcome;
}

/* Return the command that continues this recovery. The caller frees the text. */
static char *
print_command(const struct recovery_options *options)
{
    char time[MOMENT_BYTES];

    return memory_print("knarr recover%s%s%s%s%s%s%s%s", *options->backup ? " --from " : "",
        *options->backup ? shell_word(options->backup).text : "", options->fences ? " --fence" : "",
        options->at_ns ? " --at " : "", options->at_ns ? moment_print(options->at_ns, time) : "",
        options->overwrites ? " --overwrite" : "", options->is_consistent ? " --consistent" : "",
        options->takes_unlisted ? " --unlisted" : "");
}

/*
 * Record the start of the recovery, and mark the primary. A new place needs its guard before the
 * first file.
 */
static enum outcome
begin_changes(struct recovery_destination *target, struct report *report)
{
    struct offline_recovery *self = (struct offline_recovery *) target;
    const struct conf *conf = self->server.conf;
    char *command = print_command(self->options);
    enum outcome outcome = workspace_set_recovering(&self->server.workspace, command, report);
    struct place place = target->place;

    free(command);
    self->server.workspace.is_new = false;
    memcpy(target->marker.id, target->known.id, PLACE_ID_BYTES);
    if (outcome == DONE && !place.marker.id[0])
        outcome = place_mark_timed(conf, &conf->primary, &target->marker, &place, report);
    if (!target->marker.id[0])
        memcpy(target->marker.id, place.marker.id, PLACE_ID_BYTES);
    return outcome == DONE && !target->catalog ? open_catalog(self, report) : outcome;
}

static enum outcome
load_workspace(struct offline_recovery *self, struct report *report)
{
    struct server *s = &self->server;
    enum outcome outcome = primary_load_known(s->conf, &s->workspace, &self->target.known, report);
    char name[32] = "";

    if (outcome != DONE && report->cause == CAUSE_DAMAGED && !self->options->is_preview) {
        outcome = workspace_set_aside(&s->workspace, s->conf, name, sizeof name, report);
        self->target.known = (struct known_primary){ .is_known = false };
        LOG(ERROR, "set_aside", "reason=%s as=%s", log_quote(".knarr is damaged, and is not used"),
            name);
    }
    self->target.directory = s->workspace.directory;
    self->target.was_interrupted = workspace_check_recovered(s->workspace.directory,
                                       &(struct report){ .cause = CAUSE_NONE }) != DONE;
    return outcome == DONE && self->target.known.is_known ? open_catalog(self, report) : outcome;
}

/*
 * Return true if the catalog knows every write on the primary. The catalog of a recovery lacks the
 * writes that the recovery has only kept, until a start scans the primary. Such a recovery leaves
 * PLACE_SEQ in place, so that a repeated recovery keeps these writes, too.
 */
static bool
describes_primary(const struct recovery_destination *target, struct report *report)
{
    if (ownership_decide_start(&target->known, target->args.place, &target->place, report) ==
        START_UNRECORDED)
        return false;
    return target->known.is_known && strcmp(target->known.id, target->place.marker.id) == 0 &&
        !(target->place.has_seq && journal_passed_seq(target->catalog) > 0);
}

static enum outcome
open_target(struct offline_recovery *self, struct report *report)
{
    struct recovery_destination *target = &self->target;
    struct server *s = &self->server;
    const struct conf_backend *primary = &s->conf->primary;
    enum outcome outcome;

    if (promotion_must_finish(s->conf))
        return workspace_check_recovered(s->workspace.directory, report);
    outcome = server_take_lease(s, true, report);
    if (!place_is_persistent(primary))
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "the primary is in memory. Configure a directory or a bucket first");
    if (outcome == DONE)
        outcome = place_inspect_timed(s->conf, primary, PRIMARY_TIMEOUT_MS, &target->place, report);
    if (outcome == DONE)
        outcome = place_check_encryption(&target->place, &target->args, report);
    if (outcome == DONE)
        outcome = primary_lock(s->conf, &s->conf->primary, &s->workspace, report);
    if (outcome == DONE)
        outcome = load_workspace(self, report);
    if (outcome != DONE)
        return outcome;
    target->is_described = describes_primary(target, report);
    return target->place.marker.name[0] ? REFUSED : DONE; /* the place of a backup */
}

/*
 * Commit the recovered catalog, and end the recovery. While a file is missing, a pending removal
 * could take its last relative from a backup.
 */
static enum outcome
commit(struct offline_recovery *self, struct report *report)
{
    struct recovery_destination *target = &self->target;
    enum outcome outcome = DONE;

    if (target->is_in_place)
        journal_expect_promoted(target->catalog, target->passed_seq);
    else
        outcome = journal_expect_recovered(target->catalog, target->passed_seq, report);
    /* A rewound bucket shows an earlier marker, and our own fence must not stop the new server. */
    target->marker.promoted_s = MAX(target->marker.promoted_s, self->promoted_s);
    if (!target->is_complete)
        catalog_forget_passed(target->catalog, catalog_head(target->catalog));
    if (outcome == DONE)
        outcome = primary_commit_recovery(self->result, target, report);
    if (outcome != DONE || target->is_in_place)
        return outcome;
    return workspace_set_recovering(&self->server.workspace, NULL, report);
}

/* ---- the server ---------------------------------------------------------------------------- */

static enum outcome
check_key(const struct conf *conf, struct report *report)
{
    char *name;

    if (!conf->encrypts || conf->keys)
        return DONE;
    name = key_store_of(conf)->name(conf);
    report_set(report, REFUSED, CAUSE_CONFIG,
        "%s is missing, and the files are encrypted with that key: bring back your copy of the key",
        name);
    free(name);
    return REFUSED;
}

/*
 * If we repeat a recovery whose server has not started yet, give its primary the new number first.
 * Otherwise:
 *
 *     1. A recovery ends with 1, and the operator repeats it, as we advise.
 *     2. We raise the number on the backup, and are then interrupted or refused.
 *     3. She starts the server with the first result, and our own fence stops it.
 *
 * A failure only leaves that risk. Test: a_repetition_does_not_fence_its_own_server, in
 * recover_sweep_story.py.
 */
static void
spare_own_primary(const struct offline_recovery *self, const struct marker *backup)
{
    const struct recovery_destination *target = &self->target;
    const struct conf *conf = self->server.conf;
    struct marker marker = target->place.marker;
    struct report ignored;
    struct place place;

    if (!target->catalog || journal_passed_seq(target->catalog) == 0 || !marker.workspace[0] ||
        strcmp(marker.workspace, backup->workspace) != 0 || marker.promoted_s < backup->promoted_s)
        return;
    marker.promoted_s = MAX(marker.promoted_s, self->promoted_s);
    place_mark_timed(conf, &conf->primary, &marker, &place, &ignored);
}

/* Raise the number `promoted` in the backup's marker. With --at, an intruder's key is no obstacle. */
static enum outcome
mark_promoted(struct offline_recovery *self, const struct conf *conf,
    const struct conf_backend *backup, struct report *report)
{
    struct backend_args args;
    struct marker marker;
    struct place place;

    backend_args_of(conf, backup, &args);
    if (place_inspect_timed(conf, backup, PRIMARY_TIMEOUT_MS, &place, report) != DONE ||
        (self->options->at_ns == 0 && place_check_encryption(&place, &args, report) != DONE))
        return REFUSED;
    if (!place.marker.name[0])
        return report_set(report, REFUSED, CAUSE_NOT_FOUND, "%.200s has no file %s of a backup",
            backup->place, PLACE_MARKER_NAME);
    marker = place.marker;
    self->promoted_s = MAX(marker.promoted_s + 1, clock_wall_ns() / 1000000000);
    if (self->options->fences)
        spare_own_primary(self, &marker);
    marker.promoted_s = self->promoted_s;
    return place_mark_timed(conf, backup, &marker, &place, report);
}

/*
 * Wait until the old server can no longer change a bucket that we have just fenced. A disk needs no
 * wait, because it is locked. Without this (fence_story.py):
 *
 *     1. The old server reads the marker, which allows it changes for ten seconds.
 *     2. We fence it, and read the manifest.
 *     3. It stores another write in the bucket, and acknowledges it. The new server lacks that write.
 *
 * The old server may also have overwritten our marker with its own, so we look at it again.
 */
static enum outcome
await_fence(struct offline_recovery *self, const struct conf *conf,
    const struct conf_backend *bucket, struct report *report)
{
    const uint64_t until_ms = clock_ms() + BUCKET_FENCE_MS;
    struct place place;
    enum outcome outcome = DONE;

    for (uint64_t now = clock_ms(); now < until_ms && outcome == DONE; now = clock_ms()) {
        struct envelope *envelope;

        outcome = server_receive(&self->server, (int) (until_ms - now), &envelope, report);
        envelope_close(&envelope);
    }
    if (outcome == DONE)
        outcome = place_inspect_timed(conf, bucket, PRIMARY_TIMEOUT_MS, &place, report);
    if (outcome == DONE && place.marker.promoted_s != self->promoted_s)
        return report_set(report, RETRY, CAUSE_CONFLICT,
            "another server has written to %.200s just now. Stop it, and repeat this command",
            bucket->place);
    return outcome;
}

/*
 * Fence the old server before the first read, because it may return at any time. A backup that is
 * read-only, full or damaged cannot record the fence. That must not keep anybody from their files,
 * so we only stop if another attempt can succeed. Otherwise the recovery fails at its end.
 */
static enum outcome
fence(struct offline_recovery *self, struct report *report)
{
    const struct conf *conf = self->server.conf;
    const struct conf_backend *backup = place_find_backup(conf, self->options->backup, report);
    const enum outcome outcome = mark_promoted(self, conf, backup, report);

    if (outcome == DONE)
        return backup->bucket ? await_fence(self, conf, backup, report) : DONE;
    if (report->cause == CAUSE_BUSY || report->cause == CAUSE_NETWORK ||
        report->cause == CAUSE_TIMEOUT)
        return outcome;
    self->options->fence_failure = *report;
    self->target.is_unfenced = true;
    return DONE;
}

/* ---- a promotion --------------------------------------------------------------------------- */

/* Return the options that a repetition of this promotion needs. The caller frees the text. */
static char *
print_promotion_options(const struct offline_recovery *self)
{
    const struct conf *conf = self->server.conf;
    struct bytes text = { NULL, 0, 0 };

    bytes_add_text(&text, self->options->is_consistent ? " --consistent" : "");
    for (size_t b = 0; b < conf->backup_count; b++)
        if (self->options->without >> b & 1) {
            bytes_add_text(&text, " --without ");
            bytes_add_text(&text, shell_word(conf->backups[b].name).text);
        }
    return bytes_text(&text);
}

/* Refuse a full disk before the record, which would keep every server from starting. */
static enum outcome
check_writable(const struct offline_recovery *self, struct report *report)
{
    const struct conf_backend *primary = &self->result->primary;
    const enum outcome outcome =
        primary->bucket ? DONE : promotion_try_marker(self->result, primary, report);

    if (outcome == DONE || report->cause != CAUSE_NO_SPACE)
        return outcome;
    return report_set(report, REFUSED, CAUSE_NO_SPACE,
        "the disk of '%s' is full. " ADVICE
        "Make room there, but remove nothing from %.200s, and repeat the command. Or copy the "
        "files back to a new disk: " CMD "knarr recover" CMD_END,
        self->options->backup, primary->place);
}

/* Raise `promoted` in the marker. The role stays until the catalog has the rows. */
static enum outcome
record_and_fence(struct offline_recovery *self, struct report *report)
{
    const struct conf *conf = self->result;
    struct promotion promotion = { .old_name = "" };
    enum outcome outcome = check_writable(self, report);
    char *options;

    if (outcome != DONE)
        return outcome;
    options = print_promotion_options(self);
    snprintf(promotion.backup, sizeof promotion.backup, "%s", self->options->backup);
    snprintf(promotion.place, sizeof promotion.place, "%s", conf->primary.place);
    self->server.workspace.is_new = false;
    outcome = promotion_record(&self->server.workspace, &promotion, options, report);
    free(options);
    if (outcome == DONE)
        outcome = mark_promoted(self, conf, &conf->primary, report);
    fault_point("promotion_fenced");
    return outcome;
}

/*
 * Fence the old server once nothing can refuse the promotion. A disk is locked, but an old server
 * may have changed a bucket since we read its manifest, and may go on for some seconds. So that run
 * ends here, and another follows.
 */
static enum outcome
begin_promotion(struct recovery_destination *target, struct report *report)
{
    struct offline_recovery *self = (struct offline_recovery *) target;
    enum outcome outcome = self->promoted_s > 0 ? DONE : record_and_fence(self, report);

    self->awaits_fence = outcome == DONE && target->args.bucket && !self->awaits_fence;
    if (self->awaits_fence)
        return report_set(report, RETRY, CAUSE_BUSY, "the old server may still write");
    if (outcome == DONE && !target->catalog)
        outcome = open_catalog(self, report);
    if (outcome != DONE)
        return outcome;
    primary_forget_older_backup(target->catalog, self->options->backup);
    return journal_note_promoted(target->catalog, target->marker.id, report);
}

/* Wait until the old server has stopped writing, and forget what the first run has salvaged. */
static enum outcome
prepare_second_run(struct offline_recovery *self, struct report *report)
{
    const enum outcome outcome = await_fence(self, self->result, &self->result->primary, report);

    catalog_close(&self->target.catalog);
    return outcome == DONE ? load_workspace(self, report) : outcome;
}

/* The destination counts as unmarked: its marker is that of a source. */
static enum outcome
open_promoted(struct offline_recovery *self, struct report *report)
{
    struct server *s = &self->server;
    const struct conf_backend *backup = conf_find_backup(s->conf, self->options->backup);
    struct place place;
    enum outcome outcome = place_inspect_timed(s->conf, backup, PRIMARY_TIMEOUT_MS, &place, report);

    memcpy(self->target.marker.id, place.marker.id, PLACE_ID_BYTES);
    if (outcome == DONE)
        outcome = place_check_encryption(&place, &self->target.args, report);
    if (outcome == DONE)
        outcome = promotion_lock(s->conf, backup, &s->workspace, report);
    return outcome == DONE ? load_workspace(self, report) : outcome;
}

/* ---- the run ------------------------------------------------------------------------------- */

/* Refuse to turn a primary with files back unasked. An interrupted recovery goes on. */
static enum outcome
check_overwrite(const struct offline_recovery *self, struct report *report)
{
    char command[256];

    if (self->target.place.is_empty || self->options->overwrites ||
        workspace_read_text(self->target.directory, RECOVERING, command, sizeof command) == 0)
        return DONE;
    return report_set(report, REFUSED, CAUSE_ALREADY_EXISTS,
        "the primary has files. To set aside those that are newer than that time, add "
        "--overwrite. " ADVICE "To keep them and only get earlier files back, see " CMD
        "knarr restore --help" CMD_END);
}

/* Find out whether the named backup is a bucket whose own versions reach back to the time. */
static enum outcome
examine_bucket(struct offline_recovery *self, struct report *report)
{
    const struct conf *conf = self->server.conf;
    const struct conf_backend *backup = place_find_backup(conf, self->options->backup, report);
    enum outcome outcome;

    if (!backup || !backup->bucket)
        return DONE;
    outcome = place_rewind(conf, backup, self->options->at_ns, self->options->warn, report);
    self->target.can_rewind = backup->bucket->as_of_ns > 0;
    backup->bucket->as_of_ns = 0; /* the recovery reads the present manifest first */
    return outcome;
}

/* Open the places, and start the actors. A drill needs no workspace, so its disk may be dead. */
static enum outcome
start(struct offline_recovery *self, struct report *report)
{
    struct server *s = &self->server;
    const bool is_drill = self->options->is_drill;
    enum outcome outcome = check_key(s->conf, report);

    if (is_drill)
        s->workspace.directory = memory_print("%s/.knarr", s->conf->workspace);
    if (outcome == DONE && !is_drill)
        outcome = workspace_open(&s->workspace, s->conf, report);
    if (outcome == DONE && !is_drill)
        outcome = (self->target.is_in_place ? open_promoted : open_target)(self, report);
    if (outcome == DONE && self->options->at_ns > 0)
        outcome = check_overwrite(self, report);
    if (outcome == DONE && self->options->at_ns > 0)
        outcome = examine_bucket(self, report);
    if (outcome == DONE && workers_open(&s->workers, s->conf, false, &self->worker_failure) == DONE)
        self->worker_failure.text[0] = '\0'; /* else the keys may be lost with the machine */
    if (outcome == DONE && self->options->fences)
        outcome = fence(self, report);
    return outcome == DONE ? replication_start_backups(s, report) : outcome;
}

/* Show a summary; the last summary only after the commit. True: ask again, with `*after`. */
static bool
take_summary(struct offline_recovery *self, struct envelope *envelope, char **after,
    enum outcome *outcome, struct report *report)
{
    const struct message_page_response *m = &envelope_message(envelope)->page_response;
    struct view body = body_view(envelope_body(envelope));
    struct message summary;
    char *json;

    *outcome = report_set(report, m->outcome, m->cause, "%.*s", VIEW(m->reason));
    if (*outcome == DONE && !m->more)
        actor_stop(&self->server.recovery);
    if (*outcome == DONE && !m->more && !self->options->is_drill && !self->options->is_preview)
        *outcome = commit(self, report);
    if (*outcome != DONE || !message_next(&body, &summary))
        return false;
    json = view_dup(summary.drilled.json);
    self->options->show(self->options->context, json);
    free(json);
    free(*after);
    *after = view_dup(m->next);
    return m->more;
}

static void
read_disk_keys(const struct offline_recovery *self, struct body *body)
{
    struct bytes packed = { NULL, 0, 0 };

    if (self->drilled_catalog)
        journal_pack_disk_keys(self->drilled_catalog, self->server.conf, &packed);
    body_take(body, &packed);
}

static enum outcome
run(struct offline_recovery *self, struct report *report)
{
    const struct recovery_args args = { self->server.conf,
        .destination = self->options->is_drill ? NULL : &self->target,
        .kit_search = self->options->kit_search, .stopped_catalog = self->drilled_catalog,
        .worker_failure = self->worker_failure.text[0] ? self->worker_failure.text : NULL };
    enum outcome outcome = DONE;
    struct body disk_keys;
    char *after;

    if (!self->server.recovery) /* the backups could not answer a second actor of that name */
        self->server.recovery = actor_start(&recovery_actor, "recovery", &args, report);
    if (!self->server.recovery)
        return REFUSED;
    after = memory_new(1);
    read_disk_keys(self, &disk_keys);
    for (bool has_more = true; has_more;) {
        struct envelope *envelope = NULL;

        inbox_post(self->server.inbox, "recovery",
            &(struct message){ .tag = DRILL,
                .drill = { 1, self->options->reads_all, view_of(self->options->backup),
                    view_of(after), self->options->key_copy } },
            *after ? NULL : &disk_keys);
        while (!envelope && outcome == DONE)
            outcome = server_receive(&self->server, -1, &envelope, report);
        has_more = envelope && take_summary(self, envelope, &after, &outcome, report);
        envelope_close(&envelope);
    }
    free(after);
    return outcome;
}

static void
stop(struct offline_recovery *self)
{
    struct server *s = &self->server;
    uint64_t by_ms;

    actors_stop_by(clock_ms() + PRIMARY_TIMEOUT_MS);
    actor_stop(&s->recovery);
    by_ms = clock_ms() + STOP_MS;
    for (size_t i = 0; i < BACKUPS_MAX; i++)
        self->options->has_hung |= !actor_stop_by(&s->backups[i], by_ms);
    workers_close(&s->workers);
    actor_stop(&s->renewer);
    bucket_lease_free(&s->lease);
    catalog_close(&self->target.catalog);
    catalog_close(&self->drilled_catalog);
    workspace_close(&s->workspace);
    inbox_close(&s->inbox);
}

/* Return true if we write to a primary that already has files. A new one could go elsewhere. */
static bool
fills_old_primary(const struct offline_recovery *self)
{
    return !self->options->is_drill && !self->target.extraction && !self->target.is_in_place &&
        !self->target.place.is_empty;
}

/*
 * Say how to go on with a disk that has filled up. Its space may all belong to the primary, whose
 * files only a running server can remove or move. So if we were only adding a backup's changes to an
 * intact primary, we also name the way to a start. That backup then stays untouched, as before.
 */
static void
advise_room(const struct offline_recovery *self, struct report *report)
{
    const bool only_adds = self->target.adds_fork && !self->options->fences;
    const struct report full = *report;

    report_set(report, RETRY, full.cause,
        "%.270s. " ADVICE "Make room on that disk without removing any of knarr's files, or "
        "enlarge it, and repeat the command%s",
        full.text,
        only_adds
            ? ". Or, so that the server can start, leave out that backup's changes for now: " CMD
              "knarr recover" CMD_END
            : "");
}

/* If earlier versions do not fit, say how a folder without a second copy gets them. False: there is none. */
static bool
advise_restore(const struct offline_recovery *self, struct report *report)
{
    const struct conf *conf = self->server.conf;
    const struct conf_folder *folder = conf->folders, *end = folder + conf->folder_count;
    struct recovery_options newest = *self->options;
    const struct report full = *report;
    char time[MOMENT_BYTES], *command;

    while (folder < end && !conf_takes_placeholders(conf, folder))
        folder++;
    if (folder == end || newest.at_ns == 0 || newest.extraction)
        return false;
    newest.at_ns = 0;
    newest.overwrites = newest.is_consistent = false;
    command = print_command(&newest);
    report_set(report, REFUSED, full.cause,
        "%.130s. " ADVICE "Recover the newest files instead: " CMD "%s" CMD_END
        ". Then start the server, and set %s back: " CMD
        "knarr restore %s --at %s --overwrite%s" CMD_END,
        full.text, command, conf->folder_count > 1 ? "each folder" : "the folder",
        shell_word(folder->path).text, moment_print(self->options->at_ns, time),
        self->options->is_consistent ? " --consistent" : "");
    free(command);
    return true;
}

enum outcome
serve_recovery(struct conf *conf, struct recovery_options *options, struct report *report)
{
    const struct conf *result = options->promoted ? options->promoted : conf;
    struct offline_recovery *self = memory_new(sizeof *self);
    enum outcome outcome;

    if (conf->keys)
        server_forbid_dumps();
    zsys_handler_set(NULL);
    self->options = options;
    self->server = (struct server){ .conf = conf,
        .workspace = { .lock = -1, .primary = -1 },
        .signals = -1,
        .inbox = inbox_open("supervisor") };
    self->result = result;
    self->target = (struct recovery_destination){ .kind = backend_kind_of(result, &result->primary),
        .is_consistent = options->is_consistent && options->at_ns == 0,
        .time = { options->at_ns, options->is_consistent },
        .takes_unlisted = options->takes_unlisted,
        .redone_directory = options->redone_directory,
        .pauses_others = options->fences,
        .extraction = options->extraction,
        .is_in_place = options->promoted != NULL,
        .is_preview = options->is_preview,
        .warn = options->warn,
        .without = options->without,
        .begin = options->promoted ? begin_promotion : begin_changes };
    backend_args_of(result, &result->primary, &self->target.args);
    outcome = start(self, report);
    if (outcome == DONE && options->is_drill && !options->kit_search)
        catalog_open_read_only(&self->drilled_catalog, self->server.workspace.directory,
            &(struct report){ .cause = CAUSE_NONE });
    if (outcome == DONE)
        outcome = run(self, report);
    if (self->awaits_fence && prepare_second_run(self, report) == DONE)
        outcome = run(self, report);
    if (outcome != DONE && report->cause == CAUSE_NO_SPACE && !advise_restore(self, report) &&
        fills_old_primary(self))
        advise_room(self, report);
    stop(self);
    free(self);
    return outcome;
}
