#include "gateway/core/sandbox.h"

#include "base/log.h"
#include "base/memory.h"
#include "base/names/url.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <linux/landlock.h>
#include <linux/netlink.h>
#include <netinet/in.h>
#include <sched.h>
#include <seccomp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool
uses_tcp(const struct sandbox *self)
{
    return strncmp(self->endpoint, "tcp://", strlen("tcp://")) == 0;
}

/* ---- Landlock -------------------------------------------------------------------------------- */

/* The running kernel may be newer than <linux/landlock.h>.  Source: landlock(7). */
enum { FS_TRUNCATE = 1 << 14, FS_RESOLVE_UNIX = 1 << 16 };
enum { RULE_NET_PORT = 2, NET_BIND_TCP = 1, NET_CONNECT_TCP = 2 };
enum { SCOPE_ABSTRACT_SOCKET = 1, SCOPE_SIGNAL = 2 };

enum {
    TO_READ = LANDLOCK_ACCESS_FS_READ_FILE,
    TO_BROWSE = TO_READ | LANDLOCK_ACCESS_FS_READ_DIR,
    TO_WRITE = TO_BROWSE | LANDLOCK_ACCESS_FS_WRITE_FILE | LANDLOCK_ACCESS_FS_MAKE_REG |
        LANDLOCK_ACCESS_FS_REMOVE_FILE | FS_TRUNCATE,
};

struct ruleset {
    struct {
        uint64_t files, network, scopes;
    } handled;
    int fd;
};

/* Libraries read these files on demand. */
static const char *const system_files[] = { "/lib", "/lib64", "/usr/lib", "/usr/lib64",
    "/usr/share/zoneinfo", "/etc/localtime", "/etc/ld.so.cache", "/etc/ssl/openssl.cnf",
    "/etc/nsswitch.conf", "/etc/hosts", "/dev/random", "/dev/urandom", "/sys/devices/system/cpu",
    NULL };

static const char *const user_databases[] = { "/etc/passwd", "/etc/group", "/run/nscd",
    "/run/nslcd", "/run/samba/winbindd", "/run/systemd/userdb", "/var/lib/sss/mc",
    "/var/lib/sss/pipes/nss", NULL };

enum { DNS_PORT = 53 }; /* a long answer comes over TCP */

/* For the name and the certificate of a region's server. */
static const char *const resolver_files[] = { "/etc/resolv.conf", "/etc/host.conf", "/etc/gai.conf",
    "/run/systemd/resolve", "/run/nscd", "/etc/ssl/certs", "/etc/pki/tls/certs",
    "/etc/pki/ca-trust", "/usr/share/ca-certificates", "/usr/local/share/ca-certificates", NULL };

static long
landlock_version(void)
{
    return syscall(SYS_landlock_create_ruleset, NULL, 0, LANDLOCK_CREATE_RULESET_VERSION);
}

/* Create a ruleset for all rights that this version of Landlock knows. */
static bool
ruleset_open(struct ruleset *self, bool needs_abstract_socket)
{
    const long version = landlock_version();
    const int file_rights = 13 + (version >= 2) + (version >= 3) + (version >= 5) + (version >= 9);

    *self = (struct ruleset){ .handled.files = (1U << file_rights) - 1 };
    if (version >= 4)
        self->handled.network = NET_BIND_TCP | NET_CONNECT_TCP;
    if (version >= 6)
        self->handled.scopes = SCOPE_SIGNAL | (needs_abstract_socket ? 0 : SCOPE_ABSTRACT_SOCKET);
    self->fd = (int) syscall(SYS_landlock_create_ruleset, &self->handled, sizeof self->handled, 0);
    return self->fd >= 0;
}

/* Grant rights below a path.  A missing path needs no rule. */
static void
allow_path(const struct ruleset *self, const char *path, uint64_t rights)
{
    const struct landlock_path_beneath_attr rule = { rights & self->handled.files,
        open(path, O_PATH | O_CLOEXEC) };

    if (rule.parent_fd < 0)
        return;
    syscall(SYS_landlock_add_rule, self->fd, LANDLOCK_RULE_PATH_BENEATH, &rule, 0);
    close(rule.parent_fd);
}

static void
allow_port(const struct ruleset *self, uint64_t port)
{
    const uint64_t rule[] = { NET_CONNECT_TCP, port };

    syscall(SYS_landlock_add_rule, self->fd, RULE_NET_PORT, rule, 0);
}

static void
allow_server_url(const struct ruleset *self, const struct sandbox *sandbox)
{
    for (const char *const *path = resolver_files; *path; path++)
        allow_path(self, *path, TO_READ | FS_RESOLVE_UNIX);
    if (sandbox->server_ca_file)
        allow_path(self, sandbox->server_ca_file, TO_READ);
    allow_port(self, url_port(sandbox->server_url));
    allow_port(self, DNS_PORT);
}

