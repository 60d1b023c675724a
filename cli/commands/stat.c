/* stat - prints the attributes of a file or a directory. */

#include "base/attributes.h"
#include "base/memory.h"
#include "base/names/object.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/output/entry.h"
#include "cli/output/metadata.h"

#include <stdlib.h>
#include <string.h>

const struct poptOption stat_options[] = {
    INCLUDE_OPTIONS(json_option),
    INCLUDE_OPTIONS(past_options),
    POPT_TABLEEND,
};

static void
describe(struct knarr *knarr, const char *uri, knarr_found *found, struct usual_owners *usual,
    struct knarr_result *result)
{
    (options.at ? past_stat : knarr_describe)(knarr, uri, found, usual, result);
}

/* We show the stored numbers, since this may not be the folder's machine. */
static bool
take_top(void *context, const struct knarr_entry *top)
{
    struct usual_owners *usual = context;

    *usual = usual_owners_parse(top->attributes);
    for (enum principal_kind kind = PRINCIPAL_USER; kind < PRINCIPAL_KINDS; kind++)
        usual->here[kind] = usual->stored[kind].id;
    return true;
}

/*
 * Find the usual owners at the top of the watched folder, if the entry is in one. We look at each
 * parent, because the list of folders comes from the journal, which waits for a primary that hangs.
 *
 * Test: listings_and_checks_do_not_wait_for_a_primary_that_hangs, in hung_story.py.
 */
static struct usual_owners
find_usual_owners(struct knarr *knarr, const char *uri)
{
    struct usual_owners usual = { .are_known = false };
    char *top = memory_print("%s", uri), *slash;

    do {
        struct knarr_result result;

        describe(knarr, top, take_top, &usual, &result);
        knarr_result_clear(&result);
        slash = strrchr(top, '/');
        if (slash)
            *slash = '\0';
    } while (!usual.are_known && slash && slash > top && slash[-1] != '/');
    free(top);
    return usual;
}

/* A key that may not read the folder's top can still read the entry. The owner is then unknown. */
static bool
print_stat(void *context, const struct knarr_entry *entry)
{
    const struct usual_owners *usual = context;
    const bool is_in_folder = usual->are_known ||
        (entry->attributes && attributes_have_metadata(view_of(entry->attributes)) &&
            !bucket_has_id(view_of(entry->attributes)));
    struct metadata metadata = metadata_parse(entry, usual);
    struct json json = { stdout, false };

    if (options.json) {
        json_open(&json, NULL, '{');
        entry_json_members(&json, entry);
        if (is_in_folder)
            metadata_json(&json, "metadata", &metadata);
        json_close(&json, '}');
        json_end(&json);
    } else {
        entry_details(entry, metadata.mode & ALLPERMS);
        if (is_in_folder)
            metadata_details(&metadata);
    }
    metadata_fini(&metadata);
    return true;
}

enum exit_code
run_stat(struct call *call)
{
    const char *uri = call->arguments[0];
    struct knarr_result result;
    struct usual_owners usual;

    if (!past_connect(call, uri))
        return call->status;
    usual = find_usual_owners(call->knarr, uri);
    describe(call->knarr, uri, print_stat, &usual, &result);
    return call_end(&result);
}
