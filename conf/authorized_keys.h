#ifndef CONF_AUTHORIZED_KEYS_H
#define CONF_AUTHORIZED_KEYS_H

/*
 * authorized_keys - reads the public keys that the server accepts from workers, and says which
 * backup each key may serve.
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

#define INVITATION_PREFIX ".invitation.."

/*
 * The directory, below the workspace, in which a cluster's node keeps its copy of these keys; see
 * actors/encryption/worker_keys.h.
 */
#define WORKER_KEYS_COPY "/.knarr/worker-keys"

struct authorized_key {
    char *file; /* the path */
    char *backup;
    char text[41]; /* the public key, in Z85 */
    bool is_new;   /* since the last refresh */
    /* Not 0: an invitation, which opens no backup. Expired ones are left out. */
    uint64_t expires_s;

    /* State of the file at the last read. */
    struct timespec changed;
    ino_t inode;
    time_t read_s;
};

struct authorized_keys {
    struct authorized_key *keys; /* sorted by file */
    size_t count;
    int error; /* not 0: the listing has failed with this errno, so keys may be missing */
    bool has_unread_file; /* which may hold a key */
};

/*
 * Read all keys in the directory, also the key of the server (its backup is ""). Unchanged files
 * are not read again. The first call needs a zeroed struct.
 */
void authorized_keys_refresh(struct authorized_keys *, const char *directory);
/* Return an earlier file with the same key, or NULL. */
const struct authorized_key *authorized_keys_find_duplicate(const struct authorized_keys *,
    size_t key);

/* Read the keys for a backup; NULL: for all backups. Empty if there is no such directory. */
void authorized_keys_read(struct authorized_keys *, const char *directory, const char *backup);
/* Fail unless the list is complete. Call before you act on the absence of a key. */
enum outcome authorized_keys_check(const struct authorized_keys *, const char *directory,
    struct report *);
bool authorized_keys_has(const struct authorized_keys *,
    const char *text); /* a public key in Z85 */
/* Return true if every file could be read, so that a key which is missing has really been removed. */
bool authorized_keys_are_complete(const struct authorized_keys *);
void authorized_keys_clear(struct authorized_keys *);

/* Return the path for a further key of the backup, on the heap. */
char *authorized_keys_next_file(const char *directory, const char *backup);

#endif
