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
struct call {
    atomic_int users;
    int ended[2]; /* a pipe: a byte means that the results are ready */

    const struct backend_kind *kind;
    struct backend_args args; /* owns its strings */
    struct marker *wanted;    /* owned; NULL: change nothing */
    const char *path;         /* of a file to read instead; or NULL */
    size_t most_bytes;

    struct place place;
    struct bytes file;
    enum outcome outcome;
    struct report report;
};

static void
release(struct call *call)
{
    if (atomic_fetch_sub(&call->users, 1) > 1)
        return;
    close(call->ended[0]);
    close(call->ended[1]);
    backend_args_fini(&call->args);
    free(call->wanted);
    bytes_free(&call->file);
    free(call);
}

static void *
thread_main(void *arg)
{
    struct call *call = arg;
    ssize_t written;

    if (call->path)
        call->outcome = place_read_file(call->kind, &call->args, call->path, call->most_bytes,
            &call->file, &call->report);
    else if (call->wanted)
        call->outcome =
            place_mark(call->kind, NULL, &call->args, call->wanted, &call->place, &call->report);
    else
        call->outcome = place_inspect(call->kind, &call->args, &call->place, &call->report);
    written = write(call->ended[1], "", 1);
    assert(written == 1);
    (void) written;
    release(call);
    return NULL;
}

/* Allocate a call for two threads. NULL: no pipe could be created. */
static struct call *
call_new(const struct backend_kind *kind, const struct backend_args *args,
    const struct marker *wanted)
{
    struct call *call = memory_new(sizeof *call);

    if (pipe2(call->ended, O_CLOEXEC) != 0) {
        free(call);
        return NULL;
    }
    call->users = 2;
    call->kind = kind;
    if (wanted)
        call->wanted = memory_copy(wanted, sizeof *wanted);
    backend_args_copy(&call->args, args);
    return call;
}

/* Wait for the result. The timeout is that of poll(), because a clock may be set. */
static bool
has_ended(const struct call *call, int timeout_ms)
{
    struct pollfd ended = { .fd = call->ended[0], .events = POLLIN };
    char byte;
    int count;

    do
        count = poll(&ended, 1, timeout_ms);
    while (count < 0 && errno == EINTR);
    return count == 1 && read(call->ended[0], &byte, 1) == 1;
}

/* Start a call in a new thread. Accepts NULL. */
static struct call *
begin(struct call *call)
{
    pthread_t thread;
    int failed;

    if (!call)
        return NULL;
    failed = pthread_create(&thread, NULL, thread_main, call);
    assert(!failed);
    pthread_detach(thread);
    return call;
}

/* Run and release a call, which may be NULL. `place` and `file` get its results, if it ends in time. */
static enum outcome
run(struct call *call, const struct backend_args *args, int timeout_ms, struct place *place,
    struct bytes *file, struct report *report)
{
    enum outcome outcome;

    *place = (struct place){ .is_empty = false };
    if (!begin(call))
        return report_errno(report, errno, "%s: cannot be examined", args->name);
    if (has_ended(call, timeout_ms)) {
        *place = call->place;
        *report = call->report;
        outcome = call->outcome;
        if (file)
            bytes_add(file, bytes_view(&call->file));
    } else {
        outcome = report_set(report, RETRY, CAUSE_TIMEOUT, "%s: %.200s does not answer", args->name,
            args->place);
    }
    release(call);
    return outcome;
}

enum outcome
timed_place_call(const struct backend_kind *kind, const struct backend_args *args,
    const struct marker *wanted, int timeout_ms, struct place *place, struct report *report)
{
    return run(call_new(kind, args, wanted), args, timeout_ms, place, nullptr, report);
}

enum outcome
timed_place_read(const struct backend_kind *kind, const struct backend_args *args, const char *path,
    size_t most_bytes, struct bytes *file, struct report *report)
{
    struct call *call = call_new(kind, args, nullptr);
    struct place unused;

    if (call) {
        call->path = path;
        call->most_bytes = most_bytes;
    }
    return run(call, args, PLACE_TIMEOUT_MS, &unused, file, report);
}

void
timed_place_inspect_all(struct timed_inspection *inspections, size_t count, int timeout_ms)
{
    const uint64_t until_ms = clock_ms() + (uint64_t) timeout_ms;
    struct call **calls = memory_new((count + 1) * sizeof(struct call *));

    for (size_t i = 0; i < count; i++)
        calls[i] = begin(call_new(inspections[i].kind, &inspections[i].args, NULL));
    for (size_t i = 0; i < count; i++) {
        const uint64_t now = clock_ms();

        inspections[i].place = (struct place){ .is_empty = false };
        if (!calls[i])
            continue;
        if (has_ended(calls[i], now < until_ms ? (int) (until_ms - now) : 0) &&
            calls[i]->outcome == DONE)
            inspections[i].place = calls[i]->place;
        release(calls[i]);
    }
    free(calls);
}
