/*
 * gate - pauses a backup, or limits its rate.
 *
 *     queue ──▶ gate ──APPLY──▶ store ──FETCH──▶ reader
 *                └─────PACE──────▶┘
 *
 * The journal takes the next order for a backup only while the gate is open. The gate counts the
 * content that travels with an order. The store fetches all other content, and keeps to the same
 * rate (actors/store/store_pace.c).
 *
 * The limits are numbers in the catalog, by the id of the backup. So the limits survive a restart,
 * a reload and a new name. A client gets its answer after the checkpoint that saves the limits.
 */

#include "actors/journal/journal_internal.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"

#include <inttypes.h>
#include <time.h>
#include <utlist.h>

enum { MINUTE_MS = 60000, NAME_BYTES = 48, RATE_TEXT_BYTES = 32 };

static const char *const number_names[GATE_NUMBERS] = { "paused", "rate", "timed_rate", "from",
    "to" };

/* A client that waits for the next checkpoint. */
struct gate_request {
    struct gate_request *next;
    uint64_t request;
    unsigned backup;
};

static const char *
number_name(const struct journal *self, unsigned backup, size_t number, char name[NAME_BYTES])
{
    snprintf(name, NAME_BYTES, "gate/%" PRIu32 "/%s", self->ids[backup], number_names[number]);
    return name;
}

void
gates_open(struct journal *self)
{
    char name[NAME_BYTES];

    for (unsigned b = 0; b < self->backup_count; b++)
        for (size_t i = 0; i < GATE_NUMBERS; i++)
            self->gates[b].numbers[i] =
                catalog_number(self->catalog, number_name(self, b, i, name));
}

void
gates_close(struct journal *self)
{
    struct gate_request *asked, *next;

    LL_FOREACH_SAFE(self->gate_requests, asked, next)
    {
        free(asked);
    }
    self->gate_requests = NULL;
}

bool
gate_is_paused(const struct journal *self, unsigned backup)
{
    return self->gates[backup].numbers[GATE_PAUSED] != 0;
}

/* ---- the rate of this moment ------------------------------------------------------------ */

static bool
has_hours(const struct gate *gate)
{
    return gate->numbers[GATE_FROM] != gate->numbers[GATE_TO];
}

/* The hours may include midnight. */
static bool
is_within_hours(const struct gate *gate, uint64_t wall_ms)
{
    const uint64_t from = gate->numbers[GATE_FROM], to = gate->numbers[GATE_TO];
    const time_t seconds = (time_t) (wall_ms / 1000);
    struct tm local = { 0 };
    uint64_t minute;

    localtime_r(&seconds, &local);
    minute = (uint64_t) (60 * local.tm_hour + local.tm_min);
    return from < to ? minute >= from && minute < to : minute >= from || minute < to;
}

void
gate_update(struct journal *self, unsigned backup)
{
    struct gate *gate = &self->gates[backup];
    const bool is_paused = gate_is_paused(self, backup);
    uint64_t rate = gate->numbers[GATE_RATE];

    if (gate->update_ms == UINT64_MAX || clock_ms() < gate->update_ms)
        return;
    gate->update_ms = UINT64_MAX;
    if (has_hours(gate)) {
        const uint64_t wall_ms = clock_wall_ns() / 1000000;

        gate->update_ms = clock_ms() + MINUTE_MS - wall_ms % MINUTE_MS;
        if (is_within_hours(gate, wall_ms))
            rate = gate->numbers[GATE_TIMED_RATE];
    }
    if (rate == gate->rate.bytes_per_s && is_paused == gate->is_store_paused)
        return;
    rate_set(&gate->rate, rate);
    gate->is_store_paused = is_paused;
    journal_post(self, backup + 1, &(struct message){ .tag = PACE, .pace = { rate, is_paused } },
        NULL);
}

static bool
is_open(const struct journal *self, unsigned backup)
{
    const uint64_t due_ms = rate_due_ms(&self->gates[backup].rate);

    return !gate_is_paused(self, backup) && (due_ms == 0 || clock_ms() >= due_ms);
}

bool
gate_next(struct journal *self, unsigned backup, struct order *order)
{
    struct gate *gate = &self->gates[backup];

    gate->is_holding = !is_open(self, backup);
    if (gate->is_holding || !queue_next(self->queues, backup, order))
        return false;
    if (order->body && gate->rate.bytes_per_s > 0)
        rate_charge(&gate->rate, body_view(order->body).length, clock_ms());
    return true;
}

