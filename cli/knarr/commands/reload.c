/*
 * reload: the server reads its configuration again, or refuses with the reasons.
 *
 *     {"findings":[{"what":..., "path":..., "from":..., "to":...}, ...], "status":"done"}
 *
 * The status comes last.  After "restart", "wrong" and "refused", the old configuration stays in
 * use.
 */

#include "cli/knarr/commands/reload.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/json.h"
#include "cli/knarr/output/text.h"

#include <string.h>

struct told {
    struct json json;
    size_t changes, restarts, problems;
};

static void
count(struct told *told, const char *what)
{
    told->changes += strcmp(what, "changed") == 0;
    told->restarts += strcmp(what, "restart") == 0;
    told->problems += strcmp(what, "problem") == 0;
}

static bool
print_finding(void *context, const struct knarr_finding *finding)
{
    count(context, finding->what);
    if (*finding->text)
        text_line(stdout, "%s", finding->text);
    else
        text_line(stdout, "%-8s  %s: %s -> %s", finding->what, finding->path,
            *finding->from ? finding->from : "-", *finding->to ? finding->to : "-");
    return true;
}

static bool
print_finding_json(void *context, const struct knarr_finding *finding)
{
    struct told *told = context;
    struct json *json = &told->json;

    count(told, finding->what);
    json_open(json, NULL, '{');
    json_text(json, "what", finding->what);
    json_text(json, "path", finding->path);
    if (*finding->text) {
        json_text(json, "text", finding->text);
    } else {
        json_text(json, "from", finding->from);
        json_text(json, "to", finding->to);
    }
    json_close(json, '}');
    return true;
}

static enum exit_code
conclude(const struct told *told)
{
    if (told->problems > 0)
        call_failed("the configuration is wrong; nothing was changed");
    else if (told->restarts > 0)
        call_failed("this needs a restart of the server; nothing was changed");
    else if (told->changes == 0 && !options.json)
        puts("nothing is different");
    return told->problems > 0 ? EXIT_USAGE : told->restarts > 0 ? EXIT_FAILED : EXIT_DONE;
}

static const char *
status_of(const struct told *told)
{
    return told->problems > 0 ? "wrong" : told->restarts > 0 ? "restart" : "done";
}

enum exit_code
run_reload(struct call *call)
{
    struct told told = { .json = { stdout, false } };
    struct knarr_result result;
    enum exit_code code;

    if (!call_connect(call))
        return call->status;
    if (options.json) {
        json_open(&told.json, NULL, '{');
        json_open(&told.json, "findings", '[');
    }
    knarr_reload(call->knarr, options.json ? print_finding_json : print_finding, &told, &result);
    code = result.outcome == KNARR_DONE ? conclude(&told) : call_refused(&result);
    if (options.json) {
        json_close(&told.json, ']');
        json_text(&told.json, "status",
            result.outcome == KNARR_DONE ? status_of(&told) : "refused");
        json_close(&told.json, '}');
        json_end(&told.json);
    }
    knarr_result_clear(&result);
    return code;
}
