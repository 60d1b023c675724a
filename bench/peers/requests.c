#define OPENSSL_SUPPRESS_DEPRECATED /* the newer functions allocate for each hash */

#include "bench/peers/requests.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <openssl/sha.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define SIGNED_HEADERS "host;x-amz-content-sha256;x-amz-date"
#define SCOPE "%.8s/us-east-1/s3/aws4_request"

enum { BUFFER_BYTES = 64 << 10, HASH_BYTES = 32, BLOCK_BYTES = 64, TIMEOUT_S = 30 };

static struct {
    const char *bucket, *access_key;
    unsigned char key[HASH_BYTES];
    char stamp[20];
} signer;

/* ---- signatures ------------------------------------------------------------------------------ */

static void
hash_both(const void *first, size_t first_length, const void *second, size_t second_length,
    unsigned char *hash)
{
    SHA256_CTX context;

    SHA256_Init(&context);
    SHA256_Update(&context, first, first_length);
    SHA256_Update(&context, second, second_length);
    SHA256_Final(hash, &context);
}

/* RFC 2104 */
static void
hmac(const void *key, size_t length, const char *message, unsigned char *result)
{
    unsigned char inner[BLOCK_BYTES] = { 0 }, outer[BLOCK_BYTES], hash[HASH_BYTES];

    if (length > BLOCK_BYTES)
        hash_both(key, length, "", 0, inner);
    else
        memcpy(inner, key, length);
    for (int i = 0; i < BLOCK_BYTES; i++) {
        outer[i] = inner[i] ^ 0x5c;
        inner[i] ^= 0x36;
    }
    hash_both(inner, BLOCK_BYTES, message, strlen(message), hash);
    hash_both(outer, BLOCK_BYTES, hash, HASH_BYTES, result);
}

static const char *
hex(const unsigned char *hash, char *digits)
{
    for (int i = 0; i < 2 * HASH_BYTES; i++)
        digits[i] = "0123456789abcdef"[hash[i / 2] >> (i % 2 ? 0 : 4) & 15];
    digits[2 * HASH_BYTES] = '\0';
    return digits;
}

void
requests_init(const char *bucket, const char *access_key, const char *secret)
{
    const time_t now = time(NULL);
    char key[256], day[9];

    signer.bucket = bucket;
    signer.access_key = access_key;
    strftime(signer.stamp, sizeof signer.stamp, "%Y%m%dT%H%M%SZ", gmtime(&now));
    snprintf(day, sizeof day, "%.8s", signer.stamp);
    snprintf(key, sizeof key, "AWS4%s", secret);
    hmac(key, strlen(key), day, signer.key);
    hmac(signer.key, HASH_BYTES, "us-east-1", signer.key);
    hmac(signer.key, HASH_BYTES, "s3", signer.key);
    hmac(signer.key, HASH_BYTES, "aws4_request", signer.key);
}

/* Write the head of a signed request, and return its length. */
static size_t
write_head(char *head, const char *method, const char *key, long port, long size)
{
    unsigned char hash[HASH_BYTES];
    char digits[2 * HASH_BYTES + 1];
    int length = sprintf(head,
        "%s\n/%s/%s\n\nhost:127.0.0.1:%ld\nx-amz-content-sha256:UNSIGNED-PAYLOAD\n"
        "x-amz-date:%s\n\n" SIGNED_HEADERS "\nUNSIGNED-PAYLOAD",
        method, signer.bucket, key, port, signer.stamp);

    hash_both(head, (size_t) length, "", 0, hash);
    sprintf(head, "AWS4-HMAC-SHA256\n%s\n" SCOPE "\n%s", signer.stamp, signer.stamp,
        hex(hash, digits));
    hmac(signer.key, HASH_BYTES, head, hash);
    length = sprintf(head,
        "%s /%s/%s HTTP/1.1\r\nHost: 127.0.0.1:%ld\r\nx-amz-content-sha256: UNSIGNED-PAYLOAD\r\n"
        "x-amz-date: %s\r\nAuthorization: AWS4-HMAC-SHA256 Credential=%s/" SCOPE
        ", SignedHeaders=" SIGNED_HEADERS ", Signature=%s\r\n",
        method, signer.bucket, key, port, signer.stamp, signer.access_key, signer.stamp,
        hex(hash, digits));
    if (size > 0)
        length += sprintf(head + length, "Content-Length: %ld\r\n", size);
    return (size_t) (length + sprintf(head + length, "\r\n"));
}

/* ---- connections ----------------------------------------------------------------------------- */

/* Connect. After a failure, the first write fails. */
static void
connection_open(struct connection *self)
{
    const struct sockaddr_in address = { .sin_family = AF_INET,
        .sin_port = htons((uint16_t) self->port),
        .sin_addr = { htonl(INADDR_LOOPBACK) } };
    const struct timeval timeout = { TIMEOUT_S, 0 };

    self->fd = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(self->fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
    setsockopt(self->fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    setsockopt(self->fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    if (connect(self->fd, (const struct sockaddr *) &address, sizeof address) != 0)
        usleep(10000);
}

/* Read the head as a string. Return the number of bytes that came after the head, or -1. */
static long
read_head(const struct connection *self, char *buffer)
{
    size_t length = 0;
    char *end = NULL;

    while (!end) {
        const ssize_t got = read(self->fd, buffer + length, BUFFER_BYTES - 1 - length);

        if (got <= 0)
            return -1;
        length += (size_t) got;
        end = memmem(buffer, length, "\r\n\r\n", 4);
    }
    *end = '\0';
    return buffer + length - (end + 4);
}

static int
read_answer(struct connection *self, char *buffer, bool has_body, bool *is_last)
{
    const long early = read_head(self, buffer);
    const char *field;
    int status;

    if (early < 0)
        return 0;
    status = atoi(buffer + strlen("HTTP/1.1 "));
    field = strcasestr(buffer, "\ncontent-length:");
    self->received = field && has_body ? atol(strchr(field, ':') + 1) : 0;
    *is_last = strcasestr(buffer, "connection: close") || strcasestr(buffer, "chunked");
    for (long left = self->received - early, got; left > 0; left -= got) {
        got = read(self->fd, buffer, (size_t) MIN(left, BUFFER_BYTES));
        if (got <= 0)
            return 0;
    }
    return status;
}

int
connection_ask(struct connection *self, const char *method, const char *key, char *body, long size)
{
    char buffer[BUFFER_BYTES];
    const struct iovec parts[] = { { buffer, write_head(buffer, method, key, self->port, size) },
        { body, (size_t) size } };
    bool is_last = false;
    int status = 0;

    if (self->fd < 0)
        connection_open(self);
    if (writev(self->fd, parts, 2) == (ssize_t) parts[0].iov_len + size)
        status = read_answer(self, buffer, strcmp(method, "HEAD") != 0, &is_last);
    if (is_last || status == 0) {
        close(self->fd);
        self->fd = -1;
    }
    return status;
}
