#include "gateway/s3/wire/payload.h"

#include <inttypes.h>
#include <strings.h>

#define SIGNED_CHUNKS "STREAMING-" SIGV4_ALGORITHM "-PAYLOAD"
#define CHUNK_SIGNATURE ";chunk-signature="
#define HEX_DIGITS "0123456789abcdefABCDEF"

enum { SIZE_DIGITS_MAX = 15, TRAILER_LINES_MAX = 6 };

/* ---- the headers -------------------------------------------------------------------------- */

static bool
read_framing(struct payload *self, struct refusal *refusal)
{
    const char *word = self->signature->payload;

    self->has_signed_chunks =
        strcmp(word, SIGNED_CHUNKS) == 0 || strcmp(word, SIGNED_CHUNKS "-TRAILER") == 0;
    if (self->has_signed_chunks || strcmp(word, "STREAMING-" SIGV4_UNSIGNED "-TRAILER") == 0)
        self->state = AT_SIZE;
    else if (strcmp(word, SIGV4_UNSIGNED) == 0)
        return true;
    else if (strlen(word) != SIGV4_HEX_BYTES - 1 || word[strspn(word, HEX_DIGITS)])
        return refuse(refusal, S3_INVALID_ARGUMENT,
            "x-amz-content-sha256 must be a SHA-256 in hexadecimal, " SIGV4_UNSIGNED
            ", or a STREAMING- word of " SIGV4_ALGORITHM ".");
    if (self->has_signed_chunks || self->state == IN_PLAIN)
        checksum_begin(&self->sha256, checksum_sha256);
    return true;
}

static bool
is_within_limit(const struct payload *self, uint64_t size, struct refusal *refusal)
{
    return size <= self->max ||
        refuse(refusal, S3_ENTITY_TOO_LARGE,
            "The body of this request may have at most %" PRIu64 " bytes.", self->max);
}

static bool
read_length(struct payload *self, const struct head *head, enum payload_use use,
    struct refusal *refusal)
{
    const char *name = self->state == IN_PLAIN ? "content-length" : "x-amz-decoded-content-length";
    const char *length = head_header(head, name);

    if (length && !text_to_number(length, &self->expected))
        return refuse(refusal, S3_INVALID_ARGUMENT, "%s is not a number of bytes.", name);
    if (length)
        return is_within_limit(self, self->expected, refusal);
    if (self->state == IN_PLAIN && (use != FOR_OBJECT || head_header(head, "transfer-encoding")))
        return true;
    return refuse(refusal, S3_MISSING_LENGTH, "The header %s is required.", name);
}

static bool
take_sum(struct payload *self, const char *value, struct refusal *refusal)
{
    self->has_sum = true;
    return checksum_parse(self->sum.kind, view_of(value), self->given_sum) ||
        refuse(refusal, S3_BAD_DIGEST, "%s is not a %s in base64.", self->sum.kind->header,
            self->sum.kind->name);
}

static bool
read_sum(struct payload *self, const struct head *head, struct refusal *refusal)
{
    const char *trailer = head_header(head, "x-amz-trailer");
    struct parameter header = { NULL, NULL };

    if (trailer && (!checksum_find(trailer) || self->state == IN_PLAIN))
        return refuse(refusal, S3_INVALID_REQUEST,
            "x-amz-trailer must name one x-amz-checksum- header, and the body needs chunks.");
    if (trailer)
        checksum_begin(&self->sum, checksum_find(trailer));
    while (head_next(head, &header)) {
        const struct checksum_kind *kind =
            view_begins(view_of(header.name), CHECKSUM_HEADER) ? checksum_find(header.name) : NULL;

        if (!kind)
            continue;
        if (self->sum.kind)
            return refuse(refusal, S3_INVALID_REQUEST, "A request may have only one checksum.");
        checksum_begin(&self->sum, kind);
        if (!take_sum(self, header.value, refusal))
            return false;
    }
    return true;
}

bool
payload_init(struct payload *self, const struct head *head, struct signature *signature,
    enum payload_use use, struct refusal *refusal)
{
    const char *md5 = head_header(head, "content-md5");

