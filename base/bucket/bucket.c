#include "base/bucket/bucket.h"

#include "base/bucket/credentials.h"
#include "base/memory.h"

#include <stdlib.h>

struct bucket *
bucket_new(void)
{
    struct bucket *bucket = memory_new(sizeof *bucket);

    bucket->holders = 1;
    return bucket;
}

struct bucket *
bucket_hold(struct bucket *bucket)
{
    if (bucket)
        atomic_fetch_add(&bucket->holders, 1);
    return bucket;
}

void
bucket_free(struct bucket **freed)
{
    struct bucket *bucket = *freed;

    *freed = NULL;
    if (!bucket || atomic_fetch_sub(&bucket->holders, 1) > 1)
        return;
    free(bucket->name);
    free(bucket->region);
    free(bucket->server);
    free(bucket->prefix);
    free(bucket->access_key);
    secret_free(bucket->secret_key);
    secret_free(bucket->session_token);
    free(bucket->keys_file);
    free(bucket->keys_profile);
    free(bucket->ca_file);
    free(bucket->escaped);
    for (char **header = bucket->headers; header && *header; header++)
        free(*header);
    free(bucket->headers);
    free(bucket);
}
