#include "gateway/request/conditions.h"

#include "base/mtime.h"

#include <string.h>
#include <strings.h>
#include <time.h>

static bool
is_listed(const char *tags, const char *tag)
{
    return tag && (strcmp(tags, "*") == 0 || strstr(tags, tag));
}

/* Return true if the file has changed after the date.  An invalid date is no condition. */
static bool
is_newer(uint64_t mtime_ns, const char *date)
{
    struct tm parts = { 0 };

    return strptime(date, "%a, %d %b %Y %H:%M:%S GMT", &parts) &&
        mtime_seconds(mtime_ns) > timegm(&parts);
}

const char *
conditions_lists(const struct request *request)
{
    const char *lists = request_header(request, "If");

    return lists && *lists ? lists : NULL;
}

/* Evaluate one term.  `term` is "<token" or "[etag". */
static bool
term_holds(struct view term, const char *tag, conditions_lock_test *has_lock, void *context)
{
    if (*term.at == '<')
        return has_lock(context, (struct view){ term.at + 1, term.length - 1 });
    return tag && memmem(term.at, term.length, tag, strlen(tag));
}

/* Evaluate (<token> ["etag"]) <address> (Not ["etag"]): all terms of one list must hold. */
bool
conditions_lists_hold(const struct request *request, const char *tag, conditions_finder *find,
    conditions_lock_test *has_lock, void *context)
{
    const char *at = conditions_lists(request);
    bool is_in_list = false, is_known = true, holds = false, is_negated = false;

    if (!at)
        return true;
    while (*at) {
        const struct view term = { at,
            *at == '<' || *at == '[' ? strcspn(at, *at == '<' ? ">" : "]") : 1 };

        if (*at == '<' && !is_in_list) {
            is_known = find(context, (struct view){ at + 1, term.length - 1 }, &tag);
        } else if (*at == '<' || *at == '[') {
            holds = holds && term_holds(term, tag, has_lock, context) != is_negated;
            is_negated = false;
        } else if (*at == ')' && holds) {
            return true;
        } else if (*at == '(' || *at == ')') {
            is_in_list = *at == '(';
            holds = is_in_list && is_known;
        } else if (strncasecmp(at, "Not", 3) == 0) {
            is_negated = true;
        }
        at += term.length;
    }
    return false;
}

bool
conditions_are_given(const struct request *request)
{
    return request_header(request, "If-Match") || request_header(request, "If-None-Match") ||
        request_header(request, "If-Unmodified-Since") || conditions_lists(request);
}

bool
conditions_hold(const struct request *request, const char *tag, uint64_t mtime_ns)
{
    const char *match = request_header(request, "If-Match");
    const char *since = request_header(request, "If-Unmodified-Since");

    return match ? request_any_header(request, "If-Match", is_listed, tag)
                 : !since || !tag || !is_newer(mtime_ns, since);
}

bool
conditions_exclude(const struct request *request, const char *tag)
{
    return request_any_header(request, "If-None-Match", is_listed, tag);
}
