#include "backends/s3/s3_internal.h"

#include "base/bucket/sigv4.h"
#include "base/hex.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>

void
s3_time(uint64_t time_s, char text[S3_TIME_BYTES])
{
    sigv4_time(time_s, text);
}

void
s3_hash(struct view bytes, char text[S3_HASH_BYTES])
{
    sigv4_hash(bytes, text);
}

void
s3_md5(struct view bytes, char text[S3_MD5_BYTES])
{
    uint8_t hash[S3_MD5_BYTES / 2];

    if (EVP_Digest(bytes.at, bytes.length, hash, NULL, EVP_md5(), NULL) != 1)
        memory_exhausted();
    hex_write(text, hash, sizeof hash);
}

void
s3_md5_base64(struct view bytes, char text[S3_MD5_BASE64_BYTES])
{
    uint8_t hash[MD5_BYTES];

    if (EVP_Digest(bytes.at, bytes.length, hash, NULL, EVP_md5(), NULL) != 1)
        memory_exhausted();
    EVP_EncodeBlock((uint8_t *) text, hash, sizeof hash);
}

static void
add(struct bytes *to, const char *text)
{
    bytes_add(to, view_of(text));
}

/* The canonical request: method, path, query, headers, header names, hash of the body. */
static void
write_canonical(const struct s3_signing *s, const char *names, struct bytes *out)
{
    const char *body = "UNSIGNED-PAYLOAD";

    add(out, s->method);
    add(out, "\n");
    add(out, s->path);
    add(out, "\n");
    add(out, s->query);
    add(out, "\n");
    for (size_t i = 0; i < s->header_count; i++) {
        add(out, s->headers[i].name);
        add(out, ":");
        add(out, s->headers[i].value);
        add(out, "\n");
        if (strcmp(s->headers[i].name, "x-amz-content-sha256") == 0)
            body = s->headers[i].value;
    }
    add(out, "\n");
    add(out, names);
    add(out, "\n");
    add(out, body);
}

static void
write_names(const struct s3_signing *s, struct bytes *out)
{
    for (size_t i = 0; i < s->header_count; i++) {
        if (i > 0)
            add(out, ";");
        add(out, s->headers[i].name);
    }
    bytes_add(out, (struct view){ "", 1 });
}

/* The credential scope: date, region and service. */
static char *
scope_of(const struct s3_signing *s, const char *time)
{
    return memory_print("%.*s/%s/s3/aws4_request", SIGV4_DATE_BYTES, time, s->region);
}

static void
sign(const struct s3_signing *s, const char *names, char signature[S3_HASH_BYTES])
{
    struct bytes canonical = { NULL, 0, 0 }, string = { NULL, 0, 0 };
    char time[S3_TIME_BYTES];
    uint8_t key[SIGV4_KEY_BYTES];

    s3_time(s->time_s, time);
    write_canonical(s, names, &canonical);
    sigv4_add_string(&string, time, view_of(s->region), bytes_view(&canonical));
    sigv4_key(s->secret_key, time, view_of(s->region), key);
    sigv4_sign(key, bytes_view(&string), signature);
    OPENSSL_cleanse(key, sizeof key);
    bytes_free(&canonical);
    bytes_free(&string);
}

char *
s3_authorization(const struct s3_signing *s)
{
    char time[S3_TIME_BYTES], signature[S3_HASH_BYTES];
    struct bytes names = { NULL, 0, 0 };
    char *scope, *value;

    s3_time(s->time_s, time);
    write_names(s, &names);
    sign(s, names.at, signature);
    scope = scope_of(s, time);
    value = memory_print("AWS4-HMAC-SHA256 Credential=%s/%s,SignedHeaders=%s,Signature=%s",
        s->access_key, scope, names.at, signature);
    bytes_free(&names);
    free(scope);
    return value;
}
