/*
 * export - /api/v1/pack/export and backup: a package is created while it is sent.
 *
 *     list of files ─▶ bytes of each file ─▶ ZIP archive ─▶ client
 *                              └──hashes──▶ manifest: the archive's last member
 *
 * List and manifest are in spools, so memory does not depend on the number of files.  The list is
 * sorted by the bytes of the paths, because the manifest's checksum needs this order.  If a file is
 * removed in the meantime, the package lacks the file.  If a file is replaced, the package gets the
 * new version.
 */

#include "gateway/core/context.h"
#include "gateway/ovpack/manifest.h"
#include "gateway/ovpack/zip_writer.h"
#include "gateway/request/answer.h"
#include "gateway/server/presence.h"
#include "gateway/server/reader.h"
#include "gateway/users/access.h"
#include "gateway/wire/text.h"

#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/uri.h"
#include "gateway/http/stream.h"
#include "gateway/ovpack/ovpack.h"

#include <inttypes.h>
#include <stdio.h>

#define SCHEME "viking://"

enum { RECORD_MAX = URI_BYTES_MAX + 64, PART_BYTES = 256 << 10 };

enum {
    BUFFERS_BYTES = 1 << 20,
    RECORD_HEAD_BYTES = 26,
    SPOOLS_PER_LIST = 6, /* the manifest and the ZIP directory repeat each name, and add to it */
};

enum phase { FILES, MANIFEST_BEGIN, MANIFEST, DIRECTORY, DONE_ALL };

struct export
{
    char *base, *name; /* URI and name of the root */
    bool is_backup;
    const char *spools;
    struct report report; /* the error of a spool */
    struct upload list;   /* records of add_record() */
    uint64_t at;          /* position in the list */
    size_t held;          /* bytes of request_hold() */
    bool is_refused;      /* by request_hold(), which has answered */
    struct upload manifest;
    struct zip_writer zip;
    enum phase phase;
    EVP_MD_CTX *content, *hash; /* hash of all files; hash of the open file, or NULL */
    bool has_files;
    struct ovpack_entry entry;
    struct reader reader;
    char uri[URI_BYTES_MAX + 1], path[URI_BYTES_MAX + 1]; /* of the entry */
};

static bool
store(struct export *self, struct upload *spool)
{
    return upload_spool(spool, self->spools, &self->report) == DONE;
}

/* ---- the list of names ----------------------------------------------------------------------- */

struct child {
    char *uri; /* with a final slash for a directory, which gives the order of paths */
    uint32_t mode;
    uint64_t mtime_ns;
};

struct children {
    struct export *export;
    struct request *request;
    struct child *at;
    size_t count, capacity;
};

static int
compare(const void *a, const void *b)
{
    return strcmp(((const struct child *) a)->uri, ((const struct child *) b)->uri);
}

/*
 * Hold the bytes of a name in all spools.  A tree of any size can be exported, but readers get only
 * one huge package at a time.
 */
static bool
hold_name(struct export *self, struct request *request, const char *uri)
{
    const size_t bytes = SPOOLS_PER_LIST * (RECORD_HEAD_BYTES + strlen(uri));

    if (self->held <= READERS_BYTES / 2) {
        self->held += bytes;
        self->is_refused |= !request_hold(request, bytes);
    }
    return !self->is_refused;
}

static bool
add_child(void *context, const struct knarr_entry *entry)
{
    struct children *self = context;

    if (strcmp(strrchr(entry->uri, '/') + 1, ".relations.json") == 0) /* only for OpenViking */
        return true;
    if (!hold_name(self->export, self->request, entry->uri))
        return false;
    if (self->count == self->capacity) {
        self->capacity = self->capacity ? 2 * self->capacity : 64;
        self->at = memory_resize(self->at, self->capacity * sizeof *self->at);
    }
    self->at[self->count++] =
        (struct child){ memory_print("%s%s", entry->uri, entry->is_directory ? "/" : ""),
            entry->mode & 0777, entry->mtime_ns };
    return true;
}

