#include "tests/sim/bucket/driven.h"

#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/sockets.h"

uint64_t
sim_driven_due_ns(const struct sim_driven *driven)
{
    return driven->is_watched ? sim_wait_due_ns(&driven->wait) : UINT64_MAX;
}

void
sim_driven_watch(struct sim_driven *driven)
{
    struct pollfd fds[WATCHED_MAX];
    int timeout_ms = -1, count;

    driven->is_watched = driven->kind && driven->kind->watch && *driven->backend;
    if (!driven->is_watched)
        return;
    count = driven->kind->watch(*driven->backend, fds, WATCHED_MAX, &timeout_ms);
    sim_wait_fill(&driven->wait, fds, count, timeout_ms);
}

bool
sim_driven_turn(struct sim_driven *driven)
{
    const bool was_due = sim_driven_due_ns(driven) <= sim_now_ns();

    if (!driven->is_watched || !*driven->backend)
        return false;
    driven->kind->turn(*driven->backend);
    return was_due;
}
