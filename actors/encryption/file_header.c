#include "actors/encryption/file_header.h"

#include "backends/place/place.h"

enum outcome
file_header_read(struct file_header *self, struct blocking place, const char *path,
    uint64_t plain_size, struct report *report)
{
    struct reading reading = { .path = path,
        .into = self->bytes,
        .length = sizeof self->bytes,
        .shows_damage = true,
        .wants_stored = true };
    const enum outcome outcome = blocking_read(place, &reading, report);
    const bool is_plain = reading.stored_size == 0 && reading.entry.size == plain_size;

    self->view = (struct view){ self->bytes, reading.got };
    if (outcome != DONE || is_plain || reading.got < CIPHER_HEADER ||
        !cipher_is_encrypted(self->view))
        self->view.length = 0;
    return outcome;
}

unsigned
file_header_root(struct keys *keys, const char *owner, struct view header)
{
    struct file_key key;
    struct report ignored;
    unsigned root;

    if (header.length != CIPHER_HEADER)
        return KEY_NONE;
    root = file_key_unwrap(keys, owner, header.at, &key, &ignored) == DONE ? key.root : KEY_UNKNOWN;
    file_key_erase(&key);
    return root;
}

enum outcome
file_header_check(struct keys *keys, const char *owner, struct view header, bool *is_retired,
    struct report *report)
{
    return place_try_keys(&(struct encrypted_args){ .keys = keys }, owner, header, is_retired,
        report);
}
