#ifndef TESTS_CLIENT_SUPPORT_FAKE_H
#define TESTS_CLIENT_SUPPORT_FAKE_H

/*
 * fake - a server whose messages a test controls.
 *
 * The server has its own socket file and its own thread. The server answers the greeting and PINGs,
 * and passes every other message to the test's `handle`, which runs in the server's thread.
 */

#include "transport/message.h"

#include <pthread.h>
#include <stdatomic.h>

struct fake {
    /* Set before fake_start. */
    void (*handle)(struct fake *, const struct message *, struct view body);
    uint64_t chunk_bytes, credit_bytes; /* of the WELCOME; 0: 64 KiB and 256 KiB */
    bool is_mute;                       /* answers no greeting and no PING */
    bool handles_greeting;              /* also passes the greeting to `handle` */
    bool handles_pings;                 /* also passes answered PINGs to `handle` */
    void *data;

    /* The test may read these fields while no request is pending. */
    char directory[32], endpoint[64];
    atomic_uint received; /* messages given to `handle` */
    atomic_uint pings;

    atomic_bool is_over;
    void *context, *socket;
    pthread_t thread;
    char peer[256];
    size_t peer_length;
};

void fake_start(struct fake *);
/* Start again at the same endpoint, after fake_stop. */
void fake_start_again(struct fake *);
void fake_stop(struct fake *);
void fake_end(struct fake *); /* stop, and remove the socket file */

/* For `handle`: send to the client of the last message. */
void fake_send(struct fake *, const struct message *, struct view body);
void fake_send_frames(struct fake *, struct view header, struct view body);
void fake_answer(struct fake *, uint64_t id, enum outcome, enum cause, const char *reason);
/* Close the connection like a killed server, and receive no more messages. */
void fake_hang_up(struct fake *);

/* Messages packed in sequence. */
struct packed {
    char bytes[65536];
    size_t length;
};

void packed_add(struct packed *, const struct message *);
struct view packed_view(const struct packed *);

#endif
