#include "tests/sim/rekey.h"

#include "actors/server/keyring.h"
#include "cli/knarrd/audit.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/command.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/runtime/host.h"
#include "tests/sim/world.h"

#include <fcntl.h>
#include <signal.h>
#include <string.h>

/* The power may fail during the rotation. */
void
rekey_begin(bool restarts)
{
    struct report report;

    world->has_old_key = world->has_other_conf = true;
    if (keys_rotate(SETTINGS_KEY_FILE, &report) != DONE)
        sim_trace("there is no new root key: %s", report.text);
    else if (restarts)
        sim_signal(SIGTERM);
}

static enum outcome
audit(const struct conf *conf, struct report *report)
{
    const enum outcome outcome = keyring_audit(conf, true, report);

    if (outcome != DONE)
        world_complain("I8 audit", "%s", report->text);
    return outcome;
}

static void
remove_old(void)
{
    void (*const at_change)(const char *, const char *) = sim_disk_at_change;

    sim_disk_at_change = NULL;
    sim_disk.unlinkat(AT_FDCWD, SETTINGS_KEY_FILE ".retired", 0);
    sim_disk_at_change = at_change;
}

/* The files of a backup that is not configured now can never be decrypted again. */
void
rekey_end(void)
{
    json_t *all = command_run(audit), *some;
    size_t i;

    json_array_foreach(all, i, some)
    {
        const char *key = json_string_value(json_object_get(some, "key"));

        if (json_is_false(json_object_get(some, "current")) && strcmp(key, "none") != 0)
            world_complain("I8 old key", "%s has %lld files that need key %s",
                json_string_value(json_object_get(some, "backend")),
                json_integer_value(json_object_get(some, "files")), key);
    }
    json_decref(all);
    remove_old();
    sim_trace("the old root key is gone");
    world->has_old_key = false;
    world->has_other_conf = world->is_damaged = true;
}
