#ifndef GATEWAY_MONITOR_MONITOR_H
#define GATEWAY_MONITOR_MONITOR_H

/*
 * monitor - polls the server for the state of the backups, and remembers the last hour. The
 * handlers that report that state read it from here.
 *
 *     knarrd ◀──STATUS── monitor ──▶ /metrics, /ready, /api/v1/observer and the page
 *
 * One thread asks the server, at most every two seconds, and requests read the last answer.  So a
 * hundred open pages cost the server as much as one page.
 *
 * While no backup lacks a change, the thread rests until a file changes or a request comes.  Such a
 * request waits for the next answer, but at most a second, because the server may hang.
 */

#include "base/health/health.h"
#include "base/names/path.h"
#include "client/knarr.h"
#include "conf/conf.h"
#include "gateway/monitor/samples.h"
#include "gateway/monitor/space.h"

struct folders;
struct monitor;

struct monitored_backup { /* one backup */
    struct knarr_backup_status status;
    const struct space *space;
    struct samples samples;
};

struct counters {
    struct knarr_counter *at;
    size_t count;
};

struct monitor_view {
    bool is_up;           /* the server has answered the last request */
    const char *server;   /* the server's program and version, or "" */
    struct health health; /* the problems and notes, also if the server is not up */
    /* The account that has all files. "": there are several, or no item of `health` makes us ask. */
    char only_account[NAME_BYTES_MAX + 1];
    struct knarr_primary_status primary_status;
    struct counters counters;      /* empty if the server has sent none */
    const struct folders *folders; /* empty if the server is not up */
    const struct space *primary;
    struct monitored_backup *const *backups; /* from the last answer, if the server is not up */
    size_t count;
};

/* Start the monitor.  The thread ends with the process. */
struct monitor *monitor_start(const struct conf *, const struct knarr_identity *, struct jobs *);

/* End a rest, and ask the server. */
void monitor_wake(struct monitor *);

/*
 * Call before a request reads the answer.  After a rest, wait for the next answer.  False: that
 * wait is necessary, but not allowed.
 */
bool monitor_await(struct monitor *, bool may_wait);

/* Lock the last answer until monitor_unlock(): do not block before that call. */
const struct monitor_view *monitor_lock(struct monitor *);
void monitor_unlock(struct monitor *);

/*
 * Return true if a backup lags more than ready_max_lag_s allows.  Then `reason` names the backup.
 * May wait like monitor_await().
 */
bool monitor_is_late(struct monitor *, char reason[REPORT_TEXT_BYTES]);
/* The same if the server reports the problem `api_down` (docs/reference/problems.md). */
bool monitor_has_dead_api(struct monitor *, char reason[REPORT_TEXT_BYTES]);

#endif
