#ifndef BACKENDS_BACKEND_H
#define BACKENDS_BACKEND_H

/*
 * backend - the interface through which knarr reads and changes the files of a place, whether that
 * is a directory, a bucket or memory. Each of these is a *kind* of backend. You open a *handle*
 * (struct backend) with the kind's open(), and pass it to the blocking_*() and upload_*()
 * functions.
 *
 * Every call blocks, and returns an outcome. If you call from a job on a fiber
 * (base/system/fiber.h), only that job waits, and other jobs may use the handle meanwhile. In a
 * cancelled job, every call returns RETRY. Cancel the jobs before you close the handle. One thread
 * at a time uses a handle. Several handles may be open on one place, and all of them see a change
 * that has returned.
 *
 * A change establishes a state, whatever the state was before. So repeating a change is harmless,
 * also after a crash in the middle. Missing parents are created, and anything in the way is
 * removed.
 *
 *     PUT          path is a file with this content. The file appears complete or not at all.
 *     MKDIR        path is a directory, and existing content stays.
 *     REMOVE       path does not exist. DIRECTORY_NOT_EMPTY for a directory with content.
 *     REMOVE_TREE  path and all paths below do not exist. A job may pause here, even on a disk.
 *     RENAME       the file or directory is at `to`. NOT_FOUND leaves `to` unchanged.
 *     LINK         `to` is a hard link or a copy of the file at path.
 *     CHMOD        path has this mode, or NOT_FOUND. A directory may also get the time.
 *
 * Paths are absolute within the place, and normalised (base/names/path.h). A backend never follows
 * a symbolic link. To add a kind, fill a struct backend_kind, and add a line to kinds.def.
 */

#include "backends/encrypted/encrypted_args.h"
#include "base/attributes.h"
#include "base/bucket/bucket.h"
#include "base/bucket/lifecycle.h"
#include "base/bucket/object_version.h"
#include "base/bytes.h"
#include "base/content_hash.h"
#include "base/crypto/keys.h"
#include "base/names/path.h"
#include "base/outcome.h"
#include "base/pace.h"
#include "base/placeholder.h"
#include "base/system/pool.h"
#include "base/view.h"

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define BACKEND_TEMPORARY ".knarr~"     /* begins the backend's own names, which listings skip */
#define STAGE_DIRECTORY "/.knarr-stage" /* see actors/journal/changes/staging.c */
#define PARTIAL_DIRECTORY "/.knarr-partial" /* see actors/backup/transfer/partials.h */
#define SIZE_UNKNOWN UINT64_MAX

/* An open handle, and the job that waits for the handle. */
struct blocking {
    const struct backend_kind *kind;
    struct backend *backend;
    struct fiber *fiber; /* NULL: the thread waits */
};

/* ---- changes -------------------------------------------------------------------------------- */

enum change_kind { PUT, MKDIR, REMOVE, REMOVE_TREE, RENAME, LINK, CHMOD, CHANGE_KINDS };

const char *change_name(enum change_kind); /* "put" */

/*
 * Where a part of a client's multipart upload lies in the file that the parts will become: its slot
 * ends at number * bytes. A disk can then write each part only once, instead of copying it when the
 * parts are joined (backends/local/local_slots.c).
 */
struct part_slot {
    struct view directory; /* of the parts; empty: no slot */
    uint64_t bytes;        /* of each part but the last */
    uint64_t number;       /* from 1; 0: this PUT joins all the parts */
};

struct change {
    enum change_kind kind;
    const char *path;
    const char *to;    /* RENAME and LINK, else NULL */
    uint64_t seq;      /* unique among the changes in progress in the place */
    uint32_t mode;     /* PUT, MKDIR, CHMOD */
    uint64_t mtime_ns; /* since the epoch; 0: now */
    /*
     * The file's attributes (base/attributes.h), for a PUT. A LINK sets them unless they are empty,
     * and the source of a hard link then gets them, too.
     */
    struct view attributes;
    bool sets_attributes; /* CHMOD of a file: also replace the attributes and the time */
    bool never_copies;    /* LINK on a disk: UNSUPPORTED without hard links */
    /* PUT, LINK: the file is durable without a flush, and a PUT never tears the old file. */
    bool is_durable;
    /*
     * For an append by PUT or LINK, if the kind EXTENDS: the size of the file afterwards. The
     * content is then only the appended bytes. 0: no append. NOT_FOUND if the file lacks the bytes
     * before them. A crash or DAMAGED may leave some of the appended bytes.
     */
    uint64_t whole;
    /*
     * LINK in a bucket: with `sets_attributes`, the copy gets the mode, the time and the
     * attributes. A source with another entry.version than this is a CONFLICT; 0: any version.
     * Given also the `size` and the `hash` of that version, many copies may share a listing.
     */
    uint64_t if_version;

