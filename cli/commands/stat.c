/* stat - prints the attributes of a file or a directory. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/output/entry.h"
#include "cli/output/metadata.h"
#include "client/folder.h"

#include <string.h>

const struct poptOption stat_options[] = {
    INCLUDE_OPTIONS(json_option),
    INCLUDE_OPTIONS(past_options),
    POPT_TABLEEND,
};

struct subject {
    bool is_in_folder;
    struct usual_owners usual; /* of that folder */
};

static void
describe(struct knarr *knarr, const char *uri, knarr_found *found, struct subject *subject,
    struct knarr_result *result)
{
    (options.at ? past_stat : knarr_describe)(knarr, uri, found, subject, result);
}

/* We show the stored numbers, since this may not be the folder's machine. */
static bool
take_top(void *context, const struct knarr_entry *top)
{
    struct usual_owners *usual = &((struct subject *) context)->usual;

    *usual = usual_owners_parse(top->attributes);
    for (enum principal_kind kind = PRINCIPAL_USER; kind < PRINCIPAL_KINDS; kind++)
        usual->here[kind] = usual->stored[kind].id;
    return true;
}

/* A key that may not read the folder's top can still read the entry. The owner is then unknown. */
static struct subject
find_folder(struct knarr *knarr, const char *uri)
{
    struct subject subject = { .is_in_folder = false };
    struct folders folders = { NULL, 0 };
    struct knarr_result result;

    folders_ask(knarr, uri, FOLDER_LIST, &folders, &result);
    subject.is_in_folder = folders.count == 1 && call_uri_is_within(uri, folders.at->uri);
    if (subject.is_in_folder) {
        knarr_result_clear(&result);
        describe(knarr, folders.at->uri, take_top, &subject, &result);
    }
    knarr_result_clear(&result);
    folders_fini(&folders);
    return subject;
}

static bool
print_stat(void *context, const struct knarr_entry *entry)
{
    const struct subject *subject = context;
    struct metadata metadata = metadata_parse(entry, &subject->usual);
    struct json json = { stdout, false };

    if (options.json) {
        json_open(&json, NULL, '{');
        entry_json_members(&json, entry);
        if (subject->is_in_folder)
            metadata_json(&json, "metadata", &metadata);
        json_close(&json, '}');
        json_end(&json);
    } else {
        entry_details(entry, metadata.mode & ALLPERMS);
        if (subject->is_in_folder)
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
    struct subject subject;

    if (!past_connect(call, uri))
        return call->status;
    subject = find_folder(call->knarr, uri);
    describe(call->knarr, uri, print_stat, &subject, &result);
    return call_end(&result);
}