/*
 * Add a record to the list, with mode, time and URI: "0644 1577934245000000000
 * viking://resources/a.md" and a NUL.
 */
static bool
add_record(struct export *self, const char *uri, uint32_t mode, uint64_t mtime_ns)
{
    char head[64];
    json_t *text = json_string(uri);

    if (!text) {
        report_set(&self->report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "the name is not UTF-8, so OVPack cannot have it: %.400s", uri);
        return false;
    }
    json_decref(text);
    snprintf(head, sizeof head, "%04" PRIo32 " %" PRIu64 " ", mode, mtime_ns);
    bytes_add(&self->list.buffer, view_of(head));
    bytes_add(&self->list.buffer, (struct view){ uri, strlen(uri) + 1 });
    return store(self, &self->list);
}

/*
 * Check that an import would accept the name.  An import refuses the whole package for one name
 * that the server cannot put back.
 */
static bool
is_importable(struct export *self, const struct request *request, const char *uri)
{
    char *names = uri_unescape(view_of(uri));
    char *imported = uri_escape(view_of(names), ESCAPE_PERCENT);
    struct report refusal;
    const enum outcome outcome = request_may_create(request, imported,
        uri[strlen(uri) - 1] == '/' ? URI_DIRECTORY : URI_PUT_BACK, &refusal);

    free(imported);
    free(names);
    if (outcome == DONE)
        return true;
    report_set(&self->report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "knarr could not import this package again. Rename or remove the file first: %.400s",
        refusal.text);
    return false;
}

static bool list_tree(struct export *, struct request *, const char *directory);

static bool
list_children(struct export *self, struct request *request, const struct children *children)
{
    for (size_t i = 0; i < children->count; i++) {
        const struct child *child = &children->at[i];

        if (!is_importable(self, request, child->uri) ||
            !add_record(self, child->uri, child->mode, child->mtime_ns) ||
            (child->uri[strlen(child->uri) - 1] == '/' && !list_tree(self, request, child->uri)))
            return false;
    }
    return true;
}

/* Add the records of a tree.  The length of a path limits the depth of the recursion. */
static bool
list_tree(struct export *self, struct request *request, const char *directory)
{
    struct children children = { .export = self, .request = request };
    struct knarr_result result;
    enum cause cause = CAUSE_IO;
    bool is_done = true;

    if (access_list(request, request->knarr, directory, 1, true, add_child, &children, &result) !=
            KNARR_DONE &&
        strcmp(result.cause, cause_name(CAUSE_NOT_FOUND)) != 0) {
        cause_find(result.cause, &cause);
        report_set(&self->report, RETRY, cause, "%s", result.reason);
        is_done = false;
    }
    knarr_result_clear(&result);
    if (children.count > 0)
        qsort(children.at, children.count, sizeof *children.at, compare);
    is_done = is_done && !self->is_refused && list_children(self, request, &children);
    for (size_t i = 0; i < children.count; i++)
        free(children.at[i].uri);
    free(children.at);
    return is_done;
}

/* ---- entries of the manifest ------------------------------------------------------------- */

static bool
add_entry(struct export *self, const struct ovpack_entry *entry)
{
    struct bytes *into = &self->manifest.buffer;
    const uint32_t usual = entry->is_directory ? OVPACK_DIRECTORY_MODE : OVPACK_FILE_MODE;
    char text[160];

    bytes_add(into, view_of(*entry->path ? ",\n{\"path\":" : "\n{\"path\":"));
    ovpack_add_text(into, entry->path);
    if (entry->is_directory)
        snprintf(text, sizeof text, ",\"kind\":\"directory\",\"size\":0");
    else
        snprintf(text, sizeof text,
            ",\"kind\":\"file\",\"size\":%" PRIu64 ",\"sha256\":\"%s\",\"mtime_ns\":%" PRId64,
            entry->size, entry->sha256,
            mtime_is_before(entry->mtime_ns, INT64_MAX) ? (int64_t) entry->mtime_ns : INT64_MAX);
    bytes_add(into, view_of(text));
    snprintf(text, sizeof text, ",\"mode\":%" PRIu32, entry->mode);
    bytes_add(into, view_of(entry->mode != usual ? text : ""));
    bytes_add(into, view_of("}"));
    return store(self, &self->manifest);
}

