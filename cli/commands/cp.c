/* cp - copies files and directories on the server. */

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/names/uri.h"
#include "cli/commands/commands.h"
#include "cli/line/arguments.h"
#include "cli/line/call.h"
#include "cli/line/options.h"
#include "cli/line/pending.h"
#include "cli/line/several.h"
#include "cli/line/watched_path.h"
#include "cli/output/entry.h"
#include "cli/output/receipt.h"
#include "cli/output/terminal.h"
#include "client/change.h"
#include "client/mirror/relay.h"
#include "client/put.h"
#include "client/tree/local.h"

#include <stdlib.h>
#include <string.h>

struct copying {
    struct call *call;
    struct knarr_write_options write_options;
    struct knarr_entry source; /* with the server's spelling of the URI, on the heap */
    char *target;
    enum exit_code code;
};

struct file_copy {
    struct knarr_write_options write_options;
    bool is_in_tree;
    char from[];
};

static enum exit_code
end_file(const struct file_copy *self, const char *to, struct knarr_result *result)
{
    receipt_print(to, result, self->is_in_tree);
    return call_end(result);
}

/* Copy a file with its attributes.  Its size may change, so the upload announces none. */
static enum exit_code
copy_alone(struct call *call, const struct file_copy *self, const char *to)
{
    struct progress progress = { .label = NULL };
    const struct frontend frontend = terminal_frontend(&progress);
    struct relay relay = { session_duplicate(call->knarr), self->from,
        { .consistency = KNARR_FRESH, .verifies = true }, .frontend = &frontend };
    struct described source = { .attributes = "" };
    struct knarr_write_options write_options = self->write_options;
    struct knarr_result result;

    knarr_describe(call->knarr, self->from, described_take, &source, &result);
    knarr_result_clear(&result);
    write_options.attributes = source.attributes;
    if (*source.attributes) /* they must belong to the content */
        relay.read_options.version = source.entry.version;
    progress_begin(&progress, local_name(self->from), source.entry.size);
    source.entry.uri = self->from;
    if (!put_copy(call->knarr, to, &source.entry, &write_options, &result))
        relay_put(&relay, call->knarr, to, &write_options, &result);
    progress_end(&progress);
    knarr_close(&relay.reader);
    return end_file(self, to, &result);
}

static enum exit_code
on_copied(struct call *call, const void *context, struct batch_answer *answer)
{
    if (answer->result.outcome == KNARR_DONE || answer->result.seq > 0)
        return end_file(context, answer->uri, &answer->result);
    knarr_result_clear(&answer->result);
    return copy_alone(call, context, answer->uri);
}

/* Return true if the copy is in the batch. */
static bool
copy_later(struct call *call, const struct file_copy *self, size_t size, const char *to)
{
    struct described source = { .attributes = "" };
    struct knarr_write_options write_options = self->write_options;
    struct knarr_result result;

    knarr_describe(call->knarr, self->from, described_take, &source, &result);
    knarr_result_clear(&result);
    write_options.attributes = source.attributes;
    source.entry.uri = self->from;
    return pending_add_copy(call, &source.entry, to, &write_options, on_copied,
        memory_copy(self, size));
}

static void
copy_file(struct copying *self, const char *from, const char *to)
{
    const size_t size = sizeof(struct file_copy) + strlen(from) + 1;
    AUTO_FREE struct file_copy *file = memory_new(size);
    const bool is_one_of_many = self->source.is_directory || options.has_several;

    file->write_options = self->write_options;
    file->is_in_tree = self->source.is_directory;
    memcpy(file->from, from, strlen(from) + 1);
    if (is_one_of_many && copy_later(self->call, file, size, to))
        return;
    if (!pending_run(self->call) || copy_alone(self->call, file, to) == EXIT_DONE)
        return;
    self->code = EXIT_FAILED;
    pending_check_server(self->call);
}

/* A directory that exists is merged with its source. */
static enum exit_code
on_made(struct call *call, const void *, struct batch_answer *answer)
{
    if (strcmp(answer->result.cause, "already_exists") == 0 &&
        several_is_directory(call, answer->uri))
        answer->result.outcome = KNARR_DONE;
    return call_end(&answer->result);
}

/* The top comes alone, because its failure would be that of every file. */
static void
make_top(struct copying *self, const char *to)
{
    struct knarr_result result;

    knarr_mkdir(self->call->knarr, to, &self->write_options, &result);
    if (strcmp(result.cause, "already_exists") == 0)
        result.outcome = KNARR_DONE;
    self->code = call_end(&result);
}

/* Copy a file, or create a directory.  False: the server is gone. */
static bool
copy_entry(void *context, const struct knarr_entry *entry)
{
    struct copying *self = context;
    const char *below = entry_below(entry->uri, self->source.uri);
    const bool has_slash = !*below || self->target[strlen(self->target) - 1] == '/';
    AUTO_FREE char *joined = memory_print("%s%s%s", self->target, has_slash ? "" : "/", below);
    AUTO_FREE char *to = arguments_writable(joined);

    self->write_options.mode = entry->mode & 0777;
    if (call_uri_is_within(to, self->source.uri)) { /* d/s into d: d/s/s/x would replace d/s/x */
        pending_run(self->call);
        self->code = call_failed("%s is not copied: %s belongs to the source", entry->uri, to);
    } else if (!entry->is_directory) {
        copy_file(self, entry->uri, to);
    } else if (!*below) {
        make_top(self, to);
    } else {
        const struct message request = mkdir_message(to, &self->write_options);

        pending_add(self->call, &request, nullptr, on_made, nullptr);
    }
    return !pending_has_lost_server();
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
    const bool is_into_itself = call_uri_is_within(self->target, source->uri);
    const bool lacks_bucket = several_lacks_bucket(call, self->target);
    const bool is_home = strcmp(local_name(self->target), "~") == 0 &&
        (goes_into || options.has_several) && call_uri_is_within("viking://~", self->target);

    if ((source->is_directory || is_into_itself || lacks_bucket || is_home) && !pending_run(call))
        return EXIT_FAILED;
    if (source->is_directory && !options.recursive)
        return call_failed("%s is a directory; copy it with -r",
            watched_path_name(source->uri).text);
    if (is_into_itself)
        return call_failed("%s cannot be copied to or into itself", source->uri);
    if (lacks_bucket)
        return several_refuse_bucket(self->target);
    if (is_home)
        return call_failed("%s is not copied: %s is your own directory", source->uri, self->target);
    copy_entry(self, source);
    if (!source->is_directory || self->code != EXIT_DONE)
        return self->code;
    if (!several_is_directory(call, self->target))
        return call_failed("%s is a file, but the target must be a directory", self->target);
    knarr_list(call->knarr, source->uri, 0, true, copy_entry, self, &result);
    /* A later source may be among the copies, so they must not stay pending. */
    if (pending_run(call) && result.outcome != KNARR_DONE)
        self->code = call_refused(&result);
    knarr_result_clear(&result);
    return self->code;
}

enum exit_code
run_cp(struct call *call)
{
    struct copying self = { .call = call, .code = EXIT_DONE };
    struct knarr_result result;
    enum exit_code code;

    if (!options_for_write(call, &self.write_options))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    knarr_stat(call->knarr, call->arguments[0], call_copy_entry_and_uri, &self.source, &result);
    if (self.source.uri)
        code = copy_source(&self, call);
    else
        code = pending_run(call) ? call_refused(&result) : EXIT_FAILED;
    knarr_result_clear(&result);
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
