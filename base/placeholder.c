#include "base/placeholder.h"

#include "base/crc32c.h"

#include <endian.h>

#define SENTENCE                                                                                  \
    "This is a placeholder of knarr, not the file. The content is in its watched folder, and on " \
    "the backups."

enum {
    SIZE_AT = 128,
    LENGTH_AT = 136,
    HASH_AT = 137,
    CHECKSUM_AT = HASH_AT + PLACEHOLDER_HASH_BYTES
};

struct placeholder
placeholder_of(uint64_t size, struct view hash)
{
    struct placeholder self = { size, .hash_length = 0 };

    if (hash.length > 0 && hash.length <= sizeof self.hash) {
        self.hash_length = hash.length;
        memcpy(self.hash, hash.at, hash.length);
    }
    return self;
}

static uint32_t
checksum_of(const char *file)
{
    return htole32(crc32c(0, file, CHECKSUM_AT));
}

void
placeholder_pack(const struct placeholder *self, char file[PLACEHOLDER_BYTES])
{
    const uint64_t size = htole64(self->size);
    uint32_t checksum;

    memset(file, 0, PLACEHOLDER_BYTES);
    memset(file, ' ', SIZE_AT);
    memcpy(file, SENTENCE, strlen(SENTENCE));
    file[SIZE_AT - 1] = '\n';
    memcpy(file + SIZE_AT, &size, sizeof size);
    file[LENGTH_AT] = (char) self->hash_length;
    memcpy(file + HASH_AT, self->hash, self->hash_length);
    checksum = checksum_of(file);
    memcpy(file + CHECKSUM_AT, &checksum, sizeof checksum);
}

bool
placeholder_unpack(struct placeholder *self, struct view file)
{
    uint32_t checksum;
    uint64_t size;

    if (file.length != PLACEHOLDER_BYTES || !view_begins(file, SENTENCE))
        return false;
    if (!self)
        return true;
    memcpy(&size, file.at + SIZE_AT, sizeof size);
    memcpy(&checksum, file.at + CHECKSUM_AT, sizeof checksum);
    *self = checksum == checksum_of(file.at)
        ? placeholder_of(le64toh(size),
              (struct view){ file.at + HASH_AT, (unsigned char) file.at[LENGTH_AT] })
        : (struct placeholder){ .size = 0 };
    return true;
}

enum outcome
placeholder_refuse_as_content(struct view content, struct report *report)
{
    if (!placeholder_unpack(NULL, content))
        return DONE;
    return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "this file is a placeholder from a primary of knarr, and has no content. Leave it out");
}
