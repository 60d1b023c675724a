/*
 * import - /api/v1/resources/temp_upload, then /api/v1/pack/import or restore.
 *
 * Both routes check the whole package before the first write.  An import creates a new tree beside
 * the target, and renames the tree when it is complete (gateway/files/staging.h).  A restore adds
 * the files to existing directories, because a scope cannot be replaced.
 */

#include "gateway/core/context.h"
#include "gateway/files/bulk.h"
#include "gateway/files/staging.h"
#include "gateway/ovpack/package.h"
#include "gateway/ovpack/temp_files.h"
#include "gateway/request/answer.h"
#include "gateway/server/presence.h"
#include "gateway/users/access.h"
#include "gateway/wire/multipart.h"
#include "gateway/wire/text.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/names/uri.h"
#include "client/change.h"
#include "gateway/ovpack/ovpack.h"

#include <fcntl.h>
#include <stdio.h>

#define SCHEME "viking://"

struct import {
    struct request *request;
    const char *id, *conflict;
    struct package package;
    struct upload upload;
    char *target; /* URI of the package's root */
    struct knarr_result result;
};

/* ---- temp_upload ------------------------------------------------------------------------- */

void
ovpack_upload(struct request *request)
{
    struct upload *upload = &request->upload;
    const struct gateway *gateway = request->gateway;
    uint64_t offset, length;
    struct report report;
    char id[TEMP_FILE_ID_BYTES];

    if (form_find_part(upload, request_header(request, "Content-Type"), "file", &offset, &length,
            &report) != DONE ||
        upload_store(upload, gateway->uploads, &report) != DONE) {
        answer_error(request, report.cause, NULL, "%s", report.text);
        return;
    }
    temp_files_add(gateway->temp_files, upload, offset, length, &request->identity, id);
    answer_result(request, json_pack("{s:s}", "temp_file_id", id));
}

/* ---- checks of the target ---------------------------------------------------------------- */

static size_t
depth_of(const char *uri)
{
    size_t depth = 0;

    for (const char *at = uri + strlen(SCHEME); *at; at++)
        depth += *at == '/';
    return depth;
}

static size_t
scope_length(const char *uri)
{
    return strlen(SCHEME) + strcspn(uri + strlen(SCHEME), "/");
}

static bool
is_scope(const char *uri)
{
    return uri[scope_length(uri)] == '\0';
}

/* Return the problem with the target, or NULL. */
static const char *
target_problem(const struct import *self)
{
    const char *from = self->package.manifest.uri, *to = self->target;
    const size_t length = scope_length(from);

    if (strncmp(from, to, length) != 0 || scope_length(to) != length)
        return "a package goes to the scope from which it was exported";
    if (is_scope(from) != is_scope(to))
        return "the package of a whole scope goes to viking://, and others go below a scope";
    if (strncmp(from, SCHEME "user", length) == 0 && depth_of(from) != depth_of(to))
        return "below viking://user a package stays at its depth";
    if (strncmp(from, SCHEME "user", length) != 0 && strncmp(from, SCHEME "resources", length) != 0)
        return "packages have resources or user files";
    return NULL;
}

/* Return the URI of a path of the package.  The caller frees the result. */
static char *
uri_below(const char *root, const char *path)
{
    char *names = uri_escape(view_of(path), ESCAPE_PERCENT);
    char *uri = memory_print("%s%s%s", root, *path && strcmp(root, SCHEME) != 0 ? "/" : "", names);

    free(names);
    return uri;
}

