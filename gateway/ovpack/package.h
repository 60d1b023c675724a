#ifndef GATEWAY_OVPACK_PACKAGE_H
#define GATEWAY_OVPACK_PACKAGE_H

/*
 * package - opens an OVPack file, the zip format in which OpenViking exports a tree, for an import.
 * It comes from a client, so we check it completely before any use.
 *
 *     proj/files/            a member for every directory, with a slash at its end
 *     proj/files/docs/a.md   the files
 *     proj/_ovpack/index_records.jsonl, manifest.json
 *
 * In a valid package, archive and manifest list the same members, with the same sizes and hashes.
 * All paths stay below the root, and the files fit into the free space.  The index records are for
 * OpenViking's search, so they are checked, but not used.
 */

#include "gateway/core/upload.h"
#include "gateway/ovpack/manifest.h"

#include <zip.h>

struct package {
    struct ovpack_manifest manifest;
    zip_t *zip;
    uint64_t *members; /* indexes in the archive: one for each entry of the manifest */
};

/*
 * Open and check a package.  `free_bytes`: the largest size of all files together.  `max_ratio`:
 * the limit of the unpacked size, as a multiple of `length`.  The upload must stay unchanged until
 * package_close().
 */
enum outcome package_open(struct package *, const struct upload *, uint64_t offset, uint64_t length,
    uint64_t free_bytes, uint64_t max_ratio, struct report *);
void package_close(struct package *);

/* One file of the package.  package_file_more() fits `more` of knarr_put(). */
struct package_file {
    zip_file_t *file;
};
enum outcome package_file_open(const struct package *, size_t entry, struct package_file *,
    struct report *);
void package_file_close(struct package_file *);
ssize_t package_file_more(void *package_file, void *into, size_t capacity);

#endif
