#ifndef CLIENT_SESSION_INTERNAL_H
#define CLIENT_SESSION_INTERNAL_H

/*
 * session_internal - what the two halves of session.h share: connect.c, which opens a connection,
 * and session.c, which sends and receives on it.
 */

#include "client/session.h"

enum { SESSION_FRAMES = 32 }; /* limit of the receive queue, and of messages in a single pass */

uint64_t session_min(uint64_t a_ms, uint64_t b_ms);

/* Update is_connected, has_handshake, is_lost and is_key_refused from ZeroMQ's socket monitor. */
void session_read_events(struct knarr *);

/* After a lost connection, check whether the server had announced a clean stop. */
void session_find_leaving(struct knarr *);

/* Sleep until the socket is ready for `events`, the connection is lost, or `at_ms` has come. */
enum outcome session_sleep(struct knarr *, short events, uint64_t at_ms, struct report *);

/* Close the session. `how` completes the report: "does not answer". */
enum outcome session_lost(struct knarr *, const char *how, struct report *);

#endif
