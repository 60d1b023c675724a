#include "gateway/files/copy.h"

#include "base/memory.h"
#include "client/put.h"
#include "gateway/core/context.h"
#include "gateway/files/staging.h"
#include "gateway/server/presence.h"
#include "gateway/server/reader.h"
#include "gateway/server/sessions.h"
#include "gateway/users/access.h"
#include "gateway/wire/text.h"

#include <stdio.h>

struct tree_copy {
    struct request *request;
    struct copy *copy;
    char *from, *to;
    struct knarr *source; /* a second session, because reads and writes overlap */
    const char *into;     /* the URI of the growing copy */
    struct knarr_result *result;
    bool is_directory;
    uint32_t mode;
    uint64_t size;
    uint64_t version; /* of the file being copied */
    char attributes[KNARR_ATTRIBUTES_BYTES + 1];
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

static bool
on_attributes(void *context, const struct knarr_entry *entry)
{
    struct tree_copy *self = context;

    snprintf(self->attributes, sizeof self->attributes, "%s", entry->attributes);
    self->version = entry->version;
    return true;
}

static enum knarr_outcome
copy_file(struct tree_copy *self, const char *from, const char *to, uint64_t size,
    const struct knarr_write_options *options)
{
    struct reader reader = { .knarr = self->source, .uri = from, .length = size, .size = size };
    struct knarr_write_options described = *options;

    if (knarr_describe(self->source, from, on_attributes, self, self->result) != KNARR_DONE)
        return self->result->outcome;
    described.attributes = self->attributes;
    reader.version = *self->attributes ? self->version : 0;
    if (!put_copy(self->request->knarr, to,
            &(struct knarr_entry){ .uri = from, .size = size, .version = self->version },
            &described, self->result))
        knarr_put(self->request->knarr, to, size, reader_more, &reader, &described, self->result);
    if (reader.result.outcome != KNARR_DONE) { /* the cause of the aborted write */
        knarr_result_clear(self->result);
        *self->result = reader.result;
    }
    self->copy->files += self->result->outcome == KNARR_DONE;
    return self->result->outcome;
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
    char *to = writable_uri(self->into, below);

    knarr_result_clear(self->result);
    if (entry->is_directory)
        knarr_mkdir(self->request->knarr, to, &options, self->result);
    else
        copy_file(self, entry->uri, to, entry->size, &options);
    free(to);
    return self->result->outcome == KNARR_DONE;
}

static void
fill_staged(struct tree_copy *self, bool is_directory)
{
    const struct knarr_write_options options = { .acks = KNARR_ACKS_NONE, .mode = self->mode };
    struct knarr_result listed;

    if (!is_directory) {
        copy_file(self, self->from, self->into, self->size, &options);
        return;
    }
    if (knarr_mkdir(self->request->knarr, self->into, &options, self->result) != KNARR_DONE ||
        self->copy->is_shallow)
        return;
    access_list(self->request, self->source, self->from, 0, true, copy_entry, self, &listed);
    if (self->result->outcome == KNARR_DONE && listed.outcome != KNARR_DONE)
        *self->result = listed;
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
    self->size = entry->size;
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
        self->copy->replaces ? presence_of(self->source, self->to, &result) : IS_ABSENT;

    if (presence == IS_UNKNOWN)
        knarr_result_clear(&result);
    return presence == IS_DIRECTORY;
}

static enum knarr_outcome
copy_all(struct tree_copy *self)
{
    const struct copy *copy = self->copy;
    struct knarr_write_options options;

    if (knarr_stat(self->source, self->from, on_source, self, self->result) != KNARR_DONE)
        return self->result->outcome;
    if (self->is_directory || replaces_directory(self)) {
        knarr_result_clear(self->result);
        return copy_staged(self, self->is_directory);
    }
    options = options_of(copy, copy->replaces ? KNARR_REPLACE : KNARR_CREATE, self->mode);
    return copy_file(self, self->from, self->to, self->size, &options);
}

enum knarr_outcome
copy_tree(struct request *request, struct copy *copy, struct knarr_result *result)
{
    struct tree_copy self = { .request = request, .copy = copy, .result = result };
    struct sessions *sessions = request->gateway->sessions;
    const struct identity *who = &request->identity;

    self.source = session_take_for(sessions, who, result);
    if (!self.source)
        return result->outcome;
    self.from = request_canonical(request, copy->from);
    self.to = copy_writable(request, copy->to);
    copy_all(&self);
    free(self.from);
    free(self.to);
    session_return(sessions, &self.source, who->account, who->user);
    return result->outcome;
}
