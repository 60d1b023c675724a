/* truncate - sets the size of a file. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/receipt.h"

enum exit_code
run_truncate(struct call *call)
{
    const char *text = options.size ? options.size : call->arguments[1];
    struct knarr_result result;
    struct knarr_write_options write_options;
    uint64_t size;

    if (!text)
        return call_usage(call, "missing argument SIZE");
    if (options.size && call->count > 1)
        return call_usage(call, "give either SIZE or --size");
    if (!option_number(call, "SIZE", text, 0, &size) || !options_for_write(call, &write_options))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    knarr_truncate(call->knarr, call->arguments[0], size, &write_options, &result);
    return receipt_end(call->arguments[0], &result);
}

const struct poptOption truncate_options[] = {
    { "size", 's', POPT_ARG_STRING, &options.size, 0, "the new size, if you leave out SIZE",
        "BYTES" },
    INCLUDE_OPTIONS(change_options),
    POPT_TABLEEND,
};
