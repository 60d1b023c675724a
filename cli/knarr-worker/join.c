#include "cli/knarr-worker/join.h"

#include "backends/place/place.h"
#include "base/clock.h"
#include "base/health/assess.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/address.h"
#include "base/system/dial.h"
#include "base/system/program.h"
#include "cli/knarr-worker/region.h"
#include "cli/setup/risks.h"
#include "conf/conf.h"
#include "conf/places.h"
#include "transport/link.h"

#include <czmq.h>
#include <jansson.h>
#include <libgen.h>
#include <pwd.h>

struct joining {
    const struct invitation *invitation;
    char *config, *key, *secret, *server_key; /* absolute paths of the new files */
    char *place;
    json_t *settings;
    json_t *region; /* the section "s3_api"; or NULL */
    char *text;     /* of the configuration */
    uid_t owner;    /* the user of the package's service; or OWNER_UNCHANGED */
    bool may_expose;
};

/* ---- before the line is used ----------------------------------------------------------------- */

/* Return the given path or the default, as an absolute path; NULL without a home directory. */
static char *
choose_path(const char *given, const char *directory, const char *name, const char *ending)
{
    char *usual = memory_print("%s/%s%s", directory, name, ending);
    char *path = places_absolute(given ? given : usual);

    free(usual);
    return path;
}

static char *
parent_of(const char *path)
{
    char *copy = memory_print("%s", path), *parent = memory_print("%s", dirname(copy));

    free(copy);
    return parent;
}

/*
 * Choose the paths of the keys, and return the text of the configuration.  NULL for a path that a
 * configuration cannot hold.
 */
static char *
compose(struct joining *self)
{
    const char *name = self->invitation->backup;
    char *directory = parent_of(self->config), *text = NULL;
    char *servers = invitation_endpoints(self->invitation);
    json_t *json;

    self->key = memory_print("%s/%s.key", directory, name);
    self->secret = memory_print("%s_secret", self->key);
    self->server_key = memory_print("%s/%s.server", directory, name);
    json = json_pack("{s:s, s:s, s:s, s:{s:s, s:s, s:{s:s}}}", "server", servers, "key", self->key,
        "server_key", self->server_key, "backup", "name", name, "backend", "local", "local",
        "local_dir", self->place);
    json_object_update(json_object_get(json, "backup"), self->settings);
    if (self->region)
        json_object_set(json, "s3_api", self->region);
    if (json && !strchr(directory, '$') && !strchr(self->place, '$'))
        text = json_dumps(json, JSON_INDENT(2));
    json_decref(json);
    free(servers);
    free(directory);
    return text;
}

static enum outcome
make_directory(const char *path, struct report *report)
{
    char *inside = memory_print("%s/", path);
    enum outcome outcome = DONE;

    if (zsys_dir_create("%s", path) != 0 || access(inside, W_OK | X_OK) != 0)
        outcome = report_errno_at(report, errno, inside, "cannot use the directory %.200s", path);
    free(inside);
    return outcome;
}

/*
 * Create the backup's directory for the worker's user.  An existing directory keeps its owner: a
 * wrong --dir must not give away a system directory.
 */
static enum outcome
make_place(const struct joining *self, struct report *report)
{
    const bool is_new = access(self->place, F_OK) != 0;
    const enum outcome outcome = make_directory(self->place, report);
    struct stat found;

    if (outcome != DONE)
        return outcome;
    if (is_new &&
        (chmod(self->place, 0750) != 0 || lchown(self->place, self->owner, (gid_t) -1) != 0))
        return report_errno(report, errno, "cannot set the owner of %.200s", self->place);
    if (self->owner != OWNER_UNCHANGED && stat(self->place, &found) == 0 &&
        found.st_uid != self->owner)
        return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
            "%.200s does not belong to the user knarr; change the owner, or name a new directory",
            self->place);
    return DONE;
}

/* The server cannot see our mounts, so its status will have no note. */
static void
warn_of_cloud_mount(const char *place)
{
    struct resolved_path resolved;

    resolved_path_init(&resolved, place, "/");
    if (resolved.is_in_cloud_mount)
        fprintf(stderr, "knarr-worker: warning: %s " CLOUD_MOUNT_TROUBLE "; %s\n", place,
            health_kinds[HEALTH_CLOUD_MOUNT].remedy);
    resolved_path_fini(&resolved);
}

