#ifndef CONF_GATEWAY_EXCERPT_H
#define CONF_GATEWAY_EXCERPT_H

/*
 * excerpt - the part of a configuration that a gateway gets.
 *
 * A gateway parses the requests of unauthenticated clients.  So the process never sees ov.conf, the
 * key of the encryption, the secret of a bucket, the other gateway's keys, or the server's
 * environment.
 *
 * An excerpt has a small ov.conf, the client's key, and some facts from the omitted sections.  Each
 * text ends with a NUL.  The writer names the sections to include, so a new section stays out.
 */

#include "conf/conf.h"

/* Beside the excerpt, gateways get shared memory of this size, for gateway/metrics/s3_requests.h. */
enum { GATEWAY_COUNTERS_BYTES = 512 << 10 };

/* While this file is in the workspace, only the server may read the primary's files. */
#define UNVERIFIED_SIGN "/.knarr/unverified"

/* For a server with curve_dir, in Z85.  Otherwise the texts are empty. */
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
