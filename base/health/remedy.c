#include "base/health/remedy.h"

#include "base/bytes.h"

#include <stdio.h>
#include <strings.h>

struct remedy_reader remedy_reader = { .rights = RIGHTS_ROOT };

/* ---- commands ------------------------------------------------------------------------------ */

/* The first row that fits counts. RIGHTS_NONE: the command is complete as it is written. */
static const struct command {
    const char *words;
    enum rights needs;
    bool connects; /* takes --endpoint */
} commands[] = {
    { "knarr --account", RIGHTS_CLIENT, true },
    { "knarr backup --help", RIGHTS_NONE, false },
    { "knarr backup list", RIGHTS_CLIENT, false },
    { "knarr backup limit", RIGHTS_CLIENT, true },
    { "knarr backup pause", RIGHTS_CLIENT, true },
    { "knarr backup resume", RIGHTS_CLIENT, true },
    { "knarr backup retry", RIGHTS_CLIENT, true },
    { "knarr backup accept primary", RIGHTS_OWNER, false },
    { "knarr backup accept", RIGHTS_OWNER, true },
    { "knarr backup prune", RIGHTS_OWNER, true },
    { "knarr backup", RIGHTS_OWNER, false },
    { "knarr config apply", RIGHTS_CLIENT, true },
    { "knarr config explain", RIGHTS_CLIENT, true },
    { "knarr config reload", RIGHTS_CLIENT, true },
    { "knarr config", RIGHTS_OWNER, false },
    { "knarr folder list", RIGHTS_CLIENT, true },
    { "knarr folder watch", RIGHTS_CLIENT, true },
    { "knarr folder accept", RIGHTS_OWNER, true },
    { "knarr folder", RIGHTS_OWNER, false },
    { "knarr access keygen", RIGHTS_NONE, false },
    { "knarr access", RIGHTS_OWNER, true },
    { "knarr key audit", RIGHTS_OWNER, true },
    { "knarr key", RIGHTS_OWNER, false },
    { "knarr cluster join", RIGHTS_NONE, false },
    { "knarr cluster", RIGHTS_OWNER, false },
    { "knarr openviking export", RIGHTS_OWNER, false },
    { "knarr openviking", RIGHTS_NONE, false },
    { "knarr doctor", RIGHTS_OWNER, false },
    { "knarr promote --help", RIGHTS_NONE, false },
    { "knarr promote", RIGHTS_OWNER, false },
    { "knarr recover --help", RIGHTS_NONE, false },
    { "knarr recover", RIGHTS_OWNER, false },
    { "knarr restore --help", RIGHTS_NONE, false },
    { "knarr cp", RIGHTS_CLIENT, true },
    { "knarr drill", RIGHTS_CLIENT, true },
    { "knarr get", RIGHTS_CLIENT, true },
    { "knarr ls", RIGHTS_CLIENT, true },
    { "knarr mkdir", RIGHTS_CLIENT, true },
    { "knarr mv", RIGHTS_CLIENT, true },
    { "knarr put", RIGHTS_CLIENT, true },
    { "knarr restore", RIGHTS_CLIENT, true },
    { "knarr rm", RIGHTS_CLIENT, true },
    { "knarr status", RIGHTS_CLIENT, true },
    { "knarr verify", RIGHTS_CLIENT, true },
    { "knarr versions", RIGHTS_CLIENT, true },
    { "knarr wait", RIGHTS_CLIENT, true },
    { "knarr write", RIGHTS_CLIENT, true },
    { "knarrd --help", RIGHTS_NONE, false },
    { "knarrd", RIGHTS_OWNER, false },
    { "systemctl --user", RIGHTS_NONE, false },
    { "systemctl", RIGHTS_ROOT, false },
    { "journalctl --user", RIGHTS_NONE, false },
    { "journalctl", RIGHTS_ROOT, false },
    { "sysctl", RIGHTS_ROOT, false },
    { "chmod", RIGHTS_OWNER, false },
    { "chown", RIGHTS_ROOT, false },
    { "mv", RIGHTS_OWNER, false },
    { "find", RIGHTS_OWNER, false },
    { "knarr init", RIGHTS_NONE, false },
    { "knarr --endpoint", RIGHTS_NONE, false },
    { "knarr-worker", RIGHTS_NONE, false },
    { "sudo", RIGHTS_NONE, false },
};

static bool
is_end(const char *at)
{
    const bool is_punctuation = *at && strchr(".,;", *at) && (!at[1] || strchr(" \n", at[1]));

    return is_punctuation || strchr("\n`)", *at) || (*at == ' ' && at[1] && strchr("([;&", at[1]));
}

static const char *
find_end(const char *at)
{
    for (; !is_end(at); at++)
        if (*at == '\\' && at[1])
            at++;
        else if (*at == '\'' && strchr(at + 1, '\''))
            at = strchr(at + 1, '\'');
    return at;
}

/* Return true if a command may follow the text. "so knarr cannot tell" names none. */
static bool
leads_to_command(struct view text)
{
    static const char *const endings[] = { ": ", "`", "&& ", "    ", "run ", "see ", "then " };

    if (!strchr(" `", text.at[text.length - 1]))
        return false;
    for (size_t i = 0; i < sizeof endings / sizeof *endings; i++) {
        const size_t length = strlen(endings[i]);

        if (text.length >= length &&
            strncasecmp(text.at + text.length - length, endings[i], length) == 0)
            return true;
    }
    return false;
}

/* Return true if the message begins with the name of its author, as in "knarr restore: ...". */
static bool
has_label(const char *message)
{
    return strncmp(message + strspn(message, "abcdefghijklmnopqrstuvwxyz "), ": ", 2) == 0;
}

