#ifndef CONF_S3_API_H
#define CONF_S3_API_H

/*
 * s3_api - the section `s3_api` of ov.conf: the address, the keys and the buckets of the S3 API
 * that knarr serves to its clients. For a bucket that knarr stores files in, see
 * base/bucket/bucket.h.
 */

#include "base/outcome.h"
#include "base/view.h"
#include "conf/gateway/listener.h"

#include <stddef.h>
#include <stdint.h>

/*
 * As the timeout of a change, this value asks for write_ack_timeout_ms, or for S3_WAIT_MS if that
 * sets no limit: an S3 client gives up after a minute, and would never learn why.
 */
#define S3_DEFAULT_TIMEOUT (UINT64_MAX - 1)
enum { S3_WAIT_MS = 30000 };

struct conf_s3_key {
    char *access_key;
    char *secret_key, *secret_file; /* exactly one is set; see conf_s3_secret() */
    char *account;
    char **buckets; /* ends with NULL; "*": all buckets of the account */
    bool is_read_only;
    bool is_add_only; /* may neither replace nor remove */
};

/* A bucket that stands for a directory of OpenViking. */
struct conf_s3_bucket {
    char *name;
    char *uri; /* canonical: "viking://resources" */
};

struct conf_s3 {
    bool is_on;
    char *listen, *host; /* as written: "127.0.0.1:9000"; and the host without brackets */
    uint64_t port;       /* 0: any free port */
    char *public_url;    /* the address for links, or NULL */
    struct conf_listener listener;
    char **domains; /* for BUCKET.DOMAIN; ends with NULL. Or NULL */
    struct conf_s3_key *keys;
    size_t key_count;
    struct conf_s3_bucket *buckets;
    size_t bucket_count;
};

void conf_s3_fini(struct conf_s3 *);

/*
 * Return the secret of a key, on the heap. NULL with a report: the file cannot be read, or the
 * secret names a variable that is not set. Only programs that sign or verify need the secret.
 */
char *conf_s3_secret(const struct conf_s3_key *, struct report *);

const struct conf_s3_key *conf_s3_key_find(const struct conf_s3 *, struct view name); /* or NULL */
bool conf_s3_key_allows(const struct conf_s3_key *, const char *bucket);
/* Return true if the first key has every right of the other key. */
bool conf_s3_key_covers(const struct conf_s3_key *, const struct conf_s3_key *other);

/* Return the directory for which a bucket stands, or NULL for an ordinary bucket. */
const char *conf_s3_mapping(const struct conf_s3 *, const char *bucket);

/*
 * Return the URI that a typed word stands for. A short path lies in viking://resources, and a
 * mapped bucket becomes its directory, because the server knows only that. The settings may be
 * NULL. The caller frees the URI.
 */
char *conf_s3_expand_uri(const struct conf_s3 *, const char *word);

/*
 * Return the address for clients, on the heap and without a final slash: public_url, else from
 * `listen`. The machine's name replaces a wildcard. NULL: the port is 0, and so unknown.
 */
char *conf_s3_url(const struct conf_s3 *);

#endif
