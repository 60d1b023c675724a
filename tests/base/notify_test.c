#include "base/system/notify.h"

#include "tests/check.h"

#include <stddef.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* A service manager that listens at `path`. The first byte may be an '@'. */
static int
listen_at(const char *path)
{
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    int fd = socket(AF_UNIX, SOCK_DGRAM, 0);

    strcpy(address.sun_path, path);
    if (*path == '@')
        address.sun_path[0] = '\0';
    check(bind(fd, (struct sockaddr *) &address,
              (socklen_t) (offsetof(struct sockaddr_un, sun_path) + strlen(path))) == 0);
    check(setenv("NOTIFY_SOCKET", path, 1) == 0);
    return fd;
}

static void
the_service_manager_is_notified_once(void)
{
    char path[64], captured[32] = "";

    for (int i = 0; i < 2; i++) {
        int fd;

        snprintf(path, sizeof path, "%s/knarr-notify-%d", i ? "/tmp" : "@", (int) getpid());
        fd = listen_at(path);
        notify_ready();
        notify_ready();
        check(recv(fd, captured, sizeof captured, MSG_DONTWAIT) == 7 &&
            memcmp(captured, "READY=1", 7) == 0);
        check(recv(fd, captured, sizeof captured, MSG_DONTWAIT) < 0);
        close(fd);
    }
    check(unlink(path) == 0);
}

static void
without_a_manager_nothing_happens(void)
{
    unsetenv("NOTIFY_SOCKET");
    notify_ready();
    check(setenv("NOTIFY_SOCKET", "/nonexistent/socket", 1) == 0);
    notify_ready();
}

static const struct test tests[] = {
    { "the service manager is notified once", the_service_manager_is_notified_once },
    { "without a manager nothing happens", without_a_manager_nothing_happens },
};

TEST_MAIN(tests)
