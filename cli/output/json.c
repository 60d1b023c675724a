#include "cli/output/json.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/utf8.h"
#include "cli/output/text.h"

#include <inttypes.h>
#include <string.h>

static void
put_escaped(FILE *out, const char **text)
{
    const size_t length = utf8_length(*text);

    fprintf(out, "\\u%04x", length > 0 ? utf8_code_point(*text) : 0xdc00U + (unsigned char) **text);
    *text += length > 0 ? length : 1;
}

static void
put_text(FILE *out, const char *text)
{
    fputc('"', out);
    while (*text) {
        size_t length = utf8_printable_length(text);

        if (length == 0) {
            put_escaped(out, &text);
            continue;
        }
        if (*text == '"' || *text == '\\')
            fputc('\\', out);
        fwrite(text, 1, length, out);
        text += length;
    }
    fputc('"', out);
}

static void
put_key(struct json *json, const char *key)
{
    if (json->needs_comma)
        fputc(',', json->out);
    json->needs_comma = true;
    if (!key)
        return;
    put_text(json->out, key);
    fputc(':', json->out);
}

void
json_open(struct json *json, const char *key, char bracket)
{
    put_key(json, key);
    fputc(bracket, json->out);
    json->needs_comma = false;
}

void
json_close(struct json *json, char bracket)
{
    fputc(bracket, json->out);
    json->needs_comma = true;
}

void
json_text(struct json *json, const char *key, const char *text)
{
    put_key(json, key);
    put_text(json->out, text);
}

void
json_texts(struct json *json, const char *key, char *const *texts)
{
    json_open(json, key, '[');
    for (; *texts; texts++)
        json_text(json, NULL, *texts);
    json_close(json, ']');
}

void
json_sentence(struct json *json, const char *key, const char *text)
{
    char *plain = remedy_plain(memory_print("%s", text));

    json_text(json, key, plain);
    free(plain);
}

void
json_number(struct json *json, const char *key, uint64_t number)
{
    put_key(json, key);
    fprintf(json->out, "%" PRIu64, number);
}

void
json_mtime(struct json *json, const char *key, uint64_t mtime_ns)
{
    put_key(json, key);
    fprintf(json->out, "%s%" PRIu64, mtime_sign(mtime_ns), mtime_magnitude(mtime_ns));
}

void
json_flag(struct json *json, const char *key, bool flag)
{
    put_key(json, key);
    fputs(flag ? "true" : "false", json->out);
}

void
json_nothing(struct json *json, const char *key)
{
    put_key(json, key);
    fputs("null", json->out);
}

void
json_end(struct json *json)
{
    fputc('\n', json->out);
    json->needs_comma = false;
}
