#ifndef TESTS_SERVICES_LINKS_LINK_H
#define TESTS_SERVICES_LINKS_LINK_H

/*
 * link - one direction between two regions. The conditions delay, duplicate, reorder or drop
 * packets.
 *
 *     link_enter ──▶ waits in the queue (rate limit) ──▶ travels ──▶ link_leave
 *         └── lost, cut off, or queue full
 *
 * Each link has its own random generator. With the same seed, the same packets get the same
 * treatment, regardless of the traffic on other links.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct conditions {
    bool is_cut;      /* drops new packets and packets in transit */
    double delay_ms;  /* one way */
    double jitter_ms; /* the delay varies by up to this time; the order stays */
    double loss;      /* the share of lost packets */
    double reorder;   /* the share of overtaken packets */
    double duplicate; /* the share of packets that arrive twice */
    double rate_mbit; /* per second; 0: unlimited */
    double queue_ms;  /* the longest wait for that rate */
};

struct packet {
    struct packet *prev, *next;
    uint64_t due_ns;
    size_t size;
    uint8_t bytes[];
};

struct link { /* private; begin with link_init */
    struct conditions conditions;
    struct packet *packets; /* sorted by due time */
    size_t held_bytes;
    uint64_t idle_ns;   /* when the last queued packet has been sent */
    uint64_t newest_ns; /* the due time of the last in-order packet */
    unsigned short chance[3];
};

void link_init(struct link *, unsigned seed);
void link_change(struct link *, const struct conditions *);
bool link_has_random_faults(const struct link *); /* conditions affect packets at random */

void link_enter(struct link *, const void *bytes, size_t size, uint64_t now_ns);
struct packet *link_leave(struct link *, uint64_t now_ns); /* free the packet; NULL: none is due */
uint64_t link_due_ns(const struct link *);                 /* UINT64_MAX: the link is empty */

#endif
