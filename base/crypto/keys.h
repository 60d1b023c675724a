#ifndef BASE_CRYPTO_KEYS_H
#define BASE_CRYPTO_KEYS_H

/*
 * keys - holds the root keys, reads and writes their files, and derives the keys with which
 * cipher.h encrypts files.
 *
 *     root key ──HKDF, by account──▶ account key ──wraps──▶ file key
 *
 * The first part of a path is its account. Files directly in the root directory and below /_system
 * belong to the account "_system". OpenViking has the same rules.
 *
 * The root keys are in a separate page without core dumps, and without swap where the system allows
 * that. All threads may share a struct keys.
 *
 * A key file has only lines of 64 hexadecimal digits, and a file with anything else is refused.
 */

#include "base/outcome.h"
#include "base/view.h"

#include <stdint.h>

enum { KEY_BYTES = 32 };

/*
 * Where the root key is kept. The header of an encrypted file records this number plus 1, only for
 * information.
 */
enum key_provider { KEY_LOCAL, KEY_VAULT, KEY_VOLCENGINE };

struct keys;

struct keys *keys_new(const uint8_t root[KEY_BYTES], enum key_provider);
struct keys *keys_hold(struct keys *); /* adds a reference, for keys_free() */
void keys_free(struct keys **);

/*
 * Root key 0 encrypts. Later root keys are retired and only decrypt old files. Add retired keys
 * before other threads use the keys. Duplicates are ignored.
 */
enum { ROOTS_MAX = 64 };
void keys_add_retired(struct keys *, const uint8_t root[KEY_BYTES]);
unsigned keys_count(const struct keys *);
struct keys *keys_new_of_root(const struct keys *, unsigned root); /* with only that root key */

/* Identify a root key, without revealing a bit of the key. */
uint64_t keys_id(const struct keys *, unsigned root);
enum key_provider keys_provider(const struct keys *);

const uint8_t *keys_root(const struct keys *, unsigned root); /* only for keys_file.c */

struct view keys_account(const char *path); /* the account of the file */
/* Write the key of an account, as derived from the root key with this number. */
void keys_derive(struct keys *, unsigned root, struct view account, uint8_t key[KEY_BYTES]);

/*
 * Read the root key from a file with 64 hexadecimal digits, and the retired keys from FILE.retired,
 * a key in each line. REFUSED: strangers can read a file (rights_expose_secret()), or the format is
 * wrong. The cause is NOT_FOUND if FILE does not exist.
 */
enum outcome keys_read(const char *file, struct keys **, struct report *);
/*
 * Read an operator's copy in the same way, but with any mode, and also from a pipe. "-" is standard
 * input.
 */
enum outcome keys_read_copy(const char *file, struct keys **, struct report *);
/* Parse a single key. `source` names the text in the report. */
enum outcome keys_parse(struct view text, const char *source, struct keys **, struct report *);
/* Write a key file and its retired keys. ALREADY_EXISTS: the file has another key. */
enum outcome keys_save(const struct keys *, const char *file, struct report *);
/* Return the content of FILE.retired, on the heap; "" without retired keys. */
char *keys_print_retired(const struct keys *);
bool keys_add_retired_text(struct keys *, struct view text); /* false: another format */
/* Create a key file that only its owner can read. ALREADY_EXISTS if the file exists. */
enum outcome keys_make(const char *file, struct report *);
/* Replace the key with a new key, and retire the old key. */
enum outcome keys_rotate(const char *file, struct report *);

#endif
