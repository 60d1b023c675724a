#include "base/names/url.h"

#include "base/view.h"

#include <stdio.h>
#include <string.h>

/* Return true unless a colon is followed by something other than a port. */
static bool
may_be_host(const char *begin, const char *end)
{
    const char *colon = memchr(begin, ':', (size_t) (end - begin));

    return !colon || *begin == '[' ||
        (colon + 1 < end && colon + 1 + strspn(colon + 1, "0123456789") == end);
}

/* Return the login with its '@', or an empty view at the host. */
static struct view
login_of(const char *url)
{
    const char *scheme_end = strstr(url, "://"), *begin = scheme_end ? scheme_end + 3 : url;
    const char *end = strchrnul(begin, '/'), *sign = strchr(begin, '@');

    if (!sign || (sign > end && may_be_host(begin, end)))
        return (struct view){ begin, 0 };
    sign = memrchr(sign, '@', strcspn(sign, "/"));
    return (struct view){ begin, (size_t) (sign + 1 - begin) };
}

struct view
url_authority(const char *url)
{
    const char *scheme_end = url ? strstr(url, "://") : NULL;
    const char *start = scheme_end ? scheme_end + strlen("://") : "";

    return (struct view){ start, strcspn(start, "/") };
}

bool
url_has_login(const char *text)
{
    return (strncasecmp(text, "http://", 7) == 0 || strncasecmp(text, "https://", 8) == 0) &&
        login_of(text).length > 0;
}

char *
url_drop_login(char *url)
{
    const struct view login = login_of(url);
    const char *host = login.at + login.length;

    memmove(url + (login.at - url), host, strlen(host) + 1);
    return url;
}

struct public_url
url_public(const char *url)
{
    const struct view login = login_of(url);
    struct public_url shown;

    snprintf(shown.text, sizeof shown.text, "%.*s%s", (int) (login.at - url), url,
        login.at + login.length);
    return shown;
}
