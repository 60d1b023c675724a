#include "gateway/ovpack/manifest.h"

#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/path.h"

#include <ctype.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

enum { FORMAT = 3, MODE_MAX = 0777 };

/* The server must be able to read a file, and to fill a directory. */
enum { FILE_MODE_MIN = 0400, DIRECTORY_MODE_MIN = 0700 };

#define WRONG(...) report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT, "ovpack: " __VA_ARGS__)

/* ---- hashes ------------------------------------------------------------------------------ */

void
ovpack_add_text(struct bytes *into, const char *text)
{
    static const char escaped[] = "\"\\\n\r\t\b\f", letters[] = "\"\\nrtbf";
    char code[8];

    bytes_add(into, view_of("\""));
    for (const char *at = text; *at; at++) {
        const char *found = strchr(escaped, *at);

        if (found)
            snprintf(code, sizeof code, "\\%c", letters[found - escaped]);
        else
            snprintf(code, sizeof code, (unsigned char) *at < 0x20 ? "\\u%04x" : "%c", *at);
        bytes_add(into, view_of(code));
    }
    bytes_add(into, view_of("\""));
}

void
ovpack_content_add(EVP_MD_CTX *context, const struct ovpack_entry *file, bool is_first)
{
    struct bytes text = { NULL, 0, 0 };
    char rest[128];

    bytes_add(&text, view_of(is_first ? "[{\"path\":" : ",{\"path\":"));
    ovpack_add_text(&text, file->path);
    snprintf(rest, sizeof rest, ",\"sha256\":\"%s\",\"size\":%" PRIu64 "}", file->sha256,
        file->size);
    bytes_add(&text, view_of(rest));
    EVP_DigestUpdate(context, text.at, text.length);
    bytes_free(&text);
}

void
ovpack_content_finish(EVP_MD_CTX *take_context, bool is_empty, char text[SHA256_TEXT])
{
    if (is_empty)
        EVP_DigestUpdate(take_context, "[", 1);
    EVP_DigestUpdate(take_context, "]", 1);
    sha256_finish(take_context, text);
}

/* ---- one entry --------------------------------------------------------------------------- */

/*
 * Return the problem with a path, or NULL.  A name may be valid here, but not on the next system
 * that reads the package.
 */
static const char *
path_problem(const char *path)
{
    char *absolute = memory_print("/%s", path);
    const char *flaw = path_flaw(view_of(absolute));

    if (!flaw && (strchr(path, '\\') || (isalpha((unsigned char) path[0]) && path[1] == ':')))
        flaw = "has a backslash or a drive letter";
    if (!flaw && path_is_internal(view_of(absolute)))
        flaw = "has a name that the storage keeps for itself";
    free(absolute);
    return flaw;
}

static bool
read_sha256(const json_t *object, char into[SHA256_TEXT])
{
    const char *text = json_string_value(json_object_get(object, "sha256"));

    if (!text || !sha256_is_text(text))
        return false;
    strcpy(into, text);
    return true;
}

static enum outcome
parse_entry(struct ovpack_entry *entry, const json_t *json, struct report *report)
{
    const char *path = json_string_value(json_object_get(json, "path"));
    const char *kind = json_string_value(json_object_get(json, "kind"));
    const json_t *size = json_object_get(json, "size"), *mode = json_object_get(json, "mode");

    if (!path || !kind)
        return WRONG("an entry of the manifest has no path or no kind");
    if (*path && path_problem(path))
        return WRONG("the path '%.200s' %s", path, path_problem(path));
    entry->path = memory_copy(path, strlen(path));
    entry->is_directory = strcmp(kind, "directory") == 0;
    entry->mode = entry->is_directory ? OVPACK_DIRECTORY_MODE : OVPACK_FILE_MODE;
    if (mode)
        entry->mode = (uint32_t) json_integer_value(mode) & MODE_MAX;
    entry->mode |= entry->is_directory ? DIRECTORY_MODE_MIN : FILE_MODE_MIN;
    if (entry->is_directory)
        return DONE;
    if (strcmp(kind, "file") != 0)
        return WRONG("'%.200s' is neither a file nor a directory", path);
    if (!json_is_integer(size) || json_integer_value(size) < 0 || !read_sha256(json, entry->sha256))
        return WRONG("the size or the SHA-256 of '%.200s' is missing", path);
    entry->size = (uint64_t) json_integer_value(size);
    if (json_integer_value(json_object_get(json, "mtime_ns")) >= (int64_t) MTIME_MIN)
        entry->mtime_ns = (uint64_t) json_integer_value(json_object_get(json, "mtime_ns"));
    return DONE;
}

/* ---- all entries ------------------------------------------------------------------------- */

static int
compare(const void *a, const void *b)
{
    return strcmp(((const struct ovpack_entry *) a)->path, ((const struct ovpack_entry *) b)->path);
}

static bool
has_directory(const struct ovpack_manifest *self, const char *path, size_t length)
{
    char *parent = memory_copy(path, length);
    const struct ovpack_entry key = { .path = parent };
    const struct ovpack_entry *found =
        bsearch(&key, self->entries, self->count, sizeof key, compare);

    free(parent);
    return found && found->is_directory;
}

/*
 * Return true if a backup package may have the path.  A backup does not include the files of
 * agents.
 */
static bool
is_of_backup(const char *path)
{
    const size_t length = strcspn(path, "/");

    return length == 0 || view_is((struct view){ path, length }, "resources") ||
        view_is((struct view){ path, length }, "user");
}

