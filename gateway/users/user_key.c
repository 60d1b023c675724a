#include "gateway/users/user_key.h"

#include "base/names/base64.h"
#include "conf/gateway/key_list.h"

#include <openssl/crypto.h>

/* ---- base64url without padding ----------------------------------------------------------- */

static bool
decode(struct view part, char into[256])
{
    char padded[344];
    unsigned char decoded[258];
    ssize_t length;

    if (part.length == 0 || part.length > 340 || part.length % 4 == 1 ||
        memchr(part.at, '=', part.length))
        return false;
    memset(padded, '=', sizeof padded);
    for (size_t i = 0; i < part.length; i++)
        padded[i] = part.at[i] == '-' ? '+' : part.at[i] == '_' ? '/' : part.at[i];
    length = base64_decode(decoded, (struct view){ padded, (part.length + 3) / 4 * 4 });
    if (length <= 0 || length > 255 || memchr(decoded, '\0', (size_t) length))
        return false;
    memcpy(into, decoded, (size_t) length);
    into[length] = '\0';
    return true;
}

/* ---- keys -------------------------------------------------------------------------------- */

/* Return true if the name is safe as a part of a path. */
static bool
is_name(const char *name)
{
    return *name != '_' && *name != '.' && !strchr(name, '/') && !strchr(name, '\\');
}

bool
user_key_parse(const char *key, struct user_key *parsed)
{
    const char *first = strchr(key, '.'), *second = first ? strchr(first + 1, '.') : NULL;

    return second && !strchr(second + 1, '.') &&
        decode((struct view){ key, (size_t) (first - key) }, parsed->account) &&
        decode((struct view){ first + 1, (size_t) (second - first - 1) }, parsed->user) &&
        is_name(parsed->account) && is_name(parsed->user);
}

bool
user_key_name(const char *key, char name[256])
{
    char secret[256];

    if (!decode(view_of(strrchr(key, '.') + 1), secret) ||
        strcspn(secret, ":") != KEY_SECRET_DIGITS || !secret[KEY_SECRET_DIGITS])
        return false;
    strcpy(name, secret + KEY_SECRET_DIGITS + 1);
    return true;
}

bool
keys_are_equal(const char *a, const char *b)
{
    const size_t length = strlen(a);

    return length == strlen(b) && CRYPTO_memcmp(a, b, length) == 0;
}
