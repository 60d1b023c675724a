/*
 * first_node - `knarr cluster init`.
 *
 *     the new text ──▶ checks ──▶ key files ──▶ etcd ──▶ ov.conf ──▶ restart ──▶ lines
 *                                                   the old text ◀──no start──┘
 *
 * Nothing changes before all checks have passed. The server is a node only from the change of
 * ov.conf on, so the same command goes on after an earlier interruption.
 */
#include "cli/commands/cluster/nodes.h"

#include "actors/cluster/cluster.h"
#include "actors/cluster/etcd.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/hex.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/names/shell.h"
#include "base/system/listener.h"
#include "base/system/mount.h"
#include "cli/output/text.h"
#include "cli/setup/draft.h"
#include "cli/setup/install.h"
#include "cli/setup/placeholders.h"
#include "client/backups/operate.h"
#include "conf/invitation.h"
#include "conf/service.h"
#include "conf/text/edit.h"

#include <czmq.h>
#include <openssl/rand.h>
#include <poll.h>

enum { PEM_BYTES_MAX = 512 << 10, POLL_MS = 100 };
enum { EXEC_MS = 15000, START_MS = 60000 }; /* until a restart has the workspace again, and leads */

enum { CA, CERT, KEY, TLS_FILES };

static const char *const tls_names[TLS_FILES] = { "etcd-ca.crt", "etcd.crt", "etcd.key" };

struct first_node {
    const struct first_node_options *options;
    char *file, *text;
    struct conf *old; /* NULL: the machine has no ov.conf */
    struct conf *conf;
    unsigned own;
    uid_t owner;
    struct cluster cluster;
    char *tls_paths[TLS_FILES], *tls_texts[TLS_FILES]; /* the server's copies; or NULL */
    struct report *report;
};

#define REFUSE(...) report_set(self->report, REFUSED, CAUSE_CONFIG, __VA_ARGS__)

/* ---- the new text -------------------------------------------------------------------------- */

static enum outcome
draft_new_text(struct first_node *self)
{
    const struct first_node_options *options = self->options;
    const char *usual = install_is_service(self->file) ? SERVICE_WORKSPACE : USER_WORKSPACE;
    struct draft draft = { memory_print("%s", options->directory ? options->directory : usual),
        .port = options->port >= 0 ? options->port : (int) listener_free_port(HTTP_PORT),
        .key_file = draft_key_file(self->file) };
    enum outcome outcome = draft_check(&draft, self->report);

    if (outcome == DONE)
        outcome = draft_text(&draft, &self->text, self->report);
    draft_fini(&draft);
    return outcome;
}

/* Every node needs the files themselves, and only this one could ask the watcher. */
static enum outcome
check_copies(struct first_node *self)
{
    const struct conf *conf = self->old;
    struct placeholders found;

    for (size_t i = 0; i < conf->folder_count; i++)
        if (!conf->folders[i].has_copy)
            return REFUSE("a cluster needs a second copy of each watched folder. " ADVICE
                          "First run: " CMD "knarr folder add %s --copy" CMD_END,
                shell_word(conf->folders[i].path).text);
    found = placeholders_measure(conf);
    if (found.bytes > 0)
        return REFUSE(
            "a cluster needs the files themselves, but the primary has only a placeholder "
            "of %s. " ADVICE "If its folder is no longer watched, add it again with --copy. "
            "Then let the watcher send the files: " CMD "knarr wait" CMD_END,
            path_excerpt(found.first).text);
    return DONE;
}

static enum outcome
take_old_text(struct first_node *self)
{
    struct conf_problems problems;
    const enum outcome outcome = conf_load(&self->old, self->file, &problems);

    if (outcome != DONE)
        conf_problems_print(&problems);
    conf_problems_free(&problems);
    if (outcome != DONE)
        return REFUSE("correct %.200s first", self->file);
    if (self->old->cluster.name)
        return REFUSE("this machine is a node of the cluster '%s' already. For another machine, "
                      "run on the leader: " CMD "knarr cluster invite NODE" CMD_END,
            self->old->cluster.name);
    if (self->options->directory || self->options->port >= 0)
        return REFUSE("%.200s keeps its directory and its port. Leave out --dir and --port",
            self->file);
    if (self->old->is_relative)
        return REFUSE("make storage.workspace in %.200s absolute first", self->file);
    if (places_has_other_owner(self->old->workspace))
        return REFUSE("%.200s belongs to the server's user. Run the command with sudo",
            self->old->workspace);
    free(self->file);
    self->file = places_absolute(self->old->file);
    self->text = memory_print("%s", self->old->text);
    return check_copies(self);
}

