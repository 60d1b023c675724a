/*
 * prune: lists and removes files that a backup has and the primary never had, and files that a
 * repair has set aside.
 */

#include "cli/knarr/call.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/extras.h"
#include "cli/knarr/output/text.h"

#include <string.h>

static bool
find_down(void *context, const struct knarr_lag *lag)
{
    const struct call *call = context;

    if (strcmp(lag->backup, call->arguments[0]) != 0 || strcmp(lag->state, "down") != 0)
        return true;
    text_line(stdout, "'%s' is down, so its present files are unknown: %s", call->arguments[0],
        lag->reason);
    return true;
}

static enum exit_code
list_extras(struct call *call, const char *name)
{
    struct knarr_result result;
    struct extras list;

    if (!options.json) {
        knarr_status(call->knarr, NULL, NULL, find_down, NULL, call, &result);
        knarr_result_clear(&result);
    }
    extras_begin(&list, name, options.json);
    knarr_extras(call->knarr, name, extras_print, &list, &result);
    extras_end(&list, result.outcome == KNARR_DONE);
    return call_end(&result);
}

static enum exit_code
remove_extras(struct call *call, const char *name)
{
    struct knarr_result result;

    if (knarr_prune(call->knarr, name, &result) == KNARR_DONE)
        extras_print_removed(name, result.acked);
    return call_end(&result);
}

static enum exit_code
run_prune(struct call *call)
{
    if (!call_connect(call))
        return call->status;
    return options.yes ? remove_extras(call, call->arguments[0])
                       : list_extras(call, call->arguments[0]);
}

static const struct poptOption prune_options[] = {
    { "yes", 0, POPT_ARG_NONE, &options.yes, 0, "remove the files that are held or set aside",
        NULL },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) json_option, 0, NULL, NULL },
    POPT_TABLEEND,
};

const struct command prune_commands[] = {
    { "prune", "NAME",
        "List the files that only backup NAME has, or that a repair set aside there or on the "
        "primary; with --yes, remove them.",
        prune_options, 1, 1, run_prune },
    { NULL, NULL, NULL, NULL, 0, 0, NULL },
};
