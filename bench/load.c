/*
 * load NAME [--option value]... - generates load for a server through libknarr, with one connection
 * for each thread. Prints one JSON object.
 *
 *     write    new files
 *     fill     --count files "0", "1", ... below the place
 *     stat     one of these files, of which there are --files
 *     get      likewise, with its content
 *     visible  one write at a time, until the file is in the directory --watch
 */

#include "bench/options.h"
#include "client/knarr.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { URI_BYTES = 1024, DRAIN_MS = 600000 };

struct load {
    const struct options *options;
    char *content;
    unsigned long next; /* atomic; the number of the next file */
    struct knarr *connections[THREADS_MAX];
};

static void
refuse(const char *what, const struct knarr_result *result)
{
    fprintf(stderr, "%s: %s: %s\n", what, result->cause, result->reason);
    exit(1);
}

static void
write_one(struct load *self, unsigned thread, const char *uri)
{
    struct knarr_result result = { 0 };
    struct knarr_write_options write_options = { .acks = KNARR_ACKS_CONFIGURED };
    if (knarr_write(self->connections[thread], uri, self->content, self->options->size,
            &write_options, &result) != KNARR_DONE)
        refuse(uri, &result);
    knarr_result_clear(&result);
}

static void
write_new(void *context, unsigned thread, uint64_t nth)
{
    struct load *self = context;
    char uri[URI_BYTES];
    snprintf(uri, sizeof uri, "%s/%s-%u-%lu", self->options->place, self->options->tag, thread,
        (unsigned long) nth);
    write_one(self, thread, uri);
}

static void
write_numbered(void *context, unsigned thread, uint64_t nth)
{
    struct load *self = context;
    char uri[URI_BYTES];
    (void) nth;
    unsigned long number = __atomic_fetch_add(&self->next, 1, __ATOMIC_RELAXED);
    snprintf(uri, sizeof uri, "%s/%lu", self->options->place, number);
    write_one(self, thread, uri);
}

static bool
count_entry(void *context, const struct knarr_entry *entry)
{
    *(uint64_t *) context += !entry->is_directory;
    return true;
}

static void
choose_file(const struct load *self, unsigned thread, uint64_t nth, char uri[static URI_BYTES])
{
    snprintf(uri, URI_BYTES, "%s/%lu", self->options->place,
        (unsigned long) ((nth * 7919 + thread * 104729) % self->options->files));
}

static void
stat_one(void *context, unsigned thread, uint64_t nth)
{
    struct load *self = context;
    struct knarr_result result = { 0 };
    char uri[URI_BYTES];
    uint64_t files = 0;
    choose_file(self, thread, nth, uri);
    if (knarr_stat(self->connections[thread], uri, count_entry, &files, &result) != KNARR_DONE ||
        files != 1)
        refuse(uri, &result);
    knarr_result_clear(&result);
}

static bool
drop_bytes(void *, const void *, size_t, uint64_t)
{
    return true;
}

static void
get_one(void *context, unsigned thread, uint64_t nth)
{
    struct load *self = context;
    struct knarr_result result = { 0 };
    char uri[URI_BYTES];
    choose_file(self, thread, nth, uri);
    if (knarr_get(self->connections[thread], uri, 0, UINT64_MAX, drop_bytes, NULL, NULL, &result) !=
        KNARR_DONE)
        refuse(uri, &result);
    knarr_result_clear(&result);
}

static void
write_until_visible(void *context, unsigned thread, uint64_t nth)
{
    struct load *self = context;
    char path[URI_BYTES];
    snprintf(path, sizeof path, "%s/%s-%u-%lu", self->options->watch, self->options->tag, thread,
        (unsigned long) nth);
    write_new(context, thread, nth);
    struct stat stat;
    for (uint64_t end = now_ns() + 10000000000U; lstat(path, &stat) != 0;)
        if (now_ns() > end)
            exit_with_error(path);
}

static const struct {
    const char *name;
    measured_step *step;
} loads[] = {
    { "write", write_new },
    { "fill", write_numbered },
    { "stat", stat_one },
    { "get", get_one },
    { "visible", write_until_visible },
};

static void
connect_all(struct load *self)
{
    for (unsigned i = 0; i < self->options->plan.threads; i++) {
        struct knarr_result result = { 0 };
        self->connections[i] = knarr_open(self->options->endpoint, NULL, &result);
        if (!self->connections[i])
            refuse(self->options->endpoint, &result);
    }
}

static void
run(struct load *self, measured_step *step)
{
    connect_all(self);
    struct measured measured;
    uint64_t start = now_ns();
    measure(&self->options->plan, step, self, &measured);
    printf("{");
    measured_print(&measured);
    if (self->options->drains) {
        struct knarr_result result = { 0 };
        if (knarr_sync_wait(self->connections[0], 0, NULL, NULL, DRAIN_MS, &result) != KNARR_DONE)
            refuse("drain", &result);
        knarr_result_clear(&result);
        double seconds = (double) (now_ns() - start) / 1e9;
        printf(", \"drained_seconds\": %.6f, \"drained_rate\": %.3f", seconds,
            (double) measured.count / seconds);
    }
    printf("}\n");
    for (unsigned i = 0; i < self->options->plan.threads; i++)
        knarr_close(&self->connections[i]);
}

int
main(int argc, char **argv)
{
    struct load self = { .next = 0 };
    struct options options;
    for (size_t i = 0; argc > 1 && i < sizeof loads / sizeof *loads; i++) {
        if (strcmp(argv[1], loads[i].name) != 0)
            continue;
        options_parse(&options, argc - 2, argv + 2);
        self.options = &options;
        self.content = noise_new(options.size);
        run(&self, loads[i].step);
        free(self.content);
        return 0;
    }
    fprintf(stderr, "usage: load write|fill|stat|get|visible [--option value]...\n");
    return 2;
}
