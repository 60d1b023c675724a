/*
 * knarr-gateway - HTTP for knarr, started by the server.  See knarr-gateway(1).
 *
 *     knarr-gateway [--config FILE] [--s3]
 *
 * Exit status: 0 done, 1 refused or failed, 2 usage or configuration.
 */

#include "base/bucket/credentials.h"
#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/heap.h"
#include "base/system/program.h"
#include "client/session.h"
#include "conf/gateway/board.h"
#include "conf/service.h"
#include "gateway/core/upload.h"
#include "gateway/gateway.h"
#include "gateway/http/loop.h"
#include "gateway/metrics/s3_requests.h"
#include "gateway/s3/dispatch.h"

#include <czmq.h>
#include <popt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

enum { STOP_MS = 3000, POLL_MS = 5 };
enum { EXIT_DONE = 0, EXIT_FAILED = 1, EXIT_USAGE = 2 };

struct options {
    char *config;
    int is_s3;
    int has_excerpt;              /* on standard input: conf/gateway/excerpt.h */
    int has_watchdog;             /* at PROGRAM_WATCHDOG */
    int socket, counters, server; /* given by the server; 0: started by a user */
};

static struct conf *
load(const char *named)
{
    struct conf_problems problems = { 0 };
    struct conf *conf = NULL;

    conf_load(&conf, named, &problems);
    if (!conf)
        conf_problems_print(&problems);
    conf_problems_free(&problems);
    return conf;
}

/*
 * Block the signals that end the process.  Call before any thread starts, because threads inherit
 * the signal mask.
 */
static void
block_signals(sigset_t *ends)
{
    signal(SIGPIPE, SIG_IGN);
    sigemptyset(ends);
    sigaddset(ends, SIGTERM);
    sigaddset(ends, SIGHUP);
    sigaddset(ends, SIGINT);
    pthread_sigmask(SIG_BLOCK, ends, NULL);
}

/*
 * Wait for a signal, then exit.  SIGTERM: the requests under way get a few seconds.  SIGHUP:
 * another gateway takes over, and the requests under way get as long as they need.  The process
 * exits without a stop of the library and its threads.
 */
static _Noreturn void
wait_for_end(struct gateway *gateway, const sigset_t *ends)
{
    const struct timespec while_draining = { 0, POLL_MS * 1000000 };
    uint64_t by_ms = UINT64_MAX;
    int number = 0;

    sigwait(ends, &number);
    while (!gateway_is_drained(gateway) && clock_ms() < by_ms) {
        if (number > 0 && !gateway->is_stopping) {
            gateway_drain(gateway, number != SIGHUP);
            by_ms = number == SIGHUP ? UINT64_MAX : clock_ms() + STOP_MS;
        }
        number = sigtimedwait(ends, NULL, &while_draining);
    }
    fflush(NULL);
    _exit(EXIT_DONE);
}

static int
open_listener(const struct conf *conf, bool is_s3, struct report *report)
{
    if (!is_s3)
        return listener_open(conf->http.host, (unsigned) conf->http.port, report);
    if (conf->s3.is_on)
        return listener_open(conf->s3.host, (unsigned) conf->s3.port, report);
    report_set(report, REFUSED, CAUSE_CONFIG, "%s has no section s3_api", conf->file);
    return -1;
}

static int
serve(const struct options *options)
{
    struct client_key key;
    const struct conf *conf = excerpt_read(STDIN_FILENO, options->config, &key);
    int listener = options->socket;
    struct gateway gateway;
    struct report report;
    sigset_t ends;

    if (!conf) {
        fprintf(stderr, "knarr-gateway: only the server uses --excerpt\n");
        return EXIT_USAGE;
    }
    heap_share_among(HTTP_THREADS);
    block_signals(&ends);
    /* An attacker in here could ignore SIGTERM, and be an operator to the next server. */
    if (options->server && !program_end_with(options->server, SIGKILL))
        return EXIT_DONE;
    if (conf->encrypts) {
        prctl(PR_SET_DUMPABLE, 0); /* the memory has file content */
        upload_encrypt_all();
    }
    log_setup((enum log_level) conf->log_level, conf->log_json);
    struct board *board = conf->worker.server_url ? board_map(options->counters) : NULL;

    if (conf->worker.server_url && !board) {
        perror("knarr-gateway: cannot share memory with the worker");
        return EXIT_FAILED;
    }
    if (options->counters && !board)
        s3_requests_open(options->counters, operation_names, OPERATIONS);
    if (!listener)
        listener = open_listener(conf, options->is_s3, &report);
    if (listener < 0 ||
        gateway_start(&gateway, conf, &key, options->is_s3, listener, board, &report) != DONE) {
        fprintf(stderr, "%sknarr-gateway: %s\n", log_priority(LEVEL_ERROR),
            remedy_plain(report.text));
        return EXIT_FAILED;
    }
    heap_trim_after_loads(); /* only now: a thread inherits the sandbox */
    if (options->has_watchdog)
        loops_answer_pings(&gateway, PROGRAM_WATCHDOG);
    printf("knarr-gateway %s is ready at %s\n", KNARR_VERSION, gateway.url);
    fflush(stdout);
    if (options->server)
        LOG(INFO, options->is_s3 ? "s3_ready" : "http_ready", "url=%s", gateway.url);
    wait_for_end(&gateway, &ends);
}

