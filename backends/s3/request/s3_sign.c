#include "backends/s3/s3_internal.h"

#include "base/bucket/sigv4.h"
#include "base/hex.h"
#include "base/names/base64.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>

void
s3_md5(struct view bytes, char text[S3_MD5_BYTES])
{
    uint8_t hash[S3_MD5_BYTES / 2];

    if (EVP_Digest(bytes.at, bytes.length, hash, NULL, EVP_md5(), NULL) != 1)
        memory_exhausted();
    hex_write(text, hash, sizeof hash);
}

void
s3_md5_base64(const char md5[S3_MD5_BYTES], char text[S3_MD5_BASE64_BYTES])
{
    uint8_t hash[MD5_BYTES];

    OPENSSL_hexstr2buf_ex(hash, sizeof hash, NULL, md5, '\0');
    base64_encode(text, hash, sizeof hash);
}

/* The canonical request: method, path, query, headers, header names, hash of the body. */
static char *
canonical_of(const struct s3_signing *s, struct bytes *names)
{
    struct bytes lines = { NULL, 0, 0 };
    const char *body = SIGV4_UNSIGNED;
    char *text;

    for (size_t i = 0; i < s->header_count; i++) {
        const struct s3_header *header = &s->headers[i];

        bytes_add_text(names, i > 0 ? ";" : "");
        bytes_add_text(names, header->name);
        bytes_add_text(&lines, header->name);
        bytes_add_text(&lines, ":");
        bytes_add_text(&lines, header->value);
        bytes_add_text(&lines, "\n");
        if (strcmp(header->name, "x-amz-content-sha256") == 0)
            body = header->value;
    }
    text = memory_print("%s\n%s\n%s\n%s\n%s\n%s", s->method, s->path, s->query, bytes_text(&lines),
        bytes_text(names), body);
    bytes_free(&lines);
    return text;
}

char *
s3_authorization(const struct s3_signing *s)
{
    struct bytes names = { NULL, 0, 0 }, string = { NULL, 0, 0 };
    char time[SIGV4_TIME_BYTES], signature[SIGV4_HEX_BYTES];
    char *canonical = canonical_of(s, &names), *value;
    uint8_t key[SIGV4_KEY_BYTES];

    sigv4_time(s->time_s, time);
    sigv4_add_string(&string, time, view_of(s->region), view_of(canonical));
    sigv4_key(s->secret_key, time, view_of(s->region), key);
    sigv4_sign(key, bytes_view(&string), signature);
    OPENSSL_cleanse(key, sizeof key);
    value = memory_print(SIGV4_ALGORITHM
        " Credential=%s/%.*s/%s/s3/aws4_request,SignedHeaders=%s,Signature=%s",
        s->access_key, SIGV4_DATE_BYTES, time, s->region, bytes_text(&names), signature);
    bytes_free(&names);
    bytes_free(&string);
    free(canonical);
    return value;
}
