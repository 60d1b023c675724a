#include "cli/line/arguments.h"

#include "base/memory.h"
#include "base/names/uri.h"
#include "cli/line/call.h"
#include "cli/line/options.h"
#include "cli/line/several.h"
#include "cli/line/usage.h"
#include "cli/line/watched_path.h"
#include "cli/table.h"
#include "conf/conf.h"
#include "conf/places.h"
#include "conf/text/guess.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Return true for a percent sign with two hexadecimal digits that is none of the six escapes. */
static bool
is_other_escape(const char *at)
{
    char *sign;
    bool is_other;

    if (at[0] != '%' || !isxdigit((unsigned char) at[1]) || !isxdigit((unsigned char) at[2]))
        return false;
    sign = uri_unescape((struct view){ at, 3 });
    is_other = sign[1] != '\0';
    free(sign);
    return is_other;
}

char *
arguments_writable(const char *uri)
{
    char *escaped = memory_new(3 * strlen(uri) + 1), *end = escaped;

    for (const char *at = uri; *at; at++)
        if (*at == '#' || *at == '?' || is_other_escape(at))
            end += snprintf(end, 4, "%%%02X", (unsigned char) *at);
        else
            *end++ = *at;
    return escaped;
}

bool
arguments_has_scheme(const char *word)
{
    return view_begins(view_of(word), "viking://") || view_begins(view_of(word), URI_S3);
}

char *
arguments_uri(const char *word)
{
    const bool may_be_mapped =
        view_begins(view_of(word), URI_S3) && (options.config || !call_is_given(options.endpoint));
    struct conf *conf = may_be_mapped ? call_conf(false) : NULL;
    char *uri = conf_s3_expand_uri(conf ? &conf->s3 : NULL, word);

    conf_free(&conf);
    return uri;
}

/* Return the URI of the watched folder whose directory the word names, on the heap; or NULL. */
static char *
resolve_folder(const char *word)
{
    struct conf *conf = options.config || !options.endpoint ? call_conf(false) : NULL;
    char *path = conf && *word && !arguments_has_scheme(word) ? places_absolute(word) : NULL;
    char *real = path && conf->folder_count > 0 ? realpath(path, NULL) : NULL, *uri = NULL;

    for (size_t i = 0; path && !uri && i < conf->folder_count; i++)
        if (strcmp(path, conf->folders[i].path) == 0 ||
            (real && strcmp(real, conf->folders[i].path) == 0))
            uri = memory_print("%s", conf->folders[i].uri);
    free(real);
    free(path);
    conf_free(&conf);
    return uri;
}

static bool
is_digits(const char *word)
{
    return *word && strspn(word, "0123456789") == strlen(word);
}

/*
 * Return true for the number of a change. "wait 12x" is a mistyped number, unless there is such a
 * local file, because a wait for the path "12x" would succeed at once.
 */
static bool
is_number(const char *placeholder, const char *word)
{
    return strstr(placeholder, "SEQ") && isdigit((unsigned char) *word) && !strchr(word, '/') &&
        (is_digits(word) || !places_exists(word));
}

static enum path_use
use_of(const struct command *command, const char *placeholder)
{
    if (command->traits & CREATES_PATHS || strcmp(placeholder, "NEW-PATH") == 0)
        return PATH_IS_CREATED;
    return command->traits & CHANGES_PATHS ? PATH_IS_CHANGED : PATH_IS_READ;
}

/* Return the word as the command gets it, on the heap. NULL: the mistake is printed. */
static char *
prepare(struct call *call, const char *placeholder, const char *given)
{
    const unsigned traits = call->command->traits;
    const enum path_use use = use_of(call->command, placeholder);
    char *uri = NULL, *escaped;

    if (!(traits & HAS_PATHS) || usage_role(placeholder) != ROLE_URI ||
        is_number(placeholder, given))
        return memory_print("%s", given);
    if (strstr(placeholder, "PATH|DIR") && (use == PATH_IS_READ || *given == '/'))
        uri = resolve_folder(given);
    if (!uri)
        uri = watched_path_uri(call, given, use);
    if (!uri || !(traits & ESCAPES_PATHS) || strcmp(uri, given) == 0)
        return uri;
    escaped = arguments_writable(uri);
    free(uri);
    return escaped;
}