static enum outcome
prepare(struct joining *self, struct report *report)
{
    const char *const files[] = { self->config, self->key, self->secret, self->server_key };
    char *directory;
    enum outcome outcome;
    struct stat found;

    for (size_t i = 0; i < sizeof files / sizeof *files; i++)
        if (lstat(files[i], &found) == 0)
            return report_set(report, REFUSED, CAUSE_ALREADY_EXISTS,
                "%s exists. To join again, stop the worker and remove %s and "
                "%.*s.{key,key_secret,server}",
                files[i], self->config, (int) (strlen(self->key) - strlen(".key")), self->key);
    if (!self->may_expose &&
        risks_is_exposed(self->place, self->owner == OWNER_UNCHANGED ? geteuid() : self->owner))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "the disk of %.200s may not be mounted, or needs the mount option umask=077. With "
            "--yes, other users could read the backup there, unless the server encrypts it",
            self->place);
    outcome = self->region ? region_check(self->text, self->owner, report) : DONE;
    if (outcome != DONE)
        return outcome;
    directory = parent_of(self->config);
    outcome = make_directory(directory, report);
    free(directory);
    return outcome == DONE ? make_place(self, report) : outcome;
}

/* ---- the request ----------------------------------------------------------------------------- */

/*
 * The request of a join; actors/worker/hub_invitation.c answers.
 *
 * The server closes a connection with an unknown key without a word.  So the events of the socket
 * tell a refused line from a missing server. The socket dials all addresses at once: only the leader
 * of a cluster listens. After a broken connection, the next leader gets the request again.
 */

#define MONITOR "inproc://knarr-join"

enum {
    TIMEOUT_MS = 30000,
    REFUSALS_MAX = 2,       /* closed connections; the server closes each after 5 s */
    ATTEMPTS_MAX = 20,      /* libzmq tries every 0.1 to 0.2 s */
    NODE_ATTEMPTS_MAX = 60, /* for each node of a cluster; a failover takes some seconds */
    FRAME_MAX = KIT_BYTES_MAX + HEADER_BYTES_MAX,
};

struct enrolment {
    const struct invitation *invitation;
    const char *public_key;
    struct bytes *body; /* of the answer; or NULL */
    zsock_t *server, *monitor;
    unsigned refusals, attempts, attempts_max;
    unsigned connections; /* open now */
    bool is_sent;
};

static void
connect_to_each_address(struct enrolment *self, const char *endpoint, unsigned attempts)
{
    struct dial *addresses = dial_new(endpoint, 0);

    for (size_t i = 0; addresses && i < dial_count(addresses); i++)
        if (zsock_connect(self->server, "%s", dial_endpoint(addresses, i)) == 0)
            self->attempts_max += attempts;
    dial_free(&addresses);
}

static void
dial(struct enrolment *self)
{
    const struct invitation *invitation = self->invitation;
    char secret[CURVE_TEXT_BYTES], own[CURVE_TEXT_BYTES];
    char *endpoints = invitation_endpoints(invitation), *rest = endpoints;
    const unsigned attempts = strchr(endpoints, ',') ? NODE_ATTEMPTS_MAX : ATTEMPTS_MAX;

    zmq_z85_encode(secret, invitation->secret_key, CURVE_KEY_BYTES);
    zmq_curve_public(own, secret);
    zsock_set_curve_secretkey(self->server, secret);
    zsock_set_curve_publickey(self->server, own);
    zsock_set_curve_serverkey_bin(self->server, invitation->server_key);
    zsock_set_maxmsgsize(self->server, FRAME_MAX);
    zsock_set_ipv6(self->server, 1);
    zsock_set_immediate(self->server, 1); /* writable only after a handshake */
    zmq_socket_monitor(zsock_resolve(self->server), MONITOR,
        ZMQ_EVENT_CONNECTED | ZMQ_EVENT_DISCONNECTED | ZMQ_EVENT_CONNECT_RETRIED |
            ZMQ_EVENT_HANDSHAKE_FAILED_AUTH);
    zsock_connect(self->monitor, MONITOR);
    while (rest)
        connect_to_each_address(self, strsep(&rest, ","), attempts);
    free(endpoints);
}

static void
send_join(struct enrolment *self)
{
    link_send_control(zsock_resolve(self->server), NULL,
        &(struct message){ .tag = JOIN,
            .join = { view_of(self->invitation->backup), view_of(self->public_key) } });
    self->is_sent = true;
}

