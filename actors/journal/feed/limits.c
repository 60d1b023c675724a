/*
 * limits - the pause and the rate of a backup. The backup gets them in a TUNE, and keeps to them.
 *
 * The limits are numbers in the catalog, by the id of the backup. So the limits survive a restart,
 * a reload and a new name. A new disk gets a new id, and inherits the rates. A client gets its
 * answer after the checkpoint that saves the limits. The answer to a pause also waits for the place
 * to close, so that `umount` may follow.
 *
 * An operator's pause of a disk with away_days ends when the disk has left and returned:
 *
 *     paused ──▶ present, with id ──▶ gone ──▶ back ──no folder has an alarm──▶ not paused
 *                       └────── another id ─────▶──┘
 *
 * During an alarm the disk may have the last good copy, so you can read from it, but it gets nothing.
 */

#include "actors/journal/feed/feed_internal.h"

#include "actors/backup/core/alarms.h"
#include "actors/backup/core/presence.h"
#include "actors/journal/core/numbers.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/size.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <utlist.h>

enum {
    CLOSING_MS = 3000,
    EJECTING_MS = 25000, /* a slow USB disk needs this for its last flush; clients wait for 30 s */
    NAME_BYTES = 48,
    RATE_TEXT_BYTES = 32,
};

/* Values of LIMIT_IS_PAUSED. A recovery sets the last one. */
enum { PAUSED = 1, PAUSED_FOR_CLUSTER, PAUSED_UNTIL_RESUME };

enum { DISK_STATE_BACK = DISK_STATE_GONE + 1 };

static const char *const number_names[LIMIT_NUMBERS] = { "paused", "sighting", "rate", "timed_rate",
    "from", "to" };

/* A client that waits for the next checkpoint. */
struct limit_request {
    struct limit_request *next;
    uint64_t request;
    uint64_t serial; /* of the backup */
    uint64_t until_ms;
    struct report answer;
};

static const char *
number_name(uint32_t id, size_t number, char name[NAME_BYTES])
{
    snprintf(name, NAME_BYTES, "limit/%" PRIu32 "/%s", id, number_names[number]);
    return name;
}

void
journal_copy_rates(struct catalog *catalog, uint32_t from_id, uint32_t to_id)
{
    char from[NAME_BYTES], to[NAME_BYTES];

    for (size_t i = LIMIT_BYTES; i <= LIMIT_TO; i++)
        catalog_note_number(catalog, number_name(to_id, i, to),
            catalog_number(catalog, number_name(from_id, i, from)));
}

static void
order_pause(struct catalog *catalog, const char *backup, uint64_t pause)
{
    char *name = memory_print(NEXT_PAUSES "%s", backup);

    catalog_note_number(catalog, name, pause);
    free(name);
}

void
journal_note_paused(struct catalog *catalog, const char *backup)
{
    order_pause(catalog, backup, PAUSED_UNTIL_RESUME);
}

void
journal_end_pause(struct catalog *catalog, const char *place_id)
{
    struct catalog_backup row;
    char name[NAME_BYTES];

    if (catalog_backup_by_place(catalog, place_id, &row))
        catalog_note_number(catalog, number_name(row.id, LIMIT_IS_PAUSED, name), 0);
}

void
limits_leave_cluster(struct journal *self)
{
    for (unsigned b = 0; b < self->backup_count; b++)
        if (self->backups[b].receives && !self->backups[b].is_fresh)
            order_pause(self->catalog, self->backups[b].name, PAUSED_FOR_CLUSTER);
}

/* If there are two reasons for a pause, neither may end it. */
static uint64_t
add_pause(uint64_t present, uint64_t added)
{
    return present == 0 || present == added ? added : PAUSED_UNTIL_RESUME;
}

/*
 * Begin the pause that was ordered before the backup had an id. A leader ends a pause for its
 * cluster.
 */
