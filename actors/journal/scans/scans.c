/*
 * scans - each place has one scan at a time (actors/scan/scan.h).
 *
 *     scan        when                                   looks at                 then
 *     ---------   ------------------------------------   ----------------------   ----------------
 *     first       after the first pass of a backup       paths without a row;     the fill is over
 *                                                        entries of a bucket
 *     scheduled   scan_interval_s after the last scan    all content, gently      remedies
 *     failover    takeover_scan_s after an election      entries of a bucket      remedies
 *     asked       at a VERIFY; interrupts other scans    as the client says
 *
 * A client that names a path gets a partial scan. It settles the findings of that path, and counts for
 * nothing else: not for the schedule, a fill, an audit of the keys, or the end of a rescue.
 *
 * The catalog has the progress of a scheduled scan, so that scan goes on after a restart. Requests
 * cost money, so the scheduled scan of a bucket reads no content, and rarely the headers.
 *
 * An unverified primary (rows/unverified.h) gets its scheduled scan at once and with the content,
 * whatever its kind and the interval are.
 */
#include "actors/journal/scans/scans_internal.h"

#include "actors/encryption/file_header.h"
#include "actors/journal/changes/changes.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/state.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/rows.h"
#include "actors/journal/rows/unverified.h"
#include "backends/place/aside.h"
#include "backends/place/place.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define KEY_SET "key_set/" /* in the catalog, with the id of a place */

enum {
    SILENT_MS = 30000,
    AGAIN_MS = 60000, /* after a failure; the wall clock may also be set meanwhile */
    FIRST_AGAIN_MS = 1000,
    ABANDONED_MS = 60000,    /* then the client of an asked scan is gone */
    UPLOAD_TIME_ERROR_S = 4, /* in a listing, with the rounding of both clocks */
};

void
scans_open(struct journal *self)
{
    self->scans = memory_new(sizeof *self->scans);
    self->scans->opened_s = clock_wall_ns() / 1000000000;
}

void
scans_close(struct journal *self)
{
    free(self->scans);
}

void
scans_number_from(struct journal *self, uint64_t number)
{
    self->scans->count = number;
}

void
scans_renumber(struct journal *self, const unsigned old_index[])
{
    struct scanning *old = memory_copy(self->scans->places, sizeof self->scans->places);

    for (unsigned b = 0; b < self->backup_count; b++) {
        struct scanning *scan = scanning_of(self, 1 + b);

        *scan = old_index[b] < BACKUPS_MAX ? old[1 + old_index[b]]
                                           : (struct scanning){ .running = NO_SCAN };
        findings_set_ticket(self, 1 + b, scan->order.ticket);
    }
    free(old);
}

/* ---- the schedule -------------------------------------------------------------------------- */

/*
 * Load the schedule, and return its age in seconds. A time in the future comes from a wrong clock.
 */
static uint64_t
load_schedule(struct journal *self, unsigned place, struct catalog_scan *saved)
{
    const uint64_t now_s = clock_wall_ns() / 1000000000;

    catalog_scan_get(self->catalog, place_id(self, place), saved);
    if (saved->since_s == 0 || saved->since_s > now_s) {
        saved->since_s = now_s;
        catalog_scan_put(self->catalog, place_id(self, place), saved);
    }
    return now_s - saved->since_s;
}

uint64_t
scan_ended_s(struct journal *self, unsigned place)
{
    struct catalog_scan saved;

    load_schedule(self, place, &saved);
    return saved.has_ended ? saved.since_s : 0;
}

/*
 * Return true if the place seems to hang. A bucket's scan waits for many large pieces at once, which
 * may take minutes on a slow line. But its backend ends a request that has stalled.
 */
static bool
is_silent(struct journal *self, unsigned place)
{
    return !place_is_bucket(self, place) &&
        journal_listening_ms(self) > scanning_of(self, place)->received_ms + SILENT_MS;
}

