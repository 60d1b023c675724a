#include "cli/line/line.h"

#include "base/memory.h"
#include "base/names/address.h"
#include "base/names/shell.h"
#include "cli/line/arguments.h"
#include "cli/line/complete.h"
#include "cli/line/help.h"
#include "cli/line/lookup.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/line/usage.h"
#include "conf/conf.h"
#include "conf/text/guess.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

static int
count_words(const char **words)
{
    int count = 0;

    while (words && words[count])
        count++;
    return count;
}

/* ---- wrong options ------------------------------------------------------------------------- */

/* Return advice for an option that belongs to another command, or has another name; or NULL. */
static const char *
find_advice(const struct command *command, const char *option)
{
    static const struct {
        const char *command; /* NULL: any command */
        const char *option, *advice;
    } rows[] = {
        { "init", "--openviking", "use knarr openviking attach or detach" },
        { "init", "--undo", "use knarr openviking detach" },
        { "config plan", "--apply", "did you mean 'config apply'?" },
        { NULL, "--whole", "did you mean '--consistent'?" },
        { "restore", "--to", "did you mean 'recover'?" },
        { "restore", "--key", "did you mean 'recover'?" },
        { "restore", "--dir", "did you mean 'recover'?" },
        { "restore", "--location", "did you mean 'recover'?" },
        { "restore", "--unlisted", "did you mean 'recover'?" },
        { "restore", "--unverified", "did you mean 'recover'?" },
        { "recover", "--pause-others", "did you mean '--fence'?" },
        { "restore", "--missing", "did you mean 'verify --repair'?" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        if ((!rows[i].command || strcmp(rows[i].command, command->name) == 0) &&
            strcmp(rows[i].option, option) == 0)
            return rows[i].advice;
    return NULL;
}

/* Find "--s3-endpoint" for "--endpoint". */
static const char *
find_longer(const struct usage *usage, const char *option)
{
    for (int i = 0; i < usage->option_count; i++) {
        const char *dash = strrchr(usage->options[i].name, '-');

        /* --client-key comes after --server-key, and is the key that people mean. */
        if (strcmp(dash, option + 1) == 0 && strcmp(usage->options[i].name, "--server-key") != 0)
            return usage->options[i].name;
    }
    return NULL;
}

static enum exit_code
refuse_unknown(const struct call *call, const char *word)
{
    char option[USAGE_WORD_BYTES] = "";
    struct guess guess = guess_begin(option);
    struct usage usage, shared;

    snprintf(option, sizeof option, "%.*s", (int) strcspn(word, "="), word);
    usage_read(&usage, call->command);
    usage_read(&shared, NULL);
    if (find_advice(call->command, option))
        return call_usage(call, "%s: unknown option; %s", option,
            find_advice(call->command, option));
    if (find_longer(&usage, option))
        return call_usage(call, "%s: unknown option; did you mean '%s'?", option,
            find_longer(&usage, option));
    if (strcmp(option, "--endpoint") == 0)
        return call_usage(call, "run this command on the server's machine, without --endpoint");
    if (usage_option(&shared, option))
        return call_usage(call, "%s would have no effect on this command", option);
    for (int i = 0; i < usage.option_count; i++)
        guess_try(&guess, usage.options[i].name);
    return call_usage(call, "%s: unknown option%s", word, guess_phrase(&guess));
}

/* An unset shell variable must not turn into a default, and a port has 16 bits. See usage.h. */
static enum exit_code
check_values(const struct call *call)
{
    struct usage usage;
    struct report report;

    usage_read(&usage, call->command);
    for (const struct usage_option *option = usage.options;
         option < usage.options + usage.option_count; option++) {
        const void *value = option->row->arg;
        const char *text = option->row->argInfo == POPT_ARG_STRING ? *(char *const *) value : NULL;
        const int number = option->row->argInfo == POPT_ARG_INT ? *(const int *) value : 0;

        if (text && !*text && strcmp(option->value, "TEXT") != 0)
            return call_usage(call, "the value of %s is empty", option->name);
        if (text && strcmp(option->value, "DIR") == 0 &&
            address_require_local(text, &report) != DONE)
            return call_usage(call, "%s: %s", option->name, report.text);
        if (number > UINT16_MAX && strcmp(option->value, "PORT") == 0)
            return call_usage(call, "%s is at most 65535", option->name);
    }
    return EXIT_DONE;
}

/* ---- a command ----------------------------------------------------------------------------- */

/*
 * Return true if the command is for a server that stores the files of a real OpenViking. They are in
 * a bucket, so there viking:// is another tree than the one that a user of `openviking` means.
 */
static bool
bypasses_openviking(const struct command *command)
{
    struct conf *conf = command->traits & CONNECTS && !options.endpoint ? call_conf(false) : NULL;
    const bool is_attached = conf && conf->openviking_workspace;

    conf_free(&conf);
    return is_attached;
}

static enum exit_code
parse_and_run(struct call *call, poptContext context, bool is_openviking)
{
    static const char *none[] = { NULL };
    int problem = poptGetNextOpt(context);

    if (problem == OPTION_ON)
        problem = poptGetNextOpt(context);
    if (problem == OPTION_ON)
        return call_usage(call, "--on takes one backup. Run the command once for each");
    if (problem == POPT_ERROR_BADOPT)
        return refuse_unknown(call, poptBadOption(context, 0));
    if (problem < -1)
        return call_usage(call, "%s: %s", poptBadOption(context, 0), poptStrerror(problem));
    if (options.help) {
        help_print_command(call->command, context);
        return EXIT_DONE;
    }
    if (is_openviking && bypasses_openviking(call->command))
        return call_usage(&(struct call){ .command = NULL },
            "this program named openviking is knarr's, and does not reach the OpenViking that "
            "stores its files here. Use OpenViking's own client, ov. For knarr's command, see "
            "knarr %s --help",
            call->command->name);
    call->arguments = poptPeekArg(context) ? poptGetArgs(context) : none;
    call->count = count_words(call->arguments);
    return check_values(call) == EXIT_DONE ? arguments_run(call) : EXIT_USAGE;
}

/* `words` has a free slot for the name, and then the options and arguments. */
static enum exit_code
run_command(const struct command *command, const char **words, bool is_openviking)
{
    struct poptOption shared[SHARED_OPTIONS_ROWS];
    const struct poptOption table[] = {
        OPTIONS_UNDER("Options:", command->options),
        OPTIONS_UNDER("General options:", shared),
        POPT_TABLEEND,
    };
    char *name = memory_print("knarr %s", command->name);
    struct call call = { .command = command };
    poptContext context;
    enum exit_code code;

    options_shared(command, shared);
    words[0] = name;
    context = poptGetContext(NULL, count_words(words), words, table + !command->options, 0);
    poptSetOtherOptionHelp(context, *command->arguments ? command->arguments : " ");
    code = parse_and_run(&call, context, is_openviking);
    delay_end();
    knarr_close(&call.knarr);
    poptFreeContext(context);
    free(name);
    return past_exit_code(code);
}

/* ---- no command ---------------------------------------------------------------------------- */

/* We take the word after an unknown option for its value, unless it may begin a command. */
static bool
is_value(const struct usage *shared, const char *option, const char *word)
{
    if (usage_option(shared, option) || strchr(option, '=') || usage_is_option(word))
        return usage_value_after(shared, option);
    for (const struct command *row = table_first(); row; row = table_next(row))
        if (table_rest(row, &word, 1))
            return false;
    return true;
}

/* Move the plain words to the front, and the options behind them. `plain` gets only these words. */
static void
sort_words(const char **words, const char **plain, const char **sorted)
{
    const char **others = memory_new(((size_t) count_words(words) + 1) * sizeof *others);
    const char **other = others;
    struct usage shared;

    usage_read(&shared, NULL);
    for (; *words; words++) {
        if (!usage_is_option(*words)) {
            *plain++ = *sorted++ = *words;
            continue;
        }
        options.help |= strcmp(*words, "--help") == 0 || strcmp(*words, "-h") == 0;
        *other++ = *words;
        if (words[1] && is_value(&shared, words[0], words[1]))
            *other++ = *++words;
    }
    memcpy(sorted, others, (size_t) (other - others) * sizeof *others);
    free(others);
}

/* ---- the name "openviking" ----------------------------------------------------------------- */

/*
 * These verbs mean something else in OpenViking's own command line. `openviking restore FILE` must
 * not do another job for a script that was written for that program.
 */
static const struct verb {
    const char *word, *job, *ours;
} openviking_verbs[] = {
    { "backup", "writes an OVPack file", "backup" },
    { "config", "configures OpenViking's client", "config" },
    { "export", "writes an OVPack file", "get -r" },
    { "import", "reads an OVPack file", "put -r" },
    { "restore", "reads an OVPack file", "restore" },
    { "wait", "waits for OpenViking's indexing", "wait" },
};

/* Return the verb with which a command's name begins, or NULL. */
static const struct verb *
find_verb(const char *name)
{
    for (size_t i = 0; name && i < sizeof openviking_verbs / sizeof *openviking_verbs; i++)
        if (view_is((struct view){ name, strcspn(name, " ") }, openviking_verbs[i].word))
            return &openviking_verbs[i];
    return NULL;
}

static enum exit_code
refuse_verb(const struct verb *verb)
{
    return call_usage(&(struct call){ .command = NULL },
        "in OpenViking, '%s' %s. For that, use OpenViking's own client: ov %s. For knarr's nearest "
        "command, see knarr %s --help",
        verb->word, verb->job, verb->word, verb->ours);
}

/* OpenViking has many more verbs, and gets new ones, so any unknown word may be one of them. */
static enum exit_code
refuse_for_openviking(const char **words)
{
    table_refuse(words);
    call_notice("if you meant a command of OpenViking, use its own client: ov %s",
        shell_word(words[0]).text);
    return EXIT_USAGE;
}

static bool
is_verb(const char *name)
{
    return find_verb(name);
}

static void
print_help_for_openviking(void)
{
    help_print_program(is_verb);
    puts(
        "\n"
        "Under the name openviking, knarr leaves backup, config, restore and wait to OpenViking's\n"
        "own client, ov, which also has find, search and the rest. For knarr's, see 'knarr "
        "--help'.");
}

void
line_warn_of_server_alias(const struct conf *conf)
{
    if (conf && conf->openviking_workspace &&
        strcmp(program_invocation_short_name, "openviking-server") == 0)
        call_notice("warning: this program named openviking-server is knarr's, and neither starts "
                    "nor checks OpenViking. Run OpenViking's own program by its full path");
}

/* ---- the line ------------------------------------------------------------------------------ */

bool
line_is_called(const char **argv, const char *name)
{
    return argv[0] && strcmp(basename(argv[0]), name) == 0;
}

const struct command *
line_find(int argc, const char **argv)
{
    const char **rest = memory_new(((size_t) argc + 1) * sizeof *rest);
    const struct command *command = argc > 0 ? table_find(argv + 1, rest) : NULL;

    free(rest);
    return command;
}

/* Print the help of the program or of a group, or say what is wrong. */
static enum exit_code
run_without_command(const char **plain, const char **sorted, bool is_openviking)
{
    const int count = table_group_words(plain);

    if (plain[count])
        return is_openviking ? refuse_for_openviking(plain) : table_refuse(plain);
    if (sorted[0] && strcmp(sorted[0], "--version") == 0) {
        puts("knarr " KNARR_VERSION);
        return EXIT_DONE;
    }
    if (count > 0)
        help_print_group(plain, count);
    else if (is_openviking)
        print_help_for_openviking();
    else
        help_print_program(NULL);
    return options.help ? EXIT_DONE : EXIT_USAGE;
}

static enum exit_code
run_words(const char **words, bool is_openviking)
{
    const size_t size = ((size_t) count_words(words) + 2) * sizeof *words;
    const char **rest = memory_new(size), **plain = memory_new(size), **sorted = memory_new(size);
    const struct command *command = table_find(words, rest + 1);
    const struct verb *verb;
    enum exit_code code;

    if (!command) {
        /* With a wrong option before its name, we still want the command's own error. */
        sort_words(words, plain, sorted);
        command = table_find(sorted, rest + 1);
    }
    verb = is_openviking ? find_verb(command ? command->name : plain[0]) : NULL;
    if (verb)
        code = refuse_verb(verb);
    else if (command && !command->run)
        code = call_failed("this command needs the program knarrd beside knarr");
    else
        code = command ? run_command(command, rest, is_openviking)
                       : run_without_command(plain, sorted, is_openviking);
    free(sorted);
    free(plain);
    free(rest);
    return code;
}

int
line_run(int argc, const char **argv)
{
    const char **words = argv + (argc > 0);
    enum exit_code code;

    if (words[0] && strcmp(words[0], "complete") == 0)
        return (int) complete(words + 1);
    options.help = words[0] && strcmp(words[0], "help") == 0;
    code = run_words(words + options.help, line_is_called(argv, "openviking"));
    if ((fflush(stdout) || ferror(stdout)) && code == EXIT_DONE)
        code = call_failed("standard output cannot be written");
    return (int) code;
}
