/* list - the commands ls, tree, stat and du, which print files and directories. */

#include "base/memory.h"
#include "cli/knarr/commands/past.h"
#include "cli/knarr/commands/versions.h"
#include "cli/knarr/line/several.h"
#include "cli/knarr/local.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/entry.h"
#include "cli/knarr/output/text.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define ROOT "viking://"

struct listing {
    struct json json;
    char *base; /* printed names are relative to this URI; NULL: print the last part only */
};

static bool
print_entry(void *context, const struct knarr_entry *entry)
{
    struct listing *listing = context;
    char time[TEXT_FIELD_BYTES];

    if (options.json)
        entry_json(&listing->json, NULL, entry);
    else if (options.is_long)
        entry_line(entry, listing->base, options.is_human, text_moment(entry->mtime_ns, time));
    else
        entry_name(entry, listing->base);
    return true;
}

static bool
take_uri(void *context, const struct knarr_entry *entry)
{
    char **uri = context;

    *uri = memory_copy(entry->uri, strlen(entry->uri));
    return false;
}

static enum exit_code
end_listing(const struct listing *listing, struct knarr_result *result)
{
    free(listing->base);
    return call_end(result);
}

static void
list(struct call *call, const char *uri, struct listing *listing, struct knarr_result *result)
{
    past_ls(call->knarr, uri, options.recursive ? 0 : 1, options.all, print_entry, listing, result);
    if (strcmp(result->cause, "not_a_directory") == 0)
        knarr_stat(call->knarr, uri, print_entry, listing, result);
}

static enum exit_code
run_ls(struct call *call)
{
    const char *uri = call->count > 0 ? call->arguments[0] : ROOT;
    struct listing listing = { .json = { stdout, false } };
    struct knarr_result result;

    if (options.deleted)
        return versions_list_deleted(call, uri);
    if (!past_connect(call, uri))
        return call->status;
    if (options.has_several && !options.json && several_is_directory(call, uri))
        text_line(stdout, "%s:", uri);
    /* Entries begin with the server's spelling of the URI, so ask for it. */
    if (options.recursive &&
        past_stat(call->knarr, uri, take_uri, &listing.base, &result) != KNARR_DONE)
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

static enum exit_code
run_stat(struct call *call)
{
    struct knarr_result result;

    if (!call_connect(call))
        return call->status;
    knarr_describe(call->knarr, call->arguments[0], print_stat, NULL, &result);
    return call_end(&result);
}

static enum exit_code
run_tree(struct call *call)
{
    const char *uri = call->count > 0 ? call->arguments[0] : ROOT;
    struct listing listing = { .json = { stdout, false } };
    struct branches branches = { .count = 0 };
    struct knarr_result result;
    uint64_t depth;

    if (!option_number(call, "--depth", options.depth, 0, &depth))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    if (knarr_stat(call->knarr, uri, take_uri, &listing.base, &result) != KNARR_DONE)
        return end_listing(&listing, &result);
    branches.base = listing.base;
    knarr_list(call->knarr, uri, depth, options.all, branches_add, &branches, &result);
    branches_print(&branches, options.json);
    branches_free(&branches);
    return end_listing(&listing, &result);
}

/* ---- du ---------------------------------------------------------------------------------- */

struct sum {
    struct knarr *knarr;
    uint64_t depth; /* levels of directories that get their own lines */
    uint64_t bytes, files;
    bool has_failed;
};

static void
print_sum(const struct sum *sum, const char *uri)
{
    struct json json = { stdout, false };
    char size[TEXT_FIELD_BYTES], count[TEXT_FIELD_BYTES];

    if (options.json) {
        json_open(&json, NULL, '{');
        json_text(&json, "uri", uri);
        json_number(&json, "bytes", sum->bytes);
        json_number(&json, "files", sum->files);
        json_close(&json, '}');
        json_end(&json);
        return;
    }
    snprintf(size, sizeof size, "%" PRIu64, sum->bytes);
    text_line(stdout, "%12s %9s %-5s  %s", options.is_human ? size_text(sum->bytes, size) : size,
        text_count(sum->files, count), sum->files == 1 ? "file" : "files", uri);
}

static bool add_entry(void *sum, const struct knarr_entry *);

/* Add up the files below the URI, and print the sum if complete. */
static void
measure(struct sum *sum, const char *uri)
{
    struct knarr_result result;

    knarr_list(sum->knarr, uri, sum->depth > 0 ? 1 : 0, true, add_entry, sum, &result);
    if (strcmp(result.cause, "not_a_directory") == 0)
        knarr_stat(sum->knarr, uri, add_entry, sum, &result);
    if (result.outcome != KNARR_DONE && !sum->has_failed)
        sum->has_failed = call_refused(&result) != EXIT_DONE;
    knarr_result_clear(&result);
    if (!sum->has_failed)
        print_sum(sum, uri);
}

static bool
add_entry(void *context, const struct knarr_entry *entry)
{
    struct sum *sum = context, part = { .knarr = sum->knarr };

    if (!entry->is_directory) {
        part.bytes = entry->size;
        part.files = 1;
    } else if (sum->depth > 0) {
        part.depth = sum->depth - 1;
        measure(&part, entry->uri);
    }
    sum->bytes += part.bytes;
    sum->files += part.files;
    sum->has_failed = part.has_failed;
    return !part.has_failed;
}

static enum exit_code
run_du(struct call *call)
{
    struct sum sum = { .has_failed = false };

    if (!option_number(call, "--depth", options.is_summary ? NULL : options.depth, 0, &sum.depth))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    sum.knarr = call->knarr;
    measure(&sum, call->count > 0 ? call->arguments[0] : ROOT);
    return sum.has_failed ? EXIT_FAILED : EXIT_DONE;
}

static const struct poptOption du_options[] = {
    { "human-readable", 'h', POPT_ARG_NONE, &options.is_human, 0, "sizes in KiB, MiB, GiB", NULL },
    { "depth", 'd', POPT_ARG_STRING, &options.depth, 0, "also the directories down to this level",
        "COUNT" },
    { "summarize", 's', POPT_ARG_NONE, &options.is_summary, 0, "only the total; the default",
        NULL },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) json_option, 0, NULL, NULL },
    POPT_TABLEEND,
};

