#include "actors/journal/feed/feed_internal.h"

#include "actors/journal/feed/leader.h"
#include "actors/journal/feed/polls.h"
#include "actors/journal/feed/waits.h"
#include "actors/policy/rules.h"
#include "base/clock.h"
#include "base/memory.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

enum {
    NARROW_ROWS = 64,
    TREES_MAX = 16,
    LOOKING_MS = 300, /* for an absent backup to notice that its disk has just returned */
};

struct awaited_path {
    struct awaited_path *next;
    uint64_t position;
    uint64_t pending; /* backups */
    char path[];
};

/* The disks that travel, for an AWAIT, or for a change that waits for all backups. */
struct absences {
    bool are_excusable;
    char *path;            /* other backups must get all files at or below this path */
    uint64_t absent, away; /* sets of backups; `away` has those that are excusable and in time */
    uint64_t looking_until_ms;
};

struct wait {
    struct wait *prev, *next;
    uint64_t request, seq;
    uint64_t targets, excluded, pending, refusing; /* sets of backups */
    uint64_t awaited;                              /* the targets that count for `required` */
    uint64_t recovery_seq;                         /* OF_TREE: the last change before the wait */
    uint64_t required, deadline_ms, held_until_ms;
    struct absences absences;
    uint64_t unconfirmed; /* the last row, until the standbys have the change; else 0 */
    char *file;           /* after the change, for the policies; or NULL */
    uint64_t size;
    struct awaited_path *rows, *trees;
    size_t row_count, tree_count;
    bool is_wide, removes_directory;
    bool is_release;                             /* no row has its seq */
    enum { OF_CHANGE, OF_NUMBER, OF_TREE } kind; /* a COMMIT, or an AWAIT with or without a seq */
    uint64_t after, position; /* the end of the catalog before the change, and after it */
};

static uint64_t
count_of(uint64_t set)
{
    return (uint64_t) __builtin_popcountll(set);
}

/*
 * Limit the required acknowledgements to the number of targets. Without any target, the number
 * stays as it is, so a required copy counts as missing.
 */
static uint64_t
required_of(uint64_t acks, uint64_t targets)
{
    return acks < count_of(targets) || targets == 0 ? acks : count_of(targets);
}

static void
add_awaited(struct awaited_path **list, const char *path, uint64_t position, uint64_t pending)
{
    struct awaited_path *entry = memory_new(sizeof *entry + strlen(path) + 1);

    strcpy(entry->path, path);
    entry->position = position;
    entry->pending = pending;
    LL_APPEND(*list, entry);
}

static void
wait_free(struct journal *self, struct wait *wait)
{
    struct awaited_path *entry, *next;

    DL_DELETE(self->feeds->waits, wait);
    LL_CONCAT(wait->rows, wait->trees);
    LL_FOREACH_SAFE(wait->rows, entry, next)
    {
        free(entry);
    }
    free(wait->file);
    free(wait->absences.path);
    free(wait);
}

void
waits_free(struct journal *self)
{
    while (self->feeds->waits)
        wait_free(self, self->feeds->waits);
}

static struct wait *
wait_new(struct journal *self, uint64_t request, uint64_t seq, uint64_t targets,
    uint64_t timeout_ms)
{
    struct wait *wait = memory_new(sizeof *wait);

    *wait = (struct wait){ .request = request,
        .seq = seq,
        .targets = targets,
        .awaited = targets,
        .pending = targets,
        .deadline_ms = targets == 0 ? 0
            : timeout_ms > 0        ? clock_ms() + timeout_ms
                                    : UINT64_MAX,
        .position = catalog_head(self->catalog) };
    DL_APPEND(self->feeds->waits, wait);
    return wait;
}

/* ---- progress ------------------------------------------------------------------------------ */

/* The failed paths in the way of one wait. */
struct obstacle {
    struct journal *journal;
    const struct wait *wait;
    bool is_found;
    size_t count;
    struct report report; /* an empty text: the paths only wait for other paths */
};