    /* The content of a PUT. */
    uint64_t size;     /* or SIZE_UNKNOWN */
    const char *owner; /* the client's path, which selects the encryption key; NULL: `path` */
    bool is_encrypted; /* the caller has already encrypted the content */
    /* On a primary's disk: store this instead of a content, with the size 0; or NULL. Read last. */
    const struct placeholder *placeholder;
    /*
     * If the kind RESUMES: the content collects at this path, and stays there if the upload ends
     * early; or NULL. Needs `expected`. See upload.kept.
     */
    const char *partial;

    /*
     * With never_tears, a PUT syncs the new file before it replaces the old one. Given this
     * function, the PUT waits for the caller's next flush instead, which many PUTs can share. May
     * be NULL.
     */
    enum outcome (*await_flush)(void *context, struct report *);
    void *context;

    /* Hints for a PUT. A kind may ignore them. */
    uint64_t expected;   /* an estimate of an unknown size; or 0 */
    uint64_t holes;      /* so many of the bytes may need no space */
    uint64_t as_of;      /* the seq of this version, which a bucket keeps as metadata; or 0 */
    const uint8_t *hash; /* SHA-256, which the caller checks before the last bytes; or NULL */
    bool is_conditional; /* another writer's file at path is a CONFLICT */
    bool only_creates;   /* any file at path is ALREADY_EXISTS */
    bool replaces_file;  /* path probably has a file */

    /*
     * Hints for a plain PUT, if the kind SHARES. The place may have the content already, and then
     * writes only the bytes that differ. So a wrong hint never changes the result.
     */
    struct part_slot slot; /* a part needs `expected`; joining may end with CONFLICT */
    const char *clone;     /* a file in the place that may share its blocks; or NULL */
    const int *clone_fd;   /* the same for any open file; only during upload_start() */
    const char *base; /* an older version in the place, which shares its equal blocks; or NULL */

    /* Hints that save a bucket requests. If a hint is wrong, the objects in the way stay. */
    bool has_parents;   /* the caller creates the parents, now or later */
    bool is_path_clear; /* MKDIR: path is no file; PUT, REMOVE, and `to` of a LINK: no directory */

    /*
     * A result of a PUT, a LINK or a file's CHMOD, or NULL. Only a bucket sets the result: to the
     * new object's entry.version, or to 0 if the service may have stored other bytes.
     */
    uint64_t *etag;
    struct version_id *version_id; /* likewise: the id that the service reports, if any */
};

/* Apply a change. `content` is the whole content of a PUT. */
enum outcome blocking_change(struct blocking, const struct change *, const void *content,
    struct report *);

/*
 * Make all completed changes durable. After a failure, all changes since the last good flush are
 * uncertain: repeat them through a new handle.
 */
enum outcome blocking_flush(struct blocking, struct report *);

/*
 * A PUT in pieces. Start with `change`, and zeros. Do not move the struct, and always end it. If
 * the kind HAS_NO_NETWORK, another job may continue the PUT: set place.fiber.
 */
struct upload {
    struct change change;
    struct blocking place;
    uint64_t written;
    /*
     * The bytes in change.partial at the start; fewer than change.expected. The caller reads and
     * checks these bytes, and passes them to upload_write() first. They are not written again.
     */
    uint64_t kept;
    /* A hint: the bytes from `start` on were just read from the file with this version, in this place. */
    struct upload_source {
        uint64_t start, version;
    } source;
    bool is_shared;       /* a hint has found old content, which needs no new space */
    enum outcome outcome; /* so far */
    struct report report;
    struct draft *draft; /* the kind's own state of this PUT */
};

