#include "gateway/files/copy.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "client/change.h"
#include "client/described.h"
#include "client/put.h"
#include "gateway/core/context.h"
#include "gateway/files/staging.h"
#include "gateway/server/presence.h"
#include "gateway/server/reader.h"
#include "gateway/server/sessions.h"
#include "gateway/users/access.h"
#include "gateway/wire/text.h"

struct tree_copy {
    struct request *request;
    struct copy *copy;
    char *from, *to;
    const char *into; /* the URI of the growing copy */
    struct bulk bulk; /* that fills it */
    struct knarr_result *result;
    bool is_directory;
    uint32_t mode;
};

static struct knarr_write_options
options_of(const struct copy *copy, enum knarr_write_mode how, uint32_t mode)
{
    struct knarr_write_options options = { 0 };

    if (copy->options)
        options = *copy->options;
    options.how = how;
    options.mode = mode;
    return options;
}

/* ---- a file -------------------------------------------------------------------------------- */

/* Read and write the content.  The two overlap, so the reads need a second session. */
static void
stream_file(struct request *request, const struct knarr_entry *source, const char *to,
    const struct knarr_write_options *options, struct knarr_result *result)
{
    struct sessions *sessions = request->gateway->sessions;
    const struct identity *who = &request->identity;
    struct reader reader = { .knarr = session_take_for(sessions, who, result),
        .uri = source->uri,
        .length = source->size,
        .size = source->size,
        .version = *source->attributes ? source->version : 0 };

    if (!reader.knarr)
        return;
    knarr_put(request->knarr, to, source->size, reader_more, &reader, options, result);
    if (reader.result.outcome != KNARR_DONE) { /* the cause of the aborted write */
        knarr_result_clear(result);
        *result = reader.result;
    }
    session_return(sessions, &reader.knarr, who->account, who->user);
}

static bool
copy_file(struct request *request, const char *from, const char *to,
    struct knarr_write_options options, struct knarr_result *result)
{
    struct described source = { .attributes = "" };

    if (knarr_describe(request->knarr, from, described_take, &source, result) != KNARR_DONE)
        return false;
    source.entry.uri = from;
    source.entry.attributes = options.attributes = source.attributes;
    if (!put_copy(request->knarr, to, &source.entry, &options, result))
        stream_file(request, &source.entry, to, &options, result);
    return result->outcome == KNARR_DONE;
}

/* A copy in a batch. */
struct file_copy {
    struct bulk *bulk;
    char *from;
    struct knarr_write_options options;
};

static void
on_copied(void *context, struct batch_answer *answer)
{
    AUTO_FREE struct file_copy *self = context;
    struct knarr_result *result = &answer->result;

    if (result->outcome != KNARR_DONE && result->seq == 0 && !self->bulk->failed_uri) {
        knarr_result_clear(result);
        copy_file(self->bulk->request, self->from, answer->uri, self->options, result);
    }
    self->bulk->copied_files += bulk_note(self->bulk, self->from, result);
    free(self->from);
}

bool
copy_in_bulk(struct bulk *bulk, const char *from, const char *to,
    const struct knarr_write_options *given)
{
    struct file_copy *self = memory_new(sizeof *self);
    struct knarr_write_options options = *given;
    struct described source = { .attributes = "" };
    struct knarr_result result;

    *self = (struct file_copy){ bulk, view_dup(view_of(from)), options };
    knarr_describe(bulk->request->knarr, from, described_take, &source, &result);
    knarr_result_clear(&result);
    source.entry.uri = from;
    options.attributes = source.attributes;
    if (!batch_add_copy(bulk->batch, &source.entry, to, &options, on_copied, self)) {
        bulk_run(bulk); /* its directory may still be in the batch */
        on_copied(self, &(struct batch_answer){ .uri = to, .result.outcome = KNARR_RETRY });
    }
    return !bulk->failed_uri;
}

/* ---- a directory --------------------------------------------------------------------------- */

static bool
is_below(const char *uri, const char *directory)
{
    const size_t length = strlen(directory);

    return strncmp(uri, directory, length) == 0 &&
        (uri[length] == '/' || !uri[length] || text_ends_with_slash(directory)); /* "viking://" */
}

bool
copy_overlaps(const char *from, const char *to)
{
    return is_below(from, to) || is_below(to, from);
}

