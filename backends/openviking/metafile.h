#ifndef BACKENDS_OPENVIKING_METAFILE_H
#define BACKENDS_OPENVIKING_METAFILE_H

/*
 * metafile - reads and writes the small files that OpenViking keeps beside the clients' files on
 * the primary, such as .redirect.json (redirectmap.h). Each lies in the directory that it
 * describes. Write one with metafile_put(), or in pieces:
 *
 *     begin ──▶ append* ──▶ finish ──▶ drop
 *
 * The file is written under a temporary name and then renamed, so a reader finds the old or the new
 * version.  Writing fails if the directory does not exist.
 *
 * In a bucket, the file is an ordinary object that appears at `finish` (metafile_store.c).
 *
 * Existing files are untrusted: reads have a size limit, and refuse links and pipes.  A damaged
 * file gets an internal name, so that an operator can inspect the content.
 */

#include "backends/backend.h"
#include "base/outcome.h"
#include "base/view.h"

#include <stdint.h>

#define METAFILE_ASIDE ".knarr-unread" /* prefix for the name of a damaged file */

/* A handle of the primary that serves only these files; see metafile_open(). */
struct metafile_home {
    const struct backend_kind *kind;
    struct backend *backend;
    int root;                        /* descriptor of the primary's directory; -1: a bucket */
    struct encrypted_args encrypted; /* metadata files are encrypted like other files */
};

enum outcome metafile_open(struct metafile_home *, const struct backend_kind *,
    const struct backend_args *, struct report *);
void metafile_close(struct metafile_home *);

/* Names one such file. `directory` is a path in the place. */
struct metafile {
    const struct metafile_home *home;
    const char *directory, *name;
};

/*
 * Read the whole file. free() the text. DONE and *text NULL: the file does not exist. The cause
 * DAMAGED means that the file itself is invalid; other causes come from the disk or the
 * permissions.
 */
enum outcome metafile_read(const struct metafile *, size_t bytes_max, char **text, size_t *length,
    struct report *);
/* Log that the file is unusable, and rename the file if the cause is DAMAGED. */
void metafile_give_up(const struct metafile *, enum cause, const char *why);

/* A file that is being written. */
struct metafile_draft {
    int directory, fd;
    struct encryptor *encryptor; /* or NULL */
    uint64_t size_bytes;
    struct upload *stored; /* in a bucket; else NULL */
};

enum outcome metafile_begin(const struct metafile *, struct metafile_draft *, struct report *);
enum outcome metafile_append(struct metafile_draft *, struct view, struct report *);
/* Give the draft the final name.  The file is durable after DONE. */
enum outcome metafile_finish(const struct metafile *, struct metafile_draft *, struct report *);
/* After metafile_begin(), always drop the draft, also after a failure. */
void metafile_drop(struct metafile_draft *);

enum outcome metafile_remove(const struct metafile *, struct report *);

/* Write a small file in a single call.  The file is durable after DONE. */
enum outcome metafile_put(const struct metafile *, struct view text, struct report *);

#endif
