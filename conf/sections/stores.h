#ifndef CONF_SECTIONS_STORES_H
#define CONF_SECTIONS_STORES_H

/*
 * stores - reads the settings of a bucket from ov.conf, and turns them into a struct bucket
 * (base/bucket/bucket.h). They are in storage.agfs.s3 for the primary, and in "s3" for a backup.
 */

#include "conf/text/schema.h"

struct store_parameters {
    char *bucket, *region, *endpoint, *prefix, *access_key, *secret_key, *session_token;
    char *keys_file, *config_file, *keys_profile; /* as in struct bucket */
    char *ca_file, *normalize_encoding_chars, *storage_class;
    char **headers; /* as in struct bucket */
    bool use_ssl, disable_ssl, use_path_style, disable_batch_delete, auto_detect_content_type;
    bool loses_metadata;
    int directory_marker_mode; /* enum bucket_marker */
    uint64_t part_bytes, connections, connect_ms, stall_ms;
};

extern const struct object store_object; /* for struct store_parameters */

/* The same settings in struct bucket, for the comparison of two buckets. Without secrets. */
extern const struct object bucket_object;

/* Set the bucket and the place of the backend. Takes ownership of all parameters. */
void resolve_store(struct conf_reader *, const struct json_path *, struct store_parameters *,
    struct conf_backend *);

/* Find credentials in the environment or in a file, like the AWS tools. */
void credentials_find(struct store_parameters *);

#endif
