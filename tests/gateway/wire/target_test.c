#include "gateway/wire/target.h"
#include "tests/check.h"

static void
a_target_is_split_into_path_and_parameters(void)
{
    struct target target;

    check(!target_parse(&target, "/webdav/a%20b+c?uri=viking%3A%2F%2Fr&tag=x+y&tag=%2B&empty"));
    check(strcmp(target.path, "/webdav/a b+c") == 0);
    check(target.count == 4);
    check(strcmp(target.parameters[0].value, "viking://r") == 0);
    check(strcmp(target.parameters[1].value, "x y") == 0);
    check(strcmp(target.parameters[2].value, "+") == 0);
    check(strcmp(target.parameters[3].value, "") == 0);
    target_fini(&target);
    check(!target_parse(&target, "http://proxy.example/a//b?"));
    check(strcmp(target.path, "/a//b") == 0 && target.count == 0);
    target_fini(&target);
}

static void
an_ambiguous_target_is_refused(void)
{
    static const struct {
        const char *why, *raw;
    } rows[] = {
        { "traversal", "/webdav/../etc/passwd" },
        { "traversal that is encoded", "/webdav/%2e%2E/etc/passwd" },
        { "traversal behind an encoded slash", "/webdav/a%2F..%2Fb" },
        { "traversal at the end", "/webdav/.." },
        { "a part that is nothing", "/a/./b" },
        { "a NUL", "/a%00b" },
        { "a NUL in the query", "/a?b=%00" },
        { "a line break", "/a%0d%0ab" },
        { "half an escape", "/a%2" },
        { "no escape", "/a?b=%zz" },
        { "no path", "*" },
        { "nothing", "" },
        { "only a host", "http://proxy.example" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct target target;
        const char *problem = target_parse(&target, rows[i].raw);

        if (!problem)
            fprintf(stderr, "accepted %s\n", rows[i].why);
        check(problem);
        target_fini(&target);
    }
}

static const struct test tests[] = {
    { "a target is split into path and parameters", a_target_is_split_into_path_and_parameters },
    { "an ambiguous target is refused", an_ambiguous_target_is_refused },
};

TEST_MAIN(tests)
