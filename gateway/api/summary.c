#include "gateway/api/summary.h"

#include "base/bytes.h"
#include "base/names/utf8.h"
#include "gateway/wire/text.h"

#include <stdio.h>

enum { SUMMARY_BYTES_MAX = 1 << 20 };

static bool
take(void *context, const void *bytes, size_t length, uint64_t size)
{
    (void) size;
    bytes_add(context, (struct view){ bytes, length });
    return true;
}

/* Skip the YAML between two lines `---` at the beginning. */
static struct view
without_front_matter(struct view text)
{
    const char *end;

    if (text.length < 4 || memcmp(text.at, "---\n", 4) != 0)
        return text;
    end = memmem(text.at + 3, text.length - 3, "\n---\n", 5);
    if (!end)
        return text;
    end += 5;
    while (end < text.at + text.length && *end == '\n')
        end++;
    return (struct view){ end, (size_t) (text.at + text.length - end) };
}

/* Return the content of the file, or no bytes if the file cannot be read. */
static struct bytes
read_file(struct request *request, const char *directory, const char *file)
{
    char *uri = memory_print("%s/%s", directory, file);
    struct bytes text = { NULL, 0, 0 };
    struct knarr_result result;

    if (knarr_get(request->knarr, uri, 0, SUMMARY_BYTES_MAX, take, &text, NULL, &result) !=
        KNARR_DONE)
        text.length = 0;
    knarr_result_clear(&result);
    free(uri);
    return text;
}

json_t *
summary_read(struct request *request, const char *directory, const char *file, const char *what)
{
    struct bytes text = read_file(request, directory, file);
    const char *between = strcmp(what, "overview") == 0 ? "\n\n" : " ";
    char *missing = memory_print("# %s%s[Directory %s is not ready]", directory, between, what);
    json_t *json = text.length
        ? text_json_of(without_front_matter((struct view){ text.at, text.length }))
        : text_json(missing);

    free(missing);
    bytes_free(&text);
    return json;
}

json_t *
summary_cut(json_t *take_whole, int64_t max)
{
    const char *text = json_string_value(take_whole), *end = text;
    json_t *cut;

    for (int64_t count = 0; *end && count < max; count++)
        end += utf8_length(end) ? utf8_length(end) : 1;
    if (!*end)
        return take_whole;
    cut = text_json_of((struct view){ text, (size_t) (end - text) });
    json_decref(take_whole);
    return cut;
}
