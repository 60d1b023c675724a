#include "base/names/uri.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/names/calendar.h"
#include "base/names/object.h"
#include "base/names/utf8.h"

#include <ctype.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>

#define SCHEME "viking://"
#define VARIABLE "{calendar:"
#define KEYLESS "%!" /* in a URI, before a name that no key has */
#define SCOPES "resources, user, agent, session"

enum {
    PRINTED_BYTES = 160,
    DIGEST_BYTES = 4,
    SHORTENED_BYTES = NAME_BYTES_MAX - 1 - 2 * DIGEST_BYTES
};

/* A path under construction. */
struct building {
    struct view uri; /* for messages */
    char *path;
    size_t length;
};

static bool
is_one_of(struct view word, const char *const *words)
{
    for (; *words; words++)
        if (view_is(word, *words))
            return true;
    return false;
}

/* The URI for a message: printable and shortened. */
static const char *
printable(struct view uri, char into[PRINTED_BYTES + 4])
{
    size_t length = uri.length < PRINTED_BYTES ? uri.length : PRINTED_BYTES;

    for (size_t i = 0; i < length; i++)
        into[i] = uri.at[i] ? uri.at[i] : '?';
    while (length < uri.length && length > 0 && ((unsigned char) uri.at[length] & 0xc0) == 0x80)
        length--; /* never cut a UTF-8 character */
    strcpy(into + length, length < uri.length ? "..." : "");
    utf8_make_printable(into);
    return into;
}

static enum outcome
invalid(struct view uri, const char *reason, struct report *report)
{
    char text[PRINTED_BYTES + 4];

    return report_set(report, REFUSED, CAUSE_INVALID_PATH, "Invalid URI: %s (%s)",
        printable(uri, text), reason);
}

static enum outcome
denied(struct view uri, const char *reason, struct report *report)
{
    char text[PRINTED_BYTES + 4];

    return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED, "Access denied for %s (%s)",
        printable(uri, text), reason);
}

static enum outcome
unsafe(struct view uri, const char *what, struct report *report)
{
    char text[PRINTED_BYTES + 4];

    return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED, "Unsafe URI traversal: %s (%s)",
        printable(uri, text), what);
}

/* ---- escapes ---------------------------------------------------------------- */

/* The byte of the "%XX" at position i; -1 without such a text. */
static int
escape_at(struct view text, size_t i)
{
    if (i + 2 >= text.length || text.at[i] != '%' || !isxdigit((unsigned char) text.at[i + 1]) ||
        !isxdigit((unsigned char) text.at[i + 2]))
        return -1;
    return (int) strtol((const char[]){ text.at[i + 1], text.at[i + 2], '\0' }, NULL, 16);
}

/* Return true for the six escaped signs. '/' and '.' have no escape, so a path keeps its parts. */
static bool
has_own_escape(int byte)
{
    return byte > 0 && strchr("#?\\:{%", byte);
}

static bool
needs_escape(struct view names, size_t i, enum uri_escaping escaping)
{
    const char *at = names.at + i;

    if (*at == '%')
        return escaping == ESCAPE_TO_WRITE ? escape_at(names, i) >= 0
                                           : has_own_escape(escape_at(names, i));
    if (escaping == ESCAPE_PERCENT)
        return false;
    if (*at == ':')
        return i >= 1 && isalpha((unsigned char) at[-1]) && (i == 1 || at[-2] == '/');
    if (*at == '{')
        return names.length - i >= strlen(VARIABLE) && memcmp(at, VARIABLE, strlen(VARIABLE)) == 0;
    return *at == '\\' || (escaping == ESCAPE_TO_WRITE && (*at == '#' || *at == '?'));
}

char *
uri_escape(struct view names, enum uri_escaping escaping)
{
    char *escaped = memory_new(3 * names.length + 1), *end = escaped;

    for (size_t i = 0; i < names.length; i++)
        if (needs_escape(names, i, escaping))
            end += snprintf(end, 4, "%%%02X", (unsigned char) names.at[i]);
        else
            *end++ = names.at[i];
    return escaped;
}

char *
uri_unescape(struct view text)
{
    char *names = memory_new(text.length + 1), *end = names;

    for (size_t i = 0; i < text.length; i++) {
        const int byte = escape_at(text, i);

        if (has_own_escape(byte)) {
            *end++ = (char) byte;
            i += 2;
        } else {
            *end++ = text.at[i];
        }
    }
    return names;
}

