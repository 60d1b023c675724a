/*
 * libzip reads the archive from a part of an upload.  Packages come from clients, so these numbers
 * are limited:
 *
 *     the bytes that libzip may read before it knows the members
 *     the packed size of all members together: in a ZIP bomb, members overlap
 *     the unpacked size of all members together, by the size of the package
 *     the unpacked size of each member, which must equal the size in the manifest
 *     the length and the weight of the manifest, by the number of members: each entry needs a member
 */

#include "gateway/ovpack/package.h"

#include "base/memory.h"
#include "gateway/wire/json_weight.h"

#include <inttypes.h>
#include <stdio.h>

enum { DIRECTORY_BYTES_MAX = 128 << 20, PART_BYTES = 256 << 10, HARMLESS_BYTES = 8 << 20 };

enum {                    /* limits of the manifest */
    HEAD_BYTES = 1 << 20, /* length and weight of everything but the entries */
    ENTRY_BYTES = 512,    /* length of an entry without the path */
    ESCAPE_BYTES = 6,     /* length of one byte of a path */
    ENTRY_WEIGHT = 2048,  /* an entry with all members weighs 1,312 */
    WEIGHT_MAX = 1 << 30,
};

#define WRONG(...) report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT, "ovpack: " __VA_ARGS__)

/* ---- the archive, for libzip ------------------------------------------------------------- */

struct archive_reader {
    const struct upload *upload;
    uint64_t offset, length, position;
    uint64_t allowed; /* bytes that may still be read; UINT64_MAX for an open archive */
    zip_error_t error;
};

static zip_int64_t
fail(struct archive_reader *self, int error)
{
    zip_error_set(&self->error, error, 0);
    return -1;
}

static zip_int64_t
read_source(struct archive_reader *self, void *into, uint64_t capacity)
{
    const uint64_t left = self->length - self->position;
    ssize_t got;

    if (capacity > left)
        capacity = left;
    if (capacity > self->allowed)
        return fail(self, ZIP_ER_MEMORY);
    got = upload_read(self->upload, self->offset + self->position, into, (size_t) capacity);
    if (got < 0)
        return fail(self, ZIP_ER_READ);
    self->position += (uint64_t) got;
    if (self->allowed != UINT64_MAX)
        self->allowed -= (uint64_t) got;
    return got;
}

static zip_int64_t
give_size(const struct archive_reader *self, void *into)
{
    zip_stat_t *stat = into;

    zip_stat_init(stat);
    stat->size = self->length;
    stat->valid |= ZIP_STAT_SIZE;
    return sizeof *stat;
}

static zip_int64_t
on_source(void *context, void *data, zip_uint64_t length, zip_source_cmd_t command)
{
    struct archive_reader *self = context;
    zip_int64_t position;

    switch (command) {
    case ZIP_SOURCE_OPEN: self->position = 0; return 0;
    case ZIP_SOURCE_READ: return read_source(self, data, length);
    case ZIP_SOURCE_CLOSE: return 0;
    case ZIP_SOURCE_STAT: return give_size(self, data);
    case ZIP_SOURCE_ERROR: return zip_error_to_data(&self->error, data, length);
    case ZIP_SOURCE_FREE: free(self); return 0;
    case ZIP_SOURCE_SEEK:
        position = zip_source_seek_compute_offset(self->position, self->length, data, length,
            &self->error);
        self->position = position < 0 ? self->position : (uint64_t) position;
        return position < 0 ? -1 : 0;
    case ZIP_SOURCE_TELL: return (zip_int64_t) self->position;
    case ZIP_SOURCE_SUPPORTS: return ZIP_SOURCE_SUPPORTS_SEEKABLE;
    default: return fail(self, ZIP_ER_OPNOTSUPP);
    }
}

static enum outcome
open_archive(struct package *self, const struct upload *upload, uint64_t offset, uint64_t length,
    struct report *report)
{
    struct archive_reader *source = memory_new(sizeof *source);
    zip_source_t *wrapped;
    zip_error_t error;

