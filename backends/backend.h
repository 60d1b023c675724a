#ifndef BACKENDS_BACKEND_H
#define BACKENDS_BACKEND_H

/*
 * backend - a place where files are kept.
 *
 * A kind of backend is one file that fills in a struct backend_kind and one
 * line in backends/kinds.def.  It knows nothing of actors or messages.  It is
 * used by one thread at a time through one handle; several handles may be open
 * on one place (the primary's writer and its readers), and every change made
 * through one of them is seen by all when it has ended.
 *
 * Every request is a struct that the caller embeds and keeps still until its
 * `ended` is called: exactly once, either before the starting call returns
 * (local, memory) or later from turn() (object stores).  So one thread may
 * have any number of requests under way.
 *
 * A change makes a state true, whatever was there before; doing it twice is
 * harmless, and so is doing it after a crash in the middle of doing it:
 *
 *     PUT          path is a file with this content and mode.  Missing parents
 *                  appear; a parent that is a file, or a directory at path, is
 *                  removed first.  The file appears whole or not at all.
 *     MKDIR        path is a directory; what is in it stays.  With `clear`,
 *                  whatever was at path is removed first.
 *     REMOVE       nothing is at path; a directory only if it is empty
 *                  (DIRECTORY_NOT_EMPTY, REFUSED).
 *     REMOVE_TREE  nothing is at path or below it.
 *     RENAME       what was at path is at `to`, and nothing is at path; what was
 *                  at `to` is gone.  Nothing at path: NOT_FOUND, REFUSED, and
 *                  `to` stays as it was.
 *     LINK         `to` is a file with the content and mode of the file at path,
 *                  which stays; parents and occupants of `to` as in PUT.  A hard
 *                  link, a server-side copy, or a copy, whichever is cheapest.
 *     CHMOD        what is at path has this mode (NOT_FOUND if nothing is).
 *     STUB         path is a file of this size, mode and time whose content is kept
 *                  elsewhere; only for kinds that say so (backends/tiered.h).
 *
 *     begin(PUT) ──▶ write* ──▶ ended     after the size-th byte was written, or
 *            │                            after finish() where size is SIZE_UNKNOWN
 *            └────────▶ cancel            nothing appears, ended is not called
 *
 * Paths are absolute within the place ("/default/resources/a.txt"), bytes, at
 * most PATH_BYTES_MAX long, already normalised: no empty, "." or ".." part, no
 * NUL, no part longer than 255 bytes.  A backend never follows a symbolic
 * link out of its root.
 *
 * Names that begin with INTERNAL_PREFIX are the backend's own temporary names
 * and the markers; listings skip temporaries (BACKEND_TEMPORARY) only.
 */

#include "base/bucket.h"
#include "base/content_hash.h"
#include "base/keys.h"
#include "base/outcome.h"
#include "base/path.h"
#include "base/view.h"

#include <poll.h>
#include <stddef.h>
#include <stdint.h>

#define BACKEND_TEMPORARY ".knarr~" /* followed by hexadecimal digits */

#define SIZE_UNKNOWN UINT64_MAX

struct backend; /* an open handle; each kind defines its own */
struct backend_kind;

enum change_kind { PUT, MKDIR, REMOVE, REMOVE_TREE, RENAME, LINK, CHMOD, STUB, CHANGE_KINDS };

const char *change_name(enum change_kind); /* "put" */

/* A change under way. */
struct change {
    enum change_kind kind;
    const char *path;
    const char *to;    /* RENAME and LINK, else NULL */
    uint64_t seq;      /* names the attempt; unique among changes under way here */
    uint64_t size;     /* PUT: bytes that follow in write(), or SIZE_UNKNOWN; STUB: of the file */
    uint32_t mode;     /* permission bits: PUT, MKDIR, CHMOD, STUB */
    uint64_t mtime_ns; /* PUT: since the epoch; 0: now; STUB: of the file */
    /*
     * STUB: what its content is called where it is.  REMOVE: not the file, but what a
     * crash left below its stub, if it still is that content's; 0: the file.
     */
    uint64_t kept;
    bool clear;    /* MKDIR: empty the place first */
    bool has_left; /* set by the end of a STUB, or RENAME of one: what is below it could not go */
    bool yields;   /* PUT in a bucket: what others put there since stays; then CONFLICT, RETRY */
    bool is_aside; /* PUT: if the directory went meanwhile, let it not come back for this */
    /* PUT, where files are sealed: see backends/sealed.h. */
    bool is_sealed;    /* the bytes are, and `size` counts them so */
    const char *owner; /* the file is for the account of this path, not of its own; or NULL */
    uint64_t expected; /* of SIZE_UNKNOWN: how much will come; 0: nobody knows */
    /*
     * PUT, for a place that tells others what it has.  If other bytes come than those of this
     * hash, it may end in CONFLICT, RETRY, and is to be begun again without it.
     */
    uint64_t as_of; /* the file is as it was after this change of the journal, or newer; or 0 */
    const uint8_t *hash; /* XXH3-128 of all bytes, CONTENT_HASH_BYTES of them; or NULL */

