#include "actors/gateways/watchdog.h"

#include "base/clock.h"
#include "base/system/program.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

/* We count intervals, so that a pause of the whole machine counts only once. */
enum { INTERVAL_MS = 5000, WAITS_MAX = 4 };

static void
signal_connections(const struct watchdog *self, bool is_on)
{
    const int flags = fcntl(self->listener, F_GETFL);

    fcntl(self->listener, F_SETOWN, getpid());
    fcntl(self->listener, F_SETFL, is_on ? flags | O_ASYNC : flags & ~O_ASYNC);
}

int
watchdog_start(struct watchdog *self, int listener)
{
    int ends[2], moved;

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) != 0)
        return -1;
    *self = (struct watchdog){ .socket = ends[0], .listener = listener, .is_wanted = true };
    moved = fcntl(ends[1], F_DUPFD_CLOEXEC, PROGRAM_WATCHDOG);
    close(ends[1]);
    return moved;
}

void
watchdog_stop(struct watchdog *self)
{
    if (self->socket < 0)
        return;
    signal_connections(self, false);
    close(self->socket);
    *self = (struct watchdog){ .socket = -1 };
}

void
watchdog_wake(struct watchdog *self)
{
    if (self->socket < 0)
        return;
    self->is_wanted = true;
    signal_connections(self, false); /* one signal for each ping is enough */
}

int
watchdog_work(struct watchdog *self)
{
    const uint64_t now_ms = clock_ms();
    char has_clients;

    if (self->waits > 0 && recv(self->socket, &has_clients, 1, 0) == 1) {
        self->waits = 0;
        self->is_wanted |= has_clients != 0;
    }
    if (self->waits == 0 && !self->is_wanted)
        return -1;
    if (now_ms < self->due_ms)
        return (int) (self->due_ms - now_ms);
    if (self->waits == 0) {
        self->is_wanted = false;
        signal_connections(self, true); /* the answer tells of all earlier connections */
        send(self->socket, "", 1, MSG_NOSIGNAL);
    }
    self->waits++;
    self->due_ms = now_ms + INTERVAL_MS;
    return INTERVAL_MS;
}

bool
watchdog_has_expired(const struct watchdog *self)
{
    return self->waits > WAITS_MAX;
}
