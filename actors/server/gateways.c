#include "actors/server/gateways.h"

#include "actors/runtime/curve.h"
#include "base/bucket/credentials.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/listener.h"
#include "base/system/program.h"

#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    SHORT_RUN_MS = 1000,    /* after a shorter run, the next gateway will probably fail, too */
    BACKOFF_MIN_MS = 200,   /* doubled after every short run of a gateway */
    BACKOFF_MAX_MS = 10000, /* also between two attempts to listen at a used port */
    STANDBY_MS = 1500,      /* until a load balancer knows that this node no longer leads */
    USERS_MS = 1000,        /* at least, between two starts for new users and groups */
    POLL_MS = 10,
};

void
gateways_init(struct gateway_process all[GATEWAYS])
{
    all[GATEWAY_API] = (struct gateway_process){ .listener = -1, .users_watch = -1 };
    all[GATEWAY_S3] = (struct gateway_process){ .listener = -1, .users_watch = -1, .is_s3 = true };
}

static void
log_failure(struct gateway_process *self, const char *reason)
{
    if (!self->is_logged)
        LOG(WARN, self->is_s3 ? "s3_off" : "http_off", "reason=%s", log_quote(reason));
    self->is_logged = true;
}

/* ---- the socket ---------------------------------------------------------------------------- */

static void
close_listener(struct gateway_process *self)
{
    if (self->listener >= 0)
        close(self->listener);
    self->listener = -1;
    free(self->host);
    self->host = NULL;
}

