#ifndef ACTORS_OPENVIKING_HANDOVER_H
#define ACTORS_OPENVIKING_HANDOVER_H

/*
 * handover - a clean stop lists the pending paths for OpenViking up to version 0.5.0.
 *
 *     stop:    .sync_log.json in each directory with pending paths ──▶ one sync ──▶ exact number
 *     start:   a number far ahead (global.h) ──▶ the logs are removed
 *
 * A log names only pending paths: for OpenViking, a name without an entry has no pending change.
 * An entry describes the current state of the primary: a file, a directory, or a removal.
 * Buckets get no logs: OpenViking does not use buckets, and the catalog keeps their pending paths.
 *
 * The catalog records a directory before the directory gets a log.  So a start finds every log,
 * also after a crash during the stop.  Both functions block.
 */

#include "actors/catalog/catalog.h"
#include "actors/openviking/metafile.h"

struct handover_args {
    struct catalog *catalog; /* contains all pending paths, and may be committed */
    const struct metafile_home *primary;
    struct handover_backup {
        uint32_t id;
        const char *name;
    } * backups; /* only backups that receive changes */
    unsigned backup_count;
    uint64_t next_seq; /* the global number, written after all logs */
    uint64_t until_ms; /* by clock_ms(); no entry is written later */
    bool is_careless;  /* skip the sync of the logs */
};

/* After a failure, some logs are missing, and the global number is unchanged. */
enum outcome handover_write(const struct handover_args *, struct report *);

/* Removes the logs of the catalog's directories.  A log that stays remains in the catalog. */
enum outcome handover_clear(struct catalog *, const struct metafile_home *primary, bool is_careless,
    struct report *);

#endif
