#ifndef BASE_ATTRIBUTES_H
#define BASE_ATTRIBUTES_H

/*
 * attributes - the metadata that a client stores with a file, such as its ETag and MIME type. They
 * are a text with one line for each:
 *
 *     content-type: text/plain\n
 *     etag: 5d41402abc4b2a76b9719d911017c592\n
 *
 * A name is an HTTP token in lower case. A value may be empty, and has any bytes except NUL, CR and
 * LF. Only the S3 backend interprets names. In an encrypted place, the whole text is encrypted
 * (backends/encrypted/encrypted.h).
 *
 * The *metadata lines*, whose names begin with "knarr.", tell the owner, the ACL and so on of a file
 * or directory in a watched folder. Only a watcher sets them, and only clients interpret them. They
 * belong to the row: a stored file gets only the *ordinary* lines, which are all the others.
 *
 * A new name needs no new format, but another syntax must raise those of the catalog and the
 * marker.
 */

#include "base/outcome.h"
#include "base/view.h"

#define ATTRIBUTES_XATTR "user.knarr"
#define METADATA_PREFIX "knarr."
#define METADATA_UNKNOWN METADATA_PREFIX "owner: unknown\n" /* instead of lines that we lack */

enum {
    ATTRIBUTES_BYTES = 3072,
    ATTRIBUTES_STORED_BYTES = ATTRIBUTES_BYTES + 100, /* with encryption */
};

/* A buffer for the attributes that a backend finds. Start with length 0 and the flag false. */
struct attributes {
    size_t length;
    bool are_unsupported; /* the place cannot store attributes */
    char bytes[ATTRIBUTES_STORED_BYTES];
};

static inline struct view
attributes_view(const struct attributes *attributes)
{
    return (struct view){ attributes->bytes, attributes->length };
}

/* Copy the text, unless `into` is NULL. A text that is too long counts as empty. */
void attributes_fill(struct attributes *into, struct view text);

/* REFUSED if the text has another form or is too long. */
enum outcome attributes_validate(struct view text, struct report *);

/* The attributes for a client; empty if the stored text is not valid. */
struct view attributes_if_valid(const struct attributes *);

/* Read the line at *at, and advance *at. False at the end, for NULL, and for an invalid line. */
bool attributes_next(const char **at, struct view *name, struct view *value);

/* Return the first value with this name, or a view whose `at` is NULL. `attributes` may be NULL. */
struct view attributes_get(const char *attributes, const char *name);

/* Return true if the plain text has a metadata line. */
bool attributes_have_metadata(struct view text);

/* Return the text without the metadata lines, which a row has last. An encrypted text stays whole. */
struct view attributes_ordinary(struct view text);

/*
 * Copy the ordinary lines of one plain text, and then the metadata lines of another. If these do not
 * fit, METADATA_UNKNOWN takes their place. `into` may hold either text.
 */
void attributes_combine(struct attributes *into, struct view ordinary, struct view metadata);

#endif