static const struct poptOption ls_options[] = {
    { "long", 'l', POPT_ARG_NONE, &options.is_long, 0, "mode, size and time too", NULL },
    { "human-readable", 'h', POPT_ARG_NONE, &options.is_human, 0, "sizes in KiB, MiB, GiB", NULL },
    { "all", 'a', POPT_ARG_NONE, &options.all, 0, "also names that begin with a dot", NULL },
    { "recursive", 'r', POPT_ARG_NONE, &options.recursive, 0, "also list all subdirectories",
        NULL },
    { "deleted", 0, POPT_ARG_NONE, &options.deleted, 0,
        "the deleted files instead; -l adds the time for --at", NULL },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) json_option, 0, NULL, NULL },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) past_options, 0, NULL, NULL },
    POPT_TABLEEND,
};

static const struct poptOption tree_options[] = {
    { "all", 'a', POPT_ARG_NONE, &options.all, 0, "also names that begin with a dot", NULL },
    { "depth", 'L', POPT_ARG_STRING, &options.depth, 0, "levels at most", "COUNT" },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) json_option, 0, NULL, NULL },
    POPT_TABLEEND,
};

const struct command list_commands[] = {
    { "ls", "[URI...]", "Print the content of directories.", ls_options, 0, MANY, run_ls },
    { "tree", "[URI]", "Print a directory with its subdirectories.", tree_options, 0, 1, run_tree },
    { "stat", "URI...", "Print the attributes of files or directories.", json_option, 1, MANY,
        run_stat },
    { "versions", "URI", "Print the versions of a file, or with -r the changes in a directory.",
        versions_options, 1, 1, run_versions },
    { "du", "[URI...]", "Print the size and the number of the files below a directory.", du_options,
        0, MANY, run_du },
    { NULL, NULL, NULL, NULL, 0, 0, NULL },
};
