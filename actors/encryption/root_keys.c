#include "actors/encryption/root_keys.h"

#include <inttypes.h>
#include <stdio.h>

struct root_key_label
root_keys_label(const struct keys *keys, unsigned number)
{
    struct root_key_label label = { .role = number == 0 ? "current" : "retired" };

    if (number == KEY_NONE)
        return (struct root_key_label){ "other", "none" };
    if (number == KEY_UNKNOWN)
        return (struct root_key_label){ "other", "unknown" };
    snprintf(label.id, sizeof label.id, "%016" PRIx64, keys_id(keys, number));
    return label;
}

bool
root_keys_include(const struct keys *keys, uint64_t id)
{
    for (unsigned i = 0; keys && i < keys_count(keys); i++)
        if (keys_id(keys, i) == id)
            return true;
    return id == 0;
}

uint64_t
root_keys_set_id(const struct keys *keys)
{
    uint64_t id = 0;

    for (unsigned root = 0; keys && root < keys_count(keys); root++)
        id ^= keys_id(keys, root);
    return id;
}

bool
root_keys_have_changed(const struct keys *before, const struct keys *after)
{
    return before && keys_count(before) != keys_count(after);
}

bool
root_keys_have_retired(const struct keys *keys)
{
    return keys_count(keys) > 1;
}
