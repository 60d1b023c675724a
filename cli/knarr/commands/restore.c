/*
 * Without a running server, the server's program does the work.  With a server, the catalog lists
 * the files, so a restore only finds and repairs the missing files.
 */

#include "cli/knarr/commands/restore.h"

#include "cli/knarr/commands/past.h"
#include "cli/knarr/commands/verify.h"
#include "cli/knarr/line/arguments.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/restored.h"
#include "cli/knarr/watch/commands.h"
#include "client/backups/lag.h"
#include "conf/key_copy.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { WORDS_MAX = 8 };

static bool
find_backup(void *context, const struct knarr_backup_status *status)
{
    const char **unknown = context;

    if (*unknown && strcmp(*unknown, status->backup) == 0)
        *unknown = NULL;
    return true;
}

static enum exit_code
repair(struct call *call, const char *backup, const char *word)
{
    struct knarr_result result;
    enum exit_code code;
    char *uri;

    if (!call_connect(call))
        return call->status;
    knarr_status(call->knarr, NULL, NULL, find_backup, NULL, &backup, &result);
    if (call_end(&result) != EXIT_DONE)
        return EXIT_FAILED;
    if (backup)
        return call_failed("there is no backup '%s'. For a file or a directory, give its URI",
            backup);
    uri = arguments_uri(word);
    code = verify_places(call, VERIFY_ENTRIES, VERIFY_REPAIR, uri);
    free(uri);
    return code;
}

/* Return true if --from names a directory or a bucket. With --at, --from may also name a backup. */
static bool
has_place(const struct call *call)
{
    for (int i = 0; i < call->count; i++) {
        const char *word = call->arguments[i];
        const char *from = strcmp(word, "--from") == 0 && i + 1 < call->count
            ? call->arguments[i + 1]
            : strncmp(word, "--from=", 7) == 0 ? word + 7
                                               : NULL;

        if (strcmp(word, "--to") == 0 || (strcmp(word, "--from") == 0 && !from) ||
            strncmp(word, "--to=", 5) == 0 || strcmp(word, "--key") == 0 ||
            strncmp(word, "--key=", 6) == 0 || strcmp(word, "--trust-kit") == 0 ||
            (from && (strchr(from, '/') || !restore_has_time(call))))
            return true;
    }
    return false;
}

static bool
is_offline_option(const char *word)
{
    return strcmp(word, "--whole") == 0 || strcmp(word, "--unlisted") == 0 ||
        strcmp(word, "--unverified") == 0 || strcmp(word, "--pause-others") == 0;
}

/*
 * Choose the kind of restore by the arguments, and by whether a server runs.  --missing and --newer
 * change nothing: every restore brings both kinds of file.
 */
enum exit_code
run_restore(struct call *call)
{
    const char *backup = NULL, *uri = NULL, *option = NULL, *words[WORDS_MAX];
    struct call offline = { call->command, words, .count = 0 };

    if (has_place(call))
        return exec_server(call);
    if (restore_has_time(call))
        return restore_at(call);
    for (int i = 0; i < call->count; i++) {
        const char *word = call->arguments[i];

        if (strcmp(word, "--missing") == 0 || strcmp(word, "--newer") == 0)
            continue;
        options.json |= strcmp(word, "--json") == 0;
        if ((uri && *word != '-') || offline.count == WORDS_MAX)
            return call_usage(call, "unexpected argument '%s'", word);
        words[offline.count++] = word;
        if (strcmp(word, "--json") == 0)
            continue;
        if (*word == '-')
            option = word;
        else if (backup || strchr(word, '/'))
            uri = word;
        else
            backup = word;
    }
    if (option && !is_offline_option(option))
        return call_usage(call, "unknown option %s", option);
    if (!call_has_server())
        return uri ? call_usage(call, "a URI needs a running server") : exec_server(&offline);
    if (option)
        return call_failed("a server runs, and takes no restore with %s: stop the server first",
            option);
    return repair(call, backup, uri ? uri : "");
}

struct drilled_backups {
    bool has_stuck,
        has_working; /* a disk that is away does not work, because the drill cannot read it */
};

/* Warn of a backup whose pending changes are stuck; the manifests cannot show such changes. */
static bool
warn_if_stuck(void *context, const struct knarr_backup_status *status)
{
    struct drilled_backups *backups = context;
    const bool is_stuck = status->pending > 0 &&
        (strcmp(status->state, "paused") == 0 || strcmp(status->state, "down") == 0 ||
            lag_is_away(status));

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
end_drill(struct call *call, const struct restored *restored, struct knarr_result *result)
{
    const bool needs_scan = restored->has_seen_damage || strcmp(result->cause, "not_found") == 0;
    const enum exit_code code = call_end(result);

    if (needs_scan) {
        call_notice("a scan follows, and repairs damaged manifests. Then see knarr sync status");
        verify_silently(call);
    }
    if (code != EXIT_DONE)
        return EXIT_FAILED;
    return restored->is_ok ? EXIT_DONE : call_failed("%s", restored_failure(restored));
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

enum exit_code
run_drill(struct call *call)
{
    struct restored restored = { .wants_json = options.json };
    const char *words[5] = { call->count > 0 ? call->arguments[0] : NULL };
    struct call offline = { call->command, words, .count = call->count };
    struct drilled_backups backups = { false, false };
    uint64_t key_id = 0;
    enum exit_code flushed;
    struct knarr_result result;

    if (options.all)
        words[offline.count++] = "--all";
    if (options.json)
        words[offline.count++] = "--json";
    if (options.key_copy) {
        words[offline.count++] = "--key";
        words[offline.count++] = options.key_copy;
    }
    if (!call_has_server())
        return exec_server(&offline);
    if (!read_key_copy(&key_id))
        return EXIT_FAILED;
    if (!call_connect(call))
        return call->status;
    flushed = watch_flush(call->knarr, NULL, 0);
    knarr_status(call->knarr, NULL, NULL, warn_if_stuck, NULL, &backups, &result);
    if (call_end(&result) != EXIT_DONE)
        return EXIT_FAILED;
    restored.lacks_changes = (backups.has_stuck && !backups.has_working) || flushed != EXIT_DONE;
    knarr_drill(call->knarr, call->count > 0 ? words[0] : NULL, options.all, key_id, restored_show,
        &restored, &result);
    progress_end(&restored.progress);
    return end_drill(call, &restored, &result);
}
