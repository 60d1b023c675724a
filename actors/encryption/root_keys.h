#ifndef ACTORS_ENCRYPTION_ROOT_KEYS_H
#define ACTORS_ENCRYPTION_ROOT_KEYS_H

/*
 * root_keys - questions about the root keys of a workspace. No answer reveals a key.
 *
 * Key 0 is current, and encrypts. Later keys are retired, and only decrypt. The keys of a workspace
 * without encryption are NULL.
 */

#include "base/crypto/keys.h"

/* The numbers after the root keys: for a plain file, and for a file that no key decrypts. */
enum { KEY_NONE = ROOTS_MAX, KEY_UNKNOWN, KEY_COUNTS };

/* A key as `knarr key audit` shows it. */
struct root_key_label {
    const char *role; /* "current", "retired" or "other" */
    char id[17];      /* hexadecimal digits, "none" or "unknown" */
};

struct root_key_label root_keys_label(const struct keys *, unsigned number);
/* Return true if the current key or a retired key has this id, or if the id is 0: no key. */
bool root_keys_include(const struct keys *, uint64_t id);
/* Return a number that changes with the set of keys; 0 without keys. */
uint64_t root_keys_set_id(const struct keys *);
bool root_keys_have_retired(const struct keys *);
/* Return true if a reload has added or dropped retired keys. The current key needs a restart. */
bool root_keys_have_changed(const struct keys *before, const struct keys *after);

#endif
