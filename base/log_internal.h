#ifndef BASE_LOG_INTERNAL_H
#define BASE_LOG_INTERNAL_H

/*
 * log_internal - the parts of a log line.
 */

#include <stddef.h>

enum {
    LOG_PAIRS_BYTES = 4096,
    LOG_LINE_BYTES = 8 * LOG_PAIRS_BYTES, /* JSON makes a pair up to 6 times longer */
    LOG_TAIL_BYTES = 2,                   /* reserved for "}\n" */
};

/* A line under construction. Text beyond the end is cut off. */
struct log_line {
    char text[LOG_LINE_BYTES];
    size_t length;
};

void log_put(struct log_line *, const char *text, size_t length);
void log_put_text(struct log_line *, const char *text);

/* Write the object without its closing brace. */
void log_begin_json(struct log_line *, const char *date, const char *level, const char *event);
void log_put_json(struct log_line *, const char *pairs);

/* Decode a character of a log_quote value, and advance *at. */
char log_unquote(const char **at);

#endif