/* ---- one file ---------------------------------------------------------------------------- */

static char *
member_name(const struct export *self, const char *path)
{
    return memory_print("%s/files/%s", self->name, path);
}

static void
end_file(struct export *self)
{
    zip_end_file(&self->zip);
    sha256_finish(self->hash, self->entry.sha256);
    self->hash = NULL;
    self->entry.size = self->zip.size;
    ovpack_content_add(self->content, &self->entry, !self->has_files);
    self->has_files = true;
}

/* Read the next piece of a file.  With the first piece, the file's member begins. */
static bool
read_file(struct export *self, struct request *request)
{
    char *part = memory_new(PART_BYTES);
    ssize_t got;

    self->reader.knarr = request->knarr;
    got = reader_more(&self->reader, part, PART_BYTES);
    if (got < 0 && !self->hash && strcmp(self->reader.result.cause, "not_found") == 0) {
        knarr_result_clear(&self->reader.result);
        self->entry.path = NULL; /* removed in the meantime */
        free(part);
        return true;
    }
    if (got >= 0 && !self->hash) {
        char *name = member_name(self, self->entry.path);

        zip_begin_file(&self->zip, name, self->entry.mode, self->reader.length + (uint64_t) got);
        self->hash = sha256_new();
        free(name);
    }
    if (got > 0) {
        zip_add_bytes(&self->zip, part, (size_t) got);
        EVP_DigestUpdate(self->hash, part, (size_t) got);
    }
    free(part);
    if (got < 0)
        answer_failure(request, &self->reader.result, self->uri);
    if (got != 0)
        return got > 0;
    end_file(self);
    got = add_entry(self, &self->entry);
    self->entry.path = NULL;
    return got;
}

/* Begin the next entry of the list, or the next phase.  False: the spool has failed. */
static bool
next_record(struct export *self)
{
    char record[RECORD_MAX], *rest;
    const ssize_t got = upload_read(&self->list, self->at, record, sizeof record - 1);
    size_t length;
    char *name;

    if (got <= 0) {
        self->phase = MANIFEST_BEGIN;
        return got == 0;
    }
    record[got] = '\0';
    self->at += strlen(record) + 1;
    self->entry = (struct ovpack_entry){ .mode = (uint32_t) strtoul(record, &rest, 8) };
    self->entry.mtime_ns = strtoull(rest, &rest, 10);
    snprintf(self->uri, sizeof self->uri, "%s", rest + 1);
    name = uri_unescape(view_of(self->uri + strlen(self->base)));
    length = (size_t) snprintf(self->path, sizeof self->path, "%s", name);
    free(name);
    self->entry.path = self->path;
    self->reader = (struct reader){ .uri = self->uri, .length = UINT64_MAX };
    if (self->path[length - 1] != '/')
        return true;
    name = member_name(self, self->entry.path);
    zip_add_directory(&self->zip, name, self->entry.mode);
    free(name);
    self->path[length - 1] = '\0';
    self->entry.is_directory = true;
    name = self->entry.path;
    self->entry.path = NULL;
    return add_entry(self,
        &(struct ovpack_entry){ .path = name, .is_directory = true, .mode = self->entry.mode });
}

/* ---- the last members -------------------------------------------------------------------- */

static void
add_text(struct export *self, const char *text)
{
    zip_add_bytes(&self->zip, text, strlen(text));
}

