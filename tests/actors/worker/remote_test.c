/* The backend contract for a worker's place, over tcp. */

#include "tests/backends/support/contract.h"
#include "tests/backends/support/folder.h"

#include "actors/worker/hub.h"
#include "actors/worker/remote_internal.h"
#include "actors/worker/worker.h"
#include "base/clock.h"
#include "base/memory.h"

#include <fcntl.h>
#include <openssl/crypto.h>
#include <pthread.h>
#include <sys/file.h>
#include <unistd.h>

static struct hub *hub;
static char endpoint[64];

/* The worker for the place of this test. */
static struct {
    pthread_t thread;
    struct worker_args args;
    int stop[2];
} worker;
static char *worker_place;                     /* NULL: no worker runs */
static const struct backend_kind *worker_kind; /* NULL: "local" */

static void *
worker_main(void *args)
{
    struct report report;

    check(worker_run(args, &report) == DONE);
    return NULL;
}

static void
worker_start(const char *place)
{
    worker_place = memory_copy(place, strlen(place));
    check(pipe(worker.stop) == 0);
    worker.args = (struct worker_args){ .server = endpoint,
        .backup = "subject",
        .kind = worker_kind ? worker_kind : backend_kind_find("local"),
        .backend = { .name = "worker", .place = worker_place },
        .stop = worker.stop[0] };
    check(pthread_create(&worker.thread, NULL, worker_main, &worker.args) == 0);
}

static void
worker_end(void)
{
    if (!worker_place)
        return;
    close(worker.stop[1]);
    pthread_join(worker.thread, NULL);
    close(worker.stop[0]);
    free(worker_place);
    worker_place = NULL;
}

/* The previous worker may be noticed as gone only at the request for the new worker. */
static void
await_worker(const struct backend_args *args)
{
    const struct backend_kind *kind = &remote_kind;
    const uint64_t until_ms = clock_ms() + 10000;
    struct backend *backend;
    struct report report;
    struct entry entry;

    check(kind->open(&backend, args, &report) == DONE);
    while (backend_look(kind, backend, "/", &entry, &report) != DONE)
        check(clock_ms() < until_ms);
    kind->close(&backend);
}

static void
end_hub(void)
{
    hub_close(&hub);
}

static void
have_worker(struct backend_args *args)
{
    struct report report;

    if (!hub) {
        const unsigned pid = (unsigned) getpid();

        /* Several runs of this test may share a machine. Each run has its own address. */
        snprintf(endpoint, sizeof endpoint, "tcp://127.%u.%u.%u:29351", 1 + (pid >> 16) % 64,
            pid >> 8 & 255, pid & 255);
        hub = hub_open(&(struct hub_args){ .endpoint = endpoint }, &report);
        OPENSSL_init_crypto(OPENSSL_INIT_LOAD_CONFIG, NULL);
        atexit(end_hub); /* runs before the handlers of czmq and libcrypto */
    }
    check(hub);
    if (worker_place)
        return;
    worker_start(args->place);
    await_worker(args);
}

static void
place_remove(const char *place)
{
    worker_end();
    folder_remove(place);
}

static const struct subject subject = { .kind = "local",
    .wrapper = &remote_kind,
    .place_new = folder_new_quick,
    .place_remove = place_remove,
    .complete = have_worker,
    .steps = 200 };

/* ---- other programs -------------------------------------------------------------------------- */

static bool
is_locked(const char *place)
{
    const int directory = open(place, O_RDONLY | O_DIRECTORY);
    const bool is_free = flock(directory, LOCK_EX | LOCK_NB) == 0;

    check(directory >= 0 && close(directory) == 0);
    return !is_free;
}

static void
await_lock(const char *place, bool so)
{
    const uint64_t until_ms = clock_ms() + 10000;

    while (is_locked(place) != so) {
        check(clock_ms() < until_ms);
        poll(NULL, 0, 5);
    }
}

/*
 * `knarr doctor` runs beside a server. The server's next handle briefly needs the directory
 * exclusively.
 */
static void
who_is_killed_leaves_no_lock(void)
{
    struct backend_args args = { .name = "subject", .place = folder_new_quick() };
    zsock_t *doctor;

    have_worker(&args);
    await_lock(args.place, false);
    doctor = zsock_new_dealer(">" HUB_ENDPOINT);
    message_send(zsock_resolve(doctor), view_of(""),
        &(struct message){ .tag = MOUNT,
            .mount = { .backup = view_of("subject"), .beside = true } },
        NULL);
    message_send(zsock_resolve(doctor), view_of(""),
        &(struct message){ .tag = FAR_SPACE, .far_space = { 1 } }, NULL);
    await_lock(args.place, true);
    zsock_destroy(&doctor);
    await_lock(args.place, false);
    place_remove(args.place);
    free((char *) (uintptr_t) args.place);
}

static void
the_address_of_a_hub_is_copied(void)
{
    const struct backend_args args = { .name = "subject", .is_reader = true };
    char address[] = HUB_ENDPOINT;
    struct backend *backend;
    struct report report;

    remote_reach(address);
    strcpy(address, "inproc://nobody");
    check(remote_kind.open(&backend, &args, &report) == DONE);
    check(strcmp(backend->hub, HUB_ENDPOINT) == 0);
    remote_kind.close(&backend);
}

/* ---- a place that fails ---------------------------------------------------------------------- */

static _Atomic bool is_away;

static enum outcome
open_if_there(struct backend **backend, const struct backend_args *args, struct report *report)
{
    if (is_away)
        return report_set(report, RETRY, CAUSE_IO, "%s: it does not answer", args->name);
    return backend_kind_find("local")->open(backend, args, report);
}

static enum outcome looked;

static void
on_looked_there(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    (void) lookup;
    check(outcome == DONE || strstr(report->text, "it does not answer"));
    looked = outcome;
}

static enum outcome
look(struct backend *backend)
{
    struct lookup lookup = { .path = "/", .ended = on_looked_there };

    looked = REFUSED;
    for (remote_kind.lookup(backend, &lookup); looked == REFUSED;)
        backend_turn(&remote_kind, backend);
    return looked;
}

/* As with a local disk: the path may lead to a different place later, so the store checks again. */
static void
a_place_that_a_worker_could_not_open_is_opened_anew(void)
{
    struct backend_args args = { .name = "subject", .place = folder_new_quick() };
    struct backend_kind frail = *backend_kind_find("local");
    struct backend *backend;
    struct report report;

    frail.open = open_if_there;
    worker_kind = &frail;
    have_worker(&args);
    is_away = true;
    check(remote_kind.open(&backend, &args, &report) == DONE);
    check(look(backend) == RETRY);
    check(!remote_kind.is_sound(backend, &report));
    is_away = false;
    check(look(backend) == DONE);
    remote_kind.close(&backend);
    place_remove(args.place);
    free((char *) (uintptr_t) args.place);
    worker_kind = NULL;
}

/* ---- the contract ---------------------------------------------------------------------------- */

#define SENTENCE(name, sentence)   \
    static void name(void)         \
    {                              \
        contract_##name(&subject); \
    }
#include "tests/backends/support/contract.def"

static const struct test tests[] = {
    { "the address of a hub is copied", the_address_of_a_hub_is_copied },
    { "who is killed leaves no lock", who_is_killed_leaves_no_lock },
    { "a place that a worker could not open is opened anew",
        a_place_that_a_worker_could_not_open_is_opened_anew },
#define SENTENCE(name, sentence) { sentence, name },
#include "tests/backends/support/contract.def"
};

TEST_MAIN(tests)
