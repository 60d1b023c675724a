#include "gateway/users/user_key.h"

#include "base/hex.h"
#include "base/memory.h"
#include "base/names/base64.h"
#include "conf/gateway/key_list.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

static const char *const role_names[] = { [ROLE_USER] = "user", [ROLE_ADMIN] = "admin" };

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

char *
user_key_make(const char *root_key, enum role role, const char *account, const char *user)
{
    char *signed_text =
        memory_print("knarr user key 1%c%s%c%s%c%s", 0, role_names[role], 0, account, 0, user);
    const size_t length =
        strlen("knarr user key 1") + 3 + strlen(role_names[role]) + strlen(account) + strlen(user);
    unsigned char digest[EVP_MAX_MD_SIZE];
    char secret[2 * EVP_MAX_MD_SIZE + 1];
    unsigned digest_length = 0;

    HMAC(EVP_sha256(), root_key, (int) strlen(root_key), (const unsigned char *) signed_text,
        length, digest, &digest_length);
    hex_write(secret, digest, digest_length);
    free(signed_text);
    return http_key_join(account, user, secret);
}

bool
keys_are_equal(const char *a, const char *b)
{
    const size_t length = strlen(a);

    return length == strlen(b) && CRYPTO_memcmp(a, b, length) == 0;
}

enum role
user_key_role(const char *root_key, const char *key, const struct user_key *parsed)
{
    enum role found = ROLE_ANYONE;

    for (enum role role = ROLE_USER; role <= ROLE_ADMIN; role++) {
        char *right = user_key_make(root_key, role, parsed->account, parsed->user);

        if (keys_are_equal(right, key))
            found = role;
        free(right);
    }
    return found;
}