/* Return true unless a scan is making progress, or will begin as soon as it is its turn. */
static bool
is_held_up(struct journal *self, unsigned place)
{
    const struct scanning *scan = scanning_of(self, place);

    if (place > 0 && (limits_is_paused(self, place - 1) || feed_down_reason(self, place - 1)))
        return true;
    return scan->failed_ms > 0 || (scan->running && is_silent(self, place));
}

enum scan_delay
scan_delay_of(struct journal *self, unsigned place)
{
    const uint64_t interval_s = self->conf->settings.scan_interval_s;
    const uint64_t away_s = place > 0 ? self->conf->backups[place - 1].away_days * 86400 : 0;
    struct catalog_scan saved;

    if (interval_s == 0 || place_unscanned_reason(self, place) ||
        load_schedule(self, place, &saved) <= 2 * interval_s + away_s)
        return SCAN_ON_TIME;
    return is_held_up(self, place) ? SCAN_OVERDUE : SCAN_CATCHES_UP;
}

/* Save the last path of a scheduled scan. NULL: the scan has ended. */
static void
save_progress(struct journal *self, unsigned place, const char *after)
{
    struct catalog_scan saved = { clock_wall_ns() / 1000000000, true, "" };

    if (place == 0 && self->has_scan_gap)
        return;
    if (after) {
        load_schedule(self, place, &saved);
        strcpy(saved.after, after);
    }
    catalog_scan_put(self->catalog, place_id(self, place), &saved);
    journal_touch(self);
}

/* Record the set of root keys that the headers of a place were checked with. */
static void
save_key_set(struct journal *self, unsigned place, uint64_t key_set)
{
    char *name = memory_print(KEY_SET "%" PRIu32, place_id(self, place));

    catalog_note_number(self->catalog, name, key_set);
    journal_touch(self);
    free(name);
}

/* Return true if the root keys have changed since that record, or else since the first call. */
static bool
has_new_key_set(struct journal *self, unsigned place)
{
    char *name = memory_print(KEY_SET "%" PRIu32, place_id(self, place));
    const uint64_t saved = catalog_number(self->catalog, name);
    const uint64_t current = root_keys_set_id(self->conf->keys);

    free(name);
    if (saved == 0 && current != 0)
        save_key_set(self, place, current);
    return saved != 0 && saved != current;
}

/* Choose the depth of a scheduled scan. The same keys still open an unchanged object. */
static enum scan_depth
scheduled_depth(struct journal *self, unsigned place)
{
    if (!place_is_bucket(self, place) || (place == 0 && unverified_awaits_scan(self)))
        return SCAN_CONTENT;
    return has_new_key_set(self, place) ? SCAN_KEYS : SCAN_ENTRIES;
}

/* ---- orders -------------------------------------------------------------------------------- */

/* Tell the place to go on with its scan, or to stop. */
static void
send_order(struct journal *self, unsigned place)
{
    struct scanning *scan = scanning_of(self, place);
    struct message message = { .tag = SCAN, .scan = scan->order };

    message.scan.ticket = scan->running ? scan->order.ticket : 0;
    message.scan.after = view_of(scan->after);
    message.scan.top = view_of(scan->top);
    scan->received_ms = journal_listening_ms(self);
    if (place > 0)
        feed_post(self, place - 1, message, NULL);
    else
        host_post(self->host, "reader", &message, NULL);
}

static bool
awaits_first_scan(const struct journal *self, unsigned place)
{
    return place > 0 && feed_is_filling(self, place - 1) &&
        feed_of(self, place - 1)->record.cursor >= feed_of(self, place - 1)->record.since;
}

