#ifndef CONF_TEXT_SCHEMA_H
#define CONF_TEXT_SCHEMA_H

/*
 * schema - reads a JSON object of ov.conf into a struct, as a table describes it. The files in
 * conf/sections/ have a table for each object, with a row for each key.
 *
 * A row contains the type of the key, the position of the value in the target struct, the default,
 * and the valid range. Defaults are set first, so a missing key keeps its default, and so does null
 * where null is allowed.
 *
 * An unknown key is an error, except in the objects that knarr shares with OpenViking, because each
 * version of OpenViking brings new settings. There, knarr ignores an unknown key unless it looks
 * like a mistake: a key that knarr reads, but misspelt or at the wrong level.
 */

#include "conf/text/problems.h"

#include <stddef.h>
#include <stdint.h>

enum key_type {
    KEY_TEXT,   /* into a char *, on the heap */
    KEY_NUMBER, /* into a uint64_t */
    KEY_FLAG,   /* into a bool */
    KEY_WORD,   /* the index in `words`, into an enum, an int or a bool */
    KEY_READ,   /* with the function `read` */
    KEY_OBJECT, /* an object, read elsewhere or not at all */
    KEY_LIST,   /* a list, read elsewhere or not at all */
    KEY_UNUSED, /* known but without effect; causes a warning */
};

enum { NOT_STORED = -1 };

struct key {
    const char *name;
    enum key_type type;
    bool may_be_null;
    long into;    /* offset, or NOT_STORED */
    size_t bytes; /* for KEY_WORD: size of the enum, int or bool */
    uint64_t initial, least, most;
    const char *unit;
    const char *text; /* KEY_TEXT: the default; KEY_UNUSED: why it has no effect */
    const char *const *words;
    void (*read)(struct conf_reader *, json_t *, const struct json_path *, void *target);
    bool needs_restart; /* a running server cannot change the setting */
};

struct object {
    const char *what; /* for messages: "a backup" */
    const struct key *keys;
    size_t count;
    /*
     * Only for an object that we share with OpenViking: the objects whose keys a user might put
     * here by mistake. Ends with NULL.
     */
    const struct object *const *neighbours;
};

#define OBJECT(what, keys)                              \
    {                                                   \
        what, keys, sizeof(keys) / sizeof *(keys), NULL \
    }
#define SHARED_OBJECT(what, keys, neighbours)                 \
    {                                                         \
        what, keys, sizeof(keys) / sizeof *(keys), neighbours \
    }

/* For rows: { ROW_FLAG("enabled", encryption, is_enabled, false), .may_be_null = true } */
#define ROW_AT(type, field) \
    .into = (long) offsetof(struct type, field), .bytes = sizeof(((struct type *) 0)->field)
#define ROW_TEXT(key, type_, field, initially) \
    .name = key, .type = KEY_TEXT, ROW_AT(type_, field), .text = initially
#define ROW_NUMBER(key, type_, field, initially, least_, most_, unit_)                            \
    .name = key, .type = KEY_NUMBER, ROW_AT(type_, field), .initial = initially, .least = least_, \
    .most = most_, .unit = unit_
#define ROW_FLAG(key, type_, field, initially) \
    .name = key, .type = KEY_FLAG, ROW_AT(type_, field), .initial = initially
#define ROW_WORD(key, type_, field, words_) \
    .name = key, .type = KEY_WORD, ROW_AT(type_, field), .words = words_
#define ROW_READ(key, function) .name = key, .type = KEY_READ, .into = NOT_STORED, .read = function
#define ROW_UNUSED(key, why) .name = key, .type = KEY_UNUSED, .into = NOT_STORED, .text = why
/* A value that is not stored: KEY_OBJECT, KEY_LIST, or a type that is only checked. */
#define ROW_ALLOWED(key, type_) .name = key, .type = type_, .into = NOT_STORED

/*
 * Read an object into `target`, and report its errors to the reader (problems.h). An ignored key is
 * removed from the JSON, and its path goes to conf->ignored.
 */
void read_object(struct conf_reader *, json_t *, const struct json_path *, const struct object *,
    void *target);
void set_defaults(const struct object *, void *target);

/* Call `each` for the elements of a list; complain if `json` is no list. */
void read_list(struct conf_reader *, json_t *, const struct json_path *,
    void (*each)(struct conf_reader *, json_t *, const struct json_path *, void *target),
    void *target);

/* Read a list of texts that ends with NULL. text_list_free() accepts NULL. */
char **read_text_list(struct conf_reader *, json_t *, const struct json_path *);
void text_list_free(char **);

#endif
