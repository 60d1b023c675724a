/*
 * join - `knarr cluster join` (cli/commands/cluster/nodes.h).
 *
 *     check this machine ──▶ use the line ──▶ check again, and etcd ──▶ files ──▶ ov.conf ──▶ start
 *
 * The line works once. So the first check runs with minimal settings, before the line is used.
 */
#include "cli/commands/recover/recover.h"

#include "actors/cluster/cluster.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/names/host.h"
#include "base/names/path.h"
#include "base/system/dial.h"
#include "base/system/listener.h"
#include "base/system/program.h"
#include "cli/commands/cluster/nodes.h"
#include "cli/commands/recover/recover_internal.h"
#include "cli/knarr-worker/join.h"
#include "cli/output/text.h"
#include "conf/invitation.h"
#include "conf/named_files.h"
#include "conf/service.h"

#include <czmq.h>
#include <net/if.h>
#include <sys/mman.h>
#include <sys/wait.h>

enum { CONNECT_MS = 10000 }; /* to the leader, which has just answered */

/* ---- this machine -------------------------------------------------------------------------- */

static enum outcome
refuse_node(struct recovery *self)
{
    struct conf *present = settings_load(self->file);
    const enum outcome outcome = present && present->cluster.name
        ? recovery_refuse(self,
              "this machine is a node already, and only needs a start. To join "
              "again, move %.200s away, and name an empty --dir",
              self->file)
        : DONE;

    conf_free(&present);
    return outcome;
}

/* Refuse the state of another server. The package's empty server makes way. */
static enum outcome
refuse_state(struct recovery *self)
{
    const char *workspace = self->conf->workspace;
    char *state = memory_print("%s/" INTERNAL_PREFIX, workspace);
    const bool has_state = access(state, F_OK) == 0;

    free(state);
    if (!has_state || (self->replaces_package && strcmp(workspace, SERVICE_WORKSPACE) == 0))
        return DONE;
    return recovery_refuse(self,
        "%.200s has the state of a server. Name a new or empty directory with --dir", workspace);
}

static enum outcome
check_machine(struct recovery *self)
{
    if (refuse_node(self) != DONE || settings_prepare(self) != DONE || machine_check(self) != DONE)
        return REFUSED;
    if (!self->replaces_package && !draft_can_create(self->file))
        return report_errno_at(&self->report, errno, self->file, "cannot create %.200s",
            self->file);
    return refuse_state(self);
}

/* ---- the leader's kit ---------------------------------------------------------------------- */

static enum outcome
fetch_kit(struct recovery *self, const struct invitation *invitation, struct bytes *kit)
{
    const enum outcome outcome = join_enrol(invitation, "", kit, &self->report);

    if (outcome != DONE && self->report.cause == CAUSE_PERMISSION_DENIED)
        return recovery_refuse(self,
            "%s does not accept the line: the line was used, has expired, or was replaced. The "
            "leader's log has invitation_used for each use. For a new line, run on the leader: " CMD
            "knarr cluster invite %s" CMD_END,
            invitation->addresses, invitation->backup);
    if (outcome != DONE && self->report.cause == CAUSE_NETWORK)
        return recovery_refuse(self,
            "no answer from %s. That node must run and lead, and its port must be open",
            invitation->addresses);
    return outcome;
}

/* Return true for an address of another machine. An endpoint may also name an interface. */
static bool
is_foreign(struct view host)
{
    char *name = view_dup(host);
    const bool is = !if_nametoindex(name) && !nodes_is_local(name);

    free(name);
    return is;
}

/*
 * Replace a host that only the leader has by `own`, this machine's address on the way to the
 * leader. `value` is HOST, HOST:PORT, or an endpoint.
 */
static enum outcome
adapt_host(struct recovery *self, const char *setting, const char *value, const char *own)
{
    const bool has_port = strcmp(setting, "server.host") != 0;
    const char *host = view_begins(view_of(value), "tcp://") ? value + strlen("tcp://") : value;
    const char *end = strrchr(host, has_port ? ':' : '\0');
    enum outcome outcome;
    char *next;

    if (!end || strstr(host, "://") || !is_foreign((struct view){ host, (size_t) (end - host) }))
        return DONE;
    next = memory_print(has_port && strchr(own, ':') ? "%.*s[%s]%s" : "%.*s%s%s",
        (int) (host - value), value, own, end);
    text_line(stderr, "On this machine, %s is %s.", setting, next);
    outcome = settings_set(self, setting, next);
    free(next);
    return outcome;
}

