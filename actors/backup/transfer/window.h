#ifndef ACTORS_BACKUP_TRANSFER_WINDOW_H
#define ACTORS_BACKUP_TRANSFER_WINDOW_H
/*
 * window - how many bytes must be in flight to fill a link, without building up a long queue.
 *
 * Every message waits behind the content in flight. So we limit the window to what the link
 * delivers in two round trips and WINDOW_QUEUE_MS. A *credit* allows the server to send some more
 * bytes (pulls.h), and we measure the rate with one credit at a time:
 *
 *     credit given ─── bytes of all pulls arrive ──▶ the first byte of that credit arrives
 *
 * The shortest such time counts as the round trip. A credit that is answered late can only shrink
 * the window. One that is answered in time can only widen it, because few bytes may just mean that
 * we had few files to pull.
 */
#include <stdint.h>

enum { WINDOW_MIN_BYTES = 128 << 10, WINDOW_QUEUE_MS = 250 };

/* Start each connection with zeros. Times are clock_ms(). */
struct window {
    uint64_t bytes;         /* 0: not measured yet */
    uint64_t round_trip_ms; /* 0: not measured yet */
    struct {
        uint64_t ticket; /* of the pull; 0: no measurement is under way */
        uint64_t began_ms;
        uint64_t left_bytes;    /* of this pull, up to that first byte */
        uint64_t arrived_bytes; /* of all pulls */
    } sample;
};

uint64_t window_size(const struct window *, uint64_t most_bytes);
/* The pull gets more credit. `earlier_bytes` of its credit are still on the way. */
void window_note_credit(struct window *, uint64_t ticket, uint64_t earlier_bytes, uint64_t now_ms);
void window_note_arrival(struct window *, uint64_t ticket, uint64_t bytes, uint64_t now_ms);
/* The pull has ended. Its unused credit has taken a part of the window, so it counts as arrived. */
void window_note_end(struct window *, uint64_t ticket, uint64_t unused_bytes);

#endif