/* ---- parts ------------------------------------------------------------------ */

static bool
is_dot_name(struct view name)
{
    return view_is(name, ".") || view_is(name, "..");
}

static enum outcome
check_part(struct view uri, struct view part, struct report *report)
{
    if (part.length == 0)
        return invalid(uri, "a part between two slashes is empty", report);
    if (memchr(part.at, '\0', part.length))
        return invalid(uri, "NUL byte", report);
    if (is_dot_name(part))
        return unsafe(uri, "'.' and '..' are not followed", report);
    if (memchr(part.at, '\\', part.length))
        return unsafe(uri, "backslash; in a name, use %5C", report);
    if (part.length >= 2 && isalpha((unsigned char) part.at[0]) && part.at[1] == ':')
        return unsafe(uri, "drive prefix", report);
    return DONE;
}

static struct view
shorten(struct view part, char into[NAME_BYTES_MAX + 1])
{
    size_t length = SHORTENED_BYTES;
    unsigned char digest[EVP_MAX_MD_SIZE];

    if (part.length <= NAME_BYTES_MAX)
        return part;
    while (length > SHORTENED_BYTES - 3 && ((unsigned char) part.at[length] & 0xc0) == 0x80)
        length--;
    EVP_Digest(part.at, part.length, digest, NULL, EVP_sha256(), NULL);
    memcpy(into, part.at, length);
    into[length++] = '_';
    for (size_t i = 0; i < DIGEST_BYTES; i++, length += 2)
        snprintf(into + length, 3, "%02x", digest[i]);
    return (struct view){ into, length };
}

static enum outcome
add_name(struct building *self, struct view part, struct report *report)
{
    char shortened[NAME_BYTES_MAX + 1];

    part = shorten(part, shortened);
    if (self->length + 1 + part.length > PATH_BYTES_MAX)
        return invalid(self->uri, "longer than 4000 bytes", report);
    self->path[self->length++] = '/';
    memcpy(self->path + self->length, part.at, part.length);
    self->length += part.length;
    self->path[self->length] = '\0';
    return DONE;
}

static enum outcome
add_part(struct building *self, struct view part, struct report *report)
{
    enum outcome outcome = check_part(self->uri, part, report);
    char *name;

    if (outcome != DONE)
        return outcome;
    if (!memchr(part.at, '%', part.length))
        return add_name(self, part, report);
    name = uri_unescape(part);
    outcome = add_name(self, view_of(name), report);
    free(name);
    return outcome;
}

static bool
is_account_byte(unsigned char byte)
{
    return byte > 0 && byte < 0x80 && (isalnum(byte) || strchr("_.@-", byte));
}

static enum outcome
add_account(struct building *self, struct view account, struct report *report)
{
    char text[PRINTED_BYTES + 4];
    size_t signs = 0;
    bool is_legal = account.length > 0 && account.length <= NAME_BYTES_MAX &&
        account.at[0] != '_' && !is_dot_name(account);

    for (size_t i = 0; i < account.length && is_legal; i++) {
        unsigned char byte = (unsigned char) account.at[i];

        signs += byte == '@';
        is_legal = is_account_byte(byte) && signs <= 1;
    }
    if (!is_legal)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "'%s' is not an account: letters, digits, '_', '.', '-' and at most one '@', "
            "not beginning with '_'",
            printable(account, text));
    return add_part(self, account, report);
}

/* ---- scopes ----------------------------------------------------------------- */

static const char *const scopes[] = { "resources", "user", "agent", "session", NULL };

static enum outcome
add_user(struct building *self, struct view user, struct report *report)
{
    static const char *const reserved[] = { "memories", "resources", "skills", "peers", "privacy",
        "sessions", NULL };

    if (is_one_of(user, reserved))
        return invalid(self->uri, "the user's name is a reserved word", report);
    if (memchr(user.at, '/', user.length))
        return invalid(self->uri, "a user's name has no '/'", report);
    return add_part(self, user, report);
}

static enum outcome
add_scope(struct building *self, struct view scope, struct view user, struct report *report)
{
    char text[PRINTED_BYTES + 4], reason[PRINTED_BYTES + 80];
    enum outcome outcome = check_part(self->uri, scope, report);

    if (outcome != DONE)
        return outcome;
    if (view_is(scope, "~")) {
        outcome = add_part(self, view_of("user"), report);
        return outcome == DONE ? add_user(self, user, report) : outcome;
    }
    if (is_one_of(scope, scopes))
        return add_part(self, scope, report);
    snprintf(reason, sizeof reason, "Invalid scope '%s'. Must be one of: " SCOPES,
        printable(scope, text));
    return invalid(self->uri, reason, report);
}