/* Check all names before the first write, because the server refuses some names. */
static enum outcome
check_names(const struct import *self, struct report *report)
{
    const struct identity *who = &self->request->identity;
    const struct ovpack_manifest *manifest = &self->package.manifest;
    enum outcome outcome = DONE;

    for (size_t i = 0; i < manifest->count && outcome == DONE; i++) {
        const struct ovpack_entry *entry = &manifest->entries[i];
        char *uri = uri_below(self->target, entry->path);
        char path[PATH_BYTES_MAX + 1], canonical[URI_BYTES_MAX + 1];

        outcome =
            uri_to_path(view_of(uri), view_of(who->account), view_of(who->user), path, report);
        if (outcome == DONE && path_to_uri(view_of(path), canonical) &&
            !access_shows(self->request, canonical))
            outcome = report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
                "Access denied for %.400s (the directory of another user)", uri);
        if (outcome == DONE)
            outcome = uri_permits(entry->is_directory ? URI_DIRECTORY : URI_PUT_BACK, view_of(uri),
                view_of(path), report);
        free(uri);
    }
    return outcome;
}

/* ---- a new tree -------------------------------------------------------------------------- */

static enum knarr_outcome
put_file(struct import *self, size_t i, const char *uri, const struct knarr_write_options *options)
{
    struct package_file file;
    struct report report;

    if (package_file_open(&self->package, i, &file, &report) != DONE) {
        self->result = (struct knarr_result){ .outcome = KNARR_REFUSED };
        strcpy(self->result.cause, cause_name(report.cause));
        strcpy(self->result.reason, report.text);
        return KNARR_REFUSED;
    }
    knarr_put(self->request->knarr, uri, self->package.manifest.entries[i].size, package_file_more,
        &file, options, &self->result);
    package_file_close(&file);
    return self->result.outcome;
}

static struct knarr_write_options
options_of(const struct import *self, size_t i, const char *uri, uint64_t acks)
{
    const struct ovpack_entry *entry = &self->package.manifest.entries[i];
    struct knarr_write_options options = { .mode = entry->mode,
        .acks = acks,
        .mtime_ns = entry->mtime_ns };
    struct report report;

    if (!entry->is_directory && options.mtime_ns == 0 &&
        request_may_create(self->request, uri, URI_FILE, &report) != DONE)
        options.mtime_ns = clock_wall_ns(); /* only a file with a time is put back */
    return options;
}

/* Create an entry at a free name. */
static enum knarr_outcome
make_entry(struct import *self, size_t i, const char *uri, uint64_t acks)
{
    const struct knarr_write_options options = options_of(self, i, uri, acks);

    return self->package.manifest.entries[i].is_directory
        ? knarr_mkdir(self->request->knarr, uri, &options, &self->result)
        : put_file(self, i, uri, &options);
}

/* Unpack a file for a batch.  False: it is too large, or cannot be read. */
static bool
unpack_small(const struct import *self, size_t i, struct body *body)
{
    const uint64_t size = self->package.manifest.entries[i].size;
    struct package_file file;
    size_t length = 0;
    ssize_t got = 1;

    if (size > BATCH_FILE_BYTES ||
        package_file_open(&self->package, i, &file, &(struct report){}) != DONE)
        return false;
    char *bytes = memory_resize(nullptr, (size_t) size + 1);

    while (length < size && got > 0) {
        got = package_file_more(&file, bytes + length, (size_t) size - length);
        length += got > 0 ? (size_t) got : 0;
    }
    package_file_close(&file);
    body_wrap(body, bytes, length);
    if (length < size)
        body_clear(body);
    return length == size;
}

/* Like make_entry(), for one of many.  False: one of them has failed. */
static bool
add_entry(struct import *self, struct bulk *bulk, size_t i, const char *uri, uint64_t acks)
{
    const struct ovpack_entry *entry = &self->package.manifest.entries[i];
    const struct knarr_write_options options = options_of(self, i, uri, acks);
    const struct message request = entry->is_directory
        ? mkdir_message(uri, &options)
        : write_message(0, uri, entry->size, &options);
    struct body body;

    if (entry->is_directory)
        return bulk_add(bulk, &request, nullptr);
    if (unpack_small(self, i, &body))
        return bulk_add(bulk, &request, &body);
    if (!bulk_run(bulk))
        return false;
    put_file(self, i, uri, &options);
    return bulk_note(bulk, uri, &self->result);
}

