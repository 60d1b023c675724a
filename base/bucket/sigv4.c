/* EVP allocates a context for each hash, and that costs several times the hash of a request. */
#define OPENSSL_SUPPRESS_DEPRECATED

#include "base/bucket/sigv4.h"

#include "base/hex.h"
#include "base/names/percent.h"

#include <inttypes.h>
#include <openssl/crypto.h>
#include <openssl/sha.h>
#include <time.h>

void
sigv4_time(uint64_t time_s, char text[SIGV4_TIME_BYTES])
{
    const time_t time = (time_t) time_s;
    struct tm parts;

    if (!gmtime_r(&time, &parts) || strftime(text, SIGV4_TIME_BYTES, "%Y%m%dT%H%M%SZ", &parts) == 0)
        *text = '\0';
}

static void
hash_both(struct view first, struct view second, uint8_t digest[SHA256_DIGEST_LENGTH])
{
    SHA256_CTX context;

    SHA256_Init(&context);
    SHA256_Update(&context, first.at, first.length);
    SHA256_Update(&context, second.at, second.length);
    SHA256_Final(digest, &context);
}

void
sigv4_hash(struct view bytes, char hash[SIGV4_HEX_BYTES])
{
    uint8_t digest[SHA256_DIGEST_LENGTH];

    hash_both(bytes, view_of(""), digest);
    hex_write(hash, digest, sizeof digest);
}

/* HMAC-SHA256 (RFC 2104). `mac` may be the key. */
static void
authenticate(const void *key, size_t length, struct view text, uint8_t mac[SIGV4_KEY_BYTES])
{
    enum { INNER_PAD = 0x36, OUTER_PAD = 0x5c };
    uint8_t block[SHA256_CBLOCK] = { 0 };
    const struct view padded = { (const char *) block, sizeof block };

    if (length > sizeof block)
        hash_both((struct view){ key, length }, view_of(""), block);
    else
        memcpy(block, key, length);
    for (size_t i = 0; i < sizeof block; i++)
        block[i] ^= INNER_PAD;
    hash_both(padded, text, mac);
    for (size_t i = 0; i < sizeof block; i++)
        block[i] ^= INNER_PAD ^ OUTER_PAD;
    hash_both(padded, (struct view){ (const char *) mac, SIGV4_KEY_BYTES }, mac);
    OPENSSL_cleanse(block, sizeof block);
}

void
sigv4_key(const char *secret, const char *time, struct view region, uint8_t key[SIGV4_KEY_BYTES])
{
    char *first = memory_print("AWS4%s", secret);

    authenticate(first, strlen(first), (struct view){ time, strnlen(time, SIGV4_DATE_BYTES) }, key);
    authenticate(key, SIGV4_KEY_BYTES, region, key);
    authenticate(key, SIGV4_KEY_BYTES, view_of("s3"), key);
    authenticate(key, SIGV4_KEY_BYTES, view_of("aws4_request"), key);
    OPENSSL_cleanse(first, strlen(first));
    free(first);
}

void
sigv4_sign(const uint8_t key[SIGV4_KEY_BYTES], struct view text, char signature[SIGV4_HEX_BYTES])
{
    uint8_t mac[SIGV4_KEY_BYTES];

    authenticate(key, SIGV4_KEY_BYTES, text, mac);
    hex_write(signature, mac, sizeof mac);
}

void
sigv4_add_string(struct bytes *string, const char *time, struct view region, struct view canonical)
{
    char hash[SIGV4_HEX_BYTES];

    sigv4_hash(canonical, hash);
    bytes_add_text(string, SIGV4_ALGORITHM "\n");
    bytes_add_text(string, time);
    bytes_add_text(string, "\n");
    bytes_add(string, (struct view){ time, strnlen(time, SIGV4_DATE_BYTES) });
    bytes_add_text(string, "/");
    bytes_add(string, region);
    bytes_add_text(string, "/s3/aws4_request\n");
    bytes_add_text(string, hash);
}

void
sigv4_add_link(struct bytes *into, const struct sigv4_link *link)
{
    const struct view region = view_of("us-east-1");
    struct bytes path = { NULL, 0, 0 }, name = { NULL, 0, 0 }, string = { NULL, 0, 0 };
    char time[SIGV4_TIME_BYTES], signature[SIGV4_HEX_BYTES], *query, *text;
    uint8_t key[SIGV4_KEY_BYTES];

    sigv4_time(link->time_s, time);
    percent_encode(&path, link->object, "/");
    percent_encode(&name, view_of(link->access_key), "");
    query = memory_print("X-Amz-Algorithm=" SIGV4_ALGORITHM
                         "&X-Amz-Credential=%s%%2F%.8s%%2F%.*s%%2Fs3%%2Faws4_request"
                         "&X-Amz-Date=%s&X-Amz-Expires=%" PRIu64 "&X-Amz-SignedHeaders=host",
        bytes_text(&name), time, VIEW(region), time, link->seconds);
    text = memory_print("GET\n%s\n%s\nhost:%.*s\n\nhost\n" SIGV4_UNSIGNED, bytes_text(&path), query,
        VIEW(link->host));
    sigv4_add_string(&string, time, region, view_of(text));
    sigv4_key(link->secret, time, region, key);
    sigv4_sign(key, bytes_view(&string), signature);
    OPENSSL_cleanse(key, sizeof key);
    free(text);
    text = memory_print("%s?%s&X-Amz-Signature=%s", bytes_text(&path), query, signature);
    bytes_add_text(into, text);
    free(text);
    free(query);
    bytes_free(&string);
    bytes_free(&name);
    bytes_free(&path);
}
