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

void
help_print_all(const struct poptOption *row)
{
    puts("\nOptions:");
    for (; row->longName; row++)
        print_option(row);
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
    for (; row->longName && problem == POPT_ERROR_BADOPT; row++)
        guess_try(&guess, row->longName);
    fprintf(stderr, "knarrd: %s: %s", word, poptStrerror(problem));
    if (guess.best)
        fprintf(stderr, "; did you mean '--%s'?", guess.best);
    fputc('\n', stderr);
}
