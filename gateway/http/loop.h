#ifndef GATEWAY_HTTP_LOOP_H
#define GATEWAY_HTTP_LOOP_H

/*
 * loop - one of the gateway's HTTP threads, each of which runs libmicrohttpd and never blocks on a
 * request. The thread waits for its clients, and for the server's answers to its quick writes
 * (gateway/http/quick.h).  All loops accept connections from the same socket.
 */

struct MHD_Connection;
struct gateway;
struct loop;

/* Start a loop.  NULL: errno has the reason.  The thread ends with the process. */
struct loop *loop_start(struct gateway *, int listener, unsigned connections_max);

/* From now on, answer the pings on this socket: see actors/gateways/watchdog.h. */
void loops_answer_pings(struct gateway *, int socket);

/* Return the loop of the calling HTTP thread. */
struct loop *loop_current(void);

/* Resume a suspended connection of the loop, from any thread. */
void loop_resume(struct loop *, struct MHD_Connection *);

/* Let the loop notice that the gateway drains, from any thread. */
void loop_wake(struct loop *);

#endif
