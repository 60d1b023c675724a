#ifndef CONF_INVITATION_H
#define CONF_INVITATION_H

/*
 * invitation - the line of text that lets a new worker join a server. `knarr backup invite` prints
 * it, and the operator passes it to `knarr-worker join` on the other machine:
 *
 *     knarr1:BACKUP@HOST:PORT/KEYS
 *     knarr1:BACKUP@HOST:PORT/https://HOST:PORT/KEYS      for a region, with the server's S3 API
 *
 * A cluster has several HOST:PORT, with commas. KEYS has 128 hexadecimal digits: the public key of
 * the server, and the secret key of the invitation. The secret key never opens a backup. The key
 * only admits a single request, for a limited time: allow the public key of a new worker
 * (actors/worker/hub_invitation.c). So a line in a shell's history or in a chat is worthless after
 * the join.
 *
 * `knarr cluster invite` prints such a line for a node. The name is then the node's, and the
 * request fetches the settings and the keys (actors/worker/hub_node_invitation.c).
 */

#include "base/outcome.h"
#include "base/view.h"

#include <stdint.h>
#include <sys/types.h>

enum { CURVE_KEY_BYTES = 32, CURVE_TEXT_BYTES = 41 /* Z85, with a NUL */ };

struct invitation {
    char backup[129];
    char addresses[4096]; /* "HOST:PORT,..." */
    char server_url[300]; /* "https://HOST:PORT"; or "" */
    uint8_t server_key[CURVE_KEY_BYTES], secret_key[CURVE_KEY_BYTES];
};

/* Return true for a name that is safe in a file name, in the name of a service and in a shell. */
bool invitation_allows_name(const char *backup);
/* Return true for "HOST:PORT,...", with nothing that could name another kind of endpoint. */
bool invitation_allows_addresses(const char *addresses);
/* Set `server_url`, unless the URL has more than a scheme, a host and a port. */
void invitation_set_server_url(struct invitation *, const char *url);
/* Return the endpoint list of a worker, "tcp://HOST:PORT,...", on the heap. */
char *invitation_endpoints(const struct invitation *);
/* Return the line, on the heap. */
char *invitation_print(const struct invitation *);
/*
 * Parse a line. False for a malformed line. A line comes from outside, and root may run the join.
 */
bool invitation_parse(struct invitation *, const char *line);

/* ---- the files of both sides ---------------------------------------------------------------- */

#define OWNER_UNCHANGED ((uid_t) -1)

/* Create the missing directories of a path durably, with the mode 0750. */
enum outcome invitation_make_directory(struct view path, uid_t owner, struct report *);
/* Create a durable file. An existing file is an error, and a failure leaves no file. */
enum outcome invitation_save(const char *path, const char *text, mode_t, uid_t owner,
    struct report *);
/*
 * Create a durable certificate in czmq's format; keys are in Z85. With a `secret_key`, also creates
 * PATH_secret. `expires_s` is the end of an invitation, since the epoch; 0 for an ordinary key.
 */
enum outcome invitation_save_key(const char *path, const char *public_key, const char *secret_key,
    uint64_t expires_s, uid_t owner, struct report *);
/*
 * Create the invitation's key pair. The directory gets only the public key. The new invitation
 * replaces the previous invitation of that name.
 */
enum outcome invitation_issue(struct invitation *, const char *directory, uint64_t expires_s,
    uid_t owner, struct report *);

#endif