static const struct command *
find_command(const char *text)
{
    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        const size_t length = strlen(commands[i].words);

        if (strncmp(text, commands[i].words, length) == 0 &&
            (text[length] == ' ' || is_end(text + length)))
            return &commands[i];
    }
    return NULL;
}

/* Return the command that begins at this byte of the message, or NULL. */
static const struct command *
command_at(const char *message, const char *at)
{
    if (at == message ? has_label(message)
                      : !leads_to_command((struct view){ message, (size_t) (at - message) }))
        return NULL;
    return find_command(at);
}

/* Return the end of the command that begins at this byte, or else the next byte. */
static const char *
step_over(const char *message, const char *at)
{
    return command_at(message, at) ? find_end(at) : at + 1;
}

static void
add_command(struct bytes *out, const struct command *command, struct view text)
{
    const struct remedy_reader *reader = &remedy_reader;
    const bool needs_sudo = reader->rights < command->needs;
    const bool is_ours = command->needs != RIGHTS_NONE && view_begins(text, "knarr");
    const char *config = needs_sudo ? reader->sudo_config : reader->config;
    const size_t program = strcspn(command->words, " ");

    bytes_add_text(out, needs_sudo ? "sudo " : "");
    bytes_add(out, (struct view){ text.at, program });
    if (command->connects && reader->connection)
        bytes_add_text(out, reader->connection);
    bytes_add(out, (struct view){ text.at + program, text.length - program });
    if (is_ours && config && !memmem(text.at, text.length, " --config", strlen(" --config"))) {
        bytes_add_text(out, " --config ");
        bytes_add_text(out, config);
    }
}

/* Replace the punctuation after a command by the separator, and return the rest. */
static const char *
add_separator(struct bytes *out, const char *end, const char *separator)
{
    const char *rest = end + strspn(end, " .,;");

    if (*rest && !strchr("\n`&", *rest))
        bytes_add_text(out, separator);
    return *rest == '&' ? end : rest;
}

/* ---- the server's service ------------------------------------------------------------------ */

/* A clause that ends with one of these phrases gets the command that does it on this machine. */
static const struct phrase {
    const char *words, *program, *verb;
} phrases[] = {
    { "restart the server", "systemctl", "restart" },
    { "start the server", "systemctl", "start" },
    { "stop the server first", "systemctl", "stop" },
    { "stop the server", "systemctl", "stop" },
    { "see the server's log", "journalctl", "-u" },
};

static const struct phrase *
phrase_at(const char *message, const char *at)
{
    if (at > message && at[-1] != ' ')
        return NULL;
    for (size_t i = 0; i < sizeof phrases / sizeof *phrases; i++)
        if (strncasecmp(at, phrases[i].words, strlen(phrases[i].words)) == 0 &&
            is_end(at + strlen(phrases[i].words)))
            return &phrases[i];
    return NULL;
}

/* Return the command with a colon before it. Without systemd, only the start is a command. */
static char *
command_for(const struct phrase *phrase)
{
    const struct remedy_reader *reader = &remedy_reader;

    if (reader->unit)
        return memory_print(": %s %s%s %s", phrase->program, reader->is_user_unit ? "--user " : "",
            phrase->verb, reader->unit);
    return memory_print("%s", strcmp(phrase->verb, "start") == 0 ? ": knarrd" : "");
}

static char *
expand_phrases(const char *message)
{
    struct bytes out = { NULL, 0, 0 };

    for (const char *at = message; *at;) {
        const struct phrase *phrase = phrase_at(message, at);
        const size_t length =
            phrase ? strlen(phrase->words) : (size_t) (step_over(message, at) - at);
        char *command = phrase ? command_for(phrase) : NULL;

        bytes_add(&out, (struct view){ at, length });
        bytes_add_text(&out, command ? command : "");
        free(command);
        at += length;
    }
    return bytes_text(&out);
}

/* ---- writing a message --------------------------------------------------------------------- */

void
remedy_escape(char *into, size_t size, const char *name)
{
    size_t used = 0;

    for (const char *at = name; *at; at++) {
        /* The start of the name may follow a colon in the message. */
        const bool is_advice =
            phrase_at(name, at) || (at == name ? find_command(at) : command_at(name, at));

        if (used + is_advice + 1 >= size)
            break;
        if (is_advice)
            into[used++] = '\\';
        into[used++] = *at;
    }
    into[used] = '\0';
}

void
remedy_vformat(char *into, size_t size, const char *format, va_list values)
{
    const char *end;
    char *text;

    if (vasprintf(&text, format, values) < 0)
        memory_exhausted();
    end = text + strlen(text);
    if ((size_t) (end - text) >= size)
        for (end = text; (size_t) (step_over(text, end) - text) < size;)
            end = step_over(text, end);
    *(char *) mempcpy(into, text, (size_t) (end - text)) = '\0';
    free(text);
}

/* ---- reading a message --------------------------------------------------------------------- */

/* We take the last break before the command, because an earlier one may be part of a name. */
const char *
remedy_find_advice(const char *message)
{
    const char *end = NULL;

    for (const char *at = message; *at; at++) {
        if (command_at(message, at) || phrase_at(message, at))
            return end;
        if (strchr(end ? ".;" : ".;?", *at) && at[1] == ' ')
            end = at;
    }
    return NULL;
}

char *
remedy_adapt(const char *message, const char *separator)
{
    char *text = expand_phrases(message);
    struct bytes out = { NULL, 0, 0 };

    for (const char *at = text; *at;) {
        const struct command *command = command_at(text, at);
        const char *end = command ? find_end(at) : NULL;

        if (command) {
            add_command(&out, command, (struct view){ at, (size_t) (end - at) });
            at = add_separator(&out, end, separator);
        } else {
            bytes_add(&out, (struct view){ at++, 1 });
        }
    }
    free(text);
    return bytes_text(&out);
}
