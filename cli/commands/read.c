/* read - prints a file, or a part of it. `cat` is the same for several files. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/line/transfer.h"
#include "cli/output/receipt.h"

#include <stdio.h>
#include <unistd.h>

enum exit_code
run_read(struct call *call)
{
    struct knarr_result result;
    struct knarr_read_options read_options;
    uint64_t offset, length;
    char last_byte;

    if (!option_number(call, "--offset", options.offset, 0, &offset) ||
        !option_number(call, "--limit", options.limit, UINT64_MAX, &length) ||
        !options_for_read(call, &read_options))
        return EXIT_USAGE;
    if (!past_connect(call, call->arguments[0]))
        return call->status;
    if (options.at &&
        past_stat(call->knarr, call->arguments[0], call_copy_entry,
            &(struct knarr_entry){ .size = 0 }, &result) != KNARR_DONE)
        return call_end(&result);
    last_byte =
        transfer_print(call->knarr, call->arguments[0], offset, length, &read_options, &result);
    if (result.outcome == KNARR_DONE && last_byte != '\n' && isatty(STDOUT_FILENO))
        putchar('\n');
    return receipt_end_read(call->arguments[0], true, &result);
}

const struct poptOption read_command_options[] = {
    { "offset", 0, POPT_ARG_STRING, &options.offset, 0, "skip this many bytes", "BYTES" },
    { "limit", 0, POPT_ARG_STRING, &options.limit, 0, "print at most this many bytes", "BYTES" },
    INCLUDE_OPTIONS(consistency_options),
    INCLUDE_OPTIONS(past_options),
    POPT_TABLEEND,
};
