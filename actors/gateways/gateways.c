#include "actors/gateways/gateways.h"

#include "actors/runtime/curve.h"
#include "base/bucket/credentials.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/listener.h"
#include "base/system/program.h"

#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    SHORT_RUN_MS = 3000,   /* after a shorter run, the next gateway will probably fail, too */
    FAILURES_MAX = 4,      /* in a row; then the API counts as down */
    BACKOFF_MIN_MS = 200,  /* doubled after every failure */
    BACKOFF_MAX_MS = 5000, /* also between two looks at unusable files */
    EXPIRY_MS = 60000,     /* between two looks at the clock, which may be set */
    STANDBY_MS = 1500,     /* until a load balancer knows that this node no longer leads */
    ETC_MS = 1000,         /* at least, between two starts for changes in /etc */
    POLL_MS = 10,
    DAY_S = 86400,
};

void
gateways_init(struct gateway_process all[GATEWAYS])
{
    for (int i = 0; i < GATEWAYS; i++)
        all[i] = (struct gateway_process){ i == GATEWAY_S3, .listener = -1, .counters = -1,
            .etc_watch = -1, .watchdog.socket = -1 };
}

/* Return the shorter of two waits; -1: no limit. */
static int
sooner(int one_ms, int other_ms)
{
    return one_ms < 0 || (other_ms >= 0 && other_ms < one_ms) ? other_ms : one_ms;
}

static bool
is_on(const struct gateway_process *self, const struct conf *conf)
{
    return self->is_s3 ? conf->s3.is_on : conf->http.is_on;
}

static const struct conf_listener *
listener_of(const struct gateway_process *self, const struct conf *conf)
{
    return self->is_s3 ? &conf->s3.listener : &conf->http.listener;
}

/* ---- the socket ---------------------------------------------------------------------------- */

static void
close_listener(struct gateway_process *self)
{
    watchdog_stop(&self->watchdog);
    if (self->listener >= 0)
        close(self->listener);
    self->listener = -1;
    free(self->host);
    self->host = NULL;
}

/* Listen at the configured address, unless the listener already does. */
static enum outcome
listen_as(struct gateway_process *self, const struct conf *conf, struct report *report)
{
    const char *host = self->is_s3 ? conf->s3.host : conf->http.host;
    const uint64_t port = self->is_s3 ? conf->s3.port : conf->http.port;

    if (self->listener >= 0 && self->port == port && strcmp(self->host, host) == 0)
        return DONE;
    close_listener(self);
    self->listener = listener_open(host, (unsigned) port, report);
    if (self->listener < 0)
        return REFUSED;
    self->host = memory_print("%s", host);
    self->port = port;
    return DONE;
}

json_t *
gateways_hand_over(struct gateway_process all[GATEWAYS])
{
    json_t *list = json_array();

    for (struct gateway_process *self = all; self < all + GATEWAYS; self++) {
        watchdog_stop(&self->watchdog);
        json_array_append_new(list,
            json_pack("[i, s, i]", self->listener, self->host ? self->host : "", (int) self->port));
        self->listener = -1;
    }
    return list;
}

void
gateways_take_over(struct gateway_process all[GATEWAYS], json_t *list)
{
    for (size_t i = 0; i < GATEWAYS; i++) {
        const char *host = "";
        int port = 0;

        json_unpack(json_array_get(list, i), "[i, s, i]", &all[i].listener, &host, &port);
        all[i].host = memory_print("%s", host);
        all[i].port = (uint64_t) port;
    }
}

/* ---- the keys ------------------------------------------------------------------------------ */

static void
add_key(json_t *keys, char *take_text)
{
    json_object_set_new_nocheck(keys, take_text, json_true());
    free(take_text);
}

