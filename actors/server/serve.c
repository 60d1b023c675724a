#include "actors/server/serve.h"

#include "actors/catalog/catalog.h"
#include "actors/catalog/files.h"
#include "actors/encryption/encryption.h"
#include "actors/encryption/worker_keys.h"
#include "actors/policy/policy.h"
#include "actors/reader/reader.h"
#include "actors/server/keyring.h"
#include "actors/server/places/bucket_lease.h"
#include "actors/server/places/primary.h"
#include "actors/server/preflight.h"
#include "actors/server/server.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/notify.h"
#include "base/system/reserve.h"

#include <czmq.h>
#include <inttypes.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

/*
 * Limits for a stop: in total, for the last checkpoint, and for late actors.  After a timeout, the
 * next start replays the rest from the journal.
 */
enum { STOP_MS = 8000, FINISH_MS = 4000, LATE_MS = 200 };
enum { REQUESTS_MS = 1000 }; /* of STOP_MS, for HTTP requests under way */
/* A restart is more patient: clients should see no error, and after a late stop no server runs. */
enum { RESTART_STOP_MS = 30000, RESTART_REQUESTS_MS = 4000 };
enum { RETRY_MS = 5000 }; /* until the next attempt to reach the primary */

/* Measured with all directories cached: 29 for each place.  The rest is for clients. */
enum { DESCRIPTORS = 64, DESCRIPTORS_PER_PLACE = 32, CONNECTIONS_LEAST = 16 };
enum { DESCRIPTORS_PER_S3_CONNECTION = 3 }; /* the socket, and libcurl's pair for a wake-up */
enum { PRIMARY_HANDLES = 3 }; /* with their own connections: journal, reader and router */

static enum outcome
start_reader(struct server *s, struct report *report)
{
    struct reader_args args = { .kind = s->primary_kind,
        .catalog = s->catalog,
        .backend = s->primary,
        .conf = s->conf };

    args.backend.is_reader = true;
    s->reader = actor_start(&reader_actor, "reader", &args, report);
    return s->reader ? DONE : REFUSED;
}

static uint64_t
descriptors_of(const struct conf_backend *place, uint64_t handles)
{
    return DESCRIPTORS_PER_PLACE +
        (place->bucket ? handles * place->bucket->connections * DESCRIPTORS_PER_S3_CONNECTION : 0);
}

uint64_t
server_descriptors_needed(const struct conf *conf)
{
    uint64_t needed = DESCRIPTORS + descriptors_of(&conf->primary, PRIMARY_HANDLES);

    for (size_t i = 0; i < conf->backup_count; i++)
        needed += descriptors_of(&conf->backups[i], 1);
    return needed;
}

/*
 * Return the limit of connections: clients, and as many connections without a greeting. Half of the
 * remaining descriptors stays free, because clients may connect faster than the server can refuse
 * them.
 */
size_t
server_connections_max(const struct conf *conf)
{
    uint64_t needed = server_descriptors_needed(conf), most = 2 * conf->settings.clients_max;
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < needed + 2 * most)
        most = limit.rlim_cur > needed ? (limit.rlim_cur - needed) / 2 : 0;
    return most > CONNECTIONS_LEAST ? most : CONNECTIONS_LEAST;
}

static enum outcome
start_encryption(struct server *s, struct report *report)
{
    s->encryption = actor_start(&encryption_actor, "encryption",
        &(struct encryption_args){ .keys = s->conf->primary.is_encrypted ? s->conf->keys : NULL },
        report);
    return s->encryption ? DONE : REFUSED;
}

static enum outcome
start_policy(struct server *s, struct report *report)
{
    s->policy = actor_start(&policy_actor, "policy", s->conf, report);
    return s->policy ? DONE : REFUSED;
}

static enum outcome
start_router(struct server *s, struct report *report)
{
    handoff_end(s);
    s->router_args = (struct router_args){
        .conf = s->conf,
        .endpoint = s->conf->listen_endpoint,
        .primary_kind = s->primary_kind,
        .catalog = s->catalog,
        .primary = s->primary,
        .connections_max = server_connections_max(s->conf),
        .run = s->workspace.run,
    };
    s->router = actor_start(&router_actor, "router", &s->router_args, report);
    return s->router ? DONE : REFUSED;
}

/* ---- messages ----------------------------------------------------------------------- */

static void
reap(struct server *s)
{
    int status;
    pid_t child;

    while ((child = waitpid(-1, &status, WNOHANG | WUNTRACED | WCONTINUED)) > 0) {
        gateways_reap(s->gateways, child, status);
        if (WIFSTOPPED(status) || WIFCONTINUED(status))
            continue;
        watchers_reap(s, child, status);
        if (child == s->options.helper)
            s->options.helper = 0;
    }
}