/* Return the path of a new file of the server, on the heap. */
static char *
path_of(const struct first_node *self, const char *name)
{
    return install_is_service(self->file)
        ? memory_print(SERVICE_FILES "/%s", name)
        : memory_print("%.*s/%s", VIEW(path_parent(view_of(self->file))), name);
}

/* Read a file for TLS. The server gets a copy, because its user may be unable to read the file. */
static enum outcome
take_tls_file(struct first_node *self, unsigned which, const char *given)
{
    char *present;
    bool differs;

    if (!given)
        return DONE;
    self->tls_texts[which] = disk_read_file(given, PEM_BYTES_MAX, NULL);
    if (!self->tls_texts[which])
        return report_errno_at(self->report, errno, given, "cannot read %.200s", given);
    if (!strstr(self->tls_texts[which], "-----BEGIN "))
        return REFUSE("%.200s is not in PEM format", given);
    self->tls_paths[which] = path_of(self, tls_names[which]);
    present = disk_read_file(self->tls_paths[which], PEM_BYTES_MAX, NULL);
    differs = present && strcmp(present, self->tls_texts[which]) != 0;
    free(present);
    return differs
        ? REFUSE("%.200s already exists with other content. Move it away", self->tls_paths[which])
        : DONE;
}

static json_t *
pack_section(const struct first_node *self)
{
    char *urls = memory_print("%s", self->options->etcd), *rest = urls;
    char *key_file = path_of(self, "cluster.key");
    json_t *etcd = json_array(), *nodes = json_array(), *section;

    while (rest)
        json_array_append_new(etcd, json_string(strsep(&rest, ",")));
    for (const char **node = self->options->nodes; *node; node++)
        json_array_append_new(nodes, json_string(*node));
    section = json_pack("{ss* so so ss ss* ss* ss*}", "name", self->options->name, "nodes", nodes,
        "etcd", etcd, "key_file", key_file, "etcd_ca_file", self->tls_paths[CA], "etcd_cert_file",
        self->tls_paths[CERT], "etcd_key_file", self->tls_paths[KEY]);
    free(key_file);
    free(urls);
    return section;
}

/*
 * Add the section, and parse the text. The problems have no lines, because no file has that text.
 */
static enum outcome
add_section(struct first_node *self)
{
    char *section = edit_literal(pack_section(self), 0);
    struct conf_problems problems = { 0 };
    enum outcome outcome = section ? edit_text(&self->text, CLUSTER_SETTING, section, self->report)
                                   : REFUSE("a path is not UTF-8");

    if (outcome == DONE &&
        conf_parse(&self->conf, self->text, strlen(self->text), self->file, &problems) != DONE)
        outcome = REFUSE("a cluster cannot have these settings; nothing was changed");
    for (size_t i = 0; i < problems.count && outcome != DONE; i++)
        text_advice(stderr, "%s: %s", problems.at[i].path, problems.at[i].text);
    conf_problems_free(&problems);
    free(section);
    return outcome;
}

static enum outcome
prepare_text(struct first_node *self)
{
    const struct first_node_options *options = self->options;

    if (install_choose_file(options->config, &self->file, self->report) != DONE)
        return REFUSED;
    if (install_is_service(self->file) && geteuid() != 0)
        return REFUSE("this machine has the service knarr, so run the command with sudo. For a "
                      "server of your own, add --config " USER_CONF);
    if ((access(self->file, F_OK) == 0 ? take_old_text(self) : draft_new_text(self)) != DONE ||
        take_tls_file(self, CA, options->etcd_ca) != DONE ||
        take_tls_file(self, CERT, options->etcd_cert) != DONE ||
        take_tls_file(self, KEY, options->etcd_key) != DONE)
        return REFUSED;
    return add_section(self);
}

/* ---- checks -------------------------------------------------------------------------------- */

/* Return the new settings with the operator's files for TLS: the copies do not exist yet. */
static struct conf_cluster
given_cluster(const struct first_node *self)
{
    struct conf_cluster cluster = self->conf->cluster;

    cluster.etcd_ca_file = self->options->etcd_ca;
    cluster.etcd_cert_file = self->options->etcd_cert;
    cluster.etcd_key_file = self->options->etcd_key;
    return cluster;
}

