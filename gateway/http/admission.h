#ifndef GATEWAY_HTTP_ADMISSION_H
#define GATEWAY_HTTP_ADMISSION_H

/*
 * admission - the connections of a loop, and their budget before authentication.
 *
 *     accept ──▶ unauthenticated ──admit──▶ admitted ──answered──▶ idle
 *                 ▲ │  ▲                                            │
 *        answered └─┘  └──────────────── next request ──────────────┘
 *
 * A client that has authenticated once also becomes idle after a request without a key, such as the
 * health check of a proxy.
 *
 * An unauthenticated client has LOGIN_TIMEOUT_MS for a request, however the bytes arrive.  If the
 * gateway has no free connection, the address with the most such clients loses the oldest.  So an
 * address has no fixed limit: a proxy may use all connections for admitted clients.
 *
 * While the gateway drains, each answer ends its connection.  An idle connection lingers, because its
 * next request may be on its way, and some clients repeat nothing.  HTTP has no other way to warn
 * them, so a request can still cross our close, but only after a pause as long as the linger.
 *
 * Only the thread of the loop may call these functions.
 */

#include <microhttpd.h>
#include <stdbool.h>
#include <stdint.h>

enum { LOGIN_TIMEOUT_MS = 10000 };

struct budget;
struct gateway;

enum http_client_state { HTTP_UNAUTHENTICATED, HTTP_ADMITTED, HTTP_IDLE, HTTP_CLOSING };

struct http_client { /* a connection */
    struct admission *admission;
    struct http_client *prev, *next;
    int fd;
    uint64_t address; /* a hash; the same for all addresses of an IPv6 network */
    uid_t user;       /* without keys: gateway/users/peer.h */
    enum http_client_state state;
    struct budget *budget;  /* counts this connection, also while it is idle; or NULL */
    bool has_authenticated; /* in any request */
    bool was_answered;      /* at least once */
    bool has_request;       /* under way */
    bool has_job;           /* so the connection cannot end now */
    uint64_t since_ms;      /* the beginning of the state */
    uint64_t active_ms;     /* the accept, or the end of the last answer */
    uint64_t deadline_ms;
};

struct admission { /* begins with the gateway, and zeros */
    struct gateway *gateway;
    struct http_client *clients; /* the oldest first */
    uint64_t swept_ms;
    bool had_clients; /* at the last sweep */
};

/* Add or remove a client.  The callback for MHD_OPTION_NOTIFY_CONNECTION. */
void admission_on_connection(void *admission, struct MHD_Connection *, void **client,
    enum MHD_ConnectionNotificationCode);
/* End connections over their budget.  Return the time until the next call; -1: no limit. */
int admission_sweep(struct admission *);

struct http_client *http_client_of(struct MHD_Connection *);
void http_client_begin_request(struct http_client *); /* a request line has arrived */
/*
 * Count the connection in the budget, and lift the login timeout.  For a guest, the timeout returns
 * after the answer.  False: the budget has no connection left, so answer and close this one.
 */
bool http_client_admit(struct http_client *, struct budget *);
void http_client_end_request(struct http_client *);

#endif
