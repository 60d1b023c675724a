#ifndef ACTORS_JOURNAL_FINDINGS_FINDINGS_H
#define ACTORS_JOURNAL_FINDINGS_FINDINGS_H

/*
 * findings - faults that a scan or a read has met, until they are mended.
 *
 *     findings.c   a finding comes and goes
 *     scans.c      orders the scan of each place, and takes its reports
 *     remedies.c   mends findings, or adopts the files of other programs
 *     verify.c     a client's run of scans and remedies
 *     folders.c    the troubles of watched folders
 *
 * A finding goes after a mend, after a client's change of the file, or after a scan that could have
 * seen the fault and did not.  A finding at "/" concerns the whole place, and no scan ends it.
 *
 * `place` is 0 for the primary, and else 1 + the index of the backup.
 */
#include "actors/encryption/root_keys.h"
#include "actors/scan/scan.h"
#include "base/health/assess.h"

struct journal;
struct op;

enum { MENDS_MAX = 16 };

/* The scans of one place. */
struct scanning {
    enum scan_purpose { NO_SCAN, FIRST_SCAN, SCHEDULED_SCAN, TAKEOVER_SCAN, ASKED_SCAN } running;
    struct message_scan order; /* of the newest scan, without `after` */
    char after[PATH_BYTES_MAX + 1];
    bool ends_fill; /* the scan began after the first pass of the backup */
    enum { NO_REMEDIES, ASKED_REMEDIES, OWN_REMEDIES } wanted;
    uint64_t heard_ms, failed_ms;
    uint64_t takeover_ms;   /* when that scan is due; 0: not planned yet; UINT64_MAX: never */
    uint64_t due_ms, epoch; /* for the next look at the schedule */

    struct asked_scan {
        bool is_open, is_bucket;
        uint64_t files, bytes, keys[KEY_COUNTS];
        uint64_t plain_versions; /* in an encrypted place */
        struct report unseen;
    } asked;
};

/* A pass over the findings of one place. */
struct remedies {
    bool is_on;
    unsigned place;
    struct catalog_finding last;
    bool is_asked, adopts;  /* by a VERIFY */
    char *paths[MENDS_MAX]; /* under way on the primary */
    size_t count;
};

struct verifying {
    uint64_t run; /* as in VERIFY; 0: no client waits */
    enum scan_depth depth;
    enum verify_work work;
    char tree[PATH_BYTES_MAX + 1]; /* for the remedies */
    unsigned places;               /* that take part, from the primary on */
    uint64_t epoch, position;      /* of the journal and the catalog, when the work began */
    uint64_t began_ms, asked_ms, worked_ms;
    bool has_saved; /* the work has asked for its checkpoint */
    bool is_busy;   /* in the last answer */
};

/* findings.c */
uint32_t place_id(const struct journal *, unsigned place); /* in the catalog */
const char *place_name(const struct journal *, unsigned place);
bool place_find(const struct journal *, struct view name, unsigned *place);
void finding_note(struct journal *, unsigned place, const char *path, enum finding_kind,
    uint64_t size);
void finding_clear(struct journal *, unsigned place, const char *path);
/* The same as finding_note() for a backup's copy, unless the copy is pending or is not needed. */
void finding_note_copy(struct journal *, unsigned backup, const char *path, enum finding_kind);
/* The client's path for a path in a place.  False: no file needs this kept content. */
bool finding_owner(struct journal *, unsigned place, const char *path,
    char owner[PATH_BYTES_MAX + 1]);
bool finding_is_wrong_copy(enum finding_kind);
void findings_follow(struct journal *, const struct op *); /* the primary has applied the change */
bool findings_spoil_copy(struct journal *, unsigned backup);
uint64_t findings_count_faults(struct journal *, unsigned place); /* findings that are problems */
struct place_facts findings_facts(struct journal *, unsigned place);
void on_list_findings(void *, struct envelope *);

/* scans.c */
struct scanning *scanning_of(struct journal *, unsigned place);
const char *scan_skipped_by(const struct journal *, unsigned place); /* NULL: the place has scans */
uint64_t scan_ended_s(struct journal *, unsigned place);             /* as in LAG */
bool scan_is_overdue(struct journal *, unsigned place);
void scan_ask(struct journal *, unsigned place, enum scan_depth);
void scan_give_up(struct journal *, unsigned place, const char *reason);
uint64_t scans_work(struct journal *); /* returns the next due time */
void on_scanned(void *, struct envelope *);

/* remedies.c */
enum outcome remedies_adopt(struct journal *, struct report *);
void remedies_ended(struct journal *, const char *path); /* the work on the primary's file */
bool remedies_are_busy(struct journal *);
void remedies_work(struct journal *);
void remedies_close(struct journal *);

/* verify.c */
void on_verify_places(void *, struct envelope *);

/* folders.c */
void on_folder_news(void *, struct envelope *);
/* The facts of all watched folders. The caller frees the array. */
struct folder_facts *folders_facts(struct journal *, size_t *count);
void folders_close(struct journal *);

#endif
