/*
 * drill - rehearses a recovery, and writes nothing.
 *
 * A running server reads the backups for us, because it has them open. Otherwise we read them ourselves.
 */

#include "base/health/assess.h"
#include "base/health/remedy.h"
#include "cli/commands/commands.h"
#include "cli/commands/folder/folder.h"
#include "cli/commands/recover/run.h"
#include "cli/commands/verify.h"
#include "cli/line/options.h"
#include "cli/output/recovered.h"
#include "cli/setup/admin.h"
#include "client/backups/lag.h"
#include "conf/key_copy.h"

#include <inttypes.h>
#include <string.h>

struct drilled_backups {
    const char *only; /* the name of the one backup to read; or NULL */
    uint64_t max_lag_ms;
    bool has_stuck,
        has_working; /* a disk that is away does not work, because the drill cannot read it */
};

/* Return the lag that the status allows. Without the server's ov.conf, we assume the default. */
static uint64_t
read_max_lag_ms(void)
{
    struct conf *conf = options.config || !options.endpoint ? call_conf(false) : NULL;
    const uint64_t max_lag_ms = conf ? conf->settings.max_lag_s * 1000 : 0;

    conf_free(&conf);
    return max_lag_ms > 0 ? max_lag_ms : DEFAULT_MAX_LAG_MS;
}

/* Warn of a backup whose pending changes are stuck or late; the manifests cannot show such changes. */
static bool
warn_if_stuck(void *context, const struct knarr_backup_status *status)
{
    struct drilled_backups *backups = context;
    /* A backup that is "filling" may only be comparing the files that it has. */
    const bool is_late =
        status->lag_ms > backups->max_lag_ms && strcmp(status->state, "filling") != 0;
    const bool is_stuck = status->pending > 0 &&
        (is_late || strcmp(status->state, "paused") == 0 || strcmp(status->state, "down") == 0 ||
            lag_is_away(status));

    if (backups->only && strcmp(status->backup, backups->only) != 0)
        return true;
    if (is_stuck)
        call_notice("'%s' is %s, and lacks the last changes of %" PRIu64 " path%s", status->backup,
            status->state, status->pending, status->pending == 1 ? "" : "s");
    backups->has_stuck |= is_stuck;
    backups->has_working |=
        !is_stuck && !lag_is_away(status) && strcmp(status->kind, "memory") != 0;
    return true;
}

/*
 * End the drill, and start a scan after any damage, so that the status stays true (I10).  "Not
 * found" means that no backup could be used.
 */
static enum exit_code
end_drill(struct call *call, const struct recovered *recovered, struct knarr_result *result)
{
    const bool needs_scan = recovered->has_seen_damage || strcmp(result->cause, "not_found") == 0;
    const enum exit_code code = call_end(result);

    if (needs_scan) {
        call_notice(
            "a scan follows, and repairs damaged manifests. Then see " CMD "knarr status" CMD_END);
        verify_silently(call);
    }
    if (code != EXIT_DONE)
        return EXIT_FAILED;
    return recovered->is_ok ? EXIT_DONE : call_failed("%s", recovered_failure(recovered));
}

/* Read the id of --key. The key itself stays in this process. False: the mistake is printed. */
static bool
read_key_copy(uint64_t *id)
{
    struct conf *conf = options.key_copy && !options.endpoint ? call_conf(false) : NULL;
    struct report report;
    const bool is_read =
        !options.key_copy || key_copy_read(conf, options.key_copy, id, &report) == DONE;

    if (!is_read)
        call_failed("%s", report.text);
    conf_free(&conf);
    return is_read;
}

static enum exit_code
drill_without_server(struct call *call)
{
    struct recovery_options how = { .backup = call->count > 0 ? call->arguments[0] : "",
        .is_drill = true,
        .reads_all = options.all };
    struct conf *conf = admin_conf(call, AS_SERVER_USER_OR_ROOT);
    struct report report;
    enum exit_code code;

    if (!conf)
        return call->status;
    if (options.key_copy && key_copy_read(conf, options.key_copy, &how.key_copy, &report) != DONE)
        code = admin_end(REFUSED, &report);
    else
        code = recover_or_drill(conf, &how, NULL, NULL);
    conf_free(&conf);
    return code;
}

enum exit_code
run_drill(struct call *call)
{
    struct recovered recovered = { .wants_json = options.json };
    struct drilled_backups backups = { .only = call->arguments[0] };
    uint64_t key_id = 0;
    enum exit_code flushed;
    struct knarr_result result;

    if (!call_has_server())
        return drill_without_server(call);
    if (!read_key_copy(&key_id))
        return EXIT_FAILED;
    backups.max_lag_ms = read_max_lag_ms();
    if (!call_connect(call))
        return call->status;
    flushed = watch_flush(call->knarr, NULL, 0);
    knarr_status(call->knarr, NULL, NULL, warn_if_stuck, NULL, &backups, &result);
    if (call_end(&result) != EXIT_DONE)
        return EXIT_FAILED;
    recovered.lacks_changes = (backups.has_stuck && !backups.has_working) || flushed != EXIT_DONE;
    knarr_drill(call->knarr, call->arguments[0], options.all, key_id, recovered_show, &recovered,
        &result);
    progress_end(&recovered.progress);
    return end_drill(call, &recovered, &result);
}

const struct poptOption drill_options[] = {
    { "all", 0, POPT_ARG_NONE, &options.all, 0, "read every file, instead of a sample", NULL },
    { "key", 0, POPT_ARG_STRING, &options.key_copy, 0,
        "also test your copy of the root key; '-' reads it from standard input", "FILE" },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};
