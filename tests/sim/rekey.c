#include "tests/sim/rekey.h"

#include "actors/server/keyring.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/runtime/host.h"
#include "tests/sim/world.h"

#include <fcntl.h>
#include <signal.h>
#include <string.h>

/* Replace the key.  The power may fail during the rotation. */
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

static void
remove_old(void)
{
    void (*const at_change)(const char *, const char *) = sim_disk_at_change;

    sim_disk_at_change = NULL;
    sim_disk.unlinkat(AT_FDCWD, SETTINGS_KEY_FILE ".retired", 0);
    sim_disk_at_change = at_change;
}

/*
 * Delete the key, and ask for a restart.  The files of a backup that is not configured now can
 * never be decrypted again.
 */
void
rekey_end(void)
{
    if (world->settings.keep_days == 0) /* earlier versions keep their key */
        remove_old();
    world->locked_out |= world_unconfigured_backups();
    sim_trace("no present file needs the old root key");
    world->has_old_key = false;
    world->has_other_conf = world->is_damaged = true;
}
