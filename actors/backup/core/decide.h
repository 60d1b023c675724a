#ifndef ACTORS_BACKUP_CORE_DECIDE_H
#define ACTORS_BACKUP_CORE_DECIDE_H
/*
 * decide - a backup's choices between destroying, keeping and setting aside.
 *
 * All functions are pure: the caller collects the facts, and acts on the answer.
 *
 * When a client changes a path, we may replace whatever file is there. Every other row is a
 * *comparison*: it comes from the first pass of a series over a place that already had files, from
 * a repair, from new rules or from a new key. Nobody has asked to lose anything then, so a
 * comparison destroys only bytes that we can explain:
 *
 *     the row          a right copy                an older copy of ours    any other file
 *     --------------   -------------------------   ----------------------   --------------
 *     a file           stays; gets mode and time   is replaced              is set aside
 *     a directory                                  is replaced              is set aside
 *     a tombstone                                  is removed               stays, as held
 *     excluded         goes when the primary's     is removed               is set aside
 *                        file is verified
 *
 * A recovery brings back few tombstones or none, and may return to an earlier state. To make up for
 * that, the server tells each new series up to which seq it can account for all changes. A copy
 * from before that change is *explained*: if the catalog has no file for it, or only an older one,
 * we retire the copy without an alarm. It stays as a version, or is set aside if the retention is
 * zero. Any other file without a row is *held*: it stays at its path, and we report it.
 *
 * A *former primary* was the primary until a promotion, its *demotion*, and is a backup now. It has
 * files, but its manifest is missing or out of date. So a record counts there only if the file
 * still has the recorded bytes. If a client's change overtakes the comparison, the file at its path
 * is simply the version before. But a *lost* primary may have writes that no backup got. Whatever
 * their times, and whatever clients have done since, they are held, or set aside beside their
 * paths, until they are rescued. The same goes for a copy that a recovery has looked for in vain
 * while we were away, once a client has changed its path.
 *
 * Before a file is replaced or removed, two more questions follow. A pending row may need the
 * content under a new name (moved.c), and the history may need it (prior.c).
 */
#include "actors/manifest/item.h"
#include "backends/backend.h"

/* ---- a row, and the file at its path (apply.c) ---- */

struct row_facts {
    const struct message_item *row;
    const struct message_offer *offer;
    const struct item *old;             /* the manifest's item of the path */
    const struct message_segment *head; /* of the manifest */
    uint64_t demoted_seq, lost_seq;     /* as in the marker */
    uint64_t lacking_seq;               /* as in LACKING; or 0 */
    bool is_volatile;                   /* the place is in memory, and so is only a cache */
};

/* The file or directory that is at the row's path now. */
struct existing_entry {
    enum { NOT_LOOKED_UP, NOTHING_THERE, A_FILE, A_DIRECTORY } kind;
    struct entry entry;
    struct copy copy; /* what the file has turned out to be; unset if we do not know */
    bool is_right;    /* the file has the row's content, perhaps with another encryption */
};

/* True if size and time show no difference. The content may still differ. */
bool existing_resembles(const struct existing_entry *, uint64_t size, uint64_t mtime_ns);
bool existing_looks_like(const struct existing_entry *,
    const struct copy *); /* also by a known ETag */

/* True if the row is not a client's new change, or if we cannot be sure that it is. */
bool row_is_comparison(const struct row_facts *);
/* True if the path's previous row is applied, and belongs to the present series. */
bool row_has_applied_predecessor(const struct row_facts *);
/* True if a client may have renamed the old copy, so that another row needs its content. */
bool row_may_follow_rename(const struct row_facts *);
/* True if the place has been the primary, and the manifest has not caught up with this path. */
bool row_meets_former_primary(const struct row_facts *);
/* True for such a path if the place has made the row's change itself, as the primary. */
bool row_precedes_demotion(const struct row_facts *);
/* True for such a path if the row is a change that the place has not seen as the primary. */
bool row_follows_demotion(const struct row_facts *);
/* True if the backup has applied this very row before, and no work remains. */
bool row_is_done(const struct row_facts *);
/* True if the row asks us to check a copy that we have only because it is older than an exclude. */
bool row_repairs_excluded_copy(const struct row_facts *);
/* In a bucket: the manifest shows that the path already equals the row, so it needs no lookup. */
bool row_is_left_to_scan(const struct row_facts *);
/* Likewise, for a file whose change has only brought other metadata lines. */
bool row_changes_only_metadata(const struct row_facts *);