    zip_error_init(&error);
    *source = (struct archive_reader){ .upload = upload,
        .offset = offset,
        .length = length,
        .allowed = DIRECTORY_BYTES_MAX };
    zip_error_init(&source->error);
    wrapped = zip_source_function_create(on_source, source, &error);
    if (!wrapped)
        memory_exhausted();
    self->zip = zip_open_from_source(wrapped, ZIP_RDONLY | ZIP_CHECKCONS, &error);
    if (self->zip) {
        source->allowed = UINT64_MAX;
        return DONE;
    }
    WRONG("this is not a ZIP archive (%s)", zip_error_strerror(&error));
    zip_error_fini(&error);
    zip_source_free(wrapped);
    return REFUSED;
}

/* ---- the members ------------------------------------------------------------------------- */

struct name {
    const char *text;
    uint64_t index;
};

struct names { /* of all members, sorted */
    struct name *at;
    size_t count;
    size_t root; /* bytes of "proj/" */
    uint64_t unpacked_bytes;
};

static int
compare(const void *a, const void *b)
{
    return strcmp(((const struct name *) a)->text, ((const struct name *) b)->text);
}

static enum outcome
read_names(const struct package *self, uint64_t length, struct names *names, struct report *report)
{
    uint64_t packed = 0;
    const char *slash;

    names->count = (size_t) zip_get_num_entries(self->zip, 0);
    names->at = memory_new((names->count + 1) * sizeof *names->at);
    for (size_t i = 0; i < names->count; i++) {
        zip_stat_t stat;

        if (zip_stat_index(self->zip, i, ZIP_FL_ENC_RAW, &stat) != 0 || !stat.name)
            return WRONG("a member of the archive has no name");
        if (stat.comp_size > length - packed)
            return WRONG("members of the archive overlap");
        packed += stat.comp_size;
        if (__builtin_add_overflow(names->unpacked_bytes, stat.size, &names->unpacked_bytes))
            names->unpacked_bytes = UINT64_MAX;
        names->at[i] = (struct name){ stat.name, i };
    }
    qsort(names->at, names->count, sizeof *names->at, compare);
    slash = names->count > 0 ? strchr(names->at[0].text, '/') : NULL;
    if (!slash)
        return WRONG("the archive has no directory at its root");
    names->root = (size_t) (slash + 1 - names->at[0].text);
    return DONE;
}

/*
 * Return the index of the member "proj/TEXT", and mark the member as used.  UINT64_MAX: no such
 * member.
 */
static uint64_t
take_member(struct names *names, const char *text)
{
    char *name = memory_print("%.*s%s", (int) names->root, names->at[0].text, text);
    const struct name key = { .text = name };
    struct name *found = bsearch(&key, names->at, names->count, sizeof key, compare);
    uint64_t index = UINT64_MAX;

    if (found) {
        index = found->index;
        found->index = UINT64_MAX;
    }
    free(name);
    return index;
}

/* ---- bytes ------------------------------------------------------------------------------- */

static enum outcome
check_bytes(const struct package *self, uint64_t member, const char *path, uint64_t size,
    const char *expected, struct report *report)
{
    zip_file_t *file = zip_fopen_index(self->zip, member, 0);
    EVP_MD_CTX *context = sha256_new();
    char *part = memory_new(PART_BYTES), found[SHA256_TEXT];
    uint64_t total = 0;
    zip_int64_t got = file ? 1 : -1;

    while (got > 0 && total <= size) {
        got = zip_fread(file, part, PART_BYTES);
        if (got > 0) {
            EVP_DigestUpdate(context, part, (size_t) got);
            total += (uint64_t) got;
        }
    }
    sha256_finish(context, found);
    free(part);
    if (file)
        zip_fclose(file);
    if (got < 0)
        return WRONG("'%.200s' cannot be unpacked", path);
    if (total != size || strcmp(found, expected) != 0)
        return WRONG("'%.200s' does not have the size and the SHA-256 of the manifest", path);
    return DONE;
}

