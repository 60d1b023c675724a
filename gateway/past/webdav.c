/* webdav - OPTIONS, PROPFIND and GET below /past/. */

#include "gateway/webdav/webdav.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "gateway/files/version.h"
#include "gateway/past/archive.h"
#include "gateway/past/past.h"
#include "gateway/past/times.h"

#define PAST_ROOT "/past"

/* A path below /past/WHEN. */
struct address {
    struct past_time time;
    char *root; /* "/past/WHEN" */
    char *uri;
};

static void
address_fini(struct address *self)
{
    free(self->root);
    free(self->uri);
}

/* False: the error is answered. A file manager that looks for /past/desktop.ini expects 404. */
static bool
address_parse(struct address *self, struct request *request)
{
    const char *below = strchrnul(request->rest, '/');
    AUTO_FREE char *when =
        view_dup((struct view){ request->rest, (size_t) (below - request->rest) });
    AUTO_FREE char *path = memory_print(WEBDAV_ROOT "%s", below);

    self->root = memory_print(PAST_ROOT "/%s", when);
    self->uri = request_webdav_uri(request, path);
    return past_time_parse(request, when, CAUSE_NOT_FOUND, &self->time);
}

void
past_options(struct request *request)
{
    answer_empty(request, 200);
    answer_header(request, "DAV", "1");
    answer_header(request, "Allow", "OPTIONS, GET, HEAD, PROPFIND");
}

void
past_get(struct request *request)
{
    [[gnu::cleanup(address_fini)]] struct address address = {};

    if (!*request->rest)
        answer_error(request, CAUSE_NOT_FOUND, nullptr,
            "name a time, as in " PAST_ROOT "/yesterday/resources; PROPFIND lists the kept ones");
    else if (address_parse(&address, request))
        past_answer_download(request, address.time, address.uri);
}

/* ---- PROPFIND ------------------------------------------------------------------------------- */

static bool
add_time(void *listing, const char *name, uint64_t at_ns)
{
    AUTO_FREE char *uri = memory_print("viking://%s", name);
    const struct knarr_entry entry = { .uri = uri, .is_directory = true, .mtime_ns = at_ns };

    return webdav_listing_add(listing, &(struct webdav_resource){ &entry, PAST_ROOT, .tag = "" });
}

static bool
fill_times(struct webdav_listing *listing, struct request *request, bool with_members)
{
    return add_time(listing, "", clock_wall_ns()) &&
        (!with_members || past_times_list(request, add_time, listing));
}

struct members {
    struct webdav_listing *listing;
    const char *root;
};

static enum past_step
add_version(void *context, const struct earlier_entry *found)
{
    const struct members *self = context;
    char tag[TEXT_BYTES];

    version_tag(found, tag);
    return webdav_listing_add(self->listing,
               &(struct webdav_resource){ &found->entry, self->root, .tag = tag })
        ? PAST_GO_ON
        : PAST_FAILED;
}

static bool
fill_versions(struct webdav_listing *listing, struct request *request, bool with_members)
{
    [[gnu::cleanup(address_fini)]] struct address address = {};
    AUTO_FREE struct earlier_entry *found =
        address_parse(&address, request) ? past_find(request, address.time, address.uri) : nullptr;
    struct members members = { listing, address.root };

    if (!found || add_version(&members, found) != PAST_GO_ON)
        return false;
    return !with_members || !found->entry.is_directory ||
        past_list(request,
            &(struct past_listing){ address.time, found, .on_entry = add_version,
                .context = &members });
}

void
past_propfind(struct request *request)
{
    webdav_answer_listing(request, *request->rest ? fill_versions : fill_times);
}