static enum outcome
check_etcd(struct first_node *self)
{
    const struct conf_cluster given = given_cluster(self);
    bool is_taken;

    if (nodes_check_etcd(&given, true, &self->cluster, self->report) != DONE) {
        text_advice(stderr, "%s", self->report->text);
        return REFUSE("every etcd member must answer. Check --etcd; for TLS also --etcd-ca, "
                      "--etcd-cert and --etcd-key. Nothing was changed");
    }
    is_taken = self->cluster.record.id != 0;
    for (unsigned node = 0; node < self->cluster.count; node++)
        is_taken |= self->cluster.nodes[node].is_running;
    return is_taken
        ? REFUSE("etcd has a cluster '%s' already. For a new cluster, choose another --name. To "
                 "join that cluster, run on its leader: " CMD "knarr cluster invite NODE" CMD_END,
              given.name)
        : DONE;
}

static enum outcome
check_all(struct first_node *self)
{
    const struct conf_cluster *cluster = &self->conf->cluster;
    struct cluster_key key;

    if (conf_find_own_node(self->conf, self->options->node, &self->own, self->report) != DONE)
        return REFUSE("which of the nodes is this machine? Give its name with --node");
    if (self->old && conf_check_replaceable(self->file, self->text, self->report) != DONE)
        return REFUSED;
    if (self->old ? access(self->file, W_OK) != 0 : !draft_can_create(self->file))
        return report_errno_at(self->report, errno, self->file, "cannot change %.200s", self->file);
    if (access(cluster->key_file, F_OK) == 0 &&
        conf_read_cluster_key(cluster, &key, self->report) != DONE)
        return REFUSED;
    if (invite_check(self->conf, self->report) != DONE ||
        nodes_check_ports(&cluster->nodes[self->own], self->report) != DONE)
        return REFUSED;
    self->owner = install_owner(self->conf);
    return check_etcd(self);
}

/* ---- changes ------------------------------------------------------------------------------- */

/* Write a file for the server's user. An existing file has passed the checks, and stays. */
static enum outcome
provide_file(struct first_node *self, const char *path, const char *text)
{
    if (!path || access(path, F_OK) == 0)
        return DONE;
    if (invitation_make_directory(path_parent(view_of(path)), self->owner, self->report) != DONE ||
        invitation_save(path, text, 0600, self->owner, self->report) != DONE)
        return REFUSED;
    text_line(stderr, "Wrote %s.", path);
    return DONE;
}

static enum outcome
save_keys(struct first_node *self)
{
    uint8_t secret[KEY_BYTES];
    char text[2 * KEY_BYTES + 2];
    enum outcome outcome;

    if (RAND_bytes(secret, sizeof secret) != 1)
        return REFUSE("cannot get random numbers from the system");
    hex_write(text, secret, sizeof secret);
    strcpy(text + 2 * KEY_BYTES, "\n");
    outcome = provide_file(self, self->conf->cluster.key_file, text);
    for (unsigned which = 0; which < TLS_FILES && outcome == DONE; which++)
        outcome = provide_file(self, self->tls_paths[which], self->tls_texts[which]);
    if (outcome == DONE && !self->old)
        outcome = install_provide_root_key(self->conf->key_file, self->report);
    if (outcome == DONE && !self->old && !mount_is_read_only(self->conf->key_file) &&
        lchown(self->conf->key_file, self->owner, (gid_t) -1) != 0)
        outcome = report_errno(self->report, errno, "cannot change the owner of %.200s",
            self->conf->key_file);
    return outcome;
}

/*
 * Name this node as the first leader. Only a leader answers a join, so an empty node cannot wait.
 */
static enum outcome
claim_lead(struct first_node *self)
{
    struct etcd *etcd = etcd_new(&self->conf->cluster);
    enum outcome outcome;

    self->cluster.record.successor = self->own;
    outcome = cluster_write(etcd, &self->conf->cluster, &self->cluster, 0, self->report);
    etcd_free(&etcd);
    return outcome;
}

static enum outcome
save_all(struct first_node *self)
{
    enum outcome outcome;

    if (save_keys(self) != DONE || claim_lead(self) != DONE ||
        nodes_save_name(self->conf, self->own, self->owner, self->report) != DONE)
        return REFUSED;
    outcome = self->old
        ? conf_replace(self->file, self->text, self->report)
        : invitation_save(self->file, self->text, install_is_service(self->file) ? 0640 : 0600,
              self->owner, self->report);
    if (outcome == DONE)
        text_advice(stderr, "%s %s.", self->old ? "Added the cluster to" : "Wrote", self->file);
    return outcome;
}

/* ---- the start ----------------------------------------------------------------------------- */

static bool
on_reload_item(void *context, const struct knarr_reload_item *item)
{
    struct first_node *self = context;

    if (strcmp(item->what, "problem") == 0)
        REFUSE("%s", item->text);
    return true;
}

