/*
 * Files in worlds are small, but must still test multipart uploads and resumed transfers to
 * workers. So worlds use smaller sizes than a configuration or the link allows. The linker
 * redirects calls of conf_load() and link_resumes() to this file.
 */
#include "conf/conf.h"
#include "tests/sim/world.h"
#include "transport/link.h"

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

bool __wrap_link_resumes(uint64_t file_bytes);

bool
__wrap_link_resumes(uint64_t file_bytes)
{
    return file_bytes >= world->settings.resumed_from && file_bytes != UINT64_MAX;
}
