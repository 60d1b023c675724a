/*
 * Uploads that the server unpacks. The first byte selects the part:
 *
 *     z    a package: in an accepted package, each file matches the manifest
 *     j    a manifest alone: no path leaves the root
 *     m    a form: the part is in the body
 */

#include "base/names/path.h"
#include "gateway/ovpack/package.h"
#include "gateway/wire/multipart.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { UNPACKED_BYTES_MAX = 16 << 20 };

static void
must(bool condition)
{
    if (!condition)
        abort();
}

static void
check_manifest(const struct ovpack_manifest *manifest)
{
    must(manifest->count > 0 && !*manifest->entries[0].path && manifest->entries[0].is_directory);
    must(!strchr(manifest->name, '/'));
    for (size_t i = 1; i < manifest->count; i++) {
        char *path = memory_print("/%s", manifest->entries[i].path);

        must(!path_flaw(view_of(path)) && !path_is_internal(view_of(path)));
        free(path);
    }
}

static void
try_manifest(struct view text)
{
    struct ovpack_manifest manifest;
    struct report report;

    if (ovpack_manifest_parse(&manifest, text, &report) == DONE)
        check_manifest(&manifest);
    ovpack_manifest_fini(&manifest);
}

static void
read_files(const struct package *package)
{
    for (size_t i = 0; i < package->manifest.count; i++) {
        const struct ovpack_entry *entry = &package->manifest.entries[i];
        struct package_file file;
        struct report report;
        char part[4096];
        uint64_t size = 0;
        ssize_t got;

        if (entry->is_directory)
            continue;
        must(package_file_open(package, i, &file, &report) == DONE);
        while ((got = package_file_more(&file, part, sizeof part)) > 0)
            size += (uint64_t) got;
        must(got == 0 && size == entry->size && size <= UNPACKED_BYTES_MAX);
        package_file_close(&file);
    }
}

static void
try_package(const struct upload *upload)
{
    struct package package;
    struct report report;

    if (package_open(&package, upload, 0, upload_size(upload), UNPACKED_BYTES_MAX, 250, &report) !=
        DONE)
        return;
    check_manifest(&package.manifest);
    read_files(&package);
    package_close(&package);
}

static void
try_form(const struct upload *upload)
{
    uint64_t offset, length;
    struct report report;

    if (form_find_part(upload, "multipart/form-data; boundary=x", "file", &offset, &length,
            &report) == DONE)
        must(offset <= upload_size(upload) && length <= upload_size(upload) - offset);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct upload upload;

    if (size == 0)
        return 0;
    upload_init(&upload);
    bytes_add(&upload.buffer, (struct view){ (const char *) data + 1, size - 1 });
    if (*data == 'j')
        try_manifest((struct view){ (const char *) data + 1, size - 1 });
    else if (*data == 'm')
        try_form(&upload);
    else if (*data == 'z')
        try_package(&upload);
    upload_fini(&upload);
    return 0;
}