    void (*ended)(struct change *, enum outcome, const struct report *);
    /* PUT: `bytes` of what write() was given are no longer needed. */
    void (*consumed)(struct change *, size_t bytes);
    void *of_backend; /* the backend's, between begin and ended */
};

/* Of a copy.  A file that lost its time in a power cut has 0, which a PUT takes for now. */
static inline uint64_t
copy_mtime_ns(uint64_t mtime_ns)
{
    return mtime_ns > 0 ? mtime_ns : 1;
}

/* What is at a path. */
struct entry {
    bool is_directory;
    uint32_t mode;
    uint64_t size;
    uint64_t mtime_ns;
    /*
     * Of a file: changes whenever the content may have; names what read()
     * continues.  Of a directory: names it, whatever is in it, also after a RENAME.
     */
    uint64_t version;
    uint64_t kept;      /* the content is elsewhere, and called so; 0: it is here */
    bool is_odd;        /* it is not sealed as a file would be that is written now */
    bool is_dated_late; /* of a listing: mtime_ns is when it came here, and a lookup knows better */
    /* What the place cannot keep, see entry_difference. */
    bool has_no_mode;           /* it has the same mode for all files */
    uint64_t least_ns, most_ns; /* the time that was set is between these; 0, 0: it is mtime_ns */
};

/*
 * What tells two files from each other, as far as both places can keep it: "kind", "size", "time",
 * "mode"; or NULL.  Of two directories: nothing.
 */
const char *entry_difference(const struct entry *, const struct entry *);

struct lookup {
    const char *path;
    bool wants_odd; /* entry.is_odd, whatever it takes to tell */
    struct entry entry;
    void (*ended)(struct lookup *, enum outcome, const struct report *);
};

struct reading {
    const char *path;
    uint64_t offset;
    void *into;
    size_t length;       /* wanted */
    uint64_t if_version; /* 0, or CONFLICT (RETRY) unless the file still has this version */
    size_t got;          /* short only at the end of the file */
    struct entry entry;  /* of the file read from, or of the directory found instead */
    unsigned lender;     /* 1 + the backup that a courier had it from; else 0 */
    /* Where files are sealed: see backends/sealed.h. */
    const char *owner;    /* as in a PUT */
    bool takes_sealed;    /* the bytes may come as they are stored */
    bool is_hasty;        /* ELSEWHERE, REFUSED, if it would take long to open them */
    uint64_t sealed_size; /* they did, and the file has so many; 0: they did not */
    void (*ended)(struct reading *, enum outcome, const struct report *);
};

/* One page of a directory, in byte order of the names. */
struct listing {
    const char *path;
    const char *after; /* first name comes after this one; "" for the start */
    size_t limit;      /* names at most; > 0 */
    bool wants_odd;    /* as in a lookup */
    void (*found)(struct listing *, const char *name, const struct entry *);
    bool has_more;
    void (*ended)(struct listing *, enum outcome, const struct report *);
};

struct flush {
    void (*ended)(struct flush *, enum outcome, const struct report *);
};

/* How full the place is; UINT64_MAX where nobody can tell. */
struct space {
    uint64_t free_bytes;
    uint64_t total_bytes;
    uint64_t free_files;
};

/* Who brings a tiered place the content that is elsewhere, or that it cannot read any more. */
struct courier {
    /*
     * As backend_kind.read; the reading's entry is what the place has of the file.  `why` is
     * how the place itself failed, and how the reading ends if nobody else has the file; or
     * NULL, the content is not there.
     */
    void (*read)(struct courier *, struct reading *, enum outcome, const struct report *why);
};

enum backend_trait {
    RENAMES_WHOLE = 1 << 0,      /* a RENAME is one atomic step, for directories too */
    KEEPS_MODE = 1 << 1,         /* modes and directories are kept */
    KEEPS_OVER_RESTART = 1 << 2, /* what was flushed is there after a restart */
    ENDS_AT_ONCE = 1 << 3,       /* every `ended` comes before the starting call returns */
};

/* How a place seals its files, see backends/sealed.h. */
struct sealed_args {
    const struct backend_kind *kind; /* that has the files */
    struct keys *keys;               /* NULL: nobody seals anything */
    const char *owner;      /* all files are for this path's account; NULL: each for its own */
    bool is_plain;          /* here they are not sealed, but come so from elsewhere */
    bool allows_other;      /* a file that is sealed otherwise, or not, is taken all the same */
    uint64_t segments_from; /* larger ones can be read in parts; at least SEGMENTS_MIN */
};

static inline bool
is_sealing(const struct sealed_args *args)
{
    return args->keys && !args->is_plain;
}

/* Whose the place is that a handle works at, where it may be another process's by now. */
struct landlord {
    bool (*still_lets)(struct landlord *);
};

/* What is decided while it is ours may be done so much later, and no more: a place that cannot be locked refuses it. */
enum { CHANGE_GOOD_MS = 5000 };

