#ifndef ACTORS_MANIFEST_ITEM_H
#define ACTORS_MANIFEST_ITEM_H
/*
 * item - one record of a manifest: a row, and the file that lies at its path.
 *
 * We call that file the *copy*. The two need not agree: while a row is announced or has failed, the
 * copy is still an older version. The history uses the same record, so there are five kinds:
 *
 *     kind      stands for                         path             row.kind     has a copy
 *     -------   --------------------------------   --------------   ----------   ----------
 *     row       the newest change of a path        the client's     any          perhaps
 *     old row   an earlier change, or a removal    in OLD_ROWS      not NO_ROW   no
 *     prior     content that old rows may need     internal         NO_ROW       yes
 *     point     an earlier recovery point          in KEPT_POINTS   NO_ROW       no
 *     file      redirected content, for example    internal         NO_ROW       yes
 *
 *                item_announce                  row_apply, row_fail         item_old_row
 *     an offer ────────────────▶ announced row ─────────────────────▶ row ───────────────▶ old row
 *                                      │
 *                                      │ item_copy                           item_prior
 *                                      └────────────────────────────▶ copy ──────────────▶ prior
 *                                                                            item_retire
 *                                                                     file ──────────────▶ prior
 *                                                                          item_kept_point
 *                                                       the point in force ──────────────▶ point
 *
 * Only item.c changes single fields of a row or a copy, in the transitions at the end of this
 * header. Other files may build or replace a whole one. docs/reference/manifest.md explains each
 * field, and history.h tells how long the history stays.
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

#define UNKNOWN_NS UINT64_C(0)
#define UNKNOWN_SEQ UINT64_MAX /* as previous_seq: any change may have come before the row */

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
/* Replace a zeroed or used item with another one, which is left without a row. */
void item_move(struct item *target, struct item *take_source);

/* ---- questions ------------------------------------------------------------------------------ */

/* True for a file or a directory; false for a tombstone and for NO_ROW. */
bool row_is_live(const struct message_item *);
/* True for a row that has ended without a fault, because it must wait for another row. */
bool row_is_deferred(const struct message_item *);
/* The time from which a row counts. */
uint64_t row_since_ns(const struct message_item *);

/* Return the mode of the row's copy. A client must not make redirected content unreadable. */
static inline uint32_t
row_copy_mode(const struct message_item *row)
{
    return (uint32_t) row->mode | (row->holds ? 0400 : 0);
}

/* Return the attributes of a row's copy. The label tells if encrypted ones are only metadata lines. */
static inline struct view
row_copy_attributes(const struct message_item *row)
{
    return row->label == 0 ? view_of("") : attributes_ordinary(row->attributes);
}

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
/* True if the items differ at most in the number of failures and in the wording of the last one. */
bool item_repeats(const struct item *, const struct item *earlier);

/*
 * ---- transitions -------------------------------------------------------------------------------
 *
 * Each keeps the fields that it does not mention. None copies a text, so the result points into
 * the arguments.
 */

/* ---- a present row ---- */

/*
 * Turn an offer into an announced row, with the backup's dates for it. Only the catalog's fields
 * stay. The copy and all fields of the backup are cleared, because a hostile server may have set
 * them, and `holds` stays only for a client's file with a content id.
 */
void item_announce(struct item *, uint64_t previous_seq, uint64_t arrival, uint64_t since_ns);
/* Link an announced row to the path's last change, and to the chain of appends that it extends. */
void row_follow(struct message_item *, uint64_t previous_seq, uint64_t chain);
/* Let a row that only repeats `old` take its place in history: arrival, time and predecessor. */
void row_repeat(struct message_item *, const struct message_item *old);
/* Keep the claim of `old` on redirected content, which a recovery has not found. */
void row_keep_claim(struct message_item *, const struct message_item *old);
/* Say which file has the row's redirected content. Empty: any file with its id. */
void row_place_content(struct message_item *, struct view content_path);
/* Give an announcement that was stored without a series the series of its segment. */
void row_replay(struct message_item *, const struct message_segment *);
/* End an announced row as applied, in this series. */
void row_apply(struct message_item *, uint64_t series);
/* End it as failed, with the number of failures so far and the report of the last one. */
void row_fail(struct message_item *, uint64_t series, uint64_t failures, enum outcome,
    const struct report *);
/*
 * Turn a row that the catalog no longer has into NO_ROW, so that its item only describes the copy.
 * With `asks_again` it also counts as failed, and the backup asks for the path's row.
 */
void row_drop(struct message_item *, bool asks_again);

/* ---- a copy ---- */

