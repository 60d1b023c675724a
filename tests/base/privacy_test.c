#include "base/privacy.h"

#include "base/cleanup.h"
#include "tests/check.h"

#include <unistd.h>

constexpr uid_t NAMELESS = 54321;

static struct bytes
some_marks(void)
{
    struct bytes marks = {};

    privacy_append(&marks, (struct privacy_mark){ "/default/resources/a", "ann" });
    privacy_append(&marks, (struct privacy_mark){ "/default/resources/n", "54321" });
    privacy_append(&marks, (struct privacy_mark){ "/default/resources/u", "" });
    privacy_append(&marks, (struct privacy_mark){ "/other/resources/o", "ann" });
    return marks;
}

static void
each_visitor_reaches_only_her_marks(void)
{
    const struct {
        struct visitor visitor;
        const char *user, *closed; /* the last letters of the closed tops */
    } rows[] = {
        { { VISITOR_NOBODY, 0 }, "ann", "anuo" },
        { { VISITOR_LOCAL, 0 }, "bob", "" },
        { { VISITOR_LOCAL, geteuid() }, "bob", "" },
        { { VISITOR_LOCAL, NAMELESS }, "ann", "auo" }, /* the name in a GREET proves nothing */
        { { VISITOR_KEY, 0 }, "ann", "nuo" },
        { { VISITOR_KEY, 0 }, "an", "anuo" },
        { { VISITOR_ADMIN, 0 }, "bob", "o" },
        { { VISITOR_ALL, 0 }, "bob", "" },
    };
    [[gnu::cleanup(bytes_free)]] struct bytes marks = some_marks();

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        [[gnu::cleanup(bytes_free)]] struct bytes closed =
            privacy_closed(bytes_view(&marks), rows[i].visitor, "default", rows[i].user);
        char letters[8] = "";
        size_t count = 0;
        struct privacy_mark mark;

        for (struct view rest = bytes_view(&closed); privacy_next(&rest, &mark);)
            letters[count++] = mark.path[strlen(mark.path) - 1];
        check(strcmp(letters, rows[i].closed) == 0);
    }
}

static void
a_mark_covers_its_top_and_all_below(void)
{
    [[gnu::cleanup(bytes_free)]] struct bytes marks = some_marks();
    const struct view all = bytes_view(&marks);

    check(privacy_top_of(all, view_of("/default/resources/a")) == marks.at);
    check(privacy_top_of(all, view_of("/default/resources/a/b/c")) == marks.at);
    check(!privacy_top_of(all, view_of("/default/resources/ab")));
    check(!privacy_top_of(all, view_of("/default/resources")));
    check(!privacy_top_of((struct view){ all.at, all.length - 1 }, view_of("/other/resources/o")));
}

static const struct test tests[] = {
    { "each visitor reaches only her marks", each_visitor_reaches_only_her_marks },
    { "a mark covers its top and all below", a_mark_covers_its_top_and_all_below },
};

TEST_MAIN(tests)
