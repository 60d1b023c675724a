#ifndef ACTORS_BACKUP_MANIFEST_ITEM_H
#define ACTORS_BACKUP_MANIFEST_ITEM_H
/*
 * item - a backup's knowledge of one path: the newest row, and the file that lies at the path.
 *
 * The two need not agree: while a row is announced or has failed, the copy is still an older
 * version.
 */
#include "backends/backend.h"
#include "base/content_hash.h"
#include "base/names/path.h"
#include "transport/message.h"

enum { NO_ROW = 3 }; /* the kind of an ITEM, besides PUT, MKDIR and REMOVE */
enum item_state { ITEM_ANNOUNCED, ITEM_APPLIED, ITEM_FAILED };

/* The low bits of a series grow with each series of a place, and wrap around. */
enum { PASS_BITS = 20 };

/* The path of content that was replaced or removed; see actors/backup/versions/prior.c. */
#define PRIOR_DIRECTORY "/" INTERNAL_PREFIX "-prior"
enum { PRIOR_PATH_BYTES = sizeof PRIOR_DIRECTORY + 2 * CONTENT_HASH_BYTES + 1 };
const char *prior_path(const uint8_t hash[CONTENT_HASH_BYTES], char path[PRIOR_PATH_BYTES]);

/*
 * A label is a short hash of a file's attributes. This one marks a file that we have found without
 * its item. We do not know that a flush has covered its bytes, so we write it again rather than
 * keep or link it. Otherwise:
 *
 *     1. We write /a, and the flush fails. The kernel drops the write, but still shows the bytes.
 *     2. A client renames /a to /b. The next session finds the right hash at /a, links that file to
 *        /b, and acknowledges the row.
 *     3. After a power cut, /b has other bytes.
 *
 * Test: a_rename_writes_an_unflushed_file_again, in backup_test.c.
 */
#define LABEL_UNKNOWN UINT64_MAX

struct copy {
    bool exists;
    uint64_t seq, mtime_ns, label;    /* of the row that has brought the file */
    uint8_t hash[CONTENT_HASH_BYTES]; /* of that row */
    struct fingerprint stored;        /* size and SHA-256 of the bytes in the place */
    uint64_t etag;  /* in a bucket: an object with this entry.version has these bytes; 0: unknown */
    uint64_t chain; /* old rows with this chain may be prefixes of the file; or 0 */
    struct version_id version_id; /* of the object at the item's path */
};

struct item {
    struct message_item row; /* its fields about the copy are not used */
    struct copy copy;
    char *path; /* owns the bytes of all views; NULL: no item */
};

/* Read an item into a zeroed or used struct, and advance. False leaves an item without a row. */
bool item_next(struct view *packed, struct item *);
void item_pack(const struct item *, struct bytes *);
void item_fini(struct item *);

/* True for a file or a directory; false for a tombstone and for NO_ROW. */
bool row_is_live(const struct message_item *);

/* Return the mode of the row's copy. A client must not make redirected content unreadable. */
static inline uint32_t
row_copy_mode(const struct message_item *row)
{
    return (uint32_t) row->mode | (row->holds ? 0400 : 0);
}

/* Describe a file with these stored bytes as the copy of the item's row. */
struct copy item_copy(const struct item *, struct fingerprint stored);
bool copy_has(const struct copy *, struct view hash);
bool copy_is_known(const struct copy *); /* false: we cannot tell which row the bytes belong to */
bool copy_is_plain(const struct copy *);
/* True for a log that is shorter than the row: a backup hears of an append before it gets the bytes. */
bool copy_lacks_append(const struct copy *, const struct message_item *row);
bool copy_has_same_bytes(const struct copy *, const struct copy *); /* by the backup's own hashes */
/* True if its ETag and its size show that the object has the copy's bytes. */
bool copy_matches_object(const struct copy *, const struct entry *);

/*
 * The path of the copy's version, if an unfinished row may have replaced the object; or NULL. The
 * caller frees the result.
 */
char *item_replaced_version(const struct item *);

/* The id of a present row that names this backup, or of a content file that is no prior; else 0. */
uint64_t item_content_id(const struct item *);
/* True if the row's redirected content lies at the row's own path, as OpenViking has left it. */
bool row_holds_in_place(const struct message_item *);

/* True for an old row, a prior and a kept point. */
bool item_is_history(const struct item *);
/*
 * True for a plain copy, and for an old row with a hash from a server without encryption. Also for
 * an excluded file's row that only a new hash has ended, since we cannot tell what the old one was.
 */
bool item_has_plain_hash(const struct item *);
/* The path of the row for clients. An old row has another path in the manifest. */
struct view item_origin(const struct item *);
/* False for an item that only describes a file, such as a row of an earlier series. */
bool item_is_valid_row(const struct item *, const struct message_segment *head);
/* True for the files and directories of the last recovery point, also for excluded files. */
bool item_is_in_recovery_point(const struct item *, const struct message_segment *head);
/* True for a kept row or tombstone that has ended before the last point. */
bool item_ended_before_point(const struct item *, const struct message_segment *head);
/*
 * True if the catalog's history covers the item's row and copy, although the present series has not
 * confirmed them. If the catalog has no file for the path, or an older one, nothing is lost then.
 */
bool item_is_explained(const struct item *, const struct message_segment *head);
/* True if the row's file is still missing, and the place could take it. */
bool item_is_lacking(const struct item *);

#endif
