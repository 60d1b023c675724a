#include "client/tree/symlink.h"

#include "base/attributes.h"
#include "base/content_hash.h"
#include "base/hex.h"

#include <string.h>

bool
symlink_is_marked(const struct knarr_entry *entry)
{
    return !entry->is_directory && attributes_get(entry->attributes, SYMLINK_MARK).at;
}

bool
symlink_has_hash(struct tree_file link, const char *hash)
{
    struct content_hash *sum = content_hash_new();
    uint8_t bytes[CONTENT_HASH_BYTES];
    char target[PATH_MAX], text[2 * sizeof bytes + 1];
    struct stat found;
    const ssize_t length = local_read_link(link, target, &found);

    content_hash_add(sum, target, length > 0 ? (size_t) length : 0);
    content_hash_result(sum, bytes);
    content_hash_free(&sum);
    hex_write(text, bytes, sizeof bytes);
    return strcmp(text, hash) == 0;
}