static void
begin(struct journal *self, unsigned place, enum scan_purpose purpose, enum scan_depth depth,
    const char *after)
{
    struct scanning *scan = scanning_of(self, place);
    const char *tree = self->scans->verifying.tree;
    const bool is_partial = purpose == ASKED_SCAN && tree[1];

    self->has_scan_gap &= place > 0;
    scan->running = purpose;
    strcpy(scan->top, is_partial ? tree : "");
    scan->ends_fill = !is_partial && awaits_first_scan(self, place);
    scan->order =
        (struct message_scan){ .session = place > 0 ? feed_of(self, place - 1)->session.number : 0,
            .ticket = (self->epoch << 32) + ++self->scans->count,
            .depth = depth,
            .keys = self->conf->keys && depth >= SCAN_KEYS,
            .throttled = purpose == SCHEDULED_SCAN,
            .failover_s =
                purpose == FAILOVER_SCAN ? self->scans->opened_s - UPLOAD_TIME_ERROR_S : 0 };
    scan->key_set =
        scan->order.keys && !after[0] && !is_partial ? root_keys_set_id(self->conf->keys) : 0;
    scan->has_other_keys = false;
    findings_set_ticket(self, place, scan->order.ticket);
    strcpy(scan->after, after);
    send_order(self, place);
}

void
scan_ask(struct journal *self, unsigned place)
{
    const struct verifying *run = &self->scans->verifying;
    struct asked_scan *asked = &scanning_of(self, place)->asked;

    asked->depth = run->spares_buckets ? scheduled_depth(self, place) : run->depth;
    begin(self, place, ASKED_SCAN, asked->depth, "");
}

void
scan_give_up(struct journal *self, unsigned place, const char *reason)
{
    struct scanning *scan = scanning_of(self, place);

    LOG(INFO, "scan_interrupted", "place=%s reason=%s", place_name(self, place), log_quote(reason));
    if (scan->running == ASKED_SCAN) {
        scan->asked.is_open = false;
        report_set(&scan->asked.unseen, RETRY, CAUSE_NONE, "%s", reason);
    }
    scan->running = NO_SCAN;
    scan->due_ms = clock_ms() + AGAIN_MS;
    send_order(self, place);
}

/* Begin the scheduled scan if it is due. Return the time of the next check. */
static uint64_t
follow_schedule(struct journal *self, unsigned place)
{
    const uint64_t interval_s = self->conf->settings.scan_interval_s;
    struct scanning *scan = scanning_of(self, place);
    struct catalog_scan saved;
    enum scan_depth depth;
    uint64_t age_s;

    if (clock_ms() < scan->due_ms && scan->epoch == self->epoch)
        return scan->due_ms;
    age_s = load_schedule(self, place, &saved);
    depth = scheduled_depth(self, place);
    scan->epoch = self->epoch;
    scan->due_ms = clock_ms();
    if ((interval_s > 0 && (age_s >= interval_s || saved.after[0])) ||
        (place == 0 && unverified_awaits_scan(self))) {
        LOG(INFO, "scan_begins", "place=%s after=%s", place_name(self, place),
            log_quote(saved.after));
        begin(self, place, SCHEDULED_SCAN, depth, saved.after);
    } else {
        scan->due_ms += interval_s > 0 && interval_s - age_s < AGAIN_MS / 1000
            ? 1000 * (interval_s - age_s)
            : AGAIN_MS;
    }
    return scan->due_ms;
}

/*
 * Scan a bucket some time after a failover, and return the next due time. A request of the last
 * leader may still be in the network, and its signature is valid for 15 minutes.
 */
static uint64_t
follow_failover(struct journal *self, unsigned place)
{
    const uint64_t delay_ms = 1000 * self->conf->settings.takeover_scan_s;
    struct scanning *scan = scanning_of(self, place);

    if (self->conf->cluster.role != AS_LEADER || delay_ms == 0 ||
        place_unscanned_reason(self, place) || !self->backups[place - 1].args.bucket)
        return UINT64_MAX;
    if (scan->failover_ms == 0)
        scan->failover_ms = clock_ms() + delay_ms;
    if (clock_ms() < scan->failover_ms)
        return scan->failover_ms;
    if (!feed_of(self, place - 1)->session.is_open ||
        (scan->running && scan->running != SCHEDULED_SCAN))
        return UINT64_MAX;
    begin(self, place, FAILOVER_SCAN, SCAN_ENTRIES, "");
    scan->failover_ms = clock_ms() + MIN(delay_ms, AGAIN_MS); /* if the scan fails */
    return scan->failover_ms;
}

