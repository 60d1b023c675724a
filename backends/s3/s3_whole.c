/*
 * s3_whole - verifies all bytes of an object, which come at once, or as pieces in order.
 *
 * An ETag may look like an MD5, or like Amazon's MD5 of MD5s, and be neither. So it can speak for
 * the bytes, but our own SHA-256 in the metadata decides against them:
 *
 *     the object has                  the bytes are right if                  otherwise
 *     -----------------------------   -------------------------------------   ---------
 *     our SHA-256                     they have it, or the ETag is their MD5  damaged
 *     only an ETag of 32 digits       the ETag is their MD5                   unchecked
 *     neither                                                                 unchecked
 *
 * The ETag counts in the first row because an editor such as s3fs keeps the old metadata. Unchecked
 * bytes are left to the caller, who compares them with the hash in a row.
 *
 * An object of another program may have no row yet, and then nothing of ours can tell. Only in that
 * case does the second row end with "damaged": if the service has given our own objects their MD5 and
 * nothing else, and unless the caller says with `shows_damage` that it will judge the bytes itself.
 */
#include "backends/s3/s3_internal.h"

#include "base/hex.h"

#include <openssl/evp.h>
#include <utlist.h>

enum { CHECKS_MAX = 64 };

/* ---- what to expect ------------------------------------------------------------------------- */

/* Return our SHA-256 of the object, or NULL. Other programs use the same name for other forms. */
static const char *
own_hash(const struct s3_request *response)
{
    const char *hash = http_header(&response->http, "x-amz-meta-knarr-sha256");

    hash = hash ? hash : http_header(&response->http, S3_HASH_LABEL);
    const size_t digits = hash ? strspn(hash, "0123456789abcdef") : 0;

    return digits == S3_HASH_TEXT_BYTES - 1 && !hash[digits] ? hash : nullptr;
}

static bool
is_tag(const struct s3_request *response, const char *md5)
{
    return version_of(http_header(&response->http, "ETag")) == version_of(md5);
}

void
object_learn_tags(const struct s3_request *response, const char *md5)
{
    struct bucket *bucket = response->place->bucket;

    if (!object_tag_is_md5(response))
        return;
    if (is_tag(response, md5))
        atomic_compare_exchange_strong(&bucket->found_tags, &(enum bucket_tags){ TAGS_UNKNOWN },
            TAGS_MD5);
    else
        bucket->found_tags = TAGS_OPAQUE;
}

/* Our uploads in parts may have no hash. A copy of one often gets an ETag of 32 digits. */
static bool
is_foreign(const struct s3_request *response)
{
    return !http_header(&response->http, "x-amz-meta-knarr-part-bytes");
}

static bool
may_refuse(const struct s3_request *response, bool shows_damage)
{
    return own_hash(response) ||
        (!shows_damage && is_foreign(response) && object_tag_is_md5(response) &&
            response->place->bucket->found_tags == TAGS_MD5);
}

/* ---- all bytes at once ---------------------------------------------------------------------- */

struct whole {
    const struct s3_request *response;
    struct view bytes;
    bool is_intact;
};

static void
hash_whole(void *arg)
{
    struct whole *self = arg;
    const struct s3_request *response = self->response;
    const char *hash = own_hash(response);
    char text[SIGV4_HEX_BYTES];

    if (hash) {
        sigv4_hash(self->bytes, text);
        self->is_intact = strcmp(hash, text) == 0;
    }
    if (!object_tag_is_md5(response) ||
        (self->is_intact && response->place->bucket->found_tags != TAGS_UNKNOWN))
        return;
    s3_md5(self->bytes, text);
    self->is_intact |= is_tag(response, text);
    if (self->is_intact)
        object_learn_tags(response, text);
}