static void
take_ordered_pause(struct journal *self, unsigned b)
{
    char *name = memory_print(NEXT_PAUSES "%s", self->backups[b].name);
    const uint64_t ordered = catalog_number(self->catalog, name);
    uint64_t *pause = &self->feeds->at[b].limits[LIMIT_IS_PAUSED];
    const uint64_t before = *pause;

    if (ordered != 0) {
        *pause = add_pause(*pause, ordered);
        catalog_note_number(self->catalog, name, 0);
    }
    if (self->leader && *pause == PAUSED_FOR_CLUSTER)
        *pause = 0;
    if (*pause != before)
        limits_save(self, b);
    free(name);
}

/* If you add a removed disk again, its trip is over. */
void
limits_load(struct journal *self, unsigned b, bool is_added_again)
{
    uint64_t *limits = self->feeds->at[b].limits;
    char name[NAME_BYTES];

    for (size_t i = 0; i < LIMIT_NUMBERS; i++)
        limits[i] = catalog_number(self->catalog, number_name(self->ids[b], i, name));
    if (is_added_again && limits[LIMIT_IS_PAUSED] == PAUSED &&
        limits[LIMIT_DISK_STATE] != DISK_STATE_UNKNOWN) {
        limits[LIMIT_IS_PAUSED] = 0;
        limits_save(self, b);
    }
    take_ordered_pause(self, b);
}

void
limits_save(struct journal *self, unsigned b)
{
    char name[NAME_BYTES];

    for (size_t i = 0; i < LIMIT_NUMBERS; i++)
        catalog_note_number(self->catalog, number_name(self->ids[b], i, name),
            self->feeds->at[b].limits[i]);
}

void
limits_close(struct journal *self)
{
    struct limit_request *asked, *next;

    LL_FOREACH_SAFE(self->feeds->limit_requests, asked, next)
    {
        free(asked);
    }
    self->feeds->limit_requests = NULL;
}

bool
limits_is_paused(const struct journal *self, unsigned backup)
{
    return self->feeds->at[backup].limits[LIMIT_IS_PAUSED] != 0;
}

bool
limits_is_paused_for_cluster(const struct journal *self, unsigned backup)
{
    return self->feeds->at[backup].limits[LIMIT_IS_PAUSED] == PAUSED_FOR_CLUSTER;
}

/* ---- the pause of a disk that travels --------------------------------------------------- */

static bool
ends_with_return(const struct journal *self, unsigned b)
{
    return self->feeds->at[b].limits[LIMIT_IS_PAUSED] == PAUSED &&
        self->conf->backups[b].away_days > 0 && !self->conf->backups[b].bucket;
}

bool
limits_awaits_end_of_alarm(const struct journal *self, unsigned b)
{
    return ends_with_return(self, b) &&
        self->feeds->at[b].limits[LIMIT_DISK_STATE] == DISK_STATE_BACK;
}

static uint64_t
next_disk_state(uint64_t last, uint64_t seen)
{
    if (seen == DISK_STATE_GONE || last == DISK_STATE_UNKNOWN)
        return seen;
    return seen == last ? seen : DISK_STATE_BACK;
}

void
limits_take_disk_state(struct journal *self, unsigned b, uint64_t seen)
{
    uint64_t *limits = self->feeds->at[b].limits;
    const uint64_t next = next_disk_state(limits[LIMIT_DISK_STATE], seen);
    const bool ends = next == DISK_STATE_BACK && !journal_has_folder_loss(self->catalog);

    if (seen == DISK_STATE_UNKNOWN || !ends_with_return(self, b) || self->is_finishing ||
        (next == limits[LIMIT_DISK_STATE] && !ends))
        return;
    limits[LIMIT_DISK_STATE] = next;
    if (ends) {
        limits[LIMIT_IS_PAUSED] = 0;
        LOG(INFO, "disk_returned", "backup=%s", self->backups[b].name);
        limits_send(self, b);
    }
    limits_save(self, b);
    journal_commit_soon(self);
}

