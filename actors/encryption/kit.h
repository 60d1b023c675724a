#ifndef ACTORS_ENCRYPTION_KIT_H
#define ACTORS_ENCRYPTION_KIT_H
/*
 * kit - the recovery kit: all that a new machine needs, besides the files and the root key.
 *
 *     ov.conf, retired keys, named files ──▶ JSON ──root key──▶ /.knarr-kit-KEY on every backup
 *
 * The kit is encrypted like a small file, also if the server encrypts no other file. So a backup can
 * neither read nor change the settings. docs/reference/manifest.md has the format.
 *
 * The root key is the one thing that the operator must keep elsewhere. The workspace remembers the
 * key whose copy `knarr drill --key` has tested.
 *
 * A recovery refuses a kit whose field `format` has another number.
 */
#include "backends/backend.h"
#include "base/content_hash.h"

struct conf;
struct json_t;
struct keys;

/* An opened kit. */
struct kit {
    char *settings;         /* the text of ov.conf */
    char *file, *workspace; /* their paths on the old machine */
    uint64_t read_ns;       /* when the server read the settings */
    bool encrypts, allows_plain;
    struct json_t *files; /* for kit_files() */
};

/* Return the keys that seal the kit, or the id of the current key; NULL or 0 without a root key. */
struct keys *kit_keys(const struct conf *);
uint64_t kit_key_id(const struct conf *);

/*
 * Collect the kit. If its plain text does not have `hash`, replace `hash` and `sealed`, and return
 * true. Without a root key, `sealed` is empty.
 */
bool kit_seal_if_changed(const struct conf *, uint8_t hash[CONTENT_HASH_BYTES],
    struct bytes *sealed);

/* Read and open the kit of the current key. NOT_FOUND: the place has no kit for that key. */
enum outcome kit_read(struct kit *, struct blocking, struct keys *, struct report *);
/* The same, and add the kit's retired keys. No other thread may use the keys yet. */
enum outcome kit_read_with_keys(struct kit *, struct blocking, struct keys *, struct report *);
/* The two steps of these calls. */
enum outcome kit_read_sealed(struct blocking, const struct keys *, struct bytes *, struct report *);
enum outcome kit_open(struct kit *, struct view sealed, struct keys *, struct report *);
enum outcome kit_open_with_keys(struct kit *, struct view sealed, struct keys *, struct report *);
void kit_fini(struct kit *);

/*
 * A new node of a cluster gets the kit over an encrypted connection: not sealed, and with the root
 * key. *keys is NULL if the leader has no key file.
 */
void kit_print_for_node(const struct conf *, struct bytes *plain);
enum outcome kit_parse_for_node(struct kit *, struct view plain, struct keys **, struct report *);

/*
 * Pass on the content of a named file (conf/named_files.h); or of each file in such a directory,
 * with its `entry`. Stops when `each` returns false, and then returns false.
 */
typedef bool kit_visitor(void *context, const char *entry, struct view content);
bool kit_files(const struct kit *, const char *name, kit_visitor *each, void *context);

/* Return true if the root key is a file, and no drill has tested a copy of that key. */
bool kit_lacks_key_copy(const struct conf *);
enum outcome kit_note_key_copy(const struct conf *, struct report *);

#endif