static bool
note_obstacle(void *context, const struct catalog_failed *failed)
{
    struct obstacle *obstacle = context;
    const struct wait *wait = obstacle->wait;
    struct catalog_row row;

    if (wait->kind == OF_NUMBER) {
        catalog_row_get(obstacle->journal->catalog, failed->path, &row);
        if (wait->seq < failed->since_seq || wait->seq > row.seq)
            return true;
    }
    obstacle->is_found = true;
    if (failed->failures > 0 && failed->position > wait->after)
        report_set(&obstacle->report, RETRY, failed->cause, "%s", failed->reason);
    return !obstacle->report.text[0] && ++obstacle->count < NARROW_ROWS;
}

static struct obstacle
find_obstacle(struct journal *self, const struct wait *wait, unsigned b)
{
    struct obstacle obstacle = { .journal = self, .wait = wait };
    struct catalog_failed failed;

    if (self->feeds->at[b].failed == 0)
        return obstacle;
    for (const struct awaited_path *row = wait->rows; row; row = row->next)
        if (catalog_failed_get(self->catalog, self->ids[b], row->path, &failed))
            note_obstacle(&obstacle, &failed);
    for (const struct awaited_path *tree = wait->trees; tree && wait->is_wide; tree = tree->next)
        catalog_failed_each(self->catalog, self->ids[b], tree->path, note_obstacle, &obstacle);
    return obstacle;
}

/* Return true if the backup has passed all rows of the wait. Some paths may have failed. */
static bool
has_passed(struct journal *self, const struct wait *wait, unsigned b)
{
    const struct feed *feed = &self->feeds->at[b];
    const bool is_cursor_known = !feed->awaits_report || limits_is_paused(self, b);
    const bool has_other_work =
        feed->suspects || feed_is_filling(self, b) || self->feeds->prunes[b] > 0;

    if (feed->record.complete < wait->position)
        return false;
    if (wait->kind == OF_NUMBER)
        return feed->record.complete_seq >= wait->seq;
    return wait->kind == OF_CHANGE ||
        (is_cursor_known && !has_other_work && !catalog_has_uncertain(self->catalog));
}

/*
 * Return true if no repair of the backup can remove the cause. Only another name or size would
 * help.
 */
static bool
is_permanent(enum cause cause)
{
    return cause == CAUSE_INVALID_PATH || cause == CAUSE_TOO_LARGE || cause == CAUSE_UNSUPPORTED;
}

/*
 * Return true if the backup must still save a recovery point, and ask the backup to do so now.
 * After `wait`, a recovery must find the recovery point that the backup has reached, and no file may
 * depend on the intake log. That also holds if the wait fails because of a name that never fits.
 */
static bool
awaits_recovery_point(struct journal *self, const struct wait *wait, unsigned b)
{
    const struct feed *feed = &self->feeds->at[b];

    if (wait->kind != OF_TREE || !feed->session.has_newer ||
        (feed->record.recovery_seq >= wait->recovery_seq && feed->record.saved >= wait->position))
        return false;
    feed_post(self, b, (struct message){ .tag = RETRY_NOW }, NULL);
    return true;
}

/* Decide whether the backup has acknowledged, or will never acknowledge. */
static void
review(struct journal *self, struct wait *wait, unsigned b)
{
    const uint64_t backup = UINT64_C(1) << b;
    uint64_t lacking = wait->is_wide ? backup : 0;

    for (const struct awaited_path *row = wait->rows; row; row = row->next)
        lacking |= row->pending & backup;
    wait->refusing &= ~backup;
    if (lacking && (wait->pending & backup) && has_passed(self, wait, b)) {
        const struct obstacle obstacle = find_obstacle(self, wait, b);
        const bool is_refused = is_permanent(obstacle.report.cause);

        if ((obstacle.is_found && !is_refused) || awaits_recovery_point(self, wait, b))
            return;
        lacking = obstacle.is_found;
        wait->refusing |= is_refused ? backup : 0;
    }
    if (!lacking)
        wait->pending &= ~backup;
}

void
waits_review(struct journal *self, unsigned b)
{
    for (struct wait *wait = self->feeds->waits; wait; wait = wait->next)
        review(self, wait, b);
}

