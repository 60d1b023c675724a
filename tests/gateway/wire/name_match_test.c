#include "gateway/wire/name_match.h"
#include "tests/check.h"

static void
a_name_matches_as_people_expect(void)
{
    static const struct {
        const char *pattern, *name;
        bool matches;
    } rows[] = {
        { "", "a", true },
        { "a", "", false },
        { "PLAGE", "la plage.jpg", true },
        { "plages", "la plage", false },
        { "emilie", "Émilie.jpg", true },
        { "Émilie", "emilie.jpg", true },
        { "émilie", "E\u0301milie.jpg", true },
        { "?milie", "E\u0301milie", true },
        { "strasse", "Straße", true },
        { "oeuvre", "Œuvre", true },
        { "lodz", "Łódź", true },
        { "viet", "Việt", true },
        { "οδος", "ΟΔΌΣ", true },
        { "мой", "МОИ\u0306", true },
        { "が", "か\u3099", true },
        { "한", "\u1112\u1161\u11AB", true },
        { "写真", "家族の写真.png", true },
        { "写真", "家族.png", false },
        { "*.png", "a.png.PNG", true },
        { "*.c", "page.css", false },
        { "*", "a", true },
        { "*a*", "bab", true },
        { "rep*24", "report 2024.pdf", true },
        { "24*rep", "report 2024.pdf", false },
        { "img_0?1", "IMG_021.jpg", true },
        { "a?", "a", false },
        { "[a]", "a", false },
        { "a\\[", "a\\[1]", true },
        { "b",
            "\xdf\xe6\xf0\x9f"
            "b\xff\xc3",
            true },
        { "*a*a*a*a*a*a*a*a*a*a*a*a*b", "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const bool matches = name_matches(rows[i].pattern, rows[i].name);

        if (matches != rows[i].matches)
            fprintf(stderr, "row %zu: %s\n", i, rows[i].pattern);
        check(matches == rows[i].matches);
    }
}

static const struct test tests[] = {
    { "a name matches as people expect", a_name_matches_as_people_expect },
};

TEST_MAIN(tests)
