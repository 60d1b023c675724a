#ifndef BASE_BUCKET_ESCAPING_H
#define BASE_BUCKET_ESCAPING_H

/*
 * escaping - turns a path into the key of an object and back, as OpenViking does. A character that
 * a service may reject becomes '!' and two hexadecimal digits:
 *
 *     a?b  ──▶  a!3Fb
 *
 * `escaped` has the ASCII characters that a service may reject. If it is empty, nothing is escaped.
 * Otherwise we also escape:
 *
 *     ! before two hexadecimal digits     OpenViking leaves it, and then reads "!41" as "A"
 *     control characters, invalid UTF-8   XML or S3 cannot carry them
 *     the backslash                       SeaweedFS reads it as a slash, and so merges two files
 */

#include "base/names/path.h"

char *escaping_write(const char *escaped, const char *path); /* the caller frees the result */
/* Decode one part of a key. False if the name is illegal in a path. */
bool escaping_read(const char *escaped, struct view part, char name[NAME_BYTES_MAX + 1]);
bool escaping_begins(const char *at);     /* with !HH */
bool escaping_fits_xml(const char *text); /* true if XML can carry the text as it is */

#endif
