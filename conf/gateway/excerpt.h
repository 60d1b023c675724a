#ifndef CONF_GATEWAY_EXCERPT_H
#define CONF_GATEWAY_EXCERPT_H

/*
 * excerpt - the part of the configuration that the server passes to a gateway, the child process
 * that serves HTTP or the S3 API.
 *
 * A gateway parses the requests of unauthenticated clients.  So the process never sees ov.conf, the
 * key of the encryption, the secret of a bucket, the other gateway's keys, or the server's
 * environment.
 *
 * An excerpt has a small ov.conf, the client's key, and some facts from the omitted sections.  Each
 * text ends with a NUL.  The writer names the sections to include, so a new section stays out.
 */

#include "conf/conf.h"

/*
 * Beside the excerpt, gateways get shared memory of this size, for gateway/metrics/s3_requests.h.
 */
enum { GATEWAY_COUNTERS_BYTES = 512 << 10 };

/*
 * This file is in the workspace while the primary's content is unverified, as after a promotion. A
 * gateway must then ask the server, and not read the primary's files itself.
 */
#define UNVERIFIED_SIGN "/.knarr/unverified"

/*
 * The CURVE keys with which the gateway connects to the server, in Z85. They are empty unless the
 * server has a curve_dir.
 */
struct client_key {
    char server[CURVE_TEXT_BYTES], public[CURVE_TEXT_BYTES], secret[CURVE_TEXT_BYTES];
};

/* Return a file in memory with the excerpt; -1 with errno. */
int excerpt_write(const struct conf *, bool is_s3, const struct client_key *);
/* Read an excerpt.  `file` names ov.conf, but is not opened.  NULL: `fd` has no excerpt. */
struct conf *excerpt_read(int fd, const char *file, struct client_key *);

/* Return the harmless variables of this process.  The caller frees the array, but not the texts. */
char **excerpt_environment(void);

#endif
