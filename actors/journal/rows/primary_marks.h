#ifndef ACTORS_JOURNAL_ROWS_PRIMARY_MARKS_H
#define ACTORS_JOURNAL_ROWS_PRIMARY_MARKS_H

/*
 * primary_marks - keeps a list of the private marks (base/privacy.h) on the primary, so that they last as
 * long as the files that they protect, even if the workspace's .knarr is lost and no backup is in reach.
 *
 * Test: a_copy_stays_private_without_the_workspace_and_without_a_backup, in private_folders_story.py.
 */

#include "actors/journal/core/context.h"

/* Append the list, which is empty if the primary has none. */
enum outcome primary_marks_read(struct journal *, struct bytes *marks, struct report *);
enum outcome primary_marks_write(struct journal *, struct view marks, struct report *);

#endif
