#include "gateway/users/access.h"

#include "base/names/object.h"
#include "base/names/uri.h"
#include "client/confine.h"
#include "gateway/request/exchange.h"
#include "gateway/wire/text.h"

#include <stdlib.h>
#include <string.h>

#define USERS "viking://user/"

static const char *const uri_parameters[] = { "uri", "from_uri", "to_uri", "root_uri", "parent" };

bool
access_is_limited(const struct request *request)
{
    return request->identity.role != ROLE_ROOT && request->exchange->route->min_role < ROLE_ADMIN;
}

bool
access_shows(const struct request *request, const char *canonical)
{
    const char *owner;

    if (access_is_limited(request) && view_begins(view_of(canonical), URI_S3 UPLOADS_BUCKET))
        return false; /* an upload may go to the directory of a user */
    if (!access_is_limited(request) || strncmp(canonical, USERS, strlen(USERS)) != 0)
        return true;
    owner = canonical + strlen(USERS);
    return view_is((struct view){ owner, strcspn(owner, "/") }, request->identity.user);
}

/* Check the canonical form.  An invalid URI passes, and the server reports the reason. */
bool
access_allows(struct request *request, const char *uri)
{
    const struct identity *who = &request->identity;
    char path[PATH_BYTES_MAX + 1], canonical[URI_BYTES_MAX + 1];
    struct report report;

    if (!access_is_limited(request) ||
        uri_to_path(view_of(uri), view_of(who->account), view_of(who->user), path, &report) !=
            DONE ||
        !path_to_uri(view_of(path), canonical) || access_shows(request, canonical))
        return true;
    answer_error(request, CAUSE_PERMISSION_DENIED, json_pack("{s:o}", "resource", text_json(uri)),
        "Access denied for %.400s (%s)", uri,
        path_is_in_buckets(view_of(path)) ? "unfinished uploads" : "the directory of another user");
    return false;
}

static bool
admits_path(struct request *request)
{
    char *uri = request_webdav_uri(request, request->path);
    const bool is_allowed = access_allows(request, uri);

    free(uri);
    return is_allowed;
}

bool
access_admits(struct request *request)
{
    if (!access_is_limited(request))
        return true;
    if (strncmp(request->path, WEBDAV_ROOT, strlen(WEBDAV_ROOT)) == 0)
        return admits_path(request);
    for (size_t i = 0; i < sizeof uri_parameters / sizeof *uri_parameters; i++) {
        const char *uri = NULL;

        if (!request_option(request, uri_parameters[i], &uri) ||
            (uri && !access_allows(request, uri)))
            return false;
    }
    return true;
}

enum knarr_outcome
access_list(const struct request *request, struct knarr *knarr, const char *uri, uint64_t depth,
    bool with_hidden, knarr_found *found, void *context, struct knarr_result *result)
{
    access_confine(request, knarr);
    return knarr_list(knarr, uri, depth, with_hidden, found, context, result);
}

void
access_confine(const struct request *request, struct knarr *knarr)
{
    session_confine(knarr, access_is_limited(request));
}