    *self = (struct payload){ .signature = signature,
        .expected = UINT64_MAX,
        .max = use == FOR_OBJECT ? INT64_MAX : DOCUMENT_BYTES_MAX,
        .has_md5 = md5 };
    if (md5 && !checksum_parse(&checksum_md5, view_of(md5), self->given_md5))
        return refuse(refusal, S3_INVALID_DIGEST, "Content-MD5 is not an MD5 in base64.");
    if (!md5 && use == FOR_NOTHING && strcmp(signature->payload, EMPTY_HASH) == 0) {
        self->max = 0; /* the usual read: there is nothing to hash */
        return true;
    }
    if (md5 || use == FOR_OBJECT)
        checksum_begin(&self->md5, &checksum_md5);
    return read_framing(self, refusal) && read_length(self, head, use, refusal) &&
        (use == FOR_PARTS || read_sum(self, head, refusal));
}

void
payload_fini(struct payload *self)
{
    checksum_fini(&self->md5);
    checksum_fini(&self->sum);
    checksum_fini(&self->sha256);
}

/* ---- chunks -------------------------------------------------------------------------------- */

static bool
refuse_chunks(struct refusal *refusal, const char *problem)
{
    return refuse(refusal, S3_INCOMPLETE_BODY, "The chunks of the body are broken: %s.", problem);
}

/* Verify the bytes since the last signature. */
static bool
is_signed_by(struct payload *self, bool is_trailer, const char *given, struct refusal *refusal)
{
    char hash[CHECKSUM_TEXT_BYTES];

    if (!self->has_signed_chunks)
        return true;
    checksum_end(&self->sha256);
    checksum_hex(&self->sha256, hash);
    checksum_begin(&self->sha256, checksum_sha256);
    return signature_continues(self->signature, is_trailer, hash, given, refusal);
}

static bool
on_size(struct payload *self, struct refusal *refusal)
{
    const size_t digits = strspn(self->line, HEX_DIGITS);
    const struct view rest = view_of(self->line + digits);

    if (digits == 0 || digits > SIZE_DIGITS_MAX || (rest.length > 0 && rest.at[0] != ';'))
        return refuse_chunks(refusal, "a chunk does not begin with its size");
    if (self->has_signed_chunks) {
        if (!view_begins(rest, CHUNK_SIGNATURE) ||
            rest.length != strlen(CHUNK_SIGNATURE) + SIGV4_HEX_BYTES - 1)
            return refuse_chunks(refusal, "a chunk has no signature");
        strcpy(self->chunk_signature, rest.at + strlen(CHUNK_SIGNATURE));
    }
    self->left = strtoull(self->line, NULL, 16);
    if (self->left > self->expected - self->size)
        return refuse_chunks(refusal, "the content is longer than x-amz-decoded-content-length");
    self->state = self->left > 0 ? IN_CHUNK : IN_TRAILERS;
    return self->left > 0 || is_signed_by(self, false, self->chunk_signature, refusal);
}

/*
 * Handle a line after the last chunk.  Some clients put an empty line between the checksum and its
 * signature.
 */
static bool
on_trailer(struct payload *self, struct refusal *refusal)
{
    char *value = strchr(self->line, ':');

    if (++self->trailer_lines > TRAILER_LINES_MAX || (!value && *self->line))
        return refuse_chunks(refusal, "more than trailers follows the last chunk");
    if (!value)
        return true;
    *value++ = '\0';
    value += strspn(value, " ");
    if (strcasecmp(self->line, "x-amz-trailer-signature") == 0) {
        self->needs_trailer_signature = false;
        return is_signed_by(self, true, value, refusal);
    }
    if (strncasecmp(self->line, CHECKSUM_HEADER, strlen(CHECKSUM_HEADER)) == 0 &&
        !checksum_is_known(self->line, refusal))
        return false;
    if (!self->sum.kind || self->has_sum || strcasecmp(self->line, self->sum.kind->header) != 0)
        return refuse_chunks(refusal, "x-amz-trailer does not announce a trailer");
    checksum_add(&self->sha256, view_of(self->sum.kind->header));
    checksum_add(&self->sha256, view_of(":"));
    checksum_add(&self->sha256, view_of(value));
    checksum_add(&self->sha256, view_of("\n"));
    self->needs_trailer_signature = self->has_signed_chunks;
    return take_sum(self, value, refusal);
}