/* Listen at the configured address, unless the listener already does. */
static bool
listen_as(struct gateway_process *self, const struct conf *conf)
{
    const char *host = self->is_s3 ? conf->s3.host : conf->http.host;
    const uint64_t port = self->is_s3 ? conf->s3.port : conf->http.port;
    struct report report;

    if (self->listener >= 0 && self->port == port && strcmp(self->host, host) == 0)
        return true;
    close_listener(self);
    self->listener = listener_open(host, (unsigned) port, &report);
    if (self->listener < 0) {
        log_failure(self, report.text);
        return false;
    }
    self->host = memory_print("%s", host);
    self->port = port;
    return true;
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

/* ---- the process --------------------------------------------------------------------------- */

static void
start(struct gateway_process *self, const struct conf *conf)
{
    char *program = program_beside("knarr-gateway"),
         *socket = memory_print("--socket=%d", PROGRAM_SOCKET);
    char *server = memory_print("--server=%d", (int) getpid());
    char *const arguments[] = { "knarr-gateway", "--config", conf->file, "--excerpt", socket,
        server, self->is_s3 ? "--s3" : NULL, NULL };
    const struct inheritance gets = { .environment = excerpt_environment(),
        .socket = self->listener,
        .input = excerpt_write(conf, self->is_s3, curve_gateway_key()) };
    const int error = gets.input < 0 ? errno : program_spawn(&self->pid, program, arguments, gets);

    if (error != 0) {
        char *reason = memory_print("%s: %s", program, strerror(error));

        self->pid = 0;
        log_failure(self, reason);
        free(reason);
    }
    if (gets.input >= 0)
        close(gets.input);
    free(gets.environment);
    free(server);
    free(socket);
    free(program);
}

static uint64_t
stamp_of(const char *path)
{
    struct stat found;

    return stat(path, &found) == 0 ? found.st_ino + (uint64_t) found.st_ctim.tv_nsec : 0;
}

/* Ask for a SIGIO at the next change of users or groups. False: the system refuses. */
static bool
watch_users(struct gateway_process *self)
{
    const uint32_t changes = IN_MODIFY | IN_ATTRIB | IN_MOVE_SELF; /* IN_ATTRIB: a lost name */
    char events[1024];

    if (self->users_watch < 0)
        self->users_watch = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
    if (self->users_watch < 0)
        return false;
    while (read(self->users_watch, events, sizeof events) > 0)
        continue;
    return fcntl(self->users_watch, F_SETOWN, getpid()) == 0 &&
        fcntl(self->users_watch, F_SETFL, O_NONBLOCK | O_ASYNC) == 0 &&
        inotify_add_watch(self->users_watch, "/etc/passwd", changes) >= 0 &&
        inotify_add_watch(self->users_watch, "/etc/group", changes) >= 0;
}

/*
 * Replace the gateway after a change of users or groups. Without keys, the gateway looks up the
 * groups of a user. usermod replaces the files, and the sandbox allows only the old inodes. Returns
 * the time until the next check, or -1.
 */
static int
follow_users(struct gateway_process *self, const struct conf *conf)
{
    const uint64_t age_ms = clock_ms() - self->began_ms;
    uint64_t stamp;
    bool is_watched;

    if (self->is_s3 || conf->http.root_key)
        return -1;
    if (self->pid > 0 && age_ms < USERS_MS)
        return (int) (USERS_MS - age_ms);
    is_watched = watch_users(self);
    stamp = stamp_of("/etc/passwd") + stamp_of("/etc/group");
    if (self->pid > 0 && stamp != self->users_stamp) {
        kill(self->pid, SIGHUP);
        self->pid = 0;
    }
    self->users_stamp = stamp;
    return is_watched ? -1 : USERS_MS;
}

/* Start the gateway if necessary. Returns the time until the next call, or -1. */
static int
supervise(struct gateway_process *self, const struct conf *conf)
{
    const uint64_t now_ms = clock_ms();
    int check_ms;

    if (!(self->is_s3 ? conf->s3.is_on : conf->http.is_on)) {
        close_listener(self);
        return -1;
    }
    if (!self->is_s3 && secret_is_unset(conf->http.root_key)) {
        log_failure(self, "server.root_api_key names a variable that is not set for the server");
        close_listener(self);
        return -1;
    }
    check_ms = follow_users(self, conf);
    if (self->pid > 0)
        return check_ms;
    if (conf->cluster.role == AS_STANDBY && self->began_ms == 0 && self->restart_ms == 0)
        self->restart_ms = now_ms + STANDBY_MS;
    if (now_ms < self->restart_ms)
        return (int) (self->restart_ms - now_ms);
    self->began_ms = now_ms;
    if (listen_as(self, conf))
        start(self, conf);
    if (self->pid > 0) {
        record_start(self, conf);
        return check_ms;
    }
    self->restart_ms = now_ms + BACKOFF_MAX_MS;
    return BACKOFF_MAX_MS;
}

int
gateways_supervise(struct gateway_process all[GATEWAYS], const struct conf *conf)
{
    const int api_ms = supervise(&all[GATEWAY_API], conf),
              s3_ms = supervise(&all[GATEWAY_S3], conf);

    return api_ms < 0 || (s3_ms >= 0 && s3_ms < api_ms) ? s3_ms : api_ms;
}

void
gateways_replace(struct gateway_process all[GATEWAYS], const struct conf *conf)
{
    for (struct gateway_process *self = all; self < all + GATEWAYS; self++) {
        if (loses_key(self, conf)) {
            while (self->running_count > 0)
                kill(self->running[--self->running_count], SIGKILL);
            json_object_clear(self->keys);
        } else if (self->pid > 0) {
            kill(self->pid, SIGHUP);
        }
        self->pid = 0;
        self->restart_ms = 0;
        self->is_logged = false;
    }
}

/* ---- the end ------------------------------------------------------------------------------- */

/* Return the delay of the next start: 0, unless the gateway has ended soon after its start. */
static uint64_t
next_delay(const struct gateway_process *self)
{
    if (clock_ms() - self->began_ms >= SHORT_RUN_MS)
        return 0;
    if (self->delay_ms == 0)
        return BACKOFF_MIN_MS;
    return self->delay_ms * 2 < BACKOFF_MAX_MS ? self->delay_ms * 2 : BACKOFF_MAX_MS;
}

static void
record_end(struct gateway_process *self, int status)
{
    self->pid = 0;
    self->delay_ms = next_delay(self);
    self->restart_ms = clock_ms() + self->delay_ms;
    if (self->delay_ms < BACKOFF_MAX_MS)
        LOG(WARN, self->is_s3 ? "s3_ended" : "http_ended", "%s=%d again_ms=%d",
            WIFSIGNALED(status) ? "signal" : "status",
            WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status), (int) self->delay_ms);
}

void
gateways_reap(struct gateway_process all[GATEWAYS], pid_t ended, int status)
{
    for (struct gateway_process *self = all; self < all + GATEWAYS; self++) {
        for (size_t i = 0; i < self->running_count; i++)
            if (ended == self->running[i])
                self->running[i] = self->running[--self->running_count];
        if (ended == self->pid)
            record_end(self, status);
    }
}

/*
 * Close the listeners, then signal the gateways. A load balancer can safely repeat a refused
 * connection, but not a broken connection.
 */
void
gateways_begin_stop(struct gateway_process all[GATEWAYS])
{
    for (struct gateway_process *self = all; self < all + GATEWAYS; self++) {
        close_listener(self);
        if (self->pid > 0)
            kill(self->pid, SIGTERM);
    }
}

void
gateways_stop(struct gateway_process all[GATEWAYS], uint64_t by_ms)
{
    const struct timespec pause = { 0, POLL_MS * 1000000 };

    for (struct gateway_process *self = all; self < all + GATEWAYS; self++) {
        while (self->pid > 0 && waitpid(self->pid, NULL, WNOHANG) == 0) {
            if (clock_ms() >= by_ms)
                kill(self->pid, SIGKILL);
            nanosleep(&pause, NULL);
        }
        free(self->running);
        json_decref(self->keys);
        if (self->users_watch >= 0)
            close(self->users_watch);
    }
    gateways_init(all);
}
