#include "actors/server/places/timed_place.h"

#include "base/clock.h"
#include "base/memory.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Shared by two threads; the last thread frees the memory. */
struct look {
    atomic_int users;
    int ended[2]; /* a pipe: a byte means that the results are ready */

    const struct backend_kind *kind;
    struct backend_args args; /* owns its strings */
    struct marker *wanted;    /* owned; NULL: change nothing */

    struct place place;
    enum outcome outcome;
    struct report report;
};

static void
leave(struct look *look)
{
    if (atomic_fetch_sub(&look->users, 1) > 1)
        return;
    close(look->ended[0]);
    close(look->ended[1]);
    backend_args_fini(&look->args);
    free(look->wanted);
    free(look);
}

static void *
thread_main(void *arg)
{
    struct look *look = arg;
    ssize_t written;

    look->outcome = look->wanted
        ? place_mark(look->kind, &look->args, look->wanted, &look->place, &look->report)
        : place_inspect(look->kind, &look->args, &look->place, &look->report);
    written = write(look->ended[1], "", 1);
    assert(written == 1);
    (void) written;
    leave(look);
    return NULL;
}

/* Allocate a call for two threads. NULL: no pipe could be created. */
static struct look *
look_new(const struct backend_kind *kind, const struct backend_args *args,
    const struct marker *wanted)
{
    struct look *look = memory_new(sizeof *look);

    if (pipe2(look->ended, O_CLOEXEC) != 0) {
        free(look);
        return NULL;
    }
    look->users = 2;
    look->kind = kind;
    if (wanted)
        look->wanted = memory_copy(wanted, sizeof *wanted);
    backend_args_copy(&look->args, args);
    return look;
}

/* Wait for the result. The timeout is that of poll(), because a clock may be set. */
static bool
has_ended(const struct look *look, int timeout_ms)
{
    struct pollfd ended = { .fd = look->ended[0], .events = POLLIN };
    char byte;
    int count;

    do
        count = poll(&ended, 1, timeout_ms);
    while (count < 0 && errno == EINTR);
    return count == 1 && read(look->ended[0], &byte, 1) == 1;
}

/* Start a call in a new thread. NULL: no pipe could be created. */
static struct look *
begin(const struct backend_kind *kind, const struct backend_args *args, const struct marker *wanted)
{
    struct look *look = look_new(kind, args, wanted);
    pthread_t thread;
    int failed;

    if (!look)
        return NULL;
    failed = pthread_create(&thread, NULL, thread_main, look);
    assert(!failed);
    pthread_detach(thread);
    return look;
}

enum outcome
timed_place_call(const struct backend_kind *kind, const struct backend_args *args,
    const struct marker *wanted, int timeout_ms, struct place *place, struct report *report)
{
    struct look *look = begin(kind, args, wanted);
    enum outcome outcome;

    if (!look)
        return report_errno(report, errno, "%s: cannot look at it", args->name);
    if (has_ended(look, timeout_ms)) {
        *place = look->place;
        *report = look->report;
        outcome = look->outcome;
    } else {
        *place = (struct place){ .is_empty = false };
        outcome = report_set(report, RETRY, CAUSE_TIMEOUT, "%s: %.200s does not answer", args->name,
            args->place);
    }
    leave(look);
    return outcome;
}

void
timed_place_inspect_all(struct timed_inspection *questions, size_t count, int timeout_ms)
{
    const uint64_t until_ms = clock_ms() + (uint64_t) timeout_ms;
    struct look **looks = memory_new((count + 1) * sizeof(struct look *));

    for (size_t i = 0; i < count; i++)
        looks[i] = begin(questions[i].kind, &questions[i].args, NULL);
    for (size_t i = 0; i < count; i++) {
        const uint64_t now = clock_ms();

        questions[i].place = (struct place){ .is_empty = false };
        if (!looks[i])
            continue;
        if (has_ended(looks[i], now < until_ms ? (int) (until_ms - now) : 0) &&
            looks[i]->outcome == DONE)
            questions[i].place = looks[i]->place;
        leave(looks[i]);
    }
    free(looks);
}
