#ifndef ACTORS_BACKUP_TRANSFER_PARTIALS_H
#define ACTORS_BACKUP_TRANSFER_PARTIALS_H
/*
 * partials - the files of unfinished transfers in one place.
 *
 *     /.knarr-partial/HASH-OFFSET    the stored bytes from OFFSET on; HASH is the path's SHA-256
 *
 * The name does not depend on the version. So a path that changes often still has only one partial
 * file, and the transfer of a file that has grown can continue. A partial file never counts as a
 * copy: no manifest lists it, and its loss costs only time.
 *
 * Another layout must raise the format in the place's marker.
 */
#include "backends/backend.h"

/* Start each session with zeros. */
struct partials {
    struct partial *in_use;
    uint64_t swept_ns; /* no unused file is older than this, so we need not list an idle place */
};

struct partial {
    struct partial *prev, *next;
    char path[sizeof PARTIAL_DIRECTORY + 2 * CONTENT_HASH_BYTES + 18];
};

/*
 * Name the partial file for a path, and protect the file from sweeps until the release. False:
 * another job holds the same file.
 */
bool partial_hold(struct partials *, struct partial *, const char *path, uint64_t offset);
void partial_release(struct partials *, struct partial *, bool may_remain);
void partial_remove(struct blocking, const char *partial_path);

struct sweep_facts {
    bool is_place_full;
    bool has_caught_up;    /* in this session: each interrupted row has come again, and has ended */
    bool has_failed_paths; /* a later attempt may continue their files */
};

/* Return the time before which an unused partial file counts as abandoned. */
uint64_t partials_abandoned_before_ns(struct sweep_facts, uint64_t now_ns);
/* Remove the abandoned files. Call often: the call is cheap unless a file is due. */
void partials_sweep(struct partials *, struct blocking, struct sweep_facts);

#endif
