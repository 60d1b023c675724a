/*
 * restart - the server stops, and executes knarrd again: to become a node of a cluster, for another
 * role there, for other settings of the encryption, or after a promotion.
 *
 * The pid stays, so a service manager or a shell notices nothing, and clients wait for the next
 * process. But nothing starts a server again that fails here. So a client may make only these
 * changes in this way, and the old process first makes the checks of the next start.
 */
#include "actors/server/server.h"

#include "actors/encryption/root_keys.h"
#include "actors/server/keyring.h"
#include "actors/server/places/primary.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/program.h"
#include "conf/changes.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

static bool
concerns_encryption(const char *setting)
{
    return view_begins(view_of(setting), "encryption.") ||
        strstr(setting, "].encryption.enabled") || strstr(setting, ".legacy_plaintext");
}

static enum outcome
refuse_change(const struct conf_change *change, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "ov.conf has another change, which the server does not use yet: %.200s. First %s",
        change->path,
        change->needs_restart ? "restart the server" HOW_TO_RESTART
                              : "run " CMD "knarr config reload" CMD_END);
}

static enum outcome
check_changes(const struct conf *old, const struct conf *next, struct report *report)
{
    enum outcome outcome = DONE;
    struct conf_changes changes;

    conf_compare(old, next, &changes);
    for (size_t i = 0; i < changes.count && outcome == DONE; i++)
        if (next->cluster.name ? !strstr(changes.at[i].path, ".knarr.cluster.")
                               : !concerns_encryption(changes.at[i].path))
            outcome = refuse_change(&changes.at[i], report);
    conf_changes_free(&changes);
    return outcome;
}

/* Check the keys. A key file is made by the command, because /etc may be read-only for the server. */
static enum outcome
check_keys(const struct conf *old, struct conf *next, struct report *report)
{
    if (!next->encrypts)
        return report_set(report, REFUSED, CAUSE_CONFIG, "%.200s does not turn encryption on",
            next->file);
    if (next->key_provider == KEY_VAULT && keyring_open(next, report) != DONE)
        return REFUSED;
    if (!next->keys)
        return report_set(report, REFUSED, CAUSE_CONFIG, "the server finds no root key in %.200s",
            next->key_file);
    if (!root_keys_include(next->keys, old->key_id))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "the root key that the server uses has been replaced: bring that key back");
    return DONE;
}

static enum outcome
check_node(const struct conf *next, struct report *report)
{
    struct cluster_key key;
    unsigned own;

    return conf_find_own_node(next, NULL, &own, report) == DONE
        ? conf_read_cluster_key(&next->cluster, &key, report)
        : REFUSED;
}

static enum outcome
check_program(struct report *report)
{
    char *program = program_beside("knarrd");
    const enum outcome outcome = access(program, X_OK) == 0
        ? DONE
        : report_errno(report, errno, "the server cannot execute %.200s", program);

    free(program);
    return outcome;
}

enum outcome
restart_check(const struct server *s, struct conf *next, struct report *report)
{
    if (s->options.is_private)
        return report_set(report, REFUSED, CAUSE_BUSY, "another knarr key encrypt is running");
    if (s->conf->cluster.name)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "a node of a cluster cannot restart itself");
    if (!place_is_persistent(&s->conf->primary))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "the primary is in memory, and a restart would lose its files");
    if (check_changes(s->conf, next, report) != DONE || check_program(report) != DONE)
        return REFUSED;
    if (next->cluster.name)
        return check_node(next, report);
    return check_keys(s->conf, next, report) == DONE ? primary_check_encryption(next, report)
                                                     : REFUSED;
}

enum outcome
restart_check_unchanged(const struct server *s, struct report *report)
{
    struct reload_report ignored = { 0 };
    struct conf *next = reload_report_read(&ignored, s->conf, s->options.named);
    struct conf_changes changes = { 0 };
    enum outcome outcome;

    if (next)
        conf_compare(s->conf, next, &changes);
    if (s->options.is_private || s->conf->next)
        outcome = report_set(report, REFUSED, CAUSE_BUSY, "another command is changing the server");
    else if (!next)
        outcome = report_set(report, REFUSED, CAUSE_CONFIG,
            "the server cannot use its ov.conf. " ADVICE "See " CMD "knarr config reload" CMD_END);
    else
        outcome = changes.count > 0 ? refuse_change(changes.at, report) : check_program(report);
    conf_changes_free(&changes);
    conf_free(&next);
    reload_report_fini(&ignored);
    return outcome;
}

/*
 * Return a copy of an environment in which `variable` is set, unless that is NULL. setenv() could
 * free the array while a thread of libzmq, or a late actor, is reading it.
 */
static char **
environment_with(char **old, char *variable)
{
    size_t count = 0, kept = 0;
    char **copy;

    if (!variable)
        return old;
    while (old[count])
        count++;
    copy = memory_new((count + 2) * sizeof *copy);
    copy[kept++] = variable;
    for (size_t i = 0; i < count; i++)
        if (strncmp(old[i], variable, strcspn(variable, "=") + 1) != 0)
            copy[kept++] = old[i];
    return copy;
}

/* After an upgrade of the package, the new program starts. */
void
restart_execute(const struct server *s)
{
    char *program = program_beside("knarrd");
    const char *words[] = { program, "--config", s->conf->file, *s->node.name ? "--node" : NULL,
        s->node.name, NULL };
    char **environment = environment_with(environ, node_pass_role(s));

    if (s->options.helper > 0)
        kill(s->options.helper, SIGKILL);
    signal(SIGPIPE, SIG_IGN); /* the reader of the first "ready" may have gone */
    fflush(NULL);
    execve(program, (char **) (uintptr_t) words, environment_with(environment, handoff_pass(s)));
    LOG(ERROR, "no_restart", "program=%s reason=%s", log_quote(program),
        log_quote(strerror(errno)));
    _exit(EXIT_FAILURE);
}
