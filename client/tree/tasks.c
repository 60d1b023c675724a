#include "client/tree/tasks.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/system/fiber.h"
#include "client/session.h"
#include "client/tree/shared_sync.h"

#include <assert.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
    TASKS_MAX = 256,
    CHANNELS_MAX = 32,
    CLIENTS_PART = 16,
    BATCH_BYTES =
        64 << 20, /* that a batch may need on the disk beside the files that it replaces */
    FLIGHT_BYTES = 8 << 20, /* so that the transfers do not starve each other on a slow link */
};

/* The connections for one task at a time. */
struct channel {
    struct knarr *reader, *writer;
    const struct task *user; /* or NULL */
};

enum task_state { ENDED, NEW, RUNS, AWAITS_CHANNEL, AWAITS_SERVER, AWAITS_SYNC, AWAITS_TURN };

struct task {
    struct fiber *fiber; /* also runs the later tasks in this place of the array */
    bool is_woken;
    enum task_state state;

    char *path;
    uint64_t bytes;
    task_run *run;
    void *arg;
    const struct task *parent; /* or NULL */

    struct channel *channel; /* that it has used, and must use again; or NULL */
    int sockets[SESSION_SOCKETS];
    uint64_t until_ms;
    int sync_error;
};

struct tasks {
    struct fibers fibers;
    struct task all[TASKS_MAX], *running;
    size_t count, count_max;
    uint64_t bytes, flying_bytes; /* of all tasks; of those that are using a channel */
    uint64_t flying_bytes_max;
    struct channel channels[CHANNELS_MAX];
    size_t channel_count, channels_max, used_channels;
    bool is_connecting;
    struct shared_sync *sync;
};

/* ---- in a task ------------------------------------------------------------------------------- */

/* False: tasks_free() has been called. */
static bool
suspend(struct task *task, enum task_state state)
{
    task->state = state;
    task->is_woken = false;
    return fiber_wait(task->fiber, &task->is_woken);
}

static void
await_server(void *tasks, const int sockets[SESSION_SOCKETS], uint64_t until_ms)
{
    struct task *task = ((struct tasks *) tasks)->running;

    memcpy(task->sockets, sockets, sizeof task->sockets);
    task->until_ms = until_ms;
    suspend(task, AWAITS_SERVER);
}

/* Let the connections suspend the running task instead of the thread; with NULL, end that. */
static void
set_waits(const struct channel *channel, struct tasks *self)
{
    const struct session_wait wait = { self ? await_server : NULL, self };

    channel->reader->wait = wait;
    if (channel->writer)
        channel->writer->wait = wait;
}

static void
close_channel(struct channel *channel)
{
    knarr_close(&channel->reader);
    knarr_close(&channel->writer);
}

/*
 * Open another channel. We open one at a time, because the server limits the handshakes. If that
 * fails, we do with the channels that we have.
 */
static void
add_channel(struct tasks *self)
{
    const struct channel *first = self->channels;
    struct channel channel = { session_duplicate(first->reader),
        .writer = first->writer ? session_duplicate(first->writer) : NULL };
    struct report ignored;

    self->is_connecting = true;
    set_waits(&channel, self);
    if (session_open(channel.reader, &ignored) == DONE &&
        (!channel.writer || session_open(channel.writer, &ignored) == DONE)) {
        self->channels[self->channel_count++] = channel;
    } else {
        close_channel(&channel);
        self->channels_max = self->channel_count;
    }
    self->is_connecting = false;
}

static bool
may_add_channel(const struct tasks *self)
{
    return self->used_channels == self->channel_count && self->channel_count < self->channels_max &&
        !self->is_connecting;
}

static bool
has_room_for(const struct tasks *self, const struct task *task)
{
    return self->used_channels == 0 || self->flying_bytes + task->bytes <= self->flying_bytes_max;
}

static bool
may_take_channel(const struct tasks *self, const struct task *task)
{
    return has_room_for(self, task) &&
        (task->channel ? !task->channel->user : self->used_channels < self->channel_count);
}

static void
take_channel(struct tasks *self, struct task *task)
{
    if (!task->channel && may_add_channel(self))
        add_channel(self);
    if (!may_take_channel(self, task))
        suspend(task, AWAITS_CHANNEL);
    if (!task->channel)
        for (task->channel = self->channels; task->channel->user;)
            task->channel++;
    task->channel->user = task;
    self->used_channels++;
    self->flying_bytes += task->bytes;
}

static void
release_channel(struct tasks *self, const struct task *task)
{
    task->channel->user = NULL;
    self->used_channels--;
    self->flying_bytes -= task->bytes;
}

/* Wait, and lend our channel to other tasks meanwhile. */
static void
step_aside(struct tasks *self, enum task_state state)
{
    struct task *task = self->running;

    release_channel(self, task);
    suspend(task, state);
    take_channel(self, task);
}

int
tasks_sync(struct tasks *self, int fd)
{
    struct task *task = self ? self->running : nullptr;
    int error;

    if (!task)
        return shared_sync_alone(fd);
    tasks_sync_later(self, fd, NULL);
    step_aside(self, AWAITS_SYNC);
    error = task->sync_error;
    task->sync_error = 0;
    return error;
}

void
tasks_sync_later(struct tasks *self, int fd, int *error)
{
    assert(error || self->running);
    if (self)
        shared_sync_add(self->sync, fd, error ? error : &self->running->sync_error);
    else if (!*error)
        *error = shared_sync_alone(fd);
}

void
tasks_await_turn(struct tasks *self)
{
    if (self && self->running)
        step_aside(self, AWAITS_TURN);
}