void upload_start(struct upload *, struct blocking);
bool upload_write(struct upload *, struct view); /* false: the upload is full, or has failed */
/*
 * Publish the file. If `source` is not DONE: discard the file, return `source`, leave the report.
 */
enum outcome upload_end(struct upload *, enum outcome source, struct report *);

/*
 * Return the `mtime_ns` for a PUT that copies a file with this time. A power cut can reset a file's
 * time to 0, which a PUT would take for "now".
 */
static inline uint64_t
copy_mtime_ns(uint64_t mtime_ns)
{
    return mtime_ns > 0 ? mtime_ns : 1;
}

/* ---- reads ---------------------------------------------------------------------------------- */

/* What a lookup, a read or a listing has found at a path. */
struct entry {
    bool is_directory;
    bool is_special; /* a link, pipe, socket or device: only in a listing that `shows_special` */
    bool is_placeholder; /* only on a primary: it stands for a file of `size`, and no read works */
    uint32_t mode;
    uint64_t size;
    uint64_t holes; /* bytes of a file on a disk that take no space */
    uint64_t mtime_ns;
    uint64_t version; /* changes with a file's content; stays with a directory, also in a RENAME */
    uint64_t stored_position; /* only from the catalog, as in its row; 0: unknown */

    /* Limits of the place. */
    bool is_dated_late; /* in a listing: mtime_ns is the upload time; a lookup has the real time */
    bool has_no_mode;
    bool may_be_archived; /* in a listing: its storage class may refuse reads */
    /* If the place rounds or clamps times: the range in which the real time lies; else both 0. */
    uint64_t least_ns, most_ns;
    uint64_t uploaded_s; /* if is_dated_late: that time by our clock; UINT64_MAX: unknown */
};

/*
 * An object in a bucket that is known to have been right. A listing shows neither the time nor the
 * mode of a file. But nobody can change them without a new upload time, so a listed object with the
 * same ETag and no later upload needs no lookup.
 */
struct checked_object {
    uint64_t etag;      /* as entry.version; 0: unknown */
    uint64_t checked_s; /* since the epoch */
};

static inline bool
object_is_unchanged(struct checked_object known, const struct entry *listed)
{
    return known.etag != 0 && known.etag == listed->version &&
        listed->uploaded_s <= known.checked_s;
}

/*
 * Return the first difference within the limits of both places: "kind", "size", "time", "mode" or
 * NULL. Directories are equal.
 */
const char *entry_difference(const struct entry *, const struct entry *);

struct lookup {
    const char *path;
    struct attributes *attributes; /* a result; NULL: not wanted */
    struct entry entry;            /* a result */
    bool only_files;               /* a hint: a directory may count as NOT_FOUND */
    bool expects_absence;          /* a hint, with only_files: many lookups may share a listing */
    /* In a bucket: first wait until no unanswered request can still change the path. */
    bool awaits_late_requests;
    struct placeholder *placeholder; /* a result, if the entry is one; NULL: not wanted */
};

enum outcome blocking_lookup(struct blocking, struct lookup *, struct report *);

/* A read of up to `length` bytes at `offset` into `into`. The other inputs may be zero. */
struct reading {
    const char *path;
    const char *owner; /* as in a PUT */
    uint64_t offset;
    void *into;
    size_t length;
    uint64_t if_version; /* another version is a CONFLICT; 0: any version */
    uint64_t plain_size; /* of the wanted content, or 0; see encrypted.h */
    bool shows_damage;   /* return the bytes even if their checksums are wrong */
    bool wants_stored;   /* the bytes as stored, without decoding */
    bool may_yield;      /* other jobs may run meanwhile, also on a disk; implied for a reader */
    bool is_bounded;     /* ELSEWHERE if the place would have to read much more than `length` */
    bool only_files;     /* as in a lookup */
    bool is_paced;       /* no client waits for the bytes, so they keep to the handle's `pace` */
    /*
     * The caller wants to know what the disk holds, because a cache hides a bad sector. So a read
     * from offset 0 first drops the whole file from the caches.
     */
    bool is_check;
    /*
     * Reads of a path with the same key want the same content. So a read may get bytes that were
     * fetched for an earlier read (read_ahead.h). 0: every read asks the place.
     */
    uint64_t ahead_key;

