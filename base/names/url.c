#include "base/names/url.h"

#include "base/view.h"

#include <stdio.h>
#include <string.h>
#include <uriparser/Uri.h>

static struct view
view_between(const char *first, const char *after_last)
{
    return (struct view){ first, (size_t) (after_last - first) };
}

/* Fill the parts from a URI with a scheme and a host. Returns false for any other. */
static bool
take_parts(const UriUriA *uri, struct url *url)
{
    const bool has_brackets = uri->hostData.ip6 || uri->hostData.ipFuture.first;
    const char *start, *end;

    if (!uri->scheme.first || uri->hostText.first == uri->hostText.afterLast)
        return false;
    start = uri->hostText.first - has_brackets;
    end = uri->portText.first != uri->portText.afterLast ? uri->portText.afterLast
                                                         : uri->hostText.afterLast + has_brackets;
    *url = (struct url){ .scheme = view_between(uri->scheme.first, uri->scheme.afterLast),
        .login = view_between(uri->scheme.afterLast + strlen("://"), start),
        .authority = view_between(start, end),
        .host = view_between(uri->hostText.first, uri->hostText.afterLast),
        .rest = end };
    return strchr("/?#", *end) != NULL; /* not a colon without a port */
}

/* People do not escape the blanks, umlauts or '%' of a path, so the parser must not see it. */
static const char *
end_of_checked(const char *text)
{
    const char *slashes = strstr(text, "//");

    return slashes ? strchrnul(slashes + strlen("//"), '/') : text;
}

bool
url_parse(const char *text, struct url *url)
{
    bool is_valid = false;
    UriUriA uri;

    if (text && uriParseSingleUriExA(&uri, text, end_of_checked(text), NULL) == URI_SUCCESS) {
        is_valid = take_parts(&uri, url);
        uriFreeUriMembersA(&uri);
    }
    if (!is_valid)
        *url = (struct url){ view_of(""), view_of(""), view_of(""), view_of(""), "" };
    return is_valid;
}

bool
url_is_http(const char *text)
{
    struct url url;

    return url_parse(text, &url) && (view_is(url.scheme, "http") || view_is(url.scheme, "https"));
}

struct view
url_authority(const char *text)
{
    struct url url;

    url_parse(text, &url);
    return url.authority;
}

/*
 * Return the login with its '@', or an empty view. A password that is not escaped makes the URL
 * invalid, or ends the host early with '?' or '#'. Then all before the '@' may be secret.
 */
static struct view
login_of(const char *text)
{
    const char *sign = strchr(text, '@'), *scheme_end = strstr(text, "://");
    struct url url;

    if (!sign)
        return (struct view){ text, 0 };
    if (url_parse(text, &url) && *url.rest == '/')
        return url.login;
    sign = memrchr(sign, '@', strcspn(sign, "/"));
    return view_between(scheme_end && scheme_end < sign ? scheme_end + strlen("://") : text,
        sign + 1);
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

unsigned
url_port(const char *text)
{
    struct url url;

    if (!url_parse(text, &url))
        return 0;
    const char *after = url.host.at + url.host.length + (*url.authority.at == '[');

    if (after + 1 < url.authority.at + url.authority.length)
        return (unsigned) strtoul(after + 1, NULL, 10);
    return url.scheme.length == strlen("https") ? 443 : 80;
}
