#ifndef GATEWAY_HTTP_ADMISSION_H
#define GATEWAY_HTTP_ADMISSION_H

/*
 * admission - tracks the connections of one HTTP thread (loop.h), and keeps clients that have not
 * authenticated from using them up. "The library" is libmicrohttpd.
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
 * A request that is refused before its body gets the answer at once, and the library closes the
 * connection.  But many clients read only after they have sent the body, and a close with unread
 * bytes resets the connection, so they would never see the answer (RFC 9112, section 9.6).  We
 * therefore keep the socket, and discard what arrives, even TLS records, until the client closes.
 * Such a client is unauthenticated, and yields its place to a new connection.
 *
 * While the gateway drains before it exits, each answer ends its connection.  An idle connection
 * lingers, because its next request may be on its way, and some clients repeat nothing.  HTTP has
 * no other way to warn them, so a request can still cross our close, but only after a pause as long
 * as the linger.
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

enum http_discard { /* how long to discard the body of a refused request */
    DISCARD_NOTHING,
    DISCARD_UNTIL_TIMEOUT, /* LOGIN_TIMEOUT_MS after the answer */
    DISCARD_UNTIL_SILENCE, /* LOGIN_TIMEOUT_MS after the last byte */
};

struct http_client { /* a connection */
    struct admission *admission;
    struct http_client *prev, *next;
    int fd;
    uint64_t address; /* a hash; the same for all addresses of an IPv6 network */
    uid_t user;       /* without keys: gateway/users/peer.h */
    enum http_client_state state;
    enum http_discard discard;
    struct budget *budget;  /* counts this connection, also while it is idle; or NULL */
    bool has_authenticated; /* in any request */
    bool was_answered;      /* at least once */
    bool has_request;       /* under way */
    bool has_job;           /* so the connection cannot end now */
    bool is_discarding;     /* the library has let go, and `fd` is ours */
    uint64_t since_ms;      /* the beginning of the state */
    uint64_t active_ms;     /* the accept, or the end of the last answer */
    uint64_t deadline_ms;
};

struct admission {
    struct gateway *gateway;
    struct http_client *clients; /* the oldest first */
    size_t count, discarding;    /* of the clients */
    int epoll;                   /* readable if admission_discard() has work */
    uint64_t swept_ms;
    bool had_clients; /* at the last sweep */
};

bool admission_init(struct admission *, struct gateway *); /* false: see errno */
/* Add or remove a client.  The callback for MHD_OPTION_NOTIFY_CONNECTION. */
void admission_on_connection(void *admission, struct MHD_Connection *, void **client,
    enum MHD_ConnectionNotificationCode);
/*
 * End the connections whose time is up, and make room for new ones. Return the milliseconds until
 * the next call; -1: no limit.
 */
int admission_sweep(struct admission *);
/* Discard a piece of some refused bodies, without blocking. */
void admission_discard(struct admission *);

struct http_client *http_client_of(struct MHD_Connection *);
void http_client_begin_request(struct http_client *); /* a request line has arrived */
/*
 * Count the connection in the budget (gateway/core/budget.h), and lift the login timeout. For a
 * guest, who has no key, the timeout returns after the answer.  False: the budget has no connection
 * left, so answer and close this one.
 */
bool http_client_admit(struct http_client *, struct budget *);
void http_client_end_request(struct http_client *);

#endif
