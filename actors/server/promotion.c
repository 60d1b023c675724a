#include "actors/server/promotion.h"

#include "actors/catalog/catalog.h"
#include "actors/journal/notes.h"
#include "actors/manifest/intake.h"
#include "actors/server/keyring.h"
#include "actors/server/places/primary.h"
#include "actors/server/places/timed_place.h"
#include "actors/server/server.h"
#include "actors/verifier/proxy.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/fault/fault.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "base/names/url.h"
#include "base/system/reserve.h"
#include "conf/changes.h"
#include "conf/promotion.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#define OPEN_RECORD INTERNAL_PREFIX "/" RECOVERING
#define CLOSED_RECORD INTERNAL_PREFIX "/promoted"

enum {
    CATCH_UP_MS = 10000,
    SETTINGS_MS = 5000, /* for the command to change ov.conf */
    POLL_MS = 5,
    RECORD_BYTES = 5 * PATH_BYTES_MAX,
};

/* ---- the record: the command, and a line for each field of struct promotion ------------------ */

enum outcome
promotion_record(const struct workspace *workspace, const struct promotion *self,
    const char *options, struct report *report)
{
    char *text =
        memory_print(PROMOTING "%s%s --yes\n%s\n%s\n%s\n%s\n", shell_word(self->backup).text,
            options, self->backup, self->old_name, self->place, self->old_place);
    const enum outcome outcome = workspace_set_recovering(workspace, text, report);

    free(text);
    fault_point("promotion_recorded");
    return outcome;
}

static bool
take_line(char **rest, char *into, size_t capacity)
{
    const char *line = strsep(rest, "\n");

    snprintf(into, capacity, "%s", line);
    return *rest != NULL;
}

static bool
read_record(const struct conf *conf, const char *name, struct promotion *self)
{
    char text[RECORD_BYTES], *rest = text;
    bool is_valid;

    workspace_read_text(conf->workspace, name, text, sizeof text);
    is_valid = view_begins(view_of(strsep(&rest, "\n")), PROMOTING) && rest &&
        take_line(&rest, self->backup, sizeof self->backup) &&
        take_line(&rest, self->old_name, sizeof self->old_name) &&
        take_line(&rest, self->place, sizeof self->place);
    if (is_valid)
        take_line(&rest, self->old_place, sizeof self->old_place);
    if (is_valid && url_has_login(self->place)) /* as 1.0 wrote it */
        url_drop_login(self->place);
    return is_valid;
}

bool
promotion_is_recorded(const struct conf *conf, struct promotion *self)
{
    return read_record(conf, OPEN_RECORD, self);
}

enum outcome
promotion_sync_record(const struct conf *conf, struct report *report)
{
    char *path = memory_print("%s/" OPEN_RECORD, conf->workspace);
    const int fd = disk->openat(AT_FDCWD, path, O_RDONLY | O_CLOEXEC, 0);
    const enum outcome outcome = fd >= 0 && disk->sync(fd) == 0 && disk_sync_parent(path)
        ? DONE
        : report_errno(report, errno, "cannot sync %s", path);

    if (fd >= 0)
        disk->close(fd);
    free(path);
    return outcome;
}

bool
promotion_is_configured(const struct promotion *self, const struct conf *conf)
{
    return strcmp(conf->primary.place, self->place) == 0;
}

bool
promotion_must_finish(const struct conf *conf)
{
    const struct conf_backend *backup;
    struct promotion record;
    struct report ignored;
    struct place place;

    if (!promotion_is_recorded(conf, &record))
        return false;
    if (record.old_name[0] || promotion_is_configured(&record, conf))
        return true;
    backup = conf_find_backup(conf, record.backup);
    return backup &&
        place_inspect_timed(conf, backup, PRIMARY_TIMEOUT_MS, &place, &ignored) == DONE &&
        place.marker.id[0] && !place.marker.name[0];
}

enum outcome
promotion_close_record(const struct conf *conf, struct report *report)
{
    char *open = memory_print("%s/" OPEN_RECORD, conf->workspace);
    char *closed = memory_print("%s/" CLOSED_RECORD, conf->workspace);
    const bool is_closed = disk->renameat(AT_FDCWD, open, AT_FDCWD, closed) == 0 || errno == ENOENT;
    const enum outcome outcome = is_closed && disk_sync_parent(closed)
        ? DONE
        : report_errno(report, errno, "cannot rename %s", open);

    free(open);
    free(closed);
    return outcome;
}

bool
promotion_is_unreported(const struct conf *conf, struct promotion *self)
{
    return read_record(conf, CLOSED_RECORD, self);
}