/* Add a text for each right that a secret gives. */
static json_t *
add_keys(json_t *keys, const struct conf *conf, bool is_s3)
{
    if (!is_s3 && conf->http.is_on)
        add_key(keys,
            memory_print("%d %s", (int) conf->http.auth,
                conf->http.root_key ? conf->http.root_key : ""));
    for (size_t i = 0; is_s3 && i < conf->s3.key_count; i++) {
        const struct conf_s3_key *key = &conf->s3.keys[i];
        struct report ignored;
        char *secret = conf_s3_secret(key, &ignored);

        for (char *const *bucket = key->buckets; secret && *bucket; bucket++)
            add_key(keys,
                memory_print("%s %s %s %d%d %s", key->access_key, key->account, *bucket,
                    key->is_read_only, key->is_add_only, secret));
        free(secret);
    }
    for (size_t i = 0; is_s3 && i < conf->s3.bucket_count; i++)
        add_key(keys, memory_print("%s %s", conf->s3.buckets[i].name, conf->s3.buckets[i].uri));
    return keys;
}

/* Return true if a running gateway accepts a key that `conf` lacks. */
static bool
loses_key(const struct gateway_process *self, const struct conf *conf)
{
    json_t *keys = add_keys(json_object(), conf, self->is_s3);
    const size_t count = json_object_size(keys);
    const bool is_lost =
        json_object_update(keys, self->keys) == 0 && json_object_size(keys) > count;

    json_decref(keys);
    return is_lost;
}

static void
record_start(struct gateway_process *self, const struct conf *conf)
{
    self->running = memory_resize(self->running, (self->running_count + 1) * sizeof *self->running);
    self->running[self->running_count++] = self->pid;
    self->keys = add_keys(self->keys ? self->keys : json_object(), conf, self->is_s3);
}

/* ---- certificates and secrets -------------------------------------------------------------- */

/* Read the files as a gateway would. REFUSED: it could not start with them. */
static enum outcome
read_files(const struct gateway_process *self, const struct conf *conf, struct gateway_files *files,
    struct report *report)
{
    struct tls tls;
    const enum outcome outcome = tls_init(&tls, listener_of(self, conf), report);

    *files = (struct gateway_files){ .expires_s = tls.expires_s };
    tls_fini(&tls);
    for (size_t i = 0; self->is_s3 && i < conf->s3.key_count; i++)
        free(conf_s3_secret(&conf->s3.keys[i], &files->secret_error));
    if (!self->is_s3 && secret_is_unset(conf->http.root_key))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "server.root_api_key names a variable that is not set for the server");
    return outcome;
}

/* Return the time until the certificate expires; INT64_MAX without TLS. */
static int64_t
seconds_left(const struct gateway_files *files)
{
    return files->expires_s ? files->expires_s - (int64_t) (clock_wall_ns() / 1000000000)
                            : INT64_MAX;
}

/* A gateway runs with an expired certificate or a missing secret, but some clients cannot use it. */
static bool
are_usable(const struct gateway_files *files)
{
    return seconds_left(files) > 0 && !files->secret_error.text[0];
}

/* Let the gateway finish its requests, unless it is stuck. The next one starts at once. */
static void
retire(struct gateway_process *self)
{
    if (self->pid > 0)
        kill(self->pid, watchdog_has_expired(&self->watchdog) ? SIGKILL : SIGHUP);
    watchdog_stop(&self->watchdog);
    self->pid = 0;
}

/* Retire a gateway once its unusable files are repaired. */
static void
follow_files(struct gateway_process *self, const struct conf *conf)
{
    struct gateway_files present;
    struct report ignored;

    if (self->pid > 0 && !are_usable(&self->files) &&
        read_files(self, conf, &present, &ignored) == DONE && are_usable(&present))
        retire(self);
}

/* ---- the process --------------------------------------------------------------------------- */

