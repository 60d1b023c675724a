#include "base/names/patterns.h"

#include "base/memory.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

static bool
matches(const char *text, const char *path, bool is_directory)
{
    const size_t length = strlen(text);
    const bool is_for_directories = length > 1 && text[length - 1] == '/';
    const bool is_bound = text[0] == '/';
    char *whole = memory_copy(text, length - is_for_directories);
    const char *pattern = whole + (is_bound ? 1 : strncmp(whole, "**/", 3) == 0 ? 3 : 0);
    const int flags = strstr(pattern, "**") ? 0 : FNM_PATHNAME;
    bool is_match = fnmatch(pattern, path, flags) == 0;

    for (const char *slash = strchr(path, '/'); slash && !is_match && !is_bound;
         slash = strchr(slash + 1, '/'))
        is_match = fnmatch(pattern, slash + 1, flags) == 0;
    free(whole);
    return is_match && (is_directory || !is_for_directories);
}

bool
patterns_match(char *const *patterns, const char *path, bool is_directory)
{
    const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;

    /* A list may have hundreds of patterns, and most of them can only match the last name. */
    for (; patterns && *patterns; patterns++)
        if (strchr(*patterns, '/') || strstr(*patterns, "**")
                ? matches(*patterns, path, is_directory)
                : fnmatch(*patterns, name, 0) == 0)
            return true;
    return false;
}

bool
patterns_exclude(char *const *patterns, const char *path, bool is_directory)
{
    char *above = memory_copy(path, strlen(path));
    bool is_excluded = *path && patterns_match(patterns, path, is_directory);

    for (char *slash = strrchr(above, '/'); slash && !is_excluded; slash = strrchr(above, '/')) {
        *slash = '\0';
        is_excluded = patterns_match(patterns, above, true);
    }
    free(above);
    return is_excluded;
}

bool
patterns_have(char *const *patterns, const char *pattern)
{
    for (; patterns && *patterns; patterns++)
        if (strcmp(*patterns, pattern) == 0)
            return true;
    return false;
}

void
patterns_add(char ***patterns, const char *pattern)
{
    size_t count = 0;

    for (; *patterns && (*patterns)[count]; count++)
        if (strcmp((*patterns)[count], pattern) == 0)
            return;
    *patterns = memory_resize(*patterns, (count + 2) * sizeof **patterns);
    (*patterns)[count] = memory_print("%s", pattern);
    (*patterns)[count + 1] = NULL;
}

const char *
patterns_find_missing(char *const *patterns, char *const *others)
{
    for (; patterns && *patterns; patterns++)
        if (!patterns_have(others, *patterns))
            return *patterns;
    return NULL;
}

uint64_t
patterns_digest(char *const *patterns)
{
    uint64_t sum = 0;

    for (; patterns && *patterns; patterns++)
        if (!patterns_have(patterns + 1, *patterns))
            sum += XXH3_64bits(*patterns, strlen(*patterns));
    return sum >> 2 | UINT64_C(1) << 62;
}
