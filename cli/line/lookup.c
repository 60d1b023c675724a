#include "cli/line/lookup.h"

#include "cli/line/usage.h"
#include "conf/text/guess.h"

#include <stdio.h>
#include <string.h>

enum { NAME_WORDS_MAX = 3, NAME_BYTES = 64, GIVEN_BYTES = 256 };

const struct command *
table_first(void)
{
    return sections->commands;
}

static const struct command *
last_of(const struct section *section)
{
    const struct command *command = section->commands;

    while (command[1].name)
        command++;
    return command;
}

const struct command *
table_next(const struct command *command)
{
    const struct section *section = sections;

    if (command[1].name)
        return command + 1;
    while (last_of(section) != command)
        section++;
    return section[1].commands;
}

const struct group *
table_group(const char *name)
{
    const size_t length = strcspn(name, " ");

    for (const struct group *group = groups; group->word; group++)
        if (strlen(group->word) == length && strncmp(group->word, name, length) == 0)
            return group;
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

/*
 * Skip the options at the start of `words`, with their values. NULL: the command has no such option.
 * Which options have a value depends on the command: compare `write --content` with `verify --content`.
 */
static const char **
skip_options(const struct command *command, const char **words)
{
    struct usage usage;

    if (*words && usage_is_option(*words))
        usage_read(&usage, command);
    for (; *words && usage_is_option(*words); words++) {
        if (!usage_option(&usage, *words) && strcmp(*words, "-h") != 0)
            return NULL;
        words += words[1] && usage_value_after(&usage, *words);
    }
    return words;
}

static bool
matches(const struct command *command, const char **words, const char **rest)
{
    const char *name[NAME_WORDS_MAX];

    for (int count = 1; count <= NAME_WORDS_MAX; count++) {
        const char **next = skip_options(command, words), *unmatched;

        if (!next || !*next)
            return false;
        while (words < next)
            *rest++ = *words++;
        name[count - 1] = *words++;
        unmatched = table_rest(command, name, count);
        if (!unmatched)
            return false;
        if (!*unmatched)
            break;
    }
    while (*words)
        *rest++ = *words++;
    *rest = NULL;
    return true;
}

const struct command *
table_find(const char **words, const char **rest)
{
    for (const struct command *row = table_first(); row; row = table_next(row))
        if (matches(row, words, rest))
            return row;
    return NULL;
}

bool
table_is_member(const struct command *command, const char **words, int count)
{
    const char *rest = table_rest(command, words, count);

    return rest && *rest && !(command->traits & IS_INTERNAL);
}

int
table_group_words(const char **words)
{
    int count = 0;

    for (const struct command *row = table_first(); row; row = table_next(row))
        while (words[count] && table_is_member(row, words, count + 1))
            count++;
    return count;
}

/* ---- mistakes ---------------------------------------------------------------------------- */

/* What people type for a command, although it is no misspelling. The first row that fits counts. */
static const struct synonym {
    const char *first, *second; /* `second` NULL: any word, or none */
    const char *advice;
} synonyms[] = {
    { "accept", NULL, "backup accept' or 'folder accept" },
    { "adopt", NULL, "verify --adopt" },
    { "backup", "rm", "backup remove" },
    { "cluster", "promote", "cluster switch" },
    { "delete", NULL, "rm" },
    { "import", NULL, "put -r" },
    { "list", NULL, "ls' or 'backup list" },
    { "notify", NULL, "doctor --notify" },
    { "ping", NULL, "status" },
    { "plan", NULL, "config plan' or 'config apply" },
    { "sync", "limit", "backup limit" },
    { "sync", "pause", "backup pause" },
    { "sync", "resume", "backup resume" },
    { "sync", "retry", "backup retry" },
    { "sync", "status", "status" },
    { "sync", "wait", "wait" },
    { "sync", NULL, "status', 'wait' or 'backup" },
    { "undelete", NULL, "restore" },
    { "version", NULL, "--version' or 'versions" },
    { "worker", "allow", "backup allow" },
    { "worker", "invite", "backup invite" },
    { "worker", "list", "backup list --workers" },
    { "worker", "revoke", "backup revoke" },
    { "worker", NULL, "backup" },
};

static const struct synonym *
find_synonym(const char **words)
{
    for (size_t i = 0; i < sizeof synonyms / sizeof *synonyms; i++)
        if (strcmp(words[0], synonyms[i].first) == 0 &&
            (!synonyms[i].second || (words[1] && strcmp(words[1], synonyms[i].second) == 0)))
            return &synonyms[i];
    return NULL;
}

/* Find "backup pause" for "pause". */
static const struct command *
find_by_last_word(const char *word)
{
    for (const struct command *row = table_first(); row; row = table_next(row)) {
        const char *blank = strrchr(row->name, ' ');

        if (blank && strcmp(blank + 1, word) == 0 && !(row->traits & IS_INTERNAL))
            return row;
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
    for (const struct command *row = table_first(); row && !longer; row = table_next(row)) {
        const char *name = row->name, *rest = table_rest(row, words, count);
        char word[NAME_BYTES];

        if (!rest || row->traits & IS_INTERNAL)
            continue;
        snprintf(word, sizeof word, "%.*s", (int) strcspn(rest, " "), rest);
        guess.best = NULL;
        guess_try(&guess, word);
        if (guess.best)
            snprintf(best, NAME_BYTES, "%.*s", (int) (rest - name) + (int) strlen(word), name);
    }
    return *best;
}

static bool
is_about_service(const char *word)
{
    static const char *const words[] = { "log", "logs", "restart", "serve", "start", "stop" };

    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        if (strcmp(word, words[i]) == 0)
            return true;
    return false;
}

enum exit_code
table_refuse(const char **words)
{
    const struct call call = { .command = NULL };
    const int count = table_group_words(words);
    const struct synonym *synonym = find_synonym(words);
    char given[GIVEN_BYTES] = "", best[NAME_BYTES];

    for (int i = 0; i <= (synonym ? synonym->second != NULL : count); i++)
        snprintf(strchr(given, '\0'), sizeof given - strlen(given), "%s%s", i ? " " : "", words[i]);
    if (is_about_service(words[0]))
        return call_usage(&call,
            "'%s' is not a command. The server is the program knarrd, which logs "
            "to standard error and stops at Ctrl-C. If it is a service, use systemctl and "
            "journalctl",
            given);
    if (synonym || find_similar(words, count, best))
        return call_usage(&call, "'%s' is not a command; did you mean '%s'? See knarr --help",
            given, synonym ? synonym->advice : best);
    return call_usage(&call, "'%s' is not a command; see knarr %s%s--help", given,
        count > 0 ? words[0] : "", count > 0 ? " " : "");
}