void
waits_note_applied(struct journal *self, unsigned b, const char *path, uint64_t position)
{
    for (struct wait *wait = self->feeds->waits; wait; wait = wait->next)
        for (struct awaited_path *row = wait->rows; row; row = row->next)
            if ((row->pending >> b & 1) && position >= row->position &&
                strcmp(row->path, path) == 0) {
                row->pending &= ~(UINT64_C(1) << b);
                wait->is_wide |= wait->removes_directory && position > row->position;
            }
}

static bool
concerns(const struct wait *wait, const char *path)
{
    for (const struct awaited_path *tree = wait->trees; tree; tree = tree->next)
        if (path_overlaps(view_of(tree->path), view_of(path)))
            return true;
    return false;
}

void
waits_extend(struct journal *self, const char *path)
{
    for (struct wait *wait = self->feeds->waits; wait; wait = wait->next)
        if (concerns(wait, path))
            wait->position = catalog_head(self->catalog);
}

/* Widen each wait for the old name to the new name. */
static void
follow_rename(struct journal *self, const struct op *op)
{
    for (struct wait *wait = self->feeds->waits; wait; wait = wait->next)
        if (concerns(wait, op->path) && wait->tree_count <= TREES_MAX) {
            wait->is_wide = true;
            add_awaited(&wait->trees, ++wait->tree_count > TREES_MAX ? "/" : op->to, 0, 0);
        }
}

/* ---- disks that travel --------------------------------------------------------------------- */

/* Return the awaited backups that count as copies. */
static uint64_t
acknowledging(const struct wait *wait)
{
    return wait->awaited & ~wait->pending & ~wait->absences.absent;
}

/*
 * Follow the disks that leave or return during a wait. An absent disk does not count, even if it
 * has the files. Only a wait for all backups does without a disk within its away_days, if other
 * durable backups get all its files. Sync mode and --acks ask for a number, which stays as it is.
 */
static void
follow_absences(struct journal *self, struct wait *wait)
{
    uint64_t absent = 0, away = 0;
    char uri[URI_BYTES_MAX + 1];

    if (wait->kind == OF_CHANGE && !wait->absences.are_excusable)
        return;
    for (unsigned b = 0; b < self->backup_count; b++) {
        absent |= (uint64_t) ((wait->targets >> b & 1) && away_is_absent(self, b)) << b;
        away |= (uint64_t) (wait->absences.are_excusable && (absent >> b & 1) &&
                    away_is_excused(self, b))
            << b;
    }
    wait->absences.absent = absent;
    if (away == wait->absences.away)
        return;
    wait->absences.away = away;
    wait->awaited = wait->targets;
    if ((wait->targets & conf_durable_receivers(self->conf) & ~away) &&
        !away_find_sole_copy(self, away, wait->absences.path, uri))
        wait->awaited &= ~away;
    wait->required = count_of(wait->awaited);
}

/*
 * You may have plugged a disk in just before the command, so let its backup look first. That takes a
 * moment, which a wait for a single change spends only on a disk that it cannot do without.
 */
static void
look_for_absent(struct journal *self, struct wait *wait)
{
    uint64_t sought;

    follow_absences(self, wait);
    sought = wait->absences.absent & (wait->kind == OF_TREE ? wait->targets : wait->awaited);
    for (unsigned b = 0; b < self->backup_count; b++)
        if (sought >> b & 1) {
            feed_post(self, b, (struct message){ .tag = RETRY_NOW }, NULL);
            wait->absences.looking_until_ms = MIN(clock_ms() + LOOKING_MS, wait->deadline_ms);
        }
}

static void
describe_away(struct journal *self, const struct wait *wait, unsigned b, struct report *report)
{
    char uri[URI_BYTES_MAX + 1];
    struct report dates;
    const bool is_needed = (wait->awaited >> b & 1) &&
        away_find_sole_copy(self, wait->absences.away, wait->absences.path, uri);

    report_set(report, RETRY, CAUSE_NONE, "%s%s%.300s", away_describe(self, b, &dates),
        is_needed ? "; it cannot be skipped, because no connected backup is set up to store " : "",
        is_needed ? uri : "");
}

