/*
 * verify - one client at a time scans all places or some of them, and may then ask for remedies.
 *
 * The client repeats its VERIFY until no place is busy and the findings are durable. A scan skips
 * pending paths. So a backup gets a moment to catch up, and otherwise counts as not seen.
 */
#include "actors/journal/scans/scans_internal.h"

#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/state.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/rows.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/moment.h"
#include "base/names/shell.h"
#include "conf/service.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    CATCH_UP_MS = 10000,
    DOWN_MS = 2000,       /* for a backup that may be about to return */
    CLAIM_MS = 3000,      /* after this silence, another client may begin */
    TREE_ROWS_MAX = 4096, /* that we look at in one turn */
};

struct pending_search {
    struct journal *journal;
    unsigned backup;
    bool is_found;
};

static void
find_pending(void *context, const struct catalog_row *row)
{
    struct pending_search *search = context;

    search->is_found = search->is_found || feed_lacks(search->journal, search->backup, row);
}

/* Return true if the run is about a small tree, and the backup lags only elsewhere, if at all. */
static bool
has_whole_tree(struct journal *self, unsigned backup)
{
    const char *tree = self->scans->verifying.tree;
    struct pending_search search = { self, backup, .is_found = false };

    return tree[1] &&
        catalog_rows_with_tombstones(self->catalog, tree, "", TREE_ROWS_MAX, find_pending,
            &search) < TREE_ROWS_MAX &&
        !search.is_found;
}

static bool
has_caught_up(struct journal *self, unsigned backup)
{
    const struct feed *feed = feed_of(self, backup);

    return feed->session.is_open &&
        ((feed->record.cursor >= self->scans->verifying.position && !feed->suspects) ||
            has_whole_tree(self, backup));
}

static void
begin_scan(struct journal *self, unsigned place)
{
    const uint64_t waited_ms = clock_ms() - self->scans->verifying.began_ms;
    const struct feed *feed = place > 0 ? feed_of(self, place - 1) : NULL;
    const bool is_paused = feed && limits_is_paused(self, place - 1);
    const char *down = feed ? feed_down_reason(self, place - 1) : NULL;
    struct asked_scan *asked = &scanning_of(self, place)->asked;
    const bool may_return = down && waited_ms < DOWN_MS;
    const bool may_catch_up =
        feed && !down && !has_caught_up(self, place - 1) && waited_ms < CATCH_UP_MS;

    if (!is_paused && (may_return || may_catch_up))
        return;
    asked->is_open = !feed || (feed->session.is_open && !down && !is_paused);
    if (asked->is_open)
        scan_ask(self, place);
    else
        report_set(&asked->unseen, RETRY, CAUSE_NONE, "%s",
            down            ? down
                : is_paused ? "the backup is paused"
                            : "the disk or bucket does not answer");
}

/*
 * Return true if the client must wait for the place. A repaired file of the primary makes its
 * failed paths due, and these get a moment, too.
 */
static bool
is_busy(struct journal *self, unsigned place)
{
    const struct verifying *run = &self->scans->verifying;
    const struct feed *feed = place > 0 ? feed_of(self, place - 1) : NULL;

    if (run->work < VERIFY_REPAIR)
        return scanning_of(self, place)->asked.is_open;
    if (!feed)
        return remedies_are_busy(self) ||
            (run->work == VERIFY_ADOPT && inspection_backoff_ms(self) < DOWN_MS &&
                catalog_has_uncertain(self->catalog));
    if (run->work != VERIFY_REPAIR || !feed->session.is_open || feed_down_reason(self, place - 1))
        return false;
    return feed->suspects || feed_count_prunes(self, place - 1) > 0 ||
        (feed->failed > 0 && clock_ms() < run->worked_ms + DOWN_MS);
}

/* Count the other disks of a backup that may be plain, or need a retired key. Only an audit asks. */
static struct unaudited_disks
unaudited_disks(struct journal *self, unsigned place)
{
    const bool is_audit = self->scans->verifying.depth == SCAN_KEYS && self->conf->keys;
    const bool is_encrypted_backup = place > 0 && self->conf->backups[place - 1].is_encrypted;

    if (!is_audit || !is_encrypted_backup ||
        !(self->conf->allows_plain || root_keys_have_retired(self->conf->keys)))
        return (struct unaudited_disks){ 0, 0 };
    return feed_unaudited_disks(self, place - 1, root_keys_set_id(self->conf->keys));
}

