#include "actors/server/places/child.h"
#include "tests/check.h"

#include <pthread.h>
#include <sched.h>
#include <sys/prctl.h>
#include <sys/wait.h>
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

static bool
print_slowly(void *unused)
{
    (void) unused;
    for (int i = 0; i < 12; i++) {
        puts("line");
        usleep(200000);
    }
    return true;
}

static void
each_line_renews_the_timeout(void)
{
    struct child child = { .timeout_ms = 2000 };
    int lines = 0;

    child_start(&child, print_slowly, NULL);
    children_receive(&child, 1, count_line, &lines);
    check(child.end == CHILD_SUCCEEDED);
}

static pid_t doomed_parent;

static void
die(void)
{
    _exit(EXIT_SUCCESS);
}

static void
await_death_of_parent(void)
{
    while (getppid() == doomed_parent)
        sched_yield();
}

static bool
note_work(void *has_worked)
{
    *(bool *) has_worked = true;
    return true;
}

/* The parent dies inside fork(), before its child can ask for a signal at that event. */
static void
an_orphan_does_not_begin_its_work(void)
{
    bool *has_worked = child_share(sizeof *has_worked);

    if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0) {
        puts("left out: this system does not let a process wait for orphans");
        return;
    }
    if (fork() == 0) {
        doomed_parent = getpid();
        pthread_atfork(NULL, die, await_death_of_parent);
        child_start(&(struct child){ 0 }, note_work, has_worked);
    }
    while (wait(NULL) > 0)
        continue;
    check(!*has_worked);
}

static const struct test tests[] = {
    { "buffered output arrives with the answer", buffered_output_arrives_with_the_answer },
    { "a line before a crash arrives", a_line_before_a_crash_arrives },
    { "each line renews the timeout", each_line_renews_the_timeout },
    { "an orphan does not begin its work", an_orphan_does_not_begin_its_work },
};

TEST_MAIN(tests)
