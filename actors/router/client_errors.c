/*
 * client_errors - error messages for clients.
 *
 * A backend's report names internal paths and places, which a client does not know. Errors that the
 * client can correct therefore get OpenViking's wording, with the client's URI. Storage failures
 * keep the storage's message, without the storage's directory.
 */

#include "actors/router/router_internal.h"
#include "base/health/remedy.h"

#include "base/memory.h"
#include "base/names/uri.h"
#include "base/names/utf8.h"
#include "base/system/rights.h"

#include <string.h>

enum { SHOWN_URI_BYTES = 400 /* of a URI: the sentence around it must fit, too */ };

static const struct {
    enum cause cause;
    const char *before, *behind;
} sentences[] = {
    { CAUSE_NOT_FOUND, "File not found: ", "" },
    { CAUSE_ALREADY_EXISTS, "File already exists: ", "" },
    { CAUSE_PERMISSION_DENIED, "Access denied for ", "" },
    { CAUSE_INVALID_PATH, "Invalid URI: ", " (the storage cannot have this name)" },
    { CAUSE_NOT_A_DIRECTORY, "Not a directory: ", "" },
    { CAUSE_IS_A_DIRECTORY, "Directory URI is not readable as a file: ", "." },
    { CAUSE_DIRECTORY_NOT_EMPTY, "Cannot remove directory without --recursive: ", "" },
    { CAUSE_CONFLICT, "File was replaced while it was read: ", "" },
};

/* Make the URI printable, and shorten it at a character boundary. */
static void
shorten_uri(const char *uri, char into[SHOWN_URI_BYTES + 4])
{
    const size_t whole = strlen(uri);
    size_t length = whole < SHOWN_URI_BYTES ? whole : SHOWN_URI_BYTES;

    while (length < whole && length > 0 && ((unsigned char) uri[length] & 0xc0) == 0x80)
        length--;
    snprintf(into, SHOWN_URI_BYTES + 4, "%.*s%s", (int) length, uri, length < whole ? "..." : "");
    utf8_make_printable(into);
}

enum outcome
client_error_of_cause(struct report *report, enum cause cause, const char *uri)
{
    char shown[SHOWN_URI_BYTES + 4];

    shorten_uri(uri, shown);
    for (size_t i = 0; i < sizeof sentences / sizeof *sentences; i++)
        if (sentences[i].cause == cause)
            return report_set(report, REFUSED, cause, "%s%s%s", sentences[i].before, shown,
                sentences[i].behind);
    return report_set(report, REFUSED, cause, "%s: %s", cause_name(cause), shown);
}

enum outcome
client_error_of_path(struct report *report, enum cause cause, const char *path)
{
    char uri[URI_BYTES_MAX + 1];

    return client_error_of_cause(report, cause,
        path_to_uri(view_of(path), uri) ? uri : "viking://");
}

/* Return the length of the path if it stands at `at`, alone or with a path below it. Otherwise 0. */
static size_t
match_path(const char *at, const char *path)
{
    const size_t length = strlen(path);

    return length > 1 && strncmp(at, path, length) == 0 && strchr(" :,;/", at[length]) ? length : 0;
}

/*
 * Return the storage's sentence with the URI instead of the request's path, and without the storage's
 * directory. Both count only at the start of a word, and we never look at our own output. So a name
 * that merely contains one of them stays as it is, such as a key below a bucket's prefix.
 */
static char *
translate(const char *text, const char *place, const char *path, const char *uri)
{
    const struct view cause = remedy_cause(text);
    struct bytes out = { NULL, 0, 0 };
    const char *at = text;
    bool has_uri = false;

    while (at < cause.at + cause.length) {
        const bool begins_word = at == text || at[-1] == ' ';
        const size_t directory = begins_word && !match_path(at, path) ? match_path(at, place) : 0;
        const size_t own = begins_word && !has_uri ? match_path(at + directory, path) : 0;

        if (strncmp(at, " in ", 4) == 0 && match_path(at + 4, place) &&
            at[4 + strlen(place)] != '/') {
            at += 4 + strlen(place);
        } else if (directory + own > 0) {
            bytes_add_text(&out, own ? uri : "");
            has_uri |= own > 0;
            at += directory + own;
        } else {
            bytes_add(&out, (struct view){ at++, 1 });
        }
    }
    bytes_add_text(&out, at);
    return bytes_text(&out);
}

static bool
has_sentence(enum cause cause)
{
    for (size_t i = 0; i < sizeof sentences / sizeof *sentences; i++)
        if (sentences[i].cause == cause)
            return true;
    return false;
}

static bool
is_of_storage(enum cause cause)
{
    return cause == CAUSE_IO || cause == CAUSE_NO_SPACE || cause == CAUSE_NETWORK ||
        cause == CAUSE_DAMAGED;
}

/* Report that the server's own user lacks permissions, and keep the backend's advice. */
static void
explain_denial(struct report *report, const char *uri)
{
    const char *found = strstr(report->text, RIGHTS_ADVICE);
    char advice[REPORT_TEXT_BYTES] = "";
    size_t used;

    if (found)
        snprintf(advice, sizeof advice, ": no rights%s", found);
    client_error_of_cause(report, CAUSE_PERMISSION_DENIED, uri);
    used = strlen(report->text);
    if (strlen(advice) < sizeof report->text - used)
        strcpy(report->text + used, advice);
}

void
client_error_of_failure(const struct request *r, struct report *report, bool of_target)
{
    const char *uri = of_target ? r->to_uri : r->uri;
    char shown[SHOWN_URI_BYTES + 4], *text;

    if (!uri)
        return;
    if (report->cause == CAUSE_PERMISSION_DENIED) {
        explain_denial(report, uri);
        return;
    }
    if (has_sentence(report->cause)) {
        client_error_of_cause(report, report->cause, uri);
        return;
    }
    shorten_uri(uri, shown);
    text = translate(report->text, r->router->place, of_target ? r->to : r->path, shown);
    report_set(report, REFUSED, report->cause, "%s%s",
        is_of_storage(report->cause) ? "Storage backend unavailable: " : "", text);
    free(text);
}
