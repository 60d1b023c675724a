#include "base/crypto/keys.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/kdf.h>
#include <openssl/params.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <uthash.h>

enum { ACCOUNTS_MAX = 256 }; /* cached keys; keys of further accounts are derived for each use */

struct account {
    UT_hash_handle hh; /* by the number of the root key and the account */
    uint8_t key[KEY_BYTES];
    char name[];
};

struct keys {
    uint8_t (*roots)[KEY_BYTES]; /* in a separate page */
    uint64_t ids[ROOTS_MAX];
    unsigned count;
    enum key_provider provider;
    atomic_uint references;
    pthread_mutex_t mutex;
    struct account *accounts;
};

enum { PAGE_BYTES = 4096 };

/* Derive a key with HKDF-SHA256, which can fail only for lack of memory. */
static void
derive(const uint8_t root[KEY_BYTES], const char *salt, struct view info, uint8_t *key,
    size_t length)
{
    EVP_KDF *kdf = EVP_KDF_fetch(NULL, "HKDF", NULL);
    EVP_KDF_CTX *context = EVP_KDF_CTX_new(kdf);
    const OSSL_PARAM parameters[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, (char *) "SHA256", 0),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, (void *) (uintptr_t) root, KEY_BYTES),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_SALT, (void *) (uintptr_t) salt,
            strlen(salt)),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_INFO, (void *) (uintptr_t) info.at,
            info.length),
        OSSL_PARAM_construct_end(),
    };

    if (!context || EVP_KDF_derive(context, key, length, parameters) != 1)
        memory_exhausted();
    EVP_KDF_CTX_free(context);
    EVP_KDF_free(kdf);
}

void
keys_add_retired(struct keys *keys, const uint8_t root[KEY_BYTES])
{
    uint8_t id[sizeof *keys->ids];
    uint64_t number = 0;

    derive(root, "knarr-key-id-v1", view_of(""), id, sizeof id);
    for (size_t i = 0; i < sizeof id; i++)
        number = number << 8 | id[i];
    for (unsigned i = 0; i < keys->count; i++)
        if (keys->ids[i] == number)
            return;
    if (keys->count == ROOTS_MAX)
        return;
    memcpy(keys->roots[keys->count], root, KEY_BYTES);
    keys->ids[keys->count++] = number;
}

struct keys *
keys_new(const uint8_t root[KEY_BYTES], enum key_provider provider)
{
    struct keys *keys = memory_new(sizeof *keys);
    void *page = mmap(NULL, PAGE_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    if (page == MAP_FAILED)
        memory_exhausted();
    mlock(page, PAGE_BYTES); /* may fail: the limit for locked memory can be 0 */
    madvise(page, PAGE_BYTES, MADV_DONTDUMP);
    keys->roots = page;
    keys_add_retired(keys, root);
    keys->provider = provider;
    keys->references = 1;
    pthread_mutex_init(&keys->mutex, NULL);
    return keys;
}

struct keys *
keys_new_of_root(const struct keys *keys, unsigned root)
{
    return keys_new(keys->roots[root], keys->provider);
}

struct keys *
keys_hold(struct keys *keys)
{
    if (keys)
        atomic_fetch_add(&keys->references, 1);
    return keys;
}

void
keys_free(struct keys **freed)
{
    struct keys *keys = *freed;
    struct account *account, *next;

    *freed = NULL;
    if (!keys || atomic_fetch_sub(&keys->references, 1) > 1)
        return;
    HASH_ITER(hh, keys->accounts, account, next)
    {
        HASH_DEL(keys->accounts, account);
        OPENSSL_cleanse(account->key, KEY_BYTES);
        free(account);
    }
    OPENSSL_cleanse(keys->roots, PAGE_BYTES);
    munmap(keys->roots, PAGE_BYTES);
    pthread_mutex_destroy(&keys->mutex);
    free(keys);
}

unsigned
keys_count(const struct keys *keys)
{
    return keys->count;
}

uint64_t
keys_id(const struct keys *keys, unsigned root)
{
    return keys->ids[root];
}

const uint8_t *
keys_root(const struct keys *keys, unsigned root)
{
    return keys->roots[root];
}

enum key_provider
keys_provider(const struct keys *keys)
{
    return keys->provider;
}

struct view
keys_account(const char *path)
{
    const char *first = path_origin(path) + 1;
    const size_t length = strcspn(first, "/");

    return first[length] == '/' ? (struct view){ first, length } : view_of("_system");
}

/* ---- account keys --------------------------------------------------------------------- */

static void
derive_account(const struct keys *keys, unsigned root, struct view account, uint8_t key[KEY_BYTES])
{
    char *info = memory_print("openviking:kek:v1:%.*s", VIEW(account));

    derive(keys->roots[root], "openviking-kek-salt-v1", view_of(info), key, KEY_BYTES);
    free(info);
}

static struct account *
account_new(struct keys *keys, unsigned root, struct view account, const char *name)
{
    const size_t length = strlen(name);
    struct account *made = memory_new(sizeof *made + length + 1);

    memcpy(made->name, name, length);
    derive_account(keys, root, account, made->key);
    HASH_ADD_STR(keys->accounts, name, made);
    return made;
}

void
keys_derive(struct keys *keys, unsigned root, struct view account, uint8_t key[KEY_BYTES])
{
    char *name = memory_print("%u/%.*s", root, VIEW(account));
    struct account *known;

    pthread_mutex_lock(&keys->mutex);
    HASH_FIND_STR(keys->accounts, name, known);
    if (!known && HASH_COUNT(keys->accounts) < ACCOUNTS_MAX)
        known = account_new(keys, root, account, name);
    if (known)
        memcpy(key, known->key, KEY_BYTES);
    else
        derive_account(keys, root, account, key);
    pthread_mutex_unlock(&keys->mutex);
    free(name);
}