static void
count_event(struct enrolment *self)
{
    zmsg_t *event = zmsg_recv(self->monitor);
    uint16_t number = 0;

    if (event)
        memcpy(&number, zframe_data(zmsg_first(event)), sizeof number);
    if (number == ZMQ_EVENT_CONNECTED) {
        self->connections++;
    } else if (number == ZMQ_EVENT_DISCONNECTED) {
        /* Several addresses may lead to one server, which refuses the used line at the others. */
        if (--self->connections == 0)
            self->is_sent = false;
        self->refusals += !self->is_sent;
    } else if (number == ZMQ_EVENT_HANDSHAKE_FAILED_AUTH) {
        self->refusals += self->is_sent ? 0 : REFUSALS_MAX; /* libzmq does not try again */
    } else if (self->connections == 0) {
        self->attempts++;
    }
    zmsg_destroy(&event);
}

/* Read the server's answer.  RETRY: no answer yet. */
static enum outcome
read_answer(struct enrolment *self, struct report *report)
{
    struct envelope *envelope;
    enum outcome outcome = RETRY;
    struct link_message incoming;

    if (link_message_receive(zsock_resolve(self->server), false, &incoming) <= 0)
        return RETRY;
    envelope = link_message_open(&incoming);
    if (envelope && envelope_message(envelope)->tag == ADMIT) {
        char *reason = view_dup(envelope_message(envelope)->admit.reason);

        outcome = envelope_message(envelope)->admit.outcome != DONE
            ? report_set(report, REFUSED, CAUSE_CONFIG, "the server refuses: %s", log_quote(reason))
            : DONE;
        if (self->body)
            bytes_add(self->body, body_view(envelope_body(envelope)));
        free(reason);
    }
    envelope_close(&envelope);
    link_message_clear(&incoming);
    return outcome;
}

static enum outcome
await_answer(struct enrolment *self, struct report *report)
{
    const uint64_t end_ms = clock_ms() + TIMEOUT_MS;
    zmq_pollitem_t items[] = { { zsock_resolve(self->server), -1, ZMQ_POLLIN, 0 },
        { zsock_resolve(self->monitor), -1, ZMQ_POLLIN, 0 } };

    while (clock_ms() < end_ms && self->refusals < REFUSALS_MAX &&
        self->attempts < self->attempts_max) {
        enum outcome outcome;

        items[0].events = self->is_sent ? ZMQ_POLLIN : ZMQ_POLLIN | ZMQ_POLLOUT;
        zmq_poll(items, 2, 1000);
        outcome = read_answer(self, report);
        if (outcome != RETRY)
            return outcome;
        if (items[1].revents & ZMQ_POLLIN)
            count_event(self);
        else if (items[0].revents & ZMQ_POLLOUT)
            send_join(self);
    }
    if (self->attempts_max == 0)
        return report_set(report, RETRY, CAUSE_NETWORK,
            "this machine finds no address for %s. Check its DNS, or replace the name in the line "
            "with an address",
            self->invitation->addresses);
    if (self->refusals > 0)
        return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
            "%s does not accept the line: it was used, has expired, or was replaced. On the "
            "server, check 'knarr backup list --workers' for a machine that you do not know, and "
            "invite again",
            self->invitation->addresses);
    return report_set(report, RETRY, CAUSE_NETWORK,
        "no answer from %s. Was the server restarted after the change of ov.conf, and is the port "
        "open? If the address is wrong, correct the address in the line",
        self->invitation->addresses);
}

enum outcome
join_enrol(const struct invitation *invitation, const char *public_key, struct bytes *body,
    struct report *report)
{
    struct enrolment self = { .invitation = invitation, .public_key = public_key, .body = body };
    enum outcome outcome;

    self.server = zsock_new(ZMQ_DEALER);
    self.monitor = zsock_new(ZMQ_PAIR);
    assert(self.server && self.monitor);
    dial(&self);
    outcome = await_answer(&self, report);
    zmq_socket_monitor(zsock_resolve(self.server), NULL, 0);
    zsock_destroy(&self.server);
    zsock_destroy(&self.monitor);
    return outcome;
}

/* ---- the join -------------------------------------------------------------------------------- */

