#ifndef ACTORS_READER_READER_H
#define ACTORS_READER_READER_H

/*
 * reader - the actor that reads, lists and searches files, so that slow requests do not hold up the
 * router or the journal.
 *
 *     receives  READ_REQUEST        from the router: READ, LIST, GLOB, GREP of clients;
 *                                   from the journal: content that returns to the primary
 *               PULL                from the backups; see supply.h
 *               INSPECT             from the journal; see inspection.h
 *               RECONFIGURE         from the verifier; goes on to the router
 *     sends     READ_RESPONSE, PIECE, INSPECTED
 *               ROUTE, LOCATE, READ_BACKUP, READS   for content from backups; see source.h
 *
 * Names come from the catalog. For content, the reader has its own handle of the primary's place.
 */

#include "actors/reader/content.h"
#include "actors/runtime/actor.h"
#include "backends/backend.h"

enum reader_kind {
    READER_READ,
    READER_LIST,
    READER_GLOB,
    READER_GREP,
    READER_DETAILED,
    READER_FETCH,      /* for the journal: READ_STORED of source.h */
    READER_FETCH_COPY, /* for the journal: READ_BACKUPS of source.h */
    READER_KINDS
};

enum { PAGE_BYTES_MAX = 256 << 10 }; /* the size limit of a page of entries or matches */

struct catalog;
struct conf;

struct reader_args {
    const struct backend_kind *kind;
    struct backend_args backend;
    const struct conf *conf;
    struct catalog *catalog;
};

extern const struct actor_kind reader_actor;

#endif
