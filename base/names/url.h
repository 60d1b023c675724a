#ifndef BASE_NAMES_URL_H
#define BASE_NAMES_URL_H

/*
 * url - splits a URL into its parts, with uriparser, and keeps its login out of messages.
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

/* The parts of SCHEME://USER:PASSWORD@HOST:PORT/PATH?QUERY. They point into the text. */
struct url {
    struct view scheme;
    struct view login;     /* with its '@'; or empty */
    struct view authority; /* HOST or HOST:PORT */
    struct view host;      /* an IPv6 address has no brackets */
    const char *rest;      /* from the path on, which is not checked */
};

/* Return false, with empty parts, for NULL and for a text without a valid scheme, host and port. */
bool url_parse(const char *text, struct url *);
/* Return true for a valid URL with the scheme http or https. */
bool url_is_http(const char *text);
/* Return the port of an http:// or https:// address, which may be the default of its scheme. */
unsigned url_port(const char *url);
/* Return only the authority. */
struct view url_authority(const char *url);
/* Return true for an http:// or https:// address with a login, and false for any other text. */
bool url_has_login(const char *text);

/* Remove the login in place, if there is one. Returns `url`. */
char *url_drop_login(char *url);

/* Return the address without its login. The text is valid until the end of the statement. */
struct public_url url_public(const char *url);

#endif
