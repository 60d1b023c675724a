/* reload - has the running server read ov.conf again. */

#include "cli/commands/backup/regions.h"
#include "cli/commands/commands.h"
#include "cli/commands/config/config.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/text.h"

#include <string.h>

/*
 * The output of a reload, and its counts.
 *
 *     {"findings":[{"what":..., "path":..., "from":..., "to":...}, ...], "status":"done"}
 *
 * The status comes last.  After "restart", "wrong" and "refused", the old configuration stays in
 * use.
 */

struct reload_output {
    struct json json;
    size_t changes, restarts, problems;
    bool has_rule, takes_keys;
};

static void
count(struct reload_output *output, const struct knarr_reload_item *item)
{
    const char *what = item->what;

    output->takes_keys |= regions_lose_keys(item);
    output->changes += strcmp(what, "changed") == 0;
    output->restarts += strcmp(what, "restart") == 0;
    output->problems += strcmp(what, "problem") == 0;
}

static bool
print_reload_item(void *context, const struct knarr_reload_item *item)
{
    struct reload_output *output = context;

    count(output, item);
    output->has_rule |= !*item->text && config_is_rule(item->path);
    if (*item->text)
        text_advice(stdout, "%s", item->text);
    else
        text_line(stdout, "%-8s  %s: %s -> %s", item->what, item->path,
            *item->from ? item->from : "-", *item->to ? item->to : "-");
    return true;
}

static bool
print_reload_item_json(void *context, const struct knarr_reload_item *item)
{
    struct reload_output *output = context;
    struct json *json = &output->json;

    count(output, item);
    json_open(json, NULL, '{');
    json_text(json, "what", item->what);
    json_text(json, "path", item->path);
    if (*item->text) {
        json_sentence(json, "text", item->text);
    } else {
        json_text(json, "from", item->from);
        json_text(json, "to", item->to);
    }
    json_close(json, '}');
    return true;
}

static enum exit_code
print_reload_result(const struct reload_output *output)
{
    if (output->problems > 0)
        call_failed("the configuration is wrong; nothing was changed");
    else if (output->restarts > 0)
        call_failed("this needs a restart of the server; nothing was changed");
    else if (output->changes == 0 && !options.json)
        puts("nothing has changed");
    return output->problems > 0 ? EXIT_USAGE : output->restarts > 0 ? EXIT_FAILED : EXIT_DONE;
}

static const char *
status_of(const struct reload_output *output)
{
    return output->problems > 0 ? "wrong" : output->restarts > 0 ? "restart" : "done";
}

enum exit_code
run_config_reload(struct call *call)
{
    struct reload_output output = { .json = { stdout, false } };
    const bool warns = !options.endpoint && !options.json;
    struct knarr_result result;
    enum exit_code code;

    call->is_for_own_node = true; /* each node reads its own ov.conf */
    if (!call_connect(call))
        return call->status;
    if (options.json) {
        json_open(&output.json, NULL, '{');
        json_open(&output.json, "findings", '[');
    }
    knarr_reload(call->knarr, options.json ? print_reload_item_json : print_reload_item, &output,
        &result);
    code = result.outcome == KNARR_DONE ? print_reload_result(&output) : call_refused(&result);
    if (options.json) {
        json_close(&output.json, ']');
        json_text(&output.json, "status",
            result.outcome == KNARR_DONE ? status_of(&output) : "refused");
        json_close(&output.json, '}');
        json_end(&output.json);
    }
    if (warns && code == EXIT_DONE)
        config_warn_of_disks(NULL);
    if (output.has_rule && code == EXIT_DONE)
        config_advise_apply();
    knarr_result_clear(&result);
    return output.takes_keys && code == EXIT_DONE ? regions_await_reload(call->knarr) : code;
}