static void
begin_member(struct export *self, const char *path)
{
    char *name = memory_print("%s/%s", self->name, path);

    zip_begin_file(&self->zip, name, OVPACK_FILE_MODE, 0);
    free(name);
}

static void
begin_manifest(struct export *self)
{
    struct bytes text = { NULL, 0, 0 };
    const char *scope = self->base + strlen(SCHEME);

    begin_member(self, OVPACK_RECORDS);
    zip_end_file(&self->zip);
    begin_member(self, OVPACK_MANIFEST);
    bytes_add(&text, view_of("{\"kind\":\"openviking.ovpack\",\"format_version\":3,\n\"root\":"));
    if (self->is_backup) {
        bytes_add(&text,
            view_of("{\"name\":\"" OVPACK_ROOT_OF_BACKUP "\",\"uri\":\"" SCHEME
                    "\",\"scope\":\"root\",\"package_type\":\"backup\"},\n"
                    "\"scopes\":[\"resources\",\"user\"],\n"));
    } else {
        char *uri = memory_copy(self->base, strlen(self->base) - 1);

        bytes_add(&text, view_of("{\"name\":"));
        ovpack_add_text(&text, self->name);
        bytes_add(&text, view_of(",\"uri\":"));
        ovpack_add_text(&text, uri);
        bytes_add(&text,
            view_of(*scope == 'u' ? ",\"scope\":\"user\"},\n" : ",\"scope\":\"resources\"},\n"));
        free(uri);
    }
    bytes_add(&text, view_of("\"entries\":["));
    zip_add_bytes(&self->zip, text.at, text.length);
    bytes_free(&text);
}

/* Add the next piece of the manifest, or begin the next phase.  False: the spool has failed. */
static bool
add_manifest(struct export *self)
{
    char *part = memory_new(PART_BYTES), sha256[SHA256_TEXT];
    const ssize_t got = upload_more(&self->manifest, part, PART_BYTES);

    if (got > 0)
        zip_add_bytes(&self->zip, part, (size_t) got);
    free(part);
    if (got != 0)
        return got > 0;
    ovpack_content_finish(self->content, !self->has_files, sha256);
    self->content = NULL;
    add_text(self, "],\n\"content_sha256\":\"");
    add_text(self, sha256);
    sha256_finish(sha256_new(), sha256);
    add_text(self,
        "\",\n\"index\":{\"records\":{\"path\":\"" OVPACK_RECORDS "\",\"count\":0,\"sha256\":\"");
    add_text(self, sha256);
    add_text(self, "\"}}}\n");
    zip_end_file(&self->zip);
    self->phase = DIRECTORY;
    return true;
}

/* ---- the stream -------------------------------------------------------------------------- */

static bool
step(struct export *self, struct request *request)
{
    switch (self->phase) {
    case FILES: return self->entry.path ? read_file(self, request) : next_record(self);
    case MANIFEST_BEGIN:
        begin_manifest(self);
        self->phase = MANIFEST;
        return true;
    case MANIFEST: return add_manifest(self);
    case DIRECTORY: self->phase = zip_finish(&self->zip) ? DIRECTORY : DONE_ALL; return true;
    default: return true;
    }
}

static ssize_t
more(struct request *request, void *context, char *into, size_t capacity)
{
    struct export *self = context;

    while (self->zip.out.length == 0 && self->phase != DONE_ALL)
        if (!step(self, request) || self->zip.has_failed)
            return -1;
    return (ssize_t) zip_take(&self->zip, into, capacity);
}

static void
export_free(void *context)
{
    struct export *self = context;

    upload_fini(&self->list);
    upload_fini(&self->manifest);
    zip_writer_fini(&self->zip);
    EVP_MD_CTX_free(self->content);
    EVP_MD_CTX_free(self->hash);
    free(self->base);
    free(self->name);
    free(self);
}

