#include "gateway/wire/target.h"

#include "base/memory.h"
#include "base/names/path.h"
#include "base/names/percent.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

static bool
decode_query(char *text, bool plus_is_space)
{
    for (char *plus = strchr(text, '+'); plus && plus_is_space; plus = strchr(plus, '+'))
        *plus = ' ';
    return percent_decode(text);
}

bool
target_is_webdav(const char *path)
{
    const struct view top = { path, *path ? 1 + strcspn(path + 1, "/") : 0 };

    return view_is(top, "/webdav") || view_is(top, "/past");
}

static const char *
path_problem(const char *path)
{
    const bool names_file = target_is_webdav(path); /* macOS writes "Icon\r" */
    const char *part = path;

    for (const char *at = path; *at && !names_file; at++)
        if ((unsigned char) *at < 0x20 || *at == 0x7f)
            return "the path has a control character";
    while (*part == '/') {
        const size_t length = strcspn(++part, "/");

        if ((length == 1 || length == 2) && strncmp(part, "..", length) == 0)
            return "the path has a part '.' or '..'";
        part += length;
    }
    return NULL;
}

static const char *
parse_query(struct target *self, char *query, bool plus_is_space)
{
    char *rest = query, *part;

    while ((part = strsep(&rest, "&"))) {
        char *value = strchr(part, '=');

        if (!*part)
            continue;
        if (self->count == PARAMETERS_MAX)
            return "the query has too many parameters";
        if (value)
            *value++ = '\0';
        if (!decode_query(part, plus_is_space) || (value && !decode_query(value, plus_is_space)))
            return "the query has a broken escape";
        self->parameters[self->count++] = (struct parameter){ part, value ? value : "" };
    }
    return NULL;
}

/*
 * Skip the scheme and the host.  "http://host:port/path" is valid, too, and proxies use this form.
 */
static char *
without_host(char *text)
{
    char *host = strncmp(text, "http://", 7) == 0 ? text + 7 : NULL;

    return host && strchr(host, '/') ? strchr(host, '/') : text;
}

/* rclone puts "./" before a first name with a colon, as in /past/./2026-05-12T10:02. */
static void
drop_dot_before_time(char *path)
{
    char *dot = view_begins(view_of(path), "/past/./") ? path + strlen("/past/") : NULL;

    if (dot)
        memmove(dot, dot + 2, strlen(dot + 2) + 1);
}

/* Split and decode the target.  The text has the target twice: decoded, and then as sent. */
static const char *
parse(struct target *self, const char *raw, bool is_literal)
{
    const size_t bytes = strlen(raw) + 1;
    char *path, *query;

    *self = (struct target){ .text = memory_resize(NULL, 2 * bytes), .path = "" };
    memcpy(self->text, raw, bytes);
    memcpy(self->text + bytes, raw, bytes);
    path = without_host(self->text);
    query = strchr(path, '?');
    if (query)
        *query++ = '\0';
    self->sent_path = (struct view){ path + bytes, strlen(path) };
    if (!percent_decode(path))
        return "the path has a broken escape";
    self->path = path;
    if (*path != '/')
        return "the path does not begin with a slash";
    if (!is_literal)
        drop_dot_before_time(path);
    if (!is_literal && path_problem(path))
        return path_problem(path);
    return query ? parse_query(self, query, !is_literal) : NULL;
}

const char *
target_parse(struct target *self, const char *raw)
{
    return parse(self, raw, false);
}

const char *
target_parse_literal(struct target *self, const char *raw)
{
    return parse(self, raw, true);
}

void
target_fini(struct target *self)
{
    free(self->text);
    self->text = NULL;
}
