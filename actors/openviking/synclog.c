#include "actors/openviking/synclog.h"

#include "base/memory.h"

#include <inttypes.h>
#include <jansson.h>

static const char *const op_names[OP_COUNT] = { "Create", "SyncFile", "Mkdir", "Chmod", "Remove",
    "RemoveAll", "Rename" };

/* ---- values --------------------------------------------------------------------------- */

/* False: the member exists, but is not a valid number. */
static bool
get_number(const json_t *object, const char *key, uint64_t *number)
{
    const json_t *value = json_object_get(object, key);

    if (!value)
        return true;
    if (!json_is_integer(value) || json_integer_value(value) < 0)
        return false;
    *number = (uint64_t) json_integer_value(value);
    return true;
}

static bool
get_flag(const json_t *object, const char *key, bool *flag)
{
    const json_t *value = json_object_get(object, key);

    if (value)
        *flag = json_is_true(value);
    return !value || json_is_boolean(value);
}

static bool
get_op(const json_t *op, struct synclog_entry *entry)
{
    const char *type = json_string_value(json_object_get(op, "type"));
    int found = 0;

    if (!type)
        return false;
    while (found < OP_COUNT && strcmp(type, op_names[found]) != 0)
        found++;
    entry->op = (enum synclog_op) found;
    entry->to = json_string_value(json_object_get(op, "to"));
    return found < OP_COUNT && (entry->op != OP_RENAME || entry->to) &&
        get_number(op, "size", &entry->size) && get_number(op, "mode", &entry->mode);
}

static bool
copies_make_sense(const json_t *backends)
{
    const json_t *copy;
    const char *name;

    json_object_foreach((json_t *) backends, name, copy)
    {
        uint64_t number = 0;
        bool flag = false;

        if (!json_is_object(copy) || !get_number(copy, "acked_seq", &number) ||
            !get_number(copy, "retry_failures", &number) || !get_flag(copy, "quarantined", &flag))
            return false;
    }
    return json_is_object(backends);
}

static const char *
get_entry(const json_t *value, struct synclog_entry *entry)
{
    entry->backends = json_object_get(value, "backends");
    entry->is_committed = true; /* older logs lack the member */
    if (!json_is_object(value) || !json_is_integer(json_object_get(value, "latest_seq")))
        return "an entry has no latest_seq";
    if (!get_number(value, "latest_seq", &entry->latest_seq) || entry->latest_seq > SYNCLOG_SEQ_MAX)
        return "a latest_seq cannot be";
    if (!get_flag(value, "primary_committed", &entry->is_committed))
        return "primary_committed is neither true nor false";
    if (!get_op(json_object_get(value, "op"), entry))
        return "an entry has no op that is known";
    return copies_make_sense(entry->backends) ? NULL
                                              : "what an entry says of a backend is not known";
}

struct synclog_copy
synclog_copy(const struct synclog_entry *entry, const char *backend)
{
    const json_t *copy = json_object_get(entry->backends, backend);
    struct synclog_copy found = { 0 };

    get_number(copy, "acked_seq", &found.acked_seq);
    get_number(copy, "retry_failures", &found.retry_failures);
    get_flag(copy, "quarantined", &found.is_quarantined);
    return found;
}

/* ---- the outer object --------------------------------------------------------------------- */

static char
next_sign(struct view *text)
{
    while (text->length > 0 && strchr(" \t\r\n", text->at[0]) && text->at[0]) {
        text->at++;
        text->length--;
    }
    return text->length > 0 ? text->at[0] : '\0';
}

static bool
skip_sign(struct view *text, char sign)
{
    if (next_sign(text) != sign || sign == '\0')
        return false;
    text->at++;
    text->length--;
    return true;
}

/* Parses the first value, and advances the text. */
static json_t *
next_value(struct view *text)
{
    json_error_t error;
    json_t *value;

    next_sign(text);
    value = json_loadb(text->at, text->length, JSON_DISABLE_EOF_CHECK | JSON_DECODE_ANY, &error);
    if (!value || error.position <= 0 || (size_t) error.position > text->length) {
        json_decref(value);
        return NULL;
    }
    text->at += error.position;
    text->length -= (size_t) error.position;
    return value;
}

