/*
 * extensions_test - the patterns of a FileExtensionPolicy.
 */
#include "base/names/path.h"
#include "conf/extensions.h"
#include "tests/check.h"

/* Return the list as text, "pdf ppt"; or the error, "3: why". */
static const char *
describe(const char *pattern)
{
    static char message[512];
    struct extensions list;
    struct pattern_flaw flaw;
    size_t used = 0;

    if (!extensions_parse(pattern, &list, &flaw)) {
        check(list.count == 0 && !list.at);
        snprintf(message, sizeof message, "%zu: %s", flaw.position, flaw.why);
        return message;
    }
    message[0] = '\0';
    for (size_t i = 0; i < list.count; i++)
        used += (size_t) snprintf(message + used, sizeof message - used, "%s%s", i ? " " : "",
            list.at[i]);
    extensions_free(&list);
    return message;
}

static void
a_pattern_expands_to_a_list(void)
{
    static const struct {
        const char *why, *pattern, *list;
    } rows[] = {
        { "the guide's", "(pdf|ppt|zip)", "pdf ppt zip" },
        { "without a group", "pdf|ppt", "pdf ppt" },
        { "letters are small", "PDF", "pdf" },
        { "a case flag says nothing new", "(?i)pdf", "pdf" },
        { "the same twice", "(pdf|PDF|p(df))", "pdf" },
        { "a letter that may be missing", "jpe?g", "jpeg jpg" },
        { "a group that may be missing", "(tar)?gz", "targz gz" },
        { "a group that is not counted", "(?:mp3|ogg)", "mp3 ogg" },
        { "a set", "mp[34]", "mp3 mp4" },
        { "a range and signs", "x[a-c\\-_-]", "xa xb xc x- x_" },
        { "a range in both cases", "[A-Ca-b]", "a b c" },
        { "groups in groups", "(m(p(3|4)|kv))", "mp3 mp4 mkv" },
        { "one behind the other", "(a|b)(c|d)", "ac ad bc bd" },
        { "the dot and the end", "\\.pdf$", "pdf" },
        { "each with its own", "\\.pdf$|\\.zip$", "pdf zip" },
        { "the dot in a group", "(\\.pdf|\\.zip)", "pdf zip" },
        { "a dot that may be missing", "\\.?zip", "zip" },
        { "signs", "c\\+\\+", "c++" },
        { "other letters", "\xc3\xa4\xc3\xb6", "\xc3\xa4\xc3\xb6" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        if (strcmp(describe(rows[i].pattern), rows[i].list) != 0)
            fprintf(stderr, "%s: %s\n", rows[i].why, describe(rows[i].pattern));
        check(strcmp(describe(rows[i].pattern), rows[i].list) == 0);
    }
}

static void
a_bad_pattern_is_refused_with_the_position(void)
{
    static const struct {
        const char *why, *pattern, *message;
    } rows[] = {
        { "nothing", "", "1: its end is reached with nothing matched" },
        { "a dot", "\\.", "3: its end is reached with nothing" },
        { "perhaps nothing", "(zip)?", "7: its end is reached with nothing" },
        { "an alternative of nothing", "(pdf|)", "7: its end is reached" },
        { "a group not closed", "(pdf", "1: '(' is not closed" },
        { "closed twice", "pdf)", "4: ')' closes nothing" },
        { "closed twice, and more", "pdf)x", "4: ')' closes nothing" },
        { "a set not closed", "x[ab", "5: its end comes before the ']'" },
        { "a set of nothing", "x[]", "2: '[' begins an empty set" },
        { "all but", "[^a]", "2: '^' negates the set, which then matches too many" },
        { "a range backwards", "[c-a]", "4: 'a' comes before the beginning" },
        { "any character", ".*", "1: '.' is any character; for the dot itself write \\." },
        { "a forgotten backslash", ".pdf", "1: '.' is any character" },
        { "without end", "a+", "2: '+' matches too many texts; list the" },
        { "without end", "mp4*", "4: '*' matches too many" },
        { "counted", "a{3}", "2: '{' matches too many" },
        { "nothing to be missing", "?", "1: '?' is not allowed here" },
        { "missing twice", "a??", "3: '?' is not allowed here" },
        { "a class", "mp\\d", "4: 'd' after a '\\' is no punctuation" },
        { "a backslash at the end", "mp\\", "4: its end after a '\\'" },
        { "the beginning", "^pdf", "1: '^' can never match here" },
        { "the end inside", "(pdf$)", "5: '$' can never match here" },
        { "the end, and more", "pdf$x", "4: '$' can never match here" },
        { "a dot inside", "tar\\.gz", "1: 't' begins a text with '.' or '/'" },
        { "a flag that is not known", "(?x)pdf", "2: '?' is not allowed here" },
        { "half a character", "\xc3\xa4?", "3: '?' would make half a character" },
        { "a byte that cannot be seen", "a\tb", "2: a byte that is not ASCII" },
        { "too many", "[a-z][a-z][a-z]", "16: its end gives more than 1024" },
        { "too many beside each other", "[a-z][a-z]|[a-z][a-z]x|[a-z][a-z]y",
            "23: '|' gives more than 1024" },
        { "too deep", "((((((((((((((((((a))))))))))))))))))", "17: '(' is nested too deeply" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const char *message = describe(rows[i].pattern);

        if (strncmp(message, rows[i].message, strlen(rows[i].message)) != 0)
            fprintf(stderr, "%s: %s\n", rows[i].why, message);
        check(strncmp(message, rows[i].message, strlen(rows[i].message)) == 0);
    }
}

static void
a_pattern_cannot_be_longer_than_a_name(void)
{
    char pattern[NAME_BYTES_MAX + 2];

    memset(pattern, 'x', sizeof pattern);
    pattern[NAME_BYTES_MAX] = '\0';
    check(strcmp(describe(pattern), pattern) == 0);
    pattern[NAME_BYTES_MAX] = 'x';
    pattern[NAME_BYTES_MAX + 1] = '\0';
    check(strstr(describe(pattern), "longer than any name"));
}

static void
an_extension_follows_the_last_dot(void)
{
    static const struct {
        const char *path, *extension;
    } rows[] = {
        { "/a/report.PDF", "PDF" },
        { "/a/x.tar.gz", "gz" },
        { "/a.b/c", "" },
        { "/a/.profile", "" },
        { "/a/.x.y", "y" },
        { "/a/x.", "" },
        { "/a/..", "" },
        { "/a/...x", "x" },
        { "/pdf", "" },
        { "/", "" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(view_is(extension_of(view_of(rows[i].path)), rows[i].extension));
}

static const struct test tests[] = {
    { "a pattern expands to a list", a_pattern_expands_to_a_list },
    { "a bad pattern is refused with the position", a_bad_pattern_is_refused_with_the_position },
    { "a pattern cannot be longer than a name", a_pattern_cannot_be_longer_than_a_name },
    { "an extension follows the last dot", an_extension_follows_the_last_dot },
};

TEST_MAIN(tests)
