#include "cli/output/health.h"

#include "base/memory.h"
#include "cli/output/text.h"

#include <stdlib.h>

void
health_print_line(const struct health *health)
{
    char *summary = health_summary(health);

    colour_print(stdout, health_word(health), 0);
    text_line(stdout, ": %s", summary);
    free(summary);
}

void
health_print_list(const struct health *health)
{
    colour_print(stdout, health_word(health), 0);
    putchar('\n');
    for (size_t i = 0; i < health->count; i++) {
        const struct health_item *item = &health->items[i];
        char *sentence = health_sentence(item);

        text_advice(stdout, "  %s: %s [%s]", item->is_problem ? "problem" : "note", sentence,
            item->code);
        text_advice(stdout, "    remedy: %s", item->remedy);
        free(sentence);
    }
}

static void
print_commands(struct json *json, const char *lines)
{
    char *copy = memory_print("%s", lines), *rest = copy;

    json_open(json, "commands", '[');
    for (const char *line; (line = strsep(&rest, "\n")) && *line;)
        json_text(json, NULL, line);
    json_close(json, ']');
    free(copy);
}

void
health_print_json(const struct health *plain, struct json *json, const char *key)
{
    struct health adapted = health_adapt(plain), *health = &adapted;

    json_open(json, key, '{');
    json_flag(json, "ok", health_is_ok(health));
    json_number(json, "backups", health->backups);
    json_number(json, "pending", health->pending);
    json_open(json, "items", '[');
    for (size_t i = 0; i < health->count; i++) {
        const struct health_item *item = &health->items[i];

        json_open(json, NULL, '{');
        json_flag(json, "is_problem", item->is_problem);
        json_text(json, "code", item->code);
        json_text(json, "subject", item->subject);
        json_text(json, "text", item->text);
        json_text(json, "example", item->example);
        json_text(json, "remedy", item->remedy);
        print_commands(json, item->commands);
        json_close(json, '}');
    }
    json_close(json, ']');
    json_close(json, '}');
    health_fini(&adapted);
}
