#include "tests/sim/command.h"

#include <stdio.h>
#include <stdlib.h>

void __wrap_proxy_reach(const char *hub);

/* The command shares its memory with the server, which opens handles meanwhile. */
void
__wrap_proxy_reach(const char *hub)
{
    (void) hub;
}

json_t *command_run(enum outcome (*command)(const struct conf *, struct report *))
{
    FILE *const out = stdout;
    struct conf_problems problems = { 0 };
    struct report report;
    struct conf *conf;
    char *said = NULL;
    size_t length;
    json_t *found;

    if (conf_load(&conf, "/d0/ov.conf", &problems) != DONE)
        abort();
    stdout = open_memstream(&said, &length);
    command(conf, &report);
    fclose(stdout);
    stdout = out;
    found = json_loads(said, 0, NULL);
    free(said);
    conf_free(&conf);
    return found;
}
