/*
 * The parts of an HTTP request that the gateway parses itself. The first byte selects the part:
 *
 *     t    the target of a request: no path leaves the root, with any escapes
 *     r    a size, a line break, and the header Range: no byte after the end is requested
 *     k    the key of a user: no account or user with a slash
 *     d    the bytes of a file, sent as text: every text is valid UTF-8
 *     x    the XML of WebDAV: names of properties, and no more than the limit
 */

#include "base/memory.h"
#include "base/names/utf8.h"
#include "gateway/api/decode.h"
#include "gateway/users/user_key.h"
#include "gateway/webdav/webdav.h"
#include "gateway/wire/range.h"
#include "gateway/wire/target.h"
#include "gateway/wire/text.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool condition)
{
    if (!condition)
        abort();
}

static void
try_target(const char *text)
{
    struct target target;

    if (!target_parse(&target, text)) {
        const char *path = target.path, *end = path + strlen(path);

        must(*path == '/' && !strstr(path, "/../") && !strstr(path, "/./"));
        must(end - path < 3 || strcmp(end - 3, "/..") != 0);
        must(!strpbrk(path, "\r\n") || view_begins(view_of(path), "/webdav/"));
        must(target.count <= PARAMETERS_MAX);
        for (size_t i = 0; i < target.count; i++)
            must(strlen(target.parameters[i].name) + strlen(target.parameters[i].value) <=
                strlen(text));
    }
    target_fini(&target);
}

static void
try_range(char *text)
{
    char *header = strchr(text, '\n');
    uint64_t size, offset, length;
    enum range range;

    if (!header)
        return;
    *header++ = '\0';
    size = strtoull(text, NULL, 10);
    range = range_parse(header, size, &offset, &length);
    must(offset <= size && length <= size - offset);
    must(range != RANGE_PART || length > 0);
    must(range != RANGE_WHOLE || (offset == 0 && length == size));
}

static void
try_key(const char *text)
{
    struct user_key parsed;

    if (!user_key_parse(text, &parsed))
        return;
    must(*parsed.account && *parsed.user && *parsed.account != '.' && *parsed.user != '.');
    must(!strchr(parsed.account, '/') && !strchr(parsed.user, '/'));
}

static void
must_be_utf8(json_t *json)
{
    const char *at = json_string_value(json), *end = at + json_string_length(json);

    must(at != NULL);
    while (at < end) {
        must(*at == '\0' || utf8_length(at) > 0);
        at += *at ? utf8_length(at) : 1;
    }
    json_decref(json);
}

static void
try_xml(struct view document)
{
    struct bytes written = { NULL, 0, 0 };
    struct webdav_body body;

    if (!webdav_body_parse(&body, document)) {
        must(body.count <= WEBDAV_NAMES_MAX);
        for (size_t i = 0; i < body.count; i++)
            xml_add_element(&written, body.names[i]);
        must(!body.owner.at || strlen(body.owner.at) <= body.owner.length);
    }
    webdav_body_fini(&body);
    bytes_free(&written);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text;

    if (size == 0)
        return 0;
    text = memory_copy(data + 1, size - 1);
    switch (data[0]) {
    case 't': try_target(text); break;
    case 'r': try_range(text); break;
    case 'k': try_key(text); break;
    case 'd':
        must_be_utf8(decode_text((struct view){ text, size - 1 }));
        must_be_utf8(text_json_of((struct view){ text, size - 1 }));
        break;
    case 'x': try_xml((struct view){ text, size - 1 }); break;
    default: break;
    }
    free(text);
    return 0;
}