static const char *
old_form(const struct journal *self)
{
    return root_keys_have_retired(self->conf->keys) ? "need a retired key" : "be unencrypted";
}

static uint64_t
count_archived(struct journal *self, unsigned place)
{
    const struct view tree = view_of(self->scans->verifying.tree);
    const uint32_t id = place_id(self, place);
    const uint64_t all = catalog_finding_count(self->catalog, id, FINDING_ARCHIVED);
    struct catalog_finding finding = { .path = "" };
    char owner[PATH_BYTES_MAX + 1];
    uint64_t count = 0;

    if (all == 0 || tree.length <= 1)
        return all;
    while (catalog_finding_next(self->catalog, id, &finding))
        count += finding.kind == FINDING_ARCHIVED &&
            finding_owner(self, place, finding.path, owner) && path_overlaps(view_of(owner), tree);
    return count;
}

/* Say why the scan is incomplete. An archived file may be damaged, or may need a retired key. */
static void
describe_unseen(struct journal *self, unsigned place, struct report *unseen)
{
    const uint64_t archived = count_archived(self, place);
    const struct asked_scan *asked = &scanning_of(self, place)->asked;
    const struct backlog *backlog;

    *unseen = asked->unseen;
    if (!unseen->text[0] && archived > 0 && asked->depth >= SCAN_KEYS) {
        char *remedy = health_remedy(HEALTH_FILES_ARCHIVED, place_name(self, place), NULL);

        report_set(unseen, REFUSED, CAUSE_ARCHIVED,
            "%" PRIu64 " archived file%s; %s" DOWNLOADS_BUCKET, archived, archived == 1 ? "" : "s",
            remedy);
        free(remedy);
    }
    if (!unseen->text[0] && unaudited_disks(self, place).recent > 0)
        report_set(unseen, REFUSED, CAUSE_NONE,
            "another disk of this backup is away, and may %s; run the command with that disk, too",
            old_form(self));
    if (place == 0 || unseen->text[0])
        return;
    backlog = feed_backlog(self, place - 1);
    if ((backlog->faults > 0 ||
            feed_of(self, place - 1)->record.cursor < self->scans->verifying.position) &&
        !has_whole_tree(self, place - 1))
        report_set(unseen, RETRY, CAUSE_NONE,
            "%" PRIu64 " pending; see " CMD "knarr status" CMD_END, backlog->rows);
}

/* Return a time after which no version is plain: the end of the encryption, or the present. */
static uint64_t
plain_until_ns(struct journal *self)
{
    const uint64_t until_ns = catalog_number(self->catalog, PLAIN_UNTIL);

    return until_ns > 0 ? MIN(until_ns, clock_wall_ns()) : clock_wall_ns();
}

/*
 * Advise how to remove unencrypted versions. These versions are no fault: they are right, and may
 * be the only copies of their content.
 */
static void
describe_plain_versions(struct journal *self, unsigned place, struct report *advice)
{
    const struct asked_scan *asked = &scanning_of(self, place)->asked;
    const bool has_worker = backup_has_worker(&self->conf->backups[place - 1]);
    const char *file = asked->worker_config;
    char time[MOMENT_BYTES], *command;

    if (asked->plain_versions == 0)
        return;
    command = has_worker ? service_worker_command(*file == '/' ? file : "FILE")
                         : memory_print("knarr backup prune %s", place_name(self, place));
    report_set(advice, REFUSED, CAUSE_NONE,
        "%" PRIu64 " kept version%s not encrypted. To give up all versions from before the "
        "encryption, first see what that would free%s: " CMD "%s --versions-before %s" CMD_END,
        asked->plain_versions, asked->plain_versions == 1 ? " is" : "s are",
        has_worker ? ", at the worker" : "", command, moment_print(plain_until_ns(self), time));
    free(command);
}

