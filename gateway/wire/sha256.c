#include "gateway/wire/sha256.h"

#include "base/memory.h"

#include <stdio.h>
#include <string.h>

EVP_MD_CTX *
sha256_new(void)
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();

    if (!context || EVP_DigestInit_ex(context, EVP_sha256(), NULL) != 1)
        memory_exhausted();
    return context;
}

void
sha256_finish(EVP_MD_CTX *take_context, char text[SHA256_TEXT])
{
    unsigned char digest[EVP_MAX_MD_SIZE];

    EVP_DigestFinal_ex(take_context, digest, NULL);
    EVP_MD_CTX_free(take_context);
    for (size_t i = 0; i < 32; i++)
        snprintf(text + 2 * i, 3, "%02x", digest[i]);
}

bool
sha256_is_text(const char *text)
{
    return strlen(text) == SHA256_TEXT - 1 && strspn(text, "0123456789abcdef") == SHA256_TEXT - 1;
}
