/*
 * links - runs regions, with a link between every pair, until standard input ends.
 *
 *     links REGIONS SEED
 *
 * regions.py starts this program and provides a readable interface. The first answer is "ok", the
 * process id, and the descriptor of each region's namespace. Then each input line sets the
 * conditions of one link, in one direction. The answer is "ok".
 *
 *     FROM TO CUT DELAY_MS JITTER_MS LOSS REORDER DUPLICATE RATE_MBIT QUEUE_MS
 *
 * When the input ends, the program kills all processes in the regions. The program detaches from
 * its parent. So it can still clean up when a test is killed with all children, as by ctest after a
 * timeout.
 */

#include "base/clock.h"
#include "tests/services/links/link.h"
#include "tests/services/links/region.h"

#include <err.h>
#include <malloc.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    PACKET_BYTES = 66000, /* the largest packet, plus the device's header */
    AT_ONCE = 64,         /* packets from one region before the next region's turn */
    KEPT_BYTES = 64 << 20,
};

static struct region regions[REGIONS_MAX + 1]; /* numbered from 1, like the addresses */
static struct link links[REGIONS_MAX + 1][REGIONS_MAX + 1];
static size_t count;

/*
 * Let a region join packets, unless a link has random faults: joined packets would be lost
 * together.
 */
static void
join_packets(size_t from)
{
    bool is_wanted = true;

    for (size_t to = 1; to <= count; to++)
        if (link_has_random_faults(&links[from][to]))
            is_wanted = false;
    region_join_packets(&regions[from], is_wanted);
}

static void
open_regions(unsigned seed)
{
    printf("ok %d", getpid());
    for (size_t from = 1; from <= count; from++) {
        region_open(&regions[from], from);
        printf(" %d", regions[from].namespace);
        for (size_t to = 1; to <= count; to++)
            link_init(&links[from][to], seed * 1000 + (unsigned) (from * REGIONS_MAX + to));
        join_packets(from);
    }
    puts("");
}

static void
take_from(size_t from, size_t most)
{
    static uint8_t bytes[PACKET_BYTES];

    while (most-- > 0) {
        const size_t size = region_take(&regions[from], bytes, sizeof bytes);
        size_t to;

        if (size == 0)
            return;
        to = region_addressed(bytes, size);
        if (to >= 1 && to <= count)
            link_enter(&links[from][to], bytes, size, clock_ns());
    }
}

/*
 * Read and apply one command. Return false at the end of the input. The sender waits for the
 * answer, so no second line is buffered.
 */
static bool
apply_command(void)
{
    char line[512];
    struct conditions conditions;
    size_t from, to;
    int is_cut;

    if (!fgets(line, sizeof line, stdin))
        return false;
    if (sscanf(line, "%zu %zu %d %lf %lf %lf %lf %lf %lf %lf", &from, &to, &is_cut,
            &conditions.delay_ms, &conditions.jitter_ms, &conditions.loss, &conditions.reorder,
            &conditions.duplicate, &conditions.rate_mbit, &conditions.queue_ms) != 10 ||
        from < 1 || from > count || to < 1 || to > count)
        errx(1, "not a link: %s", line);
    conditions.is_cut = is_cut;
    take_from(from, REGION_PACKETS); /* earlier packets get the old conditions */
    link_change(&links[from][to], &conditions);
    join_packets(from);
    puts("ok");
    return true;
}

/* Deliver the packets that are due. Return the time when the next packet is due. */
static uint64_t
deliver_due_packets(void)
{
    uint64_t next_ns = UINT64_MAX;

    for (size_t from = 1; from <= count; from++)
        for (size_t to = 1; to <= count; to++) {
            struct link *link = &links[from][to];
            struct packet *packet;

            while ((packet = link_leave(link, clock_ns()))) {
                region_give(&regions[to], packet->bytes, packet->size);
                free(packet);
            }
            if (link_due_ns(link) < next_ns)
                next_ns = link_due_ns(link);
        }
    return next_ns;
}

static void
wait_until(uint64_t due_ns, struct pollfd *files)
{
    const uint64_t now_ns = clock_ns();
    const uint64_t wait_ns = due_ns > now_ns ? due_ns - now_ns : 0;
    const struct timespec wait = { (time_t) (wait_ns / 1000000000), (long) (wait_ns % 1000000000) };

    if (ppoll(files, count + 1, due_ns == UINT64_MAX ? NULL : &wait, NULL) < 0)
        err(1, "cannot wait");
}

static void
carry(void)
{
    struct pollfd files[REGIONS_MAX + 1] = { { .fd = STDIN_FILENO, .events = POLLIN } };

    for (size_t i = 1; i <= count; i++)
        files[i] = (struct pollfd){ .fd = regions[i].device, .events = POLLIN };
    for (;;) {
        wait_until(deliver_due_packets(), files);
        if (files[0].revents && !apply_command())
            return;
        for (size_t i = 1; i <= count; i++)
            if (files[i].revents)
                take_from(i, AT_ONCE);
    }
}

int
main(int argc, char **argv)
{
    if (argc != 3 || (count = strtoul(argv[1], NULL, 10)) < 1 || count > REGIONS_MAX)
        errx(2, "usage: links REGIONS SEED; at most %d regions", REGIONS_MAX);
    if (daemon(1, 1) != 0)
        err(1, "cannot leave its parent");
    setlinebuf(stdout);
    mallopt(M_TRIM_THRESHOLD, KEPT_BYTES); /* or each burst requests memory from the kernel again */
    open_regions((unsigned) strtoul(argv[2], NULL, 10));
    carry();
    for (size_t i = 1; i <= count; i++)
        region_clear(&regions[i]);
    return 0;
}
