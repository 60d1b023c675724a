/*
 * timed_place - replaces the thread that inspects a place (actors/server/places/timed_place.c).
 */

#include "actors/server/places/timed_place.h"

#include "base/memory.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/threads.h"
#include "tests/sim/world.h"

#include <poll.h>

enum { MS_NS = 1000000 };

struct inspection {
    const struct backend_kind *kind;
    struct backend_args args;    /* owns its strings */
    const struct marker *wanted; /* NULL: only inspect */
    bool has_ended, is_given_up;
    struct place place;
    enum outcome outcome;
    struct report report;
};

static void
inspect(void *arg)
{
    struct inspection *self = arg;

    self->outcome = self->wanted
        ? place_mark(self->kind, NULL, &self->args, self->wanted, &self->place, &self->report)
        : place_inspect(self->kind, &self->args, &self->place, &self->report);
    self->has_ended = true;
}

/*
 * Inspect a place in a thread.  Actors continue meanwhile.  The result is never freed, because the
 * thread may never finish.
 */
static struct inspection *
inspect_in_thread(const struct inspection *given, uint64_t timeout_ns)
{
    const uint64_t until_ns = sim_now_ns() + timeout_ns;
    struct inspection *self = memory_new(sizeof *self);

    *self = *given;
    backend_args_copy(&self->args, &given->args);
    if (given->wanted)
        self->wanted = memory_copy(given->wanted, sizeof *given->wanted);
    sim_thread_new(inspect, self, 0);
    while (!self->has_ended && sim_now_ns() < until_ns)
        poll(NULL, 0, 1);
    self->is_given_up = !self->has_ended;
    return self;
}

static void
inspect_here(struct inspection *self, uint64_t timeout_ns)
{
    struct sim_clock *clock = sim_clock();
    const uint64_t began_ns = clock->ahead_ns;

    inspect(self);
    self->is_given_up = clock->ahead_ns - began_ns > timeout_ns;
    if (self->is_given_up)
        clock->ahead_ns = began_ns + timeout_ns;
}

enum outcome
timed_place_call(const struct backend_kind *kind, const struct backend_args *args,
    const struct marker *wanted, int timeout_ms, struct place *place, struct report *report)
{
    const uint64_t timeout_ns = (uint64_t) timeout_ms * MS_NS;
    struct inspection here = { .kind = kind, .args = *args, .wanted = wanted }, *ended = &here;

    if (settings_waits(&world->script.settings))
        ended = inspect_in_thread(&here, timeout_ns);
    else
        inspect_here(&here, timeout_ns);
    if (ended->is_given_up) {
        *place = (struct place){ .is_empty = false };
        return report_set(report, RETRY, CAUSE_TIMEOUT, "%s: %.200s does not answer", args->name,
            args->place);
    }
    *place = ended->place;
    *report = ended->report;
    return ended->outcome;
}

enum outcome
timed_place_read(const struct backend_kind *kind, const struct backend_args *args, const char *path,
    size_t most_bytes, struct bytes *file, struct report *report)
{
    return place_read_file(kind, args, path, most_bytes, file, report);
}

/* Inspect the places in turn.  A world has one thread, so the places share the time. */
void
timed_place_inspect_all(struct timed_inspection *inspections, size_t count, int timeout_ms)
{
    struct report ignored;

    for (size_t i = 0; i < count; i++)
        if (timed_place_call(inspections[i].kind, &inspections[i].args, NULL,
                timeout_ms / (int) count, &inspections[i].place, &ignored) != DONE)
            inspections[i].place = (struct place){ .is_empty = false };
}