enum identification {
    IDENTIFY_NOT,         /* the answer would change nothing */
    IDENTIFY_BY_MANIFEST, /* the file counts as the recorded copy, and is right */
    IDENTIFY_BY_ETAG,     /* the object is the recorded copy, which may be right or outdated */
    IDENTIFY_BY_HASH,
};

/* Choose how to learn whether the existing entry is right. */
enum identification decide_identification(const struct row_facts *, const struct existing_entry *);

/* True if an unreadable object is knarr's upload of the row, so that a new upload loses nothing. */
bool decide_is_upload_of_row(const struct row_facts *, const struct existing_entry *);

enum file_action {
    FILE_LEAVE,   /* leave the path as it is */
    FILE_HOLD,    /* leave it, and report a held file */
    FILE_DESTROY, /* replace or remove */
    FILE_SET_ASIDE,
    FILE_SET_ASIDE_NEWER,        /* beside its path, where the operator sees the file */
    FILE_SET_ASIDE_UNREPLICATED, /* under a name that says so */
};

/* Choose what happens to an existing entry that cannot serve as the row's copy. */
enum file_action decide_file_action(const struct row_facts *, const struct existing_entry *);

/* ---- content under the old name of a renamed file (moved.c) ---- */

struct moved_facts {
    bool has_arrived;       /* the place has the content under the new name */
    bool may_be_wanted;     /* by an unfinished row, or by a row that is not offered yet */
    bool can_wait;          /* the row is a tombstone, and the file blocks no other file */
    bool is_recent_rename;  /* no recovery point has passed the rename */
    bool may_have_extended; /* a prefix of the copy may be a version */
};

enum moved_action {
    MOVED_DEFER,    /* the file stays, and its row is tried again later */
    MOVED_KEEP,     /* as a prior that even a bucket and a full place keep */
    MOVED_ORDINARY, /* decide_keeps_version() decides */
    MOVED_DESTROY,
};

enum moved_action decide_moved(const struct moved_facts *);
/* The action instead of MOVED_KEEP, if the bucket cannot copy the object. */
enum moved_action decide_moved_without_prior(const struct moved_facts *, bool may_lack_newer_files);

/* ---- redirected content (redirect/target.h) ---- */

struct storing_facts {
    bool is_bucket;
    bool has_right_file;   /* a content file has the row's id and hash */
    bool has_metadata;     /* that file also has the row's mode, time and attributes */
    bool has_other_file;   /* a content file with the id may have the content in another form */
    bool is_at_path;       /* the file at the row's path has the content */
    bool has_form_at_path; /* with the row's encryption */
    bool is_at_any_path;   /* a recorded copy has the row's hash */
};

enum storing {
    STORE_NOTHING, /* the row keeps every file with its id */
    STORE_USE_FILE,
    STORE_NEW_FILE,
    STORE_AS_IT_IS, /* the file at the path becomes a content file */
    STORE_IN_PLACE, /* an object from OpenViking stays at its path */
};

enum storing decide_storing(const struct row_facts *, const struct storing_facts *);
/* True if a present row needs this file, which has the row's content id. */
bool decide_row_keeps_content(const struct message_item *row, struct view path);
/* True if a client has ended the old row, or if its file lives on. Other content is set aside. */
bool decide_explains_old_content(const struct row_facts *, bool is_applied);

/* ---- priors (prior.c) ---- */

struct old_copy_facts {
    /* An old row has the copy's hash. For a repair, rows that only a new key ends do not count. */
    bool has_old_row;
    bool has_prefixes;  /* versions may be prefixes of the copy */
    bool is_unrecorded; /* a crash has lost the item, so the copy's row is uncertain */
    bool is_rewritten;  /* the new file has the same hash, so old rows will find it */
    bool is_repair;     /* the copy is damaged, or right in an outdated form */
    bool can_verify;    /* we can check the new file's hash, or we trust the server */
};

/* True if the old copy must stay as a version. */
bool decide_keeps_version(const struct old_copy_facts *);

/* True if the bucket's own version of an object outlasts the need for a prior. */
bool decide_trusts_versioning(const struct lifecycle *, uint64_t keep_days);

struct prior_facts {
    bool is_wanted; /* an unfinished row has the hash */
    bool is_passed; /* a recovery point has the successor */
    bool is_moved;  /* kept by MOVED_KEEP */
    bool is_of_old_series;
    bool is_place_full;
    bool is_last_resort; /* of a prune that has found nothing else to free */
};

/* For content that no old row needs: FILE_LEAVE, FILE_DESTROY or FILE_SET_ASIDE. */
enum file_action decide_prior_action(const struct prior_facts *);

#endif