static bool
on_line(struct payload *self, struct refusal *refusal)
{
    if (self->state == AT_SIZE)
        return on_size(self, refusal);
    if (self->state == IN_TRAILERS)
        return on_trailer(self, refusal);
    if (*self->line)
        return refuse_chunks(refusal, "a chunk is longer than its size");
    self->state = AT_SIZE;
    return is_signed_by(self, false, self->chunk_signature, refusal);
}

static bool
take_line_byte(struct payload *self, char byte, struct refusal *refusal)
{
    size_t length = self->line_length;

    if (byte != '\n') {
        if (length == PAYLOAD_LINE_BYTES || byte == '\0')
            return refuse_chunks(refusal, "a line between the chunks is too long, or has a NUL");
        self->line[self->line_length++] = byte;
        return true;
    }
    length -= length > 0 && self->line[length - 1] == '\r';
    self->line[length] = '\0';
    self->line_length = 0;
    return on_line(self, refusal);
}

/* ---- the content --------------------------------------------------------------------------- */

static void
take_content(struct payload *self, struct view content)
{
    self->size += content.length;
    checksum_add(&self->md5, content);
    checksum_add(&self->sum, content);
    checksum_add(&self->sha256, content);
}

bool
payload_take(struct payload *self, struct bytes *buffer, struct refusal *refusal)
{
    struct view rest = bytes_view(buffer);

    if (self->state == IN_PLAIN) {
        take_content(self, rest);
        return is_within_limit(self, self->size, refusal);
    }
    for (buffer->length = 0; rest.length > 0;) {
        struct view taken = { rest.at, 1 };

        if (self->state == IN_CHUNK) {
            taken.length = rest.length < self->left ? rest.length : (size_t) self->left;
            take_content(self, taken);
            memmove(buffer->at + buffer->length, taken.at, taken.length);
            buffer->length += taken.length;
            self->left -= taken.length;
            self->state = self->left > 0 ? IN_CHUNK : AFTER_CHUNK;
        } else if (!take_line_byte(self, *taken.at, refusal)) {
            return false;
        }
        rest = view_after(rest, taken.length);
    }
    return true;
}

static bool
has_value(struct checksum *sum, bool is_given, const uint8_t *given, struct refusal *refusal)
{
    if (!sum->kind)
        return true;
    checksum_end(sum);
    return !is_given || memcmp(sum->value, given, sum->kind->bytes) == 0 ||
        refuse(refusal, S3_BAD_DIGEST, "The content does not have the %s in %s. Send it again.",
            sum->kind->name, sum->kind->header);
}

static bool
has_signed_hash(struct payload *self, struct refusal *refusal)
{
    char hash[CHECKSUM_TEXT_BYTES];

    if (!self->sha256.kind)
        return true;
    checksum_end(&self->sha256);
    checksum_hex(&self->sha256, hash);
    return strcasecmp(hash, self->signature->payload) == 0 ||
        refuse(refusal, S3_HASH_MISMATCH,
            "The body has the SHA-256 %s, not the value of x-amz-content-sha256.", hash);
}

static bool
has_all_chunks(struct payload *self, struct refusal *refusal)
{
    if (self->line_length > 0 && !take_line_byte(self, '\n', refusal))
        return false;
    if (self->state != IN_TRAILERS || self->size != self->expected)
        return refuse_chunks(refusal, "the content is shorter than x-amz-decoded-content-length");
    if ((self->sum.kind && !self->has_sum) || self->needs_trailer_signature)
        return refuse_chunks(refusal, "an announced trailer is missing");
    return true;
}

bool
payload_end(struct payload *self, struct refusal *refusal)
{
    if (self->state == IN_PLAIN ? !has_signed_hash(self, refusal) : !has_all_chunks(self, refusal))
        return false;
    return has_value(&self->md5, self->has_md5, self->given_md5, refusal) &&
        has_value(&self->sum, self->has_sum, self->given_sum, refusal);
}
