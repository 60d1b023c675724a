#include "conf/text/expand.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "conf/text/locate.h"
#include "conf/text/secrets.h"

#include <ctype.h>
#include <stdlib.h>

enum { NAME_MAX_BYTES = 128, SURE_NAME_BYTES = 3 };

struct expansion {
    struct conf_reader *reader;
    const char *at, *end; /* the rest of the text */
    char *into;
    size_t length, capacity;
    unsigned line;
    const char *string; /* the quote that opened the present string; or NULL */
};

static bool
is_name_byte(char byte)
{
    return isalnum((unsigned char) byte) || byte == '_';
}

/* Parse the reference at this position, and its name. False for a '$' without a name. */
static bool
parse_reference(const struct expansion *self, struct view *reference, struct view *name)
{
    const char *start = self->at + 1, *stop;
    bool has_brace = start < self->end && *start == '{';

    start += has_brace;
    for (stop = start; stop < self->end && is_name_byte(*stop);)
        stop++;
    *name = (struct view){ start, (size_t) (stop - start) };
    if (name->length == 0 || name->length > NAME_MAX_BYTES)
        return false;
    if (has_brace && (stop == self->end || *stop != '}'))
        return false;
    *reference = (struct view){ self->at, (size_t) (stop - self->at) + has_brace };
    return true;
}

static bool
put(struct expansion *self, struct view bytes)
{
    if (bytes.length > CONF_BYTES_MAX - self->length)
        return false;
    if (bytes.length > self->capacity - self->length) {
        self->capacity = 2 * self->capacity + bytes.length;
        self->into = memory_resize(self->into, self->capacity + 1);
    }
    memcpy(self->into + self->length, bytes.at, bytes.length);
    self->length += bytes.length;
    return true;
}

static bool
breaks_a_string(const char *value)
{
    for (; *value; value++)
        if (*value == '"' || *value == '\\' || iscntrl((unsigned char) *value))
            return true;
    return false;
}

static bool
is_one_value(const char *value)
{
    json_t *parsed = json_loads(value, JSON_DECODE_ANY | JSON_REJECT_DUPLICATES, NULL);

    json_decref(parsed);
    return parsed != NULL;
}

/* Replace line breaks in the value by blanks, so that later lines keep their numbers. */
static bool
put_value(struct expansion *self, const char *value)
{
    size_t start = self->length;

    if (!put(self, view_of(value)))
        return false;
    for (size_t i = start; i < self->length; i++)
        if (self->into[i] == '\n')
            self->into[i] = ' ';
    return true;
}

/* Return the value of the variable, or a harmless value after a complaint. */
static const char *
checked_value(struct expansion *self, struct view reference, const char *value)
{
    if (self->string && breaks_a_string(value)) {
        complain_line(self->reader, self->line, NULL,
            "the value of %.*s has a quote, a backslash or a control byte, and cannot stand "
            "inside a JSON string",
            VIEW(reference));
        return "";
    }
    if (!self->string && !is_one_value(value)) {
        complain_line(self->reader, self->line, NULL,
            "the value of %.*s is not one JSON value; put the reference in quotes if it is text",
            VIEW(reference));
        return "null";
    }
    return value;
}

static void
note_unset(struct expansion *self, struct view reference)
{
    bytes_add(&self->reader->unset, reference);
    bytes_add(&self->reader->unset, (struct view){ "", 1 });
}

static bool
put_variable(struct expansion *self, struct view reference, struct view name)
{
    char *key = view_dup(name);
    const char *value = getenv(key);
    AUTO_FREE char *secret =
        view_begins(name, SECRETS_VARIABLE) && self->string && self->reader->conf
        ? secrets_find(self->reader->conf->file, name)
        : nullptr;

    free(key);
    self->at += reference.length;
    if (secret)
        return put(self, view_of(secret));
    if (value)
        return put_value(self, checked_value(self, reference, value));
    note_unset(self, reference);
    return put(self, reference);
}

