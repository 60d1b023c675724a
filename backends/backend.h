#ifndef BACKENDS_BACKEND_H
#define BACKENDS_BACKEND_H

/*
 * backend - a place that stores files.
 *
 * A kind of backend is one file that fills in a struct backend_kind, and one line in
 * backends/kinds.def. A backend does not know actors or messages. Only one thread at a time uses a
 * handle. Several handles may be open on one place (the primary's writer and its readers). When a
 * change has ended, every handle sees the result.
 *
 * Every request is a struct that the caller embeds. The caller must not move or modify the struct
 * until the backend calls `ended`. The backend calls `ended` exactly once: before the starting call
 * returns (local, memory), or later from turn() (object stores). So a thread may have any number of
 * requests in progress.
 *
 * A change establishes a state, whatever the state was before. Repeating a change is harmless, also
 * after a crash in the middle of the change:
 *
 *     PUT          path is a file with this content and mode. Missing parents are
 *                  created. A parent that is a file, or a directory at path, is
 *                  removed first. The file appears complete or not at all.
 *     MKDIR        path is a directory, and existing content stays. With `clear`,
 *                  anything at path is removed first.
 *     REMOVE       path does not exist. A directory must be empty
 *                  (else DIRECTORY_NOT_EMPTY, REFUSED).
 *     REMOVE_TREE  path and all paths below do not exist.
 *     RENAME       the file or directory at path replaces anything at `to`, and path
 *                  does not exist. If path is missing: NOT_FOUND, REFUSED, and `to`
 *                  is unchanged.
 *     LINK         `to` is a file with the content and mode of the file at path. The
 *                  source stays. Parents and occupants of `to` are treated as in PUT.
 *                  Uses the cheapest of hard link, server-side copy, and copy.
 *     CHMOD        path has this mode (NOT_FOUND if path is missing). A kind may also
 *                  give a directory the time mtime_ns, if not 0.
 *
 * With `whole`, the content of a PUT or LINK is only the tail of the file, and the head stays. The
 * result is NOT_FOUND if the file lacks the head. A crash may leave a part of the tail. An error
 * leaves the old file, except for DAMAGED: then the handle is lost, and the change must be
 * repeated.
 *
 *     begin(PUT) ──▶ write* ──▶ ended     after `size` bytes were written, or
 *            │                            after finish() if size is SIZE_UNKNOWN
 *            └────────▶ cancel            no file appears, ended is not called
 *
 * The attributes of a file (base/attributes.h) appear with the content of a PUT, and stay through
 * RENAME, LINK and CHMOD. A LINK with attributes publishes a stage: `to` gets these attributes, and
 * the source may get them, too. A CHMOD of a file with `sets_attributes` also replaces the
 * attributes and the time.
 *
 * Paths are absolute within the place ("/default/resources/a.txt"). A path is a byte string of at
 * most PATH_BYTES_MAX bytes, and already normalised: no empty, "." or ".." part, no NUL, no part
 * longer than 255 bytes. A backend never follows a symbolic link out of the root.
 *
 * Names that begin with INTERNAL_PREFIX are the backend's temporary names and the markers. Listings
 * skip only the temporary names (BACKEND_TEMPORARY).
 */

#include "base/attributes.h"
#include "base/bucket/bucket.h"
#include "base/content_hash.h"
#include "base/crypto/keys.h"
#include "base/names/path.h"
#include "base/outcome.h"
#include "base/view.h"

#include <poll.h>
#include <stddef.h>
#include <stdint.h>

#define BACKEND_TEMPORARY ".knarr~" /* followed by hexadecimal digits */

#define STAGE_DIRECTORY "/.knarr-stage" /* see actors/journal/staging.c */

#define SIZE_UNKNOWN UINT64_MAX

struct backend; /* an open handle; each kind defines its own */
struct backend_kind;
struct fiber;
struct proxy_route;

