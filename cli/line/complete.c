#include "cli/line/complete.h"

#include "base/memory.h"
#include "base/names/uri.h"
#include "base/names/utf8.h"
#include "cli/line/arguments.h"
#include "cli/line/lookup.h"
#include "cli/line/options.h"
#include "cli/line/usage.h"
#include "cli/output/text.h"
#include "client/tree/local.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SCHEME "viking://"

enum {
    TIMEOUT_MS = 1000, /* a person waits for the key to work */
    CANDIDATES_MAX = 10000,
    SCHEME_LEAST = 3, /* typed letters that mean the scheme; "v" may mean "videos" */
};

struct line {
    char *bytes;
    const char **words; /* the complete words, and NULL */
    const char *last;   /* the word at the cursor; may be empty */
    char quote;         /* the open quote at the cursor, or 0 */
};

struct completion {
    struct line line;
    const char *value; /* in line.last: the text after "--option=", or the whole word */
    bool is_for_bash;
    size_t prefix_bytes; /* of line.last; bash does not replace these bytes */
    size_t count;
};

/* ---- the line ---------------------------------------------------------------------------- */

/* Split like a shell, with quotes and backslashes, but expand nothing. */
static struct line
line_split(const char *text, size_t length)
{
    struct line self = { .bytes = memory_new(length + 1),
        .words = memory_new((length + 1) * sizeof *self.words) };
    char *into = self.bytes;
    size_t count = 0;

    self.last = into;
    for (const char *at = text; at < text + length; at++) {
        if (*at == '\\' && self.quote != '\'') {
            if (++at < text + length && *at != '\n')
                *into++ = *at;
        } else if (self.quote ? *at == self.quote : *at == '"' || *at == '\'') {
            self.quote = self.quote ? '\0' : *at;
        } else if (self.quote || !isspace((unsigned char) *at)) {
            *into++ = *at;
        } else if (into > self.last) {
            self.words[count++] = self.last;
            self.last = ++into;
        }
    }
    return self;
}

static void
line_free(struct line *self)
{
    free(self->bytes);
    free(self->words);
}

/* ---- candidates ---------------------------------------------------------------------------- */

static bool
begins_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

/*
 * Return true if the text can neither move the cursor nor end an open quote.  Names come from other
 * users.
 */
static bool
is_harmless(const struct completion *self, const char *text)
{
    if (self->is_for_bash && self->line.quote &&
        strpbrk(text, self->line.quote == '"' ? "\"$`\\!" : "'"))
        return false;
    for (; *text; text += utf8_printable_length(text))
        if (utf8_printable_length(text) == 0)
            return false;
    return true;
}

static void
print_for_bash(const struct completion *self, const char *word)
{
    for (const char *at = word + self->prefix_bytes; *at; at++) {
        if (!self->line.quote && ispunct((unsigned char) *at) && !strchr("%+,-./:=@_", *at))
            putchar('\\');
        if (!self->line.quote && *at == ' ')
            putchar('\\');
        putchar(*at);
    }
}

/* Print `text` if the typed value is its beginning.  `description` may be NULL. */
static void
suggest(struct completion *self, const char *text, const char *description)
{
    char *word;

    if (!begins_with(text, self->value) || !is_harmless(self, text))
        return;
    word = memory_print("%.*s%s", (int) (self->value - self->line.last), self->line.last, text);
    if (self->is_for_bash)
        print_for_bash(self, word);
    else
        printf("%s%s%s", word, description ? "\t" : "", description ? description : "");
    putchar('\n');
    self->count++;
    free(word);
}

/*
 * Suggest the next word of all commands that begin with `words`.  The rows of a group are
 * neighbours.
 */
static void
suggest_commands(struct completion *self, const char **words)
{
    char word[USAGE_WORD_BYTES], previous[USAGE_WORD_BYTES] = "";
    int count = 0;

    while (words[count])
        count++;
    for (const struct command *row = table_first(); row; row = table_next(row)) {
        const char *rest = table_rest(row, words, count);

        if (!rest || !*rest || row->traits & (count == 0 ? IS_UNLISTED | IS_INTERNAL : IS_INTERNAL))
            continue;
        snprintf(word, sizeof word, "%.*s", (int) strcspn(rest, " "), rest);
        if (strcmp(word, previous) != 0)
            suggest(self, word,
                count == 0 && table_group(rest) ? table_group(rest)->summary : row->summary);
        strcpy(previous, word);
    }
}

static void
suggest_backup(void *self, const char *name)
{
    suggest(self, name, NULL);
}

static bool
suggest_status(void *self, const struct knarr_backup_status *status)
{
    suggest(self, status->backup, NULL);
    return true;
}

/*
 * Suggest the names of the backups.  The configuration has the names even without a running server.
 */
static void
suggest_backups(struct completion *self)
{
    struct call call = { .timeout_ms = TIMEOUT_MS };
    struct knarr_result result;

    if (!options.endpoint) {
        arguments_backups(suggest_backup, self);
    } else if (call_connect(&call)) {
        knarr_status(call.knarr, NULL, NULL, suggest_status, NULL, self, &result);
        knarr_result_clear(&result);
    }
    knarr_close(&call.knarr);
}

/* Return the length of "photos/" in "photos/a". */
static int
directory_bytes(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash ? (int) (slash + 1 - path) : 0;
}

static bool
suggest_entry(void *context, const struct knarr_entry *entry)
{
    struct completion *self = context;
    char *text = memory_print("%.*s%s%s", directory_bytes(self->value), self->value,
        local_name(entry->uri), entry->is_directory ? "/" : "");

    suggest(self, text, NULL);
    free(text);
    return self->count < CANDIDATES_MAX;
}

