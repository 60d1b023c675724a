#include "cli/knarrd/ask.h"

#include "actors/server/places/child.h"
#include "base/memory.h"
#include "base/system/program.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { ANSWER_MS = 10000 };

/* Looks beside the server's program first, then in the search path. */
static bool
become_client(void *context)
{
    const struct conf *conf = context;
    char *beside = program_beside("knarr");

    execl(beside, "knarr", "--config", conf->file, "sync", "status", "--json", NULL);
    execlp("knarr", "knarr", "--config", conf->file, "sync", "status", "--json", NULL);
    return false;
}

static void
keep(void *context, const char *line)
{
    char **text = context, *longer = memory_print("%s%s\n", *text, line);

    free(*text);
    *text = longer;
}

json_t *
ask_status(const struct conf *conf)
{
    struct child child = { .patience_ms = ANSWER_MS };
    char *text = memory_copy("", 0);
    json_t *status;

    child_start(&child, become_client, (void *) (uintptr_t) conf);
    children_receive(&child, 1, keep, &text);
    status = json_loads(text, 0, NULL);
    free(text);
    return status;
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
