#ifndef ACTORS_JOURNAL_SESSIONS_H
#define ACTORS_JOURNAL_SESSIONS_H

/*
 * sessions - receives a backup's messages, and passes them to each part of the journal that they
 * concern. A session lasts from the opening of the backup's place until it closes:
 *
 *     ASSIGN ──▶ FOLLOW ──▶ FEED ──▶ PROGRESS, PROGRESS, ... ──▶ the place closes
 *
 * A session carries rows (feed/), tasks (redirect/) and extra files (scans/). This file has no
 * state.
 */

#include "actors/journal/core/context.h"

/* End the backup's session, if any, and tell the backup to open its place. */
void session_restart(struct journal *, unsigned backup);
void on_worker_connected(void *, struct envelope *);
void on_follow(void *, struct envelope *);
void on_stored_folders(void *, struct envelope *);
void on_progress(void *, struct envelope *);
void on_set_limit(void *, struct envelope *);
void on_retry_paths(void *, struct envelope *);

#endif