/*
 * Suggest the entries of the typed directory.  A candidate keeps the form of the typed word: a
 * short path or a URI.
 */
static void
suggest_paths(struct completion *self)
{
    const int length = directory_bytes(self->value);
    char *directory = length > 0 ? memory_copy(self->value, (size_t) length) : memory_print(".");
    char *uri = arguments_uri(directory);
    struct call call = { .timeout_ms = TIMEOUT_MS };
    struct knarr_result result;

    if (strlen(self->value) >= SCHEME_LEAST && strlen(self->value) < strlen(SCHEME))
        suggest(self, SCHEME, NULL);
    if (strlen(self->value) >= SCHEME_LEAST && strlen(self->value) < strlen(URI_S3))
        suggest(self, URI_S3, NULL);
    if (call_connect(&call)) {
        knarr_list(call.knarr, uri, 1, self->value[length] == '.', suggest_entry, self, &result);
        knarr_result_clear(&result);
    }
    knarr_close(&call.knarr);
    free(uri);
    free(directory);
}

static enum exit_code
suggest_values(struct completion *self, const char *placeholder)
{
    const char *bar = strrchr(placeholder, '|');

    if (bar && islower((unsigned char) bar[1])) /* "NAME|primary" */
        suggest(self, bar + 1, NULL);
    switch (usage_role(placeholder)) {
    case ROLE_URI: suggest_paths(self); break;
    case ROLE_BACKUP: suggest_backups(self); break;
    case ROLE_LOCAL: return EXIT_FAILED;
    case ROLE_OTHER: break;
    }
    return EXIT_DONE;
}

/* ---- the meaning of the last word ---------------------------------------------------------- */

/* Apply an option such as --config, so that the candidates come from the right server. */
static void
apply_option(const char **word)
{
    const char *sign = strchr(*word, '='), *text = sign ? sign + 1 : word[1];
    const struct usage_option *option;
    struct usage global;
    char **value;

    usage_read(&global, NULL);
    option = usage_option(&global, *word);
    if (!option || !*option->value || !text)
        return;
    value = option->row->arg;
    free(*value);
    *value = memory_print("%s", text);
}

/* Skip options.  Set *pending if the word at the cursor is the value of an option. */
static const char **
skip_options(const struct usage *usage, const char **words, const char **pending)
{
    for (; *words && usage_is_option(*words); words++) {
        const char *placeholder = usage_value_after(usage, *words);

        apply_option(words);
        if (placeholder && words[1])
            words++;
        else
            *pending = placeholder;
    }
    return words;
}

static enum exit_code
suggest_options(struct completion *self, const struct usage *usage)
{
    const struct usage_option *option = usage_option(usage, self->value);

    if (option && strchr(self->value, '=')) {
        self->value = strchr(self->value, '=') + 1;
        return suggest_values(self, option->value);
    }
    for (option = usage->options; option < usage->options + usage->option_count; option++)
        suggest(self, option->name, option->row->descrip);
    return EXIT_DONE;
}

/*
 * Suggest the values of argument `index`.  After the first of several sources, the word is the
 * target, or else a further source.
 */
static enum exit_code
suggest_argument(struct completion *self, const struct usage *usage, int index)
{
    const char *source = usage_slot(usage, index, index + 2);
    const char *target = usage_slot(usage, index, index + 1);
    enum exit_code code;

    if (usage_role(source) == ROLE_URI && arguments_has_scheme(self->value))
        return suggest_values(self, source);
    code = suggest_values(self, target);
    return self->count == 0 && *self->value && usage_role(source) == ROLE_LOCAL ? EXIT_FAILED
                                                                                : code;
}

static enum exit_code
suggest_all(struct completion *self, const char **words, const char **rest)
{
    const struct command *command;
    const char *pending = NULL;
    struct usage usage;
    int index = 0;

    usage_read(&usage, NULL);
    words = skip_options(&usage, words, &pending);
    words += *words && strcmp(*words, "help") == 0;
    command = table_find(words, rest);
    if (!pending)
        suggest_commands(self, words);
    if (!command && *words) { /* a group */
        if (*self->value == '-')
            suggest(self, "--help", NULL);
        return EXIT_DONE;
    }
    if (command) {
        usage_read(&usage, command);
        for (words = skip_options(&usage, rest, &pending); *words; index++)
            words = skip_options(&usage, words + 1, &pending);
    }
    if (pending)
        return suggest_values(self, pending);
    if (!command && *self->value == '-')
        suggest(self, "--version", "print the version");
    if (*self->value == '-')
        return suggest_options(self, &usage);
    return suggest_argument(self, &usage, index);
}

/* Count the bytes of the last word before `part`, without quotes. */
static size_t
count_prefix(const char *text, const char *part, const struct line *whole)
{
    const size_t length = strlen(text), cut = strlen(part);
    struct line before = line_split(text, cut < length ? length - cut : 0);
    const size_t prefix = begins_with(whole->last, before.last) ? strlen(before.last) : 0;

    line_free(&before);
    return prefix;
}

enum exit_code
complete(const char **arguments)
{
    const char *text = arguments[0] ? arguments[0] : "", *part = *text ? arguments[1] : NULL;
    struct completion self = { .line = line_split(text, strlen(text)), .is_for_bash = part };
    const char **program = self.line.words;
    const char **rest = memory_new((strlen(text) + 1) * sizeof *rest);
    enum exit_code code = EXIT_DONE;

    self.value = self.line.last;
    self.prefix_bytes = part ? count_prefix(text, part, &self.line) : 0;
    while (*program && strchr(*program, '=')) /* "TZ=UTC knarr ls" */
        program++;
    if (*program)
        code = suggest_all(&self, program + 1, rest);
    free(rest);
    line_free(&self.line);
    return code;
}