/* Create all entries below `root`.  The manifest has each directory before its entries. */
static enum knarr_outcome
make_tree(struct import *self, const char *root)
{
    const struct ovpack_manifest *manifest = &self->package.manifest;
    struct bulk bulk;

    bulk_init(&bulk, self->request);
    for (size_t i = 0; i < manifest->count; i++) {
        AUTO_FREE char *uri = uri_below(root, manifest->entries[i].path);

        if (!add_entry(self, &bulk, i, uri, KNARR_ACKS_NONE))
            break;
    }
    return bulk_end(&bulk, &self->result);
}

static enum knarr_outcome
import_tree(struct import *self)
{
    const bool replaces = strcmp(self->conflict, "overwrite") == 0;
    struct staging staging;

    if (staging_begin(self->request, &staging, self->target, NULL, &self->result) != KNARR_DONE)
        return self->result.outcome;
    if (make_tree(self, staging.source) == KNARR_DONE)
        staging_commit(self->request, &staging, replaces, NULL, &self->result);
    staging_end(self->request, &staging);
    return self->result.outcome;
}

/* ---- an existing tree -------------------------------------------------------------------- */

/* Replace a file by a directory, or a directory by a file. */
static enum knarr_outcome
replace_other_kind(struct import *self, size_t i, const char *uri)
{
    struct staging staging;

    if (staging_begin(self->request, &staging, uri, NULL, &self->result) != KNARR_DONE)
        return self->result.outcome;
    if (make_entry(self, i, staging.source, KNARR_ACKS_NONE) == KNARR_DONE) {
        knarr_result_clear(&self->result);
        staging_commit(self->request, &staging, true, NULL, &self->result);
    }
    staging_end(self->request, &staging);
    return self->result.outcome;
}

static bool
merge_entry(struct import *self, struct bulk *bulk, size_t i, const char *uri)
{
    const bool is_directory = self->package.manifest.entries[i].is_directory;
    const enum presence presence = presence_of(self->request->knarr, uri, &self->result);

    if (presence == IS_UNKNOWN)
        return bulk_note(bulk, uri, &self->result);
    if (is_directory && presence == IS_DIRECTORY)
        return true;
    if (presence != (is_directory ? IS_FILE : IS_DIRECTORY))
        return add_entry(self, bulk, i, uri, KNARR_ACKS_CONFIGURED);
    if (!bulk_run(bulk))
        return false;
    replace_other_kind(self, i, uri);
    return bulk_note(bulk, uri, &self->result);
}

static enum knarr_outcome
merge_tree(struct import *self)
{
    const struct ovpack_manifest *manifest = &self->package.manifest;
    struct bulk bulk;

    bulk_init(&bulk, self->request);
    for (size_t i = 0; i < manifest->count; i++) {
        AUTO_FREE char *uri = uri_below(self->target, manifest->entries[i].path);
        const bool exists = !*manifest->entries[i].path || is_scope(uri);

        if (!exists && !merge_entry(self, &bulk, i, uri))
            break;
    }
    return bulk_end(&bulk, &self->result);
}

/* ---- the two routes ---------------------------------------------------------------------- */

static uint64_t
free_bytes_of(const struct conf *conf)
{
    struct statvfs space;
    uint64_t free_bytes = UINT64_MAX;
    int fd;

    if (strcmp(conf->primary.kind, "local") != 0)
        return free_bytes;
    fd = disk->openat(AT_FDCWD, conf->primary.place, O_PATH | O_DIRECTORY | O_CLOEXEC, 0);
    if (fd >= 0 && disk->space(fd, &space) == 0)
        free_bytes = space.f_bavail * space.f_frsize;
    if (fd >= 0)
        disk->close(fd);
    return free_bytes;
}

#define MEMBERS "temp_file_id on_conflict vector_mode"