/* What open() is given: the strings of the configuration, checked by it. */
struct backend_args {
    const char *name;   /* for sentences: the backup's name or "primary" */
    const char *place;  /* local: directory, which a writer creates; memory: a name for the store */
    uint64_t max_bytes; /* memory: 0 is unlimited */
    bool is_reader;     /* only lookup, read and list will be called */
    bool is_trial;      /* only a look: open() leaves no files there, and removes none */
    bool is_careless;   /* durability "process": flush need not reach the disk */
    bool is_shared;     /* other processes may change it, too, each what this one does not */
    struct landlord *landlord; /* asked before each change of such a place; NULL: it is ours */
    bool is_primary; /* backups are made as it is: what has failed there must not come later */
    /*
     * A power cut leaves of a file that is replaced the flushed content or the new
     * one, whole.  What is new, or was removed and made again, since the last flush
     * may be torn: a log has it, and it is done again before it counts as there.
     */
    bool keeps_flushed;

    struct bucket *bucket; /* s3 */
    struct sealed_args sealed;
    const struct backend_kind *wraps; /* tiered: the kind that has the files that are here */
    struct courier *courier;          /* tiered: NULL, and reads of what is elsewhere end so */
};

struct backend_kind {
    const char *name; /* as in conf: "local" */
    unsigned traits;

    enum outcome (*open)(struct backend **, const struct backend_args *, struct report *);
    void (*close)(struct backend **);

    void (*begin)(struct backend *, struct change *);
    /* The next bytes of a PUT; they stay valid until `consumed` names them. */
    void (*write)(struct backend *, struct change *, const void *bytes, size_t length);
    /* No more bytes come for a PUT of SIZE_UNKNOWN. */
    void (*finish)(struct backend *, struct change *);
    void (*cancel)(struct backend *, struct change *);
    /*
     * Ends once every change that ended DONE before survives a power cut.  After
     * a failure none of them is sure that ended since the last flush that was
     * DONE, and nothing makes them so but to do them again through another
     * handle: this one may fail for good.
     */
    void (*flush)(struct backend *, struct flush *);
    /*
     * False, and why: it is already known that the next flush will fail.  NULL: only that one tells.
     */
    bool (*is_sound)(struct backend *, struct report *);

    void (*lookup)(struct backend *, struct lookup *);
    void (*read)(struct backend *, struct reading *);
    void (*list)(struct backend *, struct listing *);
    enum outcome (*space)(struct backend *, struct space *, struct report *);
    /*
     * The directory that is the place, open and the handle's: whoever uses it keeps
     * files of its own there, under an internal name.  -1, or NULL: it is in none.
     */
    int (*directory)(struct backend *);

    /*
     * Write over the first bytes of a file in place, if it still has this version; which it
     * keeps, as it does its time.  So few that a power cut leaves the old ones or the new.
     * NULL: that cannot be done there.
     */
    enum outcome (*patch)(struct backend *, const char *path, uint64_t version, const void *bytes,
        size_t length, struct report *);
    /*
     * Make a file that is odd as it would be if it were written now; `owner` is as in a PUT.  REFUSED,
     * also by those where this is NULL: that takes more than its first bytes.
     */
    enum outcome (*renew)(struct backend *, const char *path, const char *owner, struct report *);

    /*
     * Other processes may change the place at the same time, if they tell each other: there may be a
     * directory at this path now, and with `is_gone` nothing holds any more that was known of what was
     * there or below.  NULL: nobody else may.
     */
    void (*seen)(struct backend *, const char *path, bool is_gone);

    /*
     * So long something may still be done at this place that handles of this landlord had begun when they
     * were closed; 0, or NULL: nothing.
     */
    uint64_t (*settles_ms)(const struct backend_args *, const struct landlord *);

    /* NULL with ENDS_AT_ONCE.  What to poll for, and what to do when it happened. */
    int (*watch)(struct backend *, struct pollfd *, int limit, int *timeout_ms);
    void (*turn)(struct backend *);
};

/* What is at path, of a kind that ends its lookups at once; if not DONE, the report says why. */
enum outcome backend_look(const struct backend_kind *, struct backend *, const char *path,
    struct entry *, struct report *);

/* Likewise, and whether it is odd, whatever it takes to tell. */
enum outcome backend_look_closely(const struct backend_kind *, struct backend *, const char *path,
    struct entry *, struct report *);

/* Make a change, with all of its content if it has any, of a kind that ends at once. */
enum outcome backend_do(const struct backend_kind *, struct backend *, const struct change *,
    const void *content, struct report *);

/* Read from a kind that ends its reads at once; what it found is in the reading. */
enum outcome backend_read(const struct backend_kind *, struct backend *, struct reading *,
    struct report *);

/*
 * Tell all that is in a directory, of a kind that ends its listings at once, as long as `found` says
 * that there may be more.
 */
enum outcome backend_each(const struct backend_kind *, struct backend *, const char *path,
    bool (*found)(void *context, const char *name, const struct entry *), void *context,
    struct report *);

const struct backend_kind *backend_kind_find(const char *name); /* or NULL */

/* Arguments to be used longer than the configuration that they are of: with all they name. */
void backend_args_keep(struct backend_args *, const struct backend_args *given);
void backend_args_drop(struct backend_args *);

#endif
