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
shorten_uri(const char *given, char into[SHOWN_URI_BYTES + 4])
{
    char uri[SHOWN_URI_BYTES + 4];
    size_t whole, length;

    remedy_escape(uri, sizeof uri, given);
    whole = strlen(uri);
    length = whole < SHOWN_URI_BYTES ? whole : SHOWN_URI_BYTES;
    while (length < whole && length > 0 && ((unsigned char) uri[length] & 0xc0) == 0x80)
        length--;
    for (size_t i = 0; i < length; i++)
        into[i] = (unsigned char) uri[i] < ' ' || uri[i] == '\x7f' ? '?' : uri[i];
    strcpy(into + length, length < whole ? "..." : "");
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

/* Replace every `from` in the text with `to`, as far as the text fits. */
static void
replace(char text[REPORT_TEXT_BYTES], const char *from, const char *to)
{
    size_t length = strlen(from);
    char *at = length > 0 ? strstr(text, from) : NULL;

    while (at) {
        char *rest = memory_copy(at + length, strlen(at + length));
        size_t offset = (size_t) (at - text);

        snprintf(at, REPORT_TEXT_BYTES - offset, "%s%s", to, rest);
        free(rest);
        offset += strlen(to);
        at = offset < strlen(text) ? strstr(text + offset, from) : NULL;
    }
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
    char place[REPORT_TEXT_BYTES], text[REPORT_TEXT_BYTES], shown[SHOWN_URI_BYTES + 4];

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
    snprintf(place, sizeof place, " in %.150s", r->router->place);
    snprintf(text, sizeof text, "%s", report->text);
    replace(text, place, "");
    replace(text, r->router->place, "");
    replace(text, of_target ? r->to : r->path, shown);
    snprintf(report->text, sizeof report->text, "%s%.470s",
        is_of_storage(report->cause) ? "Storage backend unavailable: " : "", text);
}