static void
receive_signal(struct server *s)
{
    struct signalfd_siginfo info;

    while (read(s->signals, &info, sizeof info) == sizeof info) {
        if (info.ssi_signo == SIGHUP)
            s->wants_reload = true;
        else if (info.ssi_signo == SIGCHLD)
            reap(s);
        else if (info.ssi_signo == SIGIO)
            gateways_wake(s->gateways);
        else
            s->is_stopping = s->is_ending = true;
    }
}

enum outcome
server_receive(struct server *s, int timeout_ms, struct envelope **envelope, struct report *report)
{
    enum outcome outcome = DONE;

    *envelope = inbox_wait(s->inbox, s->signals, timeout_ms);
    if (!*envelope) {
        receive_signal(s);
    } else if (envelope_message(*envelope)->tag == ASSESS) {
        gateways_wake(s->gateways);
        envelope_close(envelope);
    } else if (envelope_message(*envelope)->tag == ROLE) {
        s->node.role = envelope_message(*envelope)->role;
        s->node.has_next_role = s->is_stopping = true;
        envelope_close(envelope);
    } else if (envelope_message(*envelope)->tag == FATAL) {
        outcome = report_set(report, RETRY, CAUSE_IO, "%.*s",
            VIEW(envelope_message(*envelope)->fatal.reason));
        envelope_close(envelope);
    }
    return outcome;
}

/* Log the problems and notes that follow from the configuration. None prevents the start. */
static void
log_health(const struct conf *conf)
{
    struct health plain = preflight_assess(conf, NULL), health = health_adapt(&plain);

    for (size_t i = 0; i < health.count; i++)
        LOG(INFO, "health", "code=%s text=%s remedy=%s", health.items[i].code,
            log_quote(health.items[i].text), log_quote(health.items[i].remedy));
    health_fini(&health);
    health_fini(&plain);
}

/* Tell the journal what is wrong with the gateways and the notifier, if that has changed. */
static void
send_service_state(struct server *s)
{
    struct report http, s3, certificate;
    struct message message = { .tag = SERVICE_STATE };
    struct bytes packed = { NULL, 0, 0 };

    gateways_explain(&s->gateways[GATEWAY_API], s->conf, &http);
    gateways_explain(&s->gateways[GATEWAY_S3], s->conf, &s3);
    gateways_find_expiring(s->gateways, s->conf, &certificate);
    message.service_state = (struct message_service_state){ view_of(http.text), view_of(s3.text),
        view_of(watchers_notifier_failure(s)), view_of(certificate.text) };
    message_append(&message, &packed);
    if (!view_equal(bytes_view(&packed), bytes_view(&s->service_state)))
        inbox_post(s->inbox, "journal", &message, NULL);
    bytes_free(&s->service_state);
    s->service_state = packed;
}

int
server_supervise(struct server *s)
{
    int wait_ms;

    if (s->options.is_private)
        return -1;
    wait_ms = watchers_supervise(s, gateways_supervise(s->gateways, s->conf));
    send_service_state(s);
    return wait_ms;
}

static enum outcome
run(struct server *s, struct report *report)
{
    enum outcome outcome = DONE;

    if (s->conf->cluster.role != AS_STANDBY)
        log_health(s->conf);
    server_supervise(s); /* so that the first verdict covers the gateways */
    printf("knarrd %s is ready at %s (primary %s, %zu backup%s)\n", KNARR_VERSION,
        s->conf->listen_endpoint, s->conf->primary.place, s->conf->backup_count,
        s->conf->backup_count == 1 ? "" : "s");
    fflush(stdout);
    notify_ready();
    while (outcome == DONE && !s->is_stopping) {
        struct envelope *envelope = NULL;

        reload_work(s);
        if (s->is_stopping)
            break;
        outcome = server_receive(s, server_supervise(s), &envelope, report);
        if (envelope && envelope_message(envelope)->tag == DRILL)
            server_drill(s, envelope);
        else if (envelope && envelope_message(envelope)->tag == PROMOTABLE)
            promotion_begin(s, &envelope);
        else if (envelope)
            outcome = reload_receive(s, &envelope, report);
        envelope_close(&envelope);
    }
    return outcome;
}

/* Check the limit before the first socket: a socket that cannot be created ends the program. */
enum outcome
server_check_descriptors(const struct conf *conf, struct report *report)
{
    uint64_t needed = server_descriptors_needed(conf);
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= needed)
        return DONE;
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "%zu backups need %" PRIu64 " file descriptors, and the limit is %" PRIu64
        "; raise it (ulimit -n, or LimitNOFILE= in the unit)",
        conf->backup_count, needed, (uint64_t) limit.rlim_cur);
}

