#include "cli/output/search.h"

#include "cli/line/options.h"

struct search
search_begin(uint64_t limit)
{
    struct search search = { .json = { stdout, false }, .limit = limit ? limit : UINT64_MAX };

    if (options.json) {
        json_open(&search.json, NULL, '{');
        json_open(&search.json, "matches", '[');
    }
    return search;
}

enum exit_code
search_end(struct search *search, struct knarr_result *result)
{
    if (options.json) {
        json_close(&search->json, ']');
        json_number(&search->json, "count", search->count);
        json_close(&search->json, '}');
        json_end(&search->json);
    }
    return call_end(result);
}