static enum outcome
spawn(struct gateway_process *self, const struct conf *conf, struct report *report)
{
    char *program = program_beside("knarr-gateway"),
         *socket = memory_print("--socket=%d", PROGRAM_SOCKET);
    char *server = memory_print("--server=%d", (int) getpid());
    char *counters = memory_print("--counters=%d", self->counters >= 0 ? PROGRAM_MEMORY : 0);
    char *const arguments[] = { "knarr-gateway", "--config", conf->file, "--excerpt", socket,
        server, counters, "--watchdog", self->is_s3 ? "--s3" : NULL, NULL };
    const struct inheritance gets = { .environment = excerpt_environment(),
        .socket = self->listener,
        .memory = self->counters,
        .watchdog = watchdog_start(&self->watchdog, self->listener),
        .input = excerpt_write(conf, self->is_s3, curve_gateway_key()) };
    const int error = gets.input < 0 || gets.watchdog < 0
        ? errno
        : program_spawn(&self->pid, program, arguments, gets);

    if (error != 0) {
        self->pid = 0;
        watchdog_stop(&self->watchdog);
        report_errno(report, error, "cannot start %.300s", program);
    }
    if (gets.input >= 0)
        close(gets.input);
    if (gets.watchdog >= 0)
        close(gets.watchdog);
    free(gets.environment);
    free(counters);
    free(server);
    free(socket);
    free(program);
    return error == 0 ? DONE : REFUSED;
}

/* Count a failure, and plan the next attempt. Returns the delay. */
static int
back_off(struct gateway_process *self)
{
    const int delay_ms = MIN(BACKOFF_MIN_MS << MIN(self->failures, 8), BACKOFF_MAX_MS);

    if (++self->failures >= FAILURES_MAX)
        close_listener(self);
    self->restart_ms = clock_ms() + (uint64_t) delay_ms;
    return delay_ms;
}

static void
start(struct gateway_process *self, const struct conf *conf)
{
    struct report report;

    self->began_ms = clock_ms();
    self->is_suspended = false;
    if (read_files(self, conf, &self->files, &report) == DONE &&
        listen_as(self, conf, &report) == DONE && spawn(self, conf, &report) == DONE) {
        record_start(self, conf);
        self->failures = self->has_crashed ? self->failures : 0;
        return;
    }
    if (self->failures == 0 || strcmp(report.text, self->failure.text) != 0)
        LOG(WARN, self->is_s3 ? "s3_off" : "http_off", "reason=%s", log_quote(report.text));
    self->failure = report;
    self->has_crashed = false;
    back_off(self);
}

static uint64_t
stamp_of(const char *path)
{
    struct stat found;

    return stat(path, &found) == 0 ? found.st_ino + (uint64_t) found.st_ctim.tv_nsec : 0;
}

/* Ask for a SIGIO at the next change of the time zone, users or groups. False: the system refuses. */
static bool
watch_etc(struct gateway_process *self, bool needs_users)
{
    const uint32_t changes = IN_MODIFY | IN_ATTRIB | IN_MOVE_SELF; /* IN_ATTRIB: a lost name */
    char events[1024];

    if (self->etc_watch < 0)
        self->etc_watch = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
    if (self->etc_watch < 0)
        return false;
    while (read(self->etc_watch, events, sizeof events) > 0)
        continue;
    return fcntl(self->etc_watch, F_SETOWN, getpid()) == 0 &&
        fcntl(self->etc_watch, F_SETFL, O_NONBLOCK | O_ASYNC) == 0 &&
        inotify_add_watch(self->etc_watch, "/etc", IN_CREATE | IN_MOVED_TO) >= 0 &&
        (!needs_users ||
            (inotify_add_watch(self->etc_watch, "/etc/passwd", changes) >= 0 &&
                inotify_add_watch(self->etc_watch, "/etc/group", changes) >= 0));
}

/*
 * Replace the gateway after a change of the time zone, users or groups. It needs the zone for
 * {calendar:today}, and without keys it looks up the groups of a user. Tools such as usermod replace
 * the files, and the sandbox allows only the old inodes. Returns the time until the next check, or -1.
 */
static int
follow_etc(struct gateway_process *self, const struct conf *conf)
{
    const uint64_t age_ms = clock_ms() - self->began_ms;
    const bool needs_users = !conf->http.root_key;
    uint64_t stamp;
    bool is_watched;

    if (self->is_s3)
        return -1;
    if (self->pid > 0 && age_ms < ETC_MS)
        return (int) (ETC_MS - age_ms);
    is_watched = watch_etc(self, needs_users);
    stamp = stamp_of("/etc/localtime");
    if (needs_users)
        stamp += stamp_of("/etc/passwd") + stamp_of("/etc/group");
    if (stamp != self->etc_stamp)
        retire(self);
    self->etc_stamp = stamp;
    return is_watched ? -1 : ETC_MS;
}