enum change_kind { PUT, MKDIR, REMOVE, REMOVE_TREE, RENAME, LINK, CHMOD, CHANGE_KINDS };

const char *change_name(enum change_kind); /* "put" */

/* A change in progress. */
struct change {
    enum change_kind kind;
    const char *path;
    const char *to;    /* RENAME and LINK, else NULL */
    uint64_t seq;      /* identifies the attempt; unique among the changes in progress here */
    uint64_t size;     /* PUT: bytes that follow in write(), or SIZE_UNKNOWN */
    uint32_t mode;     /* permission bits: PUT, MKDIR, CHMOD */
    uint64_t mtime_ns; /* PUT: since the epoch; 0: now */
    uint64_t whole;    /* PUT, LINK, if the kind EXTENDS: the file's size with this tail; else 0 */
    bool clear;        /* MKDIR: first remove anything at path */
    bool yields;   /* PUT in a bucket: do not replace another writer's object; CONFLICT, RETRY */
    bool is_aside; /* PUT: do not create the directory again if it was removed meanwhile */
    /* PUT with encryption: see backends/encrypted/encrypted.h. */
    bool is_encrypted; /* the bytes are encrypted, and `size` is the encrypted size */
    const char *owner; /* the file belongs to the account of this path instead; or NULL */
    uint64_t expected; /* with SIZE_UNKNOWN: the expected number of bytes; 0: unknown */
    /*
     * PUT, for a place that publishes metadata of files. If the bytes do not match the hash, the
     * PUT may end with CONFLICT, RETRY. The caller must then begin again without the hash.
     */
    uint64_t as_of;      /* the file is at least as new as this change of the journal; or 0 */
    const uint8_t *hash; /* SHA-256 of the content, CONTENT_HASH_BYTES long; or NULL */

    struct view attributes; /* PUT, LINK, and CHMOD with `sets_attributes`; may be empty */
    bool sets_attributes;

    void (*ended)(struct change *, enum outcome, const struct report *);
    /* PUT: the backend no longer needs the next `bytes` bytes given to write(). */
    void (*consumed)(struct change *, size_t bytes);
    void *of_backend; /* private to the backend, between begin and ended */
};

/* The time for a copy. A power cut can reset a file's time to 0, but for a PUT 0 means now. */
static inline uint64_t
copy_mtime_ns(uint64_t mtime_ns)
{
    return mtime_ns > 0 ? mtime_ns : 1;
}

/* The metadata of a file or directory. */
struct entry {
    bool is_directory;
    uint32_t mode;
    uint64_t size;
    uint64_t mtime_ns;
    /*
     * File: changes whenever the content may have changed, and identifies the content across calls
     * of read(). Directory: identifies the directory, whatever the content, also after a RENAME.
     */
    uint64_t version;
    bool is_odd;        /* not encrypted the way a new file would be */
    bool is_dated_late; /* in a listing: mtime_ns is the upload time; a lookup has the real time */
    /* Limits of the place, see entry_difference. */
    bool has_no_mode;           /* all files have the same mode */
    uint64_t least_ns, most_ns; /* bounds of the time that was set; 0, 0: exactly mtime_ns */
};

/*
 * The difference between two files, as far as both places can store the attribute: "kind", "size",
 * "time", "mode"; or NULL. Two directories never differ.
 */
const char *entry_difference(const struct entry *, const struct entry *);

struct lookup {
    const char *path;
    bool wants_odd;                /* determine entry.is_odd, even if expensive */
    struct attributes *attributes; /* gets the attributes of a file; NULL: not wanted */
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
    struct entry entry;  /* of the file, or of the directory found instead */
    struct attributes *attributes; /* as in a lookup */
    bool shows_damage;             /* compare no checksums */
    bool is_unchecked;             /* a result: a local file has no checksums */
    /* With encryption: see backends/encrypted/encrypted.h. */
    const char *owner;    /* as in a PUT */
    bool takes_encrypted; /* the caller accepts the encrypted bytes as stored */
    bool is_hasty; /* end with ELSEWHERE, REFUSED, if decryption or a check would take long */
    uint64_t encrypted_size; /* stored size of the file if the bytes are encrypted; else 0 */
    void (*ended)(struct reading *, enum outcome, const struct report *);
};