static enum outcome
add_rest(struct building *self, struct view rest, struct view user, struct report *report)
{
    struct view scope, part;
    enum outcome outcome;

    if (!path_next(&rest, &scope))
        return DONE;
    outcome = add_scope(self, scope, user, report);
    if (outcome == DONE && view_is(scope, "user") && path_next(&rest, &part))
        outcome = add_user(self, part, report);
    while (outcome == DONE && path_next(&rest, &part))
        outcome = add_part(self, part, report);
    return outcome;
}

/* ---- buckets ---------------------------------------------------------------- */

/* Return true if no key has this name. Such a name comes into a bucket with a moved directory. */
static bool
is_keyless(struct view name)
{
    return view_begins(name, "%") && !object_is_escaped(name);
}

static bool
shows_keyless(struct view part)
{
    return view_begins(part, KEYLESS) && is_keyless(view_after(part, strlen(KEYLESS)));
}

static enum outcome
add_object_part(struct building *self, struct view part, struct report *report)
{
    struct bytes name = { NULL, 0, 0 };
    enum outcome outcome;
    char *plain;

    if (part.length == 0 || is_dot_name(part) || memchr(part.at, '\0', part.length))
        return check_part(self->uri, part, report);
    plain = uri_unescape(part);
    if (object_is_escaped(view_of(plain)))
        bytes_add_text(&name, plain);
    else if (shows_keyless(view_of(plain)))
        bytes_add_text(&name, plain + strlen(KEYLESS));
    else
        object_add_name(&name, view_of(plain));
    outcome = name.length > NAME_BYTES_MAX
        ? invalid(self->uri, "a part is longer than 255 bytes", report)
        : add_name(self, bytes_view(&name), report);
    bytes_free(&name);
    free(plain);
    return outcome;
}

/* Append the path of an object. `rest` begins with the slash before the bucket. */
static enum outcome
add_object(struct building *self, struct view rest, struct report *report)
{
    enum outcome outcome = add_name(self, view_of(BUCKETS_SCOPE), report);
    struct view part;
    char reason[120];

    if (!path_next(&rest, &part))
        return outcome;
    if (bucket_name_flaw(part) && !view_is(part, UPLOADS_BUCKET)) {
        snprintf(reason, sizeof reason, "the name of a bucket %s", bucket_name_flaw(part));
        return invalid(self->uri, reason, report);
    }
    outcome = add_name(self, part, report);
    while (outcome == DONE && path_next(&rest, &part))
        outcome = add_object_part(self, part, report);
    return outcome;
}

/* Return true if a URI would take this part of a key for another name. */
static bool
is_ambiguous(struct view part)
{
    return is_dot_name(part) || object_is_escaped(part) || shows_keyless(part);
}

/* Append the part of the key; or the escaped name, if that part is ambiguous. */
static void
show_name(struct bytes *shown, struct view name)
{
    struct bytes part = { NULL, 0, 0 };
    const bool is_plain =
        view_begins(name, "%%") && object_add_part(&part, name) && !is_ambiguous(bytes_view(&part));

    bytes_add_text(shown, is_keyless(name) ? KEYLESS : "");
    bytes_add(shown, is_plain ? bytes_view(&part) : name);
    bytes_free(&part);
}

/* Write the s3:// URI for `rest`, the path below the buckets. False: no URI leads to the path. */
static bool
object_to_uri(struct view rest, char uri[URI_BYTES_MAX + 1])
{
    struct bytes shown = { NULL, 0, 0 };
    struct view name;
    bool has_uri = true;
    char *escaped;

    if (path_next(&rest, &name)) {
        has_uri = !bucket_name_flaw(name) || view_is(name, UPLOADS_BUCKET);
        bytes_add(&shown, name);
    }
    while (path_next(&rest, &name)) {
        bytes_add_text(&shown, "/");
        show_name(&shown, name);
    }
    escaped = uri_escape(bytes_view(&shown), ESCAPE_TO_READ);
    has_uri = has_uri && strlen(URI_S3) + strlen(escaped) <= URI_BYTES_MAX;
    if (has_uri)
        strcpy(stpcpy(uri, URI_S3), escaped);
    free(escaped);
    bytes_free(&shown);
    return has_uri;
}

