#include "actors/journal/promotion.h"

#include "actors/journal/changes/changes.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/core/op.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/primary/primary.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/journal/rows/rows.h"
#include "actors/journal/rows/uploads.h"
#include "actors/policy/rules.h"
#include "backends/place/place.h"
#include "backends/request.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/object.h"
#include "base/names/shell.h"
#include "conf/changes.h"
#include "conf/promotion.h"

#include <inttypes.h>
#include <stdio.h>

#define REFUSE(...) report_set(report, REFUSED, CAUSE_INVALID_OPERATION, __VA_ARGS__)

enum { PAGE_FILES = 1024 };

/* ---- unfinished S3 uploads ------------------------------------------------------------------- */

static bool
count_upload(void *count, const struct catalog_row *row)
{
    const bool is_top = view_is(path_name(path_parent(view_of(row->path))), UPLOADS_BUCKET);

    if (is_top && row->kind != REMOVE)
        (*(uint64_t *) count)++;
    return true;
}

static void
remove_tree(struct journal *self, const char *path)
{
    const struct message_commit commit = { .kind = REMOVE_TREE,
        .path = view_of(path),
        .targets = conf_receivers(self->conf) };
    struct body empty;

    body_copy(&empty, view_of(""));
    changes_submit(self, op_of_commit(&commit, &empty));
}

/* Count the unfinished uploads, of which no backup has the parts. `ends`: also remove them. */
static uint64_t
find_uploads(struct journal *self, bool ends)
{
    char after[PATH_BYTES_MAX + 3] = "", path[PATH_BYTES_MAX + 1];
    uint64_t count = 0;

    while (uploads_next(self, after, path)) {
        const uint64_t before = count;

        catalog_brief_rows_below(self->catalog, path, self->lost_position, count_upload, &count);
        if (ends && count > before)
            remove_tree(self, path);
    }
    return count;
}

/* ---- files that the backup never gets -------------------------------------------------------- */

struct search {
    struct journal *journal;
    unsigned backup;
    char found[PATH_BYTES_MAX + 1]; /* or "" */
    uint64_t last_id;
};

static bool
find_unmoved(void *context, const struct catalog_row *row)
{
    struct search *search = context;
    struct journal *self = search->journal;
    struct catalog_redirected redirected;

    if (row_is_file(row) && row->position > self->lost_position &&
        !path_is_in_uploads(view_of(row->path)) && feed_excludes(self, search->backup, row) &&
        !catalog_redirected_get(self->catalog, row->path, &redirected))
        strcpy(search->found, row->path);
    return !search->found[0];
}

static void
find_held(void *context, const struct catalog_redirected *file)
{
    struct search *search = context;

    search->last_id = file->content_id;
    if (catalog_is_holder(file->holders, search->journal->ids[search->backup]))
        strcpy(search->found, file->path);
}

static void
find_unsent(void *context, const struct catalog_redirected *file)
{
    struct search *search = context;

    search->last_id = file->content_id;
    if (!file->is_released && file->holders.length == 0 &&
        rules_redirect_targets(search->journal->conf, file->path, file->size))
        strcpy(search->found, file->path);
}

static uint64_t
working_backups(struct journal *self)
{
    uint64_t set = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        set |= (uint64_t) (!limits_is_paused(self, b) && !feed_down_reason(self, b)) << b;
    return set;
}

static void
find_stranded(void *context, const struct catalog_redirected *file)
{
    struct search *search = context;
    struct journal *self = search->journal;

    search->last_id = file->content_id;
    if (!(rules_redirect_targets(self->conf, file->path, file->size) & working_backups(self)))
        find_unsent(search, file);
}

static bool
search_redirected(struct search *search, enum redirected_scope scope,
    void (*each)(void *, const struct catalog_redirected *))
{
    while (catalog_redirected_files(search->journal->catalog, scope, search->last_id, PAGE_FILES,
               each, search) == PAGE_FILES &&
        !search->found[0])
        ;
    return search->found[0];
}

