/* du - adds up the sizes of the files below a directory. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/text.h"

#include <inttypes.h>
#include <string.h>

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
    text_listing("%12s %9s %-5s  %s", options.is_human ? size_text(sum->bytes, size) : size,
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

enum exit_code
run_du(struct call *call)
{
    struct sum sum = { .has_failed = false };

    if (options.is_summary && options.depth)
        return call_usage(call, "give either --summarize or --depth");
    if (options.is_human && options.json)
        return call_usage(call, "--json always has sizes in bytes, so leave out -h");
    if (!option_number(call, "--depth", options.depth, 0, &sum.depth))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    sum.knarr = call->knarr;
    measure(&sum, call->count > 0 ? call->arguments[0] : URI_TOP);
    return sum.has_failed ? EXIT_FAILED : EXIT_DONE;
}

const struct poptOption du_options[] = {
    { "human-readable", 'h', POPT_ARG_NONE, &options.is_human, 0, "print sizes in KiB, MiB or GiB",
        NULL },
    { "depth", 'd', POPT_ARG_STRING, &options.depth, 0,
        "also print the subdirectories, down to this level", "COUNT" },
    { "summarize", 's', POPT_ARG_NONE, &options.is_summary, 0,
        "print only the total, as without --depth", NULL },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};
