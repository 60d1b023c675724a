/*
 * encrypted_bytes - counts the bytes that a program encrypts.
 *
 *     LD_PRELOAD=libencrypted_bytes.so KNARR_ENCRYPTED_BYTES=FILE knarrd ...
 *
 * Replaces the one libcrypto function that does all encryption. FILE has the count after the
 * program ends.
 */

#include <dlfcn.h>
#include <openssl/evp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

typedef int update(EVP_CIPHER_CTX *, unsigned char *, int *, const unsigned char *, int);

static uint64_t encrypted_bytes; /* atomic */

__attribute__((visibility("default"))) int
EVP_CipherUpdate(EVP_CIPHER_CTX *cipher, unsigned char *out, int *out_length,
    const unsigned char *in, int length)
{
    static update *real; /* any thread may set this: the value is always the same */
    update *next = __atomic_load_n(&real, __ATOMIC_RELAXED);
    if (!next) {
        *(void **) &next = dlsym(RTLD_NEXT, "EVP_CipherUpdate");
        __atomic_store_n(&real, next, __ATOMIC_RELAXED);
    }
    if (out && EVP_CIPHER_CTX_is_encrypting(cipher)) /* without `out`: only authenticated */
        __atomic_fetch_add(&encrypted_bytes, (uint64_t) length, __ATOMIC_RELAXED);
    return next(cipher, out, out_length, in, length);
}

__attribute__((destructor)) static void
write_count(void)
{
    const char *const path = getenv("KNARR_ENCRYPTED_BYTES");
    FILE *const out = path ? fopen(path, "w") : NULL;
    if (!out)
        return;
    fprintf(out, "%llu\n",
        (unsigned long long) __atomic_load_n(&encrypted_bytes, __ATOMIC_RELAXED));
    fclose(out);
}
