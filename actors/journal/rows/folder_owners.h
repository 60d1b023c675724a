#ifndef ACTORS_JOURNAL_ROWS_FOLDER_OWNERS_H
#define ACTORS_JOURNAL_ROWS_FOLDER_OWNERS_H

/* folder_owners - keeps the marks that make the copies of watched folders private (base/privacy.h). */

#include "actors/journal/core/context.h"

/* Call at a start once the catalog has its keys, and with each new configuration. */
void folder_owners_follow_conf(struct journal *);
void folder_owners_follow_leader(struct journal *);                /* after a SHARED */
void folder_owners_follow_op(struct journal *, const struct op *); /* before the rows get it */
/* Give a new catalog the marks of the workspace and the primary, before folder_owners_follow_conf(). */
enum outcome folder_owners_inherit_lists(struct journal *, struct report *);
/* Add the marks of a backup's record. */
void folder_owners_inherit(struct journal *, struct view marks);
/* Return true if ov.conf has had a folder at or above this path since the catalog was made. */
bool folder_owners_was_configured(struct journal *, struct view path);
/* False: a `claimant`, as in FOLDER_REPORT, is not the folder's owner. */
bool folder_owners_note_report(struct journal *, const struct conf_folder *, struct view claimant);

#endif
