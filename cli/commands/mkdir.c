/* mkdir - creates a directory with its parents. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/line/pending.h"
#include "cli/line/several.h"
#include "cli/output/receipt.h"
#include "client/change.h"

#include <string.h>

static enum exit_code
on_made(struct call *call, const void *, struct batch_answer *answer)
{
    struct knarr_result *result = &answer->result;

    if (options.parents && strcmp(result->cause, "already_exists") == 0 &&
        several_is_directory(call, answer->uri)) {
        knarr_result_clear(result);
        *result = (struct knarr_result){ .outcome = KNARR_DONE };
    }
    return receipt_end(answer->uri, result);
}

enum exit_code
run_mkdir(struct call *call)
{
    const char *uri = call->arguments[0];
    struct knarr_write_options write_options;

    if (!options_for_write(call, &write_options) ||
        (options.mode && !option_mode(call, options.mode, &write_options.mode)))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    const struct message request = mkdir_message(uri, &write_options);

    pending_add(call, &request, nullptr, on_made, nullptr);
    return EXIT_DONE;
}

const struct poptOption mkdir_options[] = {
    { "parents", 'p', POPT_ARG_NONE, &options.parents, 0, "don't fail if the directory exists",
        NULL },
    { "mode", 'm', POPT_ARG_STRING, &options.mode, 0, "the permissions, in octal (default: 755)",
        "MODE" },
    INCLUDE_OPTIONS(change_options),
    POPT_TABLEEND,
};
