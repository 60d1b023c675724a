#include "base/bucket/xml.h"

#include "base/bytes.h"

#include <ctype.h>
#include <expat.h>

enum { DEPTH_MAX = 8, PATH_MAX_BYTES = 256, TEXT_MAX = 64 << 10, STEP = 1 << 20 };

struct reading {
    XML_Parser parser;
    void (*element)(void *, const char *, char *);
    void *context;
    char path[PATH_MAX_BYTES];
    size_t lengths[DEPTH_MAX + 1]; /* of the path, at each depth */
    unsigned depth;
    bool is_stopped;
    struct bytes text; /* of the innermost element */
};

static void
stop(struct reading *self)
{
    self->is_stopped = true;
    XML_StopParser(self->parser, XML_FALSE);
}

static void
on_begin(void *context, const char *name, const char **attributes)
{
    struct reading *self = context;
    const size_t used = self->lengths[self->depth], length = strlen(name);

    (void) attributes;
    if (self->depth == DEPTH_MAX || used + 1 + length >= sizeof self->path) {
        stop(self);
        return;
    }
    if (used > 0)
        self->path[used] = '/';
    memcpy(self->path + used + (used > 0), name, length + 1);
    self->lengths[++self->depth] = used + (used > 0) + length;
    self->text.length = 0;
}

static void
on_end(void *context, const char *name)
{
    struct reading *self = context;

    (void) name;
    if (self->is_stopped) /* expat still reports the end of an empty element */
        return;
    *bytes_more(&self->text, 1) = '\0';
    self->element(self->context, self->path, self->text.at);
    self->path[self->lengths[--self->depth]] = '\0';
    self->text.length = 0;
}

static void
on_text(void *context, const char *bytes, int length)
{
    struct reading *self = context;

    if (self->text.length + (size_t) length > TEXT_MAX)
        stop(self);
    else
        bytes_add(&self->text, (struct view){ bytes, (size_t) length });
}

static void
on_doctype(void *context, const char *name, const char *system, const char *public, int internal)
{
    (void) name;
    (void) system;
    (void) public;
    (void) internal;
    stop(context);
}

bool
xml_read(struct view document, void (*element)(void *, const char *, char *), void *context)
{
    struct reading self = { .element = element, .context = context };
    bool is_right = true;

    for (; document.length > 0 && isspace((unsigned char) *document.at); document.at++)
        document.length--;
    self.parser = XML_ParserCreate("UTF-8");
    if (!self.parser)
        memory_exhausted();
    XML_SetUserData(self.parser, &self);
    XML_SetElementHandler(self.parser, on_begin, on_end);
    XML_SetCharacterDataHandler(self.parser, on_text);
    XML_SetStartDoctypeDeclHandler(self.parser, on_doctype);
    do { /* expat takes the length as an int */
        const size_t part = document.length < STEP ? document.length : STEP;

        is_right = XML_Parse(self.parser, document.at, (int) part, part == document.length) ==
            XML_STATUS_OK;
        if (part > 0) /* an empty document may have no address */
            document = view_after(document, part);
    } while (is_right && document.length > 0);
    XML_ParserFree(self.parser);
    bytes_free(&self.text);
    return is_right;
}
