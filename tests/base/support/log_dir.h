#ifndef TESTS_BASE_SUPPORT_LOG_DIR_H
#define TESTS_BASE_SUPPORT_LOG_DIR_H

/*
 * log_dir - an empty directory for a log, and a list of the records found, for comparisons.
 */

#include "base/wal/wal.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { READ_RECORDS_MAX = 1 << 16, TEXT_MAX = 96 };

/* A record as read from the log. Long data is reduced to a checksum. */
struct read_record {
    uint8_t type;
    uint64_t seq;
    uint64_t segment;
    uint32_t epoch;
    uint32_t length;
    uint32_t crc;
};

struct log_dir {
    int fd;
    char path[64];
    struct read_record *records;
    size_t count;
    struct wal_found found;
    struct report report;
    uint32_t epoch; /* of the last open; increases automatically */
    uint64_t segment_bytes;
};

/* In memory (/dev/shm) if available. */
void log_dir_make(struct log_dir *, uint64_t segment_bytes);
void log_dir_drop(struct log_dir *);

enum outcome log_dir_open(struct log_dir *, struct wal **);

/* The data of test record `seq`. The data depends only on seq and length. */
void log_dir_fill(char *into, uint64_t seq, size_t length);
enum outcome log_dir_append(struct wal *, uint64_t seq, size_t length, struct report *);
/* True if the record equals the record that log_dir_append wrote. */
bool log_dir_is(const struct read_record *, uint64_t seq, size_t length);

/* The whole file. The caller frees the result. */
char *log_dir_read(struct log_dir *, uint64_t segment, size_t *length);
void log_dir_write(struct log_dir *, uint64_t segment, const char *bytes, size_t length);
/* Close the log like kill -9: no further write reaches the files. */
void log_dir_kill(struct wal **);

#endif
