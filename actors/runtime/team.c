#include "actors/runtime/team.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/system/thread.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/timerfd.h>
#include <unistd.h>
#include <utlist.h>

enum { TAKE_OVER_MS = 5, EVENTS_MAX = 16, NAP_MAX_MS = 3600000 };

/* The data of an event: the member's index above the signal's bits, or one of the team's own. */
enum { SIGNAL_BITS = 8, EVENT_TIMER = 0xfffe, EVENT_WAKEUP = 0xffff };

struct letter {
    struct letter *prev, *next;
    struct envelope *envelope;
};

struct runner {
    struct team *team;
    struct thread *thread;
};

struct member {
    struct team *team;
    char *name;
    member_turn *turn; /* NULL: not started, or ended */
    void *arg;
    bool is_in_turn;
    unsigned signals;
    uint64_t due_ms;
    struct letter *letters;
    struct runner *last; /* took the last turn, and ends */
};

struct team {
    struct mutex mutex; /* for the team and all members; not held during a turn */
    struct condition *ended;
    int events, timer;     /* epoll and timerfd */
    struct wakeup *wakeup; /* each signal ends the wait of one thread */
    uint64_t timer_ms;     /* the timer's time; or NO_DEADLINE */
    unsigned waiting;      /* threads in epoll_wait() */
    size_t count;
    struct member members[];
};

/* ---- descriptors and the timer -------------------------------------------------------------- */

static void
watch(struct team *team, int fd, uint32_t events, uint32_t data)
{
    struct epoll_event event = { .events = events, .data.u32 = data };

    if (epoll_ctl(team->events, EPOLL_CTL_MOD, fd, &event) != 0 &&
        epoll_ctl(team->events, EPOLL_CTL_ADD, fd, &event) != 0) {
        perror("cannot watch a descriptor"); /* the kernel has no memory */
        abort();
    }
}

static uint32_t
event_of(const struct member *member, unsigned signal)
{
    return (uint32_t) (member - member->team->members) << SIGNAL_BITS | signal;
}

void
member_watch(struct member *member, int fd, unsigned signal)
{
    watch(member->team, fd, EPOLLIN | EPOLLET, event_of(member, signal));
}

void
member_watch_once(struct member *member, const struct pollfd *fd, unsigned signal)
{
    watch(member->team, fd->fd, (uint32_t) fd->events | EPOLLONESHOT, event_of(member, signal));
}

static bool
is_idle(const struct member *member)
{
    return member->turn && !member->is_in_turn;
}

/* A timer that is too early stays: a wake-up without work costs less than a call for each turn. */
static void
set_timer(struct team *team, uint64_t now_ms)
{
    uint64_t due_ms = NO_DEADLINE, left_ms;
    struct itimerspec time = { 0 };

    for (size_t i = 0; i < team->count; i++)
        if (is_idle(&team->members[i]) && team->members[i].due_ms < due_ms)
            due_ms = team->members[i].due_ms;
    if (due_ms == NO_DEADLINE || (now_ms < team->timer_ms && team->timer_ms <= due_ms))
        return;
    left_ms = due_ms > now_ms ? due_ms - now_ms : 0;
    left_ms = left_ms < NAP_MAX_MS ? left_ms : NAP_MAX_MS;
    time.it_value.tv_sec = (time_t) (left_ms / 1000);
    time.it_value.tv_nsec = (long) (left_ms % 1000) * 1000000 + 1; /* 0 would stop the timer */
    timerfd_settime(team->timer, 0, &time, NULL);
    team->timer_ms = now_ms + left_ms;
}

static void
collect_events(struct team *team, int timeout_ms)
{
    struct epoll_event events[EVENTS_MAX];
    int count;

    team->waiting++;
    mutex_unlock(&team->mutex);
    count = epoll_wait(team->events, events, EVENTS_MAX, timeout_ms);
    mutex_lock(&team->mutex);
    team->waiting--;
    for (int i = 0; i < count; i++) {
        const uint32_t data = events[i].data.u32;

        if (data == EVENT_TIMER)
            team->timer_ms = NO_DEADLINE;
        else if (data != EVENT_WAKEUP)
            team->members[data >> SIGNAL_BITS].signals |= data & ((1u << SIGNAL_BITS) - 1);
    }
}

/* ---- turns ---------------------------------------------------------------------------------- */

/* The first member with work, from the index `from` on, and in a circle. */
static struct member *
find_ready(struct team *team, size_t from, uint64_t now_ms)
{
    for (size_t i = 0; i < team->count; i++) {
        struct member *member = &team->members[(from + i) % team->count];

        if (is_idle(member) && (member->letters || member->signals || member->due_ms <= now_ms))
            return member;
    }
    return NULL;
}

/*
 * Unlock the mutex, and leave the idle members to the other threads. A thread that is neither in a
 * turn nor waiting finds the ready members by itself.
 */
static void
unlock_for_others(struct team *team)
{
    const uint64_t now_ms = clock_ms();
    const bool has_ready = find_ready(team, 0, now_ms) != NULL;
    const bool wakes = has_ready && team->waiting > 0;

    if (!has_ready)
        set_timer(team, now_ms);
    mutex_unlock(&team->mutex);
    if (wakes)
        wakeup_set(team->wakeup);
}

void
team_hand_over(struct team *team)
{
    mutex_lock(&team->mutex);
    unlock_for_others(team);
}

