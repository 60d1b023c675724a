#ifndef ACTORS_ENCRYPTION_WORKER_KEYS_H
#define ACTORS_ENCRYPTION_WORKER_KEYS_H
/*
 * worker_keys - copies the workers' keys to every node of a cluster, so that a worker can connect
 * to whichever node leads. The keys lie in the directory worker_curve_dir (conf/authorized_keys.h).
 *
 *     the leader's directory ──collect──▶ a set ──save──▶ each node's copy ──apply──▶ its directory
 *
 * A set is a list of packed SHARED_KEYs. The copy is a file in the workspace, encrypted with the
 * cluster key. So the copy is lost only together with the node's membership. But the directory may
 * be on another disk, be set back, or not be configured yet. So each start applies the copy, and
 * only a running leader takes changes from its directory.
 *
 * Files without a key are neither collected nor removed.
 *
 * The copy has no number of its own, so another layout must raise the catalog's format.
 */
#include "base/bytes.h"
#include "conf/conf.h"

const char *worker_keys_directory(const struct conf *); /* NULL: workers need no keys */

/* Append to `set`. REFUSED: the directory lacks the key of the server, or has too many keys. */
enum outcome worker_keys_collect(const struct conf *, struct bytes *set, struct report *);
/* Make the directory equal to the set. An empty set changes nothing. */
enum outcome worker_keys_apply(const struct conf *, struct view set, struct report *);

/* Replace the copy, atomically and durably. An empty set removes the copy. */
enum outcome worker_keys_save(const struct conf *, struct view set, struct report *);
/* Append the copy to `set`; nothing without a copy, or after a change of the cluster key. */
enum outcome worker_keys_load(const struct conf *, struct bytes *set, struct report *);

/*
 * Prepare the directory for the role, before any worker is admitted. The first leader makes the key
 * of the server. A single server drops its copy.
 */
enum outcome worker_keys_prepare(const struct conf *, struct report *);

#endif
