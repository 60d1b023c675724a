/* glob - finds files by their names. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/search.h"
#include "cli/output/text.h"

#include <string.h>

static bool
print_path(void *context, const struct knarr_entry *entry)
{
    struct search *search = context;

    if (options.json) {
        json_text(&search->json, NULL, entry->uri);
    } else {
        text_listing("%s", entry->uri);
    }
    search->count++;
    return search->count < search->limit;
}

enum exit_code
run_glob(struct call *call)
{
    struct knarr_result result;
    struct search search;
    uint64_t limit;

    if (strncmp(call->arguments[0], URI_TOP, strlen(URI_TOP)) == 0)
        return call_usage(call, "the pattern must be a relative path; give the URI to -u");
    if (!option_number(call, "--limit", options.limit, 0, &limit))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    search = search_begin(limit);
    knarr_glob(call->knarr, options.uri ? options.uri : URI_TOP, call->arguments[0], print_path,
        &search, &result);
    return search_end(&search, &result);
}

const struct poptOption glob_options[] = {
    { "uri", 'u', POPT_ARG_STRING, &options.uri, 0,
        "search below this directory (default: everywhere)", "PATH" },
    { "limit", 'n', POPT_ARG_STRING, &options.limit, 0, "stop after this many paths", "COUNT" },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};