/* ---- the rate of this moment ------------------------------------------------------------ */

static bool
has_hours(const struct feed *feed)
{
    return feed->limits[LIMIT_FROM] != feed->limits[LIMIT_TO];
}

/* Return true if the timed rate applies at this time. The hours may include midnight. */
static bool
is_within_hours(const struct feed *feed, uint64_t wall_ms)
{
    const uint64_t from = feed->limits[LIMIT_FROM], to = feed->limits[LIMIT_TO];
    const time_t seconds = (time_t) (wall_ms / 1000);
    struct tm local = { 0 };
    uint64_t minute;

    clock_local(seconds, &local);
    minute = (uint64_t) (60 * local.tm_hour + local.tm_min);
    return from < to ? minute >= from && minute < to : minute >= from || minute < to;
}

static uint64_t
current_rate(const struct feed *feed)
{
    return feed->limits[has_hours(feed) && is_within_hours(feed, clock_wall_ns() / 1000000)
            ? LIMIT_TIMED_BYTES
            : LIMIT_BYTES];
}

void
limits_send(struct journal *self, unsigned b)
{
    const struct conf *conf = self->conf;
    const uint64_t window = (conf->settings.backup_in_flight + 1) / 2;
    const bool gathers = conf->sync_type == SYNC_ASYNC && !self->backups[b].is_fresh;
    const struct view record = folder_records_current(self);
    struct body body;

    body_copy(&body, conf->backups[b].is_narrow ? view_of("") : record);
    self->feeds->at[b].record_ns = self->feeds->folder_record.made_ns;
    self->feeds->at[b].rate = current_rate(&self->feeds->at[b]);
    feed_post(self, b,
        (struct message){ .tag = TUNE,
            .tune = { .paused = limits_is_paused(self, b),
                .travels = ends_with_return(self, b),
                .rate = self->feeds->at[b].rate,
                .window_bytes = conf->settings.transfer_window_bytes,
                .concurrency = conf->write_concurrency,
                .flush_delay_ms = gathers ? conf->settings.backup_flush_delay_ms : 0,
                .flush_items = window < conf->settings.backup_flush_items
                    ? window
                    : conf->settings.backup_flush_items,
                .backoff_ms = conf->retry_backoff_base_ms,
                .interval_ms = conf->retry_interval_ms,
                .tries = conf->retry_max_retries_per_round,
                .rounds = conf->retry_quarantine_after_failures,
                .quarantine_ms = conf->settings.quarantine_ms,
                .probe_max_ms = conf->settings.breaker_max_ms,
                .wants_folders = !folder_records_has_met(self, b) } },
        &body);
}

void
limits_follow_alarms(struct journal *self)
{
    bool is_current = false; /* no record is made during the replay, when no backup is assigned */

    for (unsigned b = 0; b < self->backup_count; b++) {
        if (self->feeds->at[b].assignment == 0)
            continue;
        if (!is_current)
            folder_records_current(self);
        is_current = true;
        if (self->feeds->at[b].record_ns != self->feeds->folder_record.made_ns)
            limits_send(self, b);
    }
}

enum outcome
limits_check_prune(struct journal *self, const char *path, struct report *report)
{
    struct message_alarm alarm;

    return alarms_hold(folder_records_current(self), path, &alarm) ? alarm_refuse(&alarm, report)
                                                                   : DONE;
}

void
limits_withhold_prune(struct journal *self, struct report *reason)
{
    if (reason->text[0] && limits_check_prune(self, "", &(struct report){ 0 }) != DONE)
        alarm_replace_advice(reason);
}

/*
 * Send a TUNE if the hours of the timed rate have begun or ended. The hours are those of the
 * server. A backup reports every few seconds.
 */
void
limits_follow_clock(struct journal *self, unsigned b)
{
    if (current_rate(&self->feeds->at[b]) != self->feeds->at[b].rate)
        limits_send(self, b);
}

