#include "conf/text/problems.h"

#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/url.h"
#include "base/names/utf8.h"
#include "conf/text/locate.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>

enum { SHOWN_BYTES = 72, PARTS_SHOWN = 24 };

bool
is_printable(const char *text)
{
    for (; *text; text++)
        if (iscntrl((unsigned char) *text))
            return false;
    return true;
}

const char *
show_text(const char *text, struct shown *shown)
{
    const struct public_url url = url_public(text);
    size_t used = 0, i;

    if (url_has_login(text))
        text = url.text;
    shown->text[used++] = '\'';
    for (i = 0; text[i] && used < SHOWN_BYTES;) {
        const size_t length = utf8_printable_length(text + i);

        if (length == 0)
            snprintf(shown->text + used, 5, "\\x%02x", (unsigned char) text[i]);
        memcpy(shown->text + used, text + i, length);
        used += length > 0 ? length : 4;
        i += length > 0 ? length : 1;
    }
    snprintf(shown->text + used, sizeof shown->text - used, "%s'", text[i] ? "..." : "");
    return shown->text;
}

const char *
show_value(const json_t *value, struct shown *shown)
{
    char *dumped;

    switch (json_typeof(value)) {
    case JSON_OBJECT: return "an object";
    case JSON_ARRAY: return "a list";
    case JSON_STRING: return show_text(json_string_value(value), shown);
    default: break;
    }
    dumped = json_dumps(value, JSON_ENCODE_ANY);
    snprintf(shown->text, sizeof shown->text, "%s", dumped ? dumped : "a value");
    free(dumped);
    return shown->text;
}

/* ---- the list --------------------------------------------------------------- */

static bool
is_plain(const char *key)
{
    size_t length = strspn(key, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-");

    return length > 0 && length < SHOWN_BYTES && key[length] == '\0';
}

static char *
print_path(const struct json_path *where, unsigned parts_left)
{
    char *above, *path;
    struct shown shown;

    if (!where)
        return memory_copy("", 0);
    above = parts_left ? print_path(where->above, parts_left - 1) : memory_print("...");
    if (!where->key)
        path = memory_print("%s[%zu]", above, where->index);
    else if (is_plain(where->key))
        path = memory_print("%s%s%s", above, *above ? "." : "", where->key);
    else
        path = memory_print("%s[%s]", above, show_text(where->key, &shown));
    free(above);
    return path;
}

static void
add_problem(struct conf_reader *self, unsigned line, const struct json_path *where,
    const char *prefix, const char *format, va_list args)
{
    struct conf_problems *problems = self->problems;
    char *text = NULL;

    if (problems->count >= PROBLEMS_MAX) {
        self->unlisted++;
        return;
    }
    if (vasprintf(&text, format, args) < 0)
        text = NULL;
    problems->at = memory_resize(problems->at, (problems->count + 1) * sizeof *problems->at);
    problems->at[problems->count++] = (struct conf_problem){ line, print_path(where, PARTS_SHOWN),
        memory_print("%s%s", prefix, text ? text : format) };
    free(text);
}

char *
describe_path(const struct conf_reader *self, const struct json_path *where)
{
    char *path = print_path(where, PARTS_SHOWN);
    char *line = memory_print("line %u, %s", locate_line(self->text, where), path);

    free(path);
    return line;
}

void
note_path(struct bytes *list, const struct json_path *where)
{
    char *path = print_path(where, PARTS_SHOWN);

    bytes_add_text(list, list->length > 0 ? ", " : "");
    bytes_add_text(list, path);
    bytes_text(list);
    free(path);
}

/*
 * Return the line of a value.  Finding the line is slow, so skip this step for problems that are
 * only counted.
 */
static unsigned
line_of(struct conf_reader *self, const struct json_path *where)
{
    return self->problems->count < PROBLEMS_MAX ? locate_line(self->text, where) : 0;
}

void
complain(struct conf_reader *self, const struct json_path *where, const char *format, ...)
{
    va_list args;

    self->errors++;
    va_start(args, format);
    add_problem(self, line_of(self, where), where, "", format, args);
    va_end(args);
}

void
warn_about(struct conf_reader *self, const struct json_path *where, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    add_problem(self, line_of(self, where), where, "warning: ", format, args);
    va_end(args);
}

void
complain_line(struct conf_reader *self, unsigned line, const struct json_path *where,
    const char *format, ...)
{
    va_list args;

    self->errors++;
    va_start(args, format);
    add_problem(self, line, where, "", format, args);
    va_end(args);
}

void
warn_line(struct conf_reader *self, unsigned line, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    add_problem(self, line, NULL, "warning: ", format, args);
    va_end(args);
}

void
problems_finish(struct conf_reader *self)
{
    struct conf_problem *at = self->problems->at;

    for (size_t i = 1; i < self->problems->count; i++)
        for (size_t j = i; j > 0 && at[j - 1].line > at[j].line; j--) {
            struct conf_problem swapped = at[j];

            at[j] = at[j - 1];
            at[j - 1] = swapped;
        }
    if (self->unlisted == 0)
        return;
    self->problems->at = memory_resize(at, (self->problems->count + 1) * sizeof *at);
    self->problems->at[self->problems->count++] = (struct conf_problem){ 0, memory_copy("", 0),
        memory_print("and %zu more", self->unlisted) };
}

void
conf_problems_free(struct conf_problems *problems)
{
    for (size_t i = 0; i < problems->count; i++) {
        free(problems->at[i].path);
        free(problems->at[i].text);
    }
    free(problems->at);
    free(problems->file);
    *problems = (struct conf_problems){ 0 };
}

char *
conf_problem_line(const struct conf_problem *problem, const char *file)
{
    const char *colon = *problem->path ? ": " : "";
    char *line = problem->line == 0
        ? memory_print("%s: %s%s%s", file, problem->path, colon, problem->text)
        : memory_print("%s:%u: %s%s%s", file, problem->line, problem->path, colon, problem->text);

    return remedy_make_printable(line); /* the text may come from the kit of a hostile backup */
}

void
conf_problems_print(const struct conf_problems *problems)
{
    for (size_t i = 0; i < problems->count; i++) {
        char *line = conf_problem_line(&problems->at[i], problems->file);

        fprintf(stderr, "%s%s\n", log_priority(LEVEL_WARN), remedy_plain(line));
        free(line);
    }
}
