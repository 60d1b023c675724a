#ifndef BENCH_UPSTREAM_LOG_H
#define BENCH_UPSTREAM_LOG_H

/*
 * upstream_log - reads and writes a directory's whole .sync_log.json, for bench/upstream.c. The
 * parser accepts only this module's own output.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct log;

struct log_entry {
    char *name;
    uint64_t seq, size;
    bool committed;
    unsigned backends; /* the first `backends` backups have acknowledged seq */
};

struct log *log_new(void);
struct log *log_read(const char *path);
void log_write(const struct log *, const char *path);
void log_free(struct log *);

/* Find or create the entry for `name`. Valid until the next log_put. */
struct log_entry *log_put(struct log *, const char *name, size_t length);

#endif
