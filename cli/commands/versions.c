#include "cli/commands/versions.h"

#include "base/memory.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/line/several.h"
#include "cli/output/entry.h"
#include "cli/output/text.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

static bool
is_file(const struct earlier_entry *found)
{
    return found->exists && !found->entry.is_directory;
}

static void
open_list(struct json *json)
{
    *json = (struct json){ stdout, false };
    if (options.json)
        json_open(json, NULL, '[');
}

static void
close_list(struct json *json)
{
    if (!options.json)
        return;
    json_close(json, ']');
    json_end(json);
}

/* ---- versions -------------------------------------------------------------------------------- */

/* Only the next older row tells whether a file was added or changed, so each row waits for it. */
struct changes {
    struct json json;
    uint64_t since_ns;
    struct earlier_entry waiting; /* its URI and backups are the two texts below */
    char *uri, *backups;
    bool has_file, has_directory; /* also before `since_ns` */
    bool needs_headings;          /* only people get them, because scripts read the lines */
};

static void
print_change_json(struct json *json, const struct earlier_entry *found, const char *change)
{
    char since[MOMENT_BYTES];

    json_open(json, NULL, '{');
    json_text(json, "uri", found->entry.uri);
    json_text(json, "since", moment_print(found->since_ns, since));
    json_number(json, "since_ns", found->since_ns);
    json_text(json, "change", change);
    json_flag(json, "removed", !is_file(found));
    json_number(json, "size", found->entry.size);
    json_text(json, "backup", found->backups);
    json_flag(json, "missed_next", found->has_gap);
    json_close(json, '}');
}

static void
print_headings(int time_width)
{
    if (options.recursive)
        printf("%-*s  %-7s %12s  FILE  (BACKUPS)\n", time_width, "TIME", "CHANGE", "BYTES");
    else
        printf("%-*s %12s  BACKUPS\n", time_width, "TIME", "BYTES");
}

static void
print_change(struct changes *self, const struct earlier_entry *found, const char *change)
{
    const char *backups = *found->backups ? found->backups : "no backup has the content";
    const char *gap =
        found->has_gap ? "; the backups have missed the next change, or no longer keep it" : "";
    char since[MOMENT_BYTES], size[TEXT_FIELD_BYTES] = "";

    moment_print(found->since_ns, since);
    if (self->needs_headings)
        print_headings((int) strlen(since));
    self->needs_headings = false;
    if (is_file(found))
        snprintf(size, sizeof size, "%" PRIu64, found->entry.size);
    if (options.recursive)
        text_listing("%s  %-7s %12s  %s  (%s%s)", since, change, size, found->entry.uri, backups,
            gap);
    else
        text_listing("%s %12s  %s%s", since,
            *size               ? size
                : found->exists ? "directory"
                                : "removed",
            backups, gap);
}

/* Print the waiting row. With -r, the rows of directories would only be noise. */
static void
flush_change(struct changes *self, bool was_file)
{
    const struct earlier_entry *found = &self->waiting;
    const char *change = !is_file(found) ? "removed" : was_file ? "changed" : "added";

    if (self->uri && found->since_ns >= self->since_ns &&
        (is_file(found) || was_file || !options.recursive)) {
        if (options.json)
            print_change_json(&self->json, found, change);
        else
            print_change(self, found, change);
    }
    free(self->uri);
    free(self->backups);
    self->uri = self->backups = NULL;
}

static bool
add_change(void *context, const struct earlier_entry *found)
{
    struct changes *self = context;

    flush_change(self, self->uri && strcmp(self->uri, found->entry.uri) == 0 && is_file(found));
    if (!*found->entry.uri)
        return true;
    self->has_file |= is_file(found);
    self->has_directory |= found->exists && found->entry.is_directory;
    self->waiting = *found;
    self->waiting.entry.uri = self->uri = memory_print("%s", found->entry.uri);
    self->waiting.backups = self->backups = memory_print("%s", found->backups);
    return true;
}

