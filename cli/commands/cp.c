/* cp - copies files and directories on the server. */

#include "base/memory.h"
#include "base/names/uri.h"
#include "cli/commands/commands.h"
#include "cli/line/arguments.h"
#include "cli/line/call.h"
#include "cli/line/options.h"
#include "cli/line/several.h"
#include "cli/line/watched_path.h"
#include "cli/output/entry.h"
#include "cli/output/receipt.h"
#include "cli/output/terminal.h"
#include "client/mirror/relay.h"
#include "client/put.h"
#include "client/tree/local.h"

#include <stdlib.h>
#include <string.h>

struct copying {
    struct call *call;
    struct knarr *reader, *writer;
    struct knarr_write_options write_options;
    struct knarr_entry source; /* with the server's spelling of the URI, on the heap */
    char *target;
    enum exit_code code;
};

/*
 * Copy a file with its attributes.  The size of the entry may be out of date, so the upload
 * announces no size.
 */
static void
copy_file(struct copying *self, const struct knarr_entry *entry, const char *to,
    struct knarr_result *result)
{
    struct progress progress = { .label = NULL };
    const struct frontend frontend = terminal_frontend(&progress);
    struct relay relay = { self->reader, entry->uri,
        { .consistency = KNARR_FRESH, .verifies = true }, .frontend = &frontend };
    struct described source = { .attributes = "" };
    struct knarr_write_options write_options = self->write_options;

    knarr_describe(self->reader, entry->uri, described_take, &source, result);
    knarr_result_clear(result);
    write_options.attributes = source.attributes;
    if (*source.attributes) /* they must belong to the content */
        relay.read_options.version = source.entry.version;
    progress_begin(&progress, local_name(entry->uri), entry->size);
    source.entry.uri = entry->uri;
    if (!put_copy(self->writer, to, &source.entry, &write_options, result))
        relay_put(&relay, self->writer, to, &write_options, result);
    progress_end(&progress);
    receipt_print(to, result, self->source.is_directory);
}

/* Copy a file, or create a directory.  False: the server is gone. */
static bool
copy_entry(void *context, const struct knarr_entry *entry)
{
    struct copying *self = context;
    const char *below = entry_below(entry->uri, self->source.uri);
    const bool has_slash = !*below || self->target[strlen(self->target) - 1] == '/';
    char *joined = memory_print("%s%s%s", self->target, has_slash ? "" : "/", below);
    char *to = arguments_writable(joined);
    struct knarr_result result;
    bool merges_directories, has_failed;

    free(joined);
    if (call_uri_is_within(to, self->source.uri)) { /* d/s into d: d/s/s/x would replace d/s/x */
        self->code = call_failed("%s is not copied: %s belongs to the source", entry->uri, to);
        free(to);
        return true;
    }
    self->write_options.mode = entry->mode & 0777;
    if (entry->is_directory)
        knarr_mkdir(self->writer, to, &self->write_options, &result);
    else
        copy_file(self, entry, to, &result);
    merges_directories = entry->is_directory && strcmp(result.cause, "already_exists") == 0 &&
        (!*below || several_is_directory(self->call, to));
    has_failed = result.outcome != KNARR_DONE && !merges_directories;
    if (has_failed)
        self->code = call_refused(&result);
    knarr_result_clear(&result);
    free(to);
    return !has_failed || knarr_ping(self->writer, &result) == KNARR_DONE;
}

static enum exit_code
copy_source(struct copying *self, struct call *call)
{
    const struct knarr_entry *source = &self->source;
    const char *target = call->arguments[1];
    const bool has_final_slash = *target && target[strlen(target) - 1] == '/';
    const bool is_single_file = !source->is_directory && !options.has_several;
    const bool goes_into =
        has_final_slash || (*target && is_single_file && several_is_directory(call, target));
    struct knarr_result result;

    self->target = goes_into ? several_join(target, source->uri) : memory_print("%s", target);
    if (source->is_directory && !options.recursive)
        return call_failed("%s is a directory; copy it with -r",
            watched_path_name(source->uri).text);
    if (call_uri_is_within(self->target, source->uri))
        return call_failed("%s cannot be copied to or into itself", source->uri);
    if (several_lacks_bucket(call, self->target))
        return several_refuse_bucket(self->target);
    if (strcmp(local_name(self->target), "~") == 0 && (goes_into || options.has_several) &&
        call_uri_is_within("viking://~", self->target))
        return call_failed("%s is not copied: %s is your own directory", source->uri, self->target);
    copy_entry(self, source);
    if (!source->is_directory || self->code != EXIT_DONE)
        return self->code;
    if (!several_is_directory(call, self->target))
        return call_failed("%s is a file, but the target must be a directory", self->target);
    if (knarr_list(self->reader, source->uri, 0, true, copy_entry, self, &result) != KNARR_DONE)
        self->code = call_refused(&result);
    knarr_result_clear(&result);
    return self->code;
}

enum exit_code
run_cp(struct call *call)
{
    struct call second = { .command = call->command };
    struct copying self = { .call = call, .code = EXIT_DONE };
    struct knarr_result result;
    enum exit_code code;

    if (!options_for_write(call, &self.write_options))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    if (!call_connect(&second))
        return second.status;
    self.writer = call->knarr;
    self.reader = second.knarr;
    knarr_stat(self.reader, call->arguments[0], call_copy_entry_and_uri, &self.source, &result);
    code = self.source.uri ? copy_source(&self, call) : call_refused(&result);
    knarr_result_clear(&result);
    knarr_close(&second.knarr);
    call_free_uri(&self.source);
    free(self.target);
    return code;
}

const struct poptOption cp_options[] = {
    { "recursive", 'r', POPT_ARG_NONE, &options.recursive, 0,
        "copy directories with everything in them", NULL },
    INCLUDE_OPTIONS(change_options),
    POPT_TABLEEND,
};
