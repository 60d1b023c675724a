#ifndef GATEWAY_WIRE_TARGET_H
#define GATEWAY_WIRE_TARGET_H

/*
 * target - splits the target in an HTTP request line into a decoded path and its parameters.
 *
 *     /webdav/a%20b?uri=viking%3A%2F%2Fresources&limit=5&tag=x+y
 *      path: "/webdav/a b"     parameters: uri, limit, tag ("x y")
 *
 * In a query, `+` is a space; in a path, `+` is a plus.  Slashes are never merged, because a path
 * may contain a whole URI.  A path with a part `.` or `..`, with a control character, or with a NUL
 * is refused.  Only the file names below /webdav/ may have control characters.
 */

#include "base/view.h"

enum { PARAMETERS_MAX = 64 };

struct parameter {
    const char *name, *value;
};

struct target {
    char *text; /* memory of the path and the parameters */
    const char *path;
    struct view sent_path; /* not decoded */
    struct parameter parameters[PARAMETERS_MAX];
    size_t count;
};

/* Parse the target, and return its problem or NULL.  Call target_fini() in either case. */
const char *target_parse(struct target *, const char *raw);
/* The same for S3: the path may have any bytes except NUL, and `+` is always a plus. */
const char *target_parse_literal(struct target *, const char *raw);
void target_fini(struct target *);

/* Return true for a decoded path in one of WebDAV's two trees, /webdav and /past. */
bool target_is_webdav(const char *path);

#endif
