#ifndef TESTS_SERVICES_LINKS_REGION_H
#define TESTS_SERVICES_LINKS_REGION_H

/*
 * region - a network namespace, and its device for outside traffic.
 *
 * The namespace has no name in the file system. It exists while `namespace` is open or a process
 * runs inside. Region n has the addresses 192.0.2.n and 2001:db8::n, which no real host uses.
 *
 * Any error ends the program with a message.
 */

#include <stdbool.h>
#include <stddef.h>

struct region {
    int namespace; /* for setns(2) */
    int device;
};

enum {
    REGIONS_MAX = 16,
    REGION_PACKETS = 10000, /* the length of the queue: more than a TCP window */
};

void region_open(struct region *, size_t number); /* the program enters the region */

/* Let TCP send up to 64 KiB as one packet, which is much faster. */
void region_join_packets(const struct region *, bool is_wanted);

/* Packets have the device's format: a header describes how the packet was joined. */
size_t region_take(const struct region *, void *packet, size_t capacity); /* 0: none is waiting */
void region_give(const struct region *, const void *packet, size_t size);
size_t region_addressed(const void *packet, size_t size); /* a region's number, or 0 */

/* Kill every process in the region, regardless of its parent, and wait until the processes end. */
void region_clear(const struct region *);

#endif
