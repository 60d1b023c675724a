/*
 * xml - parses the bodies of WebDAV's requests, and escapes the text of answers.
 */

#include "gateway/request/route.h"
#include "gateway/webdav/webdav.h"
#include "gateway/wire/text.h"

#include "base/memory.h"

#include <expat.h>
#include <stdio.h>

enum {
    DEPTH_MAX = 16,
    OWNER_BYTES_MAX = 1024,
    NAMESPACE_BYTES_MAX = 256,
};

/* ---- reading -------------------------------------------------------------------------------- */

struct reading {
    XML_Parser parser;
    struct webdav_body *body;
    unsigned depth, prop, owner; /* depth of the open element; 0: not open */
    const char *problem;
};

static void
stop(struct reading *self, const char *problem)
{
    self->problem = problem;
    XML_StopParser(self->parser, XML_FALSE);
}

static void
on_begin(void *context, const char *name, const char **attributes)
{
    struct reading *self = context;
    struct webdav_body *body = self->body;

    (void) attributes;
    if (++self->depth > DEPTH_MAX) {
        stop(self, "elements are too deep");
    } else if (self->prop && self->depth == self->prop + 1) {
        if (body->count == WEBDAV_NAMES_MAX)
            stop(self, "more than 64 properties");
        else
            body->names[body->count++] = memory_copy(name, strlen(name));
    } else if (strcmp(name, "DAV:\npropname") == 0) {
        body->wants_names = true;
    } else if (!self->owner && strcmp(name, "DAV:\nshared") == 0) {
        body->wants_shared_lock = true;
    } else if (!self->prop && strcmp(name, "DAV:\nprop") == 0) {
        self->prop = self->depth;
    } else if (!self->owner && strcmp(name, "DAV:\nowner") == 0) {
        self->owner = self->depth;
    }
}

static void
on_end(void *context, const char *name)
{
    struct reading *self = context;

    (void) name;
    if (self->depth == self->prop)
        self->prop = 0;
    if (self->depth == self->owner)
        self->owner = 0;
    self->depth--;
}

static void
on_text(void *context, const char *bytes, int length)
{
    struct reading *self = context;
    struct webdav_body *body = self->body;
    struct bytes *owner = &body->owner;

    if (self->prop && self->depth > self->prop && !self->problem &&
        strcmp(body->names[body->count - 1], WINDOWS_TIME) == 0)
        bytes_add(&body->time, (struct view){ bytes, (size_t) length });
    if (self->owner && owner->length + (size_t) length <= OWNER_BYTES_MAX)
        bytes_add(owner, (struct view){ bytes, (size_t) length });
}

/* Refuse all entities, because only a document type can define entities. */
static void
on_doctype(void *context, const char *name, const char *system, const char *public, int internal)
{
    (void) name;
    (void) system;
    (void) public;
    (void) internal;
    stop(context, "a document type is refused");
}

static void
check_namespaces(void *context, const char *name, const char **attributes)
{
    (void) name;
    for (; *attributes; attributes += 2)
        if (view_begins(view_of(attributes[0]), "xmlns") &&
            strlen(attributes[1]) > NAMESPACE_BYTES_MAX)
            stop(context, "a namespace is longer than 256 bytes");
}

/* Run the parser, and free it.  Return the parser's error, or NULL. */
static const char *
parse(struct reading *self, struct view document)
{
    const char *error = NULL;

    XML_SetUserData(self->parser, self);
    XML_SetStartDoctypeDeclHandler(self->parser, on_doctype);
    if (XML_Parse(self->parser, document.at, (int) document.length, 1) != XML_STATUS_OK)
        error = XML_ErrorString(XML_GetErrorCode(self->parser));
    XML_ParserFree(self->parser);
    return error;
}

/*
 * Parse twice, first without namespaces.  Expat copies a namespace for each attribute before a
 * handler can stop it, so 64 KiB could take over 100 MiB.
 */
const char *
webdav_body_parse(struct webdav_body *body, struct view document)
{
    struct reading self = { .body = body };
    const char *error;

    *body = (struct webdav_body){ .count = 0 };
    if (document.length == 0)
        return NULL;
    self.parser = XML_ParserCreate(NULL);
    if (!self.parser)
        memory_exhausted();
    XML_SetStartElementHandler(self.parser, check_namespaces);
    parse(&self, document);
    if (self.problem)
        return self.problem;
    self.parser = XML_ParserCreateNS(NULL, '\n');
    if (!self.parser)
        memory_exhausted();
    XML_SetElementHandler(self.parser, on_begin, on_end);
    XML_SetCharacterDataHandler(self.parser, on_text);
    error = parse(&self, document);
    *bytes_more(&body->owner, 1) = '\0';
    return self.problem ? self.problem : error;
}

bool
webdav_body_read(struct request *request, struct webdav_body *body)
{
    const uint64_t size = upload_size(&request->upload);
    char *document = memory_new(XML_BYTES_MAX);
    const char *problem = "it cannot be read";

    *body = (struct webdav_body){ .count = 0 };
    if (size <= XML_BYTES_MAX &&
        upload_read(&request->upload, 0, document, (size_t) size) == (ssize_t) size)
        problem = webdav_body_parse(body, (struct view){ document, (size_t) size });
    free(document);
    if (!problem)
        return true;
    answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "the XML is refused: %s", problem);
    webdav_body_fini(body);
    return false;
}

void
webdav_body_fini(struct webdav_body *body)
{
    for (size_t i = 0; i < body->count; i++)
        free(body->names[i]);
    body->count = 0;
    bytes_free(&body->owner);
    bytes_free(&body->time);
}

/* ---- writing -------------------------------------------------------------------------------- */

static const char *
escape_of(char c)
{
    switch (c) {
    case '&': return "&amp;";
    case '<': return "&lt;";
    case '>': return "&gt;";
    case '"': return "&quot;";
    default: return (unsigned char) c < 0x20 || c == 0x7f ? "?" : NULL;
    }
}

void
xml_add_text(struct bytes *into, const char *text)
{
    json_t *valid = text_json(text);

    for (const char *at = json_string_value(valid); *at; at++) {
        const char *escape = escape_of(*at);

        if (strncmp(at, "\xef\xbf", 2) == 0 && (unsigned char) at[2] >= 0xbe) {
            escape = "?"; /* XML has no U+FFFE and U+FFFF */
            at += 2;
        }
        bytes_add(into, escape ? view_of(escape) : (struct view){ at, 1 });
    }
    json_decref(valid);
}

void
xml_add_element(struct bytes *into, const char *name)
{
    char *space = memory_copy(name, strlen(name));
    char *local = strchr(space, '\n');

    if (local)
        *local = '\0';
    bytes_add_text(into, "<");
    xml_add_text(into, local ? local + 1 : name);
    bytes_add_text(into, " xmlns=\"");
    xml_add_text(into, local ? space : "");
    bytes_add_text(into, "\"/>");
    free(space);
}
