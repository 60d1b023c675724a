/*
 * kit_fuzz - any bytes as the plain text of a recovery kit.
 *
 * The fuzzer encrypts the bytes with the root key, as an intruder on the server can. Whatever the
 * kit says, the operator's key stays the current key, and no file leaves its directory.
 */

#include "actors/encryption/kit.h"
#include "backends/place/place.h"
#include "base/crypto/cipher.h"
#include "tests/check.h"

#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool
check_entry(void *context, const char *entry, struct view content)
{
    (void) context;
    check(!entry || (entry[0] && entry[0] != '.' && !strchr(entry, '/')));
    check(content.at[content.length] == '\0');
    return true;
}

static void
check_and_close(struct kit *kit)
{
    static const char *const names[] = { "workers", "keys", "cluster.key", "ov.conf" };

    check(kit->settings && kit->file && kit->workspace);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        kit_files(kit, names[i], check_entry, NULL);
    kit_fini(kit);
}

static void
read_from_backup(struct view plain)
{
    struct keys *keys = keys_new((const uint8_t[KEY_BYTES]){ 1 }, KEY_LOCAL);
    const uint64_t id = keys_id(keys, 0);
    struct blocking place = { backend_kind_find("memory"), NULL, NULL };
    struct bytes sealed = { NULL, 0, 0 };
    struct kit kit = { .settings = NULL };
    char path[KIT_PATH_BYTES];
    struct report report;

    cipher_encrypt(keys, "/.knarr-kit/kit", plain, &sealed);
    check(place.kind->open(&place.backend, &(struct backend_args){ .name = "b", .place = "kit" },
              &report) == DONE);
    check(blocking_change(place,
              &(struct change){ .kind = PUT,
                  .path = kit_path(path, id),
                  .seq = 1,
                  .size = sealed.length,
                  .mode = 0600 },
              sealed.at, &report) == DONE);
    if (kit_read_with_keys(&kit, place, keys, &report) == DONE)
        check_and_close(&kit);
    check(keys_id(keys, 0) == id && keys_count(keys) <= ROOTS_MAX);
    place.kind->close(&place.backend);
    bytes_free(&sealed);
    keys_free(&keys);
}

static void
read_from_leader(struct view plain)
{
    struct kit kit = { .settings = NULL };
    struct report report;
    struct keys *keys;

    if (kit_parse_for_node(&kit, plain, &keys, &report) == DONE)
        check_and_close(&kit);
    kit_fini(&kit);
    keys_free(&keys);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct view plain = { (const char *) data, size };

    if (size > 0) {
        read_from_backup(plain);
        read_from_leader(plain);
    }
    return 0;
}
