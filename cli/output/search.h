#ifndef CLI_OUTPUT_SEARCH_H
#define CLI_OUTPUT_SEARCH_H

/* search - counts the matches of glob and grep, and prints the JSON around them. */

#include "cli/line/call.h"
#include "cli/output/json.h"

struct search {
    struct json json;
    uint64_t count, limit;
};

struct search search_begin(uint64_t limit); /* 0: no limit */
enum exit_code search_end(struct search *, struct knarr_result *);

#endif
