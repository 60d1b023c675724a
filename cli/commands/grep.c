/* grep - finds lines in files. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/search.h"
#include "cli/output/text.h"

#include <inttypes.h>

static bool
print_match(void *context, const char *uri, uint64_t line, const char *text)
{
    struct search *search = context;

    search->count++;
    if (options.json) {
        json_open(&search->json, NULL, '{');
        json_text(&search->json, "uri", uri);
        json_number(&search->json, "line", line);
        json_text(&search->json, "content", text);
        json_close(&search->json, '}');
        return true;
    }
    text_listing("%s:%" PRIu64 ":%s", uri, line, text);
    return true;
}

enum exit_code
run_grep(struct call *call)
{
    struct knarr_result result;
    struct search search;
    uint64_t limit, depth;

    if (!option_number(call, "--limit", options.limit, 0, &limit) ||
        !option_number(call, "--depth", options.depth, 0, &depth))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    search = search_begin(limit);
    knarr_grep(call->knarr, options.uri ? options.uri : URI_TOP, call->arguments[0],
        options.ignore_case, limit, depth, print_match, &search, &result);
    return search_end(&search, &result);
}

const struct poptOption grep_options[] = {
    { "uri", 'u', POPT_ARG_STRING, &options.uri, 0,
        "search this file or directory (default: everywhere)", "PATH" },
    { "ignore-case", 'i', POPT_ARG_NONE, &options.ignore_case, 0, "ignore upper and lower case",
        NULL },
    { "limit", 'n', POPT_ARG_STRING, &options.limit, 0, "stop after this many matches", "COUNT" },
    { "depth", 'L', POPT_ARG_STRING, &options.depth, 0, "go at most this many levels deep",
        "COUNT" },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};
