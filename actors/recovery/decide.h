#ifndef ACTORS_RECOVERY_DECIDE_H
#define ACTORS_RECOVERY_DECIDE_H
/*
 * decide - a recovery's choices between bringing back, keeping, setting aside and dropping.
 *
 * All functions are pure: the caller collects the facts, and acts on the answer.
 *
 * A recovery destroys no file by itself. But its rows decide what the backups keep afterwards, so
 * dropping a row can cost the last copy of a file.
 *
 * recovery.h explains the sources, the line and the base. recovery_internal.h has the roles and
 * ranks of rows.
 */
#include "actors/recovery/recovery_internal.h"

/* ---- which rows count (history.c) ---- */

/* A backup has changes that the chosen line of history lacks. */
struct fork_facts {
    bool is_named;        /* the operator has named this backup */
    bool has_catalog;     /* the catalog has survived */
    bool is_line_guessed; /* neither the catalog nor the operator has chosen the line */
    bool is_related;      /* the backup belongs to the workspace of the line */
    bool has_same_epoch;  /* no recovery lies between the two histories */
};

enum fork_action { FORK_MERGE, FORK_REFUSE, FORK_SKIP_CHANGES, FORK_SKIP_BACKUP };

enum fork_action recovery_decide_fork(const struct fork_facts *);

/* Return the role of a manifest's item in a recovery of the newest state. */
enum row_role recovery_role(const struct item *, const struct message_segment *head);

struct rank_facts {
    enum row_role role;
    bool is_left_out;    /* the source is unread, or the row belongs to a skipped fork */
    bool is_from_base;   /* the row's source is the base */
    bool is_new_to_base; /* the base cannot know the change, or there is no base */
    bool is_own_fork;    /* the primary has made the change after a merged fork */
    bool wants_point;    /* --consistent, or a file of OpenViking's snapshot */
};

enum rank recovery_rank(const struct rank_facts *);

/*
 * Return true if the primary keeps its own snapshot of OpenViking, instead of getting the one from
 * a recovery point. `passed_seq` comes from journal_passed_seq(). A drill passes no destination.
 */
bool recovery_keeps_own_snapshot(const struct recovery_destination *, bool is_catalog_newest,
    uint64_t passed_seq);

/* ---- one path (choice.c, fetch.c) ---- */

/* Return true if a path should come back, given its candidates with the best one first. */
bool recovery_wants_path(const struct candidate *, size_t count);
/* Return true if `row` should take its hash and size from another row of its path. */
bool recovery_takes_hash(const struct message_item *row, const struct candidate *other,
    uint64_t fork_seq);
bool recovery_has_same_content(const struct message_item *, const struct message_item *);

/* A SQLite database has come back, and this is a version of its log. */
struct log_facts {
    const struct candidate *versions, *taken; /* of the database, best first; and one of them */
    size_t count;
    const struct candidate *log;
    bool is_newest_log; /* nothing has replaced or removed it */
};

bool recovery_log_fits(const struct log_facts *);

/* Return true if a copy with this plain size and this time is worth reading for the row. */
bool recovery_copy_may_fit(const struct catalog_row *, bool has_hash, uint64_t size,
    uint64_t mtime_ns);
/* Return true if a file may still be a copy of the version, although we failed to read it. */
bool recovery_copy_may_exist(bool is_recorded, enum cause);

/* ---- the primary and its rows (destination.c) ---- */

/* Return true if a server has written to the primary, and no catalog knows all of these writes. */
bool recovery_has_unknown_writes(const struct recovery_destination *);

/* The primary has a file that is not the chosen version. */
struct other_file_facts {
    uint64_t version_seq, version_mtime_ns, version_changed_ns;
    uint64_t mtime_ns;
    bool is_damaged;   /* by its own checksums, or because it cannot be decrypted */
    bool is_unchecked; /* it has no valid checksums, so another program may have written it */
};

/* Return true if the file stays, as a write that reached no backup. Otherwise it is set aside. */
bool recovery_keeps_other_file(const struct recovery_destination *,
    const struct other_file_facts *);

/* A copy of a file that the rules redirect. */
struct redirect_facts {
    bool is_recorded;    /* the manifest has this very version */
    bool is_at_own_path; /* or is the row's content file; not a prior, nor under another name */
    bool is_on_target;
    bool has_forked; /* so the backup will not follow the recovered primary */
};

/* Return true if the content can stay on the backup alone, once we have verified this copy. */
bool recovery_leaves_on_backup(const struct redirect_facts *);

/* No version of a wanted file has come back. */
struct missing_facts {
    bool is_occupied; /* the primary has something else at the path */
    bool may_have_copy;
    bool lacks_backup; /* some backup was not read completely */
    bool lacks_size;
    bool wants_point;
};

enum missing_action {
    MISSING_KEEP_ROW,           /* which keeps a prune from removing any copy */
    MISSING_KEEP_UNCERTAIN_ROW, /* only so that a repeated recovery looks again */
    MISSING_DROP_ROW,
};

enum missing_action recovery_decide_missing(const struct missing_facts *);

/* What happens to the files on the primary that have no row at the end. */
enum leftover_rule {
    LEFTOVERS_STAY,
    LEFTOVERS_ASIDE_IF_LISTED, /* if a source lists the path, a client has removed the file */
    LEFTOVERS_ASIDE,
};

enum leftover_rule recovery_leftover_rule(const struct recovery_destination *, bool is_exact);

/* Return true if every file has come back in its newest version. */
bool recovery_is_complete(const uint64_t notes[NOTE_KINDS]);
/*
 * Return true if we left out on purpose every file of the backup that got no row. A missing file
 * does not spoil this if no backup has a trace of it, for example because all of them exclude it.
 */
bool recovery_explains_extras(const uint64_t notes[NOTE_KINDS], bool has_missed_copy,
    const struct recovery_source *);

#endif
