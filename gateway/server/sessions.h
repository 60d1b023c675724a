#ifndef GATEWAY_SERVER_SESSIONS_H
#define GATEWAY_SERVER_SESSIONS_H

/*
 * sessions - the gateway's pool of connections to the server. Each one, called a session, belongs
 * to one account, user and visitor, and is kept for that user's next request.
 *
 * Only one request at a time uses a session.  So requests do not share the limits of a session, and
 * a slow request delays no other request.
 */

#include "client/knarr.h"

struct identity;
struct sessions;

/*
 * Create an empty pool.  `identity`: the keys for the endpoint, if any.  Account and user come with
 * each session.
 */
struct sessions *sessions_new(const char *endpoint, const struct knarr_identity *identity);

/* Take an idle session, or open a new session.  NULL: the result has the reason. */
struct knarr *session_take_for(struct sessions *, const struct identity *, struct knarr_result *);
/* The same for a visitor who reaches no private folder. */
struct knarr *session_take(struct sessions *, const char *account, const char *user,
    struct knarr_result *);
/* Take an idle session.  Never blocks.  NULL: no such session is idle. */
struct knarr *session_take_idle(struct sessions *, const struct identity *);
void session_return(struct sessions *, struct knarr **, const char *account, const char *user);

#endif
