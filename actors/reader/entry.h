#ifndef ACTORS_READER_ENTRY_H
#define ACTORS_READER_ENTRY_H

/*
 * entry - a file or directory as clients see it.
 */

#include "backends/backend.h"
#include "transport/message.h"

/* The ENTRY contains views of the arguments. */
struct message entry_message(const char *uri, const struct entry *);
/* Fill in the optional fields. The attributes may be NULL. */
void entry_add_details(struct message *, const char *path, const struct entry *,
    const struct attributes *);

/*
 * The version that is equal for all copies of a file. The time of a write has nanoseconds, so two
 * writes differ unless a client gives both the same time.
 */
uint64_t read_version(uint64_t size, uint64_t mtime_ns);

#endif
