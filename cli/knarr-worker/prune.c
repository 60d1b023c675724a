#include "cli/knarr-worker/prune.h"

#include "actors/backup/versions/prune.h"
#include "actors/manifest/prune_scope.h"
#include "backends/place/marker.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/moment.h"
#include "base/names/shell.h"
#include "base/names/uri.h"
#include "cli/commands/backup/prune_preview.h"
#include "cli/line/call.h"

#include <czmq.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <syslog.h>
#include <unistd.h>

/* ---- measuring ------------------------------------------------------------------------------ */

/* The manifest of a place that the running worker may be changing. */
struct reader {
    struct blocking place;
    struct manifest manifest;
    const char *path; /* of the prune */
    struct keep_settings settings;
};

/* False: the failure is printed. Close the reader in either case. */
static bool
reader_open(struct reader *self, const struct conf_backend *backup, const char *path)
{
    const struct backend_args args = { .name = backup->name,
        .place = backup->place,
        .is_reader = true };
    struct marker marker;
    struct report report;

    *self = (struct reader){ .place.kind = backend_kind_find("local"),
        .path = path,
        .settings = { backup->keep_days, backup->keep_months } };
    if (self->place.kind->open(&self->place.backend, &args, &report) == DONE &&
        marker_read(self->place.kind, self->place.backend, backup->place, &marker, &report) ==
            DONE &&
        manifest_open(&self->manifest, self->place, NULL, &report) == DONE)
        return true;
    fprintf(stderr, "knarr-worker: %s\n", remedy_plain(remedy_make_printable(report.text)));
    return false;
}

static void
reader_close(struct reader *self)
{
    manifest_close(&self->manifest);
    self->place.kind->close(&self->place.backend);
}

/*
 * Measure the versions that were kept up to the arrival, and set it to the manifest's own. So a
 * second call sees only what is left of the first one's versions, although the pending changes of a
 * full disk make new ones right after a prune.
 */
static bool
measure(const struct conf_backend *backup, const struct prune_scope *scope, uint64_t *arrival,
    uint64_t *bytes)
{
    struct reader reader;
    const bool is_open = reader_open(&reader, backup, scope->path);

    if (is_open) {
        *bytes = prune_measure(&reader.manifest, scope, *arrival, NULL);
        *arrival = reader.manifest.head.arrival;
    }
    reader_close(&reader);
    return is_open;
}

static bool
measure_row(void *context, uint64_t before_ns, struct prune_row *row)
{
    struct reader *reader = context;
    const struct keep_settings set = reader->settings;
    struct prune_scope scope = { reader->path, .before_ns = before_ns };

    if (prune_applies_settings(&scope, set.days, set.months, clock_wall_ns()))
        prune_add_expiry(&reader->manifest, &scope, set);
    row->bytes = prune_measure(&reader->manifest, &scope, ARRIVAL_MAX, NULL);
    prune_describe_losses(&reader->manifest, &scope, NULL, row->losses);
    bytes_free(&scope.spared);
    return true;
}

static bool
preview(const struct conf *conf, const struct prune_request *request,
    const struct prune_scope *scope)
{
    char *command = memory_print("%sknarr-worker --config %s%s%s",
        getenv("SUDO_USER") ? "sudo " : "", shell_word(conf->file).text, request->uri ? " " : "",
        request->uri ? shell_word(request->uri).text : "");
    struct reader reader;
    const bool is_printed = reader_open(&reader, conf->backups, scope->path) &&
        prune_preview_print(&(struct prune_preview){ conf->backups->name, command, request->time,
            scope->before_ns, measure_row, &reader });

    reader_close(&reader);
    free(command);
    return is_printed;
}

/* ---- the removal ---------------------------------------------------------------------------- */

/*
 * Return true for root and for the owner of the versions.  Record the attempt in syslog, because
 * stderr is the user's terminal.
 */
static bool
may_free_versions(const struct conf_backend *backup, uint64_t before_ns)
{
    char *versions = memory_print("%s" MANIFEST_DIRECTORY, backup->place);
    const uid_t user = geteuid();
    struct stat found;
    const bool is_refused = user != 0 && stat(versions, &found) == 0 && found.st_uid != user;

    free(versions);
    syslog(LOG_WARNING, "%s backup=%s user=%u before_ns=%" PRIu64,
        is_refused ? "prune_refused" : "prune_allowed", log_quote(backup->name), user, before_ns);
    if (is_refused)
        fprintf(stderr,
            "knarr-worker: only root and the worker's user may free the versions of '%s'. "
            "Run the command with sudo\n",
            backup->name);
    return !is_refused;
}

