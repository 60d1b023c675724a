#ifndef GATEWAY_REQUEST_REQUEST_H
#define GATEWAY_REQUEST_REQUEST_H

/*
 * request - one HTTP request, as a handler sees it.
 *
 *     void fs_stat(struct request *request)
 *     {
 *         const char *uri = request_query(request, "uri");
 *         ...knarr_stat(request->knarr, uri, ...)...
 *         answer_result(request, object);
 *     }
 *
 * A handler is a row of gateway/routes/routes.def.  It runs in a job thread, where it may block on
 * the server, and gives exactly one answer (answer.h).  It never waits for the client: the body
 * arrives before the handler begins, and the answer leaves after the handler returns.
 *
 * "The error is answered" means, here and in the gateway's other headers, that a function has
 * already set the error as the answer. Its caller only has to clean up and return.
 *
 * Texts stay valid until the end of the request, after the last byte of the answer.
 */

#include "base/names/uri.h"
#include "base/outcome.h"
#include "base/privacy.h"
#include "base/sums/sums.h"
#include "base/view.h"
#include "client/knarr.h"
#include "conf/gateway/key_list.h"
#include "gateway/core/upload.h"

#include <jansson.h>

struct gateway; /* gateway/core/context.h: the configuration, and the state that requests share */

/* Each role has the rights of those before it.  A reader is a user with a read-only key. */
enum role { ROLE_ANYONE, ROLE_READER, ROLE_USER, ROLE_ADMIN, ROLE_ROOT };

struct identity {
    char *account, *user;
    enum role role;
    struct visitor visitor; /* for private folders; zeros: nobody */
};

/* The key on which a request depends: gateway/users/credential.h. */
struct credential {
    char *name;            /* of the entry; NULL: the request needs no entry */
    struct listed_key key; /* key.record NULL: the list must lack the entry */
    bool wants_list, has_asked;
};

struct request {
    struct gateway *gateway;
    const char *method; /* "GET"; the handler of GET also gets "HEAD" */
    const char *path;   /* decoded: "/webdav/a b" */
    const char *rest;   /* the part of the path for the `*` in the pattern, or "" */
    const char *text;   /* the text in the route's row, or NULL */
    struct identity identity;
    struct credential credential;
    struct knarr *knarr;  /* connected to the server as `identity`; NULL in INLINE routes */
    json_t *json;         /* the body, for JSON_BODY: always an object */
    struct upload upload; /* the body, for FILE_BODY */
    struct relay *relay;  /* if set, `upload` has only the body's end: gateway/server/relay.h */

    struct direct_file {
        struct sums sums;
        uint64_t version; /* for a read from the server */
    } direct;             /* the last file of direct_open() */

    void *state;               /* of the protocol */
    struct exchange *exchange; /* private: gateway/request/exchange.h */
};

/* Return a decoded parameter of the query, or NULL.  The last parameter with the name counts. */
const char *request_query(const struct request *, const char *name);
/* Return the next parameter with the name; begin with *at = 0.  NULL at the end. */
const char *request_query_next(const struct request *, const char *name, size_t *at);
/* Return a header, or NULL.  Ignore the case of the name. */
const char *request_header(const struct request *, const char *name);
/* Return the name of the first header that begins with the prefix, in any case; or NULL. */
const char *request_header_beginning(const struct request *, const char *prefix);
/* Return true if the test holds for a line of a header that may have several lines. */
bool request_any_header(const struct request *, const char *name,
    bool (*test)(const char *value, const char *arg), const char *arg);

/*
 * Read typed parameters, from the query or from the JSON body.  An absent parameter, or null, keeps
 * the default.  False: the parameter is wrong, and the error is answered, so the handler returns.
 * Only the text `content` may have a NUL.
 */
bool request_text(struct request *, const char *name, const char **value);   /* required */
bool request_option(struct request *, const char *name, const char **value); /* keeps the default */
bool request_flag(struct request *, const char *name, bool *value);
bool request_number(struct request *, const char *name, int64_t *value);
bool request_seconds(struct request *, const char *name, double *value); /* not negative */
/* Read an option with one of the words in `choices`, which are separated by blanks. */
bool request_choice(struct request *, const char *name, const char *choices, const char **value);

/*
 * Refuse members other than `names`, which are separated by blanks; or refuse an access list.  A
 * member that would change the outcome is never ignored.  `object` is request.json, or an object in
 * the body.  False: the error is answered.
 */
bool request_has_only(struct request *, const char *names);
bool request_has_no_acl(struct request *, const json_t *object);

/*
 * Announce that the answer needs so many more bytes, in memory or in a temporary file. A handler
 * that read-only keys may use must do so if its answer can be large (gateway/core/budget.h).
 * False: the error is answered.
 */
bool request_hold(struct request *, size_t bytes);

/*
 * Return the canonical form of a URI, as in listings: with "~" and dates filled in, and without a
 * final slash.  An invalid URI stays unchanged, so that the server reports the reason. free() the
 * result.
 */
char *request_canonical(const struct request *, const char *uri);

/* Join a URI and a part of a listed URI, with the escapes that a write needs. free() the result. */
char *writable_uri(const char *directory, const char *below);

#define WEBDAV_ROOT "/webdav"
/*
 * Return the one URI of a decoded path below /webdav, with the escapes for a write; free() the URI.
 */
char *request_webdav_uri(const struct request *, const char *path);

/*
 * Run the server's checks of a name, for a handler that must know the result before its first
 * change.
 */
enum outcome request_may_create(const struct request *, const char *uri, enum uri_use,
    struct report *);

/*
 * Return true if the result says "not found" about a directory that OpenViking creates by itself.
 * The handler should then treat the directory as empty.
 */
bool request_is_preset(const struct request *, const char *uri, const struct knarr_result *);

#endif