static bool
has_size(const struct package *self, uint64_t member, uint64_t size)
{
    zip_stat_t stat;

    return zip_stat_index(self->zip, member, 0, &stat) == 0 && stat.size == size;
}

/* ---- the manifest, and its members ------------------------------------------------------- */

static uint64_t
longest_manifest(const struct names *names)
{
    uint64_t bytes = HEAD_BYTES;

    for (size_t i = 0; i < names->count; i++)
        bytes += ENTRY_BYTES + ESCAPE_BYTES * strlen(names->at[i].text);
    return bytes;
}

static enum outcome
parse_manifest(struct package *self, const struct names *names, struct view text,
    struct report *report)
{
    struct json_weight weight = { 0 };

    json_weight_add(&weight, text);
    if (weight.bytes > HEAD_BYTES + (uint64_t) names->count * ENTRY_WEIGHT)
        return WRONG("the manifest has too many values for the members of the archive");
    if (weight.bytes > WEIGHT_MAX)
        return WRONG("the manifest has too many values. Make several packages");
    return ovpack_manifest_parse(&self->manifest, text, report);
}

static enum outcome
read_manifest(struct package *self, struct names *names, struct report *report)
{
    const uint64_t member = take_member(names, OVPACK_MANIFEST);
    enum outcome outcome;
    zip_file_t *file;
    zip_stat_t stat;
    char *text;

    if (member == UINT64_MAX || zip_stat_index(self->zip, member, 0, &stat) != 0)
        return WRONG("the package has no " OVPACK_MANIFEST);
    if (stat.size > OVPACK_MANIFEST_BYTES_MAX)
        return WRONG("the manifest is longer than %d MiB. Make several packages",
            OVPACK_MANIFEST_BYTES_MAX >> 20);
    if (stat.size > longest_manifest(names))
        return WRONG("the manifest is too long for the members of the archive");
    text = memory_new((size_t) stat.size + 1);
    file = zip_fopen_index(self->zip, member, 0);
    if (file && zip_fread(file, text, stat.size) == (zip_int64_t) stat.size)
        outcome = parse_manifest(self, names, (struct view){ text, (size_t) stat.size }, report);
    else
        outcome = WRONG("the manifest cannot be unpacked");
    if (file)
        zip_fclose(file);
    free(text);
    return outcome;
}

static enum outcome
find_members(struct package *self, struct names *names, uint64_t free_bytes, struct report *report)
{
    const struct ovpack_manifest *manifest = &self->manifest;
    uint64_t total = 0;

    self->members = memory_new(manifest->count * sizeof *self->members);
    for (size_t i = 0; i < manifest->count; i++) {
        const struct ovpack_entry *entry = &manifest->entries[i];
        char *name =
            memory_print("files/%s%s", entry->path, entry->is_directory && *entry->path ? "/" : "");

        self->members[i] = take_member(names, name);
        free(name);
        if (self->members[i] == UINT64_MAX)
            return WRONG("'%.200s' is in the manifest, but not in the archive", entry->path);
        if (entry->is_directory)
            continue;
        if (!has_size(self, self->members[i], entry->size))
            return WRONG("'%.200s' does not have the size of the manifest", entry->path);
        if (entry->size > free_bytes - total)
            return report_set(report, RETRY, CAUSE_NO_SPACE,
                "the files of the package need more than the %" PRIu64 " bytes that are free",
                free_bytes);
        total += entry->size;
    }
    return DONE;
}

static enum outcome
check_index(const struct package *self, uint64_t member, const char *path, const char *sha256,
    struct report *report)
{
    zip_stat_t stat;

