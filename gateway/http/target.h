#ifndef GATEWAY_HTTP_TARGET_H
#define GATEWAY_HTTP_TARGET_H

/*
 * target - the target of a request, split into path and parameters.
 *
 *     /webdav/a%20b?uri=viking%3A%2F%2Fresources&limit=5&tag=x+y
 *      path: "/webdav/a b"     parameters: uri, limit, tag ("x y")
 *
 * In a query, `+` is a space; in a path, `+` is a plus.  Slashes are never merged, because a path
 * may contain a whole URI.  A path with a part `.` or `..`, with a control character, or with a NUL
 * is refused.
 */

#include <stddef.h>

enum { PARAMETERS_MAX = 64 };

struct parameter {
    const char *name, *value;
};

struct target {
    char *text; /* memory of the path and the parameters */
    const char *path;
    struct parameter parameters[PARAMETERS_MAX];
    size_t count;
};

/* The problem with the target, or NULL.  Call target_fini() in either case. */
const char *target_parse(struct target *, const char *raw);
void target_fini(struct target *);

#endif
