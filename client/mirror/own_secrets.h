#ifndef CLIENT_MIRROR_OWN_SECRETS_H
#define CLIENT_MIRROR_OWN_SECRETS_H

/*
 * own_secrets - recognises knarr's own keys and settings in a local tree, so that an upload of that
 * tree (copy_plan.h) can leave them out.
 *
 * A home directory may have ov.conf and the root key. As ordinary files, they would lie on every
 * backup, beside the recovery kit that the key protects, and every client could read them.
 *
 * A secret is known by its name and its directory, so it need not exist yet, and the tree may reach
 * it by any path. The drafts, retired keys and saved kits that knarr puts beside it count, too.
 */

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>

/* A zeroed struct is an empty list. */
struct own_secrets {
    struct own_secret *list;
    char *conf_file;
    uint64_t conf_stamp;
};

/* Add what ov.conf names now. A file that was a secret once stays one. True: there are more now. */
bool own_secrets_read(struct own_secrets *, const char *given_conf_file /* or NULL */);
bool own_secrets_are_outdated(const struct own_secrets *); /* ov.conf has changed */
void own_secrets_fini(struct own_secrets *);

/*
 * Return true if the entry is a secret. `path` is below the directory `top_fd`, and `found` is its
 * status.
 */
bool own_secrets_have(const struct own_secrets *, int top_fd, const char *path,
    const struct stat *found);

#endif