/* Read the parameters that both routes share.  False: the error is answered. */
static bool
read_parameters(struct import *self)
{
    const char *vectors = "auto";

    self->conflict = "fail";
    if (!request_text(self->request, "temp_file_id", &self->id) ||
        !request_choice(self->request, "on_conflict", "fail skip overwrite", &self->conflict) ||
        !request_choice(self->request, "vector_mode", "auto recompute require", &vectors))
        return false;
    if (strcmp(vectors, "require") != 0)
        return true;
    answer_error(self->request, CAUSE_INVALID_ARGUMENT, NULL,
        "vectors are for OpenViking's search; this server stores files. Use vector_mode auto");
    return false;
}

/* Find and check the uploaded package.  False: the error is answered. */
static bool
open_package(struct import *self, bool is_restore)
{
    struct request *request = self->request;
    const struct gateway *gateway = request->gateway;
    uint64_t offset, length;
    struct report report;

    if (!temp_files_find(gateway->temp_files, self->id, request->identity.account, &self->upload,
            &offset, &length)) {
        answer_error(request, CAUSE_PERMISSION_DENIED, NULL,
            "there is no uploaded file %s (any more): upload it again", self->id);
        return false;
    }
    if (package_open(&self->package, &self->upload, offset, length, free_bytes_of(gateway->conf),
            gateway->conf->http.package_max_ratio, &report) != DONE)
        answer_error(request, report.cause, NULL, "%s", report.text);
    else if (self->package.manifest.is_backup != is_restore)
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL,
            is_restore ? "this is the package of a directory: use import"
                       : "this is a backup: use restore");
    else
        return true;
    return false;
}

/*
 * Check the names and the target.  False: the request is answered.  An existing target is an error,
 * or stays with on_conflict `skip`.
 */
static bool
may_begin(struct import *self)
{
    struct report report;
    enum presence presence;

    if (check_names(self, &report) != DONE) {
        answer_error(self->request, report.cause, NULL, "%s", report.text);
        return false;
    }
    if (strcmp(self->conflict, "overwrite") == 0)
        return true;
    presence = is_scope(self->target)
        ? IS_DIRECTORY
        : presence_of(self->request->knarr, self->target, &self->result);
    if (presence == IS_ABSENT)
        return true;
    if (presence == IS_UNKNOWN)
        answer_failure(self->request, &self->result, self->target);
    else if (strcmp(self->conflict, "skip") == 0)
        answer_result(self->request, json_pack("{s:o}", "uri", text_json(self->target)));
    else
        answer_error(self->request, CAUSE_CONFLICT,
            json_pack("{s:o}", "resource", text_json(self->target)),
            "already exists: %s. Use on_conflict overwrite, or skip", self->target);
    return false;
}

static void
run(struct import *self)
{
    if (!may_begin(self))
        return;
    if ((is_scope(self->target) ? merge_tree(self) : import_tree(self)) != KNARR_DONE) {
        answer_failure(self->request, &self->result, self->target);
        return;
    }
    knarr_result_clear(&self->result);
    temp_files_drop(self->request->gateway->temp_files, self->id);
    answer_result(self->request, json_pack("{s:o}", "uri", text_json(self->target)));
}

static void
import_fini(struct import *self)
{
    package_close(&self->package);
    upload_fini(&self->upload);
    free(self->target);
}

void
ovpack_import(struct request *request)
{
    struct import self = { .request = request };
    const char *parent, *problem;
    char *canonical;

    upload_init(&self.upload);
    if (!request_has_only(request, "parent " MEMBERS) ||
        !request_text(request, "parent", &parent) || !read_parameters(&self))
        return;
    if (open_package(&self, false)) {
        canonical = request_canonical(request, parent);
        self.target = uri_below(canonical, self.package.manifest.name);
        free(canonical);
        problem = target_problem(&self);
        if (problem)
            answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "%s cannot become %s: %s",
                self.package.manifest.uri, self.target, problem);
        else
            run(&self);
    }
    import_fini(&self);
}

void
ovpack_restore(struct request *request)
{
    struct import self = { .request = request };

    upload_init(&self.upload);
    if (!request_has_only(request, MEMBERS) || !read_parameters(&self))
        return;
    if (open_package(&self, true)) {
        self.target = memory_print(SCHEME);
        run(&self);
    }
    import_fini(&self);
}
