#include "gateway/routes/routes.h"

#include "base/memory.h"
#include "gateway/api/api.h"
#include "gateway/metrics/metrics.h"
#include "gateway/observer/observer.h"
#include "gateway/ovpack/ovpack.h"
#include "gateway/page/page.h"
#include "gateway/past/past.h"
#include "gateway/users/link.h"
#include "gateway/webdav/webdav.h"

#include <stdio.h>
#include <string.h>

const struct route routes[] = {
#define ROUTE(method, pattern, handler, min_role, flags, text) \
    { method, pattern, handler, min_role, flags, text },
#include "gateway/routes/routes.def"
};
const size_t route_count = sizeof routes / sizeof *routes;

/*
 * Return true if the path matches.  A pattern has at most one star, so there is only one way to
 * match.
 */
static bool
matches(const char *pattern, const char *path, struct view *rest)
{
    size_t length, after;

    for (; *pattern != '*'; pattern++, path++)
        if (*pattern != *path || !*pattern)
            return *pattern == *path;
    length = strlen(path);
    after = strlen(pattern + 1);
    if (length < after || strcmp(path + length - after, pattern + 1) != 0)
        return false;
    *rest = (struct view){ path, length - after };
    return true;
}

/* Return true if the route takes the method.  "*" stands for every method. */
static bool
has_method(const struct route *route, const char *method)
{
    return strcmp(route->method, method) == 0 || strcmp(route->method, "*") == 0;
}

static void
add_method(char methods[128], const char *method)
{
    const size_t length = strlen(methods);

    if (!strstr(methods, method))
        snprintf(methods + length, 128 - length, "%s%s", length ? ", " : "", method);
}

const struct route *
route_find(const char *method, const char *path, char **rest, char methods[128])
{
    const struct route *for_head = NULL;
    struct view part = { "", 0 }, head_part = part;

    *methods = '\0';
    *rest = NULL;
    for (size_t i = 0; i < route_count; i++) {
        if (!matches(routes[i].pattern, path, &part))
            continue;
        if (has_method(&routes[i], method)) {
            *rest = view_dup(part);
            return &routes[i];
        }
        if (!for_head && strcmp(method, "HEAD") == 0 && has_method(&routes[i], "GET")) {
            for_head = &routes[i];
            head_part = part;
        }
        add_method(methods, routes[i].method);
    }
    if (for_head)
        *rest = view_dup(head_part);
    return for_head;
}