/* Replace a region's gateway when the files change with which it finds and trusts the server. */
static void
follow_resolver(struct gateway_process *self, const struct conf *conf)
{
    const uint64_t stamp = stamp_of("/etc/resolv.conf") + stamp_of("/etc/hosts") +
        (conf->worker.server_ca_file ? stamp_of(conf->worker.server_ca_file) : 0);

    if (stamp != self->etc_stamp)
        retire(self);
    self->etc_stamp = stamp;
}

/* Watch a running gateway. Returns the time until its state may change, or -1. */
static int
watch(struct gateway_process *self)
{
    const uint64_t age_ms = clock_ms() - self->began_ms;

    if (self->failures > 0 && age_ms < SHORT_RUN_MS)
        return (int) (SHORT_RUN_MS - age_ms);
    self->failures = 0;
    if (!are_usable(&self->files))
        return BACKOFF_MAX_MS;
    return self->files.expires_s ? (int) MIN(seconds_left(&self->files) * 1000, EXPIRY_MS) : -1;
}

/* Start the gateway if necessary. Returns the time until the next call, or -1. */
static int
supervise(struct gateway_process *self, const struct conf *conf)
{
    const uint64_t now_ms = clock_ms();
    int check_ms;

    if (!is_on(self, conf)) {
        close_listener(self);
        self->failures = 0;
        return -1;
    }
    check_ms = follow_etc(self, conf);
    if (conf->worker.server_url)
        follow_resolver(self, conf);
    follow_files(self, conf);
    if (conf->cluster.role == AS_STANDBY && self->began_ms == 0 && self->restart_ms == 0)
        self->restart_ms = now_ms + STANDBY_MS;
    if (self->pid == 0 && now_ms >= self->restart_ms)
        start(self, conf);
    check_ms = sooner(check_ms, watchdog_work(&self->watchdog));
    return self->pid > 0 ? sooner(check_ms, watch(self)) : (int) (self->restart_ms - now_ms);
}

int
gateways_supervise(struct gateway_process all[GATEWAYS], const struct conf *conf)
{
    int api_ms;

    if (conf->s3.is_on && all[GATEWAY_S3].counters < 0)
        all[GATEWAY_API].counters = all[GATEWAY_S3].counters =
            program_memory_new("counters", GATEWAY_COUNTERS_BYTES);
    api_ms = supervise(&all[GATEWAY_API], conf);
    return sooner(api_ms, supervise(&all[GATEWAY_S3], conf));
}

void
gateways_wake(struct gateway_process all[GATEWAYS])
{
    for (struct gateway_process *self = all; self < all + GATEWAYS; self++)
        watchdog_wake(&self->watchdog);
}

void
gateways_replace(struct gateway_process all[GATEWAYS], const struct conf *conf)
{
    for (struct gateway_process *self = all; self < all + GATEWAYS; self++) {
        if (loses_key(self, conf)) {
            while (self->running_count > 0)
                kill(self->running[--self->running_count], SIGKILL);
            json_object_clear(self->keys);
        }
        retire(self);
        self->restart_ms = 0;
        self->files = (struct gateway_files){ .expires_s = 0 };
    }
}

/* ---- the verdict --------------------------------------------------------------------------- */

/* HTTP is on by default. If nobody has asked for it, a second server on a machine is no problem. */
void
gateways_explain(const struct gateway_process *self, const struct conf *conf, struct report *reason)
{
    const bool is_stuck = watchdog_has_expired(&self->watchdog);

    reason->text[0] = '\0';
    if (!is_on(self, conf) || !(self->is_s3 || conf->http.is_requested || is_stuck))
        return;
    if (self->failures >= FAILURES_MAX)
        *reason = self->failure;
    else if (self->pid > 0 && self->is_suspended)
        report_set(reason, RETRY, CAUSE_NONE, "a signal has suspended the process %d",
            (int) self->pid);
    else if (is_stuck)
        report_set(reason, RETRY, CAUSE_NONE,
            "the process %d is stuck; " ADVICE "check that the disks answer, then %s",
            (int) self->pid,
            conf->worker.server_url ? "restart the worker"
                                    : "replace the process: " CMD "knarr config reload" CMD_END);
    else if (seconds_left(&self->files) <= 0)
        report_set(reason, REFUSED, CAUSE_CONFIG, "the certificate %.300s has expired",
            listener_of(self, conf)->certificate_file);
    else
        *reason = self->files.secret_error;
}