enum exit_code
run_versions(struct call *call)
{
    const char *uri = call->arguments[0];
    struct period since = { 0, 0 };
    struct changes self = { .needs_headings = text_is_terminal(stdout) };
    char path[PATH_BYTES_MAX + 1];
    struct knarr_result result;

    if (options.since && !option_period(call, options.since, &since))
        return EXIT_USAGE;
    if (!past_connect_now(call, uri, path))
        return call->status;
    if (options.since)
        past_warn_if_too_early(call->knarr, since.first_ns);
    self.since_ns = since.first_ns;
    open_list(&self.json);
    past_visit_rows(call->knarr, path, SCOPE_PATH, ROWS_ALL, add_change, &self, &result);
    if (result.outcome == KNARR_DONE && options.recursive)
        past_visit_rows(call->knarr, path, SCOPE_TREE, ROWS_ALL, add_change, &self, &result);
    flush_change(&self, false);
    close_list(&self.json);
    if (result.outcome != KNARR_DONE || self.has_file || (options.recursive && self.has_directory))
        return call_end(&result);
    return call_failed("no version of a file %s was found%s", uri,
        options.recursive ? "" : ". For a directory, add -r");
}

const struct poptOption versions_options[] = {
    { "recursive", 'r', POPT_ARG_NONE, &options.recursive, 0,
        "list what was added, changed and removed below a directory", NULL },
    { "since", 0, POPT_ARG_STRING, &options.since, 0,
        "list only the changes since this time, such as " MOMENT_EXAMPLES, "TIME" },
    INCLUDE_OPTIONS(past_options + 2),
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};

/* ---- ls --deleted ---------------------------------------------------------------------------- */

struct deleted {
    struct knarr *knarr;
    struct json json;
    char path[PATH_BYTES_MAX + 1], base[URI_BYTES_MAX + 1];
    bool is_known; /* the history has the path */
    bool has_listed;
};

static const char *
time_of(const struct deleted *self, const struct earlier_entry *found, char text[MOMENT_BYTES])
{
    return moment_print(earlier_time_of_deleted(self->knarr, past_chosen_time(), found), text);
}

static bool
print_deleted(void *context, const struct earlier_entry *found)
{
    struct deleted *self = context;
    const char *below = found->path + strlen(self->path), *base = *below ? self->base : NULL;
    char time[MOMENT_BYTES];

    self->is_known = true;
    if (*below ? !options.all && strstr(below, "/.") : found->entry.is_directory)
        return true;
    self->has_listed = true;
    if (options.json) {
        json_open(&self->json, NULL, '{');
        entry_json_members(&self->json, &found->entry);
        json_text(&self->json, "at", time_of(self, found, time));
        json_close(&self->json, '}');
    } else if (options.is_long) {
        entry_line(&found->entry, base, options.is_human, time_of(self, found, time));
    } else {
        entry_name(&found->entry, base);
    }
    return true;
}

/* Without -r, an empty or short list must not look as if nothing else was deleted. */
static void
hint_at_subdirectories(struct call *call, const struct deleted *self, const char *uri)
{
    if (!options.recursive && !options.json && (!self->has_listed || text_is_terminal(stdout)) &&
        several_is_directory(call, uri))
        call_notice("to see the deleted files in subdirectories too, add -r");
}

enum exit_code
versions_list_deleted(struct call *call, const char *uri)
{
    struct deleted self = { .is_known = false };
    struct knarr_result result;

    if (options.at || options.consistent)
        return call_usage(call, "--deleted cannot be combined with --at or --consistent");
    if (!past_connect_now(call, uri, self.path))
        return call->status;
    self.knarr = call->knarr;
    if (call->count > 0) /* otherwise print whole URIs: no command takes "resources/a" */
        path_to_uri(view_of(self.path), self.base);
    if (options.has_several && !options.json)
        text_listing("%s:", uri);
    open_list(&self.json);
    past_visit_rows(call->knarr, self.path, SCOPE_PATH, ROWS_LAST, print_deleted, &self, &result);
    if (result.outcome == KNARR_DONE)
        past_visit_rows(call->knarr, self.path, options.recursive ? SCOPE_TREE : SCOPE_CHILDREN,
            ROWS_LAST, print_deleted, &self, &result);
    close_list(&self.json);
    if (result.outcome == KNARR_DONE && !self.is_known) /* a mistyped name must not look complete */
        knarr_stat(call->knarr, uri, call_copy_entry, &(struct knarr_entry){ .size = 0 }, &result);
    if (result.outcome == KNARR_DONE)
        hint_at_subdirectories(call, &self, uri);
    return call_end(&result);
}
