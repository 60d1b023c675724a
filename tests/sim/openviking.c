#include "tests/sim/openviking.h"

#include "actors/server/places/identity.h"
#include "backends/openviking/metafile.h"
#include "backends/shorthand.h"
#include "base/disk.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/world.h"

#include <errno.h>

static enum outcome
make_directory(const struct metafile *file, struct report *report)
{
    const struct metafile_home *home = file->home;
    const struct change make = { .kind = MKDIR,
        .path = file->directory,
        .seq = UINT64_MAX,
        .mode = 0755 };

    if (home->root < 0)
        return backend_change(home->kind, home->backend, &make, NULL, report);
    if (disk->mkdirat(home->root, make.path + 1, make.mode) != 0 && errno != EEXIST)
        return report_errno(report, errno, "cannot make %s", make.path);
    return DONE;
}

/* Write OpenViking's state file.  The disk and its power do not fail during the run. */
void
openviking_run(const struct conf *conf)
{
    void (*const at_change)(const char *, const char *) = sim_disk_at_change;
    const uint64_t bad_until_ns = sim_device(0)->bad_until_ns;
    struct metafile_home primary = { .backend = NULL };
    const struct metafile state = { &primary, "/_system", ".multiwrite.global.json" };
    struct backend_args args;
    struct report report;
    enum outcome outcome;

    sim_disk_at_change = NULL;
    sim_device(0)->bad_until_ns = 0;
    backend_args_of(conf, &conf->primary, &args);
    outcome = metafile_open(&primary, backend_kind_of(conf, &conf->primary), &args, &report);
    if (outcome == DONE)
        outcome = make_directory(&state, &report);
    if (outcome == DONE)
        outcome = metafile_put(&state, view_of("{\"version\":1,\"next_seq\":2}"), &report);
    sim_trace("OpenViking ran: %s", outcome == DONE ? "done" : report.text);
    world->may_be_contradicted = ~0U;
    metafile_close(&primary);
    sim_disk_at_change = at_change;
    sim_device(0)->bad_until_ns = bad_until_ns;
}
