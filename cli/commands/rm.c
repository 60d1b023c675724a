/* rm - removes a file or a directory. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/receipt.h"

enum exit_code
run_rm(struct call *call)
{
    struct knarr_result result;
    struct knarr_write_options write_options;

    if (!options_for_write(call, &write_options))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    knarr_remove(call->knarr, call->arguments[0], options.recursive, &write_options, &result);
    return receipt_end(call->arguments[0], &result);
}

const struct poptOption rm_options[] = {
    { "recursive", 'r', POPT_ARG_NONE, &options.recursive, 0,
        "remove directories with everything in them", NULL },
    INCLUDE_OPTIONS(change_options),
    POPT_TABLEEND,
};