    /* Results. */
    size_t got;                    /* short only at the end of the file */
    struct entry entry;            /* of the file, or of the directory found instead */
    struct attributes *attributes; /* NULL: not wanted */
    uint64_t stored_size;          /* of the file, if the bytes need decoding; else 0 */
    bool is_unchecked;             /* the file lacks some or all of its checksums */
};

enum outcome blocking_read(struct blocking, struct reading *, struct report *);
/* Read the whole file into `file`, in pieces of 1 MiB. A long file is cut after `most_bytes`. */
enum outcome blocking_read_file(struct blocking, struct reading, size_t most_bytes,
    struct bytes *file, struct report *);
/*
 * Return a new `ahead_key` for one pass through a file. It is at least 2^63, so it never equals a
 * row's position in the catalog, which other callers use as their key.
 */
uint64_t ahead_key_new(void);

/* A request for the next page of the names in a directory. */
struct listing {
    const char *path;
    const char *after; /* begin after this name; NULL: after the last page */
    size_t limit;      /* of names; > 0 */
    bool is_raw; /* one page in any order, also with links and devices; the entries mean nothing */
    bool shows_special;        /* also list what is neither a file nor a directory */
    bool sweeps;               /* also remove the temporary files that are older than the handle */
    struct flat_listing *flat; /* a hint: the caller walks the whole place; or NULL */
};

/*
 * One page of a listing, in byte order. Start with zeros, pass the same struct for each page, and
 * end with names_free(). Later pages may lack changes since the first page.
 */
struct names {
    struct name {
        struct entry entry;
        char *name;
    } * at;
    size_t count, capacity;
    bool has_more;
    bool is_partial;   /* the directory may have names that the place cannot list */
    char *last;        /* the next page begins after this name */
    struct bytes rest; /* the kind keeps the later pages here, so a directory is read once */
    size_t rest_offset;
};

/*
 * The keys that a bucket has read ahead for one walk through the place, which saves a request for
 * each directory. Start with zeros. A directory that is listed from these keys may lack changes
 * since the start of the walk, and a missing directory looks empty.
 */
struct flat_listing {
    char *after; /* the keys follow this key */
    struct names keys;
    bool is_unsupported; /* by the service */
};

enum outcome blocking_list(struct blocking, const struct listing *, struct names *,
    struct report *);
void names_add(struct names *, const char *name, const struct entry *);
void names_free(struct names *); /* leaves zeros */
void flat_listing_fini(struct flat_listing *);

static inline bool
is_absent(enum outcome outcome, const struct report *report)
{
    return outcome != DONE && cause_is_absent(report->cause);
}

/*
 * A disk has no error of its own for a directory that has reached its limit of names. The cause is
 * NO_SPACE then, and these words follow the directory's path in the report.
 */
#define TAKES_NO_NAMES " can take no more names"

static inline bool
is_full_directory(const struct report *report)
{
    return report->cause == CAUSE_NO_SPACE && strstr(report->text, TAKES_NO_NAMES);
}

/* Return true if a lookup has met a link or a special file, at the path or on the way to it. */
static inline bool
has_met_special(enum outcome outcome, const struct report *report)
{
    return outcome == REFUSED && report->cause == CAUSE_INVALID_PATH;
}

/* ---- kinds ---------------------------------------------------------------------------------- */

/*
 * Keeps a writer from changing a bucket that another server has taken. A bucket has no lock, so the
 * writer's right expires, and the owner renews it whenever it has checked that the bucket is still
 * its own. A change may take any time, but its last byte is never sent after `until_ms`.
 */
struct fence {
    _Atomic uint64_t until_ms; /* as clock_boot_ms() */
    /* Check the place now, and advance `until_ms` after success. May only read from the handle. */
    enum outcome (*renew)(struct fence *, struct fiber *, struct report *);
};