static enum outcome
check_entries(const struct ovpack_manifest *self, const char *expected, struct report *report)
{
    EVP_MD_CTX *content = sha256_new();
    enum outcome outcome = DONE;
    char found[SHA256_TEXT];
    bool is_first = true;

    for (size_t i = 0; i < self->count && outcome == DONE; i++) {
        const struct ovpack_entry *entry = &self->entries[i];
        const char *slash = strrchr(entry->path, '/');

        if (i > 0 && strcmp(entry[-1].path, entry->path) == 0)
            outcome = WRONG("'%.200s' is there twice", entry->path);
        else if (!has_directory(self, entry->path, slash ? (size_t) (slash - entry->path) : 0))
            outcome = WRONG("the directory of '%.200s' is missing", entry->path);
        if (self->is_backup && !is_of_backup(entry->path))
            outcome = WRONG("a backup has no '%.200s'", entry->path);
        if (entry->is_directory)
            continue;
        ovpack_content_add(content, entry, is_first);
        is_first = false;
    }
    ovpack_content_finish(content, is_first, found);
    if (outcome == DONE && (!expected || strcmp(found, expected) != 0))
        return WRONG("the manifest does not have its content_sha256");
    return outcome;
}

static enum outcome
parse_entries(struct ovpack_manifest *self, const json_t *json, struct report *report)
{
    const json_t *entries = json_object_get(json, "entries");
    const size_t count = json_array_size(entries);

    if (count == 0)
        return WRONG("the manifest has no entries");
    self->entries = memory_new(count * sizeof *self->entries);
    for (self->count = 0; self->count < count; self->count++)
        if (parse_entry(&self->entries[self->count], json_array_get(entries, self->count),
                report) != DONE) {
            self->count++; /* ovpack_manifest_fini() frees its path */
            return REFUSED;
        }
    qsort(self->entries, count, sizeof *self->entries, compare);
    return check_entries(self, json_string_value(json_object_get(json, "content_sha256")), report);
}

/* ---- the rest ---------------------------------------------------------------------------- */

static bool
is_root_name(const char *name)
{
    return name && *name && !strchr(name, '/') && !path_problem(name);
}

/* Return true if the URI ends with the name.  A backup has a fixed name and a fixed URI. */
static bool
is_root_uri(const char *uri, const char *name, bool is_backup)
{
    if (is_backup)
        return strcmp(uri, "viking://") == 0 && strcmp(name, OVPACK_ROOT_OF_BACKUP) == 0;
    return view_begins(view_of(uri), "viking://") && strcmp(strrchr(uri, '/') + 1, name) == 0;
}

static enum outcome
parse_root(struct ovpack_manifest *self, const json_t *root, struct report *report)
{
    const char *name = json_string_value(json_object_get(root, "name"));
    const char *uri = json_string_value(json_object_get(root, "uri"));
    const char *type = json_string_value(json_object_get(root, "package_type"));

    self->is_backup = type && strcmp(type, "backup") == 0;
    if (!is_root_name(name) || !uri || !is_root_uri(uri, name, self->is_backup))
        return WRONG("the manifest's root has no legal name and URI");
    self->name = memory_copy(name, strlen(name));
    self->uri = memory_copy(uri, strlen(uri));
    return DONE;
}

static enum outcome
parse_index(const json_t *json, const char *name, const char *expected_path,
    char sha256[SHA256_TEXT], struct report *report)
{
    const json_t *part = json_object_get(json_object_get(json, "index"), name);
    const char *path = json_string_value(json_object_get(part, "path"));

    if (!part || json_is_null(part))
        return DONE;
    if (!path || strcmp(path, expected_path) != 0 || !read_sha256(part, sha256))
        return WRONG("the manifest's index.%s needs the path %s and a SHA-256", name,
            expected_path);
    return DONE;
}

static enum outcome
parse(struct ovpack_manifest *self, const json_t *json, struct report *report)
{
    const char *kind = json_string_value(json_object_get(json, "kind"));
    const json_t *version = json_object_get(json, "format_version");
    enum outcome outcome;

    if (!kind || strcmp(kind, "openviking.ovpack") != 0)
        return WRONG("this is not a package of OpenViking");
    if (!json_is_integer(version) || json_integer_value(version) != FORMAT)
        return WRONG("the package has format version %" JSON_INTEGER_FORMAT
                     ", and only %d is known",
            json_integer_value(version), FORMAT);
    outcome = parse_root(self, json_object_get(json, "root"), report);
    if (outcome == DONE)
        outcome = parse_index(json, "records", OVPACK_RECORDS, self->records_sha256, report);
    if (outcome == DONE)
        outcome = parse_index(json, "dense", OVPACK_VECTORS, self->vectors_sha256, report);
    return outcome == DONE ? parse_entries(self, json, report) : outcome;
}

enum outcome
ovpack_manifest_parse(struct ovpack_manifest *self, struct view text, struct report *report)
{
    json_error_t error;
    json_t *json = json_loadb(text.at, text.length, JSON_REJECT_DUPLICATES, &error);
    enum outcome outcome;

    *self = (struct ovpack_manifest){ .name = NULL };
    outcome = json ? parse(self, json, report) : WRONG("the manifest is not JSON: %s", error.text);
    json_decref(json);
    return outcome;
}

void
ovpack_manifest_fini(struct ovpack_manifest *self)
{
    for (size_t i = 0; i < self->count; i++)
        free(self->entries[i].path);
    free(self->entries);
    free(self->name);
    free(self->uri);
    *self = (struct ovpack_manifest){ .name = NULL };
}