static enum outcome
run_tasks(struct fiber *fiber, void *tasks, void *arg, struct report *report)
{
    struct task *task = arg;

    (void) report;
    task->fiber = fiber;
    while (suspend(task, ENDED)) {
        take_channel(tasks, task);
        task->run(task->arg, task->channel->reader, task->channel->writer);
        release_channel(tasks, task);
    }
    return DONE;
}

/* ---- the scheduler --------------------------------------------------------------------------- */

static void
resume(struct tasks *self, struct task *task)
{
    self->running = task;
    task->state = RUNS;
    task->is_woken = true;
    fiber_wake(task->fiber);
    self->running = NULL;
}

static bool
is_ready(const struct tasks *self, const struct task *task)
{
    if (task->state == NEW && (!task->parent || task->parent->state == ENDED))
        return may_take_channel(self, task) || (may_add_channel(self) && has_room_for(self, task));
    return task->state == AWAITS_CHANNEL && may_take_channel(self, task);
}

/* Each of these steps returns true if a task has gone on. */
static bool
resume_ready(struct tasks *self)
{
    bool has_resumed = false;

    for (struct task *task = self->all; task < self->all + self->count; task++)
        if (is_ready(self, task)) {
            resume(self, task);
            has_resumed = true;
        }
    return has_resumed;
}

static bool
resume_answered(struct tasks *self)
{
    struct pollfd waits[CHANNELS_MAX + 1][SESSION_SOCKETS];
    struct task *waiting[CHANNELS_MAX + 1];
    uint64_t until_ms = UINT64_MAX, now_ms = clock_ms();
    size_t count = 0;

    for (struct task *task = self->all; task < self->all + self->count; task++) {
        if (task->state != AWAITS_SERVER)
            continue;
        for (size_t i = 0; i < SESSION_SOCKETS; i++)
            waits[count][i] = (struct pollfd){ task->sockets[i], POLLIN, 0 };
        waiting[count++] = task;
        until_ms = MIN(until_ms, task->until_ms);
    }
    if (count == 0)
        return false;
    poll((struct pollfd *) waits, count * SESSION_SOCKETS,
        until_ms > now_ms ? (int) MIN(until_ms - now_ms, INT32_MAX) : 0);
    now_ms = clock_ms();
    for (size_t i = 0; i < count; i++)
        if (waits[i][0].revents || waits[i][1].revents || waiting[i]->until_ms <= now_ms)
            resume(self, waiting[i]);
    return true;
}

static bool
resume_synced(struct tasks *self)
{
    bool has_waiting = false;

    shared_sync_run(self->sync);
    for (struct task *task = self->all; task < self->all + self->count; task++)
        if (task->state == AWAITS_SYNC) {
            resume(self, task);
            has_waiting = true;
        }
    return has_waiting;
}

static bool
resume_first(struct tasks *self)
{
    for (struct task *task = self->all; task < self->all + self->count; task++)
        if (task->state != ENDED) {
            assert(task->state == AWAITS_TURN);
            resume(self, task);
            return true;
        }
    return false;
}

void
tasks_run(struct tasks *self)
{
    assert(!self->running);
    set_waits(self->channels, self);
    while (resume_ready(self) || resume_answered(self) || resume_synced(self) || resume_first(self))
        ;
    set_waits(self->channels, NULL);
    for (size_t i = 0; i < self->count; i++)
        free(self->all[i].path);
    self->count = self->bytes = 0;
}

static const struct task *
find_parent(const struct tasks *self, const char *path)
{
    for (size_t i = self->count; i-- > 0;)
        if (path_is_under(view_of(path), view_of(self->all[i].path)))
            return &self->all[i];
    return NULL;
}

void
tasks_add(struct tasks *self, const char *path, uint64_t bytes, task_run *run, void *arg)
{
    struct task *task;

    bytes = MIN(bytes, BATCH_BYTES + 1);
    if (self->count == self->count_max || self->bytes + bytes > BATCH_BYTES)
        tasks_run(self);
    task = &self->all[self->count];
    if (!task->fiber)
        fiber_start(&self->fibers, run_tasks, NULL, task);
    *task = (struct task){ task->fiber, .state = NEW, .path = view_dup(view_of(path)),
        .bytes = bytes, .run = run, .arg = arg, .parent = find_parent(self, path) };
    self->count++;
    self->bytes += bytes;
}

/* A full server would end other sessions for ours, so we take only a small part of its places. */
static size_t
count_channels(const struct tasks *self)
{
    const struct channel *first = self->channels;
    const uint64_t offered = first->reader->clients_max / CLIENTS_PART / (first->writer ? 2 : 1);
    const size_t wanted = self->count_max * CHANNELS_MAX / TASKS_MAX;

    return MAX(first->reader->clients_max > 0 ? MIN(wanted, offered) : wanted, 1);
}

struct tasks *
tasks_new(struct knarr *reader, struct knarr *writer)
{
    struct tasks *self = memory_new(sizeof *self);

    self->fibers = (struct fibers){ .owner = self, .limit = TASKS_MAX };
    self->count_max = local_files_at_once(TASKS_MAX);
    self->channels[self->channel_count++] = (struct channel){ reader, writer, NULL };
    self->channels_max = count_channels(self);
    self->flying_bytes_max = FLIGHT_BYTES;
    self->sync = shared_sync_new();
    return self;
}

void
tasks_set_flight(struct tasks *self, uint64_t bytes)
{
    self->flying_bytes_max = bytes;
}

void
tasks_free(struct tasks **tasks)
{
    struct tasks *self = *tasks;

    if (!self)
        return;
    assert(self->count == 0);
    fibers_cancel(&self->fibers);
    for (size_t i = 1; i < self->channel_count; i++)
        close_channel(&self->channels[i]);
    shared_sync_free(&self->sync);
    free(self);
    *tasks = NULL;
}
