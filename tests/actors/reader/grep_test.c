#include "actors/reader/grep.h"
#include "base/system/cutoff.h"
#include "tests/check.h"

#include <inttypes.h>

static struct report report;
static const struct pause no_pause;

/* Every match as "LINE:TEXT|". The content arrives `step` bytes at a time. */
static char matches[1 << 20];

static enum grep_step
run(const char *pattern, bool ignore_case, struct view content, size_t step,
    struct grep_position position)
{
    struct pattern *compiled;
    struct grep grep;
    enum grep_step result;
    size_t used = 0;

    check(grep_compile(&compiled, view_of(pattern), ignore_case, no_pause, &report) == DONE);
    grep_init(&grep, compiled, &position);
    for (result = GREP_PAUSE; result < GREP_OVER;) {
        result = grep_next(&grep);
        if (result == GREP_MATCH)
            used += (size_t) snprintf(matches + used, sizeof matches - used, "%" PRIu64 ":%.*s|",
                grep.match.line + 1, VIEW(grep.text));
        if (result == GREP_NEEDS_INPUT) {
            size_t length, left;
            char *into = grep_buffer(&grep, &length);

            check(length > 0);
            left = content.length - grep_offset(&grep);
            length = length < step ? length : step;
            length = length < left ? length : left;
            memcpy(into, content.at + grep_offset(&grep), length);
            grep_feed(&grep, length, length == left);
        }
    }
    matches[used] = '\0';
    grep_fini(&grep);
    pattern_free(&compiled);
    return result;
}

static bool
finds(const char *pattern, const char *content, const char *expected)
{
    static const size_t steps[] = { 1, 2, 3, 7, GREP_BUFFER_BYTES };

    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        check(run(pattern, false, view_of(content), steps[i], (struct grep_position){ 0 }) ==
            GREP_OVER);
        if (strcmp(matches, expected) != 0) {
            fprintf(stderr, "%s: %s\n", pattern, matches);
            return false;
        }
    }
    return true;
}

static void
matches_have_their_line_numbers(void)
{
    check(finds("b", "abc\nxyz\nb\n", "1:abc|3:b|"));
    check(finds("b", "abc\nb", "1:abc|2:b|"));
    check(finds("^$", "a\n\nb\n", "2:|"));
    check(finds("x", "", ""));
    check(finds("c$", "abc\r\nabcd\r\n", "1:abc|"));
    check(finds("(\\w)\\1", "abab\nabba\n", "2:abba|"));
    check(finds("a.c",
        "a\xc3\xa9"
        "c\n",
        "1:a\xc3\xa9"
        "c|"));
    check(finds("c",
        "\xff\xfe"
        "c\n",
        "1:\xff\xfe"
        "c|"));
}

static void
an_option_ignores_the_case_of_letters(void)
{
    check(run("\xc3\xa9t\xc3\xa9", true, view_of("\xc3\x89T\xc3\x89\n"), 64,
              (struct grep_position){ 0 }) == GREP_OVER);
    check(strcmp(matches, "1:\xc3\x89T\xc3\x89|") == 0);
    check(finds("A", "a\nA\n", "2:A|"));
}

static void
a_binary_file_has_no_lines(void)
{
    static char content[20000];

    memset(content, 'x', sizeof content);
    content[8191] = '\0';
    check(run("x", false, (struct view){ content, sizeof content }, GREP_BUFFER_BYTES,
              (struct grep_position){ 0 }) == GREP_OVER);
    check(matches[0] == '\0');
    content[8191] = 'x';
    content[8192] = '\0';
    check(run("x", false, (struct view){ content, sizeof content }, GREP_BUFFER_BYTES,
              (struct grep_position){ 0 }) == GREP_OVER);
    check(strncmp(matches, "1:xxx", 5) == 0);
}

static void
a_long_line_is_truncated_for_the_search_and_for_the_match(void)
{
    enum { LONG = 5 * GREP_BUFFER_BYTES };
    static char content[LONG + 16];

    memset(content, 'x', LONG);
    memcpy(content + 10, "early", 5);
    memcpy(content + LONG - 10, "later", 5);
    memcpy(content + LONG, "\nnext\n", 6);
    check(run("early", false, (struct view){ content, LONG + 6 }, GREP_BUFFER_BYTES,
              (struct grep_position){ 0 }) == GREP_OVER);
    check(strlen(matches) == 2 + MATCH_TEXT_MAX + 1);
    check(run("later|next", false, (struct view){ content, LONG + 6 }, 5000,
              (struct grep_position){ 0 }) == GREP_OVER);
    check(strcmp(matches, "2:next|") == 0);
}

static void
a_line_is_not_cut_within_a_character(void)
{
    static char content[2000];

    for (size_t i = 0; i + 3 <= sizeof content; i += 3)
        memcpy(content + i, "\xe2\x82\xac", 3);
    check(run(".", false, (struct view){ content, 1998 }, GREP_BUFFER_BYTES,
              (struct grep_position){ 0 }) == GREP_OVER);
    check(strlen(matches) == 2 + 1023 + 1);
}

/* A page may end after any match, also while later ones are already found. */
static void
matches_share_a_timer_but_keep_their_positions(void)
{
    enum { LINES = 1000 };
    struct pattern *compiled;
    struct grep grep;
    size_t length, searches = 0;

    check(grep_compile(&compiled, view_of("a"), false, no_pause, &report) == DONE);
    grep_init(&grep, compiled, &(struct grep_position){});
    char *into = grep_buffer(&grep, &length);

    for (size_t i = 0; i < LINES; i++)
        memcpy(into + 2 * i, "a\n", 2);
    grep_feed(&grep, 2 * LINES, true);
    for (uint64_t line = 0; line < LINES; line++) {
        check(grep_next(&grep) == GREP_MATCH && view_is(grep.text, "a"));
        check(grep.match.line == line && grep.match.offset == 2 * line);
        check(grep.position.line == line + 1 && grep.position.offset == 2 * line + 2);
        searches += grep.stops_taken == 1;
    }
    check(searches <= LINES / GREP_STOPS_MAX + 1 && grep_next(&grep) == GREP_OVER);
    grep_fini(&grep);
    pattern_free(&compiled);
}

