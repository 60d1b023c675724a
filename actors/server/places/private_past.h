#ifndef ACTORS_SERVER_PLACES_PRIVATE_PAST_H
#define ACTORS_SERVER_PLACES_PRIVATE_PAST_H

/*
 * private_past - keeps the private copies on another workspace's backup from changing hands unasked.
 *
 * A backup's record cannot close a folder of ov.conf (actors/journal/rows/folder_owners.c). So once the
 * backup is accepted, the users of such a folder reach the past of whatever copy was at that path.
 *
 * Test: a_new_machine_asks_before_a_folder_gets_another_users_past, in private_folders_story.py.
 */

#include "conf/conf.h"

/* REFUSED with CAUSE_CONFLICT: a private copy on the backup overlaps a folder with other users. */
enum outcome private_past_check(const struct conf *, const struct conf_backend *, struct report *);

#endif