/* Take the lease, and renew it from now on: the check of the primary's marker may take long. */
enum outcome
server_take_lease(struct server *s, bool is_forced, struct report *report)
{
    enum outcome outcome;

    if (s->renewer)
        return DONE;
    outcome = is_forced ? bucket_lease_force(&s->lease, s->conf, report)
                        : bucket_lease_take(&s->lease, s->conf, &s->workspace, report);
    if (outcome != DONE || !s->lease)
        return outcome;
    s->renewer = actor_start(&bucket_lease_actor, "lease", s->lease, report);
    return s->renewer ? DONE : REFUSED;
}

static enum outcome
try_primary(struct server *s, struct report *report)
{
    const enum outcome outcome = server_take_lease(s, false, report);

    return outcome == DONE ? primary_begin(s->conf, &s->workspace, s->node.role.forced,
                                 &s->places.primary, &s->since, report)
                           : outcome;
}

/* Open the primary. Try again until the primary answers, because a disk may be mounted late. */
static enum outcome
begin_primary(struct server *s, struct report *report)
{
    struct envelope *envelope = NULL;
    struct report ignored;
    enum outcome outcome = try_primary(s, report);

    while (outcome == RETRY && !s->is_stopping) {
        LOG(WARN, "primary_away", "reason=%s again_ms=%d", log_quote(report->text), RETRY_MS);
        server_receive(s, RETRY_MS, &envelope, &ignored);
        envelope_close(&envelope);
        if (!s->is_stopping)
            outcome = try_primary(s, report);
    }
    return outcome;
}

static enum outcome
start(struct server *s, struct report *report)
{
    enum outcome outcome = workspace_open(&s->workspace, s->conf, report);

    if (outcome != DONE)
        return outcome;
    reserve_free(s->conf->workspace, -1);
    outcome = workspace_check_recovered(s->workspace.directory, report);
    if (outcome == DONE)
        outcome = worker_keys_prepare(s->conf, report);
    if (outcome == DONE && s->conf->cluster.role != AS_SINGLE)
        outcome = node_start(s, report);
    if (outcome == DONE)
        outcome = begin_primary(s, report);
    if (outcome == DONE)
        reserve_free(s->conf->workspace, s->workspace.primary);
    if (outcome == DONE)
        outcome = workers_open(&s->workers, s->conf, false, report);
    if (outcome == DONE)
        outcome = places_load(s->conf, s->workspace.directory, &s->places, report);
    if (outcome == DONE)
        outcome = catalog_open(&s->catalog, s->workspace.directory, report);
    s->primary.encrypted.is_recorded = files_is_recorded;
    s->primary.encrypted.records = s->catalog;
    if (outcome == DONE)
        outcome = start_reader(s, report);
    if (outcome == DONE)
        outcome = replication_start(s, report);
    if (outcome == DONE)
        outcome = start_encryption(s, report);
    if (outcome == DONE)
        outcome = start_policy(s, report);
    if (outcome == DONE)
        outcome = start_router(s, report);
    if (outcome == DONE)
        reserve_take(s->conf->workspace, s->options.only_replays ? -1 : s->workspace.primary);
    return outcome;
}

bool
server_await_finish(struct server *s)
{
    const uint64_t until_ms = clock_ms() + FINISH_MS;

    for (;;) {
        const uint64_t now = clock_ms();
        struct envelope *envelope =
            inbox_wait(s->inbox, -1, now < until_ms ? (int) (until_ms - now) : 0);
        const enum message_tag tag = envelope ? envelope_message(envelope)->tag : FATAL;

        if (!envelope)
            LOG(WARN, "not_finished", "ms=%d", FINISH_MS);
        envelope_close(&envelope);
        if (tag == FINISHED || tag == FATAL)
            return tag == FINISHED;
    }
}

/* Stop everything that leads changes to the journal, and wait for its last checkpoint. */
static void
stop_clients(struct server *s)
{
    const bool hands_over = s->is_restarting && !s->is_ending;
    uint64_t by_ms = clock_ms() + (hands_over ? RESTART_STOP_MS : STOP_MS);
    bool has_served = s->router != NULL;

    handoff_end(s); /* if the start has ended early */
    if (hands_over)
        handoff_collect(s);
    watchers_stop(s);
    gateways_begin_stop(s->gateways, hands_over);
    gateways_stop(s->gateways, clock_ms() + (hands_over ? RESTART_REQUESTS_MS : REQUESTS_MS));
    actors_stop_by(by_ms);
    actor_stop_by(&s->recovery, 0);
    actor_stop(&s->router);
    node_stop_link(s);
    if (s->conf->cluster.role == AS_LEADER) /* the successor need not wait for the checkpoint */
        actor_stop(&s->node.election);
    actor_stop(&s->node.etcd_monitor);
    actor_stop(&s->policy);
    actor_stop(&s->encryption);
    if (!has_served || !server_await_finish(s))
        envelope_close(&s->promotable);
}

