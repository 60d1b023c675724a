#include "cli/knarr/line/table.h"

#include "conf/text/guess.h"

#include <stdio.h>
#include <string.h>

enum { NAME_BYTES = 64, LIST_BYTES = 512 };

const struct command *
table_at(size_t index)
{
    for (size_t i = 0; i < section_count; i++)
        for (const struct command *command = sections[i].commands; command->name; command++)
            if (index-- == 0)
                return command;
    return NULL;
}

const char *
table_rest(const struct command *command, const char **words, int count)
{
    const char *rest = command->name;

    for (int i = 0; i < count; i++) {
        const size_t length = strcspn(rest, " ");

        if (length == 0 || strlen(words[i]) != length || strncmp(rest, words[i], length) != 0)
            return NULL;
        rest += length + (rest[length] == ' ');
    }
    return rest;
}

const struct command *
table_find(const char **words, int *count)
{
    for (size_t i = 0; table_at(i); i++)
        for (*count = 1; words[*count - 1]; ++*count) {
            const char *rest = table_rest(table_at(i), words, *count);

            if (!rest)
                break;
            if (!*rest)
                return table_at(i);
        }
    return NULL;
}

static bool
is_member(const struct command *command, const char **words, int count)
{
    const char *rest = table_rest(command, words, count);

    return rest && *rest;
}

int
table_group_words(const char **words)
{
    int count = 0;

    for (size_t i = 0; table_at(i); i++)
        while (words[count] && is_member(table_at(i), words, count + 1))
            count++;
    return count;
}

/* ---- lists ------------------------------------------------------------------------------- */

static void
print_row(const struct command *command)
{
    printf("  %s%s%s\n      %s\n", command->name, *command->arguments ? " " : "",
        command->arguments, command->summary);
}

void
table_print_all(void)
{
    for (size_t i = 0; i < section_count; i++) {
        printf("\n%s:\n", sections[i].title);
        for (const struct command *command = sections[i].commands; command->name; command++)
            print_row(command);
    }
    puts("\nA URI may be a short path: photos/a.jpg means viking://resources/photos/a.jpg.\n"
         "s3://BUCKET/KEY is an object, and 'knarr ls s3://' lists the buckets.\n"
         "'knarr COMMAND --help' lists the options of a command.  The manual is knarr(1).");
}

void
table_print_group(const char **words, int count)
{
    printf("Usage: knarr");
    for (int i = 0; i < count; i++)
        printf(" %s", words[i]);
    puts(" COMMAND [OPTION...] [ARGUMENT...]\n");
    for (size_t i = 0; table_at(i); i++)
        if (is_member(table_at(i), words, count))
            print_row(table_at(i));
    puts("\n'knarr COMMAND --help' lists the options of a command.");
}

/* ---- mistakes ---------------------------------------------------------------------------- */

/* Find "sync pause" for "pause". */
static const struct command *
find_by_last_word(const char *word)
{
    for (size_t i = 0; table_at(i); i++) {
        const char *blank = strrchr(table_at(i)->name, ' ');

        if (blank && strcmp(blank + 1, word) == 0)
            return table_at(i);
    }
    return NULL;
}

/* Write the name that is most similar to the `count` words of a group and the next word. */
static bool
find_similar(const char **words, int count, char best[NAME_BYTES])
{
    const struct command *longer = count == 0 ? find_by_last_word(words[0]) : NULL;
    struct guess guess = guess_begin(words[count]);

    snprintf(best, NAME_BYTES, "%s", longer ? longer->name : "");
    for (size_t i = 0; table_at(i) && !longer; i++) {
        const char *name = table_at(i)->name, *rest = table_rest(table_at(i), words, count);
        char word[NAME_BYTES];

        if (!rest)
            continue;
        snprintf(word, sizeof word, "%.*s", (int) strcspn(rest, " "), rest);
        guess.best = NULL;
        guess_try(&guess, word);
        if (guess.best)
            snprintf(best, NAME_BYTES, "%.*s", (int) (rest - name) + (int) strlen(word), name);
    }
    return *best;
}

static void
append(char list[LIST_BYTES], const char *between, const char *text)
{
    const size_t used = strlen(list);

    snprintf(list + used, LIST_BYTES - used, "%s%s", used > 0 ? between : "", text);
}

enum exit_code
table_refuse(const char **words)
{
    const struct call call = { .command = NULL };
    const int count = table_group_words(words);
    const bool has_word = words[count] && (count == 0 || *words[count] != '-');
    char given[LIST_BYTES] = "", members[LIST_BYTES] = "", best[NAME_BYTES];

    for (int i = 0; i < count + has_word; i++)
        append(given, " ", words[i]);
    if (has_word && find_similar(words, count, best))
        return call_usage(&call, "'%s' is not a command; did you mean '%s'? See knarr --help",
            given, best);
    if (count == 0)
        return call_usage(&call, "'%s' is not a command; see knarr --help", given);
    for (size_t i = 0; table_at(i); i++)
        if (is_member(table_at(i), words, count))
            append(members, ", knarr ", table_at(i)->name);
    return call_usage(&call, "'%s' is not a command; choose from: knarr %s", given, members);
}
