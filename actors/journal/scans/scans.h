#ifndef ACTORS_JOURNAL_SCANS_SCANS_H
#define ACTORS_JOURNAL_SCANS_SCANS_H

/*
 * scans - schedules the scans, or scrubs, that compare each place with the rows, and acts on their
 * findings (rows/findings.h). The actor that reads a place does the comparing (actors/scan/scan.h).
 *
 *     scans.c            orders the scan of each place, and takes its reports
 *     extra_files.c      files that only a backup has
 *     former_history.c   what the primary still has from its time as a backup
 *     remedies.c         repairs files, or adopts the files of other programs
 *     verify.c           `knarr verify`: a client's run of scans and remedies
 */

#include "actors/journal/core/context.h"
#include "base/health/assess.h"

/* scans.c */
void scans_open(struct journal *);
void scans_close(struct journal *);
void scans_number_from(struct journal *, uint64_t number);         /* for the next tickets */
void scans_renumber(struct journal *, const unsigned old_index[]); /* after a reload */
uint64_t scan_ended_s(struct journal *, unsigned place);           /* as in LAG */
enum scan_delay scan_delay_of(struct journal *, unsigned place);
uint64_t scans_work(struct journal *); /* returns the next due time */
void scans_take_report(struct journal *, const struct message_scanned *, struct view seen);

/* extra_files.c */
enum extra_kind { EXTRA_FILE, EXTRA_DIRECTORY, EXTRA_EXPLAINED_FILE /* is or will be set aside */ };
void extras_found(struct journal *, unsigned backup, const char *path, uint64_t size,
    enum extra_kind);
/* Record that the backup keeps a file which the primary lacks. */
void extras_hold(struct journal *, unsigned backup, const char *path, uint64_t size);
/* Turn a rescued file on our own primary into an ordinary file that is set aside. */
void extras_set_own_aside(struct journal *, const char *path);
/* Let a lost primary become an ordinary backup, if it has no unreplicated files left. */
void extras_end_rescue(struct journal *, unsigned backup);
/* Drop the rows of the files that a recovery has missed, once no backup can have these files. */
void extras_give_up_missing(struct journal *); /* before a checkpoint commits */
void on_file_rescued(void *, struct envelope *);
void on_prune_files(void *, struct envelope *);

/* former_history.c */
void on_prune_history(void *, struct envelope *);

/* remedies.c */
void remedies_request(struct journal *, unsigned place); /* a pass over its findings */

/* verify.c */
void on_verify_places(void *, struct envelope *);

#endif