void
promotion_note_reported(const struct conf *conf)
{
    char *closed = memory_print("%s/" CLOSED_RECORD, conf->workspace);

    if (disk->unlinkat(AT_FDCWD, closed, 0) == 0)
        disk_sync_parent(closed); /* or a power cut could turn the next promotion into a report */
    free(closed);
}

/* ---- the backup's directory ------------------------------------------------------------------ */

static enum outcome
redo_intake(const struct conf *conf, const struct conf_backend *backup, struct report *report)
{
    const struct backend_kind *kind = place_kind(backup->kind);
    struct backend_args args;
    struct backend *backend;
    enum outcome outcome;

    backend_args_of(conf, backup, &args);
    args.must_exist = true;
    args.is_reader = intake_is_flushed(backup->place, report);
    outcome = kind->open(&backend, &args, report);
    if (outcome != DONE)
        return outcome;
    outcome = place_lock(kind, backend, &args, report);
    if (outcome == DONE && !args.is_reader)
        outcome = intake_redo(kind, backend, &args, report);
    kind->close(&backend);
    return outcome;
}

static void
unlock_primary(struct workspace *workspace)
{
    if (workspace->primary >= 0)
        disk->close(workspace->primary);
    workspace->primary = -1;
}

enum outcome
promotion_lock(const struct conf *conf, const struct conf_backend *backup,
    struct workspace *workspace, struct report *report)
{
    const enum outcome outcome = backup->bucket ? DONE : redo_intake(conf, backup, report);

    unlock_primary(workspace);
    return outcome == DONE ? primary_lock(conf, backup, workspace, report) : outcome;
}

/* ---- the swap -------------------------------------------------------------------------------- */

struct swap {
    const struct conf *conf;        /* the new one */
    const struct conf_backend *old; /* NULL: the old primary does not become a backup */
    struct workspace *workspace;
    struct known_primary known;
    struct place place; /* of the new primary */
};

static enum outcome
inspect(const struct conf *conf, const struct conf_backend *backend, struct place *place,
    struct report *report)
{
    const enum outcome outcome =
        place_inspect_timed(conf, backend, PRIMARY_TIMEOUT_MS, place, report);

    if (outcome != DONE || place->marker.id[0])
        return outcome;
    return report_set(report, REFUSED, CAUSE_NOT_FOUND,
        "knarr's files are not at %.200s. Is the disk mounted?", backend->place);
}

enum outcome
promotion_try_marker(const struct conf *conf, const struct conf_backend *backend,
    struct report *report)
{
    struct place place;
    const enum outcome outcome = inspect(conf, backend, &place, report);
    const struct marker unchanged = place.marker;

    return outcome == DONE ? place_mark_timed(conf, backend, &unchanged, &place, report) : outcome;
}

static enum outcome
fence(struct swap *self, const struct conf_backend *old, struct report *report)
{
    struct marker wanted = self->place.marker;
    struct place place;
    enum outcome outcome = inspect(self->conf, old, &place, report);

    if (outcome == DONE && strcmp(place.marker.id, self->known.id) != 0)
        outcome =
            report_set(report, REFUSED, CAUSE_CONFIG, "%.200s is not the old primary", old->place);
    if (outcome != DONE)
        return outcome;
    memcpy(wanted.id, self->known.id, sizeof wanted.id);
    snprintf(wanted.name, sizeof wanted.name, "%s", old->name);
    wanted.has_escaped = false;
    wanted.seq = self->known.last_seq;
    wanted.demoted_seq = self->known.last_seq + 1;
    return place_mark_timed(self->conf, old, &wanted, &place, report);
}

/*
 * Fence an old primary that ov.conf no longer names. It has placeholders, so it is a directory.
 * Test: an_old_primary_that_is_left_out_is_never_taken_for_the_primary, in placeholders_loss_story.py.
 */
static enum outcome
fence_left_out(struct swap *self, struct promotion promotion, struct report *report)
{
    char kind[] = "local";
    const struct conf_backend old = { .name = promotion.old_name,
        .kind = kind,
        .place = promotion.old_place,
        .is_encrypted = self->conf->encrypts };

    return fence(self, &old, report);
}

static enum outcome
commit_catalog(struct swap *self, const char *backup, struct report *report)
{
    struct catalog *catalog;
    enum outcome outcome = catalog_open(&catalog, self->workspace->directory, report);

    if (outcome != DONE)
        return outcome;
    primary_note_ids(catalog, &self->place.marker);
    primary_forget_older_backup(catalog, backup);
    journal_note_intact(catalog, self->known.id);
    journal_note_caught_up(catalog, self->place.marker.id);
    outcome = journal_note_promoted(catalog, self->place.marker.id, report);
    if (outcome == DONE)
        outcome = journal_note_demoted(catalog, self->conf, self->old, self->known.id, report);
    if (outcome == DONE)
        outcome = catalog_checkpoint(catalog, catalog_checkpoint_seq(catalog), report);
    catalog_close(&catalog);
    return outcome;
}

