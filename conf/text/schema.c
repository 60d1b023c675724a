#include "conf/text/schema.h"

#include "base/memory.h"
#include "conf/text/guess.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

static void *
field(const struct key *key, void *target)
{
    return (char *) target + key->into;
}

static void
set_text(const struct key *key, void *target, const char *text)
{
    char **slot = field(key, target);

    free(*slot);
    *slot = text ? memory_copy(text, strlen(text)) : NULL;
}

static void
set_number(const struct key *key, void *target, uint64_t number)
{
    *(uint64_t *) field(key, target) = number;
}

static void
set_flag(const struct key *key, void *target, bool flag)
{
    *(bool *) field(key, target) = flag;
}

static void
set_word(const struct key *key, void *target, size_t index)
{
    int number = (int) index;

    if (key->bytes == sizeof(bool)) {
        set_flag(key, target, index != 0);
        return;
    }
    assert(key->bytes == sizeof number);
    memcpy(field(key, target), &number, sizeof number);
}

void
set_defaults(const struct object *object, void *target)
{
    for (size_t i = 0; i < object->count; i++) {
        const struct key *key = &object->keys[i];

        if (key->into == NOT_STORED)
            continue;
        switch (key->type) {
        case KEY_TEXT: set_text(key, target, key->text); break;
        case KEY_NUMBER: set_number(key, target, key->initial); break;
        case KEY_FLAG: set_flag(key, target, key->initial != 0); break;
        case KEY_WORD: set_word(key, target, key->initial); break;
        default: break;
        }
    }
}

/* ---- values ------------------------------------------------------------------ */

static void
wrong_type(struct conf_reader *self, const json_t *value, const struct json_path *where,
    const char *wanted)
{
    struct shown shown;

    complain(self, where, "%s is not %s", show_value(value, &shown), wanted);
}

static void
read_text(struct conf_reader *self, const struct key *key, const json_t *value,
    const struct json_path *where, void *target)
{
    if (!json_is_string(value))
        wrong_type(self, value, where, "a string in quotes");
    else if (key->into != NOT_STORED)
        set_text(key, target, json_string_value(value));
}

static void
read_number(struct conf_reader *self, const struct key *key, const json_t *value,
    const struct json_path *where, void *target)
{
    json_int_t number = json_integer_value(value);
    struct shown shown;

    if (!json_is_integer(value))
        wrong_type(self, value, where, "a whole number");
    else if (number < 0 || (uint64_t) number < key->least || (uint64_t) number > key->most)
        complain(self, where, "%s is not between %" PRIu64 " and %" PRIu64 "%s%s",
            show_value(value, &shown), key->least, key->most, key->unit ? " " : "",
            key->unit ? key->unit : "");
    else if (key->into != NOT_STORED)
        set_number(key, target, (uint64_t) number);
}

static void
read_flag(struct conf_reader *self, const struct key *key, const json_t *value,
    const struct json_path *where, void *target)
{
    if (!json_is_boolean(value))
        wrong_type(self, value, where, "true or false");
    else if (key->into != NOT_STORED)
        set_flag(key, target, json_is_true(value));
}

static char *
join_words(const char *const *words)
{
    char *joined = memory_print("'%s'", words[0]);

    for (size_t i = 1; words[i]; i++) {
        char *longer = memory_print("%s%s'%s'", joined, words[i + 1] ? ", " : " or ", words[i]);

        free(joined);
        joined = longer;
    }
    return joined;
}

static void
wrong_word(struct conf_reader *self, const struct key *key, const json_t *value,
    const struct json_path *where)
{
    struct guess guess = guess_begin(json_is_string(value) ? json_string_value(value) : "");
    char *joined = join_words(key->words);
    struct shown shown;

    for (size_t i = 0; key->words[i]; i++)
        guess_try(&guess, key->words[i]);
    complain(self, where, "%s is not %s%s", show_value(value, &shown), joined,
        guess_phrase(&guess));
    free(joined);
}

static void
read_word(struct conf_reader *self, const struct key *key, const json_t *value,
    const struct json_path *where, void *target)
{
    for (size_t i = 0; json_is_string(value) && key->words[i]; i++)
        if (strcmp(json_string_value(value), key->words[i]) == 0) {
            if (key->into != NOT_STORED)
                set_word(key, target, i);
            return;
        }
    wrong_word(self, key, value, where);
}

