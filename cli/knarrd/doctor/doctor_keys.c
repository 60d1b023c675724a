/*
 * The directories with the keys of clients and of workers.
 */

#include "cli/knarrd/doctor/doctor_checks.h"

#include "actors/runtime/curve.h"
#include "base/memory.h"
#include "conf/roster.h"

/* A line for each copied key file; or NULL. */
static char *
list_twins(const struct roster *keys)
{
    char *list = NULL, *longer;

    for (size_t i = 0; i < keys->count; i++) {
        const struct roster_key *twin = roster_twin(keys, i);

        if (!twin)
            continue;
        longer = memory_print("%s%s%s has the key of %s", list ? list : "", list ? "\n" : "",
            keys->keys[i].file, twin->file);
        free(list);
        list = longer;
    }
    return list;
}

static void
look_at_directory(struct patient *self, const char *label, const char *directory, const char *whose)
{
    struct roster keys = { NULL, 0 };
    struct report report;
    zcert_t *own;
    char *twins;

    if (!directory)
        return;
    own = curve_load(directory, &report);
    roster_refresh(&keys, directory);
    twins = list_twins(&keys);
    if (!own)
        check_fail(self->checks, label, fix_of(report.cause), "%s", report.text);
    else if (twins)
        check_warn(self->checks, label, "remove the copies", "%s", twins);
    else
        check_pass(self->checks, label, "encrypted, for %s whose keys are in %s", whose, directory);
    free(twins);
    roster_clear(&keys);
    zcert_destroy(&own);
}

void
look_at_keys(struct patient *self)
{
    look_at_directory(self, "Connections", self->conf->curve_dir, "clients");
    look_at_directory(self, "Workers' keys", self->conf->worker_curve_dir, "workers");
}
