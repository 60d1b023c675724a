#ifndef GATEWAY_WIRE_MULTIPART_H
#define GATEWAY_WIRE_MULTIPART_H

/*
 * multipart - finds a part of a form in an upload (multipart/form-data, RFC 7578).
 *
 * The bytes stay in place, so a file of any size costs no memory and no second copy.
 */

#include "gateway/core/upload.h"

enum { BOUNDARY_MAX = 70, DELIMITER_BYTES = BOUNDARY_MAX + 5 };

/* Make "\r\n--" and the boundary.  False: the type is NULL, or has no boundary. */
bool form_delimiter(const char *type, char delimiter[DELIMITER_BYTES]);
/*
 * Return the value after "name=" or "filename=" in the headers of a part, or an empty view into
 * them.
 */
struct view form_parameter(const char *headers, const char *name);

/*
 * Find the bytes of the part `name`.  `type`: the header Content-Type, or NULL.  REFUSED: the part
 * is missing.
 */
enum outcome form_find_part(const struct upload *, const char *type, const char *name,
    uint64_t *offset, uint64_t *length, struct report *);

#endif
