#include "transport/handover.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/system/socket_file.h"
#include "base/view.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define SCHEME "ipc://"

enum { WAITING_MAX = 32, EXPIRY_MS = 5000 };

struct handover {
    int socket;
    struct sockaddr_un address;
    struct waiting_file {
        uint64_t token; /* 0: unused */
        uint64_t since_ms;
        int fd;
    } waiting[WAITING_MAX];
    size_t next; /* the oldest entry */
};

/* A datagram with one descriptor. The kernel drops further descriptors that do not fit. */
struct datagram {
    struct msghdr header;
    struct iovec part;
    uint64_t token;
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
};

static void
datagram_init(struct datagram *self)
{
    *self = (struct datagram){ .part = { &self->token, sizeof self->token } };
    self->header = (struct msghdr){ .msg_iov = &self->part,
        .msg_iovlen = 1,
        .msg_control = self->control,
        .msg_controllen = CMSG_LEN(sizeof(int)) };
}

static bool
find_address(const char *endpoint, struct sockaddr_un *address)
{
    *address = (struct sockaddr_un){ .sun_family = AF_UNIX };
    return view_begins(view_of(endpoint), SCHEME) &&
        snprintf(address->sun_path, sizeof address->sun_path, "%s.files",
            endpoint + strlen(SCHEME)) < (int) sizeof address->sun_path;
}

static int
open_socket(void)
{
    return socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
}

uint64_t
handover_send(const char *endpoint, int fd)
{
    struct sockaddr_un address;
    struct datagram datagram;
    struct cmsghdr *rights;
    int sender;
    bool is_sent;

    datagram_init(&datagram);
    if (!find_address(endpoint, &address) ||
        getrandom(&datagram.token, sizeof datagram.token, 0) != sizeof datagram.token)
        return 0;
    datagram.header.msg_name = &address;
    datagram.header.msg_namelen = sizeof address;
    rights = CMSG_FIRSTHDR(&datagram.header);
    *rights = (struct cmsghdr){ .cmsg_len = CMSG_LEN(sizeof fd),
        .cmsg_level = SOL_SOCKET,
        .cmsg_type = SCM_RIGHTS };
    memcpy(CMSG_DATA(rights), &fd, sizeof fd);
    sender = open_socket();
    if (sender < 0)
        return 0;
    is_sent = sendmsg(sender, &datagram.header, MSG_NOSIGNAL) == sizeof datagram.token;
    close(sender);
    return is_sent ? datagram.token : 0;
}

/* ---- the server ----------------------------------------------------------------------------- */

struct handover *
handover_open(const char *endpoint)
{
    struct handover *self = memory_new(sizeof *self);
    struct stat bound;

    if (!find_address(endpoint, &self->address) || stat(endpoint + strlen(SCHEME), &bound) != 0) {
        free(self);
        return NULL;
    }
    socket_file_remove(self->address.sun_path);
    self->socket = open_socket();
    if (self->socket < 0 || fchmod(self->socket, bound.st_mode & 0777) != 0 ||
        bind(self->socket, (struct sockaddr *) &self->address, sizeof self->address) != 0)
        handover_close(&self);
    return self;
}

static void
drop(struct waiting_file *file)
{
    if (file->token != 0)
        close(file->fd);
    file->token = 0;
}

void
handover_close(struct handover **handover)
{
    struct handover *self = *handover;

    *handover = NULL;
    if (!self)
        return;
    for (size_t i = 0; i < WAITING_MAX; i++)
        drop(&self->waiting[i]);
    if (self->socket >= 0)
        close(self->socket);
    socket_file_remove(self->address.sun_path);
    free(self);
}

/* Move a datagram into the table. False: no datagram waits. */
static bool
receive(struct handover *self)
{
    struct waiting_file *file = &self->waiting[self->next];
    const struct cmsghdr *rights;
    struct datagram datagram;

    datagram_init(&datagram);
    if (recvmsg(self->socket, &datagram.header, MSG_CMSG_CLOEXEC) < 0)
        return false;
    rights = CMSG_FIRSTHDR(&datagram.header);
    if (!rights || rights->cmsg_type != SCM_RIGHTS || rights->cmsg_len != CMSG_LEN(sizeof(int)))
        return true;
    drop(file);
    *file = (struct waiting_file){ datagram.token ? datagram.token : 1, clock_ms(), -1 };
    memcpy(&file->fd, CMSG_DATA(rights), sizeof file->fd);
    self->next = (self->next + 1) % WAITING_MAX;
    return true;
}

static void
receive_all(struct handover *self)
{
    for (size_t count = 0; count < WAITING_MAX && receive(self); count++)
        ;
}

int
handover_take(struct handover *self, uint64_t token)
{
    if (!self || token == 0)
        return -1;
    receive_all(self);
    for (size_t i = 0; i < WAITING_MAX; i++)
        if (self->waiting[i].token == token) {
            self->waiting[i].token = 0;
            return self->waiting[i].fd;
        }
    return -1;
}

void
handover_expire(struct handover *self)
{
    if (!self)
        return;
    receive_all(self);
    for (size_t i = 0; i < WAITING_MAX; i++)
        if (clock_ms() - self->waiting[i].since_ms > EXPIRY_MS)
            drop(&self->waiting[i]);
}
