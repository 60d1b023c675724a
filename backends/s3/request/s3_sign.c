#include "backends/s3/s3_internal.h"

#include "base/bytes.h"
#include "base/hex.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdio.h>
#include <time.h>

enum { MAC_BYTES = 32, DATE_BYTES = 8 };

void
s3_time(uint64_t time_s, char text[S3_TIME_BYTES])
{
    const time_t time = (time_t) time_s;
    struct tm parts;

    if (!gmtime_r(&time, &parts) || strftime(text, S3_TIME_BYTES, "%Y%m%dT%H%M%SZ", &parts) == 0)
        *text = '\0';
}

void
s3_hash(struct view bytes, char text[S3_HASH_BYTES])
{
    uint8_t hash[MAC_BYTES];

    if (EVP_Digest(bytes.at, bytes.length, hash, NULL, EVP_sha256(), NULL) != 1)
        memory_exhausted();
    hex_write(text, hash, sizeof hash);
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
authenticate(const void *key, size_t length, const char *text, uint8_t mac[MAC_BYTES])
{
    if (!HMAC(EVP_sha256(), key, (int) length, (const uint8_t *) text, strlen(text), mac, NULL))
        memory_exhausted();
}

/* The signing key is valid for one day, one region and the service "s3". */
static void
derive_key(const struct s3_signing *s, const char *date, uint8_t key[MAC_BYTES])
{
    char *secret = memory_print("AWS4%s", s->secret_key);

    authenticate(secret, strlen(secret), date, key);
    authenticate(key, MAC_BYTES, s->region, key);
    authenticate(key, MAC_BYTES, "s3", key);
    authenticate(key, MAC_BYTES, "aws4_request", key);
    OPENSSL_cleanse(secret, strlen(secret));
    free(secret);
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
    return memory_print("%.*s/%s/s3/aws4_request", DATE_BYTES, time, s->region);
}

static void
sign(const struct s3_signing *s, const char *names, char signature[S3_HASH_BYTES])
{
    char time[S3_TIME_BYTES], date[DATE_BYTES + 1], hash[S3_HASH_BYTES];
    struct bytes canonical = { NULL, 0, 0 };
    uint8_t mac[MAC_BYTES];
    char *scope, *text;

    s3_time(s->time_s, time);
    snprintf(date, sizeof date, "%.8s", time);
    write_canonical(s, names, &canonical);
    s3_hash((struct view){ canonical.at, canonical.length }, hash);
    scope = scope_of(s, time);
    text = memory_print("AWS4-HMAC-SHA256\n%s\n%s\n%s", time, scope, hash);
    derive_key(s, date, mac);
    authenticate(mac, sizeof mac, text, mac);
    hex_write(signature, mac, sizeof mac);
    OPENSSL_cleanse(mac, sizeof mac);
    bytes_free(&canonical);
    free(scope);
    free(text);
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
