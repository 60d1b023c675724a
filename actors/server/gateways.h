#ifndef ACTORS_SERVER_GATEWAYS_H
#define ACTORS_SERVER_GATEWAYS_H

/*
 * gateways - starts, watches and stops a gateway: for OpenViking's API, or for S3.
 *
 *     listener ──inherited──▶ knarr-gateway ──ends──▶ the next gateway, within a second
 *
 * An error here never stops the server.  Without HTTP, the server serves all other clients, and the
 * log has the reason.
 */

#include "conf/conf.h"

#include <jansson.h>
#include <sys/types.h>

enum { HTTP_API, HTTP_S3, GATEWAYS };

struct http {
    bool is_s3;
    int listener; /* or -1 */
    char *host;   /* address of the listener */
    uint64_t port;
    pid_t gateway; /* or 0 */
    pid_t *living; /* `gateway`, and the gateways that finish their requests */
    size_t living_count;
    json_t *keys;         /* a set: the keys of ov.conf that these gateways accept */
    uint64_t began_ms;    /* start of the gateway, or of the last attempt to listen */
    uint64_t again_ms;    /* earliest time of the next start */
    uint64_t delay_ms;    /* delay of the next start */
    bool is_told;         /* the log has the reason for missing HTTP */
    uint64_t users_stamp; /* of /etc/passwd and /etc/group, before the start of `gateway` */
};

/* Every function takes both gateways. */
void http_init(struct http[GATEWAYS]);

/*
 * Starts the gateways if necessary; for the supervisor's loop.  Returns the longest time until the
 * next call in ms; -1: no limit.
 */
int http_keep(struct http[GATEWAYS], const struct conf *);

/*
 * After a reload: starts new gateways, while the old gateways finish their requests.  If the reload
 * removes or changes a key, the old gateways end at once, because they still accept that key.
 */
void http_replace(struct http[GATEWAYS], const struct conf *);

/* Call for each child process that has ended. */
void http_reap(struct http[GATEWAYS], pid_t ended, int status);

/*
 * http_leave() asks the gateways to end.  http_stop() waits for the end, and kills the gateways after
 * `by_ms`.
 */
void http_leave(struct http[GATEWAYS]);
void http_stop(struct http[GATEWAYS], uint64_t by_ms);

#endif
