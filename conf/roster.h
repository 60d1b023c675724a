#ifndef CONF_ROSTER_H
#define CONF_ROSTER_H

/*
 * roster - the public keys of workers, and the backup for each key.
 *
 * The directory storage.agfs.knarr.worker_curve_dir has a czmq certificate for each key. A worker
 * with the secret part of the key gets access to the backup:
 *
 *     server, server_secret      the keys of the server
 *     eu-west                    the key of a worker for the backup eu-west
 *     eu-west..2, eu-west..3     further keys for eu-west; no remote backup has ".." in its name
 *     .invitation..eu-west       the key of an invitation (invitation.h), with the time of its end
 *
 * Administrators add and remove files by hand, and editors leave copies such as "eu-west~". Two
 * files may have the same key.
 */

#include "base/outcome.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <time.h>

#define ROSTER_INVITATION ".invitation.."

/* Below the workspace of a node; see actors/encryption/worker_keys.h. */
#define ROSTER_COPY "/.knarr/worker-keys"

struct roster_key {
    char *file; /* the path */
    char *backup;
    char text[41]; /* the public key, in Z85 */
    bool is_new;   /* since the last refresh */
    /* Not 0: an invitation, which opens no backup. A roster has no expired invitations. */
    uint64_t expires_s;

    /* State of the file at the last read. */
    struct timespec changed;
    ino_t inode;
    time_t read_s;
};

struct roster {
    struct roster_key *keys; /* sorted by file */
    size_t count;
    int error; /* not 0: the listing has failed with this errno, so keys may be missing */
};

/*
 * Read all keys in the directory, also the key of the server (its backup is ""). Unchanged files
 * are not read again. The first call needs a zeroed roster.
 */
void roster_refresh(struct roster *, const char *directory);
/* Return an earlier file with the same key, or NULL. */
const struct roster_key *roster_find_duplicate(const struct roster *, size_t key);

/* Read the keys for a backup; NULL: for all backups. Empty if there is no such directory. */
void roster_read(struct roster *, const char *directory, const char *backup);
/* Fail unless the roster is complete. Call before you act on the absence of a key. */
enum outcome roster_check(const struct roster *, const char *directory, struct report *);
bool roster_has(const struct roster *, const char *text);
void roster_clear(struct roster *);

/* Return the path for a further key of the backup, on the heap. */
char *roster_next_file(const char *directory, const char *backup);

#endif
