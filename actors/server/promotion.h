#ifndef ACTORS_SERVER_PROMOTION_H
#define ACTORS_SERVER_PROMOTION_H

/*
 * promotion - a backup becomes the primary, and no file moves.
 *
 * A planned promotion keeps the catalog, and only swaps the roles in two markers. The server does
 * this between two of its processes. It may not write ov.conf, so the command does that:
 *
 *     knarr promote    PROMOTE ···························· ov.conf ·····························
 *     the server          stop clients ─▶ catch up ─▶ record ─▶ wait ─▶ fence ─▶ catalog ─▶ marker
 *
 * The record is a file in the workspace, and is closed last. No server starts while it is open.
 * The *fence* is a change of the old primary's marker. It turns that place into a backup, so an old
 * ov.conf can neither start nor recover on it. If that place is too small for a backup, the command
 * leaves it out of ov.conf. It needs the fence all the same, so the record says where it is.
 *
 * Until ov.conf changes, the server can give up: it removes the record, and starts again as it was.
 * That is why ov.conf comes so late. If it came first, a backup that cannot catch up would leave
 * settings that no server can start with, and a killed command could not put the old ones back.
 * Once the record exists, the backup has every change, so the command can repeat the remaining
 * steps without a server.
 *
 * The server may finish although the command has been killed. On the way back, the old primary takes
 * the backup's name, so repeating the command would swap the roles again. That is why a closed record
 * stays under another name until a command has reported the result.
 *
 * After a loss, a recovery chooses the rows instead (recovery.c). Its fence is the number
 * `promoted` in the backup's marker, and the command changes ov.conf after the marker. That backup
 * may turn out to be too small, or may die. So until its marker has the new role, a recovery or the
 * promotion of another backup may replace the record.
 *
 * A reader ignores further lines of the record. Any other change must raise the catalog's format.
 */

#include "actors/server/places/workspace.h"
#include "backends/place/marker.h"

struct promotion {
    char backup[MARKER_NAME_BYTES];
    char old_name[MARKER_NAME_BYTES]; /* of the old primary as a backup; "": after a loss */
    char place[PATH_BYTES_MAX + 1];   /* of the backup, as in struct conf_backend */
    /* Of the old primary; "" after a loss, and in a record of knarr 1.1. */
    char old_place[PATH_BYTES_MAX + 1];
};

/* Write the record. `options` complete the command that finishes the work. */
enum outcome promotion_record(const struct workspace *, const struct promotion *,
    const char *options, struct report *);
/* Read the record of the workspace of this configuration. False: there is none. */
bool promotion_is_recorded(const struct conf *, struct promotion *);
/* Call before ov.conf changes: the server may not have synced the record, which a restart needs. */
enum outcome promotion_sync_record(const struct conf *, struct report *);
/* Return true if ov.conf has been changed for this promotion. */
bool promotion_is_configured(const struct promotion *, const struct conf *);
/* Return true if a promotion is recorded, and nothing else may take its place. */
bool promotion_must_finish(const struct conf *);
enum outcome promotion_close_record(const struct conf *, struct report *);
/* Read the closed record. False: there is none. */
bool promotion_is_unreported(const struct conf *, struct promotion *);
void promotion_note_reported(const struct conf *);

/*
 * Make a backup's directory ready to be a primary: apply the changes in its intake log, and lock it
 * like a primary. RETRY: a server or a worker still writes there.
 */
enum outcome promotion_lock(const struct conf *, const struct conf_backend *, struct workspace *,
    struct report *);
/* Write a place's marker again as it is, to learn whether the place could take a new one. */
enum outcome promotion_try_marker(const struct conf *, const struct conf_backend *,
    struct report *);

/*
 * Finish a recorded, planned promotion with the new configuration, while no server runs.
 * `is_old_lost`: go on without the old primary.
 */
enum outcome promotion_finish(const struct conf *, bool is_old_lost, struct report *);

#endif