/* Do the same for the options that take a PATH. False: the mistake is printed. */
static bool
prepare_options(struct call *call, const struct usage *usage)
{
    for (int i = 0; i < usage->option_count; i++) {
        const struct poptOption *row = usage->options[i].row;
        char **value = row->arg, *given;

        if (row->argInfo != POPT_ARG_STRING || usage_role(usage->options[i].value) != ROLE_URI ||
            !*value)
            continue;
        given = *value;
        *value = prepare(call, usage->options[i].value, given);
        free(given);
        if (!*value)
            return false;
    }
    return true;
}

static void
free_words(char **words)
{
    for (char **word = words; *word; word++)
        free(*word);
    free(words);
}

/* ---- hints after a failure --------------------------------------------------------------- */

void
arguments_backups(void (*found)(void *context, const char *name), void *context)
{
    struct conf *conf = call_conf(false);

    for (size_t i = 0; conf && i < conf->backup_count; i++)
        found(context, conf->backups[i].name);
    conf_free(&conf);
}

static void
try_backup(void *context, const char *name)
{
    struct guess *guess = context;

    guess_try(guess, name);
    if (guess->best) /* the name does not outlive the call */
        snprintf(guess->phrase, sizeof guess->phrase, "%s", name);
    guess->best = NULL;
}

static struct guess
guess_backup(const char *placeholder, const char *word)
{
    struct guess guess = guess_begin(word);

    if (usage_role(placeholder) == ROLE_BACKUP)
        arguments_backups(try_backup, &guess);
    return guess;
}

/*
 * Suggest a correction for an argument.  A short path that begins with "resources" is often a URI
 * without its scheme.
 */
static void
hint(const char *placeholder, const char *word, struct guess guess)
{
    const size_t length = strcspn(word, "/");

    if (*guess.phrase && strcmp(guess.phrase, word) != 0)
        call_failed("did you mean '%s'?", guess.phrase);
    if (usage_role(placeholder) == ROLE_URI && length == strlen("resources") &&
        strncmp(word, "resources", length) == 0)
        call_failed("a short path begins below viking://resources; did you mean 'viking://%s'?",
            word);
}

/* ---- the arguments ------------------------------------------------------------------------- */

/*
 * Turn "chmod URI 600" into "chmod 600 URI".  Users expect that order, because the other commands
 * begin with the URI.
 */
static void
put_mode_first(const struct usage *usage, const char **words, int count)
{
    const char *first = words[0];
    const bool takes_mode_and_uri = count == 2 && strcmp(usage->slots[0], "MODE") == 0;

    if (!takes_mode_and_uri || is_digits(first) || (!is_digits(words[1]) && !strchr(first, '/')))
        return;
    words[0] = words[1];
    words[1] = first;
}

enum exit_code
arguments_run(struct call *call)
{
    const char **given = call->arguments;
    const int count = call->count;
    struct usage usage;
    enum exit_code code;
    bool is_prepared;
    char **words;

    usage_read(&usage, call->command);
    if (count < call->command->least)
        return call_usage(call, "missing argument %s", usage_slot(&usage, count, count + 1));
    if (count > call->command->most)
        return call_usage(call, "unexpected argument '%s'", given[call->command->most]);
    put_mode_first(&usage, given, count);
    is_prepared = prepare_options(call, &usage);
    words = memory_new(((size_t) count + 1) * sizeof *words);
    for (int i = 0; i < count && is_prepared; i++) {
        words[i] = prepare(call, usage_slot(&usage, i, count), given[i]);
        is_prepared = words[i];
    }
    /* If a path has needed the server, connect anew, because only the command knows what it awaits. */
    knarr_close(&call->knarr);
    delay_end();
    call->arguments = (const char **) words;
    /* Guess now, because the command may take the backup out of the configuration. */
    const struct guess first = count > 0 ? guess_backup(usage.slots[0], given[0]) : guess_begin("");

    if (is_prepared)
        code = several_run(call, &usage);
    else
        code = call->status == EXIT_DONE ? EXIT_FAILED : call->status;
    if (code == EXIT_FAILED && count > 0)
        hint(usage.slots[0], given[0], first);
    if (code == EXIT_FAILED && options.on)
        hint("BACKUP", options.on, guess_backup("BACKUP", options.on));
    call->arguments = given;
    free_words(words);
    return code;
}