static void
describe_removed_backups(struct journal *self, struct report *advice)
{
    struct bytes names = { NULL, 0, 0 };

    if (self->scans->verifying.depth != SCAN_KEYS || !self->conf->encrypts)
        return;
    if (catalog_number(self->catalog, PLAIN_UNTIL) > 0)
        feeds_name_plain_removed(self, plain_until_ns(self), &names);
    if (self->conf->allows_plain && catalog_number(self->catalog, NODE_TOKEN) != 0)
        bytes_add_text(&names, names.length > 0 ? ", the former standbys" : "the former standbys");
    if (names.length > 0)
        report_set(advice, REFUSED, CAUSE_NONE,
            "removed backups keep their plain files. knarr no longer knows where they are, so "
            "erase them yourself: %.300s",
            bytes_text(&names));
    bytes_free(&names);
}

/* Pack the number of files for each root key. Return the number of messages. */
static uint64_t
pack_keys(const struct journal *self, const struct asked_scan *asked, struct bytes *packed)
{
    uint64_t count = 0;
    struct root_key_label label;

    for (unsigned root = 0; root < KEY_COUNTS; root++) {
        if (asked->keys[root] == 0)
            continue;
        label = root_keys_label(self->conf->keys, root);
        message_append(&(struct message){ .tag = COUNTER,
                           .counter = { view_of(label.role), view_of(label.id), view_of(""),
                               asked->keys[root] } },
            packed);
        count++;
    }
    return count;
}

/* Return the verdict about the findings of one place. The caller frees the text. */
static char *
describe_findings(struct journal *self, unsigned place)
{
    const struct place_facts facts = findings_facts(self, place, scan_delay_of(self, place));
    struct health health =
        health_assess(&(struct health_facts){ .places = &facts, .place_count = 1 });
    char *text = health_problems_text(&health);

    health_fini(&health);
    return text;
}

/* Pack the result of one place. Return the number of messages. */
static uint64_t
pack_place(struct journal *self, unsigned place, struct bytes *packed)
{
    const struct asked_scan *asked = &scanning_of(self, place)->asked;
    const char *skipped = place_unscanned_reason(self, place);
    const bool is_over = !self->scans->verifying.is_busy;
    struct report unseen = { CAUSE_NONE, "" }, advice = unseen;
    char *findings = describe_findings(self, place);

    if (is_over && !skipped)
        describe_unseen(self, place, &unseen);
    if (place > 0)
        describe_plain_versions(self, place, &advice);
    else if (is_over)
        describe_removed_backups(self, &advice);
    if (!skipped && unaudited_disks(self, place).old > 0)
        skipped = "a disk that left over 90 days ago; that disk may need a retired key, or be "
                  "unencrypted";
    if (asked->is_bucket && !skipped && asked->depth < self->scans->verifying.depth)
        skipped = "the content of the objects, which only --content downloads";
    if (asked->is_bucket && !skipped && asked->depth >= SCAN_KEYS && self->conf->keys)
        skipped = "noncurrent objects that the manifest lacks; they may be unencrypted, or need a "
                  "retired key";
    message_append(&(struct message){ .tag = VERIFIED,
                       .verified = { view_of(place_name(self, place)), !is_over, asked->files,
                           asked->bytes, view_of(skipped ? skipped : ""), view_of(unseen.text),
                           view_of(findings), view_of(advice.text), asked->plain_files,
                           asked->has_old_kit, asked->plain_extras, asked->old_history } },
        packed);
    free(findings);
    return 1 + pack_keys(self, asked, packed);
}

/* Begin the scans that may begin now, and find out whether the run is still busy. */
static void
advance(struct journal *self)
{
    struct verifying *run = &self->scans->verifying;

    run->asked_ms = journal_listening_ms(self);
    run->is_busy = false;
    if (remedies_are_busy(self))
        run->worked_ms = clock_ms();
    for (unsigned place = 0; place <= self->backup_count; place++) {
        if (scanning_of(self, place)->asked.is_open &&
            scanning_of(self, place)->running != ASKED_SCAN)
            begin_scan(self, place);
        run->is_busy |= is_busy(self, place);
    }
    if (!run->is_busy && findings_are_unsaved(self) && !run->has_saved) {
        run->has_saved = true;
        journal_commit_soon(self);
    }
    run->is_busy |= self->awaits_commit;
}

