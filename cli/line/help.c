#include "cli/line/help.h"

#include "cli/line/lookup.h"

#include <stdio.h>
#include <string.h>

enum { WORD_COLUMNS = 12 };

/* Print a line for each first word. The rows of a group are neighbours, and minor rows come last. */
static void
print_section(const struct section *section, help_filter *is_refused)
{
    const struct command *command = section->commands;
    const struct group *previous = NULL;

    printf("\n%s:\n", section->title);
    for (; command->name && !(command->traits & IS_MINOR); command++) {
        const struct group *group = table_group(command->name);

        if (is_refused && is_refused(command->name))
            continue;
        if (!(command->traits & IS_UNLISTED) && (!group || group != previous))
            printf("  %-*s%s\n", WORD_COLUMNS, group ? group->word : command->name,
                group ? group->summary : command->summary);
        previous = group;
    }
    for (const char *before = "  and "; command->name; command++, before = ", ")
        printf("%s%s%s", before, command->name, command[1].name ? "" : "\n");
}

void
help_print_program(help_filter *is_refused)
{
    puts("knarr keeps copies of your files on other disks, in S3 and on other machines.\n"
         "\n"
         "Usage: knarr COMMAND [OPTION...] [ARGUMENT...]");
    for (const struct section *section = sections; section->title; section++)
        print_section(section, is_refused);
    puts("\n"
         "A PATH names a file on the server: photos/a.jpg, which is short for\n"
         "viking://resources/photos/a.jpg, or s3://BUCKET/KEY. You start the server with knarrd.\n"
         "'knarr COMMAND --help' explains a command, and 'knarr --version' prints the version.");
}

void
help_print_group(const char **words, int count)
{
    const struct group *group = table_group(words[0]);

    if (group)
        printf("%s.\n\n", group->summary);
    printf("Usage: knarr %s COMMAND [OPTION...] [ARGUMENT...]\n\n", words[0]);
    for (const struct command *command = table_first(); command; command = table_next(command)) {
        if (table_is_member(command, words, count))
            printf("  %s%s%s\n      %s\n", command->name, *command->arguments ? " " : "",
                command->arguments, command->summary);
    }
    printf("\n'knarr %s COMMAND --help' explains a command, with an example.\n", words[0]);
}

void
help_print_command(const struct command *command, poptContext context)
{
    printf("%s.\n%s%s\n", command->summary, command->details ? command->details : "",
        command->details ? "\n" : "");
    poptPrintHelp(context, stdout, 0);
    printf("\nExample%s:\n  ", strchr(command->example, '\n') ? "s" : "");
    for (const char *at = command->example; *at; at++)
        printf(*at == '\n' ? "%c  " : "%c", *at);
    putchar('\n');
}
