/*
 * cp: copies files and directories on the server.
 *
 * The protocol has no request for a copy, so the content passes through the client.  A connection
 * carries a single transfer, so a second connection reads.  All reads of a file ask for the same
 * version.  If a client replaces the source, the copy fails and the target stays unchanged.
 */

#include "base/memory.h"
#include "base/names/uri.h"
#include "cli/knarr/described.h"
#include "cli/knarr/line/arguments.h"
#include "cli/knarr/line/several.h"
#include "cli/knarr/local.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/entry.h"
#include "cli/knarr/output/progress.h"
#include "cli/knarr/output/receipt.h"
#include "cli/knarr/repair/checked.h"

#include <stdlib.h>
#include <string.h>

struct copying {
    struct knarr *reader, *writer;
    struct knarr_wish wish;
    struct knarr_entry source; /* with the server's spelling of the URI, on the heap */
    char *target;
    enum exit_code code;
};

/* The transfer of a file. */
struct stream {
    struct knarr *reader;
    const char *uri;
    struct knarr_need need;
    struct knarr_result result; /* of the last read */
    struct progress progress;
    XXH3_state_t *hash;
    uint64_t offset;
    char *into;
};

static bool
take(void *context, const void *bytes, size_t length, uint64_t size)
{
    struct stream *self = context;

    (void) size;
    XXH3_128bits_update(self->hash, bytes, length);
    memcpy(self->into, bytes, length);
    self->into += length;
    return true;
}

static ssize_t
read_more(void *context, void *into, size_t room)
{
    struct stream *self = context;
    uint64_t got;

    self->into = into;
    if (self->result.version != 0 && self->offset == self->result.size)
        return checked_is_damaged(self->reader, self->uri, self->hash, &self->result) ? -1 : 0;
    if (knarr_get(self->reader, self->uri, self->offset, room, take, self, &self->need,
            &self->result) != KNARR_DONE)
        return -1;
    got = (uint64_t) (self->into - (char *) into);
    self->need.version = self->result.version;
    self->offset += got;
    progress_add(&self->progress, got);
    return (ssize_t) got;
}

/* The size of the entry may be out of date, so the upload announces no size. */
static void
copy_file(struct copying *self, const struct knarr_entry *entry, const char *to,
    struct knarr_result *result)
{
    struct stream stream = { .reader = self->reader,
        .uri = entry->uri,
        .hash = content_hash_new(),
        .need = { .consistency = KNARR_FRESH } };
    struct described source = { .attributes = "" };
    struct knarr_wish wish = self->wish;

    knarr_describe(self->reader, entry->uri, described_take, &source, result);
    knarr_result_clear(result);
    wish.attributes = source.attributes;
    if (*source.attributes) /* they must belong to the content */
        stream.need.version = source.entry.version;
    progress_begin(&stream.progress, local_name(entry->uri), entry->size);
    knarr_put(self->writer, to, KNARR_SIZE_UNKNOWN, read_more, &stream, &wish, result);
    progress_end(&stream.progress);
    XXH3_freeState(stream.hash);
    if (stream.result.outcome != KNARR_DONE) {
        knarr_result_clear(result);
        *result = stream.result;
    }
    receipt_print(to, result, self->source.is_directory);
}

/* Compares paths, because a file has several URIs.  The server refuses an invalid URI later. */
static bool
is_within(const char *uri, const char *outer_uri)
{
    const struct view account = view_of("a"),
                      user = view_of(options.user ? options.user : "default");
    char path[PATH_BYTES_MAX + 1], outer[PATH_BYTES_MAX + 1];
    struct report report;

    return uri_to_path(view_of(uri), account, user, path, &report) == DONE &&
        uri_to_path(view_of(outer_uri), account, user, outer, &report) == DONE &&
        (strcmp(path, outer) == 0 || path_is_under(view_of(path), view_of(outer)));
}

/* False: the server is gone. */
static bool
copy_entry(void *context, const struct knarr_entry *entry)
{
    struct copying *self = context;
    const char *below = entry_below(entry->uri, self->source.uri);
    const bool has_slash = !*below || self->target[strlen(self->target) - 1] == '/';
    char *joined = memory_print("%s%s%s", self->target, has_slash ? "" : "/", below);
    char *to = arguments_writable(joined);
    struct knarr_result result;
    bool has_failed;

    free(joined);
    if (is_within(to, self->source.uri)) { /* d/s into d: d/s/s/x would replace d/s/x */
        self->code = call_failed("%s is not copied: %s belongs to the source", entry->uri, to);
        free(to);
        return true;
    }
    self->wish.mode = entry->mode & 0777;
    if (entry->is_directory)
        knarr_mkdir(self->writer, to, &self->wish, &result);
    else
        copy_file(self, entry, to, &result);
    has_failed = result.outcome != KNARR_DONE &&
        !(entry->is_directory && strcmp(result.cause, "already_exists") == 0);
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
    const bool goes_into = *target &&
        (target[strlen(target) - 1] == '/' ||
            (!source->is_directory && !options.has_several && several_is_directory(call, target)));
    struct knarr_result result;

    self->target = goes_into ? several_join(target, source->uri) : memory_print("%s", target);
    if (source->is_directory && !options.recursive)
        return call_failed("%s is a directory; copy it with -r", source->uri);
    if (is_within(self->target, source->uri))
        return call_failed("%s cannot be copied to or into itself", source->uri);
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

static bool
keep_entry(void *kept, const struct knarr_entry *entry)
{
    struct knarr_entry *source = kept;

    *source = *entry;
    source->uri = memory_print("%s", entry->uri);
    return false;
}

static enum exit_code
run_cp(struct call *call)
{
    struct call second = { .command = call->command };
    struct copying self = { .code = EXIT_DONE };
    struct knarr_result result;
    enum exit_code code;

    if (!option_wish(call, &self.wish))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    if (!call_connect(&second))
        return second.status;
    self.writer = call->knarr;
    self.reader = second.knarr;
    knarr_stat(self.reader, call->arguments[0], keep_entry, &self.source, &result);
    code = self.source.uri ? copy_source(&self, call) : call_refused(&result);
    knarr_result_clear(&result);
    knarr_close(&second.knarr);
    free((void *) (uintptr_t) self.source.uri);
    free(self.target);
    return code;
}

static const struct poptOption cp_options[] = {
    { "recursive", 'r', POPT_ARG_NONE, &options.recursive, 0, "also directories with their content",
        NULL },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) change_options, 0, NULL, NULL },
    POPT_TABLEEND,
};

const struct command copy_commands[] = {
    { "cp", "URI... NEW-URI", "Copy files on the server; for local files, use put and get.",
        cp_options, 2, MANY, run_cp },
    { NULL, NULL, NULL, NULL, 0, 0, NULL },
};
