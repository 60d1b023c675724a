#include "conf/text/locate.h"

#include <assert.h>

struct scanner {
    const char *at, *end;
    unsigned line;
};

static void
skip_blank(struct scanner *self)
{
    for (; self->at < self->end && strchr(" \t\r\n", *self->at); self->at++)
        self->line += *self->at == '\n';
}

/* Skip blanks, then skip `byte`. False if another byte follows. */
static bool
accept(struct scanner *self, char byte)
{
    skip_blank(self);
    if (self->at >= self->end || *self->at != byte)
        return false;
    self->at++;
    return true;
}

/* Skip a string, and return the string with its quotes. */
static struct view
scan_string(struct scanner *self)
{
    const char *start = self->at++;

    while (self->at < self->end && *self->at != '"')
        self->at += *self->at == '\\' ? 2 : 1;
    self->at = self->at < self->end ? self->at + 1 : self->end;
    return (struct view){ start, (size_t) (self->at - start) };
}

static void
skip_value(struct scanner *self)
{
    size_t depth = 0;

    skip_blank(self);
    do {
        if (*self->at == '"') {
            scan_string(self);
        } else if (strchr("{[", *self->at)) {
            depth++;
            self->at++;
        } else if (strchr("}]", *self->at)) {
            depth--;
            self->at++;
        } else if (strchr(",:", *self->at)) {
            self->at++;
        } else {
            self->at += strcspn(self->at, " \t\r\n,:]}");
        }
        if (depth > 0)
            skip_blank(self);
    } while (depth > 0 && self->at < self->end);
}

static json_t *
decode_key(struct view token)
{
    return json_loadb(token.at, token.length, JSON_DECODE_ANY, NULL);
}

static bool
key_is(struct view token, const char *key)
{
    struct view inside = { token.at + 1, token.length - 2 };
    json_t *decoded;
    bool is_same;

    if (!memchr(inside.at, '\\', inside.length))
        return view_is(inside, key);
    decoded = decode_key(token);
    is_same = decoded && strcmp(json_string_value(decoded), key) == 0;
    json_decref(decoded);
    return is_same;
}

/* Go to the value of a key. `line` becomes the line of the key. */
static bool
enter_member(struct scanner *self, const char *key, unsigned *line)
{
    if (!accept(self, '{'))
        return false;
    while (!accept(self, '}')) {
        struct view token = scan_string(self);
        unsigned key_line = self->line;

        accept(self, ':');
        if (key_is(token, key)) {
            *line = key_line;
            return true;
        }
        skip_value(self);
        accept(self, ',');
    }
    return false;
}

static bool
enter_element(struct scanner *self, size_t index, unsigned *line)
{
    if (!accept(self, '['))
        return false;
    for (size_t i = 0; !accept(self, ']'); i++) {
        if (i == index) {
            *line = self->line;
            return true;
        }
        skip_value(self);
        accept(self, ',');
    }
    return false;
}

/*
 * Go to the value at a path. False if a part does not exist. `line` is then the line of the last
 * existing part.
 */
static bool
enter(struct scanner *self, const struct json_path *where, unsigned *line)
{
    if (!where) {
        skip_blank(self);
        *line = self->line;
        return true;
    }
    if (!enter(self, where->above, line))
        return false;
    if (where->key)
        return enter_member(self, where->key, line);
    return enter_element(self, where->index, line);
}

unsigned
locate_line(struct view text, const struct json_path *where)
{
    struct scanner scanner = { text.at, text.at + text.length, 1 };
    unsigned line = 1;

    if (text.length > 0)
        enter(&scanner, where, &line);
    return line;
}

unsigned
locate_offset(struct view text, size_t offset)
{
    unsigned line = 1;

    for (size_t i = 0; i < offset && i < text.length; i++)
        line += text.at[i] == '\n';
    return line;
}

/* ---- duplicates --------------------------------------------------------------- */

static void walk(struct scanner *, struct conf_reader *, const struct json_path *);

static void
walk_member(struct scanner *self, struct conf_reader *reader, const struct json_path *above,
    json_t *seen)
{
    json_t *key = decode_key(scan_string(self));
    struct json_path where = { above, json_string_value(key), 0 };
    struct shown shown;

    assert(where.key);
    if (json_object_get(seen, where.key))
        complain_line(reader, self->line, &where, "the key %s is there twice in one object",
            show_text(where.key, &shown));
    json_object_set_new(seen, where.key, json_true());
    accept(self, ':');
    walk(self, reader, &where);
    json_decref(key);
    accept(self, ',');
}

static void
walk(struct scanner *self, struct conf_reader *reader, const struct json_path *above)
{
    skip_blank(self);
    if (accept(self, '{')) {
        json_t *seen = json_object();

        while (!accept(self, '}'))
            walk_member(self, reader, above, seen);
        json_decref(seen);
    } else if (accept(self, '[')) {
        for (size_t i = 0; !accept(self, ']'); i++) {
            walk(self, reader, &(struct json_path){ above, NULL, i });
            accept(self, ',');
        }
    } else {
        skip_value(self);
    }
}

void
locate_duplicates(struct conf_reader *reader)
{
    struct scanner scanner = { reader->text.at, reader->text.at + reader->text.length, 1 };

    walk(&scanner, reader, NULL);
}
