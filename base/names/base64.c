#include "base/names/base64.h"

#include <openssl/evp.h>

#include "base/memory.h"

void
base64_encode(char *text, const void *bytes, size_t count)
{
    EVP_EncodeBlock((unsigned char *) text, bytes, (int) count);
}

char *
base64_text(struct view bytes)
{
    char *text = memory_new((bytes.length + 2) / 3 * 4 + 1);

    base64_encode(text, bytes.at, bytes.length);
    return text;
}

ssize_t
base64_decode(void *bytes, struct view text)
{
    int padded;

    if (text.length == 0)
        return 0;
    padded = EVP_DecodeBlock(bytes, (const unsigned char *) text.at, (int) text.length);
    if (padded <= 0)
        return -1;
    /* OpenSSL counts a byte for each '='. */
    return padded - (text.at[text.length - 1] == '=') - (text.at[text.length - 2] == '=');
}