/*
 * Allow connections to the server.  The next server makes a new socket file, so the rule names the
 * directory.
 */
static void
allow_server(const struct ruleset *self, const struct sandbox *sandbox)
{
    char *address = memory_print("%s", strstr(sandbox->endpoint, "://") + strlen("://"));

    if (uses_tcp(sandbox))
        allow_port(self, strtoul(strrchr(address, ':') + 1, NULL, 10));
    else if (*address != '@')
        allow_path(self, dirname(address), FS_RESOLVE_UNIX);
    free(address);
}

/* Apply the Landlock rules.  Return 0 or an errno. */
static int
restrict_files(const struct sandbox *self)
{
    struct ruleset rules;
    int error;

    if (!ruleset_open(&rules, strstr(self->endpoint, "://@")))
        return errno;
    for (const char *const *path = system_files; *path; path++)
        allow_path(&rules, *path, TO_READ);
    for (const char *const *path = user_databases; self->looks_up_users && *path; path++)
        allow_path(&rules, *path, TO_READ | FS_RESOLVE_UNIX);
    /* A rule belongs to an inode, and /proc keeps an inode only while the directory is open. */
    if (open("/proc/self", O_PATH | O_CLOEXEC) >= 0)
        allow_path(&rules, "/proc/self", TO_BROWSE);
    if (self->readable)
        allow_path(&rules, self->readable, TO_BROWSE);
    if (self->marks)
        allow_path(&rules, self->marks, TO_BROWSE);
    if (self->writable)
        allow_path(&rules, self->writable, TO_WRITE);
    if (self->server_url)
        allow_server_url(&rules, self);
    allow_server(&rules, self);
    error = syscall(SYS_landlock_restrict_self, rules.fd, 0) == 0 ? 0 : errno;
    close(rules.fd);
    return error;
}

/* ---- seccomp --------------------------------------------------------------------------------- */

/* No processor has all of these calls. */
static const char calls[] =
    /* memory */
    "brk madvise mincore mmap mmap2 mprotect mremap munmap "
    /* threads and signals */
    "exit exit_group futex futex_time64 membarrier restart_syscall rseq rt_sigaction "
    "rt_sigprocmask rt_sigreturn rt_sigtimedwait rt_sigtimedwait_time64 sched_get_priority_max "
    "sched_get_priority_min sched_getaffinity sched_getparam sched_getscheduler "
    "sched_setscheduler sched_yield set_robust_list sigaltstack sigreturn "
    /* facts */
    "getcpu getcwd getegid getegid32 geteuid geteuid32 getgid getgid32 getpid getppid getrandom "
    "getrlimit getrusage gettid getuid getuid32 sysinfo ugetrlimit uname "
    /* time */
    "clock_getres clock_gettime clock_gettime64 clock_nanosleep clock_nanosleep_time64 "
    "gettimeofday nanosleep time "
    /* events */
    "epoll_create1 epoll_ctl epoll_pwait epoll_wait eventfd2 pipe2 poll ppoll ppoll_time64 "
    /* files */
    "_llseek access close dup faccessat faccessat2 fadvise64 fadvise64_64 fallocate fdatasync "
    "fgetxattr flock fstat fstat64 fstatat64 fstatfs fstatfs64 fsync ftruncate ftruncate64 "
    "getdents64 lseek newfstatat pread64 preadv2 pwrite64 read readlink readlinkat readv stat "
    "stat64 statx unlinkat write writev "
    /* sockets */
    "accept accept4 connect getpeername getsockname getsockopt recv recvfrom recvmsg send "
    "sendfile sendfile64 setsockopt shutdown";

static void
allow_if(scmp_filter_ctx filter, int call, struct scmp_arg_cmp condition)
{
    seccomp_rule_add(filter, SCMP_ACT_ALLOW, call, 1, condition);
}

static void
allow_socket(scmp_filter_ctx filter, unsigned family, unsigned type, unsigned protocol)
{
    const unsigned without_flags = 0xf;

    seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(socket), 3, SCMP_A0(SCMP_CMP_EQ, family, 0),
        SCMP_A1(SCMP_CMP_MASKED_EQ, without_flags, type), SCMP_A2(SCMP_CMP_EQ, protocol, 0));
}

/*
 * Allow the harmless commands of fcntl().  F_SETOWN would send signals to the server, and
 * F_SETLEASE would keep the server from a file.
 */