char *
copy_writable(const struct request *request, const char *uri)
{
    char *canonical = request_canonical(request, uri), *escaped;
    struct report report;
    const bool needs_percent =
        strstr(uri, "%25") && request_may_create(request, canonical, URI_FILE, &report) != DONE;

    if ((!strchr(canonical, '?') && !needs_percent) || strchr(uri, '?'))
        return canonical;
    escaped = writable_uri("", canonical);
    free(canonical);
    return escaped;
}

static bool
copy_entry(void *context, const struct knarr_entry *entry)
{
    struct tree_copy *self = context;
    const struct knarr_write_options options = { .acks = KNARR_ACKS_NONE, .mode = entry->mode };
    /* Begins with a slash. For viking:// and s3://, that slash is the end of the source's URI. */
    const char *below = entry->uri + strlen(self->from) - text_ends_with_slash(self->from);
    AUTO_FREE char *to = writable_uri(self->into, below);

    if (!entry->is_directory)
        return copy_in_bulk(&self->bulk, entry->uri, to, &options);
    const struct message request = mkdir_message(to, &options);

    return bulk_add(&self->bulk, &request, nullptr);
}

static void
fill_staged(struct tree_copy *self, bool is_directory)
{
    const struct knarr_write_options options = { .acks = KNARR_ACKS_NONE, .mode = self->mode };
    struct knarr_result listed;

    if (!is_directory) {
        self->copy->files = copy_file(self->request, self->from, self->into, options, self->result);
        return;
    }
    if (knarr_mkdir(self->request->knarr, self->into, &options, self->result) != KNARR_DONE ||
        self->copy->is_shallow)
        return;
    knarr_result_clear(self->result);
    bulk_init(&self->bulk, self->request);
    access_list(self->request, self->request->knarr, self->from, 0, true, copy_entry, self,
        &listed);
    bulk_note(&self->bulk, self->from, &listed);
    bulk_end(&self->bulk, self->result);
    self->copy->files = self->bulk.copied_files;
}

/* Copy to a name beside the target, then rename the copy. */
static enum knarr_outcome
copy_staged(struct tree_copy *self, bool is_directory)
{
    const struct knarr_write_options options = options_of(self->copy, KNARR_REPLACE, 0);
    struct staging staging;

    if (staging_begin(self->request, &staging, self->to, NULL, self->result) != KNARR_DONE)
        return self->result->outcome;
    self->into = staging.source;
    fill_staged(self, is_directory);
    if (self->result->outcome == KNARR_DONE) {
        knarr_result_clear(self->result);
        staging_commit(self->request, &staging, self->copy->replaces, &options, self->result);
    }
    staging_end(self->request, &staging);
    return self->result->outcome;
}

/* ---- all --------------------------------------------------------------------------------- */

static bool
on_source(void *context, const struct knarr_entry *entry)
{
    struct tree_copy *self = context;

    self->is_directory = entry->is_directory;
    self->mode = entry->mode;
    return true;
}

/*
 * Return true if the copy replaces a directory.  A file can replace a file directly, but not a
 * directory.
 */
static bool
replaces_directory(struct tree_copy *self)
{
    struct knarr_result result;
    const enum presence presence =
        self->copy->replaces ? presence_of(self->request->knarr, self->to, &result) : IS_ABSENT;

    if (presence == IS_UNKNOWN)
        knarr_result_clear(&result);
    return presence == IS_DIRECTORY;
}

static enum knarr_outcome
copy_all(struct tree_copy *self)
{
    const struct copy *copy = self->copy;
    struct knarr_write_options options;

    if (knarr_stat(self->request->knarr, self->from, on_source, self, self->result) != KNARR_DONE)
        return self->result->outcome;
    if (self->is_directory || replaces_directory(self)) {
        knarr_result_clear(self->result);
        return copy_staged(self, self->is_directory);
    }
    options = options_of(copy, copy->replaces ? KNARR_REPLACE : KNARR_CREATE, self->mode);
    self->copy->files = copy_file(self->request, self->from, self->to, options, self->result);
    return self->result->outcome;
}

enum knarr_outcome
copy_tree(struct request *request, struct copy *copy, struct knarr_result *result)
{
    struct tree_copy self = { .request = request, .copy = copy, .result = result };

    self.from = request_canonical(request, copy->from);
    self.to = copy_writable(request, copy->to);
    copy_all(&self);
    free(self.from);
    free(self.to);
    return result->outcome;
}
