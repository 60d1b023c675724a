/*
 * parts - shrinks the parts of uploads.  Files in worlds are small, but must still test multipart
 * uploads.  So worlds use smaller sizes than a configuration allows.  The linker redirects calls of
 * conf_load() to this file.
 */
#include "conf/conf.h"
#include "tests/sim/world.h"

enum outcome __real_conf_load(struct conf **, const char *named, struct conf_problems *);
enum outcome __wrap_conf_load(struct conf **, const char *named, struct conf_problems *);

static void
shrink_parts(struct bucket *bucket)
{
    if (bucket)
        bucket->part_bytes = bucket->copy_bytes = world->settings.part_bytes;
}

enum outcome
__wrap_conf_load(struct conf **conf, const char *named, struct conf_problems *problems)
{
    const enum outcome outcome = __real_conf_load(conf, named, problems);

    if (outcome == DONE)
        shrink_parts((*conf)->primary.bucket);
    for (size_t i = 0; outcome == DONE && i < (*conf)->backup_count; i++)
        shrink_parts((*conf)->backups[i].bucket);
    return outcome;
}
