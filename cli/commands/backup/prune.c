/*
 * prune - lists and removes files that a backup has and the primary never had, files that a repair
 * has set aside, and links or special files. A promoted primary may also have a history from its time
 * as a backup.
 */

#include "base/bytes.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "cli/commands/backup/extras.h"
#include "cli/commands/backup/prune_preview.h"
#include "cli/commands/commands.h"
#include "cli/line/call.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/text.h"
#include "client/backups/lag.h"

#include <inttypes.h>
#include <string.h>

static bool
find_down(void *context, const struct knarr_backup_status *status)
{
    const struct call *call = context;

    if (strcmp(status->backup, call->arguments[0]) != 0 ||
        (strcmp(status->state, "down") != 0 && !lag_is_away(status)))
        return true;
    text_advice(stdout, "backup '%s' is down, so this list may be out of date: %s",
        call->arguments[0], status->reason);
    return true;
}

struct extras {
    uint64_t unknown, versions, lost, set_aside, special, unreplicated;
    bool can_rescue;
    uint64_t history_bytes;
    struct json json;
};

/* Return true for a file that the server removes at a prune. */
static bool
is_prunable(const struct knarr_finding *file)
{
    const bool is_set_aside = !file->is_fault;

    return is_set_aside || strcmp(file->kind, "unknown") == 0 ||
        strcmp(file->kind, "bad_version") == 0 || strcmp(file->kind, "special") == 0;
}

static void
print_json(struct json *json, const struct knarr_finding *file)
{
    json_open(json, NULL, '{');
    json_text(json, "uri", file->uri);
    json_text(json, "path", file->path);
    json_text(json, "state", file->kind);
    json_number(json, "size", file->size);
    json_close(json, '}');
}

static bool
print_extra(void *context, const struct knarr_finding *file)
{
    const bool is_lost = strcmp(file->kind, "lost") == 0;
    struct extras *self = context;
    char bytes[TEXT_FIELD_BYTES];

    if (!is_prunable(file) && !is_lost && !extra_is_unreplicated(file))
        return true;
    self->can_rescue |= extra_can_be_rescued(file);
    if (extra_is_unreplicated(file))
        self->unreplicated++;
    else if (is_lost)
        self->lost++;
    else if (strcmp(file->kind, "bad_version") == 0)
        self->versions++;
    else if (strcmp(file->kind, "special") == 0)
        self->special++;
    else if (file->is_fault)
        self->unknown++;
    else
        self->set_aside++;
    if (options.json)
        print_json(&self->json, file);
    else
        text_listing("%-7s %12s  %s", file->kind, size_text(file->size, bytes), file->uri);
    return true;
}

static void
print_sum(const struct extras *self, const char *name)
{
    char size[TEXT_FIELD_BYTES];

    if (self->unreplicated > 0)
        printf("%" PRIu64 " unreplicated, from before a loss. A prune leaves them alone.\n",
            self->unreplicated);
    if (self->can_rescue)
        text_advice(stdout,
            "To copy the files that only '%s' has into a new directory: " CMD
            "knarr backup rescue %s" CMD_END,
            name, name);
    if (self->set_aside > 0)
        text_advice(stdout,
            "%" PRIu64 " set aside by a repair or a restore: damaged, edited by another program, "
            "removed by a client, left out, or rescued. To give them up: " CMD
            "knarr backup prune %s --yes" CMD_END,
            self->set_aside, name);
    if (self->unknown > 0)
        text_advice(stdout,
            "%" PRIu64 " unknown: the primary never had them. To give them up: " CMD
            "knarr backup prune %s --yes" CMD_END,
            self->unknown, name);
    if (self->special > 0)
        text_advice(stdout,
            "%" PRIu64 " special: links, pipes, sockets or devices that knarr did not create. Move "
            "away any that you need, and remove the rest: " CMD
            "knarr backup prune %s --yes" CMD_END,
            self->special, name);
    if (self->lost > 0)
        text_advice(stdout,
            "%" PRIu64 " missing on the primary, although no client removed them. See " CMD
            "knarr status" CMD_END,
            self->lost);
    if (self->versions > 0)
        text_advice(stdout,
            "%" PRIu64 " damaged among the kept versions. To give them up: " CMD
            "knarr backup prune %s --yes" CMD_END,
            self->versions, name);
    if (self->history_bytes > 0)
        text_advice(stdout,
            "%s of history: the versions from the primary's time as a backup, which you can still "
            "restore. To give them up, once nothing else is left to prune: " CMD
            "knarr backup prune %s --yes" CMD_END,
            size_text(self->history_bytes, size), name);
    if (self->versions + self->unknown + self->lost + self->set_aside + self->special +
            self->unreplicated + self->history_bytes ==
        0)
        printf("There is nothing to prune on '%s'.\n", name);
    text_advice(stdout,
        "This list is from the last scan. For a new scan: " CMD "knarr verify --on %s" CMD_END,
        shell_word(name).text);
}

/* Measure or remove the former history of the primary. False: the failure is printed. */
static bool
prune_history(struct call *call, const char *name, bool is_dry, uint64_t *bytes)
{
    struct knarr_result result;

    *bytes = 0;
    if (strcmp(name, "primary") != 0)
        return true;
    if (knarr_prune_versions(call->knarr, name, NULL, UINT64_MAX, is_dry, &result) == KNARR_DONE)
        *bytes = result.count;
    return call_end(&result) == EXIT_DONE;
}