/* One page of a directory, in byte order of the names. */
struct listing {
    const char *path;
    const char *after; /* list the names after this name; "" for the start */
    size_t limit;      /* names at most; > 0 */
    bool wants_odd;    /* as in a lookup */
    bool is_sample;    /* any names of the directory, in any order; the entries mean nothing */
    void (*found)(struct listing *, const char *name, const struct entry *);
    bool has_more;
    void (*ended)(struct listing *, enum outcome, const struct report *);
};

struct flush {
    void (*ended)(struct flush *, enum outcome, const struct report *);
};

/* The capacity of the place; UINT64_MAX for an unknown value. */
struct space {
    uint64_t free_bytes;
    uint64_t total_bytes;
    uint64_t free_files;
};

enum backend_trait {
    RENAMES_WHOLE = 1 << 0,      /* a RENAME is one atomic step, for directories too */
    KEEPS_MODE = 1 << 1,         /* modes and directories are stored */
    KEEPS_OVER_RESTART = 1 << 2, /* flushed changes survive a restart */
    ENDS_AT_ONCE = 1 << 3,       /* every `ended` comes before the starting call returns */
    EXTENDS = 1 << 4,            /* see change.whole */
};

/* Stands for the keys in the judgement of a place, because a backup has no key. */
struct key_holder {
    /* DONE: a key opens the file with this header. REFUSED: no key does. */
    enum outcome (*open)(struct key_holder *, const char *path, struct view header,
        bool *is_retired, struct report *);
    struct view guard; /* an encrypted empty file */
};

/* How a place encrypts files, see backends/encrypted/encrypted.h. */
struct encrypted_args {
    const struct backend_kind *kind; /* the wrapped kind, which stores the files */
    struct keys *keys;               /* NULL: no encryption anywhere */
    struct key_holder *holder;       /* instead of keys; or NULL */
    const char *owner;      /* all files belong to this path's account; NULL: by their own path */
    bool is_plain;          /* files arrive encrypted, but are stored unencrypted here */
    bool allows_other;      /* also accept files with different or no encryption */
    uint64_t segments_from; /* larger files can be read in parts; at least SEGMENTS_MIN */
};

static inline bool
is_encrypting(const struct encrypted_args *args)
{
    return (args->keys || args->holder) && !args->is_plain;
}

/* The arguments of open(): strings from the configuration, already validated. */
struct backend_args {
    const char *name;   /* for reports: the backup's name or "primary" */
    const char *place;  /* local: directory, which a writer creates; memory: a name for the store */
    uint64_t max_bytes; /* memory: 0 is unlimited */
    bool is_reader;     /* only lookup, read and list will be called */
    bool is_trial;      /* only inspect: open() leaves no files and removes no files */
    bool is_careless;   /* durability "process": flush need not reach the disk */
    bool is_primary;    /* backups copy this place: a failed change must not take effect later */
    /*
     * After a power cut, a replaced file has the complete flushed content or the complete new
     * content. A file that was created, or removed and created again, since the last flush may be
     * torn. A log has such a file, and the change is repeated before the file counts as present.
     */
    bool keeps_flushed;
    /*
     * local, s3: files that a change takes from their paths stay readable for this number of days,
     * under the paths of base/names/past.h. 0: no versions are kept.
     */
    uint64_t keep_days;

    struct bucket *bucket;     /* s3 */
    struct proxy_route *route; /* proxy: see actors/prover/proxy.h; or NULL */
    struct encrypted_args encrypted;
};

struct backend_kind {
    const char *name; /* as in conf: "local" */
    unsigned traits;

