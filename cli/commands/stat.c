/* stat - prints the attributes of a file or a directory. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/entry.h"

static bool
print_stat(void *context, const struct knarr_entry *entry)
{
    struct json json = { stdout, false };

    (void) context;
    if (options.json) {
        entry_json(&json, NULL, entry);
        json_end(&json);
    } else {
        entry_details(entry);
    }
    return true;
}

enum exit_code
run_stat(struct call *call)
{
    struct knarr_result result;

    if (!call_connect(call))
        return call->status;
    knarr_describe(call->knarr, call->arguments[0], print_stat, NULL, &result);
    return call_end(&result);
}
