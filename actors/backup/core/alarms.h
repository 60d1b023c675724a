#ifndef ACTORS_BACKUP_CORE_ALARMS_H
#define ACTORS_BACKUP_CORE_ALARMS_H
/*
 * alarms - keeps a prune from removing the versions that could undo a loss in a watched folder. All
 * functions are pure.
 *
 * The journal raises an *alarm* when such a folder has lost many files
 * (actors/journal/alarm/alarm.h). The *undo* is the restore that would bring them back.
 *
 * An alarm holds all versions of its folder, since a lost content may lie under an earlier name.
 * Otherwise:
 *
 *     1. Ransomware overwrites the folder, and its files fill the backup.
 *     2. The user prunes the versions to make room.
 *     3. Those were the last good copies, so the undo fails.
 *
 * The journal sends the alarms to each backup in the body of a TUNE. The backup itself refuses such
 * a prune, so the rule depends on no client and no advice.
 *
 * `alarms` is always a sequence of packed FOLDER_ALARMs.
 *
 * Test: a_prune_is_refused_by_an_alarm_that_it_touches, in alarms_test.c, and
 * an_alarm_holds_all_versions_of_its_folder_and_no_others, in held_story.py.
 */
#include "base/outcome.h"
#include "transport/message.h"

/* Return true, and give the alarm, if a prune of `path` would take held versions. "" means all paths. */
bool alarms_hold(struct view alarms, const char *path, struct message_alarm *);
/* Return true if this old row must not be thinned out, because it began before its folder's loss ended. */
bool alarms_need_row(struct view alarms, const struct message_item *old);
enum outcome alarm_refuse(const struct message_alarm *, struct report *); /* a prune */

/* The advice of a full backup begins with these words; with the second, if it lacks only names. */
#define MAKE_ROOM "Give the backup more space"
#define MOVE_BACKUP "Move the backup to XFS or btrfs, which have no such limit"

/* Replace the advice at the end of a full backup's reason by one that frees no versions. */
void alarm_replace_advice(struct report *reason);

#endif
