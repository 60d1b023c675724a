/*
 * knarr - the command line, also called openviking. cli/table.c has the commands.
 *
 * This program runs the commands that only talk to the server, and hands every other line to knarrd.
 */

#include "base/system/program.h"
#include "cli/line/line.h"
#include "client/result.h"

#include <stdlib.h>
#include <unistd.h>

/* Returns only if knarrd is missing. */
static void
hand_over(const char **argv)
{
    char *program = program_beside("knarrd");

    if (!line_is_called(argv, "openviking"))
        argv[0] = "knarr";
    execv(program, (char **) (uintptr_t) argv);
    execvp("knarrd", (char **) (uintptr_t) argv);
    free(program);
}

int
main(int argc, const char **argv)
{
    const struct command *command = line_find(argc, argv);

    session_program.is_own = result_keeps_marks = true;
    if (argc > 1 && (!command || !command->run))
        hand_over(argv);
    return line_run(argc, argv);
}
