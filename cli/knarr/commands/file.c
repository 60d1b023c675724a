/* file - the commands write, read, cat and truncate, for the content of a single file. */

#include "cli/knarr/commands/past.h"
#include "cli/knarr/line/several.h"
#include "cli/knarr/local_source.h"
#include "cli/knarr/local_target.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/receipt.h"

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
    call_usage(call, "one of --content, --from-file and - must say what to write");
    return false;
}

static enum exit_code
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
        source_put(&source, call->knarr, uri, &write_options, &result);
    source_close(&source);
    return receipt_end(uri, &result);
}

static enum exit_code
run_read(struct call *call)
{
    struct knarr_result result;
    struct knarr_read_options read_options;
    uint64_t offset, length;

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
    if (target_print(call->knarr, call->arguments[0], offset, length, &read_options, &result) ==
        KNARR_DONE)
        target_print_end();
    return receipt_end_read(call->arguments[0], true, &result);
}

static enum exit_code
run_truncate(struct call *call)
{
    const char *text = options.size ? options.size : call->arguments[1];
    struct knarr_result result;
    struct knarr_write_options write_options;
    uint64_t size;

    if (!text)
        return call_usage(call, "missing argument SIZE");
    if (!option_number(call, "SIZE", text, 0, &size) || !options_for_write(call, &write_options))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    knarr_truncate(call->knarr, call->arguments[0], size, &write_options, &result);
    return receipt_end(call->arguments[0], &result);
}

static const struct poptOption write_table[] = {
    { "content", 0, POPT_ARG_STRING, &options.content, 0, "the bytes", "TEXT" },
    { "from-file", 0, POPT_ARG_STRING, &options.from_file, 0, "take the bytes from a file",
        "FILE" },
    { "append", 0, POPT_ARG_NONE, &options.append, 0, "add to the end of the file", NULL },
    { "mode", 0, POPT_ARG_STRING, &options.mode, 0,
        "create (only a new file), replace (the default) or append", "MODE" },
    { "offset", 0, POPT_ARG_STRING, &options.offset, 0, "overwrite the file from this byte on",
        "BYTES" },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) change_options, 0, NULL, NULL },
    POPT_TABLEEND,
};

static const struct poptOption read_table[] = {
    { "offset", 0, POPT_ARG_STRING, &options.offset, 0, "begin here", "BYTES" },
    { "limit", 0, POPT_ARG_STRING, &options.limit, 0, "print at most this many bytes", "BYTES" },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) consistency_options, 0, NULL, NULL },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) past_options, 0, NULL, NULL },
    POPT_TABLEEND,
};

static const struct poptOption truncate_table[] = {
    { "size", 's', POPT_ARG_STRING, &options.size, 0, "the new size", "BYTES" },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) change_options, 0, NULL, NULL },
    POPT_TABLEEND,
};

const struct command file_commands[] = {
    { "write", "URI --content TEXT | --from-file FILE | -", "Make or change a file.", write_table,
        1, 2, run_write },
    { "read", "URI", "Print a file, or a part of a file.", read_table, 1, 1, run_read },
    { "cat", "URI...", "Print files.", read_table, 1, MANY, run_read },
    { "truncate", "URI SIZE", "Cut a file, or extend it with zeros.", truncate_table, 1, 2,
        run_truncate },
    { NULL, NULL, NULL, NULL, 0, 0, NULL },
};
