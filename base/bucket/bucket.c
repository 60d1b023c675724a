#include "base/bucket/bucket.h"

#include "base/bucket/credentials.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"

#include <stdlib.h>
#include <string.h>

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
    free(bucket->config_file);
    free(bucket->keys_profile);
    free(bucket->ca_file);
    free(bucket->escaped);
    free(bucket->found_escaped);
    free(bucket->storage_class);
    for (char **header = bucket->headers; header && *header; header++)
        free(*header);
    free(bucket->headers);
    free(bucket);
}

static bool
is_same(const char *a, const char *b)
{
    return a && b ? strcmp(a, b) == 0 : a == b;
}

static bool
is_same_list(char *const *a, char *const *b)
{
    for (; a && b && *a && is_same(*a, *b); a++)
        b++;
    return !(a && *a) && !(b && *b);
}

bool
bucket_equal(const struct bucket *a, const struct bucket *b)
{
    const bool is_same_address = is_same(a->name, b->name) && is_same(a->region, b->region) &&
        is_same(a->server, b->server) && is_same(a->prefix, b->prefix) &&
        a->is_path_style == b->is_path_style;
    const bool has_same_keys = is_same(a->access_key, b->access_key) &&
        is_same(a->secret_key, b->secret_key) && is_same(a->session_token, b->session_token) &&
        is_same(a->keys_file, b->keys_file) && is_same(a->config_file, b->config_file) &&
        is_same(a->keys_profile, b->keys_profile) && is_same(a->ca_file, b->ca_file);
    const bool has_same_layout = is_same(a->escaped, b->escaped) && a->marker == b->marker &&
        a->guesses_type == b->guesses_type && a->loses_metadata == b->loses_metadata &&
        is_same_list(a->headers, b->headers) && is_same(a->storage_class, b->storage_class);
    const bool has_same_limits = a->part_bytes == b->part_bytes && a->copy_bytes == b->copy_bytes &&
        a->connections == b->connections && a->connect_ms == b->connect_ms &&
        a->stall_ms == b->stall_ms && a->deletes_singly == b->deletes_singly;

    return is_same_address && has_same_keys && has_same_layout && has_same_limits;
}

const char *
bucket_header(const struct bucket *bucket, const char *name)
{
    for (char *const *header = bucket->headers; header && *header; header += 2)
        if (strcmp(header[0], name) == 0)
            return header[1];
    return NULL;
}

const char *
bucket_host(const struct bucket *bucket)
{
    const char *scheme_end = strstr(bucket->server, "://");

    return scheme_end ? scheme_end + 3 : bucket->server;
}

const char *
bucket_escaped(const struct bucket *bucket)
{
    const char *found = bucket->found_escaped;

    return found ? found : bucket->escaped;
}

static char *
copy_of(const char *text)
{
    return text ? memory_print("%s", text) : NULL;
}

/* Other threads may be using the text, so only the first call counts. */
void
bucket_adopt_escaping(struct bucket *bucket, const char *escaped)
{
    char *copy = copy_of(escaped), *none = NULL;

    if (!bucket || !atomic_compare_exchange_strong(&bucket->found_escaped, &none, copy))
        free(copy);
}

char *
bucket_way_back(const struct bucket *bucket, const char *place)
{
    /* No option takes a session token, so temporary keys come from the variables of the AWS tools. */
    const char *key = bucket && !bucket->session_token ? bucket->access_key : NULL;

    return memory_print(CMD "knarr recover --location %s%s%s%s%s --key -" CMD_END,
        shell_word(place).text, bucket ? " --region " : "",
        bucket ? shell_word(bucket->region).text : "", key ? " --access-key " : "",
        key ? shell_word(key).text : "");
}
