/*
 * s3_describe - writes, reads and compares the metadata of objects.
 *
 * A multipart upload sends all metadata at the start. So the hash in the metadata is the hash that
 * the caller announced. s3_put.c compares this hash with the received bytes before the object
 * appears.
 */
#include "backends/s3/s3_internal.h"

#include "backends/place/aside.h"
#include "backends/place/place.h"
#include "base/clock.h"
#include "base/hex.h"
#include "base/mtime.h"
#include "base/names/type.h"

#include <inttypes.h>
#include <stdio.h>
#include <strings.h>
#include <xxhash.h>

#define METADATA "x-amz-meta-"

enum { FILE_MODE = 0644, MODE_BITS = 07777, RESTART_S = 600 };

/* ---- writing metadata ----------------------------------------------------------------------- */

void
object_hash(const struct change *change, char text[S3_HASH_TEXT_BYTES])
{
    *text = '\0';
    if (change->hash)
        hex_write(text, change->hash, CONTENT_HASH_BYTES);
}

/*
 * Return true if the object holds a file's content for long. A cheaper class charges for reads and
 * for early removals, so stages, priors and knarr's own objects keep the bucket's default.
 */
static bool
is_content(const struct bucket *bucket, const char *key)
{
    char *text = memory_print("%s%s", *bucket->prefix ? "" : "/", key + strlen(bucket->prefix));
    const struct view path = view_of(text);
    const bool is_marker = text[path.length - 1] == '/';
    const bool is_of_user = !path_is_internal(path) ||
        view_begins(path, REDIRECTED_DIRECTORY "/") || view_begins(path, ASIDE_DIRECTORY "/");

    free(text);
    return is_of_user && !is_marker;
}

void
object_add_storage_class(const struct backend *self, struct s3_request *request, const char *key)
{
    if (self->bucket->storage_class && is_content(self->bucket, key))
        s3_request_header(request, STORAGE_CLASS_HEADER, "%s", self->bucket->storage_class);
}

void
object_print_time(char text[OBJECT_TIME_BYTES], uint64_t mtime_ns)
{
    const uint64_t ns = mtime_magnitude(mtime_ns);

    snprintf(text, OBJECT_TIME_BYTES, "%s%" PRIu64 ".%09" PRIu64, mtime_sign(mtime_ns),
        ns / MTIME_SECOND, ns % MTIME_SECOND);
}

/* Add time and mode as rclone and s3fs do, and all else that does not depend on the bytes. */
static uint64_t
describe_file(const struct backend *self, const struct change *change, const char *key,
    struct s3_request *request)
{
    const uint64_t time_ns = change->mtime_ns ? change->mtime_ns : clock_wall_ns();
    char time[OBJECT_TIME_BYTES];

    object_add_attributes(self, request, key, change->attributes);
    object_print_time(time, time_ns);
    s3_request_header(request, METADATA "mtime", "%s", time);
    s3_request_header(request, METADATA "mode", "%u", 0100000 | change->mode);
    if (change->as_of)
        s3_request_header(request, METADATA "knarr-seq", "%" PRIu64, change->as_of);
    object_add_storage_class(self, request, key);
    if (self->bucket->guesses_type && !bucket_header(self->bucket, "content-type"))
        s3_request_header(request, "content-type", "%s", name_type(key));
    return time_ns;
}

void
object_describe_copy(const struct change *change, const char *key, struct s3_request *request)
{
    char hash[S3_HASH_TEXT_BYTES];

    describe_file(request->place, change, key, request);
    object_hash(change, hash);
    s3_request_header(request, S3_HASH_LABEL, "%s", hash);
}

/* Describe the file, and add hashes for comparisons by other programs. */
uint64_t
object_describe(const struct task *task, uint64_t part_bytes, struct s3_request *request)
{
    const struct change *change = task->change;
    const uint64_t time_ns = describe_file(task->job.place, change, task->key, request);
    char hash[S3_HASH_TEXT_BYTES];

    if (part_bytes == 0) {
        object_hash(change, request->hash); /* the service compares it with the body */
        if (!*request->hash)
            sigv4_hash(request->body, request->hash);
        s3_request_header(request, S3_HASH_LABEL, "%s", request->hash);
        if (!task->job.place->is_encrypted)
            blocks_describe(request);
    } else { /* the ETag is computed from the ETags of the parts */
        s3_request_header(request, METADATA "knarr-part-bytes", "%" PRIu64, part_bytes);
        object_hash(change, hash);
        if (*hash)
            s3_request_header(request, METADATA "knarr-sha256", "%s", hash);
        if (!task->job.place->is_encrypted)
            s3_request_header(request, S3_BLOCKS_LABEL, S3_BLOCKS_IN_SIDECAR);
    }
    return time_ns;
}

