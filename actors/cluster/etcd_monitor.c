/*
 * etcd_monitor - the leader's actor that notices a dead member of etcd.
 *
 *     sends     ETCD_STATE   to the journal
 *
 * The election asks only one member, as long as that member answers. The election must also renew
 * its lease in time, and so cannot wait for the other members.
 */
#include "actors/cluster/cluster.h"

#include "actors/cluster/etcd.h"
#include "actors/runtime/actor.h"
#include "base/clock.h"
#include "conf/conf.h"

enum {
    TURN_MS = 3000,       /* each turn asks the next member */
    DOUBT_TURN_MS = 1000, /* while a member fails */
    FAILURES_MAX = 3,     /* in a row; an election among the members causes fewer */
};

struct etcd_monitor {
    struct host *host;
    struct conf *conf;
    struct etcd *etcd;
    size_t member;
    unsigned failures[ETCD_WATCHED_MAX];
    uint64_t silent; /* as in ETCD_STATE */
};

static bool
has_doubt(const struct etcd_monitor *self)
{
    for (size_t member = 0; member < ETCD_WATCHED_MAX; member++)
        if (self->failures[member] > 0)
            return true;
    return false;
}

static void
monitor_woken(void *arg)
{
    struct etcd_monitor *self = arg;
    const uint64_t bit = UINT64_C(1) << self->member, was_silent = self->silent;
    struct report ignored;

    if (etcd_member_answers(self->etcd, self->member, &ignored)) {
        self->failures[self->member] = 0;
        self->silent &= ~bit;
    } else if (++self->failures[self->member] == FAILURES_MAX) {
        self->silent |= bit;
    }
    if (self->silent != was_silent)
        host_post(self->host, "journal",
            &(struct message){ .tag = ETCD_STATE, .etcd_state = { self->silent } }, NULL);
    if (++self->member == ETCD_WATCHED_MAX || !self->conf->cluster.etcd[self->member])
        self->member = 0;
    host_wake_at(self->host, clock_ms() + (has_doubt(self) ? DOUBT_TURN_MS : TURN_MS));
}

static enum outcome
monitor_open(void *arg, struct host *host, const void *conf, struct report *report)
{
    struct etcd_monitor *self = arg;

    (void) report;
    self->host = host;
    self->conf = conf_hold(conf);
    self->etcd = etcd_new(&self->conf->cluster);
    host_wake_at(host, clock_ms() + TURN_MS);
    return DONE;
}

static void
monitor_close(void *arg)
{
    struct etcd_monitor *self = arg;

    etcd_free(&self->etcd);
    conf_free(&self->conf);
}

const struct actor_kind etcd_monitor_actor = {
    .name = "etcd_monitor",
    .size = sizeof(struct etcd_monitor),
    .open = monitor_open,
    .close = monitor_close,
    .woken = monitor_woken,
};
