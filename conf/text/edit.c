#include "conf/text/edit.h"

#include "base/bytes.h"

#include <stdlib.h>

#define BLANKS " \t\r\n"

/* ---- reading the text ------------------------------------------------------------------------ */

/* Skip blanks and comments. */
static const char *
skip_blanks(const char *at)
{
    for (;;) {
        at += strspn(at, BLANKS);
        if (strncmp(at, "//", 2) == 0)
            at += strcspn(at, "\n");
        else if (strncmp(at, "/*", 2) == 0 && strstr(at + 2, "*/"))
            at = strstr(at + 2, "*/") + 2;
        else
            return at;
    }
}

/* Skip a string, a single sign, or a word such as 12 or ${PORT}. */
static const char *
skip_token(const char *at)
{
    const char *begin = at;

    if (*at == '"') {
        for (at++; *at && *at != '"'; at++)
            at += at[0] == '\\' && at[1];
        return at + (*at == '"');
    }
    while (*at && !strchr(BLANKS "{}[],:/\"", *at))
        at = strncmp(at, "${", 2) == 0 && strchr(at, '}') ? strchr(at, '}') + 1 : at + 1;
    return at + (at == begin && *at);
}

static const char *
skip_value(const char *at)
{
    for (int depth = 0;; at = skip_blanks(at)) {
        depth += (*at == '{' || *at == '[') - (*at == '}' || *at == ']');
        at = skip_token(at);
        if (depth <= 0 || !*at)
            return at;
    }
}

static bool
string_is(const char *at, struct view wanted)
{
    json_t *json = json_loadb(at, (size_t) (skip_token(at) - at), JSON_DECODE_ANY, NULL);
    const bool is_same = json_is_string(json) && view_is(wanted, json_string_value(json));

    json_decref(json);
    return is_same;
}

struct step { /* a part of a key */
    enum { BY_KEY, BY_NAME, BY_INDEX, AT_END } kind;
    struct view name;
};

/* A member of an object, or an element of a list. */
struct member {
    const char *begin, *value, *end;
    const char *comma_before, *comma; /* or NULL */
    const char *next;                 /* the next member, or the closing bracket */
};

/*
 * Find the member that the step names.  `parent` is an opening bracket.  False: `found` is the last
 * member, or has only `next`.
 */
static bool
find(const char *parent, struct step step, struct member *found)
{
    const bool wants_named_element = *parent == '[' && step.kind == BY_NAME;
    struct member name;

    *found = (struct member){ .next = skip_blanks(parent + 1) };
    for (size_t i = 0; *found->next && !strchr("]}", *found->next); i++) {
        found->comma_before = found->comma;
        found->begin = found->value = found->next;
        for (int token = 0; *parent == '{' && token < 2; token++) /* the key and the colon */
            found->value = skip_blanks(skip_token(found->value));
        found->end = skip_value(found->value);
        found->next = skip_blanks(found->end);
        found->comma = *found->next == ',' ? found->next : NULL;
        found->next = skip_blanks(found->next + (found->comma != NULL));
        if (*parent == '{' ? string_is(found->begin, step.name)
                           : step.kind == BY_INDEX && i == strtoull(step.name.at, NULL, 10))
            return true;
        if (wants_named_element && *found->value == '{' &&
            find(found->value, (struct step){ BY_KEY, view_of("name") }, &name) &&
            string_is(name.value, step.name))
            return true;
    }
    return false;
}

/* ---- changing the text ----------------------------------------------------------------------- */

/* Return the spaces and tabs before `at`. */
static struct view
indent_of(const char *text, const char *at)
{
    const char *begin = at;

    while (begin > text && (begin[-1] == ' ' || begin[-1] == '\t'))
        begin--;
    return (struct view){ begin, (size_t) (at - begin) };
}

static bool
begins_line(const char *text, const char *at)
{
    at = indent_of(text, at).at;
    return at > text && at[-1] == '\n';
}

/* Return the text with `middle` in place of the bytes from `begin` to `end`. */
static char *
spliced(const char *text, const char *begin, const char *end, const char *middle)
{
    return memory_print("%.*s%s%s", (int) (begin - text), text, middle, end);
}

/*
 * Return the text without the member.  A comma goes with the member, and so does a line that
 * becomes empty.
 */
static char *
without_member(const char *text, const struct member *member)
{
    const char *comma = member->comma ? member->comma : member->comma_before;
    char *rest = comma ? spliced(text, comma, comma + 1, "") : memory_print("%s", text), *result;
    const char *begin = rest + (member->begin - text) - (comma && !member->comma);
    const char *end = begin + (member->end - member->begin), *after = end + strspn(end, " \t\r");

    if (!begins_line(rest, begin))
        result = spliced(rest, indent_of(rest, begin).at, end, "");
    else if (*after == '\n')
        result = spliced(rest, indent_of(rest, begin).at, after + 1, "");
    else
        result = spliced(rest, begin, after, "");
    free(rest);
    return result;
}

/*
 * Format a member as an indented line, for a closing bracket on a line of its own.  An empty parent
 * gets such a bracket, too.
 */
static char *
new_line(const char *text, const struct member *last, const char *label, const char *value)
{
    const bool has_model = last->begin && begins_line(text, last->begin);
    const struct view model = indent_of(text, has_model ? last->begin : last->next);
    const char *end = strstr(text, "\r\n") ? "\r\n" : "\n";
    const bool is_empty = strcmp(value, "{}") == 0 || strcmp(value, "[]") == 0;
    char *indent = memory_print("%.*s%s", VIEW(model),
        has_model               ? ""
            : *model.at == '\t' ? "\t"
                                : "  ");
    char *line = memory_print("%s%s%c%s%s%s%s%s", indent, label, value[0], is_empty ? end : "",
        is_empty ? indent : "", value + 1, last->comma ? "," : "", end);

    free(indent);
    return line;
}