/* Ask the running server to restart itself. A `tcp://` endpoint needs the server's own key. */
static enum outcome
request_restart(struct first_node *self)
{
    char *file = self->conf->curve_dir ? memory_print("%s/server", self->conf->curve_dir) : NULL;
    zcert_t *key = file ? zcert_load(file) : NULL;
    struct knarr_identity identity = { .client = "knarrd " KNARR_VERSION };
    struct knarr_result result;
    struct knarr *knarr;

    if (key) {
        identity.server_key = identity.public_key = zcert_public_txt(key);
        identity.secret_key = zcert_secret_txt(key);
    }
    self->report->cause = CAUSE_NONE;
    knarr = knarr_open(self->conf->endpoint, &identity, &result);
    if (knarr) {
        knarr_result_clear(&result);
        operate_reload(knarr, RELOAD_RESTARTS, on_reload_item, self, &result);
    }
    if (result.outcome != KNARR_DONE)
        REFUSE("%s. Or stop the server" HOW_TO_STOP ", and repeat the command", result.reason);
    knarr_result_clear(&result);
    knarr_close(&knarr);
    zcert_destroy(&key);
    free(file);
    return self->report->cause == CAUSE_NONE ? DONE : REFUSED;
}

/* Wait until this node leads. RETRY: the server runs, but does not lead yet. */
static enum outcome
await_lead(struct first_node *self)
{
    struct etcd *etcd = etcd_new(&self->conf->cluster);
    const uint64_t begin_ms = clock_ms();
    bool leads = false, has_ended = false;

    while (!leads && !has_ended && !cluster_is_set_back(&self->cluster) &&
        clock_ms() < begin_ms + START_MS) {
        poll(NULL, 0, POLL_MS);
        if (cluster_read(etcd, &self->conf->cluster, &self->cluster, self->report) == DONE) {
            leads = self->cluster.leader == self->own;
            cluster_explain(&self->cluster, &self->conf->cluster, self->own, self->report);
        }
        has_ended = !leads && clock_ms() > begin_ms + EXEC_MS &&
            !install_server_runs(self->conf->workspace);
    }
    etcd_free(&etcd);
    if (has_ended)
        return REFUSE("the server does not start as a node; see the server's log" HOW_TO_SEE_LOG);
    if (cluster_is_set_back(&self->cluster))
        report_set(self->report, RETRY, CAUSE_NOT_LEADER,
            "this server was a node of another cluster, and serves nothing now. To go on with its "
            "files: " CMD "knarr cluster switch %s --accept-loss" CMD_END,
            self->conf->cluster.nodes[self->own].name);
    return leads ? DONE : RETRY;
}

static void
undo(struct first_node *self)
{
    struct report report;

    if (conf_replace(self->file, self->old->text, &report) != DONE) {
        text_advice(stderr, "%s", report.text);
        return;
    }
    text_line(stderr, "%s was not changed.", self->file);
    if (!install_control_service(self->file, "restart") &&
        !install_server_runs(self->conf->workspace))
        nodes_advise_start(self->conf);
}

static enum outcome
restart(struct first_node *self)
{
    enum outcome outcome = DONE;

    if (!service_is_packaged(self->file))
        outcome = request_restart(self);
    else if (!install_control_service(self->file, "restart"))
        outcome =
            REFUSE("the service does not start as a node; see " CMD "journalctl -u knarr" CMD_END);
    if (outcome == DONE)
        outcome = await_lead(self);
    if (outcome == REFUSED && self->old)
        undo(self);
    if (outcome == RETRY)
        text_advice(stderr,
            "The server runs, but does not lead yet. When it leads, run for each other node: " CMD
            "knarr cluster invite NODE" CMD_END);
    if (outcome == DONE)
        text_line(stderr, "This machine is the node '%s', and leads.",
            self->conf->cluster.nodes[self->own].name);
    return outcome;
}

enum outcome
first_node_init(const struct first_node_options *options, struct report *report)
{
    struct first_node self = { options, .report = report };
    enum outcome outcome = prepare_text(&self);

    if (outcome == DONE)
        outcome = check_all(&self);
    if (outcome == DONE)
        outcome = save_all(&self);
    if (outcome == DONE &&
        (service_is_packaged(self.file) || install_server_runs(self.conf->workspace)))
        outcome = restart(&self);
    else if (outcome == DONE)
        nodes_advise_start(self.conf);
    if (outcome == DONE) {
        nodes_advise_group(self.conf);
        outcome = invite_print(self.conf, self.own, NODES_MAX, report);
    }
    for (unsigned which = 0; which < TLS_FILES; which++) {
        free(self.tls_paths[which]);
        free(self.tls_texts[which]);
    }
    conf_free(&self.old);
    conf_free(&self.conf);
    free(self.file);
    free(self.text);
    return outcome;
}
