#include "base/health/left_out.h"

#include "base/bytes.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "base/names/utf8.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { NAMED_MAX = 3 };

/* Find the paths that the note names, and return their number. */
static size_t
find_named(const struct folder_facts *folder, struct view paths[NAMED_MAX])
{
    const char *line = folder->left_out_in;
    size_t count = 0;

    for (const char *end; count < NAMED_MAX && (end = strchr(line, '\n')); line = end + 1)
        paths[count++] = (struct view){ line, (size_t) (end - line) };
    return count;
}

static void
append(struct bytes *text, char *take_part)
{
    bytes_add_text(text, take_part);
    free(take_part);
}

char *
left_out_names(const struct folder_facts *folder)
{
    const char *top = folder->directory[1] ? folder->directory : "";
    struct view paths[NAMED_MAX];
    const size_t count = find_named(folder, paths);
    struct bytes text = { NULL, 0, 0 };

    for (size_t i = 0; i < count; i++)
        append(&text, memory_print("%s%s/%.*s", i > 0 ? ", " : "", top, VIEW(paths[i])));
    if (count < folder->left_out)
        append(&text, memory_print(" and %" PRIu64 " more", folder->left_out - count));
    return bytes_text(&text);
}

/* Return a pattern for a path, on the heap. A '?' replaces each byte that would need an escape. */
static char *
pattern_for(struct view path)
{
    char *pattern = memory_print("/%.*s", VIEW(path));

    utf8_make_printable(pattern);
    for (char *at = pattern; (at = strpbrk(at, "*[\\$"));)
        *at = '?';
    return pattern;
}

char *
left_out_remedy(const struct folder_facts *folder, size_t index)
{
    const char *first = folder->left_out > 1 ? "to copy the first" : "to copy it";
    struct view paths[NAMED_MAX];
    const size_t count = find_named(folder, paths);
    struct bytes text = { NULL, 0, 0 };

    for (size_t i = 0; i < count; i++) {
        char *pattern = pattern_for(paths[i]);

        append(&text,
            memory_print("%s: " CMD "knarr config set 'knarr.folders[%zu].include[]' %s" CMD_END
                         ". ",
                i == 0 ? first : "To copy the next", index, shell_word(pattern).text));
        free(pattern);
    }
    bytes_add_text(&text, "An exclude ends this note, too");
    return bytes_text(&text);
}

/* Return what follows `start` and a slash in the text; or NULL. */
static const char *
find_after(const char *text, const char *start)
{
    const size_t length = strlen(start);

    return strncmp(text, start, length) == 0 && text[length] == '/'
        ? text + length + strspn(text + length, "/")
        : NULL;
}

const char *
left_out_find_below_folder(const char *pattern, const char *directory)
{
    const char *rest = find_after(pattern, *pattern == '.' ? "." : directory);

    for (const char *end = directory; *pattern == '~' && end && !rest; end = strchr(end + 1, '/'))
        rest = find_after(pattern + strcspn(pattern, "/"), end);
    return rest;
}