    if (!*sha256)
        return DONE;
    if (member == UINT64_MAX || zip_stat_index(self->zip, member, 0, &stat) != 0)
        return WRONG("the package has no %s", path);
    return check_bytes(self, member, path, stat.size, sha256, report);
}

static enum outcome
check_other_members(const struct package *self, struct names *names, struct report *report)
{
    const struct ovpack_manifest *manifest = &self->manifest;
    const uint64_t records = take_member(names, OVPACK_RECORDS);
    const uint64_t vectors = *manifest->vectors_sha256 ? take_member(names, OVPACK_VECTORS) : 0;

    take_member(names, "");
    take_member(names, "_ovpack/");
    for (size_t i = 0; i < names->count; i++)
        if (names->at[i].index != UINT64_MAX)
            return WRONG("'%.200s' is in the archive, but not in the manifest", names->at[i].text);
    if (check_index(self, records, OVPACK_RECORDS, manifest->records_sha256, report) != DONE)
        return REFUSED;
    return check_index(self, vectors, OVPACK_VECTORS, manifest->vectors_sha256, report);
}

static enum outcome
check_files(const struct package *self, struct report *report)
{
    for (size_t i = 0; i < self->manifest.count; i++) {
        const struct ovpack_entry *entry = &self->manifest.entries[i];

        if (!entry->is_directory &&
            check_bytes(self, self->members[i], entry->path, entry->size, entry->sha256, report) !=
                DONE)
            return REFUSED;
    }
    return DONE;
}

static enum outcome
check_all(struct package *self, struct names *names, uint64_t length, uint64_t free_bytes,
    uint64_t max_ratio, struct report *report)
{
    enum outcome outcome = read_names(self, length, names, report);

    if (outcome == DONE)
        outcome = read_manifest(self, names, report);
    if (outcome == DONE &&
        (strlen(self->manifest.name) != names->root - 1 ||
            strncmp(self->manifest.name, names->at[0].text, names->root - 1) != 0))
        outcome = WRONG("the archive's directory is not called '%.200s'", self->manifest.name);
    if (outcome == DONE)
        outcome = find_members(self, names, free_bytes, report);
    if (outcome == DONE && names->unpacked_bytes > HARMLESS_BYTES &&
        names->unpacked_bytes / length > max_ratio)
        outcome = WRONG("the package unpacks to %" PRIu64
                        " times its size, and server.package_max_ratio is %" PRIu64,
            names->unpacked_bytes / length, max_ratio);
    if (outcome == DONE)
        outcome = check_other_members(self, names, report);
    return outcome == DONE ? check_files(self, report) : outcome;
}

enum outcome
package_open(struct package *self, const struct upload *upload, uint64_t offset, uint64_t length,
    uint64_t free_bytes, uint64_t max_ratio, struct report *report)
{
    struct names names = { 0 };
    enum outcome outcome;

    *self = (struct package){ .zip = NULL };
    outcome = open_archive(self, upload, offset, length, report);
    if (outcome == DONE)
        outcome = check_all(self, &names, length, free_bytes, max_ratio, report);
    free(names.at);
    if (outcome != DONE)
        package_close(self);
    return outcome;
}

void
package_close(struct package *self)
{
    if (self->zip)
        zip_discard(self->zip);
    free(self->members);
    ovpack_manifest_fini(&self->manifest);
    *self = (struct package){ .zip = NULL };
}

/* ---- one file ---------------------------------------------------------------------------- */

enum outcome
package_file_open(const struct package *self, size_t entry, struct package_file *file,
    struct report *report)
{
    file->file = zip_fopen_index(self->zip, self->members[entry], 0);
    return file->file ? DONE
                      : WRONG("'%.200s' cannot be unpacked", self->manifest.entries[entry].path);
}

void
package_file_close(struct package_file *file)
{
    zip_fclose(file->file);
    file->file = NULL;
}

ssize_t
package_file_more(void *package_file, void *into, size_t capacity)
{
    return zip_fread(((struct package_file *) package_file)->file, into, capacity);
}