bool
object_matches(const struct task *task, struct view body, const struct s3_request *head)
{
    struct s3_request ours = { .place = task->job.place, .body = body };
    bool is_same = true;

    object_describe(task, 0, &ours);
    for (size_t i = 0; i < ours.header_count && is_same; i++) {
        const struct s3_header *header = &ours.headers[i];
        const char *there = http_header(&head->http, header->name);

        is_same = strncmp(header->name, METADATA, sizeof METADATA - 1) != 0 ||
            (there && strcmp(there, header->value) == 0);
    }
    s3_request_fini(&ours);
    return is_same;
}

/*
 * Compare a multipart object with the PUT. If the caller gave a time, the time identifies the file.
 * Two files may have the same time, but not the same hash. If the PUT lacks a time or a size,
 * only the caller can tell that the object `is_ours`.
 */
bool
multipart_object_matches(const struct task *task, const struct s3_request *head, bool is_ours)
{
    const struct change *change = task->change;
    const char *there = http_header(&head->http, METADATA "knarr-sha256");
    char hash[S3_HASH_TEXT_BYTES];
    struct entry entry;

    object_entry(head, &entry);
    object_hash(change, hash);
    if (there && *hash && strcmp(there, hash) != 0)
        return false;
    if (entry.mode != change->mode || (!is_ours && entry.size != change->size))
        return false;
    return change->mtime_ns > 0 ? entry.mtime_ns == change->mtime_ns : is_ours;
}

bool
object_is_of_last_run(const struct s3_request *head)
{
    const char *now = http_header(&head->http, "Date");
    const char *put = http_header(&head->http, "Last-Modified");
    const int64_t open_s = (int64_t) (clock_wall_ns() - head->place->opened_ns) / 1000000000;
    const int64_t before_s = now && put ? http_date(now) - http_date(put) - open_s : -RESTART_S;

    return before_s >= -1 && before_s <= RESTART_S; /* dates are whole seconds */
}

/* ---- reading metadata ----------------------------------------------------------------------- */

/* Hash an ETag, which services send with or without quotes. */
uint64_t
version_of(const char *etag)
{
    const char *begin = etag ? etag + strspn(etag, "\"") : "";
    const uint64_t version = XXH3_64bits(begin, strcspn(begin, "\""));

    return !*begin ? 0 : version ? version : 1;
}

/* Read the time "1234567890.987654321" of rclone, s3fs and knarr; else the upload time. */
static uint64_t
time_of(const struct s3_request *request)
{
    const char *ours = http_header(&request->http, "x-amz-meta-mtime");
    const char *theirs = http_header(&request->http, "Last-Modified");
    uint64_t digit = 100000000, ns;
    char *end;

    if (!ours)
        return theirs && http_date(theirs) > 0 ? (uint64_t) http_date(theirs) * 1000000000 : 0;
    ns = strtoull(ours + (*ours == '-'), &end, 10) * 1000000000;
    for (end += *end == '.'; *end >= '0' && *end <= '9' && digit > 0; end++, digit /= 10)
        ns += (uint64_t) (*end - '0') * digit;
    return *ours == '-' ? -ns : ns;
}

uint32_t
object_mode(const struct s3_request *request, uint32_t usual)
{
    const char *mode = http_header(&request->http, "x-amz-meta-mode");
    const uint32_t bits = mode ? (uint32_t) strtoul(mode, NULL, 10) & MODE_BITS : 0;

    return bits ? bits : usual;
}

bool
object_has_mode_and_time(const struct change *change, const struct s3_request *head)
{
    const bool has_times = change->mtime_ns > 0 && http_header(&head->http, METADATA "mtime");

    return object_mode(head, change->mode) == change->mode &&
        (!has_times || time_of(head) == change->mtime_ns);
}

void
object_entry(const struct s3_request *request, struct entry *entry)
{
    const char *range = http_header(&request->http, "Content-Range");
    const char *sent = http_header(&request->http, "Content-Length");
    const char *length = sent ? sent : http_header(&request->http, "x-goog-stored-content-length");
    const char *total = range ? strchr(range, '/') : NULL;

    *entry = (struct entry){
        .size = total ? strtoull(total + 1, NULL, 10)
            : length  ? strtoull(length, NULL, 10)
                      : 0,
        .mtime_ns = time_of(request),
        .mode = object_mode(request, FILE_MODE),
        .version = version_of(http_header(&request->http, "ETag")),
    };
}

bool
object_is_encrypted(const struct s3_request *request)
{
    const char *encryption = http_header(&request->http, "x-amz-server-side-encryption");

    return (encryption && strcmp(encryption, "AES256") != 0) ||
        http_header(&request->http, "x-amz-server-side-encryption-customer-algorithm");
}

/* Return true if the ETag may be the content's MD5: not for a multipart or an encrypted object. */
bool
object_tag_is_md5(const struct s3_request *request)
{
    const char *tag = http_header(&request->http, "ETag");
    const char *digits = tag ? tag + strspn(tag, "\"") : "";

    return strspn(digits, "0123456789abcdef") == 32 && (!digits[32] || digits[32] == '"') &&
        !object_is_encrypted(request);
}

struct version_id
object_version_id(const struct s3_request *response)
{
    return version_id_encode(http_header(&response->http, "x-amz-version-id"));
}
