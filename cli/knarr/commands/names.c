/* names - the commands mkdir, rm, mv and chmod, which change names and modes. */

#include "base/memory.h"
#include "cli/knarr/line/several.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/receipt.h"

#include <stdlib.h>
#include <string.h>

static enum exit_code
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
        return EXIT_DONE;
    }
    return receipt_end(uri, &result);
}

static enum exit_code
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

/*
 * Return the new URI, on the heap. "mv a dir/" moves into the directory. Only a directory takes the
 * name "dir" if that name is free.
 */
static char *
target_of_move(struct call *call)
{
    const char *to = call->arguments[1];

    return *to && to[strlen(to) - 1] == '/' &&
            (several_is_directory(call, to) || !several_is_directory(call, call->arguments[0]))
        ? several_join(to, call->arguments[0])
        : memory_print("%s", to);
}

static enum exit_code
run_mv(struct call *call)
{
    struct knarr_result result;
    struct knarr_write_options write_options;
    enum exit_code code;
    char *to;

    if (!options_for_write(call, &write_options))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    to = target_of_move(call);
    /* Without a slash, the bucket is the new name of a directory. */
    if (several_lacks_bucket(call, to) && strchr(to + strlen(URI_S3), '/')) {
        code = several_refuse_bucket(to);
    } else {
        knarr_move(call->knarr, call->arguments[0], to, &write_options, &result);
        code = receipt_end(to, &result);
    }
    free(to);
    return code;
}

static enum exit_code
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

static const struct poptOption mkdir_options[] = {
    { "parents", 'p', POPT_ARG_NONE, &options.parents, 0, "no error if the directory exists",
        NULL },
    { "mode", 'm', POPT_ARG_STRING, &options.mode, 0, "permission bits, in octal", "MODE" },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) change_options, 0, NULL, NULL },
    POPT_TABLEEND,
};

static const struct poptOption rm_options[] = {
    { "recursive", 'r', POPT_ARG_NONE, &options.recursive, 0, "also a directory and all below it",
        NULL },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) change_options, 0, NULL, NULL },
    POPT_TABLEEND,
};

const struct command name_commands[] = {
    { "mkdir", "URI...", "Make directories, with their parents.", mkdir_options, 1, MANY,
        run_mkdir },
    { "rm", "URI...", "Remove files or directories; a missing file is no error.", rm_options, 1,
        MANY, run_rm },
    { "mv", "URI... NEW-URI", "Rename a file or a directory, or move several into a directory.",
        change_options, 2, MANY, run_mv },
    { "chmod", "MODE URI...", "Change the permission bits.", change_options, 2, MANY, run_chmod },
    { NULL, NULL, NULL, NULL, 0, 0, NULL },
};
