#include "conf/text/comments.h"

#include "base/memory.h"
#include "conf/text/locate.h"

struct pass {
    const char *at, *end; /* the rest of the text */
    char *into;
    size_t length;
    size_t comma; /* position of a comma after a value, if only blanks follow; or NO_COMMA */
    char last;    /* the last byte outside blanks and comments; 0: none */
};

static const size_t NO_COMMA = SIZE_MAX;

static bool
is_blank(char byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n';
}

/* Write a blank for each character, not for each byte: columns count characters. */
static void
blank(struct pass *self, const char *until)
{
    for (; self->at < until; self->at++)
        if (*self->at == '\n')
            self->into[self->length++] = '\n';
        else if (((unsigned char) *self->at & 0xc0) != 0x80)
            self->into[self->length++] = ' ';
}

static void
copy(struct pass *self, const char *until)
{
    memcpy(self->into + self->length, self->at, (size_t) (until - self->at));
    self->length += (size_t) (until - self->at);
    self->at = until;
}

static const char *
string_end(const struct pass *self)
{
    const char *at = self->at + 1;

    while (at < self->end && *at != '"')
        at += *at == '\\' && at + 1 < self->end ? 2 : 1;
    return at < self->end ? at + 1 : self->end;
}

/* Return the position after the comment, or NULL for a comment without end. */
static const char *
comment_end(const struct pass *self)
{
    const char *rest = self->at + 2, *end;

    if (self->at[1] == '*') {
        end = memmem(rest, (size_t) (self->end - rest), "*/", 2);
        return end ? end + 2 : NULL;
    }
    end = memchr(rest, '\n', (size_t) (self->end - rest));
    return end ? end : self->end;
}

/*
 * Copy a byte, and blank a trailing comma before a closing bracket.  Only a comma after a value may
 * be superfluous: [,] and [1,,] remain errors.
 */
static void
copy_byte(struct pass *self)
{
    const char byte = *self->at;

    if (!is_blank(byte)) {
        if ((byte == ']' || byte == '}') && self->comma != NO_COMMA)
            self->into[self->comma] = ' ';
        self->comma =
            byte == ',' && self->last && !strchr(",:[{", self->last) ? self->length : NO_COMMA;
        self->last = byte;
    }
    copy(self, self->at + 1);
}

static bool
is_comment(const struct pass *self)
{
    return *self->at == '/' && self->end - self->at >= 2 &&
        (self->at[1] == '/' || self->at[1] == '*');
}

char *
comments_blank(struct conf_reader *reader, struct view text, size_t *length)
{
    struct pass pass = { text.at, text.at + text.length, memory_new(text.length + 1), 0, NO_COMMA,
        0 };
    const char *end;

    while (pass.at < pass.end) {
        if (*pass.at == '"') {
            pass.comma = NO_COMMA;
            pass.last = '"';
            copy(&pass, string_end(&pass));
        } else if (!is_comment(&pass)) {
            copy_byte(&pass);
        } else if ((end = comment_end(&pass))) {
            blank(&pass, end);
        } else {
            complain_line(reader, locate_offset(text, (size_t) (pass.at - text.at)), NULL,
                "the comment that begins here has no end: */ is missing");
            free(pass.into);
            return NULL;
        }
    }
    *length = pass.length;
    return pass.into;
}