/* End a scan that cannot go on, or begin a scan that is due. Only a client's scan has a timeout. */
static uint64_t
scan_work(struct journal *self, unsigned place)
{
    const struct feed *feed = place > 0 ? feed_of(self, place - 1) : NULL;
    struct scanning *scan = scanning_of(self, place);

    if (scan->running && feed && feed->session.number != scan->order.session) {
        scan_give_up(self, place, feed->down.text[0] ? feed->down.text : "the storage was closed");
        scan->due_ms = 0;
    } else if (scan->running == ASKED_SCAN && is_silent(self, place)) {
        scan_give_up(self, place, "the disk or bucket does not answer");
    } else if (scan->running == ASKED_SCAN &&
        journal_listening_ms(self) > self->scans->verifying.asked_ms + ABANDONED_MS) {
        scan_give_up(self, place, "the client has stopped asking");
    } else if (scan->running == SCHEDULED_SCAN && place == 0 && self->has_scan_gap) {
        scan->running = NO_SCAN; /* and begins again from the saved path */
    }
    if (scan->running || place_unscanned_reason(self, place) || (feed && !feed->session.is_open))
        return UINT64_MAX;
    if (!feed || !feed_is_filling(self, place - 1))
        return follow_schedule(self, place);
    if (scan->failed_ms > 0 && clock_ms() < scan->failed_ms + FIRST_AGAIN_MS)
        return scan->failed_ms + FIRST_AGAIN_MS;
    if (awaits_first_scan(self, place))
        begin(self, place, FIRST_SCAN, SCAN_EXTRAS, "");
    return UINT64_MAX;
}

uint64_t
scans_work(struct journal *self)
{
    uint64_t first_ms = UINT64_MAX;
    bool is_running = false;

    if (!journal_is_serving(self))
        return UINT64_MAX;
    for (unsigned place = 0; place <= self->backup_count; place++) {
        const uint64_t due_ms = scan_work(self, place);
        const uint64_t failover_ms = place > 0 ? follow_failover(self, place) : UINT64_MAX;

        first_ms = MIN(first_ms, MIN(due_ms, failover_ms));
        is_running |= scanning_of(self, place)->running != NO_SCAN;
    }
    if (!is_running)
        findings_forget_pruned(self);
    remedies_work(self);
    unverified_review(self);
    return first_ms;
}

/* ---- reports ------------------------------------------------------------------------------- */

/*
 * Count the root key of a file's header. The key depends on the account. False: no root key opens a
 * file that is still needed.
 */
static bool
count_key(struct journal *self, unsigned place, const char *path, const struct message_seen *m)
{
    const bool is_version = m->origin.length > 0 && !path_flaw(m->origin);
    const bool is_plain =
        !(place > 0 ? &self->conf->backups[place - 1] : &self->conf->primary)->is_encrypted;
    struct scanning *scan = scanning_of(self, place);
    char owner[PATH_BYTES_MAX + 1];
    unsigned root;

    if (is_version)
        snprintf(owner, sizeof owner, "%.*s", VIEW(m->origin));
    else if (!finding_owner(self, place, path, owner) || path_is_internal(view_of(owner)))
        return true;
    root = file_header_root(self->conf->keys, owner, m->header);
    if (root == KEY_UNKNOWN && is_plain) /* plain content may begin like a header */
        root = KEY_NONE;
    scan->has_other_keys |= root == KEY_NONE ? !is_version && !is_plain : root != 0;
    if (scan->running == ASKED_SCAN) {
        const bool lacks_encryption = !is_plain && root == KEY_NONE;

        scan->asked.keys[root]++;
        if (lacks_encryption && is_version)
            scan->asked.plain_versions++;
        else if (lacks_encryption)
            scan->asked.plain_files++;
    }
    return root != KEY_UNKNOWN;
}

bool
place_row_get(struct journal *self, unsigned place, const char *path, struct catalog_row *row)
{
    return place > 0 ? feed_row_get(self, place - 1, path, row)
                     : catalog_row_get(self->catalog, path, row);
}

static bool
is_in_flux(struct journal *self, unsigned place, const struct catalog_row *row)
{
    return row->is_uncertain || journal_is_changing(self, row->path) ||
        (place > 0 && feed_lacks(self, place - 1, row));
}

