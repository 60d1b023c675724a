/*
 * objects put|get [--option value]... - transfers objects to or from the store $KNARR_S3, with the
 * server's backend but without a server. Transfers --count objects of --size bytes below --place,
 * --copies in parallel. `get` reads pieces of --piece bytes, if given. Prints one JSON object.
 */

#include "bench/baseline.h" /* before what makes a macro of noreturn */

#include "backends/backend.h"
#include "base/memory.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

struct run {
    const struct options *options;
    const struct backend_kind *kind;
    struct backend *backend;
    const char *content;
    bool gets;
    size_t piece;
    uint64_t begun, ended, pieces; /* PUTs or READs; `pieces` is the total */
};

/* A slot runs one request at a time, repeatedly. */
struct slot {
    union {
        struct change change; /* must be first */
        struct reading reading;
    };
    struct run *run;
    char path[256];
    char *into;
    bool is_busy;
};

static char *
setting(const char *name)
{
    const char *value = getenv(name);

    if (!value)
        give_up(name);
    return memory_print("%s", value);
}

static struct bucket *
bucket_of(const struct options *options)
{
    struct bucket *bucket = bucket_new();

    bucket->name = memory_print("knarr");
    bucket->region = memory_print("us-east-1");
    bucket->server = setting("KNARR_S3");
    bucket->prefix = memory_print("bench");
    bucket->access_key = setting("KNARR_S3_KEY");
    bucket->secret_key = setting("KNARR_S3_SECRET");
    bucket->escaped = memory_print("%s", "");
    bucket->marker = MARKER_EMPTY;
    bucket->is_path_style = true;
    bucket->part_bytes = 8 << 20;
    bucket->copy_bytes = UINT64_C(5) << 30;
    bucket->connections = options->copies > 4 ? options->copies : 4; /* parallel parts, too */
    bucket->stall_ms = 30000;
    return bucket;
}

static void
note(struct slot *slot, enum outcome outcome, const struct report *report)
{
    if (outcome != DONE)
        give_up(report->text);
    slot->is_busy = false;
    slot->run->ended++;
}

static void
on_put(struct change *change, enum outcome outcome, const struct report *report)
{
    note((struct slot *) change, outcome, report);
}

static void
on_got(struct reading *reading, enum outcome outcome, const struct report *report)
{
    note((struct slot *) reading, outcome, report);
}

static void
begin(struct slot *slot)
{
    struct run *run = slot->run;
    const size_t size = run->options->size;
    const uint64_t at = run->begun++ * run->piece;

    slot->is_busy = true;
    snprintf(slot->path, sizeof slot->path, "/%s/%" PRIu64, run->options->place, at / size);
    if (run->gets) {
        slot->reading = (struct reading){ .path = slot->path,
            .offset = at % size,
            .into = slot->into,
            .length = run->piece,
            .ended = on_got };
        run->kind->read(run->backend, &slot->reading);
        return;
    }
    slot->change = (struct change){ .kind = PUT,
        .path = slot->path,
        .seq = run->begun,
        .size = size,
        .mode = 0644,
        .ended = on_put };
    run->kind->begin(run->backend, &slot->change);
    run->kind->write(run->backend, &slot->change, run->content, size);
}

static void
turn(struct run *run)
{
    struct pollfd fds[THREADS_MAX];
    int timeout_ms = -1;
    const int count = run->kind->watch(run->backend, fds, THREADS_MAX, &timeout_ms);

    poll(fds, (nfds_t) count, timeout_ms);
    run->kind->turn(run->backend);
}

static double
cpu_seconds(void)
{
    struct rusage used;

    getrusage(RUSAGE_SELF, &used);
    return (double) (used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
        (double) (used.ru_utime.tv_usec + used.ru_stime.tv_usec) / 1e6;
}

static void
work(struct run *run)
{
    const struct options *options = run->options;
    struct slot *slots = memory_new(options->copies * sizeof *slots);
    const double cpu = cpu_seconds();
    const uint64_t began_ns = now_ns();
    double seconds;

    for (unsigned i = 0; i < options->copies; i++)
        slots[i] = (struct slot){ .run = run, .into = memory_new(run->piece) };
    while (run->ended < run->pieces) {
        for (unsigned i = 0; i < options->copies; i++)
            if (!slots[i].is_busy && run->begun < run->pieces)
                begin(&slots[i]);
        turn(run);
    }
    seconds = (double) (now_ns() - began_ns) / 1e9;
    printf("{\"rate\": %.1f, \"bytes_rate\": %.0f, \"cpu_us\": %.1f}\n",
        (double) options->plan.count / seconds,
        (double) options->plan.count * (double) options->size / seconds,
        (cpu_seconds() - cpu) * 1e6 / (double) options->plan.count);
}

int
main(int argc, char **argv)
{
    struct options options;
    struct run run = { .options = &options, .kind = backend_kind_find("s3") };
    struct backend_args args = { .name = "bench", .place = "" };
    struct report report;

    if (argc < 2)
        give_up("put or get?");
    run.gets = strcmp(argv[1], "get") == 0;
    options_parse(&options, argc - 2, argv + 2);
    run.piece = options.piece > 0 ? options.piece : options.size;
    run.pieces = options.plan.count * (options.size / run.piece);
    args.bucket = bucket_of(&options);
    if (run.kind->open(&run.backend, &args, &report) != DONE)
        give_up(report.text);
    run.content = noise_new(options.size);
    work(&run);
    run.kind->close(&run.backend);
    return 0;
}