/* While no other thread waits for events, this thread collects the events between its turns. */
static struct member *
await_ready(struct team *team, size_t from)
{
    uint64_t now_ms = clock_ms();
    struct member *member = find_ready(team, from, now_ms);

    if (member && team->waiting > 0)
        return member;
    do {
        if (!member)
            set_timer(team, now_ms);
        collect_events(team, member ? 0 : -1);
        now_ms = clock_ms();
        member = find_ready(team, from, now_ms);
    } while (!member);
    return member;
}

/* False: this was the member's last turn. */
static bool
take_turn(struct member *member)
{
    const unsigned signals = member->signals;
    uint64_t due_ms;

    member->is_in_turn = true;
    member->signals = 0;
    member->due_ms = NO_DEADLINE;
    unlock_for_others(member->team);
    due_ms = member->turn(member->arg, signals);
    mutex_lock(&member->team->mutex);
    member->is_in_turn = false;
    if (due_ms < member->due_ms)
        member->due_ms = due_ms;
    return due_ms != MEMBER_HAS_ENDED;
}

static void
run(void *arg)
{
    struct runner *runner = arg;
    struct team *team = runner->team;
    struct member *member;
    size_t from = 0;

    prctl(PR_SET_NAME, team->count > 1 ? "team" : team->members[0].name); /* for top and perf */
    mutex_lock(&team->mutex);
    do {
        member = await_ready(team, from);
        from = (size_t) (member - team->members) + 1;
    } while (take_turn(member));
    member->turn = NULL;
    member->last = runner;
    condition_wake(team->ended);
    unlock_for_others(team);
}

/* ---- members -------------------------------------------------------------------------------- */

bool
member_start(struct member *member, member_turn *turn, void *arg)
{
    struct runner *runner = memory_new(sizeof *runner);
    bool has_thread;

    runner->team = member->team;
    mutex_lock(&member->team->mutex);
    runner->thread = thread_start(run, runner);
    has_thread = runner->thread != NULL;
    member->turn = has_thread ? turn : NULL;
    member->arg = arg;
    member->due_ms = 0;
    mutex_unlock(&member->team->mutex);
    if (!has_thread)
        free(runner);
    return has_thread;
}

void
member_wake(struct member *member)
{
    mutex_lock(&member->team->mutex);
    member->due_ms = 0;
    unlock_for_others(member->team);
}

bool
member_await_end(struct member *member, uint64_t until_ms)
{
    struct team *team = member->team;
    struct runner *last;

    mutex_lock(&team->mutex);
    while (!member->last && clock_ms() < until_ms)
        condition_wait(team->ended, &team->mutex, until_ms);
    last = member->last;
    member->last = NULL;
    mutex_unlock(&team->mutex);
    if (!last)
        return false;
    thread_join(&last->thread);
    free(last);
    return true;
}

void
member_post(struct member *member, struct envelope *take)
{
    struct letter *letter = memory_new(sizeof *letter);

    letter->envelope = take;
    mutex_lock(&member->team->mutex);
    if (!member->letters && is_idle(member)) {
        const uint64_t now_ms = clock_ms();

        if (now_ms + TAKE_OVER_MS < member->due_ms)
            member->due_ms = now_ms + TAKE_OVER_MS;
        set_timer(member->team, now_ms);
    }
    DL_APPEND(member->letters, letter);
    mutex_unlock(&member->team->mutex);
}

struct envelope *
member_take(struct member *member)
{
    struct envelope *envelope;
    struct letter *letter;

    mutex_lock(&member->team->mutex);
    letter = member->letters;
    if (letter)
        DL_DELETE(member->letters, letter);
    mutex_unlock(&member->team->mutex);
    envelope = letter ? letter->envelope : NULL;
    free(letter);
    return envelope;
}

/* ---- the team ------------------------------------------------------------------------------- */

struct member *
team_member(struct team *team, const char *name)
{
    for (size_t i = 0; i < team->count; i++)
        if (strcmp(team->members[i].name, name) == 0)
            return &team->members[i];
    return NULL;
}

struct team *
team_new(const char *const *names, size_t count, struct report *report)
{
    struct team *team = memory_new(sizeof *team + count * sizeof *team->members);

    mutex_init(&team->mutex);
    team->ended = condition_new();
    team->timer_ms = NO_DEADLINE;
    team->count = count;
    for (size_t i = 0; i < count; i++)
        team->members[i] = (struct member){ .team = team, .name = view_dup(view_of(names[i])) };
    team->events = epoll_create1(EPOLL_CLOEXEC);
    team->timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    team->wakeup = wakeup_new();
    if (team->events < 0 || team->timer < 0 || !team->wakeup) {
        report_set(report, REFUSED, CAUSE_CONFIG, "cannot start %s: %s", names[0], strerror(errno));
        team_free(&team);
        return NULL;
    }
    /* Only the edges count, so no thread needs to read these descriptors. */
    watch(team, team->timer, EPOLLIN | EPOLLET, EVENT_TIMER);
    watch(team, wakeup_fd(team->wakeup), EPOLLIN | EPOLLET, EVENT_WAKEUP);
    return team;
}

void
team_free(struct team **team)
{
    struct team *self = *team;

    if (!self)
        return;
    for (size_t i = 0; i < self->count; i++) {
        struct member *member = &self->members[i];

        assert(!member->turn);
        while (member->letters) {
            struct envelope *envelope = member_take(member);

            envelope_close(&envelope);
        }
        free(member->name);
    }
    if (self->events >= 0)
        close(self->events);
    if (self->timer >= 0)
        close(self->timer);
    wakeup_free(&self->wakeup);
    condition_free(&self->ended);
    free(self);
    *team = NULL;
}