/* ---- answers ------------------------------------------------------------------------------- */

static const char *
describe_copy(struct journal *self, const struct wait *wait, unsigned b, struct report *report)
{
    const char *rule =
        wait->excluded >> b & 1 ? rules_exclusion(self->conf, b, wait->file, wait->size) : NULL;

    *report = (struct report){ .cause = CAUSE_NONE };
    if (wait->excluded >> b & 1) {
        report_set(report, DONE, CAUSE_NONE, "%s", rule ? rule : "a rule before the last reload");
        return "excluded";
    }
    if (wait->absences.away >> b & 1) {
        describe_away(self, wait, b, report);
        return "away";
    }
    if (!((wait->pending | wait->absences.absent) >> b & 1))
        return self->conf->backups[b].is_volatile ? "cached" : "acked";
    if (limits_is_paused(self, b)) {
        limits_reason(self, b, report);
        return "paused";
    }
    if (feed_down_reason(self, b))
        *report = self->feeds->at[b].down;
    else
        *report = find_obstacle(self, wait, b).report;
    limits_withhold_prune(self, report);
    return report->text[0] && wait->required > 0 ? "failed" : "pending";
}

/* Count the awaited caches that have the change. */
static uint64_t
count_cached(const struct journal *self, const struct wait *wait)
{
    const uint64_t caches = conf_receivers(self->conf) & ~conf_durable_receivers(self->conf);

    return count_of(wait->awaited & ~wait->pending & caches);
}

/* Send the final answer, with the state of each copy: "...; a: acked; b: failed: no space". */
static void
send_answer(struct journal *self, const struct wait *wait)
{
    const uint64_t cached = count_cached(self, wait);
    const uint64_t acked = count_of(acknowledging(wait)) - cached;
    const uint64_t required = wait->required - cached;
    const bool is_late = acked < required;
    struct bytes copies = { NULL, 0, 0 };
    char text[REPORT_TEXT_BYTES] = "";
    size_t used = sizeof text;
    struct report why;
    struct body body;

    assert(wait->unconfirmed == 0); /* in a cluster, every member has the change */
    if (is_late)
        used = (size_t) snprintf(text, sizeof text,
            "sync write quorum failed: %" PRIu64 "/%" PRIu64 " backups succeeded (required %" PRIu64
            ")",
            acked, count_of(wait->awaited) - cached, required);
    if (is_late && wait->seq > 0)
        used += (size_t) snprintf(text + used, sizeof text - used,
            "; the primary has the change as seq %" PRIu64, wait->seq);
    for (unsigned b = 0; b < self->backup_count; b++) {
        const char *name = self->backups[b].name, *state;

        if (!((wait->targets | wait->excluded) >> b & 1))
            continue;
        state = describe_copy(self, wait, b, &why);
        message_append(
            &(struct message){ .tag = COPY,
                .copy = { view_of(name), view_of(state), why.cause, view_of(why.text) } },
            &copies);
        if (used < sizeof text)
            used += (size_t) snprintf(text + used, sizeof text - used, "; %s: %s%s%s", name, state,
                why.text[0] ? ": " : "", why.text);
    }
    body_take(&body, &copies);
    host_post(self->host, "router",
        &(struct message){ .tag = COMMITTED,
            .committed = { .request = wait->request,
                .outcome = is_late ? RETRY : DONE,
                .cause = is_late ? CAUSE_QUORUM : CAUSE_NONE,
                .reason = view_of(text),
                .seq = wait->seq,
                .is_final = true,
                .required = required,
                .acked = acked } },
        &body);
}

/* Tell the router to end the lock of the path. The client goes on waiting. */
static void
send_unlock(struct journal *self, const struct wait *wait)
{
    host_post(self->host, "router",
        &(struct message){ .tag = COMMITTED,
            .committed = { .request = wait->request,
                .seq = wait->seq,
                .required = wait->required } },
        NULL);
}