static enum exit_code
list_extras(struct call *call, const char *name)
{
    struct knarr_result result;
    struct extras list = { .json = { stdout, false } };

    if (!prune_history(call, name, true, &list.history_bytes))
        return EXIT_FAILED;
    if (!options.json) {
        knarr_status(call->knarr, NULL, NULL, find_down, NULL, call, &result);
        knarr_result_clear(&result);
    }
    if (options.json)
        json_open(&list.json, NULL, '[');
    if (options.json && list.history_bytes > 0)
        print_json(&list.json,
            &(struct knarr_finding){ .kind = "history",
                .path = "/",
                .uri = "/",
                .size = list.history_bytes });
    if (knarr_findings(call->knarr, name, print_extra, &list, &result) == KNARR_DONE &&
        !options.json)
        print_sum(&list, name);
    if (options.json)
        puts("]");
    return call_end(&result);
}

/*
 * Other commands advise this prune for a few files, and that must not cost a promoted primary its
 * versions. So they go only if there is nothing else to remove.
 */
static enum exit_code
remove_all(struct call *call, const char *name)
{
    char size[TEXT_FIELD_BYTES];
    struct knarr_result result;
    const uint64_t files = knarr_prune(call->knarr, name, &result) == KNARR_DONE ? result.count : 0;
    uint64_t bytes;

    if (call_end(&result) != EXIT_DONE ||
        extras_await(call, name, is_prunable, files) != EXIT_DONE ||
        !prune_history(call, name, true, &bytes) ||
        (files == 0 && bytes > 0 && !prune_history(call, name, false, &bytes)))
        return EXIT_FAILED;
    if (options.json)
        printf("{\"files\":%" PRIu64 ",\"removed\":true}\n", files);
    else if (files == 0 && bytes > 0)
        printf("Removed %s of history from the primary.\n", size_text(bytes, size));
    else
        printf("%" PRIu64 " %s removed from '%s'\n", files, files == 1 ? "file was" : "files were",
            name);
    if (!options.json && files > 0 && bytes > 0)
        printf("Its %s of history stay. To give up those versions, too, repeat the command.\n",
            size_text(bytes, size));
    return EXIT_DONE;
}

static const char *
path_of(const struct call *call)
{
    return call->count > 1 ? call->arguments[1] : NULL;
}

static bool
measure_versions(void *context, uint64_t before_ns, struct prune_row *row)
{
    struct call *call = context;
    struct knarr_result result;

    knarr_prune_versions(call->knarr, call->arguments[0], path_of(call), before_ns, true, &result);
    row->bytes = result.count;
    snprintf(row->losses, sizeof row->losses, "%s", result.reason);
    call->status = call_end(&result);
    return call->status == EXIT_DONE;
}

static void
add_word(struct bytes *command, const char *before, const char *word)
{
    bytes_add_text(command, before);
    bytes_add_text(command, shell_word(word).text);
}

static void
add_identity(struct bytes *command, const char *option, const char *name)
{
    if (name && strcmp(name, "default") != 0)
        add_word(command, option, name);
}

static enum exit_code
preview_versions(struct call *call, const char *name, uint64_t before_ns)
{
    struct bytes command = { NULL, 0, 0 };
    bool is_printed;

    add_word(&command, "knarr backup prune ", name);
    if (path_of(call)) {
        add_word(&command, " ", path_of(call));
        add_identity(&command, " --account ", options.account);
        add_identity(&command, " --user ", options.user);
    }
    is_printed = prune_preview_print(&(struct prune_preview){ name, bytes_text(&command),
        options.versions_before, before_ns, measure_versions, call });
    bytes_free(&command);
    return is_printed ? EXIT_DONE : call->status;
}

static enum exit_code
prune_versions(struct call *call, const char *name)
{
    char size[TEXT_FIELD_BYTES], time[TEXT_FIELD_BYTES];
    struct knarr_result result;
    struct period before;

    if (moment_is_ambiguous(options.versions_before))
        return call_usage(call, "'%s' " MOMENT_AMBIGUOUS, options.versions_before);
    if (!option_period(call, options.versions_before, &before))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    if (!options.yes && !options.json)
        return preview_versions(call, name, before.first_ns);
    if (knarr_prune_versions(call->knarr, name, path_of(call), before.first_ns, !options.yes,
            &result) != KNARR_DONE)
        return call_end(&result);
    if (options.json)
        printf("{\"bytes\":%" PRIu64 ",\"removed\":%s}\n", result.count,
            options.yes ? "true" : "false");
    else
        text_line(stdout, "removed up to %s of versions that ended before %s from '%s'",
            size_text(result.count, size), text_time(before.first_ns, time), name);
    return call_end(&result);
}

enum exit_code
run_backup_prune(struct call *call)
{
    if (!options_account_has_path(call, call->count > 1))
        return EXIT_USAGE;
    if (options.versions_before)
        return prune_versions(call, call->arguments[0]);
    if (call->count > 1)
        return call_usage(call, "a PATH needs --versions-before");
    if (!call_connect(call))
        return call->status;
    return options.yes ? remove_all(call, call->arguments[0])
                       : list_extras(call, call->arguments[0]);
}

const struct poptOption backup_prune_options[] = {
    { "versions-before", 0, POPT_ARG_STRING, &options.versions_before, 0,
        "instead of leftovers, take the versions that were replaced or deleted before this time",
        "TIME" },
    { "yes", 0, POPT_ARG_NONE, &options.yes, 0, "really delete them", NULL },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};
