#ifndef CONF_GATEWAY_LISTENER_H
#define CONF_GATEWAY_LISTENER_H

/*
 * listener - the settings for TLS and for the access log, which the sections `server` (HTTP) and
 * `s3_api` of ov.conf have in common, and the loading of their certificates.
 */

#include "base/outcome.h"

#include <stdbool.h>
#include <stdint.h>

struct conf_listener {
    char *certificate_file, *key_file; /* for TLS: absolute; both or none */
    bool has_access_log;
};

struct tls {
    char *certificate, *key; /* in PEM; NULL: plain HTTP */
    int64_t expires_s;       /* the end of the certificate, since the epoch; 0: plain HTTP */
};

enum { TLS_RENEWAL_DAYS = 14 }; /* a certificate with less time left is worth a warning */

const char *conf_listener_scheme(const struct conf_listener *); /* "http" or "https" */

/* Read the files, and check that the key fits the certificate. Call tls_fini() in any case. */
enum outcome tls_init(struct tls *, const struct conf_listener *, struct report *);
void tls_fini(struct tls *);

#endif
