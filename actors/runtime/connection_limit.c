#include "actors/runtime/connection_limit.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"

#include <assert.h>
#include <czmq.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uthash.h>

enum {
    ENDPOINT_BYTES = 64,
    WELCOME_TIMEOUT_MS = 30000, /* for a connection to be welcomed */
    HURRIED_TIMEOUT_MS = 2000,
    CHECK_MS = 1000,        /* interval of the check for these timeouts */
    CLOSE_TIMEOUT_MS = 200, /* longest wait in connection_limit_close() */
    CLOSE_POLL_MS = 5,
};

/* A connection that is not welcomed yet. */
struct connection {
    UT_hash_handle hh; /* by descriptor; oldest first */
    int descriptor;
    uint64_t until_ms;
};

/*
 * The monitor reports a connection before its first message can be received. So a thread that holds
 * the lock and has read all events knows every peer that sent a message. The thread never confuses
 * a peer with an earlier peer that had the same descriptor.
 */
struct connection_limit {
    void *socket; /* not owned */
    pthread_t thread;
    int wakeup; /* an eventfd; wakes the thread for an event that another thread has read */
    pthread_mutex_t lock; /* protects the fields below */
    zsock_t *monitor;     /* receives the monitor's events */
    struct connection *pending;
    size_t count, count_max;
    bool is_full; /* the limit was exceeded and logged */
    bool is_stopped;
};

/*
 * A monitor event: its number and the descriptor at that time. A second frame names the endpoint.
 */
struct event {
    uint16_t number;
    int descriptor;
};

static bool
receive(struct connection_limit *self, struct event *event)
{
    zframe_t *frame, *endpoint = NULL;
    int32_t value = -1;
    bool is_received = zsock_events(self->monitor) & ZMQ_POLLIN &&
        zsock_recv(self->monitor, "ff", &frame, &endpoint) == 0;

    if (!is_received)
        return false;
    *event = (struct event){ 0, -1 };
    if (frame && zframe_size(frame) == sizeof event->number + sizeof value) {
        memcpy(&event->number, zframe_data(frame), sizeof event->number);
        memcpy(&value, zframe_data(frame) + sizeof event->number, sizeof value);
        event->descriptor = value;
    }
    zframe_destroy(&frame);
    zframe_destroy(&endpoint);
    return true;
}

static void
forget(struct connection_limit *self, int descriptor)
{
    struct connection *connection;

    HASH_FIND_INT(self->pending, &descriptor, connection);
    if (connection)
        HASH_DEL(self->pending, connection);
    free(connection);
}

/*
 * Count a new connection, and shut it down if the limit is exceeded. If the peer has disconnected
 * meanwhile, the descriptor may be in use again. For a file, shutdown() has no effect. A newer
 * connection is shut down in place of the old connection.
 */
static void
on_accepted(struct connection_limit *self, int descriptor)
{
    struct connection *connection;

    if (++self->count > self->count_max) {
        shutdown(descriptor, SHUT_RDWR);
        if (!self->is_full)
            LOG(WARN, "connections_refused", "most=%zu", self->count_max);
        self->is_full = true;
        return;
    }
    forget(self, descriptor);
    if (!self->pending)
        eventfd_write(self->wakeup, 1);
    connection = memory_new(sizeof *connection);
    connection->descriptor = descriptor;
    connection->until_ms = clock_ms() + WELCOME_TIMEOUT_MS;
    HASH_ADD_INT(self->pending, descriptor, connection);
}

static void
on_disconnected(struct connection_limit *self, int descriptor)
{
    forget(self, descriptor);
    if (self->count > 0)
        self->count--;
    if (self->count < self->count_max)
        self->is_full = false;
}

static void
receive_all(struct connection_limit *self)
{
    struct event event;

    while (!self->is_stopped && receive(self, &event)) {
        if (event.number == ZMQ_EVENT_ACCEPTED)
            on_accepted(self, event.descriptor);
        else if (event.number == ZMQ_EVENT_DISCONNECTED)
            on_disconnected(self, event.descriptor);
        self->is_stopped = event.number == ZMQ_EVENT_MONITOR_STOPPED;
    }
}

static void
close_expired(struct connection_limit *self)
{
    size_t count = 0;

    while (self->pending && clock_ms() >= self->pending->until_ms) {
        shutdown(self->pending->descriptor, SHUT_RDWR);
        forget(self, self->pending->descriptor);
        count++;
    }
    if (count > 0)
        LOG(WARN, "connections_silent", "count=%zu", count);
}