/* Return true if the standbys have the change. False: the wait goes on, or is freed. */
static bool
confirm(struct journal *self, struct wait *wait)
{
    struct report report;
    const enum outcome outcome =
        leader_confirm(self, wait->unconfirmed, wait->kind == OF_TREE, &report);

    if (outcome == REFUSED) {
        journal_answer(self, wait->request, RETRY, &report);
        wait_free(self, wait);
    }
    if (outcome != DONE)
        return false;
    wait->unconfirmed = 0;
    if (!wait->is_release)
        leader_note_acknowledged(self, wait->seq);
    if (wait->required > 0)
        send_unlock(self, wait);
    return true;
}

/* A pause or a trip may last for days, so no client waits for a paused backup, nor --wait for a trip. */
static bool
is_undecided(const struct wait *wait, uint64_t paused)
{
    const uint64_t hopeless = wait->refusing | paused | wait->absences.away;
    const uint64_t possible = acknowledging(wait) | (wait->awaited & ~hopeless);

    return count_of(acknowledging(wait)) < wait->required && count_of(possible) >= wait->required;
}

/* Answer each wait that has succeeded, cannot succeed, or has timed out. */
uint64_t
waits_answer(struct journal *self)
{
    uint64_t now = clock_ms(), due = UINT64_MAX, paused = 0;
    struct wait *wait, *next;

    for (unsigned b = 0; b < self->backup_count; b++)
        paused |= (uint64_t) limits_is_paused(self, b) << b;
    DL_FOREACH_SAFE(self->feeds->waits, wait, next)
    {
        const uint64_t earliest_ms = MAX(wait->held_until_ms, wait->absences.looking_until_ms);

        if (wait->unconfirmed > 0 && !confirm(self, wait))
            continue;
        if (now < earliest_ms) {
            due = MIN(due, earliest_ms);
            continue;
        }
        follow_absences(self, wait);
        if (is_undecided(wait, paused) && now < wait->deadline_ms) {
            due = wait->deadline_ms < due ? wait->deadline_ms : due;
            continue;
        }
        send_answer(self, wait);
        wait_free(self, wait);
    }
    return due;
}

/* ---- a change ------------------------------------------------------------------------------ */

struct beginning {
    struct journal *journal;
    struct wait *wait;
    const struct op *op;
    uint64_t in_step; /* backups that have got every row so far */
};

static bool
offer_new_row(void *context, const struct catalog_row *row)
{
    struct beginning *beginning = context;
    struct journal *self = beginning->journal;
    struct wait *wait = beginning->wait;

    wait->is_wide = wait->row_count++ == NARROW_ROWS;
    if (wait->is_wide)
        return false;
    wait->removes_directory |= row->kind == REMOVE && !wait->file;
    if (wait->required > 0)
        add_awaited(&wait->rows, row->path, row->position, wait->targets);
    for (unsigned b = 0; b < self->backup_count; b++) {
        if (leader_awaits(self, b) ||
            !feed_offer_now(self, b, row, beginning->op,
                wait->required > 0 && (wait->awaited >> b & 1)))
            beginning->in_step &= ~(UINT64_C(1) << b);
        if (beginning->in_step >> b & 1)
            self->feeds->at[b].session.offered = row->position;
    }
    return true;
}

static void
count_change(struct journal *self, struct wait *wait, const struct op *op, unsigned b)
{
    struct feed *feed = &self->feeds->at[b];

    if (feed->record.complete >= wait->after && !feed_is_filling(self, b))
        feed->behind_ms = clock_ms();
    if ((op->targets >> b & 1) || self->conf->backups[b].is_standby) {
        feed->counts.changes++;
    } else if (self->backups[b].receives && wait->file &&
        rules_exclusion(self->conf, b, wait->file, op->size)) {
        wait->excluded |= UINT64_C(1) << b;
        feed->counts.excluded++;
    }
}

