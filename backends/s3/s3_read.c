/*
 * s3_read - lookup and read.
 *
 *     HEAD, or GET of a range ──▶ a file
 *                  └──404──▶ LIST a few keys below ──▶ a directory, or not found
 *
 * Only whole blocks of a file can be verified (s3_blocks.c). So a piece that begins or ends inside
 * a block is extended to the block boundaries, and read into a separate buffer.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "backends/s3/directory/s3_listed.h"
#include "backends/s3/directory/s3_past.h"
#include "base/crypto/cipher.h"
#include "base/mtime.h"

#include <inttypes.h>

enum { RANGES_AFTER_MORE = 64 };

/* A read in progress. */
struct piece {
    struct job *job;
    struct reading *reading;
    const char *key;
    const char *version_id; /* NULL: the current version */
    /* The requested range: the wanted bytes, or more. */
    uint64_t from;
    size_t capacity;
    char *into; /* the caller's buffer, unless the range is extended */
};

/* ---- lookup --------------------------------------------------------------------------------- */

/*
 * Fill the entry and the attributes. After the service has lost the metadata, any time, mode and
 * attributes may be right.
 */
static void
describe(const struct s3_request *response, struct reading *reading)
{
    object_entry(response, &reading->entry);
    object_attributes(response, reading->attributes);
    if (!response->place->bucket->loses_metadata)
        return;
    if (!reading->entry.version) /* no ETag */
        reading->entry.version = reading->entry.mtime_ns | 1;
    if (http_header(&response->http, "x-amz-meta-mtime"))
        return;
    reading->entry.has_no_mode = true;
    reading->entry.least_ns = MTIME_MIN;
    reading->entry.most_ns = MTIME_MAX;
    if (reading->attributes)
        reading->attributes->are_unsupported = true;
}

char *
version_query(const struct backend *self, const char *version_id)
{
    const char *name = self->bucket->has_generations ? "generation" : "versionId";

    return version_id ? query_of(name, version_id, (char *) NULL) : NULL;
}

static enum outcome
head(struct job *job, const char *key, const char *version_id, struct reading *reading)
{
    const enum outcome outcome =
        s3_send_query(job, HTTP_HEAD, key, version_query(job->place, version_id));

    if (outcome != DONE)
        return outcome;
    describe(&job->request, reading);
    return DONE;
}

/* Set the entry if a directory has the key, which no file has. */
static enum outcome
find_directory(struct job *job, const char *key, struct entry *entry)
{
    struct below below = { false, false };
    /* With an unfit key, the response would not be valid XML. */
    enum outcome outcome = escaping_fits_xml(key) ? listed_below(job, key, &below) : DONE;
    bool has_marker = false;

    if (below.is_marked) {
        char *marker = key_below(key);

        outcome = s3_send_find(job, HTTP_HEAD, marker, &has_marker);
        free(marker);
    }
    if (outcome == DONE && (below.has_content || below.is_marked))
        directory_default_entry(key, entry);
    if (has_marker)
        entry->mode = directory_mode(&job->request);
    if (has_marker && directory_id(&job->request))
        entry->version = directory_id(&job->request);
    return outcome;
}

static enum outcome read_file(struct job *, const char *key, const char *version_id,
    struct reading *);

static enum outcome
refuse_missing(struct job *job, const char *path)
{
    return report_set(&job->report, REFUSED, CAUSE_NOT_FOUND, "%s: there is no %s",
        job->place->name, path_excerpt(path).text);
}

/* Find the file or directory, under knarr's key or else under OpenViking's. */
static enum outcome
find_present(struct job *job, const char *path, char *key, struct reading *reading)
{
    do {
        enum outcome outcome = read_file(job, key, NULL, reading);

        if (!is_missing(job, outcome))
            return outcome;
        reading->entry.is_directory = false;
        outcome = reading->only_files ? DONE : find_directory(job, key, &reading->entry);
        if (outcome != DONE || reading->entry.is_directory)
            return outcome;
    } while (key_to_openviking(job->place, key));
    return refuse_missing(job, path);
}

static enum outcome
find_version(struct job *job, const char *key, const char *id, struct reading *reading)
{
    const enum outcome outcome = read_file(job, key, id, reading);

    if (!is_missing(job, outcome))
        return outcome;
    return report_set(&job->report, REFUSED, CAUSE_NOT_FOUND,
        "%s: the bucket no longer has the version %.128s of %.200s", job->place->name, id, key);
}

