/*
 * The marker object of a directory, and the metadata in the marker.
 */
#include "backends/s3/s3_internal.h"

#include <inttypes.h>
#include <openssl/rand.h>
#include <xxhash.h>

uint64_t
folder_id(const struct ask *ask)
{
    const char *id = http_header(&ask->http, "x-amz-meta-knarr-id");

    return id ? strtoull(id, NULL, 16) : 0;
}

uint32_t
folder_mode(const struct ask *ask)
{
    return object_mode(ask, DIRECTORY_MODE);
}

void
folder_entry(const char *key, struct entry *entry)
{
    *entry = (struct entry){
        .is_directory = true,
        .mode = DIRECTORY_MODE,
        .version = XXH3_64bits(key, strlen(key)) | 1,
    };
}

void
folder_describe(const struct backend *self, struct ask *ask, uint32_t mode, uint64_t id)
{
    if (id == 0 && RAND_bytes((uint8_t *) &id, sizeof id) != 1)
        memory_exhausted();
    ask->body = view_of(self->bucket->marker == MARKER_NONEMPTY ? "\n" : "");
    ask_header(ask, "x-amz-meta-knarr-id", "%016" PRIx64, id | 1);
    if (mode)
        ask_header(ask, "x-amz-meta-mode", "%u", 040000 | mode);
    ask_header_own(self, ask);
}
