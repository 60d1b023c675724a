/*
 * bucket put|get [--option value]... - transfers objects to or from the store $KNARR_S3, with the
 * server's backend but without a server. Transfers --count objects of --size bytes below --place,
 * --copies in parallel. `get` reads pieces of --piece bytes, if given. Prints one JSON object.
 */

#include "bench/options.h" /* before the header that defines noreturn */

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
    uint64_t pieces; /* PUTs or READs */
    struct pool *pool;
};

static char *
setting(const char *name)
{
    const char *value = getenv(name);

    if (!value)
        exit_with_error(name);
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
transfer(struct fiber *fiber, size_t index, void *arg)
{
    const struct run *run = arg;
    const struct blocking place = { run->kind, run->backend, fiber };
    const size_t size = run->options->size, at = index * run->piece;
    char path[256];
    const struct change put = { .kind = PUT,
        .path = path,
        .seq = index + 1,
        .size = size,
        .mode = 0644 };
    struct reading reading = { .path = path,
        .offset = at % size,
        .into = run->gets ? memory_resize(NULL, run->piece) : NULL,
        .length = run->piece };
    struct report report;

    snprintf(path, sizeof path, "/%s/%zu", run->options->place, at / size);
    if ((run->gets ? blocking_read(place, &reading, &report)
                   : blocking_change(place, &put, run->content, &report)) != DONE)
        exit_with_error(report.text);
    free(reading.into);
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
    const double cpu = cpu_seconds();
    const uint64_t began_ns = now_ns();
    double seconds;

    pool_for_each(run->pool, NULL, run->pieces, options->copies, transfer, run);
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
        exit_with_error("put or get?");
    run.gets = strcmp(argv[1], "get") == 0;
    options_parse(&options, argc - 2, argv + 2);
    run.piece = options.piece > 0 ? options.piece : options.size;
    run.pieces = options.plan.count * (options.size / run.piece);
    args.pool = run.pool = pool_new();
    args.bucket = bucket_of(&options);
    if (run.kind->open(&run.backend, &args, &report) != DONE)
        exit_with_error(report.text);
    run.content = noise_new(options.size);
    work(&run);
    run.kind->close(&run.backend);
    return 0;
}
