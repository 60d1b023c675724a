#ifndef ACTORS_READER_READER_H
#define ACTORS_READER_READER_H

/*
 * reader - the actor that serves slow read requests from the primary.
 *
 *     receives  READ_REQUEST  from the router: READ, LIST, GLOB, GREP of clients
 *               FETCH         from the store: bytes of a file that comes back
 *               PULL          from the backups; see supply.h
 *               WALK          from the journal: the entries of a tree, for a migration
 *               RECONFIGURE   from the prover; goes on to the router
 *     sends     READ_RESPONSE, CHUNK, PIECE, WALKED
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

struct conf;

struct reader_args {
    const struct backend_kind *kind;
    struct backend_args backend;
    const struct conf *conf;
};

extern const struct actor_kind reader_actor;

#endif