void
waits_begin(struct journal *self, const struct op *op, uint64_t position, uint64_t held_until_ms)
{
    struct beginning beginning = { .journal = self, .op = op };
    struct wait *wait;

    if (op->kind == RENAME)
        follow_rename(self, op);
    beginning.wait = wait = wait_new(self, op->request, op->seq, op->targets, op->timeout_ms);
    if (!op->waits)
        wait->awaited &= conf_durable_receivers(self->conf);
    wait->required = required_of(op->acks, wait->awaited);
    if (op->waits) {
        wait->absences.are_excusable = true;
        wait->absences.path = view_dup(view_of(op->to ? op->to : op->path));
        look_for_absent(self, wait);
    }
    wait->after = position;
    wait->held_until_ms = held_until_ms;
    wait->is_release = op->kind == RELEASE;
    wait->size = op->size;
    if (!op->is_directory && op->kind != MKDIR && op->kind != REMOVE_TREE && op->kind != RELEASE)
        wait->file = view_dup(view_of(op->to ? op->to : op->path));
    for (unsigned b = 0; b < self->backup_count; b++) {
        beginning.in_step |= (uint64_t) (self->feeds->at[b].session.offered >= position) << b;
        count_change(self, wait, op, b);
    }
    if (self->leader) {
        wait->unconfirmed = wait->position;
        feeds_offer_change(self, op, position);
        leader_charge(self, catalog_head(self->catalog) - position, body_view(&op->body).length);
    }
    if (self->backup_count > 0)
        catalog_rows_after(self->catalog, position, offer_new_row, &beginning);
    if (wait->required == 0 && !self->leader && held_until_ms == 0) {
        send_answer(self, wait);
        wait_free(self, wait);
        return;
    }
    wait->is_wide |= wait->row_count == 0; /* the catalog has failed */
    add_awaited(&wait->trees, op->path, 0, 0);
    if (op->to)
        add_awaited(&wait->trees, op->to, 0, 0);
    if (!self->leader)
        send_unlock(self, wait);
}

void
waits_release(struct journal *self, const char *directory)
{
    for (struct wait *wait = self->feeds->waits; wait; wait = wait->next)
        if (wait->held_until_ms > 0 && path_is_under(view_of(wait->file), view_of(directory))) {
            wait->held_until_ms = 0;
            host_wake_at(self->host, 0);
        }
}

/* ---- `knarr wait` --------------------------------------------------------------------- */

/* Wait for a single file, and offer its row out of turn. */
static void
await_file(struct journal *self, struct wait *wait, const struct catalog_row *row)
{
    uint64_t lacking = 0;

    for (unsigned b = 0; b < self->backup_count; b++) {
        if (!(wait->targets >> b & 1) || !feed_lacks(self, b, row))
            continue;
        lacking |= UINT64_C(1) << b;
        if (row->position > self->feeds->at[b].session.offered &&
            !feed_offer_at(&self->feeds->at[b], row->position))
            feed_offer_now(self, b, row, NULL, true);
    }
    add_awaited(&wait->rows, row->path, row->position, lacking);
}

static bool
note_any(void *context, const struct catalog_row *row)
{
    (void) row;
    *(bool *) context = true;
    return false;
}

/*
 * Return true if the backup may lack a path of the tree. A backup that lacks only other paths has
 * acknowledged.
 */
static bool
lacks_tree(struct journal *self, const struct wait *wait, unsigned b, const struct catalog_row *top)
{
    const struct feed *feed = &self->feeds->at[b];
    bool lacks = !top->path[1] || feed->suspects || feed_lacks(self, b, top) ||
        find_obstacle(self, wait, b).is_found ||
        catalog_has_uncertain_below(self->catalog, top->path);

    if (!lacks && feed->record.cursor < wait->position)
        catalog_brief_rows_below(self->catalog, top->path, feed->record.cursor, note_any, &lacks);
    return lacks;
}

static void
await_path(struct journal *self, struct wait *wait, const char *path)
{
    struct catalog_row row;

    wait->kind = wait->seq > 0 ? OF_NUMBER : OF_TREE;
    wait->position = wait->seq > 0 ? 0 : wait->position;
    wait->required = count_of(wait->targets);
    wait->recovery_seq = journal_settled_seq(self);
    wait->is_wide =
        !catalog_row_get(self->catalog, path, &row) || row.kind == MKDIR || row.is_uncertain;
    add_awaited(&wait->trees, path, 0, 0);
    if (!wait->is_wide)
        await_file(self, wait, &row);
    for (unsigned b = 0; b < self->backup_count; b++)
        if (wait->is_wide && !lacks_tree(self, wait, b, &row))
            wait->pending &= ~(UINT64_C(1) << b);
        else
            review(self, wait, b);
}

