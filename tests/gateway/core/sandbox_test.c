#include "gateway/core/sandbox.h"
#include "tests/check.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <sys/ptrace.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

static long landlock_version;
static struct sockaddr_in server, other_service;
static const struct sockaddr_un bus = { AF_UNIX, "bus" };

static void
listen_anywhere(struct sockaddr_in *address)
{
    const int fd = socket(AF_INET, SOCK_STREAM, 0);

    *address =
        (struct sockaddr_in){ .sin_family = AF_INET, .sin_addr = { htonl(INADDR_LOOPBACK) } };
    check(bind(fd, (void *) address, sizeof *address) == 0 && listen(fd, 1) == 0);
    check(getsockname(fd, (void *) address, &(socklen_t){ sizeof *address }) == 0);
}

static bool
reaches(const struct sockaddr_in *address)
{
    return connect(socket(AF_INET, SOCK_STREAM, IPPROTO_TCP), (const void *) address,
               sizeof *address) == 0;
}

static bool
is_denied(const char *path, int flags)
{
    return open(path, flags, 0600) < 0 && errno == EACCES;
}

static void
attack_files(void)
{
    char environment[64];

    snprintf(environment, sizeof environment, "/proc/%d/environ", (int) getppid());
    check(is_denied("key", O_RDONLY) && is_denied("/proc/self/cwd/key", O_RDONLY));
    check(is_denied(environment, O_RDONLY) && is_denied("/etc/passwd", O_RDONLY));
    check(is_denied("primary/file", O_WRONLY) && is_denied("primary/new", O_CREAT | O_WRONLY));
    check(unlinkat(AT_FDCWD, "primary/file", 0) != 0);
    check(landlock_version < 4 || !reaches(&other_service));
    check(landlock_version < 9 ||
        connect(socket(AF_UNIX, SOCK_STREAM, 0), (const void *) &bus, sizeof bus) != 0);
}

static void *
attack(void *unused)
{
    struct iovec memory = { &server, 1 };

    check(open("primary/file", O_RDONLY) >= 0 && open("uploads/body", O_CREAT | O_RDWR, 0600) >= 0);
    check(open("/proc/self/stat", O_RDONLY) >= 0 && reaches(&server));
    if (landlock_version > 0)
        attack_files();
    else
        fprintf(stderr, "left out: this kernel has no Landlock\n");
    check(link("key", "uploads/key") != 0 && chmod("key", 0644) != 0 && truncate("key", 0) != 0);
    check(open("key", O_ACCMODE | O_TRUNC) < 0 && errno == ENOSYS);
    check(execl("/bin/false", "false", NULL) != 0 && fork() < 0);
    check(kill(getppid(), 0) != 0 && ptrace(PTRACE_SEIZE, getppid(), 0, 0) != 0);
    check(process_vm_readv(getppid(), &memory, 1, &memory, 1, 0) < 0);
    check(socket(AF_INET, SOCK_DGRAM, 0) < 0);
    check(fcntl(socket(AF_UNIX, SOCK_STREAM, 0), F_SETOWN, getppid()) != 0);
    check(fcntl(open("primary/file", O_RDONLY), F_SETLEASE, F_RDLCK) != 0);
    return unused;
}

static _Noreturn void
enter_and_attack(void)
{
    const int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    char endpoint[64];
    pthread_t thread;

    check(bind(fd, (const void *) &bus, sizeof bus) == 0 && listen(fd, 1) == 0);
    listen_anywhere(&server);
    listen_anywhere(&other_service);
    snprintf(endpoint, sizeof endpoint, "tcp://127.0.0.1:%d", ntohs(server.sin_port));
    check(sandbox_enter(&(struct sandbox){ endpoint, "primary", "uploads", .server_url = NULL }) ==
        (landlock_version > 0));
    check(pthread_create(&thread, NULL, attack, NULL) == 0 && pthread_join(thread, NULL) == 0);
    _exit(0);
}

static void
an_attacker_stays_inside(void)
{
    char directory[] = "/tmp/knarr-sandbox-XXXXXX";
    int status;

    landlock_version = syscall(SYS_landlock_create_ruleset, NULL, 0, 1);
    check(mkdtemp(directory) && chdir(directory) == 0);
    check(system("mkdir primary uploads && touch key primary/file") == 0);
    if (fork() == 0)
        enter_and_attack();
    check(wait(&status) > 0);
    check(system("rm -r primary uploads key bus") == 0 && rmdir(directory) == 0);
    check(status == 0);
}

static const struct test tests[] = {
    { "an attacker reaches no other file, process or address", an_attacker_stays_inside },
};

TEST_MAIN(tests)