/* Describe a file with these stored bytes as the copy of the item's row. It names no object yet. */
struct copy item_copy(const struct item *, struct fingerprint stored);
/* Describe a file that we have only read. It counts as plain, and belongs to no change. */
struct copy copy_found(struct fingerprint stored, uint64_t mtime_ns);
/* Describe a file that we have not read. Its stored hash is a placeholder that fits no content. */
struct copy copy_unread(const char *path);
/* Recognize a copy as the version with this hash. Its stored hash stays. */
void copy_identify(struct copy *, struct view hash);
/* Note that the old rows of this chain may be prefixes of the copy. */
void copy_join_chain(struct copy *, uint64_t chain);
/* Note which attributes the file has. With LABEL_UNKNOWN, we no longer trust the file as it is. */
void copy_relabel(struct copy *, uint64_t label);
/* Let an existing file serve a later change with the same content. It takes only the row's seq. */
void copy_reuse(struct copy *, const struct message_item *row);
/* Note that the same version now has other bytes, as after a new key or a repair. */
void copy_rewrite(struct copy *, struct fingerprint stored);
/* Note which object of a bucket has the stored bytes. With 0 and NULL, none is known. */
void copy_bind_object(struct copy *, uint64_t etag, const struct version_id *);
/* Note that the path has no file of ours any more. The other fields mean nothing from then on. */
void copy_forget(struct copy *);

/* ---- the history, and other internal files ---- */

/* How a version has ended. These become the fields `until` and `end_*`. */
struct item_end {
    uint64_t series;  /* the present one */
    uint64_t until;   /* a recovery point with this seq no longer needs the version */
    uint64_t arrival; /* of the successor */
    uint64_t time_ns; /* when the primary left the version; or UNKNOWN_NS */
    uint64_t use_ns;  /* by the clock of thinning.h */
};

/*
 * Turn a row into the old row at `path`. It keeps all that describes the change, and its path becomes
 * its origin. It counts as applied, and has no copy and no reason of a failure. It keeps its series,
 * if it has one, and joins the chain of its successor, unless that is 0.
 */
struct item item_old_row(const struct message_item *, char *path, uint64_t successor_chain,
    struct item_end);
/*
 * Turn a copy into the prior at `path`. The copy stays, but for its version id, which belongs to the
 * old path. Of the row, only the path remains, as `origin`. `is_moved`: a present file may need it.
 */
struct item item_prior(const struct copy *, char *path, struct view origin, bool is_moved,
    struct item_end);
/*
 * Add the claims of an earlier item of the same prior: its chain, `moved`, and within one series the
 * later `until`.
 */
void item_merge_prior(struct item *prior, const struct item *earlier);
/*
 * Turn an internal file into a prior where it lies. Its copy, its origin and its series stay. A file
 * of an earlier series counts as moved.
 */
struct item item_retire(const struct item *file, struct item_end);
/* Turn the head's point in force into the kept point at `path`, which ends at this time of use. */
struct item item_kept_point(const struct message_segment *head, char *path, uint64_t use_ns,
    uint64_t period_ns);
/* The row of an item that only describes a file. Without a copy, such an item erases its path. */
struct message_item row_of_file(struct view path, struct view origin, uint64_t series);

/* ---- the forms of one change: encryption and each new key give it another hash ---- */

/* Add the server's MAC, which covers the catalog's fields as they are now. */
void row_sign(struct message_item *, uint64_t mac);
/* Take the fields that depend on the key: the hash, the attributes, their label and the MAC. */
void row_take_form(struct message_item *, const struct message_item *other);
/*
 * Take these fields, and the other signed ones in which two rows of a change differ, so the MAC
 * fits.
 */
void row_take_proof(struct message_item *, const struct message_item *other);
/* Name the same content by its hash in another form. Empty: do not tell the hash. */
void row_rehash(struct message_item *, struct view hash);
/* Take the hash and the size from a row that knows the content of the change better. */
void row_take_content(struct message_item *, const struct message_item *other);
/* Take the attributes in another form, or from a row that has them. The label stays. */
void row_take_attributes(struct message_item *, struct view attributes);
/* Treat the row as excluded. A recovery then takes the attributes from the copy that it finds. */
void row_exclude(struct message_item *);

/* ---- rows in answers (query.h), and in the hands of readers. No manifest stores these ---- */

/* Show a present row that a new series has left behind as ended by the start of that series. */
void row_end_with_series(struct message_item *, const struct message_segment *head);
/*
 * Turn a stored row into an answer. It gets the client's path, and loses its origin and the reason
 * of a failure. A tombstone loses its end, too.
 */
void row_to_answer(struct message_item *);
/* Turn an old row into an answer. Its arrival is at least 1, as in the index. */
void old_row_to_answer(struct message_item *);
/* Let `state` say whether the backup has the content of the answer: applied, or else failed. */
void row_report_content(struct message_item *, bool is_available);
/* Turn a file's row into a source of the content with this hash, without attributes and reason. */
void row_to_source(struct message_item *, struct view hash);
/* Accept an answer from a backup. Its origin is cleared, or its MAC could cover another path. */
void row_from_answer(struct message_item *);
/* Merge another backup's answer about the same change. The later time and predecessor win. */
void row_merge_answer(struct message_item *, const struct message_item *other);
/* Shorten an answer for a client: no attributes, no failure, and the MAC only if it is verified. */
void row_to_listing(struct message_item *, bool is_verified);
/* Shorten a row for a recovery's inventory: no path, no origin, no hashes of the copy, no failure. */
void row_to_inventory(struct message_item *);
/* Let the row stand for the same version at another path. Its origin stays. */
void row_relocate(struct message_item *, struct view path);
/* Move a whole item to another path. Its former path is not freed. */
void item_relocate(struct item *, char *path);
/* Give the row the mode of a prior, for a file that only its owner may read. */
void row_make_private(struct message_item *);

#endif