static void
read_key(struct conf_reader *self, const struct key *key, json_t *value,
    const struct json_path *where, void *target)
{
    if (json_is_null(value) && key->may_be_null)
        return;
    switch (key->type) {
    case KEY_TEXT: read_text(self, key, value, where, target); break;
    case KEY_NUMBER: read_number(self, key, value, where, target); break;
    case KEY_FLAG: read_flag(self, key, value, where, target); break;
    case KEY_WORD: read_word(self, key, value, where, target); break;
    case KEY_READ: key->read(self, value, where, target); break;
    case KEY_OBJECT:
        if (!json_is_object(value))
            wrong_type(self, value, where, "an object {...}");
        break;
    case KEY_LIST:
        if (!json_is_array(value))
            wrong_type(self, value, where, "a list [...]");
        break;
    case KEY_UNUSED: warn_about(self, where, "has no effect: %s", key->text); break;
    }
}

/* ---- objects ---------------------------------------------------------------- */

static bool
has_effect(const struct key *key)
{
    return key->into != NOT_STORED || key->read || key->type == KEY_OBJECT || key->type == KEY_LIST;
}

/* Return the key of the object that `name` is a near miss of, or NULL. */
static const char *
find_near_miss(const struct object *object, const char *name)
{
    struct guess guess = guess_begin(name);

    for (size_t i = 0; i < object->count; i++)
        if (has_effect(&object->keys[i]))
            guess_try(&guess, object->keys[i].name);
    return guess_is_close(&guess) ? guess.best : NULL;
}

/* Complain if an unknown key of a shared object belongs into a neighbour. */
static bool
has_strayed(struct conf_reader *self, const struct object *object, const struct json_path *where)
{
    struct shown shown;

    for (const struct object *const *other = object->neighbours; *other; other++) {
        const char *meant = find_near_miss(*other, where->key);

        if (meant) {
            complain(self, where, "%s is not a key of %s; did you mean '%s' in %s?",
                show_text(where->key, &shown), object->what, meant, (*other)->what);
            return true;
        }
    }
    return false;
}

static void
unknown_key(struct conf_reader *self, const struct object *object, json_t *json,
    const struct json_path *where)
{
    struct guess guess = guess_begin(where->key);
    struct shown shown;

    if (object->neighbours && is_printable(where->key) && !find_near_miss(object, where->key)) {
        if (!has_strayed(self, object, where)) {
            note_path(&self->conf->ignored, where);
            json_object_del(json, where->key);
        }
        return;
    }
    for (size_t i = 0; i < object->count && self->unlisted == 0; i++)
        guess_try(&guess, object->keys[i].name);
    complain(self, where, "%s is not a key of %s%s", show_text(where->key, &shown), object->what,
        guess_phrase(&guess));
}

void
read_object(struct conf_reader *self, json_t *json, const struct json_path *above,
    const struct object *object, void *target)
{
    const char *name;
    json_t *value;
    struct shown shown;
    void *next;

    if (!json_is_object(json)) {
        complain(self, above, "%s is not an object {...}", show_value(json, &shown));
        return;
    }
    json_object_foreach_safe(json, next, name, value)
    {
        struct json_path where = { above, name, 0 };
        const struct key *key = NULL;

        for (size_t i = 0; i < object->count; i++)
            if (strcmp(object->keys[i].name, name) == 0)
                key = &object->keys[i];
        if (key)
            read_key(self, key, value, &where, target);
        else
            unknown_key(self, object, json, &where);
    }
}

void
read_list(struct conf_reader *self, json_t *json, const struct json_path *above,
    void (*each)(struct conf_reader *, json_t *, const struct json_path *, void *target),
    void *target)
{
    json_t *value;
    size_t index;
    struct shown shown;

    if (!json_is_array(json)) {
        complain(self, above, "%s is not a list [...]", show_value(json, &shown));
        return;
    }
    json_array_foreach(json, index, value)
    {
        struct json_path where = { above, NULL, index };

        each(self, value, &where, target);
    }
}

char **
read_text_list(struct conf_reader *self, json_t *json, const struct json_path *where)
{
    const size_t count = json_array_size(json);
    char **list = memory_new((count + 1) * sizeof *list);

    if (!json_is_array(json))
        complain(self, where, "a list is needed: [...]");
    for (size_t i = 0; i < count; i++) {
        const char *text = json_string_value(json_array_get(json, i));

        if (!text)
            complain(self, &(struct json_path){ where, NULL, i },
                "the value is not a string in quotes");
        list[i] = memory_print("%s", text ? text : "");
    }
    return list;
}

void
text_list_free(char **list)
{
    for (char **at = list; at && *at; at++)
        free(*at);
    free(list);
}
