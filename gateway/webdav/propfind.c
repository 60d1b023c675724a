/*
 * propfind - PROPFIND and PROPPATCH.  The server computes all properties; clients can set only the
 * time.
 *
 * A listing is as long as the directory.  So the answer goes into a spool (struct upload), which
 * keeps only the end in memory.
 */

#include "base/names/uri.h"
#include "gateway/files/listing_spool.h"
#include "gateway/users/access.h"
#include "gateway/webdav/webdav.h"
#include "gateway/wire/text.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "gateway/http/stream.h"

#include <inttypes.h>
#include <stdio.h>

enum { MULTISTATUS = 207 };

#define XML_TYPE "application/xml; charset=utf-8"
#define XML_BEGIN                                \
    "<?xml version=\"1.0\" encoding=\"utf-8\"?>" \
    "\n<D:multistatus xmlns:D=\"DAV:\">\n"
#define XML_END "</D:multistatus>\n"

/* ---- the properties ---------------------------------------------------------------------- */

static void
add_type(struct bytes *into, const struct request *, const struct webdav_resource *resource)
{
    bytes_add_text(into, resource->entry->is_directory ? "<D:collection/>" : "");
}

static void
add_name(struct bytes *into, const struct request *, const struct webdav_resource *resource)
{
    char *name = uri_unescape(view_of(strrchr(resource->entry->uri, '/') + 1));

    xml_add_text(into, name);
    free(name);
}

static void
add_size(struct bytes *into, const struct request *, const struct webdav_resource *resource)
{
    char text[32];

    snprintf(text, sizeof text, "%" PRIu64, resource->entry->size);
    bytes_add_text(into, text);
}

static void
add_time(struct bytes *into, const struct request *, const struct webdav_resource *resource)
{
    char text[TEXT_BYTES];

    text_date(text, resource->entry->mtime_ns);
    bytes_add_text(into, text);
}

static void
add_tag(struct bytes *into, const struct request *, const struct webdav_resource *resource)
{
    xml_add_text(into, resource->tag);
}

static void
add_lock_kinds(struct bytes *into, const struct request *, const struct webdav_resource *resource)
{
    if (!resource->has_locks)
        return;
    bytes_add_text(into,
        "<D:lockentry><D:lockscope><D:exclusive/></D:lockscope>"
        "<D:locktype><D:write/></D:locktype></D:lockentry>"
        "<D:lockentry><D:lockscope><D:shared/></D:lockscope>"
        "<D:locktype><D:write/></D:locktype></D:lockentry>");
}

static void
add_locks(struct bytes *into, const struct request *request, const struct webdav_resource *resource)
{
    if (resource->has_locks)
        webdav_add_locks(into, request, resource->entry->uri);
}

static const struct property {
    const char *name, *element;
    void (*add)(struct bytes *, const struct request *, const struct webdav_resource *);
    bool is_of_files;
} properties[] = {
    { "DAV:\nresourcetype", "D:resourcetype", add_type, false },
    { "DAV:\ndisplayname", "D:displayname", add_name, false },
    { "DAV:\ngetcontentlength", "D:getcontentlength", add_size, true },
    { "DAV:\ngetlastmodified", "D:getlastmodified", add_time, false },
    { "DAV:\ngetetag", "D:getetag", add_tag, true },
    { "DAV:\nsupportedlock", "D:supportedlock", add_lock_kinds, false },
    { "DAV:\nlockdiscovery", "D:lockdiscovery", add_locks, false },
};

enum { PROPERTIES = sizeof properties / sizeof *properties };

static bool
has(const struct webdav_resource *resource, const struct property *property)
{
    return !property->is_of_files || !resource->entry->is_directory;
}

static const struct property *
find(const char *name)
{
    for (size_t i = 0; i < PROPERTIES; i++)
        if (strcmp(properties[i].name, name) == 0)
            return &properties[i];
    return NULL;
}

/* ---- one <response> ---------------------------------------------------------------------- */

static void
add_property(struct bytes *into, const struct request *request, const struct property *property,
    const struct webdav_resource *resource, bool wants_names)
{
    bytes_add_text(into, "<");
    bytes_add_text(into, property->element);
    bytes_add_text(into, ">");
    if (!wants_names)
        property->add(into, request, resource);
    bytes_add_text(into, "</");
    bytes_add_text(into, property->element);
    bytes_add_text(into, ">");
}

