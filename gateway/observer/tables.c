/*
 * tables - /api/v1/observer/system, queue, filesystem and lock: the data for `ov status`.
 *
 * `ov` reads numbers from the text of the component "queue": from the row TOTAL of a table, below
 * three headings.
 *
 *     Pending        changes that wait until a backup is back
 *     In Progress    changes that are being copied
 *     Errors         paths that a backup refuses
 *
 * No cell may be empty: `ov` skips empty cells and takes the number of the next column.
 */

#include "base/memory.h"
#include "client/backups/lag.h"
#include "gateway/core/context.h"
#include "gateway/monitor/monitor.h"
#include "gateway/monitor/verdict.h"
#include "gateway/observer/observer.h"
#include "gateway/request/answer.h"
#include "gateway/wire/text.h"

#include <inttypes.h>
#include <string.h>

#define LINE \
    "+----------------------+----------+------------+-------------+------------+----------+\n"

struct totals {
    uint64_t waiting, working, stuck, lag_ms;
};

static void
add(struct bytes *out, char *take_text)
{
    bytes_add(out, view_of(take_text));
    free(take_text);
}

static void
add_row(struct bytes *out, const char *name, const char *state, const struct totals *row)
{
    add(out,
        memory_print("| %-20s | %-8s | %10" PRIu64 " | %11" PRIu64 " | %10" PRIu64 " | %6" PRIu64
                     " s |\n",
            name, state, row->waiting, row->working, row->stuck, row->lag_ms / 1000));
}

static struct totals
totals_of(const struct knarr_backup_status *status)
{
    const uint64_t stuck = status->quarantined + status->refused;
    const uint64_t others = status->pending > stuck ? status->pending - stuck : 0;
    const bool waits = strcmp(status->state, "down") == 0 ||
        strcmp(status->state, "stalled") == 0 || strcmp(status->state, "paused") == 0 ||
        lag_is_away(status);

    return (struct totals){ waits ? others : 0, waits ? 0 : others, stuck, status->lag_ms };
}

static json_t *
queue_text(const struct monitor_view *view)
{
    struct bytes out = { NULL, 0, 0 };
    struct totals sum = { 0 };
    json_t *text;

    add(&out,
        memory_print(LINE "| %-20s | %-8s | %10s | %11s | %10s | %8s |\n" LINE, "Backup", "State",
            "Pending", "In Progress", "Errors", "Lag"));
    for (size_t i = 0; i < view->count; i++) {
        const struct knarr_backup_status *status = &view->backups[i]->status;
        const struct totals row = totals_of(status);

        add_row(&out, status->backup, status->state, &row);
        sum.waiting += row.waiting;
        sum.working += row.working;
        sum.stuck += row.stuck;
        sum.lag_ms = row.lag_ms > sum.lag_ms ? row.lag_ms : sum.lag_ms;
    }
    add_row(&out, "TOTAL", "-", &sum);
    add(&out, memory_print(LINE));
    text = text_json_of((struct view){ out.at, out.length });
    bytes_free(&out);
    return text;
}

/* ---- components ----------------------------------------------------------------------------- */

static json_t *
component(const char *name, bool is_healthy, json_t *take_status)
{
    return json_pack("{s:o, s:b, s:b, s:o}", "name", text_json(name), "is_healthy", is_healthy,
        "has_errors", !is_healthy, "status", take_status);
}

static json_t *
take_as_json(char *take_text)
{
    json_t *text = text_json(take_text);

    free(take_text);
    return text;
}

static json_t *
backup_text(const struct knarr_backup_status *status)
{
    return take_as_json(memory_print("backup '%s' is %s, %" PRIu64 " pending for %" PRIu64 " s",
        status->backup, status->state, status->pending, status->lag_ms / 1000));
}

static json_t *
components(const struct request *request, const struct monitor_view *view, json_t *errors)
{
    json_t *all = json_object();
    [[gnu::cleanup(health_fini)]] struct health verdict = verdict_for(request, view);
    const struct health *health = &verdict;

    for (size_t i = 0; i < health->count && health->items[i].is_problem; i++)
        json_array_append_new(errors,
            take_as_json(
                memory_print("%s; remedy: %s", health->items[i].text, health->items[i].remedy)));
    for (size_t i = 0; i < view->count; i++) {
        const struct knarr_backup_status *status = &view->backups[i]->status;

        json_object_set_new_nocheck(all, status->backup,
            component(status->backup, health_is_ok_for(health, status->backup),
                backup_text(status)));
    }
    json_object_set_new(all, "queue",
        component("queue", json_array_size(errors) == 0, queue_text(view)));
    json_object_set_new(all, "filesystem",
        component("filesystem", view->is_up,
            take_as_json(memory_print("Mount: %s", request->gateway->conf->primary.place))));
    json_object_set_new(all, "lock", component("lock", true, json_string("No active locks")));
    return all;
}

void
observer_system(struct request *request)
{
    const struct monitor_view *view = monitor_lock(request->gateway->monitor);
    json_t *errors = json_array(), *all = components(request, view, errors);

    monitor_unlock(request->gateway->monitor);
    answer_result(request,
        json_pack("{s:b, s:o, s:o}", "is_healthy", json_array_size(errors) == 0, "errors", errors,
            "components", all));
}

void
observer_component(struct request *request)
{
    const struct monitor_view *view = monitor_lock(request->gateway->monitor);
    json_t *errors = json_array(), *all = components(request, view, errors);

    monitor_unlock(request->gateway->monitor);
    answer_result(request, json_incref(json_object_get(all, request->text)));
    json_decref(errors);
    json_decref(all);
}
