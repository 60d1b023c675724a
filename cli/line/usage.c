#include "cli/line/usage.h"

#include "cli/line/options.h"
#include "cli/table.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

static void
read_table(struct usage *self, const struct poptOption *row)
{
    for (; row && (row->longName || row->shortName || row->arg); row++) {
        struct usage_option *option;

        if ((row->argInfo & POPT_ARG_MASK) == POPT_ARG_INCLUDE_TABLE)
            read_table(self, row->arg);
        if (!row->longName || row->argInfo & POPT_ARGFLAG_DOC_HIDDEN)
            continue;
        assert(self->option_count < USAGE_OPTIONS_MAX);
        option = &self->options[self->option_count++];
        snprintf(option->name, sizeof option->name, "--%s", row->longName);
        option->letter = row->shortName;
        option->row = row;
        snprintf(option->value, sizeof option->value, "%s", row->argDescrip ? row->argDescrip : "");
    }
}

/* Skip "--at TIME". The popt table has the option, too. */
static const char *
skip_option(const char *text)
{
    text += strcspn(text, " []|");
    if (*text == ' ' && !strchr("-[|", text[1]))
        text += 1 + strcspn(text + 1, " []");
    return text;
}

static const char *
read_slot(struct usage *self, const char *text)
{
    char *slot = self->slots[self->slot_count], *dots;

    assert(self->slot_count < USAGE_SLOTS_MAX);
    snprintf(slot, USAGE_WORD_BYTES, "%.*s", (int) strcspn(text, " []"), text);
    text += strcspn(text, " []");
    dots = strstr(slot, "...");
    if (dots == slot)
        return text; /* "[NODE]...": the command gets all of them at once */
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
    const char *text = command ? command->arguments : "";
    struct poptOption shared[SHARED_OPTIONS_ROWS];

    *self = (struct usage){ .repeated = -1 };
    for (text += strspn(text, " []|"); *text; text += strspn(text, " []|"))
        text =
            text[0] == '-' && !strchr(" ]|", text[1]) ? skip_option(text) : read_slot(self, text);
    options_shared(command, shared);
    read_table(self, command ? command->options : NULL);
    read_table(self, shared);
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
        { "PATH", ROLE_URI },
        { "NEW-NAME", ROLE_OTHER },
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
