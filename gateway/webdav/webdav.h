#ifndef GATEWAY_WEBDAV_H
#define GATEWAY_WEBDAV_H

/*
 * webdav - serves the files over WebDAV, to file managers, rclone, cadaver and davfs2 (RFC 4918,
 * class 1 and 2).
 *
 *     /webdav/resources/a%20b.pdf  ◀──▶  viking://resources/a b.pdf
 *
 * A proxy may serve us below a prefix such as /knarr, which it removes from the request's path.
 * The addresses in an answer then need the prefix, and those in Destination and If may have it.
 *
 * A handler calls webdav_begin_change() before it changes anything, so that locks are honoured.
 */

#include "base/bytes.h"
#include "gateway/request/answer.h"
#include "gateway/server/presence.h"
#include "gateway/webdav/lock_table.h"

/* ---- the handlers ------------------------------------------------------------------------ */

void webdav_options(struct request *);
void webdav_get(struct request *);
void webdav_delete(struct request *);
void webdav_mkcol(struct request *);
void webdav_copy_move(struct request *);
void webdav_lock(struct request *);
void webdav_unlock(struct request *);
void webdav_propfind(struct request *);
void webdav_proppatch(struct request *);
void webdav_put(struct request *);

/* ---- webdav/uri.c ------------------------------------------------------------------------- */

/*
 * Like request_webdav_uri(), for a URL or an encoded path, with or without the prefix.  NULL: not
 * below /webdav/.
 */
char *webdav_uri_at(const struct request *, const char *address);
/* Return the URI in the header Destination.  NULL: the error is answered. */
char *webdav_destination(struct request *);
/* Add the percent-encoded path of a URI of the server: the prefix, `root`, and then its names. */
void webdav_add_href(struct bytes *, const struct request *, const char *root, const char *uri,
    bool is_directory);

/* Find out whether a file or a directory has the URI.  IS_UNKNOWN: the error is answered. */
enum presence webdav_lookup(struct request *, const char *uri);
/* Return true if the parent directory of a new file exists.  False: 409 is the answer. */
bool webdav_has_parent(struct request *, const char *uri);

/* ---- webdav/files.c ----------------------------------------------------------------------- */

void webdav_not_allowed(struct request *, const char *reason); /* answers 405 */
void webdav_refuse_condition(struct request *);                /* answers 412 */
/*
 * Return the URI of the request; free() the URI.  NULL: it names the root or a top directory such
 * as /resources, which cannot be changed, and 405 is the answer.
 */
char *webdav_changeable(struct request *);
/* Return true if the call has succeeded; otherwise answer with the error.  Clear the result. */
bool webdav_succeeded(struct request *, enum knarr_outcome, struct knarr_result *, const char *uri);

/*
 * Check the client's conditions for the present file.  False: the error is answered.  A change with
 * the options then succeeds only while the file stays the same.  The options may be NULL.
 */
bool webdav_permits(struct request *, const char *uri, enum presence, struct knarr_write_options *);

/* ---- webdav/propfind.c -------------------------------------------------------------------- */

struct webdav_resource {
    const struct knarr_entry *entry;
    const char *root; /* of its tree, such as WEBDAV_ROOT */
    const char *tag;  /* the ETag of a file */
    bool has_locks;
};

struct webdav_listing;

/*
 * Answer a PROPFIND.  `fill` adds the resource itself, and then its members if they are wanted.
 * False, from either function: the error is answered.
 */
void webdav_answer_listing(struct request *,
    bool (*fill)(struct webdav_listing *, struct request *, bool with_members));
bool webdav_listing_add(struct webdav_listing *, const struct webdav_resource *);

/* ---- webdav/lock.c ------------------------------------------------------------------------ */

/*
 * Check the locks before a change, and grant no new ones against it until webdav_end_changes().
 * Never blocks.  False: 423 is the answer.
 */
bool webdav_begin_change(struct request *, const char *uri, enum lock_reach);
void webdav_end_changes(struct request *);

static inline enum lock_reach
webdav_reach_of_write(enum presence presence)
{
    return presence == IS_FILE || presence == IS_DIRECTORY ? ALTERS_SELF
                                                           : ALTERS_SELF | ALTERS_PARENT;
}

/* End the locks of what a change has removed, as lock_table_forget() does. */
void webdav_forget_locks(const struct request *, const char *uri, enum lock_reach);
/* Return true if a lock with this token covers the URI. */
bool webdav_has_lock(const struct request *, const char *uri, struct view token);
/* Add the value of the property lockdiscovery. */
void webdav_add_locks(struct bytes *, const struct request *, const char *uri);

/* ---- webdav/put.c ------------------------------------------------------------------------- */

/*
 * Return a file's time for the whole seconds of a client; 0: out of range.  The fraction comes from
 * the clock: backups are compared by size and time, so two versions must not have the same time.
 */
uint64_t webdav_time(long long seconds);

/*
 * `take` and `end` of gateway/request/protocol.h.  request->state is the checksum of a PUT so far.
 */
void webdav_put_take(struct request *);
void webdav_put_end(struct request *);

/* ---- webdav/xml.c ------------------------------------------------------------------------- */

enum { WEBDAV_NAMES_MAX = 64 };

#define WINDOWS_PROPERTY "urn:schemas-microsoft-com:\nWin32"
#define WINDOWS_TIME WINDOWS_PROPERTY "LastModifiedTime"

/* The bodies of PROPFIND, PROPPATCH and LOCK. */
struct webdav_body {
    char *names[WEBDAV_NAMES_MAX]; /* "DAV:\ngetetag", or "name" without a namespace */
    size_t count;
    bool wants_names; /* of all properties, without values */
    bool wants_shared_lock;
    struct bytes owner; /* text of <owner>, terminated, or empty */
    struct bytes time;  /* text of WINDOWS_TIME */
};

/*
 * Read and parse the body.  An absent body counts as empty.  False: the XML is wrong, and 400 is
 * the answer.
 */
bool webdav_body_read(struct request *, struct webdav_body *);
void webdav_body_fini(struct webdav_body *);
/* Parse a document, which may come from a hostile client.  Return its problem, or NULL. */
const char *webdav_body_parse(struct webdav_body *, struct view document);

void xml_add_text(struct bytes *, const char *text); /* escaped; any bytes */
/* Add an empty element, for one of the `names` of a struct webdav_body. */
void xml_add_element(struct bytes *, const char *name);

#endif