/* ---- variables -------------------------------------------------------------- */

/* The number of bytes before the first variable, or the whole length without variables. */
static size_t
before_variable(struct view rest)
{
    const char *found =
        rest.length > 0 ? memmem(rest.at, rest.length, VARIABLE, strlen(VARIABLE)) : NULL;

    return found ? (size_t) (found - rest.at) : rest.length;
}

/* Write the date for the variable at the start of `rest`, and skip the variable. 0: unknown. */
static size_t
take_variable(struct view *rest, char into[CALENDAR_BYTES])
{
    const char *name = rest->at + strlen(VARIABLE), *end = rest->at + rest->length;
    const char *close = memchr(name, '}', (size_t) (end - name));
    time_t now = (time_t) (clock_wall_ns() / 1000000000);

    if (!close)
        return 0;
    *rest = (struct view){ close + 1, (size_t) (end - close - 1) };
    return calendar_text((struct view){ name, (size_t) (close - name) }, now, into);
}

/* Replace the variables of a URI with dates. The result is in `into`. */
static enum outcome
expand(struct view uri, struct view *expanded, char into[URI_BYTES_MAX], struct report *report)
{
    struct view rest = uri;
    char text[CALENDAR_BYTES], reason[160];
    size_t length = 0;

    for (;;) {
        size_t plain = before_variable(rest), added;

        if (length + plain > URI_BYTES_MAX)
            return invalid(uri, "longer than 4000 bytes", report);
        memcpy(into + length, rest.at, plain);
        length += plain;
        rest = (struct view){ rest.at + plain, rest.length - plain };
        if (rest.length == 0)
            break;
        added = take_variable(&rest, text);
        if (added == 0) {
            snprintf(reason, sizeof reason, VARIABLE "...} is one of: %s", calendar_names);
            return invalid(uri, reason, report);
        }
        if (length + added > URI_BYTES_MAX)
            return invalid(uri, "longer than 4000 bytes", report);
        memcpy(into + length, text, added);
        length += added;
    }
    *expanded = (struct view){ into, length };
    return DONE;
}

/* Remove the scheme, but keep the slash before the first part. False without scheme and slash. */
static bool
strip_scheme(struct view *uri)
{
    size_t length = strlen(SCHEME);

    if (uri->length >= length && memcmp(uri->at, SCHEME, length) == 0) {
        *uri = (struct view){ uri->at + length - 1, uri->length - length + 1 };
        return true;
    }
    return uri->length > 0 && uri->at[0] == '/';
}

enum outcome
uri_to_path(struct view uri, struct view account, struct view user, char path[PATH_BYTES_MAX + 1],
    struct report *report)
{
    struct building building = { .uri = uri, .path = path };
    char expanded[URI_BYTES_MAX];
    struct view rest = uri;
    enum outcome outcome;

    path[0] = '\0';
    if (view_begins(uri, URI_S3))
        return add_account(&building, account, report) == DONE
            ? add_object(&building, view_after(uri, strlen(URI_S3) - 1), report)
            : REFUSED;
    if (before_variable(uri) < uri.length && expand(uri, &rest, expanded, report) != DONE)
        return REFUSED;
    if (!strip_scheme(&rest))
        return invalid(uri, "must begin with " SCHEME " or " URI_S3, report);
    outcome = add_account(&building, account, report);
    if (outcome == DONE)
        outcome = add_rest(&building, rest, user, report);
    if (outcome == DONE && path_is_internal((struct view){ path, building.length }))
        return denied(uri, "knarr reserves names of this kind", report);
    return outcome;
}

/* ---- permissions ------------------------------------------------------------ */

static bool
has_misleading_escape(struct view uri)
{
    for (size_t i = 0; i < uri.length; i++)
        if (escape_at(uri, i) == '/' || escape_at(uri, i) == '.' || escape_at(uri, i) == '\0')
            return true;
    return false;
}

