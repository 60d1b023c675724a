/*
 * uri - converts between WebDAV's paths and URIs, and looks URIs up.
 */

#include "gateway/server/direct.h"
#include "gateway/webdav/webdav.h"
#include "gateway/wire/target.h"

#include "base/memory.h"
#include "base/names/percent.h"
#include "base/names/uri.h"
#include "base/names/url.h"
#include "gateway/core/context.h"
#include "gateway/users/origin.h"
#include "gateway/wire/text.h"

#include <stdio.h>
#include <strings.h>

#define SCHEME "viking://"

enum { PREFIX_BYTES = 256 }; /* each entry of a listing repeats the prefix */

/* Return the path of "https://host/path", or the text itself. */
static const char *
path_of(const char *address)
{
    struct url url;

    if (!url_parse(address, &url))
        return address;
    return *url.rest == '/' ? url.rest : "/";
}

/* Return true if the request has come by way of the URL, and not straight to our port. */
static bool
came_through(const struct request *request, const char *url)
{
    const char *host = request_header(request, "Host");
    const struct view name = url_authority(url);

    return origin_mark_of_proxy(request) ||
        (name.length > 0 && host && strlen(host) == name.length &&
            strncasecmp(host, name.at, name.length) == 0);
}

/*
 * Find the path that a proxy has removed: decoded, without a final slash, and usually empty.  Any
 * client can send the header, so the prefix never selects a file.  One that is not a plain path
 * counts as empty: "//host" would lead to another server.
 */
static void
find_prefix(const struct request *request, char prefix[PREFIX_BYTES])
{
    const char *url = request->gateway->conf->http.public_url;
    const char *path = request_header(request, "X-Forwarded-Prefix");
    struct target target;

    *prefix = '\0';
    if (!path && url && came_through(request, url))
        path = path_of(url);
    if (!path || strlen(path) >= PREFIX_BYTES)
        return;
    if (!target_parse(&target, path) && !strstr(target.path, "//"))
        snprintf(prefix, PREFIX_BYTES, "%.*s",
            (int) strlen(target.path) - text_ends_with_slash(target.path), target.path);
    target_fini(&target);
}

/* Skip the prefix in an encoded path, if /webdav/ follows it. */
static const char *
without_prefix(const struct request *request, const char *path)
{
    char prefix[PREFIX_BYTES], *start;
    const char *rest = path;
    bool has_prefix;

    find_prefix(request, prefix);
    for (const char *slash = strchr(prefix, '/'); slash && *rest; slash = strchr(slash + 1, '/'))
        rest += 1 + strcspn(rest + 1, "/");
    start = view_dup((struct view){ path, (size_t) (rest - path) });
    has_prefix = percent_decode(start) && strcmp(start, prefix) == 0;
    free(start);
    return has_prefix && view_begins(view_of(rest), WEBDAV_ROOT "/") ? rest : path;
}

char *
webdav_uri_at(const struct request *request, const char *address)
{
    struct target target;
    char *uri = NULL;

    if (!target_parse(&target, without_prefix(request, path_of(address))) &&
        strncmp(target.path, WEBDAV_ROOT "/", strlen(WEBDAV_ROOT "/")) == 0)
        uri = request_webdav_uri(request, target.path);
    target_fini(&target);
    return uri;
}

char *
webdav_destination(struct request *request)
{
    const char *address = request_header(request, "Destination");
    char *uri;

    if (!address) {
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "the header Destination is missing");
        return NULL;
    }
    uri = webdav_uri_at(request, address);
    if (!uri)
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL,
            "Destination is not a path below " WEBDAV_ROOT "/");
    return uri;
}

void
webdav_add_href(struct bytes *into, const struct request *request, const char *root,
    const char *uri, bool is_directory)
{
    char *path = uri_unescape(view_of(uri + strlen(SCHEME)));
    char prefix[PREFIX_BYTES];

    find_prefix(request, prefix);
    percent_encode(into, view_of(prefix), "/");
    percent_encode(into, view_of(root), "/");
    bytes_add_text(into, "/");
    percent_encode(into, view_of(path), "/");
    if (is_directory && *path)
        bytes_add_text(into, "/");
    free(path);
}

enum presence
webdav_lookup(struct request *request, const char *uri)
{
    struct knarr_result result;
    enum presence presence = direct_lookup(request, uri);

    if (presence != IS_UNKNOWN)
        return presence;
    presence = presence_of(request->knarr, uri, &result);
    if (presence == IS_UNKNOWN)
        answer_failure(request, &result, uri);
    return presence;
}

bool
webdav_has_parent(struct request *request, const char *uri)
{
    char *parent = memory_print("%.*s", (int) (strrchr(uri, '/') - uri), uri);
    enum presence presence = IS_DIRECTORY;

    if (strlen(parent) > strlen(SCHEME))
        presence = webdav_lookup(request, parent);
    if (presence == IS_ABSENT || presence == IS_FILE)
        answer_error(request, CAUSE_CONFLICT, json_pack("{s:s}", "resource", parent),
            "There is no directory %s", parent);
    free(parent);
    return presence == IS_DIRECTORY;
}