static void
a_grep_resumes_at_an_earlier_position(void)
{
    struct view content = view_of("one\ntwo\nthree\ntwo\n");
    struct grep_position second = { 4, 1, false }, within = { 2, 0, true };

    check(run("o", false, content, 3, second) == GREP_OVER);
    check(strcmp(matches, "2:two|4:two|") == 0);
    check(run("e", false, content, 3, within) == GREP_OVER);
    check(strcmp(matches, "3:three|") == 0);
}

static void
an_invalid_pattern_names_the_error_and_its_position(void)
{
    static const char *const wrong[] = { "", "a(b", "[z-a]", "*a", "a\\", "\\C", "a\\X*",
        "a(?C1)\\E\\X*", "(?<n>a)(?<n>b)", "\xff" };
    struct pattern *compiled;

    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        check(grep_compile(&compiled, view_of(wrong[i]), false, no_pause, &report) == REFUSED);
        check(!compiled && report.cause == CAUSE_INVALID_ARGUMENT);
    }
    check(grep_compile(&compiled, view_of("a(b"), false, no_pause, &report) == REFUSED);
    check(strstr(report.text, "at byte 3: missing closing parenthesis"));
}

static void
a_pattern_made_to_hang_gives_up(void)
{
    static char content[40000];

    memset(content, 'a', sizeof content);
    memcpy(content + 60, "!\n", 2);
    check(run("^(a+)+$", false, (struct view){ content, 62 }, GREP_BUFFER_BYTES,
              (struct grep_position){ 0 }) == GREP_GAVE_UP);
}

/* With callouts, these patterns are quadratic, and exceed the budget. */
static void
ordinary_patterns_search_long_lines(void)
{
    static const char *const patterns[] = { "error.*(timeout|refused)", "user.*timeout" };
    static const char words[] = "some user error words here, ";
    static char line[60000];

    if (!CAN_CUT_OFF)
        return;
    for (size_t i = 0; i < sizeof line - 1; i++)
        line[i] = words[i % strlen(words)];
    for (size_t i = 0; i < sizeof patterns / sizeof *patterns; i++)
        check(
            run(patterns[i], false, view_of(line), 100, (struct grep_position){ 0 }) == GREP_OVER);
}

static void
spin(void *goes_on)
{
    while (*(volatile bool *) goes_on)
        continue;
}

static void
an_endless_computation_is_cut_off(void)
{
    for (int i = 0; i < 2; i++)
        check(!cutoff_run(1000, spin, &(bool){ true }));
    check(cutoff_run(60000000000, spin, &(bool){ false }) == CAN_CUT_OFF);
}

static bool
count_pause(void *left)
{
    return --*(int *) left > 0;
}

static void
a_match_pauses_within_a_line(void)
{
    static char line[GREP_BUFFER_BYTES];
    struct pattern *pattern;
    int left = 10;

    memset(line, 'a', sizeof line);
    check(grep_compile(&pattern, view_of("(?=a*+$)a\\b\\B"), false,
              (struct pause){ count_pause, &left }, &report) == DONE);
    check(pattern_match(pattern, (struct view){ line, sizeof line }, 0) == PATTERN_GAVE_UP);
    check(left == 0);
    pattern_free(&pattern);
}

static void
many_wide_ranges_are_refused(void)
{
    static const char *const wide[] = { "(?i)[!-\\x{10ffff}!-\\x{10ffff}!-\\x{10ffff}]",
        "(?i)[!-\xf4\x8f\xbf\xbf!-\\E\\o{4177777}!-\\N{U+10ffff}]" };
    struct pattern *pattern;

    for (size_t i = 0; i < sizeof wide / sizeof *wide; i++) {
        check(grep_compile(&pattern, view_of(wide[i]), false, no_pause, &report) == REFUSED);
        check(strstr(report.text, "fewer ranges"));
    }
    check(finds("(?i)[\\x{4e00}-\\x{9fff}\\x{3040}-\\x{30ff}\\x{ac00}-\\x{d7af}a-z]-", "B-\n",
        "1:B-|"));
}

static const struct test tests[] = {
    { "matches have their line numbers", matches_have_their_line_numbers },
    { "an option ignores the case of letters", an_option_ignores_the_case_of_letters },
    { "a binary file has no lines", a_binary_file_has_no_lines },
    { "a long line is truncated for the search and for the match",
        a_long_line_is_truncated_for_the_search_and_for_the_match },
    { "a line is not cut within a character", a_line_is_not_cut_within_a_character },
    { "matches share a timer but keep their positions",
        matches_share_a_timer_but_keep_their_positions },
    { "a grep resumes at an earlier position", a_grep_resumes_at_an_earlier_position },
    { "an invalid pattern names the error and its position",
        an_invalid_pattern_names_the_error_and_its_position },
    { "a pattern made to hang gives up", a_pattern_made_to_hang_gives_up },
    { "ordinary patterns search long lines", ordinary_patterns_search_long_lines },
    { "an endless computation is cut off", an_endless_computation_is_cut_off },
    { "a match pauses within a line", a_match_pauses_within_a_line },
    { "many wide ranges are refused", many_wide_ranges_are_refused },
};

TEST_MAIN(tests)
