/*
 * put - PUT, with the checksums and times of ownCloud's clients.
 *
 * A large body goes to the server while it arrives (gateway/server/relay.h).  So the request is checked
 * twice: before the first bytes leave, and after the last, because much can change in between.
 */

#include "gateway/http/quick.h"
#include "gateway/request/conditions.h"
#include "gateway/server/direct.h"
#include "gateway/server/relay.h"
#include "gateway/users/access.h"
#include "gateway/webdav/webdav.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"

#include <openssl/evp.h>
#include <stdio.h>
#include <strings.h>

enum { CREATED = 201, NO_CONTENT = 204 };

static const long long SECONDS_MAX = 1LL << 33; /* the year 2242 */
static const uint64_t NS_PER_SECOND = 1000000000;

/*
 * Return the hash of the buffers so far, for a checksum of ownCloud's clients: "SHA1:3f78...".  NULL:
 * the request has none, or one of a kind other than SHA1 and MD5.
 */
static EVP_MD_CTX *
hash_of(struct request *request)
{
    const char *expected = request_header(request, "OC-Checksum");
    const EVP_MD *kind = !expected               ? NULL
        : strncasecmp(expected, "SHA1:", 5) == 0 ? EVP_sha1()
        : strncasecmp(expected, "MD5:", 4) == 0  ? EVP_md5()
                                                 : NULL;

    if (kind && !request->state) {
        request->state = EVP_MD_CTX_new();
        if (!request->state || EVP_DigestInit_ex(request->state, kind, NULL) != 1)
            memory_exhausted();
    }
    return request->state;
}

/* Finish a copy of the hash with the last buffer.  The handler may run twice. */
static bool
has_checksum(const EVP_MD_CTX *so_far, const struct bytes *last, const char *expected)
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    unsigned char digest[EVP_MAX_MD_SIZE];
    char found[2 * EVP_MAX_MD_SIZE + 1] = "";
    unsigned length = 0;

    if (!context || EVP_MD_CTX_copy_ex(context, so_far) != 1)
        memory_exhausted();
    EVP_DigestUpdate(context, last->at, last->length);
    EVP_DigestFinal_ex(context, digest, &length);
    EVP_MD_CTX_free(context);
    for (unsigned i = 0; i < length; i++)
        snprintf(found + 2 * i, 3, "%02x", digest[i]);
    return strcasecmp(strchr(expected, ':') + 1, found) == 0;
}

uint64_t
webdav_time(long long seconds)
{
    if (seconds == 0 || seconds < mtime_seconds(MTIME_MIN) || seconds > SECONDS_MAX)
        return 0;
    return (uint64_t) seconds * NS_PER_SECOND + clock_wall_ns() % NS_PER_SECOND;
}

/* Return the file's time on the client's disk; 0: unknown. */
static uint64_t
time_of(const struct request *request)
{
    const char *text = request_header(request, "X-OC-Mtime");

    return text ? webdav_time(strtoll(text, NULL, 10)) : 0;
}

/* Verify OC-Checksum.  False: the checksum is wrong, and the error is answered. */
static bool
is_intact(struct request *request)
{
    const char *checksum = request_header(request, "OC-Checksum");
    const EVP_MD_CTX *hash = hash_of(request);

    if (!hash || has_checksum(hash, &request->upload.buffer, checksum))
        return true;
    answer_error(request, CAUSE_INVALID_ARGUMENT, NULL,
        "%s: the bytes do not have the checksum %s: send the file again", request->path, checksum);
    return false;
}

static void
end_put(struct request *request, const char *uri, struct knarr_result *result, int status)
{
    if (!webdav_succeeded(request, result->outcome, result, uri))
        return;
    answer_empty(request, status);
    if (time_of(request) > 0)
        answer_header(request, "X-OC-MTime", "accepted");
}

static bool
is_taken(const struct knarr_result *result)
{
    return strcmp(result->cause, cause_name(CAUSE_ALREADY_EXISTS)) == 0 ||
        strcmp(result->cause, cause_name(CAUSE_IS_A_DIRECTORY)) == 0;
}

static struct knarr_write_options
options_for(const struct request *request, enum knarr_write_mode how)
{
    return (struct knarr_write_options){ .how = how, .mtime_ns = time_of(request) };
}

static void
put(struct request *request, const char *uri, const struct knarr_write_options *options,
    struct knarr_result *result)
{
    request->upload.read = 0;
    knarr_put(request->knarr, uri, upload_size(&request->upload), upload_more, &request->upload,
        options, result);
}

/* Answer after an attempt to create the file.  If the file exists, give no answer yet. */
static void
end_creation(struct request *request, const char *uri, struct knarr_result *result)
{
    if (is_taken(result))
        knarr_result_clear(result);
    else
        end_put(request, uri, result, CREATED);
}

static void
end_replacement(struct request *request, const char *uri, struct knarr_result *result)
{
    end_put(request, uri, result, NO_CONTENT);
}

static bool
has_cached_parent(const struct request *request, const char *uri)
{
    char *parent = memory_copy(uri, (size_t) (strrchr(uri, '/') - uri));
    const enum presence presence = direct_lookup(request, parent);

    free(parent);
    return presence == IS_DIRECTORY;
}

