#ifndef ACTORS_READER_ENTRY_H
#define ACTORS_READER_ENTRY_H

/*
 * entry - describes a file or a directory in the message ENTRY, which clients get for a lookup or
 * in a listing.
 */

#include "backends/backend.h"
#include "transport/message.h"

/* Make an ENTRY, which contains views of the arguments. */
struct message entry_message(const char *uri, const struct entry *);
/* Fill in the optional fields. The attributes may be NULL. */
void entry_add_details(struct message *, const char *path, const struct entry *,
    const struct attributes *);

#endif