/* Remember the string that ends here, as it is written. */
static void
note_literal(struct expansion *self)
{
    json_t *string =
        json_loadb(self->string, (size_t) (self->at + 1 - self->string), JSON_DECODE_ANY, NULL);

    json_object_set(self->reader->literals, json_string_value(string), json_true());
    json_decref(string);
}

/* Copy a byte, or in a string a backslash with the next byte. */
static bool
put_byte(struct expansion *self)
{
    size_t length = self->string && *self->at == '\\' && self->at + 1 < self->end ? 2 : 1;
    struct view bytes = { self->at, length };

    if (view_begins((struct view){ self->at, (size_t) (self->end - self->at) }, "${"))
        note_unset(self, view_of("${")); /* a form of the shell, such as ${NAME:-} */
    if (*self->at == '"' && self->string)
        note_literal(self);
    if (*self->at == '"')
        self->string = self->string ? NULL : self->at;
    self->line += *self->at == '\n' || (length == 2 && self->at[1] == '\n');
    self->at += length;
    return put(self, bytes);
}

char *
expand(struct conf_reader *reader, struct view text, size_t *length)
{
    struct expansion expansion = { .reader = reader, .line = 1 };
    struct view reference, name;
    bool fits = true;

    reader->literals = json_object();
    expansion.at = text.at;
    expansion.end = text.at + text.length;
    expansion.capacity = text.length;
    expansion.into = memory_new(expansion.capacity + 1);
    while (fits && expansion.at < expansion.end)
        if (*expansion.at == '$' && parse_reference(&expansion, &reference, &name))
            fits = put_variable(&expansion, reference, name);
        else
            fits = put_byte(&expansion);
    if (!fits) {
        complain_line(reader, expansion.line, NULL,
            "with its variables expanded, the file is larger than 1 MiB");
        free(expansion.into);
        return NULL;
    }
    expansion.into[expansion.length] = '\0';
    *length = expansion.length;
    return expansion.into;
}

void
expand_warn_of_unset(struct conf_reader *reader, const json_t *used)
{
    char *text = reader->unset.length > 0 ? json_dumps(used, JSON_COMPACT) : NULL;
    const char *rest = reader->text.at;
    unsigned line = 1;

    for (size_t at = 0; at < reader->unset.length; at += strlen(reader->unset.at + at) + 1) {
        const char *reference = reader->unset.at + at, *found = strstr(rest, reference);

        if (!found || strcmp(reference, "${") == 0)
            continue;
        line += locate_offset((struct view){ rest, (size_t) (found - rest) }, SIZE_MAX) - 1;
        rest = found + 1;
        if (view_begins(view_of(reference), "$" SECRETS_VARIABLE) &&
            secrets_are_closed(reader->conf->file))
            continue; /* a command that needs the secret asks for sudo */
        if (!text || strstr(text, reference))
            warn_line(reader, line, "%s is not set in the environment and stays as it is written",
                reference);
    }
    free(text);
}

/* Return false if the reference may be a part of a password. */
static bool
is_surely_a_variable(const char *reference)
{
    const char *name = reference + 1;

    return *name == '{' ||
        (strlen(name) >= SURE_NAME_BYTES && !isdigit((unsigned char) *name) &&
            !strpbrk(name, "abcdefghijklmnopqrstuvwxyz"));
}

char *
expand_secret(struct conf_reader *reader, const struct json_path *where, const char *secret)
{
    for (size_t at = 0; at < reader->unset.length; at += strlen(reader->unset.at + at) + 1) {
        const char *reference = reader->unset.at + at;
        const char *found = strstr(secret, reference);

        if (found == secret || (found && is_surely_a_variable(reference)))
            return view_dup(view_of(reference));
    }
    if (where && *secret && json_object_get(reader->literals, secret))
        note_path(&reader->conf->secrets, where);
    return view_dup(view_of(secret));
}