static void
note_on_primary(struct journal *self, const char *path, enum finding_kind kind,
    const struct message_seen *m)
{
    struct catalog_redirected redirected;

    if ((catalog_redirected_get(self->catalog, path, &redirected) && redirected.is_released) ||
        (kind == FINDING_UNKNOWN && m->is_directory))
        return;
    finding_note(self, 0, path,
        kind == FINDING_UNKNOWN         ? FINDING_ADDED
            : kind == FINDING_DIFFERENT ? FINDING_CHANGED
                                        : kind,
        m->size);
}

/* Record the ETag of a right object, so that the next scan finds it right in the listing. */
static void
learn_etag(struct journal *self, const char *path, const struct message_seen *m)
{
    struct catalog_row row;

    if (catalog_row_get(self->catalog, path, &row) && row.position == m->position &&
        !is_in_flux(self, 0, &row) && !changes_log_is_full(self)) {
        catalog_row_note_etag(self->catalog, path, m->etag);
        journal_touch(self);
    }
}

/* Return true if a parent is a file on the primary, so that the path is in the way of its copy. */
static bool
is_below_file(struct journal *self, unsigned backup, const char *path)
{
    char *parent = view_dup(path_parent(view_of(path)));
    struct catalog_row row;

    while (!feed_row_get(self, backup, parent, &row) && parent[1])
        parent[path_parent(view_of(parent)).length] = '\0';
    free(parent);
    return row_is_file(&row);
}

/*
 * Turn one entry of a report into a finding. A difference counts only if the row is still the same.
 */
static void
take_seen(struct journal *self, unsigned place, const char *path, const struct message_seen *m)
{
    struct scanning *scan = scanning_of(self, place);
    const bool is_difference = m->kind <= FINDING_UNKNOWN || m->kind == FINDING_ARCHIVED;
    enum finding_kind kind = is_difference ? (enum finding_kind) m->kind : FINDING_KINDS;
    struct catalog_row row;

    if (m->has_header && scan->order.keys && !count_key(self, place, path, m) &&
        kind == FINDING_KINDS)
        kind = FINDING_NO_KEY;
    scan->has_other_keys |= kind == FINDING_UNREAD;
    if (kind == FINDING_KINDS && place == 0 && m->etag != 0)
        learn_etag(self, path, m);
    if (kind == FINDING_KINDS || finding_was_pruned(self, place, path))
        return;
    place_row_get(self, place, path, &row);
    if (path_is_under(m->path, view_of(REDIRECTED_DIRECTORY)) && place > 0 &&
        kind != FINDING_BAD_VERSION && m->origin.length == 0) {
        feed_note_bad_copy(self, place - 1, path, kind);
    } else if (path_is_internal(m->path) || (kind == FINDING_UNREAD && m->is_directory)) {
        finding_note(self, place, path, kind == FINDING_UNKNOWN ? FINDING_ASIDE : kind, m->size);
    } else if (m->is_special) {
        finding_note(self, place, path, FINDING_SPECIAL, 0);
    } else if (kind == FINDING_UNKNOWN && place > 0) {
        if (!self->has_unknown_maps &&
            (!m->is_directory || scan->ends_fill || is_below_file(self, place - 1, path)))
            extras_found(self, place - 1, path, m->size,
                m->is_directory       ? EXTRA_DIRECTORY
                    : m->is_explained ? EXTRA_EXPLAINED_FILE
                                      : EXTRA_FILE);
    } else if (row.position == m->position && !is_in_flux(self, place, &row)) {
        if (place > 0)
            finding_note(self, place, path, kind, m->size);
        else
            note_on_primary(self, path, kind, m);
    } else if (place == 0 && self->is_unverified && kind == FINDING_DAMAGED) {
        journal_repair_primary(self, path); /* looks again, because no later scan may */
    }
}

