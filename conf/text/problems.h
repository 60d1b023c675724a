#ifndef CONF_TEXT_PROBLEMS_H
#define CONF_TEXT_PROBLEMS_H

/*
 * problems - collects the errors and warnings while ov.conf is read, so that the user sees all of
 * them at once. Every reading function gets a struct conf_reader, calls complain() for an error or
 * warn_about() for a warning, and carries on.
 *
 * A json_path names a value: a chain of keys and indexes on the stack of the reading functions.
 * NULL is the root.
 *
 *     storage.agfs.backups.items[1].name
 */

#include "base/bytes.h"
#include "conf/conf.h"

#include <jansson.h>

struct json_path {
    const struct json_path *above;
    const char *key; /* NULL: an element of a list */
    size_t index;
};

/* The state during the reading of a configuration. */
struct conf_reader {
    struct conf *conf;
    struct view text;   /* valid JSON, variables expanded */
    struct bytes unset; /* the references that stay in the text, each with a NUL */
    json_t *literals;   /* as keys: the strings of the text before the expansion */
    struct conf_problems *problems;
    void (*read_top)(struct conf_reader *, json_t *); /* reads the outermost object */
    size_t errors;                                    /* problems that are not warnings */
    size_t unlisted;                                  /* problems beyond PROBLEMS_MAX */
};

enum { PROBLEMS_MAX = 200 };

void complain(struct conf_reader *, const struct json_path *, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void warn_about(struct conf_reader *, const struct json_path *, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Add an error or a warning with a known line (0: the whole file). */
void complain_line(struct conf_reader *, unsigned line, const struct json_path *,
    const char *format, ...) __attribute__((format(printf, 4, 5)));
void warn_line(struct conf_reader *, unsigned line, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Return "line 14, storage.agfs" on the heap, for a message about a different value. */
char *describe_path(const struct conf_reader *, const struct json_path *);

/* Add the path to a list such as conf->ignored. */
void note_path(struct bytes *list, const struct json_path *);

/* Sort the problems by line, and add the number of unlisted problems. */
void problems_finish(struct conf_reader *);

/* A value for messages: in quotes, printable, and shortened. */
struct shown {
    char text[96];
};

const char *show_text(const char *text, struct shown *);
const char *show_value(const json_t *value, struct shown *);

/* Return true if the text has no control characters. */
bool is_printable(const char *text);

#endif
