/* mkdir - creates a directory with its parents. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/line/several.h"
#include "cli/output/receipt.h"

#include <string.h>

enum exit_code
run_mkdir(struct call *call)
{
    const char *uri = call->arguments[0];
    struct knarr_result result;
    struct knarr_write_options write_options;

    if (!options_for_write(call, &write_options) ||
        (options.mode && !option_mode(call, options.mode, &write_options.mode)))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    knarr_mkdir(call->knarr, uri, &write_options, &result);
    if (options.parents && strcmp(result.cause, "already_exists") == 0 &&
        several_is_directory(call, uri)) {
        knarr_result_clear(&result);
        result = (struct knarr_result){ .outcome = KNARR_DONE };
    }
    return receipt_end(uri, &result);
}

const struct poptOption mkdir_options[] = {
    { "parents", 'p', POPT_ARG_NONE, &options.parents, 0, "don't fail if the directory exists",
        NULL },
    { "mode", 'm', POPT_ARG_STRING, &options.mode, 0, "the permissions, in octal (default: 755)",
        "MODE" },
    INCLUDE_OPTIONS(change_options),
    POPT_TABLEEND,
};