/* Refuse a file after this position that is older than its redirect rule, and so has no copy. */
static enum outcome
check_rules_applied(struct journal *self, unsigned b, uint64_t position, struct report *report)
{
    struct search search = { self, b, .found = "" };

    if (self->conf->redirects)
        catalog_brief_rows_after(self->catalog, position, find_unmoved, &search);
    if (!search.found[0])
        return DONE;
    return REFUSE("a rule redirects %s, but the file is still on the primary, and '%s' does not "
                  "have it. First run: " CMD "knarr config apply --wait" CMD_END,
        path_excerpt(search.found).text, self->backups[b].name);
}

static enum outcome
check_holds_nothing(struct journal *self, unsigned b, struct report *report)
{
    struct search search = { self, b, .found = "" };

    if (!search_redirected(&search, ALL_REDIRECTED, find_held))
        return DONE;
    return REFUSE("'%s' still keeps redirected files, such as %s. First run: " CMD
                  "knarr config apply --wait" CMD_END,
        self->backups[b].name, path_excerpt(search.found).text);
}

/*
 * Refuse while a file may be only on the old primary because of a redirect. After a change of
 * the rules, the backups are filled up, but only `config apply` settles which files the primary keeps.
 */
static enum outcome
check_redirects(struct journal *self, struct report *report)
{
    struct search search = { self, .found = "" };

    if (config_apply_may_undo_redirects(self->catalog))
        return REFUSE("the redirect rules have changed, so some files may not be in their places. "
                      "First run: " CMD "knarr config apply --wait" CMD_END);
    if (self->has_unknown_maps)
        return REFUSE("some files that OpenViking has redirected are not found yet, and only the "
                      "old primary lists them. See " CMD "knarr status" CMD_END);
    if (!search_redirected(&search, OPEN_REDIRECTED, find_stranded))
        return DONE;
    return REFUSE("%s waits for a target of its redirect that is paused or down. See " CMD
                  "knarr status" CMD_END,
        path_excerpt(search.found).text);
}

/* ---- faults ---------------------------------------------------------------------------------- */

/* On a primary, any file without a row would be an alarm, and `verify --adopt` would serve it. */
static enum outcome
check_findings(struct journal *self, unsigned b, bool is_repaired, struct report *report)
{
    const char *name = self->backups[b].name;
    struct catalog_finding finding = { .path = "" };

    while (catalog_finding_next(self->catalog, self->ids[b], &finding)) {
        if (finding.kind == FINDING_LOST)
            return REFUSE("'%s' has files that the primary has lost, such as %s. See " CMD
                          "knarr status" CMD_END,
                name, path_excerpt(finding.path).text);
        if (finding.kind == FINDING_UNREPLICATED)
            return REFUSE("'%s' has unreplicated files from before a loss, such as %s. "
                          "First copy them out: " CMD "knarr backup rescue %s" CMD_END,
                name, path_excerpt(finding.path).text, shell_word(name).text);
        if (finding.kind == FINDING_ASIDE && !path_is_internal(view_of(finding.path)))
            return REFUSE("'%s' keeps versions that a recovery has set aside, such as %s. Save "
                          "those that you need, and then run: " CMD "knarr backup prune %s" CMD_END,
                name, path_excerpt(finding.path).text, shell_word(name).text);
        if (finding.kind == FINDING_UNKNOWN)
            return REFUSE("'%s' has files that are not the primary's, such as %s. Move them away, "
                          "or run: " CMD "knarr backup prune %s" CMD_END,
                name, path_excerpt(finding.path).text, shell_word(name).text);
        if (finding.kind == FINDING_SPECIAL)
            return REFUSE("'%s' has links or special files that knarr did not create, such as %s. "
                          "Move them away, or run: " CMD "knarr backup prune %s" CMD_END,
                name, path_excerpt(finding.path).text, shell_word(name).text);
        if (is_repaired && (finding.kind <= FINDING_NO_KEY || finding.kind == FINDING_ARCHIVED))
            return REFUSE("'%s' has no good copy of %s. See " CMD
                          "knarr verify --repair --on %s" CMD_END,
                name, path_excerpt(finding.path).text, shell_word(name).text);
    }
    if (catalog_finding_count(self->catalog, 0, FINDING_ADDED) > 0 ||
        catalog_finding_count(self->catalog, 0, FINDING_CHANGED) > 0)
        return REFUSE("another program has added or changed files on the primary, and '%s' does "
                      "not have them. To list them: " CMD "knarr verify --on primary" CMD_END
                      ". To keep them: " CMD "knarr verify --adopt" CMD_END,
            name);
    return DONE;
}