static void
allow_fcntl(scmp_filter_ctx filter)
{
    static const unsigned commands[] = { F_DUPFD, F_DUPFD_CLOEXEC, F_GETFD, F_SETFD, F_GETFL,
        F_SETFL, F_OFD_GETLK, F_OFD_SETLK };

    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        allow_if(filter, SCMP_SYS(fcntl), SCMP_A1(SCMP_CMP_EQ, commands[i], 0));
        allow_if(filter, SCMP_SYS(fcntl64), SCMP_A1(SCMP_CMP_EQ, commands[i], 0));
    }
}

/*
 * Allow opening without O_TRUNC.  Landlock 1 and 2 let O_TRUNC empty any file, and seccomp cannot
 * see the flags of openat2().
 */
static void
allow_opening(scmp_filter_ctx filter)
{
    const long version = landlock_version();

    allow_if(filter, SCMP_SYS(open), SCMP_A1(SCMP_CMP_MASKED_EQ, O_TRUNC, 0));
    allow_if(filter, SCMP_SYS(openat), SCMP_A2(SCMP_CMP_MASKED_EQ, O_TRUNC, 0));
    if (version != 1 && version != 2)
        seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(openat2), 0);
}

/* Allow what libcurl needs to look a name up, in a thread of its own. */
static void
allow_resolver(scmp_filter_ctx filter)
{
    allow_if(filter, SCMP_SYS(socketpair), SCMP_A0(SCMP_CMP_EQ, AF_UNIX, 0));
    allow_if(filter, SCMP_SYS(sendmmsg), SCMP_A3(SCMP_CMP_MASKED_EQ, MSG_FASTOPEN, 0));
    allow_if(filter, SCMP_SYS(ioctl), SCMP_A1(SCMP_CMP_EQ, FIONREAD, 0));
    allow_socket(filter, AF_INET, SOCK_DGRAM, 0);
    allow_socket(filter, AF_INET6, SOCK_DGRAM, 0);
    allow_socket(filter, AF_INET, SOCK_STREAM, 0);
    allow_socket(filter, AF_INET6, SOCK_STREAM, 0);
}

/*
 * Load the seccomp filter.  Return 0 or an errno.  After ENOSYS, a library tries an older call:
 * clone() for clone3().
 */
static int
restrict_calls(const struct sandbox *self)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(ENOSYS));
    char *names = memory_print("%s", calls), *rest = names;
    int error;

    while (rest)
        seccomp_rule_add(filter, SCMP_ACT_ALLOW, seccomp_syscall_resolve_name(strsep(&rest, " ")),
            0);
    allow_if(filter, SCMP_SYS(clone), SCMP_A0(SCMP_CMP_MASKED_EQ, CLONE_THREAD, CLONE_THREAD));
    allow_if(filter, SCMP_SYS(tgkill), SCMP_A0(SCMP_CMP_EQ, (unsigned) getpid(), 0)); /* abort() */
    allow_if(filter, SCMP_SYS(prlimit64), SCMP_A0(SCMP_CMP_EQ, 0, 0));
    allow_if(filter, SCMP_SYS(prctl), SCMP_A0(SCMP_CMP_EQ, PR_SET_NAME, 0));
    /* Fast Open connects without Landlock's check. */
    allow_if(filter, SCMP_SYS(sendmsg), SCMP_A2(SCMP_CMP_MASKED_EQ, MSG_FASTOPEN, 0));
    allow_if(filter, SCMP_SYS(sendto), SCMP_A3(SCMP_CMP_MASKED_EQ, MSG_FASTOPEN, 0));
    allow_fcntl(filter);
    allow_opening(filter);
    allow_socket(filter, AF_UNIX, SOCK_STREAM, 0);
    if (self->looks_up_users)
        allow_socket(filter, AF_NETLINK, SOCK_DGRAM, NETLINK_SOCK_DIAG);
    if (self->server_url)
        allow_resolver(filter);
    if (uses_tcp(self) || self->server_url) {
        allow_socket(filter, AF_INET, SOCK_STREAM, IPPROTO_TCP);
        allow_socket(filter, AF_INET6, SOCK_STREAM, IPPROTO_TCP);
    }
    error = -seccomp_load(filter);
    seccomp_release(filter);
    free(names);
    return error;
}

/* ---- both ------------------------------------------------------------------------------------ */

static bool
has_worked(const char *part, int error)
{
    if (error)
        LOG(WARN, "gateway_unconfined", "missing=%s reason=%s", part, log_quote(strerror(error)));
    return !error;
}

bool
sandbox_enter(const struct sandbox *self)
{
    bool has_landlock;

    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    has_landlock = has_worked("landlock", restrict_files(self));
    return has_worked("seccomp", restrict_calls(self)) && has_landlock;
}
