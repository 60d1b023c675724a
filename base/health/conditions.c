#include "base/health/conditions.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/system/rights.h"

#include <stdlib.h>
#include <string.h>

/* Return true if the item's remedy checks a backup that somebody has paused, which would fail. */
static bool
needs_resume(const struct health_facts *facts, const struct health_item *item)
{
    for (size_t i = 0; i < facts->backup_count; i++) {
        const struct backup_facts *backup = &facts->backups[i];

        if (strcmp(backup->name, item->subject) == 0)
            return backup->is_paused && !backup->is_of_cluster && !backup->awaits_end_of_alarm &&
                remedy_has_command(item->remedy, "knarr verify");
    }
    return false;
}

/* Return true if the item is about permissions that a worker lacks. */
static bool
concerns_worker(const struct health_facts *facts, const struct health_item *item)
{
    for (size_t i = 0; i < facts->backup_count; i++)
        if (strcmp(facts->backups[i].name, item->subject) == 0)
            return facts->backups[i].is_at_worker && strstr(item->text, RIGHTS_ADVICE);
    return false;
}

/* Return what the item's remedy downloads from a bucket, as a sentence; or NULL. */
static const char *
cost_of(const struct health_facts *facts, const struct health_item *item)
{
    const bool reads_all = remedy_has_command(item->remedy, "knarr verify --content") ||
        health_code_find(view_of(item->code)) == HEALTH_PRIMARY_UNVERIFIED;

    for (size_t i = 0; i < facts->place_count; i++) {
        const struct place_facts *place = &facts->places[i];

        if (place->is_bucket && reads_all && strcmp(place->name, item->subject) == 0)
            return DOWNLOADS_BUCKET;
        if (place->is_bucket && remedy_has_command(item->remedy, "knarr drill"))
            return ". A drill may download a sample of about 1 GiB";
    }
    return NULL;
}

void
conditions_add(const struct health_facts *facts, struct health *health)
{
    for (size_t i = 0; i < health->count; i++) {
        struct health_item *item = &health->items[i];
        const char *remedy = item->remedy, *cost = cost_of(facts, item);
        char *resume = needs_resume(facts, item)
            ? health_remedy(HEALTH_BACKUP_PAUSED, item->subject, NULL)
            : NULL;

        item->remedy = memory_print("%s%s%s%s%s", resume ? resume : "", resume ? ". Then: " : "",
            concerns_worker(facts, item) ? "on the worker's machine, " : "", remedy,
            cost ? cost : "");
        free((char *) remedy);
        free(resume);
    }
}
