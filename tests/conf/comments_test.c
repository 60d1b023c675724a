/*
 * comments_test - comments and trailing commas.
 */
#include "conf/text/comments.h"

#include "tests/check.h"
#include "tests/conf/support/parsed.h"

static void
each_becomes(const char *text, const char *wanted)
{
    struct conf_problems problems = { 0 };
    struct conf_reader reader = { .problems = &problems };
    size_t length;
    char *plain = comments_blank(&reader, view_of(text), &length);

    check(plain && problems.count == 0);
    if (!view_is((struct view){ plain, length }, wanted))
        fprintf(stderr, "%s\nbecomes\n%.*s\n", text, (int) length, plain);
    check(view_is((struct view){ plain, length }, wanted));
    free(plain);
}

static void
blanks_replace_comments_and_trailing_commas(void)
{
    static const char *const rows[][2] = {
        { "", "" },
        { "1 // 2\n3", "1     \n3" },
        { "1 // 2", "1     " },
        { "1 /* 2\n */ 3", "1     \n    3" },
        { "/**/1/***/", "    1     " },
        { "/*/ 1 */2", "        2" },
        { "// \" \xc3\xa4\r\n1", "       \n1" }, /* one blank for two bytes */
        { "[1, 2,]", "[1, 2 ]" },
        { "{\"a\": {},\n}", "{\"a\": {} \n}" },
        { "[1, // one\n/* , */ ]", "[1        \n        ]" },
        { "[[],]", "[[] ]" },
        { "[\"a\",]", "[\"a\" ]" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        each_becomes(rows[i][0], rows[i][1]);
}

static void
strings_and_misplaced_commas_stay(void)
{
    static const char *const rows[] = {
        "\"http://host/*\"",
        "\"\\\"// no comment\"",
        "\"\\\\\"",
        "\"a,]\"",
        "[1,,]",
        "[,]",
        "{\"a\":,}",
        "[1,\"]",
        "\"no end // \\",
        "/",
        "1 / 2",
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        each_becomes(rows[i], rows[i]);
}

static void
problems_after_a_comment_keep_their_line_and_column(void)
{
    struct parsed parsed = parse_text("{ // one \"quote\n  /* two\n  */ \"storage\": 5, }");

    expect_problems(&parsed, (const char *const[]){ "3: storage: ", NULL });
    parsed_free(&parsed);
    parsed = parse_text("{ /* \xc3\xa4 */ ? }");
    expect_problems(&parsed,
        (const char *const[]){ "1: : not valid JSON: string or '}' expected (column 11)", NULL });
    parsed_free(&parsed);
}

static void
a_variable_in_a_comment_is_ignored(void)
{
    struct parsed parsed = parse_text("{} // $NO_SUCH_VARIABLE, ${NOR_THIS}");

    check(parsed.outcome == DONE);
    expect_problems(&parsed, (const char *const[]){ NULL });
    parsed_free(&parsed);
}

static const struct test tests[] = {
    { "blanks replace comments and trailing commas", blanks_replace_comments_and_trailing_commas },
    { "strings and misplaced commas stay", strings_and_misplaced_commas_stay },
    { "problems after a comment keep their line and column",
        problems_after_a_comment_keep_their_line_and_column },
    { "a variable in a comment is ignored", a_variable_in_a_comment_is_ignored },
};

TEST_MAIN(tests)