    enum outcome (*open)(struct backend **, const struct backend_args *, struct report *);
    void (*close)(struct backend **);

    void (*begin)(struct backend *, struct change *);
    /* The next bytes of a PUT. The bytes stay valid until `consumed` releases them. */
    void (*write)(struct backend *, struct change *, const void *bytes, size_t length);
    /* No more bytes come for a PUT of SIZE_UNKNOWN. */
    void (*finish)(struct backend *, struct change *);
    void (*cancel)(struct backend *, struct change *);
    /*
     * Ends when every change that ended DONE earlier would survive a power cut. After a failure,
     * every change since the last successful flush is uncertain. The only remedy is to repeat these
     * changes through another handle, because this handle may fail permanently.
     */
    void (*flush)(struct backend *, struct flush *);
    /*
     * False, with a report, if the next flush is already known to fail. NULL: only a flush can
     * detect the failure.
     */
    bool (*is_sound)(struct backend *, struct report *);

    void (*lookup)(struct backend *, struct lookup *);
    void (*read)(struct backend *, struct reading *);
    void (*list)(struct backend *, struct listing *);
    enum outcome (*space)(struct backend *, struct space *, struct report *);
    /*
     * The open root directory of the place; the handle owns the fd. A caller may keep private files
     * in the directory, under an internal name. -1 or NULL: the place is not a directory.
     */
    int (*directory)(struct backend *);

    /*
     * Overwrite the first bytes of a file in place, if the file still has this version. The version
     * and the time stay unchanged. `length` must be so small that a power cut leaves either the old
     * or the new bytes. NULL: not supported.
     */
    enum outcome (*patch)(struct backend *, const char *path, uint64_t version, const void *bytes,
        size_t length, struct report *);
    /*
     * Give an odd file (entry.is_odd) the encryption of a file written now. `owner` is as in a PUT.
     * REFUSED if more than the first bytes must change. NULL means always REFUSED. Blocks as in
     * blocking.h.
     */
    enum outcome (*renew)(struct backend *, struct fiber *, const char *path, const char *owner,
        struct report *);

    /* NULL with ENDS_AT_ONCE. watch() names the events to poll for; turn() handles the events. */
    int (*watch)(struct backend *, struct pollfd *, int limit, int *timeout_ms);
    void (*turn)(struct backend *);
};

/* For a kind that ends requests later: sleep until the handle has work, and do the work. */
void backend_turn(const struct backend_kind *, struct backend *);
/* Wait until a callback of the handle sets *has_ended. Other requests may end meanwhile. */
void backend_await(const struct backend_kind *, struct backend *, const bool *has_ended);

/* ---- Blocking calls for any kind; see also blocking.h. Unless DONE, the report says why. ---- */

enum outcome backend_look(const struct backend_kind *, struct backend *, const char *path,
    struct entry *, struct report *);

/* Like backend_look, and also read the attributes. */
enum outcome backend_describe(const struct backend_kind *, struct backend *, const char *path,
    struct entry *, struct attributes *, struct report *);

/* Apply a change with the complete content, if any. */
enum outcome backend_do(const struct backend_kind *, struct backend *, const struct change *,
    const void *content, struct report *);

enum outcome backend_flush(const struct backend_kind *, struct backend *, struct report *);

/* Read; the result is in the reading. */
enum outcome backend_read(const struct backend_kind *, struct backend *, struct reading *,
    struct report *);

/* Call `found` for every name in a directory, until `found` returns false. */
enum outcome backend_each(const struct backend_kind *, struct backend *, const char *path,
    bool (*found)(void *context, const char *name, const struct entry *), void *context,
    struct report *);

const struct backend_kind *backend_kind_find(const char *name); /* or NULL */

/*
 * Copy the arguments and hold the objects they refer to, for use after the configuration is freed.
 */
void backend_args_keep(struct backend_args *, const struct backend_args *given);
void backend_args_drop(struct backend_args *);

#endif