/* True: `key` is the next key, or NULL after the last member.  The text continues at the value. */
static bool
next_key(struct view *text, bool is_first, json_t **key)
{
    *key = NULL;
    if (skip_sign(text, '}'))
        return true;
    if ((!is_first && !skip_sign(text, ',')) || next_sign(text) != '"')
        return false;
    *key = next_value(text);
    if (*key && skip_sign(text, ':'))
        return true;
    json_decref(*key);
    return false;
}

struct log_reading {
    void (*each)(void *context, const struct synclog_entry *);
    void *context;
    const char *flaw;
};

typedef bool read_member(struct view *text, const json_t *key, struct log_reading *);

static bool
read_object(struct view *text, read_member *member, struct log_reading *reading)
{
    bool goes_on = skip_sign(text, '{'), is_first = true;
    json_t *key;

    while (goes_on && next_key(text, is_first, &key)) {
        if (!key)
            return true;
        goes_on = member(text, key, reading);
        json_decref(key);
        is_first = false;
    }
    return false;
}

static bool
read_entry(struct view *text, const json_t *key, struct log_reading *reading)
{
    struct synclog_entry entry = { .name = json_string_value(key) };
    json_t *value = next_value(text);

    if (value)
        reading->flaw = get_entry(value, &entry);
    if (value && !reading->flaw)
        reading->each(reading->context, &entry);
    json_decref(value);
    return value && !reading->flaw;
}

static bool
read_top(struct view *text, const json_t *key, struct log_reading *reading)
{
    json_t *other;

    if (strcmp(json_string_value(key), "entries") == 0)
        return read_object(text, read_entry, reading);
    other = next_value(text);
    json_decref(other);
    return other != NULL;
}

bool
synclog_read(struct view text, void (*each)(void *context, const struct synclog_entry *),
    void *context, const char **flaw)
{
    struct log_reading reading = { each, context, NULL };

    if (read_object(&text, read_top, &reading) && next_sign(&text) == '\0' && text.length == 0)
        return true;
    *flaw = reading.flaw ? reading.flaw : "it is not whole, or no JSON";
    return false;
}

bool
synclog_read_global(struct view text, uint64_t *next_seq, const char **flaw)
{
    json_error_t error;
    json_t *state = json_loadb(text.at, text.length, 0, &error);
    uint64_t version = 0;

    *next_seq = 0;
    *flaw = NULL;
    if (!json_is_object(state))
        *flaw = "it is not whole, or no JSON";
    else if (!get_number(state, "version", &version) || version != 1)
        *flaw = "its version is not 1";
    else if (!get_number(state, "next_seq", next_seq) || *next_seq == 0)
        *flaw = "it has no next_seq";
    else if (*next_seq > SYNCLOG_SEQ_MAX)
        *flaw = "its next_seq cannot be";
    json_decref(state);
    return !*flaw;
}

/* ---- printing ------------------------------------------------------------------------------ */

char *
synclog_print_name(const char *name)
{
    json_t *value = json_string(name);
    char *text = value ? json_dumps(value, JSON_ENCODE_ANY) : NULL;

    json_decref(value);
    return text;
}

char *
synclog_print_op(const struct synclog_entry *entry)
{
    const char *type = op_names[entry->op];

    if (entry->op == OP_SYNC_FILE)
        return memory_print("{\"type\":\"%s\",\"size\":%" PRIu64 "}", type, entry->size);
    if (entry->op == OP_MKDIR || entry->op == OP_CHMOD)
        return memory_print("{\"type\":\"%s\",\"mode\":%" PRIu64 "}", type, entry->mode);
    return memory_print("{\"type\":\"%s\"}", type);
}

char *
synclog_print_copy(const char *backend, const struct synclog_copy *copy)
{
    char *name = synclog_print_name(backend), *text;

    text = memory_print("%s:{\"acked_seq\":%" PRIu64 ",\"retry_failures\":%" PRIu64
                        ",\"quarantined\":%s}",
        name ? name : "\"\"", copy->acked_seq, copy->retry_failures,
        copy->is_quarantined ? "true" : "false");
    free(name);
    return text;
}

char *
synclog_print_global(uint64_t next_seq)
{
    return memory_print("{\"version\":1,\"next_seq\":%" PRIu64 "}", next_seq);
}