/* Work behind a closed gate is not due, or the journal would never sleep. */
uint64_t
gate_due_ms(const struct journal *self, unsigned backup)
{
    const struct gate *gate = &self->gates[backup];
    const uint64_t due_ms = gate_is_paused(self, backup) ? UINT64_MAX
        : gate->is_holding                               ? rate_due_ms(&gate->rate)
                                                         : queue_due_ms(self->queues, backup);

    return due_ms < gate->update_ms ? due_ms : gate->update_ms;
}

/* ---- operators --------------------------------------------------------------------------- */

static const char *
rate_text(uint64_t rate, char text[RATE_TEXT_BYTES])
{
    static const char *const units[] = { "B", "KiB", "MiB", "GiB" };
    double amount = (double) rate;
    size_t unit = 0;

    for (; amount >= 1024 && unit + 1 < sizeof units / sizeof *units; unit++)
        amount /= 1024;
    snprintf(text, RATE_TEXT_BYTES, "at most %.4g %s/s", amount, units[unit]);
    return rate > 0 ? text : "no limit";
}

const char *
gate_reason(const struct journal *self, unsigned backup, struct report *report)
{
    const uint64_t rate = self->gates[backup].rate.bytes_per_s;
    char text[RATE_TEXT_BYTES];

    report->text[0] = '\0';
    if (gate_is_paused(self, backup))
        report_set(report, RETRY, CAUSE_NONE, "to continue: knarr sync resume %s",
            self->backups[backup].name);
    else if (rate > 0)
        report_set(report, DONE, CAUSE_NONE, "the rate is %s", rate_text(rate, text));
    return report->text;
}

static void
describe(const struct journal *self, unsigned backup, struct report *report)
{
    const uint64_t *numbers = self->gates[backup].numbers;
    const int from = (int) numbers[GATE_FROM], to = (int) numbers[GATE_TO];
    char text[RATE_TEXT_BYTES], hours[96] = "";

    if (from != to)
        snprintf(hours, sizeof hours, "; from %02d:%02d to %02d:%02d %s", from / 60, from % 60,
            to / 60, to % 60, rate_text(numbers[GATE_TIMED_RATE], text));
    report_set(report, DONE, CAUSE_NONE, "%s: %s; %s%s", self->backups[backup].name,
        numbers[GATE_PAUSED] ? "paused" : "not paused", rate_text(numbers[GATE_RATE], text), hours);
}

static void
answer(struct journal *self, uint64_t request, unsigned backup)
{
    struct report report;

    describe(self, backup, &report);
    journal_answer(self, request, DONE, &report);
}

static void
change(uint64_t numbers[GATE_NUMBERS], const struct message_set_gate *m)
{
    if (m->action == LIMIT_RATE) {
        numbers[GATE_RATE] = m->rate;
    } else if (m->action == LIMIT_TIMED_RATE) {
        numbers[GATE_TIMED_RATE] = m->rate;
        numbers[GATE_FROM] = m->from_minute;
        numbers[GATE_TO] = m->to_minute;
    } else {
        numbers[GATE_PAUSED] = m->action == LIMIT_PAUSE;
    }
}

void
on_set_gate(void *arg, struct envelope *envelope)
{
    const struct message_set_gate *m = &envelope_message(envelope)->set_gate;
    struct journal *self = arg;
    struct gate_request *asked;
    char name[NAME_BYTES];
    struct report report;
    struct gate *gate;
    unsigned backup;

    if (!journal_find_receiver(self, m->request, m->backup, &backup))
        return;
    if (m->action == LIMIT_DESCRIBE) {
        answer(self, m->request, backup);
        return;
    }
    gate = &self->gates[backup];
    change(gate->numbers, m);
    gate->update_ms = 0;
    /* If the catalog cannot store a number, the checkpoint fails with the reason. */
    for (size_t i = 0; i < GATE_NUMBERS; i++)
        catalog_set_number(self->catalog, number_name(self, backup, i, name), gate->numbers[i],
            &report);
    describe(self, backup, &report);
    LOG(INFO, "limits_changed", "to=%s", log_quote(report.text));
    asked = memory_new(sizeof *asked);
    *asked = (struct gate_request){ .request = m->request, .backup = backup };
    LL_APPEND(self->gate_requests, asked);
    if (self->dirty_ms == 0)
        self->dirty_ms = clock_ms();
    offload_soon(self);
}

void
gates_committed(struct journal *self)
{
    for (const struct gate_request *asked = self->gate_requests; asked; asked = asked->next)
        answer(self, asked->request, asked->backup);
    gates_close(self);
}
