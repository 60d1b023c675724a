#ifndef ACTORS_JOURNAL_ROWS_FINDINGS_H
#define ACTORS_JOURNAL_ROWS_FINDINGS_H

/*
 * findings - faults that a scan or a read has met, until they are repaired.
 *
 * actors/catalog/findings.def lists the kinds. A finding goes after a repair, after a client's
 * change of the file, or after a scan that could have seen the fault and did not. A finding at "/"
 * concerns the whole place, and no scan ends that finding.
 */

#include "actors/journal/core/context.h"
#include "base/health/assess.h"

enum { REMEDIES_MAX = 16 }; /* in progress on the primary */

void findings_open(struct journal *);
void findings_close(struct journal *);

void finding_note(struct journal *, unsigned place, const char *path, enum finding_kind,
    uint64_t size);
void finding_clear(struct journal *, unsigned place, const char *path);
/*
 * Clear the finding of a file that a prune has removed. A running scan may have seen that file
 * before, and must not put it on the list again. So we remember it until no scan runs.
 * Test: a_prune_beside_a_scan_does_not_claim_that_its_files_remain, in catalog_story.py.
 */
void finding_clear_pruned(struct journal *, unsigned place, const char *path);
bool finding_was_pruned(struct journal *, unsigned place, const char *path); /* in this scan */
void findings_forget_pruned(struct journal *);
void findings_follow(struct journal *, const struct op *); /* the primary has applied the change */
/* Name the newest scan of a place. Later findings get this ticket, so that scan keeps them. */
void findings_set_ticket(struct journal *, unsigned place, uint64_t ticket);
/* Find the client's path for a path in a place. False: no file needs this redirected content. */
bool finding_owner(struct journal *, unsigned place, const char *path,
    char found[PATH_BYTES_MAX + 1]);
bool finding_is_wrong_copy(enum finding_kind);

/* `knarr verify` answers only after a checkpoint has saved the findings. */
void findings_mark_unsaved(struct journal *);
bool findings_are_unsaved(const struct journal *);
void findings_committed(struct journal *);

/*
 * Note that a *remedy* begins: we repair the primary's file, or adopt it as a new version. False:
 * one is in progress.
 */
bool findings_begin_remedy(struct journal *, const char *path);
void findings_end_remedy(struct journal *, const char *path);
size_t findings_count_remedies(const struct journal *);

bool findings_have_wrong_copy(struct journal *, unsigned backup);
uint64_t findings_count_faults(struct journal *, unsigned place); /* problems, not notes */
struct place_facts findings_facts(struct journal *, unsigned place, enum scan_delay);
void on_list_findings(void *, struct envelope *);

#endif
