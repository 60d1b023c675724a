#ifndef BENCH_OPTIONS_H
#define BENCH_OPTIONS_H

/*
 * options - the command line of the programs that bench/run starts.
 */

#include "bench/measure.h"

#include <stdbool.h>
#include <stddef.h>

struct options {
    struct plan plan;
    const char *place;    /* a URI, or a prefix in the bucket */
    const char *endpoint; /* ZeroMQ */
    size_t size;          /* bytes of a file */
    size_t piece;         /* bytes per read; 0: the whole size */
    unsigned copies;      /* transfers at once */
    uint64_t files;       /* existing files */
    bool drains;          /* also wait until the backups have all files */
    const char *watch;    /* a backup's directory */
    const char *tag;      /* makes names unique among runs in one directory */
};

/* Parse --name value pairs. An unknown name ends the program. */
void options_parse(struct options *, int argc, char **argv);

/* `size` bytes that do not compress and do not repeat. */
char *noise_new(size_t size);

#endif
