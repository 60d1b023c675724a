/* health - checks that the server answers. OpenViking's scripts use it; people use `status`. */

#include "base/clock.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/text.h"

static void
print_health(const struct knarr *knarr, uint64_t spent_ns)
{
    struct json json = { stdout, false };

    if (options.json) {
        json_open(&json, NULL, '{');
        json_text(&json, "status", "ok");
        json_flag(&json, "healthy", true);
        json_text(&json, "version", knarr_server(knarr));
        json_text(&json, "endpoint", options.endpoint);
        json_number(&json, "round_trip_us", spent_ns / 1000);
        json_close(&json, '}');
        json_end(&json);
        return;
    }
    text_line(stdout, "%s at %s answers in %.3f ms", knarr_server(knarr), options.endpoint,
        (double) spent_ns / 1e6);
}

enum exit_code
run_health(struct call *call)
{
    struct knarr_result result;
    uint64_t began_ns;

    if (!call_connect(call))
        return call->status;
    began_ns = clock_ns();
    if (knarr_ping(call->knarr, &result) == KNARR_DONE)
        print_health(call->knarr, clock_ns() - began_ns);
    return call_end(&result);
}
