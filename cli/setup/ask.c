#include "cli/setup/ask.h"

#include "actors/server/places/child.h"
#include "base/bytes.h"
#include "base/health/assess.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/system/program.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { ANSWER_MS = 15000 };

struct question {
    const struct conf *conf;
    const char *option; /* of `knarr status --json`; or NULL */
};

/* Execute `knarr status`, from beside the server's program or else from the search path. */
static bool
exec_client(void *context)
{
    const struct question *question = context;
    const char *file = question->conf->file;

    execl(program_beside("knarr"), "knarr", "--config", file, "status", "--json", question->option,
        NULL);
    execlp("knarr", "knarr", "--config", file, "status", "--json", question->option, NULL);
    return false;
}

static void
append_line(void *text, const char *line)
{
    bytes_add_text(text, line);
}

static json_t *
ask(const struct conf *conf, const char *option)
{
    struct child child = { .timeout_ms = ANSWER_MS };
    struct bytes text = { NULL, 0, 0 };
    json_t *answer;

    child_start(&child, exec_client, &(struct question){ conf, option });
    children_receive(&child, 1, append_line, &text);
    answer = json_loads(bytes_text(&text), 0, NULL);
    bytes_free(&text);
    return answer;
}

/* The remedy is adapted already. But if a command ends it, a line that goes on needs a separator. */
static char *
mark_last_command(const char *remedy, const json_t *commands)
{
    const char *last = json_string_value(json_array_get(commands, json_array_size(commands) - 1));
    const size_t before =
        last && strlen(last) <= strlen(remedy) ? strlen(remedy) - strlen(last) : 0;

    if (!last || strcmp(remedy + before, last) != 0)
        return memory_print("%s", remedy);
    return memory_print("%.*s" CMD_AS_IS "%s" CMD_END, (int) before, remedy, last);
}

/* Read the output of health_print_json(). */
static bool
read_health(json_t *json, struct health *health)
{
    json_int_t backups, pending;
    json_t *items;

    if (json_unpack(json, "{s:I, s:I, s:o}", "backups", &backups, "pending", &pending, "items",
            &items) != 0)
        return false;
    health->backups = (uint64_t) backups;
    health->pending = (uint64_t) pending;
    for (size_t i = 0; i < json_array_size(items); i++) {
        struct health_item item = { .commands = NULL };
        int is_problem;
        char *remedy;

        if (json_unpack(json_array_get(items, i), "{s:b, s:s, s:s, s:s, s:s, s:s}", "is_problem",
                &is_problem, "code", &item.code, "subject", &item.subject, "text", &item.text,
                "example", &item.example, "remedy", &item.remedy) != 0)
            return false;
        item.is_problem = is_problem;
        remedy =
            mark_last_command(item.remedy, json_object_get(json_array_get(items, i), "commands"));
        item.remedy = remedy;
        health_add(health, &item);
        free(remedy);
    }
    return true;
}

struct health
ask_health(const struct conf *conf)
{
    json_t *json = ask(conf, "--check");
    struct health health = { .count = 0 };

    if (!read_health(json, &health)) {
        health_fini(&health);
        health = health_assess(
            &(struct health_facts){ .no_answer = "the client program gave no result" });
    }
    json_decref(json);
    return health;
}

json_t *
ask_status(const struct conf *conf)
{
    return ask(conf, NULL);
}

json_t *
ask_backup(const json_t *status, const char *name)
{
    json_t *backup, *found = NULL;
    size_t i;

    json_array_foreach(json_object_get(status, "backups"), i, backup)
    {
        const char *its_name = json_string_value(json_object_get(backup, "name"));

        if (its_name && strcmp(its_name, name) == 0)
            found = backup;
    }
    return found;
}