/* Connect to that address of "HOST:PORT" which answers. Returns the socket, or -1. */
static int
connect_to(const char *leader)
{
    char *endpoint = memory_print("tcp://%s", leader);
    struct dial *dial = dial_new(endpoint, 0);
    const char *found = dial ? dial_wait(dial, CONNECT_MS) : NULL;
    int fd = -1;

    if (found) {
        const char *begin = found + strlen("tcp://"), *colon = strrchr(begin, ':');
        char *host = host_bare((struct view){ begin, (size_t) (colon - begin) });

        fd = listener_dial(host, (unsigned) atoi(colon + 1));
        free(host);
    }
    dial_free(&dial);
    free(endpoint);
    return fd;
}

static void
find_own_address(const char *leader, char own[NI_MAXHOST])
{
    const int fd = connect_to(leader);
    struct sockaddr_storage bound;
    socklen_t length = sizeof bound;

    if (fd >= 0 && getsockname(fd, (struct sockaddr *) &bound, &length) == 0)
        getnameinfo((struct sockaddr *) &bound, length, own, NI_MAXHOST, NULL, 0, NI_NUMERICHOST);
    if (fd >= 0)
        close(fd);
}

static enum outcome
adapt_hosts(struct recovery *self, const struct invitation *invitation)
{
    const struct conf *conf = self->conf;
    const char *const settings[][2] = { { "server.host", conf->http.host },
        { "s3_api.listen", conf->s3.listen }, { "storage.agfs.knarr.endpoint", conf->endpoint },
        { "storage.agfs.knarr.worker_endpoint", conf->worker_endpoint } };
    char own[NI_MAXHOST] = "";

    find_own_address(invitation->addresses, own);
    for (size_t i = 0; i < sizeof settings / sizeof *settings; i++)
        if (settings[i][1] && *own && adapt_host(self, settings[i][0], settings[i][1], own) != DONE)
            return REFUSED;
    return settings_parse(self);
}

/* ---- checks with the kit's files, before any file is written --------------------------------- */

struct preview {
    const struct recovery *recovery;
    struct conf_cluster cluster; /* names the files in memory instead of missing files */
    char paths[4][32];
    int fd;
};

static bool
copy_to_memory(void *context, const char *entry, struct view content)
{
    struct preview *self = context;

    (void) entry;
    self->fd = memfd_create("kit", MFD_CLOEXEC);
    return self->fd >= 0 && disk_write_all(self->fd, content.at, content.length, 0) == 0;
}

static void
preview_file(void *context, const struct named_file *named)
{
    struct preview *self = context;
    char **paths[] = { &self->cluster.key_file, &self->cluster.etcd_ca_file,
        &self->cluster.etcd_cert_file, &self->cluster.etcd_key_file };

    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        if (*paths[i] != named->path || access(named->path, F_OK) == 0)
            continue;
        self->fd = -1;
        kit_files(&self->recovery->kit, named->name, copy_to_memory, self);
        snprintf(self->paths[i], sizeof self->paths[i], "/proc/self/fd/%d", self->fd);
        *paths[i] = self->fd >= 0 ? self->paths[i] : *paths[i];
    }
}

static enum outcome
check_cluster(struct recovery *self, const struct invitation *invitation, unsigned own)
{
    struct preview preview = { self, .cluster = self->conf->cluster };
    char wanted[CURVE_TEXT_BYTES];
    struct cluster_key key;
    struct cluster cluster;

    conf_named_files(self->conf, preview_file, &preview);
    zmq_z85_encode(wanted, invitation->server_key, CURVE_KEY_BYTES);
    if (conf_read_cluster_key(&preview.cluster, &key, &self->report) != DONE ||
        strcmp(key.public, wanted) != 0)
        return recovery_refuse(self, "%.200s has another key, and stays. Move that file away",
            self->conf->cluster.key_file);
    if (nodes_check_etcd(&preview.cluster, false, &cluster, &self->report) != DONE)
        return REFUSED;
    if (cluster.nodes[own].is_running)
        return recovery_refuse(self, "'%s' runs on another machine", invitation->backup);
    return nodes_check_ports(&preview.cluster.nodes[own], &self->report);
}

