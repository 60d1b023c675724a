#include "cli/knarrd/help.h"

#include "conf/text/guess.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

enum { WORD_BYTES = 64 };

/* Return true if a list in parentheses has this item. */
static bool
lists_command(const char *description, const char *item)
{
    const char *list = strchr(description, '(');

    for (const char *at = list && *item ? strstr(list, item) : NULL; at;
         at = strstr(at + 1, item)) {
        const bool begins_item = at > list && (at[-1] == '(' || at[-2] == ',');
        const char next = at[strlen(item)];

        if (begins_item && (next == ',' || next == ')'))
            return true;
    }
    return false;
}

static void
print_option(const struct poptOption *row)
{
    char option[WORD_BYTES];

    snprintf(option, sizeof option, "%s %s", row->longName, row->argDescrip ? row->argDescrip : "");
    printf("  --%-20s %s\n", option, row->descrip);
}

static void
print_options(const struct poptOption *row, const char **words)
{
    const char *second = words[1] ? words[1] : "";
    char both[WORD_BYTES];

    snprintf(both, sizeof both, "%s %s", words[0], second);
    puts("\nOptions:");
    for (; row->longName; row++)
        if (strcmp(row->longName, "config") == 0 || lists_command(row->descrip, words[0]) ||
            lists_command(row->descrip, second) || lists_command(row->descrip, both))
            print_option(row);
}

void
help_print(const struct poptOption *table, poptContext context)
{
    if (poptPeekArg(context))
        print_options(table, poptGetArgs(context));
    else
        poptPrintHelp(context, stdout, 0);
}

void
help_refuse(const struct poptOption *row, poptContext context, int problem)
{
    const char *word = poptBadOption(context, 0), *name = word + strspn(word, "-");
    char given[WORD_BYTES] = "";
    struct guess guess = guess_begin(given);

    snprintf(given, sizeof given, "%.*s", (int) strcspn(name, "="), name);
    guess_try(&guess, "help");
    for (; row->longName; row++)
        guess_try(&guess, row->longName);
    fprintf(stderr, "knarrd: %s: %s", word, poptStrerror(problem));
    if (guess.best && problem == POPT_ERROR_BADOPT)
        fprintf(stderr, "; did you mean '--%s'?", guess.best);
    fputc('\n', stderr);
}

int
help_run(const struct poptOption *table, int argc, const char **argv,
    int (*run)(void *command, const char **words), void *command)
{
    int wants_help = 0, status = EXIT_DONE;
    const struct poptOption all[] = {
        { "help", '?', POPT_ARG_NONE, &wants_help, 0, "print this text", NULL },
        { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) table, 0, NULL, NULL },
        POPT_TABLEEND,
    };
    poptContext context = poptGetContext(NULL, argc, argv, all, 0);
    const int problem = poptGetNextOpt(context);

    if (problem < -1) {
        help_refuse(table, context, problem);
        status = EXIT_USAGE;
    } else if (wants_help) {
        puts("\nOptions:");
        for (const struct poptOption *row = table; row->longName; row++)
            print_option(row);
        print_option(&all[0]);
    } else {
        status =
            run(command, poptPeekArg(context) ? poptGetArgs(context) : (const char *[]){ NULL });
    }
    poptFreeContext(context);
    return status;
}
