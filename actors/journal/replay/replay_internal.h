#ifndef ACTORS_JOURNAL_REPLAY_REPLAY_INTERNAL_H
#define ACTORS_JOURNAL_REPLAY_REPLAY_INTERNAL_H

/*
 * replay_internal - the changes that a start has found in the log, and the steps that the files in
 * replay.h share. A *map* is the file .redirect.json, in which OpenViking lists the redirected
 * files of a directory.
 */

#include "actors/journal/core/op.h"
#include "actors/journal/replay/replay.h"
#include "backends/openviking/metafile.h"

struct logged_change { /* a change found in the journal */
    UT_hash_handle hh; /* by seq */
    uint64_t seq;
    struct op *op;
    bool is_aborted;
    bool is_void; /* must not be repeated on the primary */
};

struct replay {
    struct logged_change *found; /* PROMISE records, in seq order */
    uint64_t begin_seq;          /* the first change to repeat on the primary */
    uint64_t redone;
};

/* A wal_open visitor that keeps a record. The context is the journal. */
enum outcome replay_read(void *context, const struct wal_record *, struct report *);
/* After all records are read: repeat the changes in the rows and on the primary. */
enum outcome replay_begin(struct journal *, struct report *);

/*
 * Set aside what another program has written where these records will write or remove. Neither the
 * rows nor the primary may have been given the records yet.
 */
enum outcome edits_set_aside(struct journal *, const struct logged_change *first, struct report *);

/* After the repeated changes: scan the primary, if a scan is expected. */
enum outcome rebuild_rows(struct journal *, struct report *);

/* Give the released file a row with these plain attributes, unless its row fits. */
void rebuild_released_row(struct journal *, const struct catalog_redirected *file,
    struct view attributes);

/* Import unknown files, if necessary. The backups must have ids. */
enum outcome import_files(struct journal *, const struct metafile_home *primary, struct report *);
/*
 * Import the maps, directory by directory, also for directories without a map.
 * is_foreign: OpenViking may have written the maps.
 */
struct map_import;
struct map_import *map_import_begin(struct journal *, const struct metafile_home *primary,
    bool is_foreign);
enum { HAS_MAP = 1, HAS_LOST = 2 }; /* the directory has MAP_NAME, LOST_MAP_NAME */
void map_import_directory(struct map_import *, const char *directory, unsigned found);
void map_import_unlisted(struct map_import *,
    const char *directory);                /* leaves its tree for later */
bool map_import_end(struct map_import **); /* false: the next start must try again */

#endif
