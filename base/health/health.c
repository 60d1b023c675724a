#include "base/health/health.h"

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "base/names/utf8.h"

#include <inttypes.h>

/* ---- the table ----------------------------------------------------------------------------- */

const struct health_kind health_kinds[HEALTH_CODES] = {
#define PROBLEM(NAME, code, SCOPE, meaning, remedy) { true, code, SCOPE_##SCOPE, meaning, remedy },
#define NOTE(NAME, code, SCOPE, meaning, remedy) { false, code, SCOPE_##SCOPE, meaning, remedy },
#include "base/health/codes.def"
};

enum health_code
health_code_find(struct view code)
{
    enum health_code found = 0;

    while (found < HEALTH_CODES && !view_is(code, health_kinds[found].code))
        found++;
    return found;
}

struct fill {
    const char *placeholder, *value; /* without a value, the placeholder stays */
};

static char *
fill_remedy(enum health_code code, const struct fill *fills)
{
    struct bytes text = { NULL, 0, 0 };

    for (const char *at = health_kinds[code].remedy; *at;) {
        const struct fill *fill = fills;

        while (fill->placeholder && !(fill->value && view_begins(view_of(at), fill->placeholder)))
            fill++;
        if (fill->placeholder)
            bytes_add_text(&text, shell_word(fill->value).text);
        else
            bytes_add(&text, (struct view){ at, 1 });
        at += fill->placeholder ? strlen(fill->placeholder) : 1;
    }
    return bytes_text(&text);
}

char *
health_remedy(enum health_code code, const char *subject, const char *example)
{
    return fill_remedy(code,
        (struct fill[]){ { "@", subject }, { "URI", example }, { NULL, NULL } });
}

char *
health_folder_remedy(enum health_code code, const char *uri, const char *directory)
{
    return fill_remedy(code,
        (struct fill[]){ { "@", uri }, { "DIRECTORY", directory }, { NULL, NULL } });
}

/* ---- the list ------------------------------------------------------------------------------ */

/* Copy a text, with '?' for each control character or invalid byte. File names may have both. */
static char *
copy_printable(const char *text, bool keeps_marks)
{
    char *copy = view_dup(view_of(text));

    if (keeps_marks)
        remedy_make_printable(copy);
    else
        utf8_make_printable(copy);
    return copy;
}

static bool
comes_before(const struct health_item *one, const struct health_item *other)
{
    if (one->is_problem != other->is_problem)
        return one->is_problem;
    return health_code_find(view_of(one->code)) < health_code_find(view_of(other->code));
}

void
health_add(struct health *self, const struct health_item *item)
{
    size_t at = self->count++;

    self->items = memory_resize(self->items, self->count * sizeof *self->items);
    for (; at > 0 && comes_before(item, &self->items[at - 1]); at--)
        self->items[at] = self->items[at - 1];
    self->items[at] = (struct health_item){
        .is_problem = item->is_problem,
        .code = copy_printable(item->code, false),
        .subject = copy_printable(item->subject, false),
        .text = copy_printable(item->text, true),
        .example = copy_printable(item->example, false),
        .remedy = copy_printable(item->remedy, true),
        .commands = view_dup(view_of(item->commands ? item->commands : "")),
    };
}

void
health_fini(struct health *self)
{
    for (size_t i = 0; i < self->count; i++) {
        free((char *) self->items[i].code);
        free((char *) self->items[i].subject);
        free((char *) self->items[i].text);
        free((char *) self->items[i].example);
        free((char *) self->items[i].remedy);
        free((char *) self->items[i].commands);
    }
    free(self->items);
    *self = (struct health){ .count = 0 };
}

#define UNKNOWN_REMEDY "knarr status" /* for a code of a newer server */

#define ASK_ADMINISTRATOR "ask the server's administrator"