/* Begin a change on a guess about the file.  If a lock is in the way, a lookup must decide. */
static bool
begin_on_guess(struct request *request, const char *uri, enum presence guess)
{
    if (webdav_begin_change(request, uri, webdav_reach_of_write(guess)))
        return true;
    answer_forget(request);
    return false;
}

/* Begin a simple PUT in the HTTP thread.  A job does the other cases. */
static void
put_quickly(struct request *request, const char *uri)
{
    const struct view content = { request->upload.buffer.at, request->upload.buffer.length };
    const enum presence presence = direct_lookup(request, uri);
    const bool replaces = presence == IS_FILE;
    const struct knarr_write_options options =
        options_for(request, replaces ? KNARR_REPLACE : KNARR_CREATE);

    if (!conditions_are_given(request) &&
        (replaces || (presence == IS_UNKNOWN && has_cached_parent(request, uri))) &&
        begin_on_guess(request, uri, presence))
        quick_write(request, uri, content, &options, replaces ? end_replacement : end_creation);
}

/*
 * Try to create a file that the gateway does not see, without a lookup at the server: most files
 * are new.  A relay has no second attempt, so it needs the lookup.  Return true if the request is answered.
 */
static bool
put_new(struct request *request, const char *uri)
{
    const struct knarr_write_options options = options_for(request, KNARR_CREATE);
    struct knarr_result result;
    bool is_answered;

    if (request->relay || direct_lookup(request, uri) != IS_UNKNOWN ||
        conditions_are_given(request) || !begin_on_guess(request, uri, IS_ABSENT))
        return false;
    if (!webdav_has_parent(request, uri))
        return true;
    put(request, uri, &options, &result);
    is_answered = !is_taken(&result);
    end_creation(request, uri, &result);
    return is_answered;
}

/*
 * Check the present file, its directory, the client's conditions and the locks, and set the options
 * of the write.  IS_UNKNOWN: the error is answered.
 */
static enum presence
check_target(struct request *request, const char *uri, struct knarr_write_options *options)
{
    const enum presence presence = webdav_lookup(request, uri);

    *options = options_for(request, KNARR_REPLACE);
    if (presence == IS_DIRECTORY)
        webdav_not_allowed(request, "a directory is not replaced by a file");
    else if (presence != IS_UNKNOWN && webdav_permits(request, uri, presence, options) &&
        (presence == IS_FILE || webdav_has_parent(request, uri)) &&
        webdav_begin_change(request, uri, webdav_reach_of_write(presence)))
        return presence;
    return IS_UNKNOWN;
}

static void
put_after_lookup(struct request *request, const char *uri)
{
    struct knarr_write_options options;
    const enum presence presence = check_target(request, uri, &options);
    struct knarr_result result;

    if (presence == IS_UNKNOWN)
        return;
    if (!request->relay) {
        put(request, uri, &options, &result);
    } else if (!relay_finish(request, uri, &options, &result)) {
        webdav_refuse_condition(request);
        return;
    }
    end_put(request, uri, &result, presence == IS_ABSENT ? CREATED : NO_CONTENT);
}

static void
put_intact(struct request *request, const char *uri)
{
    if (!request->knarr)
        put_quickly(request, uri);
    else if (!put_new(request, uri))
        put_after_lookup(request, uri);
}

/* Return the URI of the request; free() the URI.  NULL: no PUT can succeed, and that is answered. */
static char *
uri_of(struct request *request)
{
    char *uri = webdav_changeable(request);

    if (!uri)
        return NULL;
    if (request->path[strlen(request->path) - 1] == '/')
        webdav_not_allowed(request, "a directory is not replaced by a file");
    else if (request_header(request, "Content-Range")) /* RFC 9110, section 14.5 */
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL,
            "%s: PUT takes no Content-Range: send the whole file", request->path);
    else
        return uri;
    free(uri);
    return NULL;
}

void
webdav_put(struct request *request)
{
    char *uri = uri_of(request);

    if (uri && is_intact(request))
        put_intact(request, uri);
    free(uri);
}

/* A slow upload keeps nobody from locking the file: it is refused at its end instead. */
static bool
choose_file(struct request *request, struct destination *to)
{
    bool is_chosen;

    to->uri = access_admits(request) ? uri_of(request) : NULL;
    is_chosen = to->uri && check_target(request, to->uri, &to->options) != IS_UNKNOWN;
    webdav_end_changes(request);
    return is_chosen;
}

void
webdav_put_take(struct request *request)
{
    const struct upload *body = &request->upload;
    const uint64_t size = body->expected > 0 ? body->expected : KNARR_SIZE_UNKNOWN;
    EVP_MD_CTX *hash = hash_of(request);
    struct knarr_result result;
    char *uri;

    if (hash)
        EVP_DigestUpdate(hash, body->buffer.at, body->buffer.length);
    if (relay_take(request, size, choose_file, &result) || result.outcome == KNARR_DONE)
        return;
    uri = request_webdav_uri(request, request->path);
    webdav_succeeded(request, result.outcome, &result, uri);
    free(uri);
}

void
webdav_put_end(struct request *request)
{
    EVP_MD_CTX_free(request->state);
}
