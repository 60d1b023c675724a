#ifndef CONF_GATEWAY_KEY_LIST_H
#define CONF_GATEWAY_KEY_LIST_H

/*
 * key_list - the list of the access keys that `knarr access` has issued. That command writes it,
 * and the gateways, the processes that serve HTTP and the S3 API, read it.
 *
 * The list is an ordinary file, in an account that no gateway serves.  So backups and the nodes of
 * a cluster get the list like any other file.
 *
 *     { "ann":    {"role": "admin", "account": "default", "user": "ann", "salt": "..."},
 *       "camera": {"role": "add-only", "account": "default", "parent": "root",
 *                  "buckets": ["photos"], "end": 1798761600, "salt": "..."},
 *       "default/bob": "revoked" }         refuse bob's keys unless they are listed
 *
 * The list has no secret.  The secret of a key is an HMAC of the name and the record, under a
 * secret of ov.conf: server.root_api_key for HTTP, and the `parent` in s3_api.keys for S3.  So a
 * backup can neither learn a key, nor plant a key, nor extend the rights of a key.
 *
 * A gateway trusts its copy for KEY_LIST_LEASE_MS, and a command waits so long after its change.
 *
 * A later version may restrict a key with a new role or field. Such a key stays in the list, but
 * opens nothing here.
 */

#include "base/view.h"
#include "conf/s3_api.h"

#include <jansson.h>

#define GATEWAY_ACCOUNT "knarr.gateway"
#define SETTINGS_BUCKET "settings" /* in that account; see gateway/s3/objects/settings.h */
#define KEY_LIST_URI "viking://resources/keys"
#define KEY_LIST_PATH "/" GATEWAY_ACCOUNT "/resources/keys"

enum {
    KEY_LIST_LEASE_MS = 500,
    KEY_LIST_BYTES_MAX = 1 << 20,
    KEY_BUCKETS_MAX = 32,
    KEY_SECRET_DIGITS = 40,
};

struct listed_key { /* the texts belong to the list */
    const char *name, *role, *account;
    const char *user, *parent; /* exactly one is set: for HTTP, or for S3 */
    const char *secret;        /* counts only in a region's list (conf/served.h); or NULL */
    json_int_t end_s;          /* since the epoch; 0: no end */
    json_t *record;
    struct conf_s3_key s3; /* without a secret */
    char *buckets[KEY_BUCKETS_MAX + 1];
};

/* Append to a struct bytes; a callback for knarr_get(). */
bool key_list_collect(void *text, const void *bytes, size_t length, uint64_t size);
/* Parse the list.  NULL: the report has the reason. */
json_t *key_list_parse(struct view text, struct report *);

/* Read a key from its record.  False: the record is NULL, or is not the record of a key. */
bool listed_key_read(struct listed_key *, const char *name, json_t *record);
/* False: the record has a role or a field from a later version. */
bool listed_key_is_known(const struct listed_key *);
bool listed_key_has_ended(const struct listed_key *);
void listed_key_secret(const struct listed_key *, const char *parent_secret,
    char secret[KEY_SECRET_DIGITS + 1]);
/*
 * Return the key's parent.  NULL: ov.conf lacks the parent of this S3 key, or the parent lacks a
 * right of the key.
 */
const struct conf_s3_key *listed_key_parent(const struct listed_key *, const struct conf_s3 *);
/*
 * Return an HTTP key as clients send it, on the heap.  The name follows the secret in the last
 * part.
 */
char *listed_key_for_http(const struct listed_key *, const char *root_key);

/* Join the parts in the format of gateway/users/user_key.h, on the heap. */
char *http_key_join(const char *account, const char *user, const char *secret);

#endif
