#include "actors/server/places/child.h"
#include "tests/check.h"

#include <unistd.h>

static void
count_line(void *count, const char *line)
{
    check(strcmp(line, "line") == 0);
    ++*(int *) count;
}

/* Run the work in a child, and expect one line. Returns how the child has ended. */
static enum child_end
run_child(bool (*work)(void *))
{
    struct child child = { .timeout_ms = 60000 };
    int lines = 0;

    puts("the parent has used its output");
    child_start(&child, work, NULL);
    children_receive(&child, 1, count_line, &lines);
    check(lines == 1);
    return child.end;
}

static bool
print_buffered(void *unused)
{
    static char buffer[BUFSIZ];

    (void) unused;
    setvbuf(stdout, buffer, _IOFBF, sizeof buffer);
    puts("line");
    return true;
}

static bool
print_and_crash(void *unused)
{
    (void) unused;
    puts("line");
    _exit(EXIT_FAILURE);
}

static void
buffered_output_arrives_with_the_answer(void)
{
    check(run_child(print_buffered) == CHILD_SUCCEEDED);
}

static void
a_line_before_a_crash_arrives(void)
{
    check(run_child(print_and_crash) == CHILD_CRASHED);
}

static const struct test tests[] = {
    { "buffered output arrives with the answer", buffered_output_arrives_with_the_answer },
    { "a line before a crash arrives", a_line_before_a_crash_arrives },
};

TEST_MAIN(tests)
