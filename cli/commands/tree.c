/* tree - prints a directory with its subdirectories. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/entry.h"

enum exit_code
run_tree(struct call *call)
{
    const char *uri = call->count > 0 ? call->arguments[0] : URI_TOP;
    struct knarr_entry top;
    struct branches branches = { .count = 0 };
    struct knarr_result result;
    uint64_t depth;

    if (!option_number(call, "--depth", options.depth, 0, &depth))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    if (knarr_stat(call->knarr, uri, call_copy_entry_and_uri, &top, &result) != KNARR_DONE)
        return call_end(&result);
    branches.base = top.uri;
    knarr_list(call->knarr, uri, depth, options.all, branches_add, &branches, &result);
    branches_print(&branches, options.json);
    branches_free(&branches);
    call_free_uri(&top);
    return call_end(&result);
}

const struct poptOption tree_options[] = {
    { "all", 'a', POPT_ARG_NONE, &options.all, 0, "include names that begin with a dot", NULL },
    { "depth", 'L', POPT_ARG_STRING, &options.depth, 0, "go at most this many levels deep",
        "COUNT" },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};