/* Add a member after the `last` member.  A list has no `key`. */
static char *
with_member(const char *text, const struct member *last, const char *key, const char *value)
{
    const char *at = indent_of(text, last->next).at,
               *end = last->end && last->end < at ? last->end : at;
    char *label = memory_print("%s%s", key ? key : "", key ? ": " : "");
    char *member = begins_line(text, last->next)
        ? new_line(text, last, label, value)
        : memory_print("%s%s%s%s", last->end ? " " : "", label, value, last->comma ? "," : "");
    char *result = memory_print("%.*s%s%.*s%s%s", (int) (end - text), text,
        last->end && !last->comma ? "," : "", (int) (at - end), end, member, at);

    free(member);
    free(label);
    return result;
}

/* ---- following a key ------------------------------------------------------------------------- */

/* Parse the first step, and return the rest of the key.  NULL: the key is malformed. */
static const char *
read_step(const char *key, struct step *step)
{
    const char *end = key + strcspn(key, ".[");

    *step = (struct step){ BY_KEY, { key, (size_t) (end - key) } };
    if (*key == '[') {
        const bool is_quoted = key[1] == '\'';
        const char *name = key + 1 + is_quoted;

        end = strstr(name, is_quoted ? "']" : "]");
        if (!end)
            return NULL;
        *step = (struct step){ BY_NAME, { name, (size_t) (end - name) } };
        if (name + strspn(name, "0123456789") == end && !is_quoted) /* a shell removes quotes */
            step->kind = end > name ? BY_INDEX : AT_END;
        end += 1 + is_quoted;
    }
    return end == key ? NULL : end + (*end == '.' && end[1]);
}

static const char *
find_root(const char *text)
{
    return skip_blanks(text + strspn(text, "\xef\xbb\xbf"));
}

char *
edit_get(const char *text, const char *key)
{
    struct member member = { .value = find_root(text) };
    struct bytes value = { NULL, 0, 0 };
    struct step step;

    do {
        const char *parent = member.value;

        key = read_step(key, &step);
        if (!key || (*parent != '{' && *parent != '[') || !find(parent, step, &member))
            return NULL;
    } while (*key);
    for (const char *at = member.value, *end; at < member.end; at = skip_blanks(end)) {
        end = skip_token(at);
        if (*at != ',' || !strchr("]}", *skip_blanks(end))) /* JSON has no trailing commas */
            bytes_add(&value, (struct view){ at, (size_t) (end - at) });
    }
    return bytes_text(&value);
}

static void
replace(char **text, char *take_next)
{
    free(*text);
    *text = take_next;
}

/* Add the member of a step to the parent at `offset`.  False: the step cannot name a new member. */
static bool
add(char **text, size_t offset, struct step step, const char *value, struct member *member)
{
    const bool is_object = (*text)[offset] == '{';
    char *key = is_object ? edit_literal(json_stringn(step.name.at, step.name.length), 0) : NULL;

    if (is_object ? !key : step.kind != AT_END)
        return false;
    replace(text, with_member(*text, member, key, value));
    find(*text + offset, step, member);
    free(key);
    return member->value;
}

enum outcome
edit_text(char **text, const char *key, const char *value, struct report *report)
{
    size_t offset = (size_t) (find_root(*text) - *text);
    const char *rest = key;
    struct member member;
    struct step step;

    do {
        const char parent = (*text)[offset], *empty;

        rest = read_step(rest, &step);
        if (!rest)
            return report_set(report, REFUSED, CAUSE_CONFIG,
                "'%.200s' is not a setting such as server.port", key);
        if (!(parent == '{' && step.kind <= BY_NAME) && !(parent == '[' && step.kind != BY_KEY))
            return report_set(report, REFUSED, CAUSE_CONFIG, "%.200s: the part before '%.*s' is %s",
                key, VIEW(step.name),
                parent == '$'             ? "a variable; change that variable"
                    : step.kind == BY_KEY ? "no object"
                                          : "no list");
        empty = strncmp(rest, "[]", 2) == 0 ? "[]" : "{}";
        if (!find(*text + offset, step, &member) &&
            !(value && add(text, offset, step, *rest ? empty : value, &member)))
            return report_set(report, REFUSED, CAUSE_NOT_FOUND,
                "%.200s: the configuration has no '%.*s'", key, VIEW(step.name));
        offset = (size_t) (member.value - *text);
        if (*rest && strncmp(member.value, "null", 4) == 0)
            replace(text, spliced(*text, member.value, member.end, empty));
    } while (*rest);
    replace(text,
        value ? spliced(*text, member.value, member.end, value) : without_member(*text, &member));
    return DONE;
}

char *
edit_literal(json_t *take_json, size_t flags)
{
    char *plain = json_dumps(take_json, flags | JSON_ENCODE_ANY);
    struct bytes text = { NULL, 0, 0 };

    json_decref(take_json);
    if (!plain)
        return NULL;
    for (const char *at = plain; *at; at++)
        bytes_add(&text, *at == '$' ? view_of("\\u0024") : (struct view){ at, 1 });
    free(plain);
    return bytes_text(&text);
}
