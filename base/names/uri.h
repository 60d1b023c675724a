#ifndef BASE_NAMES_URI_H
#define BASE_NAMES_URI_H

/*
 * uri - conversion between the URIs of clients and paths.
 *
 *     viking://resources/a.txt   or   /resources/a.txt      account "default"
 *                       ▼ uri_to_path      ▲ path_to_uri
 *              /default/resources/a.txt
 *
 * The first part is a scope: resources, user, agent or session. "~" means user/{user}, and
 * "viking://" is the root directory of the account. A slash at the end is ignored. Variables such
 * as {calendar:today} (base/names/calendar.h) may be anywhere and become dates. A part longer than
 * 255 bytes is shortened: at most 246 bytes of whole UTF-8 characters, "_", and the first 8
 * hexadecimal digits of the SHA-256 of the part. Source: OpenViking v0.4.16, behaviour.
 *
 * Six escapes stand for signs that a name may have and a URI may not:
 *
 *     %23 #     %3F ?     %5C \     %3A : in "C:"     %7B { in "{calendar:"     %25 %
 *
 * Every other percent sign is a part of the name, as in OpenViking: "a%20b" has five characters.
 *
 * s3://photos/2024/a.jpg is /default/buckets/photos/2024/a.jpg. Such a URI has the six escapes, but
 * no variables, and no part is shortened. A part is either a part of a key or an escaped name of
 * base/names/object.h: s3://photos/2024/% is the object "2024/". A name that no key has, such as
 * "%a", is written "%!%a".
 */

#include "base/names/path.h"
#include "base/outcome.h"

#define URI_S3 "s3://"

enum { URI_BYTES_MAX = PATH_BYTES_MAX + 8 };

/*
 * Convert a URI. REFUSED with INVALID_PATH (malformed URI) or PERMISSION_DENIED (path traversal,
 * internal name). The path is legal and ends with a NUL.
 */
enum outcome uri_to_path(struct view uri, struct view account, struct view user,
    char path[PATH_BYTES_MAX + 1], struct report *);

/* The purpose of a request, except reading. */
enum uri_use { URI_FILE, URI_DIRECTORY, URI_REMOVAL, URI_PUT_BACK /* an earlier file */ };

/*
 * Check a request; `path` is the result of uri_to_path for `uri`. Clients cannot remove a scope, or
 * write a file in place of a scope or of a user's directory. Below agent, clients can only create
 * skills, endpoints, tools and payments, and files in these directories.
 *
 * As in OpenViking, URI_FILE refuses '?', "%2F", "%2E" and "%00", but
 * directories may have these signs. Such files can exist, so URI_PUT_BACK accepts the signs, too.
 */
enum outcome uri_permits(enum uri_use, struct view uri, struct view path, struct report *);

/* True for the root of an account and for scopes: both always exist as directories. */
bool path_is_scope(struct view path);

/*
 * Listings, searches and the change feed all leave out the paths for which one of these is true.
 *
 * A client that is confined to its user may not see /{account}/user/{other}, or unfinished uploads.
 */
bool path_is_forbidden_to(struct view path, struct view user);
/*
 * A listing that begins at `start` stays either in the S3 buckets or in viking://, and shows
 * unfinished uploads only on request.
 */
bool path_is_in_other_tree(struct view path, struct view start, bool shows_uploads);

/*
 * Return true if this entry, such as the directory "resources", shows that its parent at the top of
 * a place is an account.
 */
bool name_shows_account(struct view name, bool is_directory);

/*
 * Convert a path. False for paths without a URI: "/", internal names, unknown scopes. Uses
 * ESCAPE_TO_READ.
 */
bool path_to_uri(struct view path, char uri[URI_BYTES_MAX + 1]);

enum uri_escaping {
    ESCAPE_PERCENT, /* only a '%' that would begin one of the six escapes */
    ESCAPE_TO_READ, /* also the signs that no request accepts */
    ESCAPE_TO_WRITE /* also '?', '#', and each '%' that looks like an escape */
};

/* Names, with or without slashes, as a part of a URI; and back. The caller frees the result. */
char *uri_escape(struct view names, enum uri_escaping);
char *uri_unescape(struct view);

/* Write the URI of a path, or the path itself if the path has no URI. */
const char *path_to_uri_or_path(const char *path, char uri[URI_BYTES_MAX + 1]);

#endif
