/*
 * knarr-worker - runs one backup of a server, usually on another machine.
 *
 *     knarr-worker [--config FILE]     serve, in the foreground; see knarr-worker(8)
 *     knarr-worker join LINE           set up this machine, with a line of `knarr backup invite`
 *     knarr-worker status              show the newest change that the backup has
 *     knarr-worker replay              replay a former primary's journal, for `knarr backup accept`
 *
 * Exit status: 0 done, 1 refused or failed, 2 usage or configuration.
 */

#include "actors/backup/versions/prune.h"
#include "actors/worker/worker.h"
#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/moment.h"
#include "base/names/uri.h"
#include "base/system/notify.h"
#include "cli/commands/backup/old_journal.h"
#include "cli/knarr-worker/join.h"
#include "cli/knarr-worker/status.h"
#include "conf/conf.h"

#include <czmq.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <popt.h>
#include <signal.h>
#include <stdio.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <syslog.h>
#include <unistd.h>

static struct conf *
load(const char *named)
{
    struct conf_problems problems = { 0 };
    struct conf *conf = NULL;

    conf_load_worker(&conf, named, &problems);
    conf_problems_print(&problems);
    conf_problems_free(&problems);
    return conf;
}

/*
 * Return a descriptor for SIGTERM and SIGINT.  Call before any thread starts, because threads
 * inherit the signal mask.
 */
