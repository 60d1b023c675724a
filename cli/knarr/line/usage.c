#include "cli/knarr/line/usage.h"

#include "base/names/moment.h"
#include "cli/knarr/options.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

/* Options that knarrd does not know, of commands that otherwise go to knarrd.  Only for texts. */
static const struct poptOption client_options[] = {
    { .longName = "at", .descrip = "the files of this time or age: " MOMENT_EXAMPLES },
    { .longName = "overwrite", .descrip = "with --at: also replace files that have changed" },
    { .longName = "dry-run", .descrip = "with --at: list the files, and change nothing" },
    POPT_TABLEEND,
};

static struct usage_option *
add_option(struct usage *self, const char *dashes, const char *name)
{
    struct usage_option *option = &self->options[self->option_count++];

    assert(self->option_count <= USAGE_OPTIONS_MAX);
    snprintf(option->name, sizeof option->name, "%s%s", dashes, name);
    return option;
}

static void
read_table(struct usage *self, const struct poptOption *row)
{
    for (; row->longName || row->shortName || row->arg; row++) {
        struct usage_option *option;

        if ((row->argInfo & POPT_ARG_MASK) == POPT_ARG_INCLUDE_TABLE)
            read_table(self, row->arg);
        if (!row->longName || row->argInfo & POPT_ARGFLAG_DOC_HIDDEN)
            continue;
        option = add_option(self, "--", row->longName);
        option->letter = row->shortName;
        option->row = row;
        snprintf(option->value, sizeof option->value, "%s", row->argDescrip ? row->argDescrip : "");
    }
}

/* Copy the next word of the text.  Return the rest of the text. */
static const char *
take_word(const char *text, const char *ends, char word[USAGE_WORD_BYTES])
{
    const size_t length = strcspn(text, ends);

    snprintf(word, USAGE_WORD_BYTES, "%.*s", (int) length, text);
    return text + length;
}

static const char *
read_option(struct usage *self, const char *text, bool adds_option)
{
    char name[USAGE_WORD_BYTES], value[USAGE_WORD_BYTES] = "";
    struct usage_option *option;

    text = take_word(text, " []|=", name);
    if ((*text == ' ' || *text == '=') && !strchr("-[|", text[1]))
        text = take_word(text + 1, " []", value);
    if (!adds_option)
        return text;
    option = add_option(self, "", name);
    strcpy(option->value, value);
    for (const struct poptOption *row = client_options; row->longName; row++)
        if (strcmp(row->longName, name + 2) == 0)
            option->row = row;
    return text;
}

static const char *
read_slot(struct usage *self, const char *text)
{
    char *slot = self->slots[self->slot_count], *dots;

    assert(self->slot_count < USAGE_SLOTS_MAX);
    text = take_word(text, " []", slot);
    dots = strstr(slot, "...");
    if (dots == slot)
        return text; /* a repeated option: "[--exclude PATTERN]..." */
    if (dots) {
        *dots = '\0';
        self->repeated = self->slot_count;
    }
    self->slot_count++;
    return text;
}

void
usage_read(struct usage *self, const struct command *command)
{
    const bool passes_on = command && command->most < 0;
    const char *text = command ? command->arguments : "";

    *self = (struct usage){ .repeated = -1 };
    for (text += strspn(text, " []|"); *text; text += strspn(text, " []|"))
        text = text[0] == '-' && !strchr(" ]|", text[1]) ? read_option(self, text, passes_on)
                                                         : read_slot(self, text);
    if (passes_on) {
        strcpy(add_option(self, "--", "config")->value, "FILE");
        add_option(self, "--", "help");
        return;
    }
    if (command)
        read_table(self, command->options);
    else
        add_option(self, "--", "version");
    read_table(self, global_options);
}

const char *
usage_slot(const struct usage *self, int index, int count)
{
    const int surplus = count - self->slot_count;

    if (self->repeated >= 0 && surplus > 0 && index > self->repeated)
        index = index - surplus > self->repeated ? index - surplus : self->repeated;
    return index < self->slot_count ? self->slots[index] : "";
}

enum role
usage_role(const char *placeholder)
{
    static const struct {
        const char *part;
        enum role role;
    } roles[] = {
        { "URI", ROLE_URI },
        { "NAME", ROLE_BACKUP },
        { "BACKUP", ROLE_BACKUP },
        { "OLD", ROLE_BACKUP },
        { "FILE", ROLE_LOCAL },
        { "DIR", ROLE_LOCAL },
        { "KEY", ROLE_LOCAL },
        { ".conf", ROLE_LOCAL },
    };

    for (size_t i = 0; i < sizeof roles / sizeof *roles; i++)
        if (strstr(placeholder, roles[i].part))
            return roles[i].role;
    return ROLE_OTHER;
}

bool
usage_is_option(const char *word)
{
    return word[0] == '-' && word[1];
}

const struct usage_option *
usage_option(const struct usage *self, const char *word)
{
    const size_t length = strcspn(word, "=");

    for (int i = 0; i < self->option_count && usage_is_option(word); i++) {
        const struct usage_option *option = &self->options[i];

        if (strlen(option->name) == length && strncmp(option->name, word, length) == 0)
            return option;
        if (word[1] != '-' && option->letter == word[length - 1])
            return option;
    }
    return NULL;
}

const char *
usage_value_after(const struct usage *self, const char *word)
{
    const struct usage_option *option = usage_option(self, word);

    return option && *option->value && !strchr(word, '=') ? option->value : NULL;
}