/* Find the file of the time bucket.as_of_ns. A directory counts as missing. */
static enum outcome
find_past(struct job *job, const char *key, struct reading *reading)
{
    struct versions found;
    enum outcome outcome = versions_find(job, key, ONE_KEY, job->place->bucket->as_of_ns, &found);

    if (outcome == DONE)
        outcome = found.count > 0 ? find_version(job, key, found.at->id, reading)
                                  : refuse_missing(job, reading->path);
    versions_fini(&found);
    return outcome;
}

enum outcome
object_lookup(struct job *job, struct reading *reading)
{
    struct version_id id;
    const char *path = object_version_split(reading->path, &id);
    enum outcome outcome = path_check(job->place->name, path, &job->report);
    char *key = outcome == DONE ? key_of(job->place, path, false, &job->report) : NULL;

    if (!key)
        return REFUSED;
    key_decode(id.text);
    if (id.text[0])
        outcome = find_version(job, key, id.text, reading);
    else if (!path[1])
        directory_default_entry(key, &reading->entry);
    else if (job->place->bucket->as_of_ns > 0)
        outcome = find_past(job, key, reading);
    else
        outcome = find_present(job, path, key, reading);
    free(key);
    return outcome;
}

/* ---- fetching a piece ----------------------------------------------------------------------- */

static bool
is_header(const struct reading *reading)
{
    return reading->offset == 0 && reading->length <= CIPHER_HEADER;
}

/*
 * Return true if the read needs whole blocks for its verification. An encrypted file verifies
 * itself. If only a higher layer knows about the encryption, a read of the header is recognised by
 * the length. The header of every listed file is read.
 */
static bool
is_for_blocks(const struct backend *self, const struct reading *reading)
{
    return !self->is_encrypted && !is_header(reading);
}

static void
choose_range(struct piece *piece)
{
    const struct reading *reading = piece->reading;
    const uint64_t before = reading->offset % S3_BLOCK_BYTES;
    const uint64_t behind =
        (S3_BLOCK_BYTES - (before + reading->length) % S3_BLOCK_BYTES) % S3_BLOCK_BYTES;

    piece->from = reading->offset;
    piece->capacity = reading->length;
    piece->into = reading->into;
    if (before + behind == 0 || !is_for_blocks(piece->job->place, reading))
        return;
    piece->from -= before;
    piece->capacity += (size_t) (before + behind);
    piece->into = memory_large(piece->capacity);
}

/*
 * Return true if the request needs a range. Ceph needs two lookups for a range of an object, and
 * one lookup for the whole object. So a first piece is requested without a range. If the object is
 * larger, the connection is lost, and the next RANGES_AFTER_MORE first pieces are requested with a
 * range.
 */
static bool
needs_range(struct backend *self, const struct reading *reading)
{
    if (reading->offset > 0 || reading->length == CIPHER_HEADER)
        return true;
    if (self->ranges_due == 0)
        return false;
    self->ranges_due--;
    return true;
}

static enum outcome
fetch(const struct piece *piece)
{
    struct s3_request *request = s3_next_request(piece->job);

    request->query = version_query(request->place, piece->version_id);
    request->http.into = piece->into;
    request->http.capacity = piece->capacity;
    request->http.takes_start = piece->from == 0;
    request->http.pace = piece->reading->is_paced ? request->place->pace : NULL;
    if (needs_range(request->place, piece->reading))
        s3_request_header(request, "range", "bytes=%" PRIu64 "-%" PRIu64, piece->from,
            piece->from + piece->capacity - 1);
    return s3_send(piece->job, HTTP_GET, piece->key);
}

/* ---- verifying a piece ---------------------------------------------------------------------- */

/* Return true if two jobs read adjacent pieces of a file. */
static bool
precedes(const struct job *first, const struct job *second)
{
    return first->reading && second->reading &&
        first->reading->offset + first->reading->length == second->reading->offset &&
        strcmp(first->reading->path, second->reading->path) == 0;
}

static bool
has_predecessor(const struct job *job)
{
    for (const struct job *other = job->place->jobs; other; other = other->next)
        if (precedes(other, job))
            return true;
    return false;
}

/*
 * Add a piece without block hashes to the check of the whole object, in the order of the pieces.
 * After a mismatch, the last piece fails as if the file had been replaced, and the reader starts again.
 */