static int
open_signals(void)
{
    sigset_t set;

    zsys_handler_set(NULL); /* stop czmq from catching signals */
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    return signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

static int
serve(const struct conf *conf)
{
    const struct conf_backend *backup = &conf->backups[0];
    char file[PATH_MAX];
    struct worker_args args = {
        .server = conf->worker.server,
        .backup = backup->name,
        .kind = backend_kind_find(backup->kind),
        .backend = { .name = backup->name, .place = backup->place, .keep_days = backup->keep_days },
        .key = conf->worker.key,
        .server_key = conf->worker.server_key,
        .config = realpath(conf->file, file),
        .rate = conf->worker.bandwidth_mbit * 1000000 / 8,
        .stop = open_signals(),
    };
    struct report report;

    log_setup((enum log_level) conf->log_level, conf->log_json);
    printf("knarr-worker %s has %s (%s) for %s\n", KNARR_VERSION, backup->name, backup->place,
        conf->worker.server);
    fflush(stdout);
    notify_ready();
    if (worker_run(&args, &report) == DONE)
        return EXIT_DONE;
    fprintf(stderr, "%sknarr-worker: %s\n", log_priority(LEVEL_ERROR), remedy_plain(report.text));
    return EXIT_FAILED;
}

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

/*
 * Measure the versions that were kept up to the arrival, and set it to the manifest's own. So a
 * second call sees only what is left of the first one's versions, although the pending changes of a
 * full disk make new ones right after a prune.
 */
static bool
measure(const struct conf_backend *backup, const struct prune_scope *scope, uint64_t *arrival,
    uint64_t *bytes)
{
    const struct backend_args args = { .name = backup->name,
        .place = backup->place,
        .is_reader = true };
    struct blocking place = { .kind = backend_kind_find("local") };
    struct manifest manifest = { .index = NULL };
    struct report report;
    const bool is_open = place.kind->open(&place.backend, &args, &report) == DONE &&
        manifest_open(&manifest, place, NULL, &report) == DONE;

    if (is_open) {
        *bytes = prune_measure(&manifest, scope, *arrival, NULL);
        *arrival = manifest.head.arrival;
    } else {
        fprintf(stderr, "knarr-worker: %s\n", remedy_plain(report.text));
    }
    manifest_close(&manifest);
    place.kind->close(&place.backend);
    return is_open;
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

/*
 * Measure or remove the versions that ended before a time.  Only the operator of this machine frees
 * versions, because the server may be hostile.
 */
static int
prune(const struct conf_backend *backup, const char *uri, const char *time, bool removes)
{
    char path[PATH_BYTES_MAX + 1] = "", *order;
    struct prune_scope scope = { .path = uri && !path_flaw(view_of(uri)) ? uri : path };
    uint64_t arrival = ARRIVAL_MAX, bytes = 0, left = 0;
    struct report report;
    bool is_done;

    if (moment_is_ambiguous(time)) {
        fprintf(stderr, "knarr-worker: '%s' " MOMENT_AMBIGUOUS "\n", time);
        return EXIT_USAGE;
    }
    if (!moment_parse(time, clock_wall_ns(), &scope.before_ns) ||
        scope.before_ns > clock_wall_ns()) {
        fprintf(stderr, "knarr-worker: '%s' is not a past time. Examples: " MOMENT_EXAMPLES "\n",
            time);
        return EXIT_USAGE;
    }
    if (uri && scope.path != uri &&
        uri_to_path(view_of(uri), view_of("default"), view_of("default"), path, &report) != DONE) {
        fprintf(stderr, "knarr-worker: %s\n", remedy_plain(report.text));
        return EXIT_USAGE;
    }
    if ((removes && !may_free_versions(backup, scope.before_ns)) ||
        !measure(backup, &scope, &arrival, &bytes))
        return EXIT_FAILED;
    order = memory_print("%s/" PRUNE_ORDER, backup->place);
    is_done = !removes ||
        (await_order(order) && write_order(order, &scope) && await_order(order) &&
            measure(backup, &scope, &arrival, &left));
    free(order);
    if (is_done && left > 0 && left >= bytes) {
        fprintf(stderr,
            "knarr-worker: '%s' cannot free these versions now: pending changes may need them. See "
            "'knarr status' on the server\n",
            backup->name);
        return EXIT_FAILED;
    }
    if (is_done)
        printf("%s up to %" PRIu64 " bytes of versions%s\n", removes ? "removed" : "would remove",
            bytes > left ? bytes - left : 0, removes ? "" : "; add --yes");
    return is_done ? EXIT_DONE : EXIT_FAILED;
}

/*
 * Parse the invitation, and join.  The line "-" comes from standard input: other users can see the
 * arguments of a process.
 */
static int
run_join(const char *line, const char *config, const char *directory)
{
    struct invitation invitation;
    struct report report;
    char typed[1024];

    if (streq(line, "-"))
        line = scanf("%1023s", typed) == 1 ? typed : "";
    if (!invitation_parse(&invitation, line)) {
        fprintf(stderr, "knarr-worker: this is not a complete line of 'knarr backup invite'\n");
        return EXIT_USAGE;
    }
    if (join(&invitation, config, directory, &report) == DONE)
        return EXIT_DONE;
    fprintf(stderr, "%sknarr-worker: %s\n", log_priority(LEVEL_ERROR), remedy_plain(report.text));
    return EXIT_FAILED;
}

/* Without a name, load the only configuration that a join of this user has left. */
static struct conf *
load_usual(void)
{
    char *pattern = memory_print("%s/*.conf", join_config_directory());
    struct conf *conf = NULL;
    glob_t found = { .gl_pathc = 0 };

    if (glob(pattern, GLOB_TILDE, NULL, &found) == 0 && found.gl_pathc == 1)
        conf = load(found.gl_pathv[0]);
    else
        fprintf(stderr,
            "knarr-worker: %zu files match %s. Name the worker's configuration with --config%s\n",
            found.gl_pathc, pattern,
            geteuid() == 0 ? "" : ", or use sudo for the package's service");
    globfree(&found);
    free(pattern);
    return conf;
}

static int
run_status(const char *config, bool is_json)
{
    struct conf *conf = config ? load(config) : load_usual();
    struct report report;
    enum outcome outcome;

    if (!conf)
        return EXIT_USAGE;
    outcome = worker_print_status(conf->backups, is_json, &report);
    if (outcome != DONE)
        fprintf(stderr, "knarr-worker: %s\n", remedy_plain(report.text));
    conf_free(&conf);
    return outcome == DONE ? EXIT_DONE : EXIT_FAILED;
}

static struct {
    char *config, *directory, *before;
    int yes, json, wants_version;
} given;

static const struct poptOption table[] = {
    { "config", 'c', POPT_ARG_STRING, &given.config, 0,
        "the worker's configuration, which 'join' creates", "FILE" },
    { "dir", 0, POPT_ARG_STRING, &given.directory, 0,
        "with 'join': the directory in which the backup stores its files", "DIR" },
    { "versions-before", 0, POPT_ARG_STRING, &given.before, 0,
        "instead of serving, add up the versions that were replaced before this time", "TIME" },
    { "yes", 0, POPT_ARG_NONE, &given.yes, 0, "with --versions-before: delete these versions",
        NULL },
    { "json", 0, POPT_ARG_NONE, &given.json, 0, "with 'status': print JSON", NULL },
    { "version", 0, POPT_ARG_NONE, &given.wants_version, 0, "print the version", NULL },
    POPT_AUTOHELP POPT_TABLEEND,
};

#define USAGE                                                                   \
    "--config FILE\n"                                                           \
    "       knarr-worker --config FILE --versions-before TIME [PATH] [--yes]\n" \
    "       knarr-worker status [--config FILE] [--json]\n"                     \
    "       knarr-worker replay --config FILE\n"                                \
    "       knarr-worker join LINE [--dir DIR] [--config FILE]"

static int
run(const char **words)
{
    const bool joins = words && streq(words[0], "join") && words[1] && !words[2];
    const bool asks_status = words && streq(words[0], "status") && !words[1];
    const bool replays = words && streq(words[0], "replay") && !words[1] && !given.before;
    const bool has_stray_word = words && !replays && (!given.before || words[1]);
    struct conf *conf;
    int status;

    if (joins && !given.before && !given.yes && !given.json)
        return run_join(words[1], given.config, given.directory);
    if (asks_status && !given.before && !given.yes && !given.directory)
        return run_status(given.config, given.json);
    if (has_stray_word || !given.config || given.directory || given.json ||
        (given.yes && !given.before)) {
        fputs("usage: knarr-worker " USAGE "\n", stderr);
        return EXIT_USAGE;
    }
    conf = load(given.config);
    if (!conf)
        return EXIT_USAGE;
    if (given.before)
        status = prune(conf->backups, words ? words[0] : NULL, given.before, given.yes);
    else
        status = replays ? (int) old_journal_replay_for_worker(conf) : serve(conf);
    conf_free(&conf);
    zsys_shutdown();
    return status;
}

int
main(int argc, char **argv)
{
    poptContext context = poptGetContext(NULL, argc, (const char **) argv, table, 0);
    int status = EXIT_USAGE, problem;

    poptSetOtherOptionHelp(context, USAGE);
    problem = poptGetNextOpt(context);
    fault_install();
    if (problem < -1) {
        fprintf(stderr, "%s: %s\n", poptBadOption(context, 0), poptStrerror(problem));
    } else if (given.wants_version) {
        puts("knarr-worker " KNARR_VERSION);
        status = EXIT_DONE;
    } else {
        status = run(poptGetArgs(context));
    }
    poptFreeContext(context);
    free(given.config);
    free(given.directory);
    free(given.before);
    return status;
}
