#ifndef ACTORS_OPENVIKING_SIDECAR_H
#define ACTORS_OPENVIKING_SIDECAR_H

/*
 * sidecar - a metadata file of OpenViking, in the directory that the file describes.
 *
 *     begin ──▶ append* ──▶ end ──▶ place
 *
 * The file is written under a temporary name and then renamed, so a reader finds the old or the new
 * version.  The caller syncs.  Writing fails if the directory does not exist.
 *
 * In a bucket, the file is an ordinary object that appears at `end` (sidecar_store.c).
 *
 * Existing files are untrusted: reads have a size limit, and refuse links and pipes.  A damaged file
 * gets an internal name, so that an operator can inspect the content.
 */

#include "backends/backend.h"
#include "base/outcome.h"
#include "base/view.h"

#include <stdint.h>

#define SYNC_LOG ".sync_log.json"

#define SIDECAR_ASIDE ".knarr-unread" /* prefix for the name of a damaged file */

/* A separate handle of the primary. */
struct sidecar_home {
    const struct backend_kind *kind;
    struct backend *backend;
    int root;                  /* descriptor of the primary's directory; -1: a bucket */
    struct sealed_args sealed; /* metadata files are encrypted like other files */
};

enum outcome sidecar_open(struct sidecar_home *, const struct backend_kind *,
    const struct backend_args *, struct report *);
void sidecar_close(struct sidecar_home *);

/* `directory` is a path in the place. */
struct sidecar {
    const struct sidecar_home *home;
    const char *directory, *name;
};

/*
 * free() the text.  DONE and *text NULL: the file does not exist.  The cause DAMAGED means that the
 * file itself is invalid; other causes come from the disk or the permissions.
 */
enum outcome sidecar_read(const struct sidecar *, size_t bytes_max, char **text, size_t *length,
    struct report *);
/* Logs that the file is unusable, and renames the file if the cause is DAMAGED. */
void sidecar_give_up(const struct sidecar *, enum cause, const char *why);

struct sidecar_draft {
    int directory, fd;
    struct sealing *sealing; /* or NULL */
    uint64_t size_bytes;
    struct stored_draft *stored; /* in a bucket; else NULL */
    size_t used;
    char buffer[65536];
};

enum outcome sidecar_begin(const struct sidecar *, struct sidecar_draft *, struct report *);
enum outcome sidecar_append(struct sidecar_draft *, struct view, struct report *);
/* After sidecar_begin(), always end or drop the draft, also after a failure. */
enum outcome sidecar_end(struct sidecar_draft *, struct report *);
void sidecar_drop(struct sidecar_draft *);
/* Renames the draft to the final name. */
enum outcome sidecar_place(const struct sidecar *, struct report *);
/* Removes the file and the draft. */
enum outcome sidecar_remove(const struct sidecar *, struct report *);

/* Creates the directory of the file, if necessary. */
enum outcome sidecar_make_directory(const struct sidecar *, struct report *);

/* Writes a small file in a single call.  The file is durable after DONE. */
enum outcome sidecar_put(const struct sidecar *, struct view text, struct report *);

#endif