/* Return the remedy for a reader who lacks the names, and so could not fill in a command's gaps. */
static char *
redacted_remedy(enum health_code code, const char *subject)
{
    const struct health_kind *kind = &health_kinds[code];
    AUTO_FREE char *commands = remedy_commands(kind->remedy, nullptr);
    bool has_gap = kind->scope == SCOPE_FOLDER && strchr(kind->remedy, '@');

    for (const char *at = commands; *at; at++)
        has_gap |= strspn(at, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") > 2;
    if (has_gap)
        return memory_print(ASK_ADMINISTRATOR ", whose status has the exact command");
    AUTO_FREE char *remedy = health_remedy(code, subject, nullptr);

    return memory_print(ASK_ADMINISTRATOR ". The usual step: %s", remedy);
}

static void
add_redacted(struct health *self, const struct health_item *item, enum health_code code)
{
    const struct health_kind *kind = &health_kinds[code];
    const char *subject = kind->scope == SCOPE_FOLDER ? "" : item->subject;
    char *remedy = redacted_remedy(code, subject);
    char *text = code == HEALTH_BACKUP_AWAY /* has the date for the remedy, and names no file */
        ? memory_print("%s", item->text)
        : memory_print("%s%s%.*s", subject, *subject ? ": " : "", (int) strlen(kind->meaning) - 1,
              kind->meaning);
    char *commands = remedy_commands(remedy, NULL);

    if (*subject || !health_has(self, code))
        health_add(self,
            &(struct health_item){ item->is_problem, item->code, subject, text, "",
                remedy_plain(remedy), commands });
    free(commands);
    free(text);
    free(remedy);
}

struct health
health_redact(const struct health *self)
{
    struct health copy = { .backups = self->backups, .pending = self->pending };

    for (size_t i = 0; i < self->count; i++) {
        const struct health_item *item = &self->items[i];
        const enum health_code code = health_code_find(view_of(item->code));

        if (code < HEALTH_CODES)
            add_redacted(&copy, item, code);
        else
            health_add(&copy,
                &(struct health_item){ item->is_problem, item->code, "", item->code, "",
                    "see " UNKNOWN_REMEDY, UNKNOWN_REMEDY "\n" });
    }
    return copy;
}

struct health
health_adapt(const struct health *self)
{
    struct health copy = { .backups = self->backups, .pending = self->pending };

    for (size_t i = 0; i < self->count; i++) {
        struct health_item item = self->items[i];
        char *text = remedy_adapt(item.text, REMEDY_ONE_LINE);
        char *remedy = remedy_adapt(item.remedy, REMEDY_ONE_LINE);
        char *commands = remedy_commands(item.remedy, &remedy_reader);

        item.text = text;
        item.remedy = remedy;
        item.commands = commands;
        health_add(&copy, &item);
        free(commands);
        free(text);
        free(remedy);
    }
    return copy;
}

bool
health_is_ok(const struct health *self)
{
    return self->count == 0 || !self->items[0].is_problem;
}

bool
health_has(const struct health *self, enum health_code code)
{
    for (size_t i = 0; i < self->count; i++)
        if (strcmp(self->items[i].code, health_kinds[code].code) == 0)
            return true;
    return false;
}

bool
health_is_ok_for(const struct health *self, const char *subject)
{
    for (size_t i = 0; i < self->count; i++)
        if (self->items[i].is_problem && strcmp(self->items[i].subject, subject) == 0)
            return false;
    return true;
}

/* ---- texts --------------------------------------------------------------------------------- */

const char *
health_word(const struct health *self)
{
    if (health_is_ok(self))
        return "OK";
    return health_has(self, HEALTH_NO_ANSWER) ? "NO ANSWER" : "UNHEALTHY";
}

char *
health_sentence(const struct health_item *item)
{
    return memory_print("%s%s%s", item->text, *item->example ? ", such as " : "", item->example);
}

/* Append a problem with its remedy, or a note, to a line. */
static void
append_item(struct bytes *line, const struct health_item *item)
{
    const char *separator = line->length > 0 ? "; " : "";
    char *sentence = health_sentence(item);
    char *part = item->is_problem
        ? memory_print("%s%s; remedy: %s", separator, sentence, item->remedy)
        : memory_print("%snote: %s", separator, sentence);

    bytes_add_text(line, part);
    free(part);
    free(sentence);
}

char *
health_problems_text(const struct health *self)
{
    struct bytes line = { NULL, 0, 0 };

    for (size_t i = 0; i < self->count && self->items[i].is_problem; i++)
        append_item(&line, &self->items[i]);
    return bytes_text(&line);
}

char *
health_summary(const struct health *self)
{
    struct bytes line = { NULL, 0, 0 };
    char *summary;

    if (health_is_ok(self)) {
        char *counts = memory_print("%" PRIu64 " backup%s, %" PRIu64 " pending", self->backups,
            self->backups == 1 ? "" : "s", self->pending);

        bytes_add_text(&line, counts);
        free(counts);
    }
    for (size_t i = 0; i < self->count; i++)
        append_item(&line, &self->items[i]);
    summary = remedy_adapt(bytes_text(&line), REMEDY_ONE_LINE);
    bytes_free(&line);
    return summary;
}