/* Not DONE: a promotion is half done. */
static enum outcome
stop(struct server *s, struct report *report)
{
    enum outcome outcome = DONE;

    stop_clients(s);
    if (s->promotable) {
        promotion_catch_up(s);
        actors_stop_by(clock_ms() + STOP_MS);
    }
    actor_stop(&s->journal);
    actor_stop(&s->recovery);
    actor_stop(&s->reader);
    actor_stop(&s->verifier);
    actor_stop(&s->frozen);
    for (size_t i = 0; i < BACKUPS_MAX; i++) /* all at once */
        actor_stop_by(&s->backups[i], 0);
    catalog_close(&s->catalog);
    if (s->promotable)
        promotion_stop_backups(s);
    else if (s->is_restarting && !s->is_ending)
        replication_stop_for_restart(s, view_of(""));
    for (size_t i = 0; i < BACKUPS_MAX; i++)
        actor_stop(&s->backups[i]);
    if (s->promotable) {
        outcome = promotion_end(s, report);
        actors_stop_by(clock_ms() + STOP_MS);
    }
    actor_stop(&s->renewer);
    actor_stop(&s->node.election);
    bucket_lease_free(&s->lease);
    workspace_close(&s->workspace);
    return outcome;
}

/*
 * Create the server. The router, the reader and the journal outlive a configuration, so the server
 * owns their strings.
 */
static struct server *
server_new(struct conf *conf, struct serve_options options)
{
    struct server *s = memory_new(sizeof *s);
    struct backend_args primary;

    s->conf = conf;
    s->options = options;
    backend_args_of(conf, &conf->primary, &primary);
    backend_args_copy(&s->primary, &primary);
    s->primary_kind = backend_kind_of(conf, &conf->primary);
    gateways_init(s->gateways);
    s->inbox = inbox_open("supervisor");
    return s;
}

static void
server_free(struct server *s)
{
    inbox_close(&s->inbox);
    close(s->signals);
    backend_args_fini(&s->primary);
    reload_fini(s);
    handoff_end(s);
    bytes_free(&s->service_state);
    free(s->late);
    free(s);
}

/* Receive signals through a descriptor. Call before any thread starts: threads inherit the mask. */
static int
open_signals(void)
{
    sigset_t set;

    zsys_handler_set(NULL); /* stop czmq from catching signals */
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGHUP);
    sigaddset(&set, SIGCHLD);
    sigaddset(&set, SIGIO);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    return signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

/*
 * Wait briefly for late actors. An actor that still hangs would block the normal end of the
 * libraries, so the process exits directly.
 */
static void
end_late(struct server *s, enum outcome outcome)
{
    if (replication_await_late(s, clock_ms() + LATE_MS)) {
        workers_close(&s->workers);
        return;
    }
    LOG(WARN, "ended_without", "actors=%zu", s->late_count);
    fflush(NULL);
    _exit(outcome == DONE ? EXIT_SUCCESS : EXIT_FAILURE);
}

/* Forbid core dumps: the memory has the keys, and file content before its encryption. */
void
server_forbid_dumps(void)
{
    const struct rlimit none = { 0, 0 };

    setrlimit(RLIMIT_CORE, &none);
    prctl(PR_SET_DUMPABLE, 0); /* also forbids dumps by other programs */
}

enum outcome
serve(struct conf **conf, struct serve_options options, struct report *report)
{
    enum outcome outcome = server_check_descriptors(*conf, report);
    struct server *s;
    int signals;

    if (outcome == DONE && !options.only_replays)
        outcome = keyring_open(*conf, report);
    if (outcome != DONE)
        return outcome;
    if ((*conf)->keys)
        server_forbid_dumps();
    signals = open_signals();
    s = server_new(*conf, options);
    s->signals = signals;
    handoff_take(s);
    outcome = node_take_role(s, options.node, report);
    if (outcome == DONE)
        outcome = start(s, report);
    if (outcome == DONE && !options.only_replays)
        outcome = run(s, report);
    if (stop(s, report) != DONE) {
        outcome = REFUSED;
        s->is_ending = true;
    }
    if ((s->node.has_next_role || s->is_restarting) && !s->is_ending) {
        workers_close(&s->workers);
        restart_execute(s);
    }
    end_late(s, outcome);
    *conf = s->conf;
    server_free(s);
    zsys_shutdown();
    return outcome;
}