static void
add_wanted(struct bytes *into, const struct request *request, const struct webdav_body *body,
    const struct webdav_resource *resource)
{
    for (size_t i = 0; i < body->count; i++) {
        const struct property *property = find(body->names[i]);

        if (property && has(resource, property))
            add_property(into, request, property, resource, false);
    }
    for (size_t i = 0; i < PROPERTIES && body->count == 0; i++)
        if (has(resource, &properties[i]))
            add_property(into, request, &properties[i], resource, body->wants_names);
}

/* Add the requested properties that do not exist. */
static void
add_missing(struct bytes *into, const struct webdav_body *body,
    const struct webdav_resource *resource)
{
    size_t count = 0;

    for (size_t i = 0; i < body->count; i++) {
        const struct property *property = find(body->names[i]);

        if (property && has(resource, property))
            continue;
        if (count++ == 0)
            bytes_add_text(into, "<D:propstat><D:prop>");
        xml_add_element(into, body->names[i]);
    }
    if (count > 0)
        bytes_add_text(into, "</D:prop><D:status>HTTP/1.1 404 Not Found</D:status></D:propstat>");
}

static void
add_response(struct bytes *into, const struct request *request, const struct webdav_body *body,
    const struct webdav_resource *resource)
{
    bytes_add_text(into, "<D:response><D:href>");
    webdav_add_href(into, request, resource->root, resource->entry->uri,
        resource->entry->is_directory);
    bytes_add_text(into, "</D:href><D:propstat><D:prop>");
    add_wanted(into, request, body, resource);
    bytes_add_text(into, "</D:prop><D:status>HTTP/1.1 200 OK</D:status></D:propstat>");
    add_missing(into, body, resource);
    bytes_add_text(into, "</D:response>\n");
}

/* ---- the listing ------------------------------------------------------------------------- */

struct webdav_listing {
    struct request *request;
    struct webdav_body body;
    struct upload *spool;
    bool is_directory;
    bool has_failed; /* the error is answered */
};

bool
webdav_listing_add(struct webdav_listing *self, const struct webdav_resource *resource)
{
    struct bytes *buffer = &self->spool->buffer;
    const size_t before = buffer->length;

    add_response(buffer, self->request, &self->body, resource);
    return listing_spool_store(self->request, self->spool, buffer->length - before);
}

static bool
add_entry(void *context, const struct knarr_entry *entry)
{
    struct webdav_listing *self = context;
    char tag[TEXT_BYTES];

    text_tag(tag, entry->mtime_ns, entry->size);
    self->is_directory = entry->is_directory;
    self->has_failed |= !webdav_listing_add(self,
        &(struct webdav_resource){ entry, WEBDAV_ROOT, tag, .has_locks = true });
    return !self->has_failed;
}

static ssize_t
more(struct request *request, void *spool, char *into, size_t capacity)
{
    (void) request;
    return upload_more(spool, into, capacity);
}

static void
free_spool(void *spool)
{
    upload_fini(spool);
    free(spool);
}

static void
answer_listing(struct request *request, struct upload *take_spool)
{
    if (take_spool->stored > 0) {
        const struct stream stream = { more, free_spool, take_spool, upload_size(take_spool),
            .is_urgent = false };

        answer_stream(request, MULTISTATUS, XML_TYPE, &stream);
        return;
    }
    answer_bytes(request, MULTISTATUS, XML_TYPE, &take_spool->buffer);
    free_spool(take_spool);
}

/* List every scope, even before the first write to the scope. */
static enum knarr_outcome
list_root(struct webdav_listing *self, struct knarr_result *result)
{
    static const char *const scopes[] = { "viking://resources", "viking://user", "viking://agent" };
    enum knarr_outcome outcome = KNARR_DONE;

    for (size_t i = 0; i < sizeof scopes / sizeof *scopes && outcome == KNARR_DONE; i++) {
        if (i > 0)
            knarr_result_clear(result);
        outcome = knarr_stat(self->request->knarr, scopes[i], add_entry, self, result);
    }
    return outcome;
}

/* Add the entry itself and, at depth 1, its members. */
static bool
fill_present(struct webdav_listing *self, struct request *request, bool with_members)
{
    AUTO_FREE char *uri = request_webdav_uri(request, request->path);
    struct knarr *knarr = request->knarr;
    struct knarr_result result;
    enum knarr_outcome outcome = knarr_stat(knarr, uri, add_entry, self, &result);

    if (outcome == KNARR_DONE && self->is_directory && with_members && !self->has_failed) {
        knarr_result_clear(&result);
        outcome = strcmp(uri, "viking://") == 0
            ? list_root(self, &result)
            : access_list(self->request, knarr, uri, 1, true, add_entry, self, &result);
    }
    if (self->has_failed) {
        knarr_result_clear(&result);
        return false;
    }
    if (outcome != KNARR_DONE)
        answer_failure(self->request, &result, uri);
    else
        knarr_result_clear(&result);
    return outcome == KNARR_DONE;
}

