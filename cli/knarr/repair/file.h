#ifndef CLI_KNARR_REPAIR_FILE_H
#define CLI_KNARR_REPAIR_FILE_H

/*
 * file - one path, with its record and all its copies.  A set of backups has a bit for each index.
 */

#include "base/content_hash.h"
#include "base/outcome.h"
#include "client/session.h"

enum { ON_PRIMARY = -1 };

enum copy_state {
    COPY_UNREAD, /* the place gave no answer about the file */
    COPY_ABSENT,
    COPY_FILE,
    COPY_DAMAGED, /* the place has a file, and cannot read the file */
    COPY_DIRECTORY,
    COPY_BLOCKED, /* a parent is a file */
};

enum remedy {
    REMEDY_NONE,
    REMEDY_COPY,    /* from the primary; the place has no bytes to lose */
    REMEDY_COMPARE, /* like REMEDY_COPY, but wrong bytes are set aside first */
    REMEDY_HOLD,    /* list the file for `knarr prune` */
    REMEDY_MEND,    /* the server takes the primary's or the kept content from any right copy */
    REMEDY_WRITE,   /* write the file again from file.right, for its attributes */
};

struct attributes_seen {
    bool is_known;
    uint64_t hash; /* 0: the file has no attributes */
};

struct copy {
    int backup;   /* index, or ON_PRIMARY */
    bool is_kept; /* the content of a redirected file, under its internal name */
    enum copy_state state;
    uint64_t size, mtime_ns; /* mtime_ns 0: unknown */
    uint32_t mode;
    uint8_t hash[CONTENT_HASH_BYTES];
    struct attributes_seen attributes;
    char reason[REPORT_TEXT_BYTES]; /* of COPY_UNREAD */

    /* Set by judge_file(). */
    bool is_right;
    bool has_wrong_attributes;
    /* damaged, different, touched, attributes, missing, extra, unread; or NULL */
    const char *problem;
    const char *advice; /* why there is no remedy; or NULL */
    enum remedy remedy;
};

/* As in the message RECORD. */
struct record {
    uint64_t seq, content_id;
    uint64_t keepers, wanted, excluded, pending;
    struct fingerprint version;
    bool is_recorded, is_changing;
};

struct file {
    const char *path;
    uint64_t suspected; /* backups for which verify has named the path */
    struct record record;
    struct attributes_seen attributes; /* as clients see them, also of a redirected file */
    /* The primary comes first, unless the file is redirected. */
    struct copy copies[1 + 2 * COPIES_MAX];
    size_t count;
    const struct copy *right; /* set by judge_file(); NULL: no copy is known to be right */
};

/* judge.c */
void judge_file(struct file *);

/* inspect.c: requests to the server.  After a failure, the result has the reason. */
/* `path` NULL: all redirected files, or all other files.  `size`: for a path without a record. */
enum knarr_outcome inspect_records(struct knarr *, const char *path, uint64_t size, bool redirected,
    bool (*found)(void *context, const char *path, const struct record *), void *context,
    struct knarr_result *);
bool inspect_keep_record(void *into, const char *path, const struct record *); /* as `found` */
bool inspect_is_open(struct knarr *, const char *backup); /* the server can read the place */
/*
 * Reads the whole copy.  `backup`: the name, or "" for the primary.  `content_id`: as in
 * READ_COPY.
 */
void inspect_copy(struct knarr *, const char *path, const char *backup, uint64_t content_id,
    struct copy *);
/* `backup` as above. */
struct attributes_seen inspect_attributes(struct knarr *, const char *path, const char *backup);
/* REMEDY_COPY, REMEDY_COMPARE or REMEDY_HOLD; or REMEDY_MEND with the backup "". */
enum knarr_outcome order_copy(struct knarr *, const struct file *, const char *backup,
    struct knarr_result *);
/*
 * REMEDY_WRITE.  `source`: the name of the backup with file.right.  DONE: the primary has the file.
 */
enum knarr_outcome order_write(struct knarr *reader, struct knarr *writer, const struct file *,
    const char *uri, const char *source, struct knarr_result *);

#endif