static void *
thread_main(void *arg)
{
    struct connection_limit *self = arg;
    struct pollfd fds[] = { { (int) zsock_fd(self->monitor), POLLIN, 0 },
        { self->wakeup, POLLIN, 0 } };
    bool is_stopped = false, has_pending;
    eventfd_t wakeups;

    while (!is_stopped) {
        pthread_mutex_lock(&self->lock);
        receive_all(self);
        eventfd_read(self->wakeup, &wakeups);
        close_expired(self);
        is_stopped = self->is_stopped;
        has_pending = self->pending != NULL;
        pthread_mutex_unlock(&self->lock);
        if (!is_stopped)
            poll(fds, 2, has_pending ? CHECK_MS : -1);
    }
    return NULL;
}

struct connection_limit *
connection_limit_open(void *socket, size_t connections_max)
{
    static atomic_uint opened; /* the name of the last monitor may still be in use */
    struct connection_limit *self = memory_new(sizeof *self);
    char endpoint[ENDPOINT_BYTES];
    int failed;

    self->socket = socket;
    self->count_max = connections_max;
    snprintf(endpoint, sizeof endpoint, "inproc://knarr-connections/%u", opened++);
    failed = zmq_socket_monitor(socket, endpoint,
        ZMQ_EVENT_ACCEPTED | ZMQ_EVENT_DISCONNECTED | ZMQ_EVENT_MONITOR_STOPPED);
    assert(!failed);
    self->monitor = zsock_new(ZMQ_PAIR);
    self->wakeup = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    assert(self->monitor && self->wakeup >= 0);
    zsock_set_rcvhwm(self->monitor, 0);
    failed = zsock_connect(self->monitor, "%s", endpoint) ||
        pthread_mutex_init(&self->lock, NULL) ||
        pthread_create(&self->thread, NULL, thread_main, self);
    assert(!failed);
    return self;
}

void
connection_limit_welcome(struct connection_limit *self, int descriptor)
{
    pthread_mutex_lock(&self->lock);
    receive_all(self);
    forget(self, descriptor);
    pthread_mutex_unlock(&self->lock);
}

void
connection_limit_hurry(struct connection_limit *self)
{
    const uint64_t until_ms = clock_ms() + HURRIED_TIMEOUT_MS;

    pthread_mutex_lock(&self->lock);
    receive_all(self);
    for (struct connection *connection = self->pending; connection;
         connection = connection->hh.next)
        connection->until_ms = MIN(connection->until_ms, until_ms);
    pthread_mutex_unlock(&self->lock);
}

void
connection_limit_allow(struct connection_limit *self, size_t connections_max)
{
    pthread_mutex_lock(&self->lock);
    self->count_max = connections_max;
    pthread_mutex_unlock(&self->lock);
}

static bool
is_empty(struct connection_limit *self)
{
    bool has_no_connection;

    pthread_mutex_lock(&self->lock);
    receive_all(self);
    has_no_connection = self->count == 0;
    pthread_mutex_unlock(&self->lock);
    return has_no_connection;
}

bool
connection_limit_restrict(const char *endpoint)
{
    const char *path = endpoint + strlen("ipc://");
    struct stat found;

    if (strncmp(endpoint, "ipc://", strlen("ipc://")) != 0 || *path == '@') /* it has no file */
        return true;
    if (stat(path, &found) != 0)
        return false;
    return (found.st_mode & 077) == 070 || chmod(path, 0600) == 0;
}

/*
 * Wait briefly until all clients have left. If the last answer and the disconnect reach a client
 * together, its libzmq may drop the answer: with ZMQ_IMMEDIATE, or if its queue is full.
 */
static void
await_disconnects(struct connection_limit *self)
{
    const uint64_t until_ms = clock_ms() + CLOSE_TIMEOUT_MS;

    while (!is_empty(self) && clock_ms() < until_ms)
        poll(NULL, 0, CLOSE_POLL_MS);
}

void
connection_limit_close(struct connection_limit **limit)
{
    struct connection_limit *self = *limit;

    *limit = NULL;
    if (!self)
        return;
    await_disconnects(self);
    zmq_socket_monitor(self->socket, NULL, 0);
    pthread_join(self->thread, NULL);
    while (self->pending)
        forget(self, self->pending->descriptor);
    pthread_mutex_destroy(&self->lock);
    zsock_destroy(&self->monitor);
    close(self->wakeup);
    free(self);
}
