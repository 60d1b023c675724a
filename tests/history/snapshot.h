#ifndef TESTS_HISTORY_SNAPSHOT_H
#define TESTS_HISTORY_SNAPSHOT_H

/*
 * snapshot - the contents of a directory: every path with kind, mode, size and content hash, in
 * byte order of the paths.
 *
 *     KIND MODE SIZE HASH PATH        one line of a snapshot file; KIND is f or d
 *
 * The server's internal names are omitted, except a backup's prior content and recovery point.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

struct snapshot_entry {
    char *path; /* "/default/resources/a.txt" */
    bool is_directory;
    unsigned mode;
    uint64_t size;
    char hash[33]; /* xxh3-128 in hex; "-" for a directory */
};

struct snapshot {
    struct snapshot_entry *at;
    size_t count, capacity;
};

void snapshot_free(struct snapshot *);

/* Take, read or print a snapshot.  After a failure, print a message to stderr and return false. */
bool snapshot_take(struct snapshot *, const char *directory);
bool snapshot_read(struct snapshot *, const char *file);
void snapshot_print(const struct snapshot *, FILE *);

/* Return true for the server's internal names. */
bool snapshot_skips(const char *name);
/* Return true for a backup's directory of priors, and for its files. */
bool snapshot_is_prior(const char *path); /* or redirected content */
/* Return a path in the account whose key encrypts the file. */
const char *snapshot_owner(const char *path);
void snapshot_add(struct snapshot *, const struct snapshot_entry *); /* takes the path */
void snapshot_sort(struct snapshot *);
const struct snapshot_entry *snapshot_find(const struct snapshot *, const char *path); /* or NULL */

void hash_print(const void *bytes, size_t length, char hash[33]);

#endif