/* The backup's marker already has the runs of the old primary. Only the role changes. */
static enum outcome
mark_primary(struct swap *self, struct report *report)
{
    struct marker wanted = self->place.marker;

    wanted.name[0] = '\0';
    wanted.plain_until_ns = wanted.plain_mac = 0;
    return place_mark_timed(self->conf, &self->conf->primary, &wanted, &self->place, report);
}

/* Every step may be repeated. The catalog's commit shows that the fence is done. */
static enum outcome
swap_roles(const struct conf *conf, struct workspace *workspace, const struct promotion *promotion,
    bool is_old_lost, struct report *report)
{
    struct swap self = { conf, conf_find_backup(conf, promotion->old_name),
        .workspace = workspace };
    enum outcome outcome = inspect(conf, &conf->primary, &self.place, report);

    if (outcome == DONE)
        outcome = primary_load_known(conf, workspace, &self.known, report);
    if (outcome == DONE && !marker_find_run(&self.place.marker, self.known.run_id))
        outcome = report_set(report, REFUSED, CAUSE_CONFIG,
            "%.200s is not the backup that was being promoted", conf->primary.place);
    if (outcome == DONE && strcmp(self.known.id, self.place.marker.id) != 0) {
        if (!is_old_lost)
            outcome = self.old ? fence(&self, self.old, report)
                               : fence_left_out(&self, *promotion, report);
        fault_point("promotion_fenced");
        if (outcome == DONE)
            outcome = commit_catalog(&self, promotion->backup, report);
        fault_point("promotion_committed");
    }
    if (outcome == DONE)
        outcome = mark_primary(&self, report);
    fault_point("promotion_marked");
    return outcome == DONE ? promotion_close_record(conf, report) : outcome;
}

enum outcome
promotion_finish(const struct conf *conf, bool is_old_lost, struct report *report)
{
    struct promotion promotion;
    struct workspace workspace;
    enum outcome outcome = workspace_open(&workspace, conf, report);

    if (outcome == DONE && promotion_is_recorded(conf, &promotion))
        outcome = swap_roles(conf, &workspace, &promotion, is_old_lost, report);
    workspace_close(&workspace);
    return outcome;
}

/* ---- the server ------------------------------------------------------------------------------ */

void
promotion_begin(struct server *s, struct envelope **take_promotable)
{
    struct report report = { CAUSE_NONE, "" };
    const enum outcome outcome = restart_check_unchanged(s, &report);

    inbox_post(s->inbox, "router",
        &(struct message){ .tag = ADMIN_RESPONSE,
            .admin_response = { .request = envelope_message(*take_promotable)->promotable.request,
                .outcome = outcome,
                .cause = report.cause,
                .reason = view_of(report.text) } },
        NULL);
    if (outcome != DONE)
        return;
    s->promotable = *take_promotable;
    *take_promotable = NULL;
    s->is_restarting = s->is_stopping = true;
    fault_point("promotion_begun");
}

static void
give_up(struct server *s, const struct report *why)
{
    LOG(WARN, "not_promoted", "reason=%s", log_quote(why->text));
    envelope_close(&s->promotable);
}

/* Let some time pass. False: a signal or the journal has ended the server. */
static bool
pause_briefly(struct server *s, struct report *report)
{
    struct envelope *envelope;
    const enum outcome outcome = server_receive(s, POLL_MS, &envelope, report);

    envelope_close(&envelope);
    if (s->is_ending)
        report_set(report, RETRY, CAUSE_BUSY, "the server is stopping");
    return outcome == DONE && !s->is_ending;
}

static enum outcome
ask_journal(struct server *s, uint64_t until_ms, struct report *report)
{
    const struct message_promotable *m = &envelope_message(s->promotable)->promotable;

    inbox_post(s->inbox, "journal",
        &(struct message){ .tag = CATCH_UP, .catch_up = { m->backup, m->position } }, NULL);
    for (uint64_t now = clock_ms(); now < until_ms && !s->is_ending; now = clock_ms()) {
        struct envelope *envelope;
        enum outcome outcome;

        if (server_receive(s, (int) (until_ms - now), &envelope, report) != DONE)
            return REFUSED;
        if (envelope && envelope_message(envelope)->tag == CAUGHT_UP) {
            const struct message_caught_up *answer = &envelope_message(envelope)->caught_up;

            outcome = report_set(report, answer->outcome, CAUSE_BUSY, "%.*s", VIEW(answer->reason));
            envelope_close(&envelope);
            return outcome;
        }
        envelope_close(&envelope);
    }
    return REFUSED;
}

