/*
 * knarr - the command line.
 *
 *     knarr [global options] COMMAND [options] [arguments]
 *
 * Global options may also follow the command.  The program first finds the command.  Then the
 * command's own table parses the remaining options.  Help, short paths, several sources and
 * completion come from the rows of the tables: see cli/knarr/line/.
 */

#include "base/memory.h"
#include "cli/knarr/commands/past.h"
#include "cli/knarr/line/arguments.h"
#include "cli/knarr/line/complete.h"
#include "cli/knarr/line/table.h"
#include "cli/knarr/line/usage.h"
#include "cli/knarr/options.h"
#include "conf/text/guess.h"

#include <stdlib.h>
#include <string.h>

const struct section sections[] = {
    { "Files", file_commands },
    { "Transfers", transfer_commands },
    { "Watched folders", watch_commands },
    { "Listings", list_commands },
    { "Names", name_commands },
    { "Copies", copy_commands },
    { "Links", share_commands },
    { "Keys for HTTP and S3", access_commands },
    { "Searching", search_commands },
    { "Replication", sync_commands },
    { "Backups", prune_commands },
    { "Policies", policy_commands },
    { "The server", server_commands },
};
const size_t section_count = sizeof sections / sizeof *sections;

static const struct poptOption own_options[] = {
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) global_options, 0, NULL, NULL },
    { "version", 0, POPT_ARG_NONE, &options.version, 0, "print the version", NULL },
    POPT_TABLEEND,
};

static void
refuse_option(const struct call *call, const char *word, int problem)
{
    char given[USAGE_WORD_BYTES] = "";
    struct guess guess = guess_begin(given);
    struct usage usage;

    snprintf(given, sizeof given, "%.*s", (int) strcspn(word, "="), word);
    usage_read(&usage, call->command);
    for (int i = 0; i < usage.option_count && problem == POPT_ERROR_BADOPT; i++)
        guess_try(&guess, usage.options[i].name);
    call_usage(call, "%s: %s%s", word, poptStrerror(problem), guess_phrase(&guess));
}

/* Parse the options.  With POPT_CONTEXT_POSIXMEHARDER, popt stops at the first other word. */
static bool
parse_options(poptContext context, const struct call *call)
{
    int got = poptGetNextOpt(context);

    if (got >= -1)
        return true;
    refuse_option(call, poptBadOption(context, 0), got);
    return false;
}

static int
count_words(const char **words)
{
    int count = 0;

    while (words && words[count])
        count++;
    return count;
}

static enum exit_code
print_help(poptContext context, const struct command *command)
{
    puts(command->summary);
    fflush(stdout);
    poptPrintHelp(context, stdout, 0);
    return EXIT_DONE;
}

/* Parse the command's own options, in the words after its name. */
static enum exit_code
run_command(struct call *call, const char **words)
{
    static const char *const none[] = { NULL };
    const struct poptOption table[] = {
        { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) call->command->options, 0,
            call->command->options->arg ? "Options:" : NULL, NULL },
        { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) global_options, 0,
            "Options of every command:", NULL },
        POPT_TABLEEND,
    };
    char *name = memory_print("knarr %s", call->command->name);
    int count = count_words(words);
    const char **line = memory_new(((size_t) count + 2) * sizeof *line);
    enum exit_code code = EXIT_USAGE;
    poptContext context;

    line[0] = name;
    memcpy(line + 1, words, (size_t) count * sizeof *line);
    context = poptGetContext(NULL, count + 1, line, table, 0);
    poptSetOtherOptionHelp(context, call->command->arguments);
    if (parse_options(context, call)) {
        const char **arguments = poptGetArgs(context);

        call->arguments = arguments ? arguments : (const char **) (uintptr_t) none;
        call->count = count_words(arguments);
        code = options.help ? print_help(context, call->command) : arguments_run(call);
    }
    poptFreeContext(context);
    free(line);
    free(name);
    return code;
}

/* Handle words that name no command: print the help of the program or of a group, or an error. */
static enum exit_code
run_without_command(poptContext context, const char **words)
{
    const int count = table_group_words(words);
    const char *next = words[count];

    if (next && (strcmp(next, "--help") == 0 || strcmp(next, "-h") == 0))
        options.help = 1;
    else if (next || (count > 0 && !options.help))
        return table_refuse(words);
    if (count > 0) {
        table_print_group(words, count);
    } else {
        poptPrintHelp(context, stdout, 0);
        table_print_all();
    }
    return options.help ? EXIT_DONE : EXIT_USAGE;
}

static enum exit_code
run(poptContext context)
{
    struct call call = { .command = NULL };
    const char *none[] = { NULL }, **words = poptPeekArg(context) ? poptGetArgs(context) : none;
    enum exit_code code;
    int named = 0;

    if (options.version) {
        puts("knarr " KNARR_VERSION);
        return EXIT_DONE;
    }
    if (words[0] && strcmp(words[0], "complete") == 0)
        return complete(words + 1);
    if (words[0] && strcmp(words[0], "help") == 0) {
        options.help = 1;
        words++;
    }
    call.command = table_find(words, &named);
    if (!call.command)
        return run_without_command(context, words);
    call.arguments = words + named;
    call.count = count_words(call.arguments);
    code = call.command->most < 0 ? arguments_pass_on(&call) : run_command(&call, words + named);
    delay_end();
    knarr_close(&call.knarr);
    return past_exit_code(code);
}

int
main(int argc, char **argv)
{
    poptContext context =
        poptGetContext(NULL, argc, (const char **) argv, own_options, POPT_CONTEXT_POSIXMEHARDER);
    const struct call no_call = { .command = NULL };
    enum exit_code code = EXIT_USAGE;

    poptSetOtherOptionHelp(context, "[OPTION...] COMMAND [ARGUMENT...]");
    if (parse_options(context, &no_call))
        code = run(context);
    poptFreeContext(context);
    if ((fflush(stdout) || ferror(stdout)) && code == EXIT_DONE)
        code = call_failed("standard output cannot be written");
    return (int) code;
}
