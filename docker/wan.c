/*
 * wan - the wide-area network between the regions of the test rig.
 *
 *     wan <COMMANDS
 *
 * The container is the router between the regions' networks, 198.18.N.0/24 for region N. The
 * container routes packets between regions to this program's device "wan". Each command line sets
 * the conditions of a link, in both directions:
 *
 *     REGION REGION CUT DELAY_MS JITTER_MS LOSS RATE_MBIT
 */

#include "base/clock.h"
#include "tests/services/links/link.h"

#include <err.h>
#include <fcntl.h>
#include <net/if.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <linux/if_tun.h>

enum {
    REGIONS = 4,          /* numbered from 1 */
    PACKET_BYTES = 65536, /* at most */
    AT_ONCE = 64,         /* packets to read before the next check for due packets */
    IP4_HEADER_BYTES = 20,
    SOURCE_REGION = 14, /* the third byte of the source address */
    TARGET_REGION = 18, /* the third byte of the destination address */
};

static struct link links[REGIONS][REGIONS];

static int
open_device(void)
{
    struct ifreq device = { .ifr_name = "wan" };
    const int file = open("/dev/net/tun", O_RDWR | O_NONBLOCK);

    device.ifr_flags = IFF_TUN | IFF_NO_PI;
    if (file < 0 || ioctl(file, TUNSETIFF, &device) != 0)
        err(1, "cannot open the device between the regions");
    return file;
}

static void
take(int device)
{
    static unsigned char packet[PACKET_BYTES];
    ssize_t size;

    for (int i = 0; i < AT_ONCE && (size = read(device, packet, sizeof packet)) > 0; i++) {
        const unsigned from = packet[SOURCE_REGION], to = packet[TARGET_REGION];

        if (size >= IP4_HEADER_BYTES && packet[0] >> 4 == 4 && from < REGIONS && to < REGIONS)
            link_enter(&links[from][to], packet, (size_t) size, clock_ns());
    }
}

/* Deliver the packets that are due. Return the time when the next packet is due. */
static uint64_t
deliver_due_packets(int device)
{
    uint64_t next_ns = UINT64_MAX;

    for (unsigned i = 0; i < REGIONS * REGIONS; i++) {
        struct link *link = &links[i / REGIONS][i % REGIONS];
        struct packet *packet;

        while ((packet = link_leave(link, clock_ns()))) {
            if (write(device, packet->bytes, packet->size) < 0)
                warn("a packet is lost");
            free(packet);
        }
        if (link_due_ns(link) < next_ns)
            next_ns = link_due_ns(link);
    }
    return next_ns;
}

/* Read and apply one command. Return false at the end of the input. */
static bool
apply_command(void)
{
    struct conditions conditions = { 0 };
    unsigned one, other;
    char line[256];
    int is_cut;

    if (!fgets(line, sizeof line, stdin))
        return false;
    if (sscanf(line, "%u %u %d %lf %lf %lf %lf", &one, &other, &is_cut, &conditions.delay_ms,
            &conditions.jitter_ms, &conditions.loss, &conditions.rate_mbit) != 7 ||
        one >= REGIONS || other >= REGIONS)
        errx(1, "not a link: %s", line);
    conditions.is_cut = is_cut;
    link_change(&links[one][other], &conditions);
    link_change(&links[other][one], &conditions);
    return true;
}

static void
sleep_until(uint64_t due_ns, struct pollfd files[2])
{
    const uint64_t now_ns = clock_ns();
    const uint64_t wait_ns = due_ns > now_ns ? due_ns - now_ns : 0;
    const struct timespec wait = { (time_t) (wait_ns / 1000000000), (long) (wait_ns % 1000000000) };

    if (ppoll(files, 2, due_ns == UINT64_MAX ? NULL : &wait, NULL) < 0)
        err(1, "cannot wait");
}

int
main(void)
{
    struct pollfd files[2] = {
        { .fd = open_device(), .events = POLLIN },
        { .fd = STDIN_FILENO, .events = POLLIN },
    };

    setvbuf(stdin, NULL, _IONBF, 0); /* poll would not see a buffered line */
    for (unsigned i = 0; i < REGIONS * REGIONS; i++)
        link_init(&links[i / REGIONS][i % REGIONS], i + 1);
    do {
        sleep_until(deliver_due_packets(files[0].fd), files);
        take(files[0].fd);
    } while (!files[1].revents || apply_command());
    return 0;
}
