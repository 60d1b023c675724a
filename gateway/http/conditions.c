#include "gateway/http/conditions.h"

#include <string.h>
#include <strings.h>
#include <time.h>

static bool
is_listed(const char *tag, const char *tags)
{
    return tag && (strcmp(tags, "*") == 0 || strstr(tags, tag));
}

/* An invalid date is no condition. */
static bool
is_newer(uint64_t mtime_ns, const char *date)
{
    struct tm parts = { 0 };

    return strptime(date, "%a, %d %b %Y %H:%M:%S GMT", &parts) &&
        (time_t) (mtime_ns / 1000000000) > timegm(&parts);
}

/* Every lock token is valid, so only a header with ETags is a condition. */
static const char *
lists_of(const struct request *request)
{
    const char *lists = request_header(request, "If");

    return lists && strstr(lists, "\"]") ? lists : NULL;
}

/* `term` is "<token" or "[etag". */
static bool
term_holds(struct view term, const char *tag)
{
    if (*term.at == '<')
        return !view_is(term, "<DAV:no-lock");
    return tag && memmem(term.at, term.length, tag, strlen(tag));
}

/* (<token> ["etag"]) (Not ["etag"]): all terms of one list must hold. */
static bool
any_list_holds(const char *at, const char *tag)
{
    bool holds = false, is_negated = false;

    while (*at) {
        size_t length = 1;

        if (*at == '<' || *at == '[') {
            length = strcspn(at, *at == '<' ? ">" : "]");
            holds = holds && term_holds((struct view){ at, length }, tag) != is_negated;
            is_negated = false;
        } else if (*at == ')' && holds) {
            return true;
        } else if (*at == '(' || *at == ')') {
            holds = *at == '(';
        } else if (strncasecmp(at, "Not", 3) == 0) {
            is_negated = true;
        }
        at += length;
    }
    return false;
}

bool
conditions_are_given(const struct request *request)
{
    return request_header(request, "If-Match") || request_header(request, "If-None-Match") ||
        request_header(request, "If-Unmodified-Since") || lists_of(request);
}

bool
conditions_hold(const struct request *request, const char *tag, uint64_t mtime_ns)
{
    const char *match = request_header(request, "If-Match"), *lists = lists_of(request);
    const char *since = request_header(request, "If-Unmodified-Since");

    if (lists && !any_list_holds(lists, tag))
        return false;
    return match ? is_listed(tag, match) : !since || !tag || !is_newer(mtime_ns, since);
}

bool
conditions_exclude(const struct request *request, const char *tag)
{
    const char *none = request_header(request, "If-None-Match");

    return none && is_listed(tag, none);
}
