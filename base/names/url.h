#ifndef BASE_NAMES_URL_H
#define BASE_NAMES_URL_H

/*
 * url - keeps the login of an address out of messages.
 *
 *     https://USER:PASSWORD@HOST/PATH  ──▶  https://HOST/PATH
 *
 * The user goes as well, because it may be a token. People rarely escape a password, so it may
 * contain '@' and '/'. The scheme may be missing.
 */

#include "base/view.h"

#include <stdbool.h>

enum { PUBLIC_URL_BYTES = 1024 };

struct public_url {
    char text[PUBLIC_URL_BYTES];
};

/*
 * Return "HOST:PORT" of "SCHEME://HOST:PORT/PATH". Empty for NULL, and for a text without a scheme.
 */
struct view url_authority(const char *url);
/* Return true for an http:// or https:// address with a login, and false for any other text. */
bool url_has_login(const char *text);

/* Remove the login in place, if there is one. Returns `url`. */
char *url_drop_login(char *url);

/* Return the address without its login. The text is valid until the end of the statement. */
struct public_url url_public(const char *url);

#endif
