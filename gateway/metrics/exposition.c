#include "gateway/metrics/exposition.h"

#include "base/names/utf8.h"
#include "gateway/wire/text.h"

#include <math.h>
#include <stdarg.h>
#include <stdio.h>

enum { NUMBER_BYTES = 32 };

static void
add(struct bytes *out, const char *text)
{
    bytes_add(out, view_of(text));
}

void
exposition_metric(struct bytes *out, const char *name, const char *type, const char *help)
{
    const char *const parts[] = { "# HELP ", name, " ", help, "\n# TYPE ", name, " ", type, "\n" };

    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
        add(out, parts[i]);
}

/* Add a label's value in quotes.  Names may contain any bytes, but the format is UTF-8. */
static void
add_quoted(struct bytes *out, const char *value)
{
    json_t *valid = text_json(value);

    add(out, "\"");
    for (const char *at = json_string_value(valid); *at; at += utf8_length(at)) {
        char escaped[sizeof "\\\\u0000"];

        if (*at == '\n') {
            add(out, "\\n");
        } else if (utf8_printable_length(at) == 0) {
            snprintf(escaped, sizeof escaped, "\\\\u%04x", (uint16_t) utf8_code_point(at));
            add(out, escaped);
        } else {
            add(out, *at == '"' || *at == '\\' ? "\\" : "");
            bytes_add(out, (struct view){ at, utf8_length(at) });
        }
    }
    add(out, "\"");
    json_decref(valid);
}

void
exposition_sample(struct bytes *out, const char *name, double value, ...)
{
    char number[NUMBER_BYTES];
    const char *label, *between = "{";
    va_list labels;

    add(out, name);
    va_start(labels, value);
    while ((label = va_arg(labels, const char *))) {
        add(out, between);
        add(out, label);
        add(out, "=");
        add_quoted(out, va_arg(labels, const char *));
        between = ",";
    }
    va_end(labels);
    snprintf(number, sizeof number, isinf(value) ? "%s +Inf\n" : "%s %.15g\n",
        *between == ',' ? "}" : "", value);
    add(out, number);
}
