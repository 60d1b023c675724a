#ifndef ACTORS_JOURNAL_CORE_DECIDE_H
#define ACTORS_JOURNAL_CORE_DECIDE_H

/*
 * decide - the journal's choices between destroying, keeping and setting aside a user's data.
 *
 * Each function is pure. The file that its section names collects the facts, and acts on the
 * answer. tests/actors/journal/journal_decide_test.c has a table of cases for each function.
 */

#include "actors/catalog/catalog.h"
#include "actors/journal/journal.h"

/* ---- before a change: changes/examine.c ------------------------------------------------------ */

/* The primary has a file or a directory at the destination of a change. */
struct destination_facts {
    enum change_kind kind;
    bool must_be_new;  /* the change expects a free path */
    bool has_row;      /* only needed for a RENAME */
    bool is_directory; /* on the primary */
};

bool decide_is_in_the_way(struct destination_facts f); /* true: refuse the change */

/* The primary's file that a change builds on, compared with its row. */
struct base_facts {
    bool is_used; /* its bytes become part of the new version */
    bool row_has_hash;
    bool has_same_size;
    bool was_hashed, has_same_hash;
    bool is_edited; /* by its size and time */
};

enum base_state { BASE_IS_USABLE, BASE_IS_DAMAGED, BASE_IS_EDITED };

enum base_state decide_base(struct base_facts f);

/* ---- a row that is uncertain or lacks its hash: rows/inspection.c ---------------------------- */

struct inspection_facts {
    bool is_uncertain;   /* false: the row only lacks its hash */
    bool is_file;        /* the primary has a file at the path */
    bool is_adoption;    /* of a file that another program has changed */
    bool differs;        /* from the row */
    bool may_be_damaged; /* the primary is unverified, and only the hash differs */
};

enum inspection_action {
    INSPECTION_KEEP_ROW,
    INSPECTION_REPORT_MISSING, /* and keep the row */
    INSPECTION_REPORT_DAMAGED, /* and keep the row */
    INSPECTION_COMPLETE,       /* fill the row in; it keeps its position */
    INSPECTION_NEW_VERSION,    /* the backups replace or remove their copies */
};

enum inspection_action decide_inspection(struct inspection_facts f);

/* ---- a repair: primary/repair.c -------------------------------------------------------------- */

/* The result of verifying the primary's file. All false: the file could not be read. */
struct repair_facts {
    bool is_right, lacks_attributes;
    bool is_edited, is_wrong, is_absent;
};

enum repair_action {
    REPAIR_KEEP,
    REPAIR_ATTRIBUTES, /* write the same bytes again */
    REPAIR_SET_ASIDE_AND_FETCH,
    REPAIR_FETCH,
    REPAIR_FAIL,
};

enum repair_action decide_repair(struct repair_facts f);

/* ---- a row for a backup: feed/offers.c ------------------------------------------------------- */

struct eviction_facts {
    bool is_applying_config;
    bool is_lost;     /* the primary has no file since a recovery */
    bool is_left_out; /* the backup does not get the file, for any reason */
    bool is_excluded_by_rule;
};

/* Return `evicts` of the OFFER: the backup may drop a copy that is excluded or has an old form. */
bool decide_may_evict(struct eviction_facts f);

/* ---- the next step of a redirected file: redirect/offload.c ---------------------------------- */

struct offload_facts {
    bool is_released, is_moved; /* as in struct catalog_redirected */
    bool has_hash;              /* the row is certain, has a hash, and describes this file */
    bool may_get_hash;          /* the row waits for an inspection */

    /* Sets of backups. */
    uint64_t targets, holders;
    uint64_t applied; /* the targets that have applied the present row */
    uint64_t hashed;  /* have read their copies for that row, and have found its hash */
};

enum offload_step {
    OFFLOAD_WAIT,
    OFFLOAD_HASH, /* a target must hash its copy first */
    OFFLOAD_RELEASE,
    OFFLOAD_RECALL,
    OFFLOAD_DROP_FORMER, /* only the targets keep the content */
    OFFLOAD_FORGET,      /* the file is not redirected any more */
    OFFLOAD_CLOSE,       /* no work remains */
};

enum offload_step decide_offload(struct offload_facts f);

/* ---- the release of redirected content: redirect/redirected.c -------------------------------- */

struct release_facts {
    bool is_current;       /* the table has this content at the path, not yet released */
    bool is_gone, differs; /* the primary's file */
    bool has_target;       /* a rule still redirects the file */
    bool has_holder;       /* a target has applied the row, and has hashed its copy */
};

enum release_answer {
    RELEASE_IS_ALLOWED,
    RELEASE_IS_OUTDATED,
    RELEASE_HAS_NO_FILE,
    RELEASE_HAS_OTHER_FILE,
    RELEASE_HAS_NO_TARGET,
    RELEASE_HAS_NO_HOLDER,
};

enum release_answer decide_release(struct release_facts f);

/* ---- a file that only a backup has: scans/extra_files.c -------------------------------------- */

struct extra_file_facts {
    enum finding_kind earlier; /* the finding of the path so far */
    bool has_row;              /* of a file */
    bool is_explained;         /* the backup has set the file aside, or is about to */
    bool has_aside_name;
    bool is_on_lost_primary;
    bool is_accepted;          /* the place, since the last recovery; or there was no recovery */
    bool is_known_to_recovery; /* which has left out this place's extra files on purpose */
    bool is_first_comparison;  /* of the backup's series */
};

/* LOST, UNREPLICATED, UNKNOWN or ASIDE. */
enum finding_kind decide_extra_file(struct extra_file_facts f);
bool decide_may_prune(enum finding_kind);

/* ---- a finding: scans/remedies.c ------------------------------------------------------------- */

struct remedy_facts {
    enum finding_kind kind;
    bool is_copy;      /* on a backup, and not redirected content */
    bool is_requested; /* by a client */
    bool adopts;       /* `knarr verify --adopt` */
};

enum remedy_action { REMEDY_NONE, REMEDY_ADOPT, REMEDY_REPAIR_PRIMARY, REMEDY_CHECK_COPY };

bool decide_may_adopt(enum finding_kind);
enum remedy_action decide_remedy(struct remedy_facts f);

/* ---- a standby's file under a row of the leader: cluster/mirror.c ---------------------------- */

struct standby_file_facts {
    bool is_intact;         /* the file fits the standby's row, and has no finding */
    bool has_same_content;  /* as the leader's row */
    bool is_older;          /* the leader's row is from a later change */
    bool is_removed;        /* by the change */
    bool lacks_new_content; /* the leader could not send its file */
};

bool decide_standby_sets_aside(struct standby_file_facts f);

/* ---- an import: replay/import_maps.c ------------------------------------------------- */

/* One entry of a map. The former place is OpenViking's own directory for a backup. */
struct import_facts {
    bool is_released; /* in the catalog */
    bool is_on_primary;
    bool primary_has_failed, target_has_failed; /* the lookup has no answer */
    bool former_is_newest;                      /* of the primary, the targets and the catalog */
    bool target_is_newer; /* than the primary's file, or the primary has no file */
    bool target_fits_row; /* of the released file */
};

enum import_action {
    IMPORT_KEEP_ROW,    /* the file stays released */
    IMPORT_KEEP_FILE,   /* on the primary */
    IMPORT_COPY_FORMER, /* set the primary's file aside, and copy from the former place */
    IMPORT_RELEASE,     /* set the primary's file aside, and use the target's file */
    IMPORT_LATER,       /* the next start asks again */
    IMPORT_LOST,
};

enum import_action decide_import(struct import_facts f);

#endif
