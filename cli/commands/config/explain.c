/*
 * explain - how the policies treat a path, as text or as JSON:
 *
 *     {"uri":..., "path":..., "exists":..., "is_directory":..., "size":...,
 *      "read":..., "redirect":..., "sync":{"required":..., "timeout_ms":...},
 *      "backups":[{"name":..., "gets":..., "rule":...}, ...]}
 */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/text.h"

#include <inttypes.h>

static bool
print_explained(void *context, const struct knarr_explained *explained)
{
    char size[TEXT_FIELD_BYTES];

    (void) context;
    text_print(stdout, explained->uri);
    if (explained->is_directory)
        puts("  a directory; for its files, unless another rule matches:");
    else
        printf("  %s of %s\n", explained->exists ? "a file" : "a new file",
            size_text(explained->size, size));
    text_line(stdout, "read      %s", explained->read);
    if (*explained->redirect)
        text_line(stdout, "kept      not on the primary, because of %s", explained->redirect);
    if (explained->required == 0)
        printf("write     waits for no backup\n");
    else
        printf("write     waits for %" PRIu64 "\n", explained->required);
    return true;
}

static bool
print_explained_backup(void *context, const struct knarr_explained_backup *explained)
{
    (void) context;
    text_line(stdout, "backup    %s  %s%s", explained->backup,
        explained->gets        ? "gets it"
            : *explained->rule ? "excluded by "
                               : "receives no writes",
        explained->rule);
    return true;
}

static bool
print_explained_json(void *context, const struct knarr_explained *explained)
{
    struct json *json = context;

    json_open(json, NULL, '{');
    json_text(json, "uri", explained->uri);
    json_text(json, "path", explained->path);
    json_flag(json, "exists", explained->exists);
    json_flag(json, "is_directory", explained->is_directory);
    json_number(json, "size", explained->size);
    json_text(json, "read", explained->read);
    if (*explained->redirect)
        json_text(json, "redirect", explained->redirect);
    json_open(json, "sync", '{');
    json_number(json, "required", explained->required);
    json_number(json, "timeout_ms", explained->timeout_ms);
    json_close(json, '}');
    json_open(json, "backups", '[');
    return true;
}

static bool
print_explained_backup_json(void *context, const struct knarr_explained_backup *explained)
{
    struct json *json = context;

    json_open(json, NULL, '{');
    json_text(json, "name", explained->backup);
    json_flag(json, "gets", explained->gets);
    if (*explained->rule)
        json_text(json, "rule", explained->rule);
    json_close(json, '}');
    return true;
}

enum exit_code
run_config_explain(struct call *call)
{
    struct json json = { stdout, false };
    struct knarr_result result;
    uint64_t size;

    if (!option_number(call, "--size", options.size, UINT64_MAX, &size))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    knarr_explain(call->knarr, call->arguments[0], size,
        options.json ? print_explained_json : print_explained,
        options.json ? print_explained_backup_json : print_explained_backup, &json, &result);
    if (result.outcome == KNARR_DONE && options.json) {
        json_close(&json, ']');
        json_close(&json, '}');
        json_end(&json);
    }
    return call_end(&result);
}

const struct poptOption config_explain_options[] = {
    { "size", 0, POPT_ARG_STRING, &options.size, 0,
        "assume that the file has this size (default: its real size)", "BYTES" },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};
