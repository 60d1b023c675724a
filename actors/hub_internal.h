#ifndef ACTORS_HUB_INTERNAL_H
#define ACTORS_HUB_INTERNAL_H

/*
 * hub_internal - what the files of the hub share.
 *
 *     hub.c           its loop
 *     hub_handle.c    who uses places
 *     hub_session.c   workers, who have them
 *     hub_keys.c      and who may have which backup
 */

#include "actors/door.h"
#include "actors/hub.h"
#include "actors/mailbox.h"
#include "conf/roster.h"
#include "transport/link.h"

#include <czmq.h>

/* A worker, over all its connections. */
struct session {
    struct session *prev, *next;
    struct link link;
    struct body peer;
    char *backup;
    char *key; /* the worker's, where there are keys; else NULL */
    uint64_t instance, heard_ms, beat_ms;
    uint64_t arrived, arrived_ms; /* what was there at the last look, and since when */
    bool has_rival;               /* a second worker was refused, and the log says so */
};

/* What was asked before a worker came. */
struct held {
    struct held *prev, *next;
    struct envelope *envelope;
};

/* A handle's MOUNT. */
struct mount {
    struct mount *prev, *next;
    struct body peer;
    char *backup;
    uint64_t channel;
    struct session *session; /* or NULL: it waits for one, or was told that it is lost */
    bool is_lost;
    bool is_beside; /* another program's */
    struct held *held;
};

/* A backup whose worker has just ended: another one may be starting. */
struct vacancy {
    struct vacancy *prev, *next;
    uint64_t until_ms;
    char backup[];
};

struct hub {
    zactor_t *thread;
    zsock_t *workers, *handles;
    struct outlet journal; /* hears who has come; nobody is there if no server runs */
    zactor_t *guard;
    struct door *door;
    char *curve_dir;
    struct roster keys; /* that are there */
    uint64_t keys_ms;   /* when they are looked at next */
    char **order;       /* names of backups, as ov.conf has them */
    size_t order_count;
    pthread_mutex_t order_mutex;
    uint64_t next_channel;
    uint64_t all_vacant_until_ms; /* workers that were there before come back by then */
    struct vacancy *vacancies;
    unsigned strays; /* told so since the last tick */
    struct session *sessions;
    struct mount *mounts;
    uint64_t look_ms; /* when other programs are looked after next */
};

/* hub_handle.c */
void handle_hear(struct hub *, struct envelope **);
void handle_answer(struct hub *, const struct session *, struct parcel *);
void handles_serve(struct hub *, struct session *); /* what was held for it is asked now */
void handles_lose(struct hub *, const struct session *, const char *reason);
void handles_tick(struct hub *); /* nobody came for some of them */
void handles_free(struct hub *);

/* hub_session.c */
struct session *session_for(const struct hub *, const char *backup); /* or NULL */
void session_hear(struct hub *, struct parcel *);
/* May its place be taken soon?  Then who has something to ask there waits. */
bool is_vacant(const struct hub *, const char *backup);
void sessions_free(struct hub *);
void sessions_tick(struct hub *);
/* What waited for bandwidth goes; after how long there is more to do, at most this. */
int sessions_pump(struct hub *, int timeout_ms);

enum { REASON_BYTES = 512 };

/* hub_keys.c */
void keys_begin(struct hub *, const char *directory);
void keys_end(struct hub *);
/* May who has this key, or NULL, have the backup?  If not, why. */
bool keys_allow(struct hub *, const char *text, const char *backup, char reason[REASON_BYTES]);
/* Why the backup has no worker. */
void keys_explain(struct hub *, const char *backup, char reason[REASON_BYTES]);

enum { VACANT_MS = 1500 };

#endif
