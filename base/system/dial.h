#ifndef BASE_SYSTEM_DIAL_H
#define BASE_SYSTEM_DIAL_H

/*
 * dial - finds the address at which a server's name answers.
 *
 * libzmq uses only the first address of a name, and looks the name up in its only I/O thread, where
 * a slow resolver delays all other connections. So we give it numbers.
 *
 * If a name has several addresses, we race them as RFC 8305 (Happy Eyeballs) does: each gets a
 * short head start, and the first to accept a TCP connection wins. So an address that drops packets
 * costs only that head start, and a distant one still has all the time that the caller allows.
 * libzmq cannot take over a connection, so we close ours. A single address wins without a test.
 *
 * IPv4 goes first. A server at "localhost" listens only there, and any other user of the machine
 * could take its port at ::1.
 */

#include <stddef.h>
#include <stdint.h>

struct dial;

/*
 * Look up the host of "tcp://HOST:PORT". NULL: it is unknown. Any other form of endpoint counts as
 * a single address, and stays as it is.
 *
 * Each of the caller's earlier `failures` gives the head start to the next address, because one
 * that accepts connections may still be the wrong one.
 */
struct dial *dial_new(const char *endpoint, unsigned failures);
void dial_free(struct dial **);

/* The addresses, as endpoints for zmq_connect(). They are valid until dial_free(). */
size_t dial_count(const struct dial *);
const char *dial_endpoint(const struct dial *, size_t index);

/* Return the endpoint of the winner. NULL: there is none yet, and another call goes on. */
const char *dial_wait(struct dial *, uint64_t timeout_ms);

#endif
