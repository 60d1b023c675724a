#ifndef GATEWAY_OVPACK_MANIFEST_H
#define GATEWAY_OVPACK_MANIFEST_H

/*
 * manifest - parses the list of files in an OVPack package (version 3), the zip format in which
 * OpenViking exports a tree. It has nothing to do with the manifest of a backup.
 *
 *     {"kind":"openviking.ovpack","format_version":3,
 *      "root":{"name":"proj","uri":"viking://resources/proj","scope":"resources"},
 *      "entries":[{"path":"","kind":"directory"},
 *                 {"path":"a.md","kind":"file","size":6,"sha256":"..."}],
 *      "content_sha256":"...","index":{"records":{"path":"...","count":0,"sha256":"..."}}}
 *
 * content_sha256 is the SHA-256 of a list of all files, without blanks and sorted by the bytes of
 * the paths: [{"path":"a.md","sha256":"...","size":6}].  Source: the behaviour of OpenViking
 * v0.4.16.
 *
 * `index` may also name vectors, as "dense".  An import checks these files, and drops them.
 *
 * knarr adds two members, which OpenViking ignores: `mtime_ns` to files, and `mode` to entries with
 * unusual permission bits.
 */

#include "base/bytes.h"
#include "base/outcome.h"
#include "gateway/wire/sha256.h"

#include <openssl/evp.h>
#include <stdint.h>

#define OVPACK_ROOT_OF_BACKUP "openviking-backup"
#define OVPACK_RECORDS "_ovpack/index_records.jsonl"
#define OVPACK_VECTORS "_ovpack/dense.f32"
#define OVPACK_MANIFEST "_ovpack/manifest.json"

enum {
    OVPACK_FILE_MODE = 0644,
    OVPACK_DIRECTORY_MODE = 0755,
    OVPACK_MANIFEST_BYTES_MAX = 128 << 20, /* some 500,000 files */
};

struct ovpack_entry {
    char *path; /* relative to the root, which is "" */
    bool is_directory;
    uint32_t mode;
    uint64_t size;
    uint64_t mtime_ns; /* of a file; 0: unknown */
    char sha256[SHA256_TEXT];
};

struct ovpack_manifest {
    char *name, *uri; /* of the root: "proj", "viking://resources/proj" */
    bool is_backup;
    struct ovpack_entry *entries; /* sorted by the bytes of the paths */
    size_t count;
    char records_sha256[SHA256_TEXT], vectors_sha256[SHA256_TEXT]; /* "": no such member */
};

/*
 * Parse and check a manifest.  REFUSED: the manifest is wrong.  Call ovpack_manifest_fini() in any
 * case.
 */
enum outcome ovpack_manifest_parse(struct ovpack_manifest *, struct view text, struct report *);
void ovpack_manifest_fini(struct ovpack_manifest *);

/* ---- hashes and text, also for writing -------------------------------------------------- */

/* Add a JSON string with as few escapes as possible. */
void ovpack_add_text(struct bytes *, const char *text);

/* Compute content_sha256: begin with sha256_new(), end with ovpack_content_finish(). */
void ovpack_content_add(EVP_MD_CTX *, const struct ovpack_entry *file, bool is_first);
void ovpack_content_finish(EVP_MD_CTX *take_context, bool is_empty, char text[SHA256_TEXT]);

#endif