/* Write the order atomically: a partial order would cover more versions. */
static bool
write_order(const char *order, const struct prune_scope *scope)
{
    const struct timespec before = { (time_t) (scope->before_ns / 1000000000),
        (long) (scope->before_ns % 1000000000) };
    const size_t length = strlen(scope->path);
    char *draft = memory_print("%s-XXXXXX", order);
    const int file = mkstemp(draft);
    const bool is_written = file >= 0 && write(file, scope->path, length) == (ssize_t) length &&
        (fchmod(file, 0644) == 0 || errno == EPERM) &&
        futimens(file, (struct timespec[]){ before, before }) == 0 && fsync(file) == 0 &&
        rename(draft, order) == 0;

    if (!is_written)
        fprintf(stderr, "knarr-worker: cannot write %s: %s%s\n", order, strerror(errno),
            errno == ENOSPC && length > 0 ? ". First free some versions without a path" : "");
    if (file >= 0) {
        close(file);
        unlink(draft);
    }
    free(draft);
    return is_written;
}

/* Wait until the running worker has finished the order. */
static bool
await_order(const char *order)
{
    enum { WAIT_MS = 60000, POLL_MS = 50 };

    for (const uint64_t until_ms = clock_ms() + WAIT_MS; clock_ms() < until_ms;
         zclock_sleep(POLL_MS))
        if (access(order, F_OK) != 0)
            return true;
    fprintf(stderr,
        "knarr-worker: the prune has not finished yet. The worker prunes while its server is "
        "connected. To cancel, remove %s\n",
        order);
    return false;
}

/* Return true, and say why, if the worker has left a refusal. */
static bool
take_refusal(const char *refusal)
{
    struct stat found;

    if (lstat(refusal, &found) != 0)
        return false;
    unlink(refusal);
    fputs(
        "knarr-worker: the alarm of a watched folder holds these versions, because they can "
        "bring its lost files back. On the server, 'knarr status' shows what is left to do before "
        "the alarm ends\n",
        stderr);
    fputs("If the alarm is false, or you give up the lost files, add --give-up\n", stderr);
    return true;
}

/* Have the running worker remove the versions. False: the failure is printed. */
static bool
give_order(const struct conf_backend *backup, const struct prune_scope *scope,
    bool overrules_alarms)
{
    char *order = memory_print("%s/%s", backup->place,
        overrules_alarms ? PRUNE_OVERRULING_ORDER : PRUNE_ORDER);
    char *refusal = memory_print("%s/" PRUNE_REFUSAL, backup->place);
    bool is_done = await_order(order);

    unlink(refusal); /* of an earlier order */
    is_done = is_done && write_order(order, scope) && await_order(order) && !take_refusal(refusal);
    free(refusal);
    free(order);
    return is_done;
}

/* The manifest shows no change. That may be so only because the disk has no room for it. */
static void
explain_no_change(const struct conf_backend *backup)
{
    char *begun = memory_print("%s/" PRUNE_BEGUN, backup->place);

    fprintf(stderr, "knarr-worker: '%s' %s. See 'knarr status' on the server\n", backup->name,
        access(begun, F_OK) == 0 ? "has removed what it could, but its disk is still full"
                                 : "cannot free these versions now: pending changes may need them");
    free(begun);
}

static bool
remove_versions(const struct conf_backend *backup, const struct prune_scope *scope,
    bool overrules_alarms)
{
    uint64_t arrival = ARRIVAL_MAX, bytes, left;

    if (!may_free_versions(backup, scope->before_ns) || !measure(backup, scope, &arrival, &bytes) ||
        !give_order(backup, scope, overrules_alarms) || !measure(backup, scope, &arrival, &left))
        return false;
    if (left > 0 && left >= bytes) {
        explain_no_change(backup);
        return false;
    }
    printf("removed up to %" PRIu64 " bytes of versions\n", bytes - left);
    return true;
}

int
worker_prune(const struct conf *conf, const struct prune_request *request)
{
    const char *uri = request->uri, *time = request->time;
    const uint64_t now_ns = clock_wall_ns();
    char path[PATH_BYTES_MAX + 1] = "";
    struct prune_scope scope = { .path = uri && !path_flaw(view_of(uri)) ? uri : path };
    struct report report;

    if (moment_is_ambiguous(time)) {
        fprintf(stderr, "knarr-worker: '%s' " MOMENT_AMBIGUOUS "\n", time);
        return EXIT_USAGE;
    }
    if (!moment_parse(time, now_ns, &scope.before_ns) || scope.before_ns > now_ns) {
        const char *flaw = moment_flaw(time, now_ns);

        fprintf(stderr, "knarr-worker: '%s' %s\n", time, flaw ? flaw : "is in the future");
        return EXIT_USAGE;
    }
    if (uri && scope.path != uri &&
        uri_to_path(view_of(uri), view_of("default"), view_of("default"), path, &report) != DONE) {
        fprintf(stderr, "knarr-worker: %s\n", remedy_plain(remedy_make_printable(report.text)));
        return EXIT_USAGE;
    }
    if (!request->removes)
        return preview(conf, request, &scope) ? EXIT_DONE : EXIT_FAILED;
    return remove_versions(conf->backups, &scope, request->overrules_alarms) ? EXIT_DONE
                                                                             : EXIT_FAILED;
}