/* Begin a package with its root.  `base` ends with a slash. */
static struct export *
export_new(const struct request *request, char *take_base, char *take_name)
{
    struct export *self = memory_new(sizeof *self);
    char *top = memory_print("%s/files/", take_name);

    self->base = take_base;
    self->name = take_name;
    self->spools = request->gateway->uploads;
    upload_init(&self->list);
    upload_init(&self->manifest);
    zip_writer_init(&self->zip, self->spools);
    self->content = sha256_new();
    zip_add_directory(&self->zip, top, OVPACK_DIRECTORY_MODE);
    add_entry(self,
        &(struct ovpack_entry){ .path = "", .is_directory = true, .mode = OVPACK_DIRECTORY_MODE });
    free(top);
    return self;
}

static void
answer_export(struct request *request, struct export *take_export, bool is_listed)
{
    const struct stream stream = { more, export_free, take_export, .size = KNARR_SIZE_UNKNOWN };
    char *name;

    if (is_listed && request_hold(request, BUFFERS_BYTES)) {
        answer_stream(request, 200, "application/zip", &stream);
        name = memory_print("%s.ovpack", take_export->name);
        answer_attachment(request, name);
        free(name);
        return;
    }
    if (!is_listed && !take_export->is_refused)
        answer_error(request, take_export->report.cause, NULL, "%s", take_export->report.text);
    export_free(take_export);
}

/* ---- the two routes ---------------------------------------------------------------------- */

/* Refuse `include_vectors`.  False: the error is answered. */
static bool
wants_no_vectors(struct request *request)
{
    bool vectors = false;

    if (!request_flag(request, "include_vectors", &vectors))
        return false;
    if (vectors)
        answer_error(request, CAUSE_UNSUPPORTED, NULL,
            "vectors are in OpenViking's index; this server stores files");
    return !vectors;
}

static bool
is_exportable(const char *uri)
{
    return strncmp(uri, SCHEME "resources", strlen(SCHEME "resources")) == 0 ||
        strncmp(uri, SCHEME "user", strlen(SCHEME "user")) == 0;
}

void
ovpack_export(struct request *request)
{
    struct knarr_result result;
    struct export *export;
    enum presence presence;
    const char *given, *name;
    char *uri;

    if (!request_has_only(request, "uri include_vectors") ||
        !request_text(request, "uri", &given) || !wants_no_vectors(request))
        return;
    uri = request_canonical(request, given);
    presence = presence_of(request->knarr, uri, &result);
    if (presence == IS_UNKNOWN) {
        answer_failure(request, &result, uri);
    } else if (presence == IS_ABSENT) {
        answer_error(request, CAUSE_NOT_FOUND,
            json_pack("{s:o, s:s}", "resource", text_json(uri), "type", "directory"),
            "Directory not found: %s", uri);
    } else if (presence == IS_FILE || !is_exportable(uri)) {
        answer_error(request, CAUSE_INVALID_ARGUMENT,
            json_pack("{s:o}", "resource", text_json(uri)),
            "only a directory of resources or user can be exported: %s", uri);
    } else {
        name = strrchr(uri, '/') + 1;
        export = export_new(request, memory_print("%s/", uri), uri_unescape(view_of(name)));
        answer_export(request, export,
            is_importable(export, request, export->base) &&
                list_tree(export, request, export->base));
    }
    free(uri);
}

void
ovpack_backup(struct request *request)
{
    static const char *const scopes[] = { SCHEME "resources/", SCHEME "user/" };
    struct export *export;
    bool is_listed = true;

    if (!request_has_only(request, "include_vectors") || !wants_no_vectors(request))
        return;
    export = export_new(request, memory_print(SCHEME), memory_print(OVPACK_ROOT_OF_BACKUP));
    export->is_backup = true;
    for (size_t i = 0; i < 2; i++)
        is_listed = is_listed && add_record(export, scopes[i], OVPACK_DIRECTORY_MODE, 0) &&
            list_tree(export, request, scopes[i]);
    answer_export(request, export, is_listed);
}