static enum outcome
check_available(struct journal *self, unsigned b, struct report *report)
{
    const char *name = self->backups[b].name, *down = feed_down_reason(self, b);

    if (limits_is_paused(self, b))
        return REFUSE("'%s' is paused. First run: " CMD "knarr backup resume %s" CMD_END, name,
            shell_word(name).text);
    if (down)
        return REFUSE("'%s' is down: %s", name, down);
    if (feed_of(self, b)->failed > 0 && feed_backlog(self, b)->faults > 0)
        return REFUSE("some files could not be copied to '%s'. See " CMD "knarr status" CMD_END,
            name);
    return feeds_check_promoted(self, report);
}

/* ---- messages -------------------------------------------------------------------------------- */

/* RETRY: the backup is still being filled. */
static enum outcome
check_promotable(struct journal *self, const char *name, bool is_repaired, struct report *report)
{
    unsigned b;

    if (conf_check_promotion(self->conf, name, true, 0, report) != DONE)
        return REFUSED;
    b = (unsigned) (conf_find_backup(self->conf, name) - self->conf->backups);
    if (check_available(self, b, report) != DONE)
        return REFUSED;
    if (!feed_of(self, b)->session.is_open || feed_is_filling(self, b))
        return RETRY;
    if (check_findings(self, b, is_repaired, report) != DONE ||
        check_holds_nothing(self, b, report) != DONE || check_redirects(self, report) != DONE)
        return REFUSED;
    return check_rules_applied(self, b, 0, report);
}

void
on_promote(void *arg, struct envelope *envelope)
{
    const struct message_promote *m = &envelope_message(envelope)->promote;
    const bool is_trial = m->old_name.length == 0;
    struct journal *self = arg;
    struct report report = { CAUSE_NONE, "" };
    char *name = view_dup(m->backup);
    const enum outcome outcome = check_promotable(self, name, !is_trial, &report);

    free(name);
    if (outcome == DONE && !is_trial)
        host_post(self->host, "supervisor",
            &(struct message){ .tag = PROMOTABLE,
                .promotable = { m->id, m->backup, m->old_name, catalog_head(self->catalog) } },
            NULL);
    else
        host_post(self->host, "router",
            &(struct message){ .tag = ADMIN_RESPONSE,
                .admin_response = { .request = m->id,
                    .outcome = outcome == REFUSED ? REFUSED : DONE,
                    .cause = report.cause,
                    .reason = view_of(report.text),
                    .count = outcome == REFUSED ? 0 : find_uploads(self, false),
                    .is_busy = outcome == RETRY } },
            NULL);
}

static enum outcome
check_complete(struct journal *self, unsigned b, uint64_t position, struct report *report)
{
    const bool is_changing = self->ops || changes_await_record(self) || primary_has_steps(self);
    struct search unsent = { self, b, .found = "" };

    if (is_changing || !feed_of(self, b)->session.is_open || !feed_is_idle(self, b))
        return report_set(report, RETRY, CAUSE_BUSY, "'%s' still lacks changes",
            self->backups[b].name);
    if (search_redirected(&unsent, OPEN_REDIRECTED, find_unsent))
        return report_set(report, RETRY, CAUSE_BUSY, "%s has not reached its target",
            path_excerpt(unsent.found).text);
    if (check_findings(self, b, true, report) != DONE ||
        check_rules_applied(self, b, position, report) != DONE)
        return REFUSED;
    if (find_uploads(self, true) > 0) /* last, so that a failed promotion rarely costs an upload */
        return report_set(report, RETRY, CAUSE_BUSY, "unfinished uploads are being removed");
    return DONE;
}