/* Return true for an unencrypted file that a prune would remove. */
static bool
is_plain_extra(struct journal *self, unsigned place, const char *path, const struct message_seen *m)
{
    const enum finding_kind kind =
        m->kind == FINDING_UNKNOWN && m->has_header && m->header.length == 0
        ? catalog_finding_at(self->catalog, place_id(self, place), path)
        : FINDING_KINDS;

    return kind == FINDING_ASIDE || kind == FINDING_UNKNOWN;
}

/* Return true if the scan would have reported the finding, had the fault still been there. */
static bool
would_have_seen(struct journal *self, unsigned place, const struct catalog_finding *finding)
{
    const struct message_scan *order = &scanning_of(self, place)->order;
    char owner[PATH_BYTES_MAX + 1];
    struct catalog_row row;
    const bool has_row = place_row_get(self, place, finding->path, &row);

    if (is_in_flux(self, place, &row))
        return false;
    if (finding->kind != FINDING_BAD_VERSION && !finding_owner(self, place, finding->path, owner))
        return true;
    switch (finding->kind) {
    case FINDING_DAMAGED:
    case FINDING_BAD_VERSION: return order->depth == SCAN_CONTENT;
    case FINDING_DIFFERENT: /* the listing of a bucket shows no time or mode */
        return place_is_bucket(self, place) ? order->depth == SCAN_CONTENT
                                            : order->depth > SCAN_EXTRAS;
    case FINDING_UNREAD:
    case FINDING_ARCHIVED:
    case FINDING_NO_KEY: return order->depth == SCAN_CONTENT || order->keys;
    case FINDING_LOST:
    case FINDING_UNREPLICATED:
    case FINDING_UNKNOWN:
        return !has_row && !self->has_unknown_maps &&
            !journal_has_unlisted_directories(self->catalog);
    default: return order->depth > SCAN_EXTRAS;
    }
}

/* Return true if the scan comes by the finding. A partial one lists no parent of its top. */
static bool
is_on_the_way(const struct scanning *scan, const struct catalog_finding *finding)
{
    const struct view path = view_of(finding->path), top = view_of(scan->top);

    if (top.length == 0)
        return true;
    return path_is_under(top, path) ? finding->kind != FINDING_UNREAD : path_overlaps(path, top);
}

/* End the finding about redirected content that a partial scan has found right. */
static void
clear_content(struct journal *self, unsigned place, const struct message_seen *m)
{
    const uint64_t content_id = redirected_id(m->path);
    char path[REDIRECTED_PATH_BYTES];
    struct catalog_finding finding;

    if (content_id != 0 && m->kind == FINDING_KINDS &&
        catalog_finding_get(self->catalog, place_id(self, place), redirected_path(path, content_id),
            &finding) &&
        finding.scan != scanning_of(self, place)->order.ticket &&
        would_have_seen(self, place, &finding))
        finding_clear(self, place, path);
}

/* End the findings that the scan has passed without a report. NULL: up to the end. */
static void
clear_passed(struct journal *self, unsigned place, const char *last)
{
    const struct scanning *scan = scanning_of(self, place);
    struct catalog_finding finding;

    strcpy(finding.path, scan->after[0] ? scan->after : "/");
    while (catalog_finding_next(self->catalog, place_id(self, place), &finding) &&
        (!last || strcmp(finding.path, last) <= 0))
        if (finding.scan != scan->order.ticket && is_on_the_way(scan, &finding) &&
            would_have_seen(self, place, &finding))
            finding_clear(self, place, finding.path);
}

