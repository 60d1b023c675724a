#ifndef ACTORS_SERVER_GATEWAYS_H
#define ACTORS_SERVER_GATEWAYS_H

/*
 * gateways - starts, watches and stops a *gateway*, the child process that serves OpenViking's API
 * or S3. The server opens its listening socket, the *listener*, which therefore outlives the
 * process.
 *
 *     listener ──inherited──▶ knarr-gateway ──ends──▶ the next gateway, within a second
 *
 * An error here never stops the server, which goes on serving its other clients.  A single failure
 * is normal: an old gateway may still hold the port, or a gateway may crash once, and clients then
 * wait in the listener's queue.  After a few failures in a row the API counts as down.  The
 * listener closes, so that no client hangs, and the verdict gets the reason.  The attempts go on.
 */

#include "actors/gateways/watchdog.h"
#include "conf/conf.h"

#include <jansson.h>
#include <sys/types.h>

enum { GATEWAY_API, GATEWAY_S3, GATEWAYS };

/* What a gateway finds in the files that ov.conf names. It reads them only when it starts. */
struct gateway_files {
    int64_t expires_s;          /* as in struct tls */
    struct report secret_error; /* why an S3 key is off; or "" */
};

struct gateway_process {
    bool is_s3;
    int listener; /* or -1 */
    int counters; /* shared memory, the same for all gateways; or -1 */
    char *host;   /* address of the listener */
    uint64_t port;
    pid_t pid;      /* or 0 */
    pid_t *running; /* `pid`, and the gateways that finish their requests */
    size_t running_count;
    json_t *keys;             /* a set: the keys of ov.conf that these gateways accept */
    uint64_t began_ms;        /* start of the gateway, or of the last attempt to listen */
    uint64_t restart_ms;      /* earliest time of the next start */
    unsigned failures;        /* attempts in a row that have failed, or whose gateway ended early */
    struct report failure;    /* the last of them */
    bool has_crashed;         /* in that attempt; so only a gateway that lasts ends the failures */
    bool is_suspended;        /* by a signal */
    struct watchdog watchdog; /* of `pid` */
    struct gateway_files files; /* of `pid` */
    uint64_t etc_stamp;         /* changes with localtime, passwd or group; from before `pid` */
    int etc_watch;              /* an inotify descriptor for these files, or -1 */
};

void gateways_init(struct gateway_process[GATEWAYS]);

/*
 * Start the gateways if necessary; for the supervisor's loop.  Returns the longest time until the
 * next call in ms; -1: no limit.  The caller must block SIGIO.
 */
int gateways_supervise(struct gateway_process[GATEWAYS], const struct conf *);
/* Call after a SIGIO or a request for the verdict, and then call gateways_supervise(). */
void gateways_wake(struct gateway_process[GATEWAYS]);

/*
 * After a reload: starts new gateways, while the old gateways finish their requests.  If the reload
 * removes or changes a key, the old gateways end at once, because they still accept that key.
 */
void gateways_replace(struct gateway_process[GATEWAYS], const struct conf *);

/* Say why a configured API does not serve; "" if it serves. */
void gateways_explain(const struct gateway_process *one, const struct conf *, struct report *);
/* Name the certificate in use that expires soon; or "". */
void gateways_find_expiring(const struct gateway_process[GATEWAYS], const struct conf *,
    struct report *);

/* Call for each child process that has ended, or was suspended or continued. */
void gateways_reap(struct gateway_process[GATEWAYS], pid_t child, int status);

/* Keep the listeners open beyond the stop, and describe them for gateways_take_over(). */
json_t *gateways_hand_over(struct gateway_process[GATEWAYS]);
/* gateways_supervise() closes a listener that the configuration does not use. */
void gateways_take_over(struct gateway_process[GATEWAYS], json_t *);

/*
 * gateways_begin_stop() asks the gateways to end. gateways_stop() waits for the end, and kills the
 * gateways after `by_ms`. With `hands_over`, the clients will go on, so the gateways linger as after
 * a reload.
 */
void gateways_begin_stop(struct gateway_process[GATEWAYS], bool hands_over);
void gateways_stop(struct gateway_process[GATEWAYS], uint64_t by_ms);

#endif
