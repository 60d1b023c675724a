#ifndef ACTORS_ENCRYPTION_MAC_H
#define ACTORS_ENCRYPTION_MAC_H
/*
 * mac - shows that a row or a recovery point in a manifest comes from the server.
 *
 * After the loss of the catalog, the manifests say what the files are. With encryption, the server
 * gives each row a MAC, so a backup cannot add or change a file. But a backup could still omit a
 * row, or keep an old row. So the MAC of a recovery point covers the set of its files:
 *
 *     a file's share   = HMAC(path, seq)                   never leaves the server
 *     the set's digest = XOR of all shares                 the catalog keeps this up to date
 *     the point's MAC  = HMAC(seq, time, digest)
 *
 * A MAC has 64 bits, because a forger cannot test a guess: only a recovery checks a MAC, and then
 * names the backup. No MAC is 0. docs/reference/manifest.md has the exact bytes.
 */
#include "transport/message.h"

struct conf;
struct keys;

/* Return the keys with which the server makes MACs; NULL without encryption. */
struct keys *mac_keys(const struct conf *);
/* Return true if a row counts only with its MAC. A server that allows plain files trusts its places. */
bool mac_is_required(const struct conf *);

/* These use the current root key. */
uint64_t mac_of_row(struct keys *, const struct message_item *);
uint64_t mac_share(struct keys *, struct view path, uint64_t seq);
uint64_t mac_of_point(struct keys *, uint64_t seq, uint64_t wall_ns, uint64_t digest);

/* Return true if any root key has made the row's MAC. The row may be an old row, with an `origin`. */
bool mac_fits_row(struct keys *, const struct message_item *);
/* The same, and tell the number of that key. */
bool mac_find_root(struct keys *, const struct message_item *, unsigned *root);

/*
 * Versions from before `knarr key encrypt` have no MAC, so a new catalog must learn when that command
 * ended. The markers of the backups carry the time. It has a MAC, because a backup that could name
 * a time of its choice could forge every version before that time.
 */
uint64_t mac_of_plain_time(struct keys *, uint64_t until_ns);
bool mac_fits_plain_time(struct keys *, uint64_t until_ns, uint64_t mac);

/* A backup that could forge an alarm could have the user undo any work (actors/manifest/folder_record.h). */
uint64_t mac_of_folders(struct keys *, const struct message_folder_record *, struct view alarms,
    struct view homes);
bool mac_fits_folders(struct keys *, const struct message_folder_record *, struct view alarms,
    struct view homes);

/* The files of a recovery point, which a manifest may list more than once. */
struct point_files {
    struct bytes packed;
};

void point_files_add(struct point_files *, struct view path, uint64_t seq);
void point_files_fini(struct point_files *);
/* Return true if the recovery point's MAC covers exactly these files, under any root key. */
bool mac_fits_point(struct keys *, const struct message_segment *head, const struct point_files *);

#endif