enum piece_check
object_verify_whole(struct job *job, const struct s3_request *response, struct view bytes,
    bool shows_damage)
{
    struct whole whole = { .response = response, .bytes = bytes };

    job_compute(job, bytes.length, hash_whole, &whole);
    if (whole.is_intact)
        return PIECE_INTACT;
    return may_refuse(response, shows_damage) ? PIECE_DAMAGED : PIECE_UNCHECKED;
}

/* ---- pieces in order ------------------------------------------------------------------------ */

/* A hash in progress, and the digits that it should get. */
struct running_hash {
    EVP_MD_CTX *state; /* NULL: the object has no such hash */
    uint64_t wanted;   /* as version_of() */
};

/* One reader of a whole object. Concurrent reads of its pieces end in order (s3_read.c). */
struct running_check {
    struct running_check *prev, *next; /* the most recently used entry is last */
    uint64_t version, size;
    uint64_t at; /* offset of the next piece */
    struct running_hash sha256, md5;
    char key[];
};

static struct running_hash
hash_begin(const EVP_MD *kind, const char *wanted)
{
    EVP_MD_CTX *state = wanted ? EVP_MD_CTX_new() : nullptr;

    if (wanted && (!state || EVP_DigestInit_ex(state, kind, nullptr) != 1))
        memory_exhausted();
    return (struct running_hash){ state, version_of(wanted) };
}

static void
hash_add(const struct running_hash *self, const struct reading *reading)
{
    if (self->state && EVP_DigestUpdate(self->state, reading->into, reading->got) != 1)
        memory_exhausted();
}

static bool
hash_is_right(const struct running_hash *self)
{
    uint8_t hash[EVP_MAX_MD_SIZE];
    char text[(2 * EVP_MAX_MD_SIZE) + 1];
    unsigned length = 0;

    if (!self->state)
        return false;
    if (EVP_DigestFinal_ex(self->state, hash, &length) != 1)
        memory_exhausted();
    hex_write(text, hash, length);
    return version_of(text) == self->wanted;
}

static void
check_free(struct backend *self, struct running_check *check)
{
    DL_DELETE(self->running_checks, check); // NOLINT(clang-analyzer-core.NullDereference)
    EVP_MD_CTX_free(check->sha256.state);
    EVP_MD_CTX_free(check->md5.state);
    free(check);
}

void
running_checks_free(struct backend *self)
{
    while (self->running_checks)
        check_free(self, self->running_checks);
}

void
running_check_begin(const struct s3_request *response, const struct reading *first)
{
    struct backend *self = response->place;
    struct running_check *check;
    size_t count;

    if (first->entry.size == 0 || !may_refuse(response, first->shows_damage))
        return;
    DL_COUNT(self->running_checks, check, count);
    if (count == CHECKS_MAX)
        check_free(self, self->running_checks);
    check = memory_new(sizeof *check + strlen(response->key) + 1);
    memcpy(check->key, response->key, strlen(response->key) + 1);
    check->version = first->entry.version;
    check->size = first->entry.size;
    check->sha256 = hash_begin(EVP_sha256(), own_hash(response));
    check->md5 = hash_begin(EVP_md5(),
        object_tag_is_md5(response) ? http_header(&response->http, "ETag") : nullptr);
    DL_APPEND(self->running_checks, check);
}

enum piece_check
running_check_add(struct backend *self, const char *key, const struct reading *reading)
{
    struct running_check *check = self->running_checks;

    while (check &&
        (check->at != reading->offset || check->version != reading->entry.version ||
            strcmp(check->key, key) != 0))
        check = check->next;
    if (!check)
        return PIECE_UNCHECKED;
    DL_DELETE(self->running_checks, check);
    DL_APPEND(self->running_checks, check);
    hash_add(&check->sha256, reading);
    hash_add(&check->md5, reading);
    check->at += reading->got;
    if (check->at < check->size)
        return PIECE_INTACT;
    const bool is_right = hash_is_right(&check->sha256) || hash_is_right(&check->md5);

    check_free(self, check);
    return is_right ? PIECE_INTACT : PIECE_DAMAGED;
}