static enum outcome
prepare(struct recovery *self, const struct invitation *invitation, struct view kit, unsigned *own)
{
    if (kit_parse_for_node(&self->kit, kit, &self->keys, &self->report) != DONE ||
        check_machine(self) != DONE || adapt_hosts(self, invitation) != DONE ||
        files_choose_paths(self) != DONE ||
        conf_find_own_node(self->conf, invitation->backup, own, &self->report) != DONE)
        return REFUSED;
    return check_cluster(self, invitation, *own);
}

/* ---- changes ------------------------------------------------------------------------------- */

static enum outcome
save(struct recovery *self, unsigned own)
{
    if (machine_prepare(self) != DONE)
        return REFUSED;
    if (invitation_make_directory(path_parent(view_of(self->file)), self->owner, &self->report) !=
            DONE ||
        files_save(self) != DONE ||
        nodes_save_name(self->conf, own, self->owner, &self->report) != DONE)
        return REFUSED;
    settings_show_warnings(self);
    return settings_save(self);
}

/* Accept the empty workspace. Otherwise, a node that had files would wait for its old disk. */
static enum outcome
accept_workspace(struct recovery *self)
{
    char *program = program_beside("knarrd");
    char *const words[] = { "knarr", "backup", "accept", "primary", "--config", self->file, NULL };
    pid_t child = 0;
    int status = -1;

    if (program_spawn(&child, program, words, (struct inheritance){ -1, -1, -1, environ, -1 }) == 0)
        waitpid(child, &status, 0);
    free(program);
    return status == 0
        ? DONE
        : recovery_refuse(self,
              "the settings are written. Fix the cause, run " CMD
              "knarr backup accept primary" CMD_END ", and start the server" HOW_TO_START);
}

static enum outcome
start(struct recovery *self, const char *name)
{
    text_line(stdout, "This machine is the node '%s', with its files in %s.", name,
        self->conf->workspace);
    fflush(stdout);
    nodes_advise_group(self->conf);
    if (!service_is_packaged(self->file))
        nodes_advise_start(self->conf);
    else if (install_control_service(self->file, "restart"))
        text_advice(stdout,
            "The service runs, and fetches the files. See " CMD "knarr cluster status" CMD_END);
    else
        return recovery_refuse(self,
            "the join is complete, but the service does not start; see " CMD
            "journalctl -u knarr" CMD_END);
    return DONE;
}

static enum outcome
join_cluster(struct recovery *self, const struct invitation *invitation, int port)
{
    struct bytes kit = { NULL, 0, 0 };
    enum outcome outcome;
    unsigned own = 0;

    if (install_choose_file(self->config, &self->file, &self->report) != DONE ||
        check_machine(self) != DONE || fetch_kit(self, invitation, &kit) != DONE)
        return REFUSED;
    self->draft.port = port; /* the minimal settings have taken the default */
    outcome = prepare(self, invitation, bytes_view(&kit), &own);
    bytes_free(&kit);
    if (outcome == DONE)
        outcome = save(self, own);
    if (outcome == DONE)
        return accept_workspace(self) == DONE ? start(self, invitation->backup) : REFUSED;
    text_advice(stderr,
        "The line is used. For a new line, run on the leader: " CMD
        "knarr cluster invite %s" CMD_END,
        invitation->backup);
    return outcome;
}

enum outcome
recover_as_node(const struct invitation *invitation, const char *config, const char *directory,
    int port, struct report *report)
{
    struct recovery self = { .draft = { directory ? memory_print("%s", directory) : NULL,
                                 .port = port },
        .config = config ? memory_print("%s", config) : NULL };
    const enum outcome outcome = join_cluster(&self, invitation, port);

    *report = self.report;
    recovery_fini(&self);
    return outcome;
}