void
promotion_catch_up(struct server *s)
{
    const uint64_t until_ms = clock_ms() + CATCH_UP_MS;
    struct report report = { CAUSE_TIMEOUT, "the journal does not answer" };
    enum outcome outcome;

    do
        outcome = ask_journal(s, until_ms, &report);
    while (outcome == RETRY && clock_ms() < until_ms && pause_briefly(s, &report));
    inbox_post(s->inbox, "journal", &(struct message){ .tag = FINISH }, NULL);
    if (!server_await_finish(s) && outcome == DONE)
        outcome = report_set(&report, RETRY, CAUSE_IO, "the last checkpoint has failed");
    if (outcome != DONE)
        give_up(s, &report);
    fault_point("promotion_caught_up");
}

void
promotion_stop_backups(struct server *s)
{
    if (!replication_stop_for_restart(s, envelope_message(s->promotable)->promotable.backup))
        give_up(s, &(struct report){ CAUSE_TIMEOUT, "the backup does not stop" });
}

/*
 * Check all that can fail while giving up is still possible. Both markers must be written later,
 * and either disk may be full or failing, so try these writes now.
 */
static enum outcome
prepare(struct server *s, const struct conf_backend *backup, struct report *report)
{
    const struct server_run *run = marker_last_run(&s->places.primary);
    struct place place;
    enum outcome outcome;

    reserve_free(s->conf->workspace, s->workspace.primary);
    outcome = promotion_try_marker(s->conf, &s->conf->primary, report);
    if (outcome == DONE)
        outcome = inspect(s->conf, backup, &place, report);
    if (outcome != DONE)
        return outcome;
    if (!marker_find_run(&place.marker, run->id) ||
        place.marker.promoted_s > s->places.primary.promoted_s)
        return report_set(report, REFUSED, CAUSE_CONFLICT,
            "%.200s is full, or another server has used it", backup->place);
    outcome = backup->bucket ? DONE : promotion_try_marker(s->conf, backup, report);
    return outcome == DONE ? promotion_lock(s->conf, backup, &s->workspace, report) : outcome;
}

/*
 * Return the new configuration; or NULL, if the command has not written it in time. A signal does
 * not end this wait, because the command may be replacing ov.conf at that very moment.
 */
static struct conf *
await_settings(struct server *s, const struct promotion *promotion, struct report *report)
{
    const uint64_t until_ms = clock_ms() + SETTINGS_MS;
    struct conf *next = NULL;
    bool has_time = true;

    while (has_time) {
        struct conf_problems problems = { 0 };

        pause_briefly(s, report);
        has_time = clock_ms() < until_ms;
        conf_load(&next, s->options.named, &problems);
        conf_problems_free(&problems);
        if (next && promotion_is_configured(promotion, next))
            return next;
        conf_free(&next);
    }
    report_set(report, RETRY, CAUSE_TIMEOUT, "the command has not changed ov.conf");
    return NULL;
}

enum outcome
promotion_end(struct server *s, struct report *report)
{
    const struct message_promotable *m = &envelope_message(s->promotable)->promotable;
    const struct conf_backend *backup;
    struct promotion promotion;
    struct conf *next = NULL;
    struct report why;
    enum outcome outcome;

    snprintf(promotion.backup, sizeof promotion.backup, "%.*s", VIEW(m->backup));
    snprintf(promotion.old_name, sizeof promotion.old_name, "%.*s", VIEW(m->old_name));
    backup = conf_find_backup(s->conf, promotion.backup);
    snprintf(promotion.place, sizeof promotion.place, "%s", backup->place);
    snprintf(promotion.old_place, sizeof promotion.old_place, "%s", s->conf->primary.place);
    if (prepare(s, backup, &why) != DONE) {
        give_up(s, &why);
        return DONE;
    }
    if (promotion_record(&s->workspace, &promotion, "", &why) == DONE)
        next = await_settings(s, &promotion, &why);
    else if (promotion_is_recorded(s->conf, &promotion)) /* the command may have seen it */
        return report_set(report, REFUSED, why.cause, "%s", why.text);
    if (!next) {
        give_up(s, &why);
        return workspace_set_recovering(&s->workspace, NULL, report);
    }
    envelope_close(&s->promotable);
    outcome = keyring_fetch(next, report);
    if (outcome == DONE)
        outcome = swap_roles(next, &s->workspace, &promotion, false, report);
    if (outcome == DONE)
        LOG(INFO, "promoted", "backup=%s primary=%s", promotion.backup, log_quote(promotion.place));
    conf_free(&next);
    return outcome;
}