void
on_catch_up(void *arg, struct envelope *envelope)
{
    const struct message_catch_up *m = &envelope_message(envelope)->catch_up;
    struct journal *self = arg;
    struct report report = { CAUSE_NOT_FOUND, "a reload has removed the backup" };
    enum outcome outcome = REFUSED;

    for (unsigned b = 0; b < self->backup_count; b++)
        if (view_is(m->backup, self->backups[b].name))
            outcome = check_complete(self, b, m->position, &report);
    host_post(self->host, "supervisor",
        &(struct message){ .tag = CAUGHT_UP,
            .caught_up = { outcome, view_of(outcome == DONE ? "" : report.text) } },
        NULL);
}

/* ---- the catalog, while no journal runs ------------------------------------------------------ */

static void
clear_findings(struct catalog *catalog, uint32_t place)
{
    struct catalog_finding finding = { .path = "" };

    while (catalog_finding_next(catalog, place, &finding))
        catalog_finding_delete(catalog, place, finding.path);
}

static struct catalog_backup
row_of_place(struct catalog *catalog, const char *place_id)
{
    struct catalog_backup row;

    if (!catalog_backup_by_place(catalog, place_id, &row))
        feeds_add_earlier_disk(catalog, place_id);
    catalog_backup_by_place(catalog, place_id, &row);
    return row;
}

/*
 * The backup keeps its row, retired. So the catalog keeps the tombstones that its history needs if
 * it becomes a backup again.
 */
enum outcome
journal_note_promoted(struct catalog *catalog, const char *place_id, struct report *report)
{
    struct catalog_backup row = row_of_place(catalog, place_id);

    clear_findings(catalog, 0);
    journal_forget_ages(catalog);
    catalog_forget_placeholders(catalog);
    catalog_note_number(catalog, PRIMARY_SEQ, 0);
    journal_note_refusals(catalog, false);
    journal_outdate_maps(catalog);
    feeds_note_promoted(catalog, row.id);
    clear_findings(catalog, row.id);
    catalog_failed_keep(catalog, row.id, 0);
    strcpy(row.name, PROMOTED_NAME);
    row.retired = true;
    return catalog_backup_note(catalog, &row, report);
}

void
journal_note_intact(struct catalog *catalog, const char *place_id)
{
    bool is_intact = catalog_number(catalog, UNVERIFIED) == 0;

    for (enum finding_kind kind = 0; kind <= FINDING_NO_KEY; kind++)
        is_intact &= catalog_finding_count(catalog, 0, kind) == 0;
    if (is_intact)
        journal_note_inherited(catalog, row_of_place(catalog, place_id).id);
}

void
journal_note_caught_up(struct catalog *catalog, const char *place_id)
{
    feeds_note_caught_up(catalog, row_of_place(catalog, place_id).id);
}

struct release {
    struct catalog *catalog;
    const struct conf *conf;
    uint64_t last_id;
};

/* The new primary never had this file, and check_complete() has seen that a target has it. */
static void
release_file(void *context, const struct catalog_redirected *file)
{
    struct release *release = context;
    struct catalog_redirected released = *file;
    struct report ignored; /* a failure breaks the catalog */

    release->last_id = file->content_id;
    released.is_released = true;
    if (!file->is_released && rules_redirect_targets(release->conf, file->path, file->size))
        catalog_redirected_put(release->catalog, &released, &ignored);
}

/* A retired row with a configured name makes the next start compare that backup. */
enum outcome
journal_note_demoted(struct catalog *catalog, const struct conf *conf,
    const struct conf_backend *backup, const char *place_id, struct report *report)
{
    struct release release = { catalog, conf, 0 };
    struct catalog_backup row;

    while (catalog_redirected_files(catalog, OPEN_REDIRECTED, release.last_id, PAGE_FILES,
               release_file, &release) == PAGE_FILES)
        ;
    if (!backup)
        return DONE;
    while (catalog_backup_find(catalog, backup->name, &row))
        if (journal_retire_disk(catalog, &row, report) != DONE)
            return REFUSED;
    row = row_of_place(catalog, place_id);
    feeds_note_demoted(catalog, row.id);
    snprintf(row.name, sizeof row.name, "%s", backup->name);
    return catalog_backup_note(catalog, &row, report);
}
