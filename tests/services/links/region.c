#include "tests/services/links/region.h"

#include <dirent.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

/* These headers must come last: they adapt to the definitions of the headers above. */
#include <linux/if_tun.h>
#include <linux/ipv6.h>
#include <linux/virtio_net.h>

/* The first bytes of all addresses. The last byte is the region's number. */
static const uint8_t network4[4] = { 192, 0, 2 };
static const uint8_t network6[16] = { 0x20, 0x01, 0x0d, 0xb8 };

enum { /* offsets in a packet */
    DEVICE_BYTES = sizeof(struct virtio_net_hdr),
    TARGET4 = DEVICE_BYTES + 16,
    TARGET6 = DEVICE_BYTES + 24,
};

static void
set(int socket, unsigned long what, void *request, const char *name)
{
    if (ioctl(socket, what, request) != 0)
        err(1, "cannot set %s of a region's device", name);
}

static struct sockaddr
address4(const uint8_t bytes[4])
{
    struct sockaddr_in in = { .sin_family = AF_INET };
    struct sockaddr address;

    memcpy(&in.sin_addr, bytes, sizeof in.sin_addr);
    memcpy(&address, &in, sizeof address);
    return address;
}

static void
set_address4(int socket4, struct ifreq *device, size_t number)
{
    const uint8_t address[4] = { network4[0], network4[1], network4[2], (uint8_t) number };
    const uint8_t mask[4] = { 255, 255, 255, 0 };

    device->ifr_addr = address4(address);
    set(socket4, SIOCSIFADDR, device, "the address");
    device->ifr_netmask = address4(mask);
    set(socket4, SIOCSIFNETMASK, device, "the netmask");
}

static void
set_address6(const char *device, size_t number)
{
    const int socket6 = socket(AF_INET6, SOCK_DGRAM, 0);
    struct sockaddr_in6 own = { .sin6_family = AF_INET6 };
    struct in6_ifreq request = {
        .ifr6_prefixlen = 64,
        .ifr6_ifindex = (int) if_nametoindex(device),
    };

    memcpy(&own.sin6_addr, network6, sizeof network6);
    own.sin6_addr.s6_addr[15] = (uint8_t) number;
    request.ifr6_addr = own.sin6_addr;
    set(socket6, SIOCSIFADDR, &request, "the IPv6 address");
    /* The address is unusable until the kernel has checked it. */
    while (bind(socket6, (const struct sockaddr *) &own, sizeof own) != 0) {
        if (errno != EADDRNOTAVAIL)
            err(1, "cannot use the IPv6 address of a region");
        usleep(1000);
    }
    close(socket6);
}

static int
open_device(struct ifreq *device)
{
    const int file = open("/dev/net/tun", O_RDWR | O_NONBLOCK);

    if (file < 0)
        err(1, "cannot open /dev/net/tun");
    device->ifr_flags = IFF_TUN | IFF_NO_PI | IFF_VNET_HDR;
    set(file, TUNSETIFF, device, "the kind");
    return file;
}

void
region_open(struct region *self, size_t number)
{
    struct ifreq loopback = { .ifr_name = "lo", .ifr_flags = IFF_UP };
    struct ifreq device = { .ifr_name = "wan" };
    int socket4;

    if (unshare(CLONE_NEWNET) != 0)
        err(1, "cannot make a network namespace (this needs root)");
    self->namespace = open("/proc/self/ns/net", O_RDONLY);
    self->device = open_device(&device);
    socket4 = socket(AF_INET, SOCK_DGRAM, 0);
    if (self->namespace < 0 || socket4 < 0)
        err(1, "cannot look into a region");
    set(socket4, SIOCSIFFLAGS, &loopback, "the flags");
    device.ifr_qlen = REGION_PACKETS;
    set(socket4, SIOCSIFTXQLEN, &device, "the queue");
    device.ifr_flags = IFF_UP;
    set(socket4, SIOCSIFFLAGS, &device, "the flags");
    set_address4(socket4, &device, number);
    set_address6(device.ifr_name, number);
    close(socket4);
}

void
region_join_packets(const struct region *self, bool is_wanted)
{
    const unsigned long kinds = is_wanted ? TUN_F_CSUM | TUN_F_TSO4 | TUN_F_TSO6 : 0;

    if (ioctl(self->device, TUNSETOFFLOAD, kinds) != 0)
        err(1, "cannot set the packets of a region's device");
}

size_t
region_take(const struct region *self, void *packet, size_t capacity)
{
    const ssize_t size = read(self->device, packet, capacity);

    return size > 0 ? (size_t) size : 0;
}

void
region_give(const struct region *self, const void *packet, size_t size)
{
    /* A refused packet is lost, as in a real network. */
    const ssize_t given = write(self->device, packet, size);

    (void) given;
}

static size_t
number_in(const uint8_t *address, const uint8_t *network, size_t size)
{
    return memcmp(address, network, size - 1) == 0 ? address[size - 1] : 0;
}

size_t
region_addressed(const void *packet, size_t size)
{
    const uint8_t *bytes = packet;
    const int version = size > DEVICE_BYTES ? bytes[DEVICE_BYTES] >> 4 : 0;

    if (version == 4 && size >= TARGET4 + sizeof network4)
        return number_in(bytes + TARGET4, network4, sizeof network4);
    if (version == 6 && size >= TARGET6 + sizeof network6)
        return number_in(bytes + TARGET6, network6, sizeof network6);
    return 0;
}

static bool
lives_in(const char *process, const struct stat *namespace)
{
    char path[64];
    struct stat its;

    snprintf(path, sizeof path, "/proc/%.20s/ns/net", process);
    return stat(path, &its) == 0 && its.st_dev == namespace->st_dev &&
        its.st_ino == namespace->st_ino;
}

/* Kill the processes in the namespace, and return their number. */
static size_t
kill_processes(const struct stat *namespace)
{
    DIR *processes = opendir("/proc");
    const struct dirent *entry;
    size_t count = 0;

    if (!processes)
        err(1, "cannot list processes");
    while ((entry = readdir(processes))) {
        const pid_t process = (pid_t) atoi(entry->d_name);
        if (process > 0 && process != getpid() && lives_in(entry->d_name, namespace)) {
            kill(process, SIGKILL);
            count++;
        }
    }
    closedir(processes);
    return count;
}

void
region_clear(const struct region *self)
{
    struct stat space;

    if (fstat(self->namespace, &space) != 0)
        err(1, "cannot look at a region");
    while (kill_processes(&space) > 0)
        usleep(1000);
}
