#include "gateway/users/peer.h"

#include "base/clock.h"
#include "base/log.h"
#include "gateway/core/context.h"
#include "gateway/request/answer.h"
#include "gateway/request/exchange.h"

#include <grp.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

enum { CACHE_SLOTS = 64, CACHE_MS = 10000, GROUPS_MAX = 1024, NAMES_BYTES = 4096 };
enum { LOOPBACK_INDEX = 1 }; /* the same in every network namespace */

static bool has_sock_diag = true; /* set before the first connection */

/* ---- the owner of a connection ----------------------------------------------------------- */

/*
 * Ask for the socket at the other end, which is on this machine, too: source and destination are
 * swapped.  The index of the interface also finds a socket that is bound to the interface.
 */
static bool
name_socket(int fd, bool is_listener, struct inet_diag_req_v2 *request)
{
    struct sockaddr_storage here, there;
    socklen_t here_length = sizeof here, there_length = sizeof there;

    if (getsockname(fd, (struct sockaddr *) &here, &here_length) != 0)
        return false;
    if (is_listener)
        there = here;
    else if (getpeername(fd, (struct sockaddr *) &there, &there_length) != 0)
        return false;
    *request = (struct inet_diag_req_v2){ .sdiag_family = (uint8_t) here.ss_family,
        .sdiag_protocol = IPPROTO_TCP,
        .idiag_states = ~0U };
    request->id.idiag_cookie[0] = request->id.idiag_cookie[1] = INET_DIAG_NOCOOKIE;
    request->id.idiag_if = LOOPBACK_INDEX;
    if (here.ss_family == AF_INET) {
        const struct sockaddr_in *to = (void *) &here, *from = (void *) &there;

        request->id.idiag_sport = from->sin_port;
        request->id.idiag_dport = to->sin_port;
        request->id.idiag_src[0] = from->sin_addr.s_addr;
        request->id.idiag_dst[0] = to->sin_addr.s_addr;
        return true;
    }
    if (here.ss_family == AF_INET6) {
        const struct sockaddr_in6 *to = (void *) &here, *from = (void *) &there;

        request->id.idiag_sport = from->sin6_port;
        request->id.idiag_dport = to->sin6_port;
        memcpy(request->id.idiag_src, &from->sin6_addr, 16);
        memcpy(request->id.idiag_dst, &to->sin6_addr, 16);
        return true;
    }
    return false;
}

/* Find the peer of a connection, or the listener itself. */
static bool
ask_kernel(int fd, bool is_listener, struct inet_diag_msg *found)
{
    struct {
        struct nlmsghdr header;
        struct inet_diag_req_v2 request;
    } question = { .header = { .nlmsg_len = sizeof question,
                       .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                       .nlmsg_flags = NLM_F_REQUEST } };
    struct {
        struct nlmsghdr header;
        struct inet_diag_msg found;
        char more[512];
    } answer;
    const int kernel = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    bool is_found;

    if (kernel < 0)
        return false;
    is_found = name_socket(fd, is_listener, &question.request) &&
        send(kernel, &question, sizeof question, 0) == sizeof question &&
        recv(kernel, &answer, sizeof answer, MSG_DONTWAIT) >=
            (ssize_t) (sizeof answer.header + sizeof answer.found) &&
        answer.header.nlmsg_type == SOCK_DIAG_BY_FAMILY;
    if (is_found)
        *found = answer.found;
    close(kernel);
    return is_found;
}

void
peer_start(const struct conf *conf, int listener)
{
    struct inet_diag_msg found;

    if (conf->http.root_key || ask_kernel(listener, true, &found))
        return;
    has_sock_diag = false;
    LOG(WARN, "http_users_unknown", "reason=%s",
        log_quote("sock_diag is not available, so every user of this machine may use HTTP: set "
                  "server.root_api_key"));
}

/*
 * Ask the kernel for the owner.  A socket that the client has already closed has no inode, and the
 * kernel reports user 0.  If the socket is gone, the kernel may find a listener at the same port.
 */
uid_t
peer_owner(const struct conf *conf, int fd)
{
    struct inet_diag_msg found;

    if (conf->http.root_key || !ask_kernel(fd, false, &found) || found.idiag_inode == 0 ||
        found.idiag_state == TCP_LISTEN)
        return PEER_UNKNOWN_USER;
    return found.idiag_uid;
}

/* ---- the permission ---------------------------------------------------------------------- */

/*
 * Find the group and the mode of the server's socket.  False: every local user may use the server's
 * own socket.  A socket that needs a key, and a socket file that is gone, count as closed to all
 * other users.
 */
static bool
find_socket(const struct conf *conf, struct stat *socket)
{
    if (!conf->curve_dir && strncmp(conf->endpoint, "ipc://", strlen("ipc://")) != 0)
        return false;
    if (conf->curve_dir || stat(conf->endpoint + strlen("ipc://"), socket) != 0)
        *socket = (struct stat){ .st_mode = 0 };
    return !(socket->st_mode & S_IWOTH);
}

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct {
    uid_t user;
    bool is_allowed;
    uint64_t until_ms;
} cache[CACHE_SLOTS];

static enum peer
cached_permission(uid_t user)
{
    const uint64_t now_ms = clock_ms();
    enum peer peer = PEER_UNKNOWN;

    pthread_mutex_lock(&mutex);
    if (cache[user % CACHE_SLOTS].user == user && now_ms < cache[user % CACHE_SLOTS].until_ms)
        peer = cache[user % CACHE_SLOTS].is_allowed ? PEER_ALLOWED : PEER_REFUSED;
    pthread_mutex_unlock(&mutex);
    return peer;
}

enum peer
peer_find(const struct request *request)
{
    const uid_t user = request->exchange->local_user;
    struct stat socket;

    if (user == 0 || user == geteuid() || !has_sock_diag ||
        !find_socket(request->gateway->conf, &socket))
        return PEER_ALLOWED;
    return user != PEER_UNKNOWN_USER && socket.st_mode & S_IWGRP ? cached_permission(user)
                                                                 : PEER_REFUSED;
}

static bool
is_member(uid_t user, gid_t group)
{
    char names[NAMES_BYTES];
    struct passwd entry, *found = NULL;
    gid_t groups[GROUPS_MAX];
    int count = GROUPS_MAX;

    if (getpwuid_r(user, &entry, names, sizeof names, &found) != 0 || !found ||
        getgrouplist(entry.pw_name, entry.pw_gid, groups, &count) < 0)
        return false;
    for (int i = 0; i < count; i++)
        if (groups[i] == group)
            return true;
    return false;
}

void
peer_lookup(const struct request *request)
{
    const uid_t user = request->exchange->local_user;
    struct stat socket;
    bool is_allowed;

    if (!find_socket(request->gateway->conf, &socket))
        return;
    is_allowed = is_member(user, socket.st_gid);
    pthread_mutex_lock(&mutex);
    cache[user % CACHE_SLOTS].user = user;
    cache[user % CACHE_SLOTS].is_allowed = is_allowed;
    cache[user % CACHE_SLOTS].until_ms = clock_ms() + CACHE_MS;
    pthread_mutex_unlock(&mutex);
}

void
peer_refuse(struct request *request)
{
    const struct conf *conf = request->gateway->conf;

    answer_error(request, CAUSE_PERMISSION_DENIED, NULL,
        "without keys, HTTP is for users who may use the server's socket %s. %s "
        "server.root_api_key",
        conf->endpoint,
        conf->curve_dir ? "That socket needs a key, too: set"
                        : "Join its group (sudo usermod -aG knarr $USER), or set");
}