static uint64_t
chosen_backups(const struct journal *self, struct view only)
{
    uint64_t chosen = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        chosen |= (uint64_t) (only.length == 0 || view_is(only, self->backups[b].name)) << b;
    return chosen;
}

static bool
takes_part(const struct verifying *run, unsigned place)
{
    return place == 0 ? !run->skips_primary : run->backups >> (place - 1) & 1;
}

static enum outcome
begin_run(struct journal *self, const struct message_verify *m, struct report *report)
{
    struct verifying *run = &self->scans->verifying;

    if (m->run != run->run && run->run != 0 &&
        journal_listening_ms(self) < run->asked_ms + CLAIM_MS)
        return report_set(report, RETRY, CAUSE_BUSY, "another client runs a scan");
    if (m->work == VERIFY_KEYS && !self->conf->keys)
        return report_set(report, REFUSED, CAUSE_NOT_FOUND,
            "encryption is off, so no file needs a root key");
    *run = (struct verifying){ m->run, (enum scan_depth) m->work,
        .backups = chosen_backups(self, m->only), .skips_primary = m->skips_primary,
        .spares_buckets = m->spares_buckets && m->work == VERIFY_CONTENT, .epoch = self->epoch,
        .position = catalog_head(self->catalog), .began_ms = clock_ms() };
    snprintf(run->tree, sizeof run->tree, "%.*s", VIEW(m->uri));
    for (unsigned place = 0; place <= self->backup_count; place++) {
        const bool is_hidden = place > 0 && run->tree[1] && feed_hides(self, place - 1, run->tree);

        if (scanning_of(self, place)->running == ASKED_SCAN)
            scan_give_up(self, place, "another client has asked");
        scanning_of(self, place)->asked = (struct asked_scan){ .is_open = takes_part(run, place) &&
                !is_hidden && !place_unscanned_reason(self, place) };
    }
    return DONE;
}

static enum outcome
begin_work(struct journal *self, const struct message_verify *m, struct report *report)
{
    struct verifying *run = &self->scans->verifying;

    if (m->work > VERIFY_END || m->run == 0)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "VERIFY: work is 0 to 6, and run is not 0");
    if (m->work >= VERIFY_ENTRIES && m->work <= VERIFY_CONTENT)
        return begin_run(self, m, report);
    if (m->run != run->run || run->epoch != self->epoch)
        return report_set(report, RETRY, CAUSE_CONFLICT,
            "a restart, a reload or another client has ended the scan. Run the command again");
    if (m->work == VERIFY_END)
        run->run = 0;
    if (m->work != VERIFY_REPAIR && m->work != VERIFY_ADOPT)
        return DONE;
    run->work = (enum verify_work) m->work;
    run->has_saved = false;
    snprintf(run->tree, sizeof run->tree, "%.*s", VIEW(m->uri));
    for (unsigned place = 0; place <= self->backup_count && m->work == VERIFY_REPAIR; place++)
        if (takes_part(run, place))
            scanning_of(self, place)->wanted = ASKED_REMEDIES;
    return m->work == VERIFY_ADOPT ? remedies_adopt(self, report) : DONE;
}

/*
 * Begin or continue a client's run, and answer with the state of each place. The router has turned
 * the URI into a path.
 */
void
on_verify_places(void *arg, struct envelope *envelope)
{
    const struct message_verify *m = &envelope_message(envelope)->verify;
    struct journal *self = arg;
    struct report report = { CAUSE_NONE, "" };
    struct message_page_response page = { .request = m->id,
        .outcome = begin_work(self, m, &report) };
    struct bytes packed = { NULL, 0, 0 };
    struct body body;

    if (page.outcome == DONE)
        advance(self);
    for (unsigned place = 0; place <= self->backup_count && page.outcome == DONE; place++)
        if (takes_part(&self->scans->verifying, place))
            page.count += pack_place(self, place, &packed);
    page.cause = report.cause;
    page.reason = view_of(report.text);
    body_take(&body, &packed);
    host_post(self->host, "router",
        &(struct message){ .tag = PAGE_RESPONSE, .page_response = page }, &body);
}
