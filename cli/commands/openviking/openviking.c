/* openviking - puts an installation of OpenViking on knarr, and gives it back. */

#include "cli/commands/commands.h"
#include "cli/commands/openviking/export.h"
#include "cli/commands/openviking/move.h"
#include "cli/line/options.h"
#include "cli/setup/admin.h"

static char *directory;
static int allows_new_index;

static enum exit_code
move(const struct call *call, bool goes_back)
{
    const struct move_options given = { call->arguments[0], directory, goes_back,
        allows_new_index };

    if (!*given.file)
        return call_usage(call, "the name of OpenViking's ov.conf is empty");
    return move_openviking(&given) ? EXIT_DONE : EXIT_FAILED;
}

enum exit_code
run_openviking_attach(struct call *call)
{
    return move(call, false);
}

enum exit_code
run_openviking_detach(struct call *call)
{
    return move(call, true);
}

const struct poptOption openviking_detach_options[] = {
    { "new-index", 0, POPT_ARG_NONE, &allows_new_index, 0,
        "go on even if OpenViking's search index is lost and must be rebuilt", NULL },
    POPT_TABLEEND,
};

const struct poptOption openviking_attach_options[] = {
    { "dir", 0, POPT_ARG_STRING, &directory, 0,
        "a new or empty directory in which knarr stores the files (default: 'knarr' in "
        "OpenViking's workspace)",
        "DIR" },
    INCLUDE_OPTIONS(openviking_detach_options),
    POPT_TABLEEND,
};

static enum outcome export(struct conf *conf, const struct call *call, struct report *report) {
    (void) call; return export_workspace(conf, report);
}

enum exit_code
run_openviking_export(struct call *call)
{
    return admin_run(call, AS_SERVER_USER, export);
}
