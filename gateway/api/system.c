/*
 * /health, /ready, /api/v1/system and /api/v1/tasks.
 */

#include "gateway/api/system.h"

#include "gateway/gateway.h"
#include "gateway/request/answer.h"
#include "gateway/routes/routes.h"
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

/* Answer /ready.  The format is OpenViking's, including the parts that a storage server lacks. */
static void
answer_ready(struct request *request, bool is_ready, const char *files, const char *backups)
{
    if (!is_ready && request->identity.role == ROLE_ANYONE) { /* reasons name places and backups */
        files = strcmp(files, "ok") == 0 ? "ok" : "error";
        backups = "error";
    }
    answer_json(request, is_ready ? 200 : 503,
        json_pack("{s:s, s:{s:{s:s, s:{s:o, s:o}}, s:s, s:s, s:s, s:s}}", "status",
            is_ready ? "ready" : "not_ready", "checks", "agfs", "status", is_ready ? "ok" : "error",
            "checks", "filesystem", text_json(files), "multiwrite_sync", text_json(backups),
            "vectordb", "not_configured", "api_key_manager",
            request->gateway->conf->http.root_key ? "ok" : "not_configured", "embedding",
            "not_configured", "ollama", "not_configured"));
}

void
ready(struct request *request)
{
    const struct conf *conf = request->gateway->conf;
    struct sessions *sessions = request->gateway->sessions;
    struct knarr_result result;
    struct knarr *knarr =
        session_take(sessions, conf->default_account, conf->default_user, &result);
    struct monitor *monitor = request->gateway->monitor;
    /* Without its leader, a cluster serves nobody. The S3 port has no monitor, and speaks for itself. */
    const bool is_strict = monitor && !conf->cluster.name;
    char reason[REPORT_TEXT_BYTES];

    if (!knarr || knarr_ping(knarr, &result) != KNARR_DONE)
        answer_ready(request, false, result.reason, "error");
    else if (is_strict && monitor_has_dead_api(monitor, reason))
        answer_ready(request, false, reason, "ok");
    else if (is_strict && monitor_is_late(monitor, reason))
        answer_ready(request, false, "ok", reason);
    else
        answer_ready(request, true, "ok", conf->backup_count > 0 ? "ok" : "not_supported");
    knarr_result_clear(&result);
    session_return(sessions, &knarr, conf->default_account, conf->default_user);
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