/* ---- operators --------------------------------------------------------------------------- */

static const char *
rate_text(uint64_t rate, char text[RATE_TEXT_BYTES])
{
    const struct size_unit unit = size_unit_of(rate);

    snprintf(text, RATE_TEXT_BYTES, "at most %.4g %s/s", (double) rate / unit.bytes, unit.name);
    return rate > 0 ? text : "no limit";
}

const char *
limits_reason(const struct journal *self, unsigned backup, struct report *report)
{
    const uint64_t rate = self->feeds->at[backup].rate;
    char text[RATE_TEXT_BYTES];

    report->text[0] = '\0';
    if (limits_is_paused_for_cluster(self, backup))
        report_set(report, RETRY, CAUSE_NONE,
            "this server has left its cluster. If no other node will serve again: " CMD
            "knarr backup resume %s" CMD_END,
            self->backups[backup].name);
    else if (limits_awaits_end_of_alarm(self, backup))
        report_set(report, RETRY, CAUSE_NONE,
            "the disk is back, but stays paused because a watched folder has lost files; to "
            "continue now: " CMD "knarr backup resume %s" CMD_END,
            self->backups[backup].name);
    else if (ends_with_return(self, backup))
        report_set(report, RETRY, CAUSE_NONE,
            "the pause ends the next time you plug the disk in; to continue now: " CMD
            "knarr backup resume %s" CMD_END,
            self->backups[backup].name);
    else if (limits_is_paused(self, backup))
        report_set(report, RETRY, CAUSE_NONE, "to continue: " CMD "knarr backup resume %s" CMD_END,
            self->backups[backup].name);
    else if (rate > 0)
        report_set(report, DONE, CAUSE_NONE, "the rate is %s", rate_text(rate, text));
    return report->text;
}

static void
describe(const struct journal *self, unsigned backup, bool is_resumed, struct report *report)
{
    const uint64_t *numbers = self->feeds->at[backup].limits;
    const int from = (int) numbers[LIMIT_FROM], to = (int) numbers[LIMIT_TO];
    const char *state = numbers[LIMIT_IS_PAUSED] ? "paused; " : is_resumed ? "resumed; " : "";
    char text[RATE_TEXT_BYTES], hours[96] = "";

    if (from != to)
        snprintf(hours, sizeof hours, "; from %02d:%02d to %02d:%02d %s", from / 60, from % 60,
            to / 60, to % 60, rate_text(numbers[LIMIT_TIMED_BYTES], text));
    report_set(report, DONE, CAUSE_NONE, "%s: %s%s%s", self->backups[backup].name, state,
        rate_text(numbers[LIMIT_BYTES], text), hours);
}

static void
describe_as_json(const struct journal *self, unsigned backup, struct report *report)
{
    const uint64_t *numbers = self->feeds->at[backup].limits;
    const int from = (int) numbers[LIMIT_FROM], to = (int) numbers[LIMIT_TO];
    json_t *name = json_string(self->backups[backup].name);
    char hours[96] = "null", *quoted = json_dumps(name, JSON_ENCODE_ANY);

    if (from != to)
        snprintf(hours, sizeof hours,
            "{\"from\":\"%02d:%02d\",\"to\":\"%02d:%02d\",\"rate\":%" PRIu64 "}", from / 60,
            from % 60, to / 60, to % 60, numbers[LIMIT_TIMED_BYTES]);
    report_set(report, DONE, CAUSE_NONE,
        "{\"backup\":%s,\"is_paused\":%s,\"rate\":%" PRIu64 ",\"between\":%s}", quoted,
        numbers[LIMIT_IS_PAUSED] ? "true" : "false", numbers[LIMIT_BYTES], hours);
    free(quoted);
    json_decref(name);
}

