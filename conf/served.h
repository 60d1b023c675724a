#ifndef CONF_SERVED_H
#define CONF_SERVED_H

/*
 * served - the buckets that a region serves, and its *grant*: what the server lets it know of
 * ov.conf and of the keys (actors/journal/feed/regions.h). The region stores and obeys the grant:
 *
 *     { "account": "default", "buckets": ["photos"], "domains": ["s3.example.com"],
 *       "keys": { "camera": {"role": "add-only", "account": "default", "parent": "",
 *                            "buckets": ["photos"], "secret": "..."} } }
 *
 * `keys` is a key list (conf/gateway/key_list.h) with only those keys that open nothing but served
 * buckets. Each comes with its own secret, because the secret of its parent must stay at home.
 */

#include "conf/conf.h"

#include <jansson.h>

/*
 * Marks a request that a region has passed on. The server's answer to such a health check has this
 * header, too, with the Host that has arrived, so that a join finds a proxy that changes it.
 */
#define REGION_HEADER "x-knarr-region"

enum { SERVED_BUCKETS_MAX = 256, GRANT_BYTES_MAX = 1 << 20 };

struct served {
    const char *account;
    char *const *buckets; /* ends with NULL; or NULL */
};

/* Return what a backup's region serves. The texts belong to the configuration. */
struct served served_by(const struct conf *, const struct conf_backend *);
bool served_has_bucket(struct served, struct view name);
/* Return true for the directory of a served bucket, the paths below it, and the bucket's settings. */
bool served_has_path(struct served, struct view path);
bool served_has_settings(struct served, struct view path);
/* Return true if the key opens nothing else. */
bool served_confines(struct served, const struct conf_s3_key *);

/*
 * A *narrow* backup ("only_served") gets the served paths and the directories above them. All other
 * paths are *hidden* from it: it must not learn that they exist, and so says nothing about them.
 */
bool narrow_hides(const struct conf *, const struct conf_backend *, struct view path);
/* Like narrow_hides(), but also true for the directories above, which have hidden paths, too. */
bool narrow_leaves_out(const struct conf *, const struct conf_backend *, struct view path);
/* Return a number that changes with the hidden paths; 0 for any other backup. The catalog stores it. */
uint64_t narrow_digest(const struct conf *, const struct conf_backend *);

/* Return the text of the grant, on the heap. `key_list` may be NULL. */
char *grant_print(const struct conf *, struct served, json_t *key_list);

struct grant {
    json_t *json; /* owns all texts; NULL: no grant, so nothing is served */
    char *buckets[SERVED_BUCKETS_MAX + 1];
    struct served served;
};

/* Read the grant. A text that makes no sense serves nothing. Do not move the struct. */
void grant_init(struct grant *, struct view text);
void grant_fini(struct grant *);
bool grant_has_same_buckets(const struct grant *, const struct grant *);

#endif
