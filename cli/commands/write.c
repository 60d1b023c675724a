/* write - creates, replaces or changes a single file. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/line/several.h"
#include "cli/line/transfer.h"
#include "cli/output/receipt.h"
#include "client/mirror/local_source.h"

#include <errno.h>
#include <string.h>

/* Read the kind of write from --mode, --append and --offset, which exclude each other. */
static bool
parse_write_mode(const struct call *call, struct knarr_write_options *write_options)
{
    static const char *const names[] = {
        [KNARR_REPLACE] = "replace",
        [KNARR_APPEND] = "append",
        [KNARR_CREATE] = "create",
    };
    const char *mode = options.append ? "append" : options.mode;

    if (!!options.append + !!options.mode + !!options.offset > 1) {
        call_usage(call, "give only one of --append, --mode and --offset");
        return false;
    }
    write_options->how = options.offset ? KNARR_AT_OFFSET : KNARR_REPLACE;
    if (!mode)
        return option_number(call, "--offset", options.offset, 0, &write_options->offset);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (strcmp(mode, names[i]) == 0) {
            write_options->how = (enum knarr_write_mode) i;
            return true;
        }
    call_usage(call, "--mode: '%s' is none of create, replace and append", mode);
    return false;
}

/* Find the content: --content or a file.  False: the mistake is printed. */
static bool
find_source(struct call *call, const char **file)
{
    *file = options.from_file ? options.from_file : call->arguments[1];
    if (call->count > 1 && strcmp(call->arguments[1], "-") != 0) {
        call_usage(call,
            "'%s': the bytes come from --content, --from-file, or - for standard input",
            call->arguments[1]);
        return false;
    }
    if (!!options.content + !!options.from_file + (call->count > 1) == 1)
        return true;
    call_usage(call, "say what to write, with --content, --from-file or -");
    return false;
}

enum exit_code
run_write(struct call *call)
{
    const char *uri = call->arguments[0], *file;
    struct local_source source = { .fd = 0 };
    struct knarr_result result;
    struct knarr_write_options write_options;

    if (!options_for_write(call, &write_options) || !parse_write_mode(call, &write_options) ||
        !find_source(call, &file))
        return EXIT_USAGE;
    if (!options.content && !source_open(&source, file))
        return call_failed("%s cannot be read: %s", file, strerror(errno));
    if (!call_connect(call)) {
        source_close(&source);
        return call->status;
    }
    several_announce_bucket(call, uri);
    if (options.content)
        knarr_write(call->knarr, uri, options.content, strlen(options.content), &write_options,
            &result);
    else
        transfer_put_file(call->knarr, &source, uri, &write_options, &result);
    source_close(&source);
    return receipt_end(uri, &result);
}

const struct poptOption write_command_options[] = {
    { "content", 0, POPT_ARG_STRING, &options.content, 0, "write this text", "TEXT" },
    { "from-file", 0, POPT_ARG_STRING, &options.from_file, 0,
        "write the content of this local file", "FILE" },
    { "append", 0, POPT_ARG_NONE, &options.append, 0, "add to the end of the file", NULL },
    { "mode", 0, POPT_ARG_STRING, &options.mode, 0,
        "'replace' the file, 'append' to it, or 'create' it and fail if it exists (default: "
        "replace)",
        "MODE" },
    { "offset", 0, POPT_ARG_STRING, &options.offset, 0, "overwrite the file from this byte on",
        "BYTES" },
    INCLUDE_OPTIONS(change_options),
    POPT_TABLEEND,
};
