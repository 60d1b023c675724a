/* ls - lists directories, as they are now or as they were. */

#include "cli/commands/commands.h"
#include "cli/commands/versions.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/line/several.h"
#include "cli/output/entry.h"
#include "cli/output/text.h"

#include <string.h>

struct listing {
    struct json json;
    struct knarr_entry top; /* names are relative to its URI; NULL: print the last part only */
};

static bool
print_entry(void *context, const struct knarr_entry *entry)
{
    struct listing *listing = context;
    char time[TEXT_FIELD_BYTES];

    if (options.json)
        entry_json(&listing->json, NULL, entry);
    else if (options.is_long)
        entry_line(entry, listing->top.uri, options.is_human, text_moment(entry->mtime_ns, time));
    else
        entry_name(entry, listing->top.uri);
    return true;
}

static enum exit_code
end_listing(struct listing *listing, struct knarr_result *result)
{
    call_free_uri(&listing->top);
    return call_end(result);
}

static void
list(struct call *call, const char *uri, struct listing *listing, struct knarr_result *result)
{
    past_ls(call->knarr, uri, options.recursive ? 0 : 1, options.all, print_entry, listing, result);
    if (strcmp(result->cause, "not_a_directory") == 0)
        knarr_stat(call->knarr, uri, print_entry, listing, result);
}

enum exit_code
run_ls(struct call *call)
{
    const char *uri = call->count > 0 ? call->arguments[0] : URI_TOP;
    struct listing listing = { .json = { stdout, false } };
    struct knarr_result result;

    if (options.json && (options.is_long || options.is_human))
        return call_usage(call, "--json always has all details, so leave out -l and -h");
    if (options.is_human && !options.is_long)
        return call_usage(call, "-h needs -l. For help, use --help");
    if (options.deleted)
        return versions_list_deleted(call, uri);
    if (!past_connect(call, uri))
        return call->status;
    if (options.has_several && !options.json && several_is_directory(call, uri))
        text_listing("%s:", uri);
    /* Entries begin with the server's spelling of the URI, so ask for it. */
    if (options.recursive &&
        past_stat(call->knarr, uri, call_copy_entry_and_uri, &listing.top, &result) != KNARR_DONE)
        return end_listing(&listing, &result);
    if (options.json)
        json_open(&listing.json, NULL, '[');
    list(call, uri, &listing, &result);
    if (options.json) {
        json_close(&listing.json, ']');
        json_end(&listing.json);
    }
    return end_listing(&listing, &result);
}

const struct poptOption ls_options[] = {
    { "long", 'l', POPT_ARG_NONE, &options.is_long, 0, "also print the mode, size and time", NULL },
    { "human-readable", 'h', POPT_ARG_NONE, &options.is_human, 0,
        "with -l: print sizes in KiB, MiB or GiB", NULL },
    { "all", 'a', POPT_ARG_NONE, &options.all, 0, "include names that begin with a dot", NULL },
    { "recursive", 'r', POPT_ARG_NONE, &options.recursive, 0, "also list the subdirectories",
        NULL },
    { "deleted", 0, POPT_ARG_NONE, &options.deleted, 0,
        "list the deleted files instead, with -r also in subdirectories; -l shows the time that "
        "you "
        "can give to --at",
        NULL },
    INCLUDE_OPTIONS(json_option),
    INCLUDE_OPTIONS(past_options),
    POPT_TABLEEND,
};
