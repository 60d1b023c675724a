/* chmod - changes the permissions of a file or a directory. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/line/pending.h"
#include "client/change.h"

enum exit_code
run_chmod(struct call *call)
{
    const char *uri = call->arguments[1];
    struct knarr_write_options write_options;
    uint32_t mode;

    if (!option_mode(call, call->arguments[0], &mode) || !options_for_write(call, &write_options))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    const struct message request = chmod_message(uri, mode, &write_options);

    pending_add(call, &request, nullptr, pending_print, nullptr);
    return EXIT_DONE;
}
