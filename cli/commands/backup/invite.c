/*
 * invite - `knarr backup invite` creates an invitation (conf/invitation.h).  Standard output has
 * only the line, for scripts.  The explanation goes to standard error.
 */
#include "cli/commands/backup/workers.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/host.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/text.h"
#include "conf/invitation.h"

#include <czmq.h>

enum { VALID_MAX_MS = 24 * 3600 * 1000 };

static char *given_host, *given_valid;

const struct poptOption invitation_options[] = {
    { "host", 0, POPT_ARG_STRING, &given_host, 0,
        "the address at which the worker reaches this server; in a cluster, you can list several "
        "with commas (default: the host name)",
        "HOST[:PORT]" },
    { "valid", 0, POPT_ARG_STRING, &given_valid, 0,
        "how long the invitation is valid, at most 24h (default: 15m)", "DURATION" },
    POPT_TABLEEND,
};

const struct poptOption backup_invite_options[] = {
    INCLUDE_OPTIONS(invitation_options),
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};

static bool
is_same_directory(const char *path, const char *other_path)
{
    struct stat found, other;

    if (streq(path, other_path))
        return true;
    return stat(path, &found) == 0 && stat(other_path, &other) == 0 &&
        found.st_dev == other.st_dev && found.st_ino == other.st_ino;
}

/*
 * Return true if the configuration allows an invitation for this backup.  False: the reason is
 * printed.
 */
static bool
is_prepared(const struct conf *conf, const char *name)
{
    const bool listens = conf->worker_curve_dir && conf->worker_endpoint &&
        strncmp(conf->worker_endpoint, "tcp://", 6) == 0;
    const char *kind = NULL;

    for (size_t i = 0; i < conf->backup_count; i++)
        if (streq(conf->backups[i].name, name))
            kind = conf->backups[i].kind;
    if (kind && !streq(kind, "remote")) {
        call_failed("the backup '%s' is \"%s\"; only a \"remote\" backup has a worker", name, kind);
        return false;
    }
    if (listens && conf->curve_dir && is_same_directory(conf->curve_dir, conf->worker_curve_dir)) {
        call_failed("worker_curve_dir must differ from curve_dir: otherwise the invitation would "
                    "also give access as a client");
        return false;
    }
    if (kind && listens)
        return true;
    if (!kind)
        call_failed("there is no backup '%s'; run: " CMD "knarr backup add %s --worker" CMD_END,
            name, name);
    else
        call_failed("workers need a port and keys; run: " CMD
                    "knarr config set knarr.worker_endpoint 'tcp://*:1935' knarr.worker_curve_dir "
                    "%s" CMD_END,
            strncmp(conf->file, "/etc/", 5) == 0 ? "/etc/knarr/workers" : "~/.openviking/workers");
    return false;
}

/* Append HOST or HOST:PORT, unless the list has that address. `port` is for a host without one. */
static void
add_address(struct bytes *list, struct view host, unsigned port)
{
    const bool has_port = memchr(host.at, ':', host.length) && !host_is_ipv6(host);
    char *address = has_port ? view_dup(host) : host_with_port(host, port);
    char *item = memory_print(",%s,", address);
    char *known = memory_print(",%s,", bytes_text(list));

    if (!strstr(known, item))
        bytes_add(list,
            list->length > 0 ? (struct view){ item, strlen(item) - 1 }
                             : (struct view){ item + 1, strlen(item) - 2 });
    free(known);
    free(item);
    free(address);
}

/*
 * Choose the addresses that the worker will dial.  The endpoint is "tcp://ADDRESS:PORT".  A wildcard
 * address is of no use to a worker. Any node of a cluster may become the leader.
 */
static void
choose_addresses(struct invitation *invitation, const struct conf *conf)
{
    const char *address = conf->worker_endpoint + strlen("tcp://");
    const unsigned port = (unsigned) atoi(strrchr(address, ':') + 1);
    const bool is_wildcard = strncmp(address, "*:", 2) == 0 ||
        strncmp(address, "0.0.0.0:", 8) == 0 || strncmp(address, "[::]:", 5) == 0;
    struct bytes list = { NULL, 0, 0 };
    char own[HOST_NAME_MAX + 1] = "";

    for (const char *at = given_host; at; at = strchr(at, ',') ? strchr(at, ',') + 1 : NULL)
        add_address(&list, (struct view){ at, strcspn(at, ",") }, port);
    if (!given_host && !is_wildcard)
        add_address(&list, view_of(address), port);
    else if (!given_host && !conf->cluster.name && gethostname(own, sizeof own - 1) == 0)
        add_address(&list, view_of(own), port);
    for (unsigned node = 0; node < conf->cluster.node_count; node++)
        add_address(&list, view_of(conf->cluster.nodes[node].host), port);
    snprintf(invitation->addresses, sizeof invitation->addresses, "%s", bytes_text(&list));
    bytes_free(&list);
}

/*
 * Return the owner for new key files.  With sudo, new files belong to the user of the server, which
 * owns the workspace.
 */
static uid_t
owner_of(const struct conf *conf)
{
    struct stat workspace;

    return geteuid() == 0 && stat(conf->workspace, &workspace) == 0 ? workspace.st_uid
                                                                    : OWNER_UNCHANGED;
}

