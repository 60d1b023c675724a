#ifndef CLIENT_SESSION_INTERNAL_H
#define CLIENT_SESSION_INTERNAL_H

/*
 * session_internal - shared functions of connect.c and session.c.
 */

#include "client/session.h"

enum { SESSION_FRAMES = 32 }; /* limit of the receive queue, and of messages in a single pass */

uint64_t session_min(uint64_t a_ms, uint64_t b_ms);

/* Read the events of the monitor into is_connected, has_handshake, is_lost and is_key_refused. */
void session_read_events(struct knarr *);

/* After a lost connection: look for a LEAVING among the last messages. */
void session_find_leaving(struct knarr *);

/* Sleep until the socket is ready for `events`, the connection is lost, or `at_ms` has come. */
enum outcome session_sleep(struct knarr *, short events, uint64_t at_ms, struct report *);

/* Close the session. `how` completes the report: "does not answer". */
enum outcome session_lost(struct knarr *, const char *how, struct report *);

#endif