void
gateways_find_expiring(const struct gateway_process all[GATEWAYS], const struct conf *conf,
    struct report *note)
{
    int64_t least_s = TLS_RENEWAL_DAYS * DAY_S;

    note->text[0] = '\0';
    for (const struct gateway_process *self = all; self < all + GATEWAYS; self++) {
        const int64_t left_s = seconds_left(&self->files);

        if (self->pid == 0 || left_s <= 0 || left_s >= least_s)
            continue;
        least_s = left_s;
        report_set(note, RETRY, CAUSE_NONE, "%.300s has less than %d day%s left",
            listener_of(self, conf)->certificate_file, (int) (left_s / DAY_S) + 1,
            left_s < DAY_S ? "" : "s");
    }
}

/* ---- the end ------------------------------------------------------------------------------- */

static void
record_end(struct gateway_process *self, int status)
{
    const char *how = WIFSIGNALED(status) ? "signal" : "status";
    const int number = WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status);
    const int delay_ms = clock_ms() - self->began_ms < SHORT_RUN_MS ? back_off(self) : 0;

    self->pid = 0;
    watchdog_stop(&self->watchdog);
    self->has_crashed = true;
    report_set(&self->failure, RETRY, CAUSE_IO,
        "knarr-gateway keeps stopping, most recently with %s %d; " ADVICE
        "see the server's log" HOW_TO_SEE_LOG,
        how, number);
    if (delay_ms < BACKOFF_MAX_MS)
        LOG(WARN, self->is_s3 ? "s3_ended" : "http_ended", "%s=%d again_ms=%d", how, number,
            delay_ms);
}

void
gateways_reap(struct gateway_process all[GATEWAYS], pid_t child, int status)
{
    const bool has_ended = WIFEXITED(status) || WIFSIGNALED(status);

    for (struct gateway_process *self = all; self < all + GATEWAYS; self++) {
        for (size_t i = 0; has_ended && i < self->running_count; i++)
            if (child == self->running[i])
                self->running[i] = self->running[--self->running_count];
        if (child == self->pid && has_ended)
            record_end(self, status);
        else if (child == self->pid)
            self->is_suspended = WIFSTOPPED(status);
    }
}

/*
 * Close the listeners, then signal the gateways. A load balancer can safely repeat a refused
 * connection, but not a broken connection.
 */
void
gateways_begin_stop(struct gateway_process all[GATEWAYS], bool hands_over)
{
    for (struct gateway_process *self = all; self < all + GATEWAYS; self++) {
        close_listener(self);
        for (size_t i = 0; i < self->running_count; i++)
            kill(self->running[i], hands_over ? SIGHUP : SIGTERM);
    }
}

void
gateways_stop(struct gateway_process all[GATEWAYS], uint64_t by_ms)
{
    const struct timespec pause = { 0, POLL_MS * 1000000 };

    for (struct gateway_process *self = all; self < all + GATEWAYS; self++) {
        for (size_t i = 0; i < self->running_count; i++)
            while (waitpid(self->running[i], NULL, WNOHANG) == 0) {
                if (clock_ms() >= by_ms)
                    kill(self->running[i], SIGKILL);
                nanosleep(&pause, NULL);
            }
        free(self->running);
        json_decref(self->keys);
        if (self->etc_watch >= 0)
            close(self->etc_watch);
    }
    if (all[GATEWAY_S3].counters >= 0)
        close(all[GATEWAY_S3].counters);
    gateways_init(all);
}