/*
 * Load the CURVE keys.  A gateway that a user starts connects with the server's own key pair, like
 * the command line.
 */
static bool
load_client_key(const struct conf *conf, struct client_key *key)
{
    char *file = memory_print("%s/server", conf->curve_dir);
    zcert_t *pair = zcert_load(file);

    if (pair) {
        strcpy(key->server, zcert_public_txt(pair));
        strcpy(key->public, zcert_public_txt(pair));
        strcpy(key->secret, zcert_secret_txt(pair));
    } else {
        fprintf(stderr, "knarr-gateway: %s holds no keys\n", file);
    }
    zcert_destroy(&pair);
    free(file);
    return *key->server;
}

/*
 * Execute this program again, with only an excerpt of the configuration.  This process has read all
 * secrets.  A new program image forgets them.
 */
static int
exec_with_excerpt(const struct conf *conf, bool is_s3)
{
    char *const arguments[] = { "knarr-gateway", "--config", conf->file, "--excerpt",
        is_s3 ? "--s3" : NULL, NULL };
    struct client_key key = { "", "", "" };

    if (conf->curve_dir && !load_client_key(conf, &key))
        return EXIT_FAILED;
    if (dup2(excerpt_write(conf, is_s3, &key), STDIN_FILENO) >= 0)
        execve(program_beside("knarr-gateway"), arguments, excerpt_environment());
    perror("knarr-gateway: cannot start");
    return EXIT_FAILED;
}

static int
run(const struct options *options, poptContext words)
{
    struct conf *conf;
    int status = EXIT_USAGE;

    if (poptPeekArg(words)) {
        fprintf(stderr,
            "knarr-gateway: this program only serves HTTP and S3. To create a key, run: knarr "
            "access add USER\n");
        return EXIT_USAGE;
    }
    if (options->has_excerpt && options->config) {
        service_set_reader(FOR_OPERATOR, options->config, NULL);
        return serve(options);
    }
    conf = load(options->config);
    if (!conf)
        return EXIT_USAGE;
    if (!options->is_s3 && secret_is_unset(conf->http.root_key))
        fprintf(stderr, "knarr-gateway: %s: server.root_api_key names a variable that is not set\n",
            conf->file);
    else
        status = exec_with_excerpt(conf, options->is_s3);
    conf_free(&conf);
    return status;
}

int
main(int argc, char **argv)
{
    struct options options = { 0 };
    int wants_version = 0, status = EXIT_USAGE, got;
    const struct poptOption table[] = {
        { "config", 'c', POPT_ARG_STRING, &options.config, 0,
            "the server's ov.conf (default: as for knarrd)", "FILE" },
        { "s3", 0, POPT_ARG_NONE, &options.is_s3, 0, "serve the S3 API instead of HTTP and WebDAV",
            NULL },
        { "excerpt", 0, POPT_ARG_NONE | POPT_ARGFLAG_DOC_HIDDEN, &options.has_excerpt, 0, NULL,
            NULL },
        { "watchdog", 0, POPT_ARG_NONE | POPT_ARGFLAG_DOC_HIDDEN, &options.has_watchdog, 0, NULL,
            NULL },
        { "socket", 0, POPT_ARG_INT | POPT_ARGFLAG_DOC_HIDDEN, &options.socket, 0, NULL, NULL },
        { "counters", 0, POPT_ARG_INT | POPT_ARGFLAG_DOC_HIDDEN, &options.counters, 0, NULL, NULL },
        { "server", 0, POPT_ARG_INT | POPT_ARGFLAG_DOC_HIDDEN, &options.server, 0, NULL, NULL },
        { "version", 0, POPT_ARG_NONE, &wants_version, 0, "print the version", NULL },
        POPT_AUTOHELP POPT_TABLEEND,
    };
    poptContext words = poptGetContext(NULL, argc, (const char **) argv, table, 0);

    session_program.is_own = true;
    got = poptGetNextOpt(words);
    fault_install();
    if (got < -1) {
        fprintf(stderr, "%s: %s\n", poptBadOption(words, 0), poptStrerror(got));
    } else if (wants_version) {
        puts("knarr-gateway " KNARR_VERSION);
        status = EXIT_DONE;
    } else {
        status = run(&options, words);
    }
    poptFreeContext(words);
    free(options.config);
    return status;
}
