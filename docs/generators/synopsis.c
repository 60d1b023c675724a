/* synopsis - prints the manual page in its argument, with a synopsis from the table of commands. */

#include "cli/line/lookup.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void
print_synopsis(void)
{
    for (const struct command *command = table_first(); command; command = table_next(command)) {
        if (command->traits & IS_INTERNAL)
            continue;
        printf(".Nm\n.Cm %s\n", command->name);
        if (*command->arguments)
            printf(".No \"\\&%s\"\n", command->arguments);
    }
}

int
main(int argc, char **argv)
{
    FILE *page = argc == 2 ? fopen(argv[1], "r") : NULL;
    bool is_in_synopsis = false;
    char *line = NULL;
    size_t size = 0;

    if (!page) {
        fputs("usage: synopsis PAGE\n", stderr);
        return 2;
    }
    while (getline(&line, &size, page) > 0) {
        if (is_in_synopsis && strncmp(line, ".Sh ", 4) != 0)
            continue;
        fputs(line, stdout);
        is_in_synopsis = strcmp(line, ".Sh SYNOPSIS\n") == 0;
        if (is_in_synopsis)
            print_synopsis();
    }
    free(line);
    fclose(page);
    return 0;
}