/* Draw the conclusions from a scan of the whole place. */
static void
conclude(struct journal *self, unsigned place, const struct message_scanned *m)
{
    struct scanning *scan = scanning_of(self, place);

    if (scan->key_set != 0)
        save_key_set(self, place, scan->key_set);
    if (scan->key_set != 0 && place > 0)
        feed_note_audit(self, place - 1, scan->has_other_keys ? 0 : scan->key_set);
    if (scan->ends_fill && m->is_bucket) { /* begin the repairs before a client's wait can end */
        remedies_request(self, place);
        remedies_work(self);
    }
    if (scan->ends_fill)
        feed_note_filled(self, place - 1);
    if (place > 0)
        extras_end_rescue(self, place - 1);
    if (place > 0 && self->lost_position > 0) {
        self->scans->may_give_up = true;
        journal_commit_soon(self);
    }
    if (scan->running == SCHEDULED_SCAN || scan->order.depth == SCAN_CONTENT ||
        (scan->running == ASKED_SCAN && self->scans->verifying.spares_buckets)) {
        save_progress(self, place, NULL);
        LOG(INFO, "scan_done", "place=%s files=%" PRIu64, place_name(self, place), m->files);
    }
    if (scan->running == FAILOVER_SCAN) {
        scan->failover_ms = UINT64_MAX;
        LOG(INFO, "takeover_scan_done", "place=%s files=%" PRIu64, place_name(self, place),
            m->files);
    }
    if (scan->running == SCHEDULED_SCAN || scan->running == FAILOVER_SCAN)
        remedies_request(self, place);
}

static void
end(struct journal *self, unsigned place, const struct message_scanned *m)
{
    struct scanning *scan = scanning_of(self, place);

    clear_passed(self, place, NULL);
    if (!scan->top[0])
        conclude(self, place, m);
    scan->asked.is_open &= scan->running != ASKED_SCAN;
    scan->running = NO_SCAN;
}

/* The scan of the primary reports no other internal paths (actors/reader/primary_scan.c). */
static bool
is_former_history(struct view path)
{
    return path_is_internal(path) && !path_overlaps(path, view_of(ASIDE_DIRECTORY));
}

static void
take_report(struct journal *self, unsigned place, const struct message_scanned *m, struct view seen)
{
    struct scanning *scan = scanning_of(self, place);
    char text[PATH_BYTES_MAX + 1];
    struct message message;

    while (message_next(&seen, &message) && message.tag == SEEN && !path_flaw(message.seen.path) &&
        message.seen.path.length > 1) {
        if (place == 0 && is_former_history(message.seen.path)) {
            history_count_key(self, &message.seen);
            continue;
        }
        snprintf(text, sizeof text, "%.*s", VIEW(message.seen.path));
        take_seen(self, place, text, &message.seen);
        if (scan->top[0])
            clear_content(self, place, &message.seen);
        scan->asked.plain_extras +=
            scan->running == ASKED_SCAN && is_plain_extra(self, place, text, &message.seen);
    }
    snprintf(text, sizeof text, "%.*s", VIEW(m->after));
    clear_passed(self, place, text);
    if (!scan->top[0] && (m->is_over || strcmp(scan->after, text) != 0))
        scan->failed_ms = 0;
    strcpy(scan->after, text);
    if (scan->running == SCHEDULED_SCAN)
        save_progress(self, place, scan->after);
    if (scan->running == ASKED_SCAN) {
        scan->asked.files = m->files;
        scan->asked.bytes = m->bytes;
        scan->asked.is_bucket = m->is_bucket;
        scan->asked.has_old_kit = m->has_old_kit;
        snprintf(scan->asked.worker_config, sizeof scan->asked.worker_config, "%.*s",
            VIEW(m->worker_config));
    }
    snprintf(text, sizeof text, "%.*s", VIEW(m->reason));
    scan->failed_ms = text[0] && !scan->top[0] ? clock_ms() : scan->failed_ms;
    if (text[0])
        scan_give_up(self, place, text);
    else if (m->is_over)
        end(self, place, m);
    else
        send_order(self, place);
}

/*
 * Take a SCANNED, if the message belongs to the running scan of its place. The hub lets no worker
 * speak for the primary.
 */
void
scans_take_report(struct journal *self, const struct message_scanned *m, struct view seen)
{
    const bool is_from_backup = m->session > 0;
    unsigned backup = 0, place;

    if (is_from_backup &&
        (!feed_find(self, m->backup, m->session, &backup) ||
            m->session != feed_of(self, backup)->session.number))
        return;
    place = is_from_backup ? 1 + backup : 0;
    if (scanning_of(self, place)->running && scanning_of(self, place)->order.ticket == m->ticket &&
        !self->is_finishing)
        take_report(self, place, m, seen);
}