static enum outcome
make_server_keys(const struct conf *conf, const char *file, struct report *report)
{
    zcert_t *pair = zcert_new();
    const enum outcome outcome = invitation_save_key(file, zcert_public_txt(pair),
        zcert_secret_txt(pair), 0, owner_of(conf), report);

    zcert_destroy(&pair);
    return outcome;
}

static enum outcome
load_server_key(const struct conf *conf, struct invitation *invitation, struct report *report)
{
    char *file = memory_print("%s/server", conf->worker_curve_dir);
    enum outcome outcome = access(file, F_OK) == 0 ? DONE : make_server_keys(conf, file, report);
    zcert_t *key = outcome == DONE ? zcert_load(file) : NULL;

    if (key)
        memcpy(invitation->server_key, zcert_public_key(key), CURVE_KEY_BYTES);
    else if (outcome == DONE)
        outcome = report_set(report, REFUSED, CAUSE_CONFIG, "cannot read the key %.200s", file);
    zcert_destroy(&key);
    free(file);
    return outcome;
}

static void
print_line(const struct invitation *invitation, uint64_t expires_s)
{
    char *line = invitation_print(invitation), until[TEXT_FIELD_BYTES];

    puts(line);
    fflush(stdout);
    fprintf(stderr,
        "\n"
        "On the other machine:\n"
        "    sudo knarr-worker join %s%s\n"
        "That machine must reach %s; --host sets a different address.\n"
        "Keep the line secret: the first machine that uses it gets the backup '%s'.\n"
        "It works once, until %s.\n",
        strchr(line, '[') ? "'LINE'" : "LINE", /* brackets are a pattern for a shell */
        *invitation->server_url ? " --listen '*:9000'" : "", invitation->addresses,
        invitation->backup, text_time(expires_s * 1000000000, until));
    free(line);
}

static void
print_json(const struct invitation *invitation, uint64_t expires_s)
{
    char *line = invitation_print(invitation);
    struct json json = { stdout, false };

    json_open(&json, NULL, '{');
    json_text(&json, "backup", invitation->backup);
    json_text(&json, "invitation", line);
    json_number(&json, "expires", expires_s);
    json_close(&json, '}');
    json_end(&json);
    free(line);
}

static enum exit_code
prepare(const struct call *call, const struct conf *conf, struct invitation *invitation,
    uint64_t *valid_ms)
{
    const char *name = call->arguments[0];
    struct invitation parsed;
    struct report report;
    bool is_well_formed;
    char *line;

    if (!invitation_allows_name(name))
        return call_usage(call,
            "'%s' cannot be invited: use letters, digits, '-', '_' and '.', and not 'server'",
            name);
    if (!option_seconds(call, "--valid", given_valid ? given_valid : "15m", valid_ms))
        return EXIT_USAGE;
    if (*valid_ms > VALID_MAX_MS)
        return call_usage(call, "--valid: at most 24h");
    if (!conf || !is_prepared(conf, name))
        return EXIT_FAILED;
    snprintf(invitation->backup, sizeof invitation->backup, "%s", name);
    choose_addresses(invitation, conf);
    for (size_t i = 0; conf->s3.public_url && i < conf->backup_count; i++)
        if (conf->backups[i].served && streq(conf->backups[i].name, name))
            invitation_set_server_url(invitation, conf->s3.public_url);
    line = invitation_print(invitation);
    is_well_formed = invitation_parse(&parsed, line);
    free(line);
    if (!is_well_formed)
        return call_usage(call, "'%s' is not an address; for example: --host storage.example.com",
            invitation->addresses);
    return invitation_make_directory(view_of(conf->worker_curve_dir), owner_of(conf), &report) ==
            DONE
        ? EXIT_DONE
        : call_failed("%s", report.text);
}

/* A node gets the server's key at its reload: the cluster may have a key already. */
enum exit_code
invite_prepare(const struct call *call, const struct conf *conf)
{
    struct invitation invitation = { .backup = "" };
    const enum exit_code code = prepare(call, conf, &invitation, &(uint64_t){ 0 });
    struct report report;

    if (code != EXIT_DONE || conf->cluster.name)
        return code;
    return load_server_key(conf, &invitation, &report) == DONE ? EXIT_DONE
                                                               : call_failed("%s", report.text);
}

enum exit_code
run_backup_invite(struct call *call)
{
    struct conf *conf = workers_conf();
    struct invitation invitation = { .backup = "" };
    uint64_t valid_ms = 0;
    enum exit_code code = prepare(call, conf, &invitation, &valid_ms);
    const uint64_t expires_s = (clock_wall_ns() / 1000000 + valid_ms) / 1000;
    struct report report;

    if (code == EXIT_DONE &&
        (load_server_key(conf, &invitation, &report) != DONE ||
            invitation_issue(&invitation, conf->worker_curve_dir, expires_s, owner_of(conf),
                &report) != DONE))
        code = call_failed("%s", report.text);
    if (code == EXIT_DONE)
        code = workers_share(conf, false);
    if (code == EXIT_DONE)
        (options.json ? print_json : print_line)(&invitation, expires_s);
    conf_free(&conf);
    return code;
}
