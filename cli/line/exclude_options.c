#include "cli/line/exclude_options.h"

#include "base/names/patterns.h"
#include "base/names/utf8.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

enum { PATTERNS_MAX = 2000 };

static char **patterns, **files;

const struct poptOption exclude_options[] = {
    { "exclude", 0, POPT_ARG_ARGV, &patterns, 0,
        "leave out the files and directories that match; you can give it several times",
        "PATTERN" },
    { "exclude-from", 0, POPT_ARG_ARGV, &files, 0,
        "read such patterns from a file, one on each line; '-' is standard input", "FILE" },
    POPT_TABLEEND,
};

/* Read a line that ends with LF, CR LF or CR, and cut it short if it is too long. False: the end. */
static bool
read_line(FILE *file, char line[PATH_MAX + 1], size_t *length)
{
    int byte = 0;

    for (*length = 0; *length < PATH_MAX; line[(*length)++] = (char) byte) {
        byte = getc(file);
        if (byte == EOF || byte == '\n' || byte == '\r')
            break;
    }
    line[*length] = '\0';
    if (byte == '\r') {
        const int next = getc(file);

        if (next != '\n')
            ungetc(next, file);
    }
    return byte != EOF || *length > 0;
}

/* Add the pattern of a line, if it has one. Returns what is wrong with the line, or NULL. */
static const char *
take_line(const char *line, size_t length)
{
    size_t count = 0;

    if (strlen(line) < length)
        return "a NUL byte; save the file as UTF-8 text";
    if (length == PATH_MAX)
        return "too long for a pattern";
    line += view_begins(view_of(line), BYTE_ORDER_MARK) ? strlen(BYTE_ORDER_MARK) : 0;
    if (*line == '#' || *line == ';' || !line[strspn(line, " \t")])
        return NULL;
    if (*line == '!' || view_begins(view_of(line), "+ "))
        return "'+ ' and '!' take an exclude back, which knarr cannot do; remove the line, and "
               "narrow the other patterns";
    line += view_begins(view_of(line), "- ") ? 2 : 0;
    if (!*line)
        return "the pattern is missing";
    if (!utf8_is_valid(view_of(line)))
        return "not UTF-8; write * for the other bytes";
    while (patterns && patterns[count])
        count++;
    if (count >= PATTERNS_MAX)
        return "too many patterns; at most 2,000 are possible";
    patterns_add(&patterns, line);
    return NULL;
}

static bool
read_file(const char *name)
{
    FILE *file = strcmp(name, "-") == 0 ? stdin : fopen(name, "re");
    const char *flaw = NULL;
    char line[PATH_MAX + 1];
    size_t length, number = 0;
    bool is_read;

    for (; file && !flaw && read_line(file, line, &length); number++)
        flaw = take_line(line, length);
    is_read = file && !ferror(file);
    if (!is_read)
        call_failed("--exclude-from: %s cannot be read: %s", name, strerror(errno));
    else if (flaw)
        call_failed("--exclude-from: %s, line %zu: %s", name, number, flaw);
    if (file && file != stdin)
        fclose(file);
    return is_read && !flaw;
}

bool
exclude_options_are_given(void)
{
    return patterns || files;
}

bool
exclude_options_read(void)
{
    static size_t next;
    static bool has_failed;

    while (files && files[next] && !has_failed)
        has_failed = !read_file(files[next++]);
    return !has_failed;
}

char *const *
exclude_options_patterns(void)
{
    return patterns;
}
