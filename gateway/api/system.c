/*
 * /health, /api/v1/system and /api/v1/tasks.
 */

#include "gateway/api/system.h"

#include "gateway/api/api.h"
#include "gateway/core/context.h"
#include "gateway/request/answer.h"
#include "gateway/server/wait.h"
#include "gateway/wire/text.h"

#include <inttypes.h>
#include <string.h>

/* ---- health ------------------------------------------------------------------------------ */

static const char *const auth_names[] = { "dev", "api_key", "trusted" };
static const char *const role_names[] = { "anyone", "read-only", "user", "admin", "root" };

void
health(struct request *request)
{
    const struct identity *who = &request->identity;
    json_t *json = json_pack("{s:s, s:b, s:s, s:s}", "status", "ok", "healthy", 1, "version",
        KNARR_VERSION, "auth_mode", auth_names[request->gateway->conf->http.auth]);

    if (who->role != ROLE_ANYONE) {
        json_object_set_new(json, "account_id", text_json(who->account));
        json_object_set_new(json, "user_id", text_json(who->user));
        json_object_set_new(json, "role", json_string(role_names[who->role]));
    }
    answer_json(request, 200, json);
}

void
debug_health(struct request *request)
{
    answer_result(request,
        json_pack("{s:b, s:o}", "healthy", 1, "account_id", text_json(request->identity.account)));
}

/* Answer with the JSON in the route's row. */
void
constant_result(struct request *request)
{
    answer_result(request, json_loads(request->text, 0, NULL));
}

void
system_status(struct request *request)
{
    answer_result(request,
        json_pack("{s:b, s:o}", "initialized", 1, "user", text_json(request->identity.user)));
}

/* ---- waiting ----------------------------------------------------------------------------- */

json_t *
system_queues(json_int_t processed)
{
    json_t *queue = json_pack("{s:I, s:i, s:i, s:[]}", "processed", processed, "requeue_count", 0,
        "error_count", 0, "errors");

    return json_pack("{s:O, s:o}", "Semantic", queue, "Embedding", queue);
}

/* Wait until the backups have all changes.  This server has no index to wait for. */
void
system_wait(struct request *request)
{
    struct wait_options wait;

    if (wait_options_read(request, &wait) && wait_for_backups(request, &wait, 0, NULL))
        answer_result(request, system_queues(0));
}

/* ---- tasks ------------------------------------------------------------------------------- */

#define TASK_PREFIX "change-"

json_t *
system_task_id(uint64_t seq)
{
    return json_sprintf(TASK_PREFIX "%" PRIu64, seq);
}

void
tasks_list(struct request *request)
{
    answer_result(request, json_array());
}

void
tasks_one(struct request *request)
{
    if (view_begins(view_of(request->rest), TASK_PREFIX))
        answer_result(request,
            json_pack("{s:o, s:s, s:{}, s:n}", "task_id", text_json(request->rest), "status",
                "completed", "result", "error"));
    else
        answer_error(request, CAUSE_NOT_FOUND,
            json_pack("{s:o, s:s}", "resource", text_json(request->rest), "type", "task"),
            "Task not found: %s", request->rest);
}

/* ---- requests that this server does not support ------------------------------------------ */

void
unsupported(struct request *request)
{
    answer_error(request, CAUSE_UNSUPPORTED, NULL,
        "%s. To run OpenViking itself on knarr, use `knarr openviking attach OV.CONF`",
        request->text);
}
