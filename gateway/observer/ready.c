/*
 * ready - GET /ready, and the health checks of the S3 port.
 */

#include "gateway/core/context.h"
#include "gateway/monitor/monitor.h"
#include "gateway/observer/observer.h"
#include "gateway/request/answer.h"
#include "gateway/server/sessions.h"
#include "gateway/wire/text.h"

#include <string.h>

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