/* Return the set of backups for a name; 0 for an unknown name. */
static uint64_t
named(const struct journal *self, struct view name)
{
    uint64_t set = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        if (self->backups[b].receives && (name.length == 0 || view_is(name, self->backups[b].name)))
            set |= UINT64_C(1) << b;
    return name.length > 0 ? set : set & conf_receivers(self->conf);
}

/*
 * Answer when the standbys have all changes so far. A request that finds nothing to do may depend
 * on a change that a failover would undo.
 */
static void
await_members(struct journal *self, uint64_t request)
{
    struct wait *wait = wait_new(self, request, 0, 0, 0);

    wait->kind = OF_TREE;
    wait->unconfirmed = self->leader ? wait->position : 0;
}

void
on_await(void *arg, struct envelope *envelope)
{
    const struct message_await *m = &envelope_message(envelope)->await;
    struct journal *self = arg;
    uint64_t set = named(self, m->backup);
    struct report report;
    struct wait *wait;

    if (view_is(m->backup, "primary")) {
        await_members(self, m->request);
        return;
    }
    if (m->backup.length > 0 && set == 0) {
        report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT, "there is no backup '%.*s'",
            VIEW(m->backup));
        journal_answer(self, m->request, REFUSED, &report);
        return;
    }
    if (m->seq >= self->next_seq) {
        report_set(&report, REFUSED, CAUSE_NOT_FOUND,
            "there is no change %" PRIu64 " yet; the last one is %" PRIu64, m->seq,
            self->next_seq - 1);
        journal_answer(self, m->request, REFUSED, &report);
        return;
    }
    if (m->backup.length == 0)
        set &= ~narrow_unconcerned(self, m);
    wait = wait_new(self, m->request, m->seq, set, m->timeout_ms);
    wait->absences.are_excusable = m->excuses_away && m->backup.length == 0;
    wait->absences.path = view_dup(m->path.length > 0 ? m->path : view_of("/"));
    await_path(self, wait, m->seq == 0 ? wait->absences.path : "/");
    if (m->excuses_away || m->backup.length > 0)
        look_for_absent(self, wait);
}

/* Make the wait or the poll expire now. */
void
on_cancel_wait(void *arg, struct envelope *envelope)
{
    const struct message_cancel *m = &envelope_message(envelope)->cancel;
    struct journal *self = arg;
    struct wait *wait;

    DL_SEARCH_SCALAR(self->feeds->waits, wait, request, m->id);
    if (wait)
        wait->deadline_ms = 0;
    polls_end_wait(self, m->id);
}

/* ---- a reload ------------------------------------------------------------------------------ */

/*
 * Convert the sets of each wait to the new indexes and rules. A new rule may take the file from an
 * awaited backup, and a removal is no acknowledgement.
 */
void
waits_renumber(struct journal *self, const unsigned old_index[])
{
    for (struct wait *wait = self->feeds->waits; wait; wait = wait->next) {
        wait->targets = journal_renumber(self, old_index, wait->targets);
        wait->excluded = journal_renumber(self, old_index, wait->excluded);
        wait->pending = journal_renumber(self, old_index, wait->pending);
        wait->refusing = journal_renumber(self, old_index, wait->refusing);
        if (wait->absences.away)
            wait->absences.away = UINT64_MAX; /* judge again, by the new rules */
        for (struct awaited_path *row = wait->rows; row; row = row->next)
            row->pending = journal_renumber(self, old_index, row->pending);
        for (unsigned b = 0; b < self->backup_count && wait->file; b++)
            if ((wait->targets >> b & 1) && rules_exclusion(self->conf, b, wait->file, wait->size))
                wait->excluded |= UINT64_C(1) << b;
        wait->targets &= ~wait->excluded;
        wait->awaited = journal_renumber(self, old_index, wait->awaited) & wait->targets;
        wait->required = required_of(wait->required, wait->awaited);
    }
}
