#ifndef GATEWAY_HTTP_LOBBY_H
#define GATEWAY_HTTP_LOBBY_H

/*
 * lobby - the connections of a loop, and their budget before authentication.
 *
 *     accept ──▶ stranger ──authenticated──▶ guest ──answered──▶ resting
 *                 ▲ │  ▲                                           │
 *        answered └─┘  └──────────────── next request ─────────────┘
 *
 * A former guest also rests after a request without a key, such as the health check of a proxy.
 *
 * A stranger has STRANGER_MS for a request, however the bytes arrive.  If the gateway has no free
 * connection, the address with the most strangers loses the oldest of them.  So an address has no
 * fixed limit: a proxy may use all connections for its guests.
 *
 * Only the thread of the loop may call these functions.
 */

#include <microhttpd.h>
#include <stdbool.h>
#include <stdint.h>

enum { STRANGER_MS = 10000 };

struct gateway;

enum standing { STRANGER, GUEST, RESTING, DISMISSED };

struct visitor { /* a connection */
    struct lobby *lobby;
    struct visitor *prev, *next;
    int fd;
    uint64_t address; /* a hash; the same for all addresses of an IPv6 network */
    uid_t user;       /* without keys: gateway/users/peer.h */
    enum standing standing;
    bool has_shown_key; /* in any request */
    bool was_answered;  /* at least once */
    bool is_served;     /* by a job, so the connection cannot end now */
    uint64_t since_ms;  /* the beginning of the standing */
    uint64_t deadline_ms;
};

struct lobby { /* begins with the gateway, and zeros */
    struct gateway *gateway;
    struct visitor *visitors; /* the oldest first */
    uint64_t swept_ms;
};

/* For MHD_OPTION_NOTIFY_CONNECTION. */
void lobby_note(void *lobby, struct MHD_Connection *, void **visitor,
    enum MHD_ConnectionNotificationCode);
/* Ends connections over their budget.  Returns the time until the next call. */
int lobby_sweep(struct lobby *);

struct visitor *visitor_of(struct MHD_Connection *);
void visitor_asks(struct visitor *); /* a request line has arrived */
/* Without a key, the connection is a guest only until the answer is sent. */
void visitor_is_known(struct visitor *, bool has_key);
void visitor_is_answered(struct visitor *);

#endif