static void
send_response(struct journal *self, uint64_t request, enum outcome outcome,
    const struct report *report)
{
    host_post(self->host, "router",
        &(struct message){ .tag = ADMIN_RESPONSE,
            .admin_response = { request, outcome, report->cause,
                .reason = view_of(report->text) } },
        NULL);
}

/* Find a backup, but no standby. False: the request is refused and answered. */
static bool
find_backup(struct journal *self, uint64_t request, struct view name, unsigned *backup)
{
    struct report report;

    for (*backup = 0; *backup < self->backup_count; ++*backup)
        if (!self->conf->backups[*backup].is_standby && view_is(name, self->backups[*backup].name))
            return true;
    report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT, "there is no backup '%.*s'", VIEW(name));
    send_response(self, request, REFUSED, &report);
    return false;
}

static void
change(uint64_t numbers[LIMIT_NUMBERS], const struct message_limit *m)
{
    if (m->action == LIMIT_RATE) {
        numbers[LIMIT_BYTES] = m->rate;
    } else if (m->action == LIMIT_TIMED_RATE) {
        numbers[LIMIT_TIMED_BYTES] = m->rate;
        numbers[LIMIT_FROM] = m->from_minute;
        numbers[LIMIT_TO] = m->to_minute;
    } else {
        numbers[LIMIT_IS_PAUSED] =
            m->action == LIMIT_PAUSE ? add_pause(numbers[LIMIT_IS_PAUSED], PAUSED) : 0;
        numbers[LIMIT_DISK_STATE] = DISK_STATE_UNKNOWN;
    }
}

bool
limits_take_request(struct journal *self, const struct message_limit *m)
{
    struct limit_request *asked;
    struct report report;
    unsigned backup;

    if (!find_backup(self, m->id, m->backup, &backup))
        return false;
    if (m->action == LIMIT_DESCRIBE || m->action == LIMIT_DESCRIBE_JSON) {
        if (m->action == LIMIT_DESCRIBE)
            describe(self, backup, false, &report);
        else
            describe_as_json(self, backup, &report);
        send_response(self, m->id, DONE, &report);
        return false;
    }
    change(self->feeds->at[backup].limits, m);
    limits_save(self, backup);
    limits_send(self, backup);
    self->feeds->has_new_limits = true;
    describe(self, backup, m->action == LIMIT_RESUME, &report);
    LOG(INFO, "limits_changed", "to=%s", log_quote(report.text));
    asked = memory_new(sizeof *asked);
    *asked = (struct limit_request){ .request = m->id,
        .serial = self->conf->backups[backup].serial,
        .until_ms =
            clock_ms() + (self->conf->backups[backup].away_days > 0 ? EJECTING_MS : CLOSING_MS),
        .answer = report };
    LL_APPEND(self->feeds->limit_requests, asked);
    journal_touch(self);
    return true;
}

bool
limits_are_unsaved(const struct journal *self)
{
    return self->feeds->has_new_limits;
}

void
limits_committed(struct journal *self)
{
    self->feeds->has_new_limits = false;
}

uint64_t
limits_answer(struct journal *self)
{
    while (self->feeds->limit_requests && !self->feeds->has_new_limits) {
        struct limit_request *asked = self->feeds->limit_requests;
        const unsigned b = conf_index_of(self->conf, asked->serial);
        const bool is_closing = b < self->backup_count && limits_is_paused(self, b) &&
            self->feeds->at[b].session.number > 0;
        enum outcome outcome = DONE;

        if (is_closing && clock_ms() < asked->until_ms)
            return asked->until_ms;
        if (is_closing && self->conf->backups[b].away_days > 0)
            outcome = report_set(&asked->answer, RETRY, CAUSE_TIMEOUT,
                "%s is paused, but its disk is still busy. Repeat the command before you unmount "
                "it",
                self->backups[b].name);
        send_response(self, asked->request, outcome, &asked->answer);
        self->feeds->limit_requests = asked->next;
        free(asked);
    }
    return UINT64_MAX;
}
