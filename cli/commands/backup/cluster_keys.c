/*
 * share - the keys of workers in a cluster: only the leader takes a change, and passes the change
 * on.
 */
#include "cli/commands/backup/workers.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "cli/line/options.h"
#include "conf/authorized_keys.h"
#include "transport/message.h"
#include "transport/peer.h"

enum { TIMEOUT_MS = 30000 };

zsock_t *
workers_reach_hub(const struct conf *conf)
{
    zsock_t *hub;

    zsys_handler_set(NULL); /* stop czmq from catching Ctrl-C */
    hub = zsock_new(ZMQ_DEALER);
    peer_require_handshake(zsock_resolve(hub));
    zsock_set_rcvtimeo(hub, TIMEOUT_MS);
    if (zsock_connect(hub, "ipc://%s/.knarr/hub.sock", conf->workspace) != 0)
        zsock_destroy(&hub);
    return hub;
}

static enum outcome
check_leads(struct report *report)
{
    struct call node = { .is_for_own_node = true };
    struct knarr_result result;
    enum outcome outcome = DONE;

    if (!call_connect(&node))
        return report_set(report, REFUSED, CAUSE_NOT_LEADER, "this node does not answer");
    if (knarr_ping(node.knarr, &result) != KNARR_DONE)
        outcome = report_set(report, REFUSED, CAUSE_NOT_LEADER, "%s", result.reason);
    knarr_result_clear(&result);
    knarr_close(&node.knarr);
    return outcome;
}

enum outcome
workers_check_own_keys(const struct conf *conf, struct report *report)
{
    char *copy;
    bool has_copy;

    if (!conf->cluster.name)
        return DONE;
    if (options.endpoint && strcmp(options.endpoint, conf->endpoint) != 0)
        return report_set(report, REFUSED, CAUSE_NOT_LEADER, "--endpoint names another server");
    if (call_workspace_is_locked(conf))
        return check_leads(report);
    copy = memory_print("%s" WORKER_KEYS_COPY, conf->workspace);
    has_copy = access(copy, F_OK) == 0;
    free(copy);
    return has_copy ? report_set(report, REFUSED, CAUSE_NOT_LEADER, "this node is not running")
                    : DONE;
}

struct conf *
workers_conf(void)
{
    struct conf *conf = call_conf(true);
    struct report report;

    if (conf && conf->worker_curve_dir && access(conf->worker_curve_dir, W_OK) != 0 &&
        errno == EACCES) {
        call_failed("this command must change %s. Run the command with sudo",
            conf->worker_curve_dir);
        conf_free(&conf);
    } else if (conf && workers_check_own_keys(conf, &report) != DONE) {
        call_failed("nothing was changed: %s. Run this command on the leader; see " CMD
                    "knarr cluster status" CMD_END,
            report.text);
        conf_free(&conf);
    }
    return conf;
}

static enum outcome
ask_leader(const struct conf *conf, struct report *report)
{
    zsock_t *hub = workers_reach_hub(conf);
    struct envelope *envelope = NULL;
    enum outcome outcome = report_set(report, RETRY, CAUSE_NETWORK, "the leader does not answer");

    if (hub &&
        message_send(zsock_resolve(hub), view_of(""), &(struct message){ .tag = SHARE_KEYS },
            NULL) &&
        message_await(zsock_resolve(hub), &envelope) > 0 &&
        envelope_message(envelope)->tag == KEYS_SHARED) {
        const struct message_keys_shared *m = &envelope_message(envelope)->keys_shared;

        outcome = m->outcome == DONE
            ? DONE
            : report_set(report, REFUSED, CAUSE_QUORUM, "%.*s", VIEW(m->reason));
    }
    envelope_close(&envelope);
    zsock_destroy(&hub);
    return outcome;
}

enum exit_code
workers_share(const struct conf *conf, bool is_revocation)
{
    struct report report;

    if (!conf->cluster.name)
        return EXIT_DONE;
    if (!call_workspace_is_locked(conf)) {
        call_notice("this node is not running. The change counts only if this node becomes the "
                    "first leader");
        return is_revocation ? EXIT_FAILED : EXIT_DONE;
    }
    if (ask_leader(conf, &report) == DONE)
        return EXIT_DONE;
    return call_failed("the change of the keys may not have reached the other nodes: %s. Later, %s",
        report.text, is_revocation ? "repeat the command" : "invite or allow the worker again");
}