static enum outcome
permits_name(enum uri_use use, struct view uri, struct report *report)
{
    if (use == URI_REMOVAL || use == URI_DIRECTORY)
        return DONE;
    if (view_begins(uri, URI_S3))
        use = URI_PUT_BACK; /* a key may have any sign */
    if (use == URI_FILE && memchr(uri.at, '?', uri.length))
        return invalid(uri, "'?' cannot be written; use %3F", report);
    if (use == URI_FILE && has_misleading_escape(uri))
        return invalid(uri, "%2F, %2E and %00 cannot be written; use %25 for '%'", report);
    if (uri.at[uri.length - 1] == '/')
        return invalid(uri, "a file's name does not end with '/'", report);
    return DONE;
}

static enum outcome
permits_agent(struct view uri, size_t depth, struct view kind, bool is_file, struct report *report)
{
    static const char *const kinds[] = { "skills", "endpoints", "tools", "payments", NULL };

    if (depth == 2)
        return is_file ? denied(uri, "the agent scope is a directory", report) : DONE;
    if (is_one_of(kind, kinds) && (!is_file || depth > 3))
        return DONE;
    return denied(uri, "below agent only skills/, endpoints/, tools/ and payments/ are written",
        report);
}

enum outcome
uri_permits(enum uri_use use, struct view uri, struct view path, struct report *report)
{
    struct view rest = path, part, scope = { 0 }, third = { 0 };
    const bool is_file = use == URI_FILE || use == URI_PUT_BACK;
    size_t depth = 0;
    enum outcome outcome = permits_name(use, uri, report);

    if (outcome != DONE)
        return outcome;
    for (; path_next(&rest, &part); depth++) {
        scope = depth == 1 ? part : scope;
        third = depth == 2 ? part : third;
    }
    if (use == URI_REMOVAL)
        return depth > 2 ? DONE : denied(uri, "a scope cannot be removed", report);
    if (is_file && depth <= 2)
        return denied(uri, "a scope is a directory", report);
    if (is_file && depth == 3 && view_is(scope, BUCKETS_SCOPE))
        return denied(uri, "a bucket is a directory", report);
    if (is_file && depth == 3 && view_is(scope, "user"))
        return denied(uri, "only the users' directories can be directly below viking://user",
            report);
    if (view_is(scope, "agent"))
        return permits_agent(uri, depth, third, is_file, report);
    return DONE;
}

static bool
is_scope(struct view name)
{
    return is_one_of(name, scopes) || view_is(name, BUCKETS_SCOPE);
}

bool
path_is_scope(struct view path)
{
    struct view rest = path, part;

    return path_next(&rest, &part) &&
        (!path_next(&rest, &part) || (is_scope(part) && rest.length == 0));
}

static bool
belongs_to_other_user(struct view path, struct view user)
{
    struct view account, scope, owner;
    const bool has_owner = path_next(&path, &account) && path_next(&path, &scope) &&
        view_is(scope, "user") && path_next(&path, &owner);

    return has_owner && !view_equal(owner, user);
}

bool
path_is_forbidden_to(struct view path, struct view user)
{
    return path_is_in_uploads(path) || belongs_to_other_user(path, user);
}

bool
path_is_in_other_tree(struct view path, struct view start, bool shows_uploads)
{
    return (!shows_uploads && path_is_in_uploads(path)) ||
        path_is_in_buckets(path) != path_is_in_buckets(start);
}

bool
name_shows_account(struct view name, bool is_directory)
{
    return is_directory && (is_scope(name) || view_is(name, "_system"));
}

bool
path_to_uri(struct view path, char uri[URI_BYTES_MAX + 1])
{
    struct view rest = path, account, below, scope;
    char *escaped;

    if (path_is_internal(path) || !path_next(&rest, &account))
        return false;
    below = rest;
    if (path_next(&rest, &scope) && !is_one_of(scope, scopes))
        return view_is(scope, BUCKETS_SCOPE) && object_to_uri(rest, uri);
    if (below.length > 0)
        below = (struct view){ below.at + 1, below.length - 1 };
    escaped = uri_escape(below, ESCAPE_TO_READ);
    if (strlen(SCHEME) + strlen(escaped) <=
        URI_BYTES_MAX) /* else at least a listing has the path */
        below = view_of(escaped);
    memcpy(uri, SCHEME, strlen(SCHEME));
    memcpy(uri + strlen(SCHEME), below.at, below.length);
    uri[strlen(SCHEME) + below.length] = '\0';
    free(escaped);
    return true;
}

const char *
path_to_uri_or_path(const char *path, char uri[URI_BYTES_MAX + 1])
{
    return path_to_uri(view_of(path), uri) ? uri : strcpy(uri, path);
}