static void
print_region(const struct joining *self)
{
    if (self->region)
        printf("    S3             %s://%s\n",
            json_object_get(self->region, "tls_key_file") ? "https" : "http",
            json_string_value(json_object_get(self->region, "listen")));
    else if (*self->invitation->server_url)
        printf("Without --listen, this machine only stores. To answer S3 reads, add this to the "
               "configuration, and restart the worker:\n"
               "    \"s3_api\": {\"listen\": \"*:9000\", \"server_url\": \"%s\"}\n",
            self->invitation->server_url);
}

static enum outcome
enrol_and_save(const struct joining *self, struct report *report)
{
    zcert_t *pair = zcert_new();
    const char *public_key = zcert_public_txt(pair);
    enum outcome outcome = join_enrol(self->invitation, public_key, NULL, report);
    char server_key[CURVE_TEXT_BYTES], *text = memory_print("%s\n", self->text);

    zmq_z85_encode(server_key, self->invitation->server_key, CURVE_KEY_BYTES);
    if (outcome == DONE)
        outcome = invitation_save_key(self->key, public_key, zcert_secret_txt(pair), 0, self->owner,
            report);
    if (outcome == DONE)
        outcome =
            invitation_save_key(self->server_key, server_key, NULL, 0, OWNER_UNCHANGED, report);
    if (outcome == DONE)
        outcome = invitation_save(self->config, text, 0644, OWNER_UNCHANGED, report);
    if (outcome == DONE)
        printf("This machine has the backup '%s' of %s.\n"
               "    files          %s\n"
               "    configuration  %s\n"
               "    public key     %s\n",
            self->invitation->backup, self->invitation->addresses, self->place, self->config,
            public_key);
    if (outcome == DONE)
        print_region(self);
    fflush(stdout);
    zcert_destroy(&pair);
    free(text);
    return outcome;
}

static enum outcome
start_service(const char *backup, struct report *report)
{
    char *unit = memory_print("knarr-worker@%s", backup);
    enum outcome outcome = DONE;

    if (program_run((const char *[]){ "systemctl", "enable", "--now", "--quiet", unit, NULL }) == 0)
        printf("The service %s runs now, and after each boot.\n", unit);
    else
        outcome = report_set(report, REFUSED, CAUSE_CONFIG,
            "the join is complete, but this command failed: systemctl enable --now %s", unit);
    free(unit);
    return outcome;
}

static enum outcome
start(const struct joining *self, struct report *report)
{
    const bool is_service = self->owner != OWNER_UNCHANGED;

    if (is_service && access("/run/systemd/system", F_OK) == 0)
        return start_service(self->invitation->backup, report);
    printf("Start the worker, and let the same command run after each boot:\n"
           "    %sknarr-worker --config '%s'\n",
        is_service ? "runuser -u knarr -- " : "", self->config);
    return DONE;
}

const char *
join_config_directory(void)
{
    return geteuid() == 0 ? "/etc/knarr" : "~/.config/knarr";
}

enum outcome
join(const struct invitation *invitation, const char *config, const char *directory,
    json_t *settings, bool may_expose, struct report *report)
{
    const bool is_root = geteuid() == 0;
    const struct passwd *service = is_root && !config ? getpwnam("knarr") : NULL;
    struct joining self = { invitation, .settings = settings,
        .owner = service ? service->pw_uid : OWNER_UNCHANGED, .may_expose = may_expose };
    enum outcome outcome;

    if (directory && address_require_local(directory, report) != DONE)
        return REFUSED;
    if (region_from_options(&self.region, invitation, report) != DONE)
        return REFUSED;
    zsys_handler_set(NULL); /* stop czmq from catching Ctrl-C */
    umask(022);             /* the service must pass through new parent directories */
    self.config = choose_path(config, join_config_directory(), invitation->backup, ".conf");
    self.place = choose_path(directory, is_root ? "/var/lib/knarr" : "~/.local/share/knarr",
        invitation->backup, "");
    self.text = self.config && self.place ? compose(&self) : NULL;
    outcome = self.text ? prepare(&self, report)
                        : report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
                              "give --config and --dir as paths in UTF-8, without '$' and '~'");
    if (outcome == DONE) {
        warn_of_cloud_mount(self.place);
        outcome = enrol_and_save(&self, report);
    }
    if (outcome == DONE)
        outcome = start(&self, report);
    free(self.config);
    free(self.key);
    free(self.secret);
    free(self.server_key);
    free(self.place);
    free(self.text);
    json_decref(self.region);
    return outcome;
}
