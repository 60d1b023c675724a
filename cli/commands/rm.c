/* rm - removes a file or a directory. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/line/pending.h"
#include "client/change.h"

enum exit_code
run_rm(struct call *call)
{
    struct knarr_write_options write_options;

    if (!options_for_write(call, &write_options))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    const struct message request =
        remove_message(call->arguments[0], options.recursive, &write_options);

    pending_add(call, &request, nullptr, pending_print, nullptr);
    return EXIT_DONE;
}

const struct poptOption rm_options[] = {
    { "recursive", 'r', POPT_ARG_NONE, &options.recursive, 0,
        "remove directories with everything in them", NULL },
    INCLUDE_OPTIONS(change_options),
    POPT_TABLEEND,
};
