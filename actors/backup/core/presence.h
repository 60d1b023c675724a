#ifndef ACTORS_BACKUP_CORE_PRESENCE_H
#define ACTORS_BACKUP_CORE_PRESENCE_H

/*
 * presence - notices when the disk of a paused backup leaves and returns, so that the pause can end
 * by itself (actors/journal/feed/limits.c).
 *
 * We keep no file of the disk open, so `umount` succeeds. Each look gives the disk's state: either
 * DISK_STATE_GONE, or an id that changes whenever the disk is plugged in. The journal stores that
 * id, and so also learns of a trip that happened while the server was off.
 */

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum {
    DISK_STATE_UNKNOWN, /* nobody has looked */
    DISK_STATE_GONE,
    DISK_STATE_PRESENT_MIN = 16, /* the lowest id; the journal uses the numbers in between */
};

/* Start with zeros. */
struct presence {
    uint64_t disk_state; /* of the last look */
    uint64_t mount, marker_ns;
    int events;   /* inotify; 0: none */
    FILE *mounts; /* the mount table, which tells of its changes; or NULL */
    bool awaits_automount;
};

/* Look for the backup in this directory. A trip between two looks gives DISK_STATE_GONE once. */
void presence_look(struct presence *, const char *directory);
void presence_forget(struct presence *);

#endif