static enum outcome
add_to_running_check(struct piece *piece, const struct s3_request *response)
{
    struct job *job = piece->job;
    struct reading *reading = piece->reading;

    if (reading->offset == 0)
        running_check_begin(response, reading);
    while (has_predecessor(job))
        if (job_wait(job, NO_DEADLINE) != DONE)
            return RETRY;
    const enum piece_check check = running_check_add(job->place, piece->key, reading);

    reading->is_unchecked = check == PIECE_UNCHECKED && !is_header(reading);
    if (check != PIECE_DAMAGED)
        return DONE;
    return report_set(&job->report, RETRY, CAUSE_CONFLICT,
        "%s: the bytes received for %.200s differ from those that were stored; read it again",
        job->place->name, piece->key);
}

/* Give the caller the wanted part of the received bytes. */
static void
hand_over(const struct piece *piece, size_t length)
{
    struct reading *reading = piece->reading;
    const size_t before = (size_t) (reading->offset - piece->from);
    const size_t left = length > before ? length - before : 0;

    reading->got = left < reading->length ? left : reading->length;
    if (piece->into != reading->into)
        memcpy(reading->into, piece->into + before, reading->got);
}

static enum outcome
reject(const struct piece *piece, enum cause cause, const char *before, const char *after)
{
    return report_set(&piece->job->report, RETRY, cause, "%s: %s%s %s", piece->job->place->name,
        before, path_excerpt(piece->reading->path).text, after);
}

static enum outcome
verify(struct piece *piece, const struct s3_request *response)
{
    struct reading *reading = piece->reading;
    const struct view received = { piece->into, response->http.got };
    uint64_t size, left;
    enum piece_check check;

    describe(response, reading);
    size = reading->entry.size;
    left = size > piece->from ? size - piece->from : 0;
    if (piece->from == 0 && received.length != size)
        piece->job->place->ranges_due = RANGES_AFTER_MORE;
    if (received.length != (left < piece->capacity ? left : piece->capacity))
        return reject(piece, CAUSE_DAMAGED, "the length of ",
            "differs from what the service announced");
    if (reading->if_version && reading->if_version != reading->entry.version)
        return reject(piece, CAUSE_CONFLICT, "", "was replaced while it was read");
    hand_over(piece, received.length);
    reading->is_unchecked = false;
    check = piece->from == 0 && received.length == size
        ? object_verify_whole(piece->job, response, received, reading->shows_damage)
        : PIECE_UNCHECKED;
    if (check == PIECE_UNCHECKED)
        check = blocks_verify(piece->job, response, size, piece->from, received);
    if (check == PIECE_DAMAGED)
        return reject(piece, CAUSE_DAMAGED, "the download of ", "does not match its checksum");
    return check == PIECE_INTACT ? DONE : add_to_running_check(piece, response);
}

/* ---- read ----------------------------------------------------------------------------------- */

static enum outcome
read_piece(struct piece *piece)
{
    struct job *job = piece->job;
    enum outcome outcome = fetch(piece);
    struct s3_request response = s3_take_response(job);

    if (outcome == DONE)
        outcome = verify(piece, &response);
    else if (response.http.status == 416) /* the offset is past the end */
        outcome = head(job, piece->key, piece->version_id, piece->reading);
    s3_request_fini(&response);
    return outcome;
}

static enum outcome
read_file(struct job *job, const char *key, const char *version_id, struct reading *reading)
{
    struct piece piece = { .job = job, .reading = reading, .key = key, .version_id = version_id };
    enum outcome outcome;

    if (reading->length == 0 || reading->offset > INT64_MAX)
        return head(job, key, version_id, reading);
    choose_range(&piece);
    outcome = read_piece(&piece);
    if (piece.into != reading->into)
        free(piece.into);
    return outcome;
}

enum outcome
object_read(struct backend *self, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    struct job job = { .reading = reading };
    enum outcome outcome;

    job_init(&job, self, fiber);
    outcome = object_lookup(&job, reading);
    for (struct job *other = self->jobs; other; other = other->next)
        if (precedes(&job, other))
            job_wake(other);
    if (outcome != DONE)
        reading->got = 0;
    else if (reading->entry.is_directory)
        outcome = report_set(&job.report, REFUSED, CAUSE_IS_A_DIRECTORY, "%s: %s is a directory",
            self->name, path_excerpt(reading->path).text);
    return job_fini(&job, outcome, report);
}
