/*
 * The matcher reads a pattern once, and keeps the set of all places in the path that it can have reached
 * so far. So its time is at most the product of the two lengths, whatever the wildcards are.
 * fnmatch(3) is of no use here, because it has no wildcard that crosses slashes beside one that does not.
 */

#include "base/names/patterns.h"

#include "base/memory.h"

#include <stdlib.h>
#include <string.h>
#include <wctype.h>
#include <xxhash.h>

/* ---- one wildcard ---------------------------------------------------------------------------- */

/* Take the next byte of a pattern, or the one after a backslash. 0: the pattern has ended. */
static unsigned char
take_byte(const char **at)
{
    *at += **at == '\\';
    return **at ? (unsigned char) *(*at)++ : 0;
}

/* Take a member of a set, such as `a`, `a-z` or `[:digit:]`, and look for the byte. False: it is invalid. */
static bool
take_member(const char **at, unsigned char byte, bool *is_member)
{
    const char *end = strncmp(*at, "[:", 2) == 0 ? strchr(*at + 2, ']') : nullptr;
    unsigned char first, last;

    if (end && end > *at + 2 && end[-1] == ':') {
        char *name = memory_copy(*at + 2, (size_t) (end - *at) - 3);
        const wctype_t class = wctype(name);

        free(name);
        *at = end + 1;
        *is_member |= byte < 0x80 && iswctype(byte, class);
        return class != 0;
    }
    first = last = take_byte(at);
    if (**at == '-' && (*at)[1] != ']') {
        ++*at;
        last = take_byte(at);
    }
    *is_member |= byte == first || (first < byte && byte <= last);
    return last != 0;
}

/* Return the rest of the pattern if its first item, which is no star, matches the byte; or NULL. */
static const char *
match_byte(const char *at, unsigned char byte)
{
    bool is_negated, is_member = false;

    if (*at == '?')
        return byte != '/' ? at + 1 : nullptr;
    if (*at != '[')
        return take_byte(&at) == byte ? at : nullptr;
    is_negated = at[1] == '!' || at[1] == '^';
    at += is_negated ? 2 : 1;
    do {
        if (!take_member(&at, byte, &is_member))
            return nullptr;
    } while (*at != ']');
    return is_member != is_negated && byte != '/' ? at + 1 : nullptr;
}

/* ---- a path ---------------------------------------------------------------------------------- */

struct match {
    const char *text;
    size_t length;
    bool *is_reached; /* for each place in the text, and for its end */
};

/* Move all places over the pattern's first item. Returns the rest, or NULL if no place is left. */
static const char *
advance(const struct match *self, const char *pattern)
{
    const size_t stars = *pattern == '*' ? strspn(pattern, "*") : 0;
    const char *rest = nullptr;

    if (stars > 0) {
        for (size_t i = 0; i < self->length; i++)
            self->is_reached[i + 1] |= self->is_reached[i] && (stars > 1 || self->text[i] != '/');
        return pattern + stars;
    }
    for (size_t i = self->length; i > 0; i--) {
        const char *after = self->is_reached[i - 1]
            ? match_byte(pattern, (unsigned char) self->text[i - 1])
            : nullptr;

        self->is_reached[i] = after != nullptr;
        rest = after ? after : rest;
    }
    self->is_reached[0] = false;
    return rest;
}

/* `self` has the path with a slash before it, and one more after its length. */
static bool
matches(struct match self, const char *pattern, bool is_directory)
{
    const size_t length = strlen(pattern);
    const bool is_for_directories = length > 1 && pattern[length - 1] == '/';
    const char *end = pattern + length - is_for_directories;
    const bool is_bound = *pattern == '/';
    size_t skipped = strncmp(pattern, "**", 2) == 0 ? 0 : 1; /* that wildcard may match no name */

    if (is_for_directories && !is_directory)
        return false;
    /* A list may have hundreds of patterns, and most of them can only match the last name. */
    if (!memchr(pattern, '/', (size_t) (end - pattern)) && !strstr(pattern, "**"))
        skipped = (size_t) ((const char *) memrchr(self.text, '/', self.length) + 1 - self.text);
    self.text += skipped;
    self.length -= skipped;
    for (size_t i = 0; i <= self.length + 1; i++)
        self.is_reached[i] = i == 0 || (!is_bound && i < self.length && self.text[i - 1] == '/');
    self.length += is_directory && end - pattern >= 3 && strncmp(end - 3, "***", 3) == 0;
    pattern += is_bound;
    while (pattern && pattern < end)
        pattern = advance(&self, pattern);
    return pattern == end && self.is_reached[self.length];
}

bool
patterns_match(char *const *patterns, const char *path, bool is_directory)
{
    char *text = patterns && *patterns ? memory_print("/%s/", path) : nullptr;
    struct match match = { .text = text, .length = strlen(path) + 1 };

    if (!text)
        return false;
    match.is_reached = memory_new(match.length + 2);
    while (*patterns && !matches(match, *patterns, is_directory))
        patterns++;
    free(match.is_reached);
    free(text);
    return *patterns != nullptr;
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
