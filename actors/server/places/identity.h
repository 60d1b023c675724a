#ifndef ACTORS_SERVER_PLACES_IDENTITY_H
#define ACTORS_SERVER_PLACES_IDENTITY_H

/*
 * identity - opens the configured places, and keeps track of which disk or bucket belongs to which
 * backup. It also carries out the commands that change this, such as `knarr backup accept`.
 *
 * The catalog knows a place by the id in its marker.  Only `accept` without a server reads a
 * backup's place here.  The rules for places are in backends/place/ownership.h.
 */

#include "actors/catalog/catalog.h"
#include "actors/journal/journal.h"
#include "backends/place/ownership.h"
#include "conf/conf.h"

/* The kind of a place with files, encrypted if configured, and the arguments for open(). */
const struct backend_kind *backend_kind_of(const struct conf *, const struct conf_backend *);
void backend_args_of(const struct conf *, const struct conf_backend *, struct backend_args *);

/* False if the files are only in the memory of the server. */
bool place_is_persistent(const struct conf_backend *);

/* Place 0 is the primary, and the backups follow. */
const struct conf_backend *place_at(const struct conf *, size_t number);
/* Find a backup by its name. Returns NULL with a report if no backup has the name. */
const struct conf_backend *place_find_backup(const struct conf *, const char *name,
    struct report *);

/* Open a configured place for lookups, reads and listings. */
enum outcome place_open_reader(const struct conf *, const struct conf_backend *,
    const struct backend_kind *, struct backend **, struct report *);

/* Open a place for place_find_encryption(), which reads the beginning of each file. */
enum outcome place_read_encryption(const struct backend_kind *, const struct backend_args *,
    struct place *, struct report *);

/* Call place_inspect() or place_mark() for a configured place, with a timeout (timed_place.h). */
enum outcome place_inspect_timed(const struct conf *, const struct conf_backend *, int timeout_ms,
    struct place *, struct report *);
enum outcome place_mark_timed(const struct conf *, const struct conf_backend *,
    const struct marker *wanted, struct place *, struct report *);

/*
 * Add the names and ids of the backups. The caller has set the primary's marker; the run of a
 * failed start is removed from the marker.
 */
enum outcome places_load(const struct conf *, const char *directory, struct known_places *,
    struct report *);

void places_read(const struct conf *, struct catalog *,
    struct known_places *); /* only the backups */

/*
 * Check that a reload loses no file that the primary lacks. REFUSED: `next` lacks a holder, and no other
 * source has the file: neither a backup that is present, nor an intact folder. The backup `lost` may go.
 */
enum outcome places_check_removed(const struct conf *, const struct conf *next, const char *lost,
    struct journal_sources, struct catalog *, struct report *);

/* Convert a set of folders to the indexes of the next configuration. */
uint64_t folders_that_stay(const struct conf *, const struct conf *next, uint64_t folders);

/*
 * Check that a reload leaves no file without a backup. REFUSED: `next` ends a backup with files
 * that each remaining backup excludes, or lacks while the backup is away. The verdict would stay
 * OK. The last backup may go, because the check then fails, but none with unreplicated files.
 */
enum outcome places_check_coverage(const struct conf *, const struct conf *next, struct catalog *,
    struct report *);

/* Rename a backup in the catalog. No server may use the workspace. */
enum outcome identity_rename(const struct conf *, const char *directory, const char *from,
    const char *to, struct report *);

/*
 * Lets a backup use the current content of its place.  The server then compares the whole backup
 * with the primary, and deletes no file.
 *
 *     acceptance_mark     writes the marker at the place
 *     acceptance_commit   updates and commits the catalog
 *
 * An unmarked directory may be the mount point of a disk that is not mounted, and that disk may have the
 * only copy of a file. Only the catalog can tell, so there the second step writes the marker, unless it
 * refuses.
 */
struct acceptance {
    char name[MARKER_NAME_BYTES];
    char place_id[PLACE_ID_BYTES]; /* set by acceptance_mark */
    bool is_own_place;             /* its result: the backup had this place before */
    bool awaits_mark;              /* its result: acceptance_commit must write the marker */
    bool is_forced;                /* even onto the primary's disk, or if files are lost */
    bool is_removal; /* forced, and the backup leaves the configuration: neither step runs */
    bool is_served;  /* a server runs */
    uint64_t
        intact_folders; /* as in struct journal_sources, for acceptance_commit's configuration */
};

enum outcome acceptance_mark(struct acceptance *, const struct conf *, const struct known_places *,
    struct report *);
enum outcome acceptance_commit(struct acceptance *, const struct conf *,
    const struct known_places *, struct catalog *, struct report *);
/* Both steps, without a server. */
enum outcome identity_accept(const struct conf *, const char *directory, const char *name,
    bool is_forced, struct report *);

#endif
