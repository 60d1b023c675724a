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
 */

#include "base/outcome.h"
#include "base/view.h"

#define ATTRIBUTES_XATTR "user.knarr"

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

#endif