struct backend_args {
    const char *name;  /* for reports: the backup's name or "primary" */
    const char *place; /* local: directory, which a writer creates; memory: a name for the store */
    struct pool *pool; /* serves the waiting jobs; NULL: every call blocks the thread */
    bool is_reader;    /* only lookup, read and list will be called */
    bool is_trial;     /* open() leaves no files and removes no files */
    bool must_exist;   /* open() takes no missing or empty directory: the disk may be unmounted */
    bool is_primary;   /* backups copy this place: a failed change must not take effect later */
    /*
     * s3: this handle renews the server's lease (base/system/lease.h), so only its removals need a
     * valid one.
     */
    bool renews_lease;
    bool never_tears;                /* a power cut leaves a replaced file old or new, never torn */
    uint64_t keep_days, keep_months; /* how long a backup keeps versions; or 0 */

    /* The settings of single kinds. */
    uint64_t max_bytes;  /* memory; 0 is unlimited */
    uint64_t generation; /* memory: another number opens another store; 0: the newest store */
    struct bucket *bucket;
    struct fence *fence; /* s3: outlives the handle; or NULL */
    /* s3: limits uploads, and reads with `is_paced`. It outlives the handle; or NULL. */
    struct pace *pace;
    /* For a place that is read through its backup's actor (actors/verifier/proxy.h). */
    struct proxy_route *route;
    struct encrypted_args encrypted;
};

/* Copy the arguments, for use after the configuration is freed. */
void backend_args_copy(struct backend_args *, const struct backend_args *given);
void backend_args_fini(struct backend_args *);

enum backend_trait {
    RENAMES_ATOMICALLY = 1 << 0, /* a RENAME is one atomic step, for directories too */
    STORES_MODES = 1 << 1,       /* modes and directories are stored */
    IS_PERSISTENT = 1 << 2,      /* flushed changes survive a restart */
    HAS_NO_NETWORK = 1 << 3,     /* other jobs run only during a sync or a cipher */
    EXTENDS = 1 << 4,            /* see change.whole */
    RESUMES = 1 << 5,            /* see change.partial */
    SHARES = 1 << 6,             /* see change.slot */
};

struct space {
    uint64_t free_bytes, total_bytes, free_files; /* UINT64_MAX: unknown */
};

struct backend_kind {
    const char *name; /* as in conf: "local" */
    unsigned traits;

    enum outcome (*open)(struct backend **, const struct backend_args *, struct report *);
    void (*close)(struct backend **);
    enum outcome (*space)(struct backend *, struct space *, struct report *);

    /*
     * Call the following only through blocking_*() and upload_*(), which clear the results and
     * check the size of a PUT.
     */
    enum outcome (*lookup)(struct backend *, struct fiber *, struct lookup *, struct report *);
    enum outcome (*read)(struct backend *, struct fiber *, struct reading *, struct report *);
    /* Add the names after names->last to the empty page. */
    enum outcome (*list)(struct backend *, struct fiber *, const struct listing *, struct names *,
        struct report *);
    /* Any change but a PUT. */
    enum outcome (
        *change)(struct backend *, struct fiber *, const struct change *, struct report *);
    enum outcome (*flush)(struct backend *, struct fiber *, struct report *); /* NULL: not needed */
    /*
     * A PUT calls begin, write for each piece, and finish, but stops at a failure or a cancel. It
     * then calls drop, if begin has set upload.draft.
     */
    enum outcome (*begin)(struct backend *, struct upload *, struct report *);
    enum outcome (*write)(struct backend *, struct upload *, struct view, struct report *);
    enum outcome (*finish)(struct backend *, struct upload *, struct report *);
    void (*drop)(struct backend *, struct draft *);

    /*
     * Optional: read how the place itself keeps, removes or archives files. Always sets
     * `versioning`.
     */
    enum outcome (
        *lifecycle)(struct backend *, struct fiber *, struct lifecycle *, struct report *);
    /* Optional: the handle's descriptor of the root, or -1. */
    int (*directory)(struct backend *);
    /* Optional: overwrite the start of a file's first sector. The version and the time stay. */
    enum outcome (*patch)(struct backend *, const char *path, uint64_t version, const void *bytes,
        size_t length, struct report *);
};

const struct backend_kind *backend_kind_find(const char *name); /* or NULL */

#endif