/*
 * Answer with the properties.  Depth `infinity`, the default, counts as 1, because a tree may be
 * very large.
 */
void
webdav_answer_listing(struct request *request,
    bool (*fill)(struct webdav_listing *, struct request *, bool with_members))
{
    const char *depth = request_header(request, "Depth");
    struct webdav_listing listing = { .request = request };

    if (!webdav_body_read(request, &listing.body))
        return;
    listing.spool = memory_new(sizeof *listing.spool);
    upload_init(listing.spool);
    bytes_add_text(&listing.spool->buffer, XML_BEGIN);
    if (fill(&listing, request, !depth || strcmp(depth, "0") != 0)) {
        bytes_add_text(&listing.spool->buffer, XML_END);
        answer_listing(request, listing.spool);
    } else {
        free_spool(listing.spool);
    }
    webdav_body_fini(&listing.body);
}

void
webdav_propfind(struct request *request)
{
    webdav_answer_listing(request, fill_present);
}

/* ---- PROPPATCH --------------------------------------------------------------------------- */

struct described_file {
    struct knarr_entry entry; /* only the numbers */
    char attributes[KNARR_ATTRIBUTES_BYTES + 1];
};

static bool
on_entry(void *context, const struct knarr_entry *entry)
{
    struct described_file *self = context;

    self->entry = *entry;
    snprintf(self->attributes, sizeof self->attributes, "%s", entry->attributes);
    return true;
}

/*
 * Set the time of a file or a directory.  An impossible date changes nothing, as in a PUT.  False:
 * the error is answered.
 */
static bool
set_time(struct request *request, const char *uri, const char *date,
    struct knarr_write_options *options)
{
    struct knarr_result result;
    struct tm parts = { 0 };
    struct described_file old;

    if (strptime(date, " %a, %d %b %Y %H:%M:%S GMT", &parts))
        options->mtime_ns = webdav_time(timegm(&parts));
    if (knarr_describe(request->knarr, uri, on_entry, &old, &result) == KNARR_DONE &&
        options->mtime_ns &&
        mtime_seconds(options->mtime_ns) != mtime_seconds(old.entry.mtime_ns)) {
        options->version = options->version ? options->version : old.entry.version;
        if (old.entry.is_directory)
            knarr_chmod(request->knarr, uri, old.entry.mode, options, &result);
        else
            knarr_set_attributes(request->knarr, uri, old.attributes, options, &result);
    }
    return webdav_succeeded(request, result.outcome, &result, uri);
}

static void
answer_patch(struct request *request, const char *uri, const struct webdav_body *body, bool is_done)
{
    struct bytes text = { NULL, 0, 0 };

    bytes_add_text(&text, XML_BEGIN "<D:response><D:href>");
    webdav_add_href(&text, request, WEBDAV_ROOT, uri, text_ends_with_slash(request->path));
    bytes_add_text(&text, "</D:href><D:propstat><D:prop>");
    for (size_t i = 0; i < body->count; i++)
        xml_add_element(&text, body->names[i]);
    bytes_add_text(&text, "</D:prop><D:status>HTTP/1.1 ");
    bytes_add_text(&text, is_done ? "200 OK" : "403 Forbidden");
    bytes_add_text(&text, "</D:status></D:propstat></D:response>\n" XML_END);
    answer_bytes(request, MULTISTATUS, XML_TYPE, &text);
}

/*
 * Set the time, and refuse other properties.  A patch is all or nothing.  Windows sends more
 * properties with the time, so these pass, too.
 */
void
webdav_proppatch(struct request *request)
{
    char *uri = request_webdav_uri(request, request->path);
    const enum presence presence = webdav_lookup(request, uri);
    struct knarr_write_options options = { 0 };
    struct webdav_body body;

    if (presence != IS_UNKNOWN && webdav_permits(request, uri, presence, &options) &&
        webdav_begin_change(request, uri, ALTERS_SELF) && webdav_body_read(request, &body)) {
        bool is_allowed = body.count > 0;

        for (size_t i = 0; i < body.count; i++)
            is_allowed = is_allowed && view_begins(view_of(body.names[i]), WINDOWS_PROPERTY);
        if (!is_allowed || set_time(request, uri, bytes_text(&body.time), &options))
            answer_patch(request, uri, &body, is_allowed);
        webdav_body_fini(&body);
    }
    free(uri);
}
