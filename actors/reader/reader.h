#ifndef ACTORS_READER_READER_H
#define ACTORS_READER_READER_H

/*
 * reader - the actor that serves slow read requests from the primary.
 *
 *     receives  READ_REQUEST  from the router: READ, LIST, GLOB, GREP of clients
 *               FETCH         from stores that catch up: bytes of one file
 *               WALK          from the journal: the entries of a tree, to copy them again
 *               RECONFIGURE   from the journal: a reload may replace the replicas to ask
 *     sends     READ_RESPONSE, CHUNK, WALKED
 *               LOCATE, READ_KEPT for content that is on backups instead; see fallback.h
 *
 * The reader has its own handle of the primary's place and changes no file.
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
    READER_KINDS
};

enum { PAGE_BYTES_MAX = 256 << 10 }; /* the size limit of a page of entries or matches */

struct reader_args {
    const struct backend_kind *kind;
    struct backend_args backend;
};

extern const struct actor_kind reader_actor;

#endif
