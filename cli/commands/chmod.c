/* chmod - changes the permissions of a file or a directory. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/receipt.h"

enum exit_code
run_chmod(struct call *call)
{
    const char *uri = call->arguments[1];
    struct knarr_result result;
    struct knarr_write_options write_options;
    uint32_t mode;

    if (!option_mode(call, call->arguments[0], &mode) || !options_for_write(call, &write_options))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    knarr_chmod(call->knarr, uri, mode, &write_options, &result);
    return receipt_end(uri, &result);
}
