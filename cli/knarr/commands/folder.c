#include "cli/knarr/commands/folder.h"

#include "base/memory.h"
#include "cli/knarr/output/entry.h"
#include "cli/knarr/output/receipt.h"
#include "cli/knarr/source.h"
#include "cli/knarr/target.h"

#include <errno.h>
#include <fts.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

struct batch {
    struct knarr_file files[KNARR_BATCH_FILES];
    char *uris[KNARR_BATCH_FILES], *paths[KNARR_BATCH_FILES];
    size_t count;
};

struct folder {
    struct batch *batch;
    struct knarr *knarr;
    const char *from, *to;
    const struct knarr_wish *wish;
    const struct knarr_need *need;
    enum exit_code code;
    bool is_over; /* the server is gone */
};

/*
 * Prints the error.  A network error may concern only one file, for example a redirected file on a
 * dead backup, so a ping tells whether the server is gone.
 */
static void
note(struct folder *self, struct knarr_result *result)
{
    struct knarr_result ping;

    if (result->outcome != KNARR_DONE) {
        self->code = call_refused(result);
        self->is_over =
            strcmp(result->cause, "network") == 0 && knarr_ping(self->knarr, &ping) != KNARR_DONE;
    }
    knarr_result_clear(result);
}

static char *
join(const char *base, const char *below)
{
    size_t length = strlen(base);
    bool has_slash = length > 0 && base[length - 1] == '/';

    return *below ? memory_print("%s%s%s", base, has_slash ? "" : "/", below)
                  : memory_copy(base, length);
}

/* ---- batches ----------------------------------------------------------------------------- */

/* The batch takes `bytes`. */
static void
batch_add(struct batch *self, const char *path, struct knarr_file file)
{
    file.uri = self->uris[self->count] = memory_copy(file.uri, strlen(file.uri));
    self->paths[self->count] = memory_copy(path, strlen(path));
    self->files[self->count++] = file;
}

static void
batch_clear(struct batch *self)
{
    for (size_t i = 0; i < self->count; i++) {
        knarr_result_clear(&self->files[i].result);
        free(self->files[i].bytes);
        free(self->uris[i]);
        free(self->paths[i]);
    }
    self->count = 0;
}

/* ---- to the server ----------------------------------------------------------------------- */

static void
put_alone(struct folder *self, const char *file, const char *uri)
{
    struct knarr_wish wish = *self->wish;
    struct knarr_result result;
    struct source source;

    if (!source_open(&source, file)) {
        self->code = call_failed("%s cannot be read: %s", file, strerror(errno));
        return;
    }
    wish.mode = source.mode;
    source_put(&source, self->knarr, uri, &wish, &result);
    source_close(&source);
    receipt_print(uri, &result, true);
    note(self, &result);
}

static void
put_batch(struct folder *self)
{
    struct batch *batch = self->batch;

    if (!self->is_over)
        knarr_write_batch(self->knarr, batch->files, batch->count, self->wish);
    for (size_t i = 0; i < batch->count && !self->is_over; i++) {
        struct knarr_file *file = &batch->files[i];

        if (file->result.outcome == KNARR_RETRY && file->result.seq == 0) {
            put_alone(self, batch->paths[i], file->uri);
            continue;
        }
        receipt_print(file->uri, &file->result, true);
        note(self, &file->result);
    }
    batch_clear(batch);
}

/* False: the file is too large for a batch, or cannot be read. */
static bool
read_small(const char *path, struct knarr_file *file)
{
    struct source source;
    bool is_read = false;

    if (!source_open(&source, path))
        return false;
    if (source.size <= KNARR_BATCH_FILE_BYTES) {
        file->length = (size_t) source.size;
        file->mode = source.mode;
        file->bytes = memory_new(file->length + 1);
        is_read = source_read(&source, file->bytes);
    }
    source_close(&source);
    if (!is_read)
        free(file->bytes);
    return is_read;
}

static void
put_file(struct folder *self, const char *path, const char *uri)
{
    struct knarr_file file = { .uri = uri };

    if (read_small(path, &file))
        batch_add(self->batch, path, file);
    else
        put_alone(self, path, uri);
    if (self->batch->count == KNARR_BATCH_FILES)
        put_batch(self);
}

static void
put_directory(struct folder *self, const char *uri, mode_t mode)
{
    struct knarr_wish wish = *self->wish;
    struct knarr_result result;

    wish.mode = mode & 0777;
    knarr_mkdir(self->knarr, uri, &wish, &result);
    if (strcmp(result.cause, "already_exists") == 0)
        result.outcome = KNARR_DONE;
    note(self, &result);
}

static void
put_entry(struct folder *self, const FTSENT *entry)
{
    const char *below = entry->fts_path + strlen(self->from);
    char *uri;

    while (*below == '/')
        below++;
    uri = join(self->to, below);
    switch (entry->fts_info) {
    case FTS_D: put_directory(self, uri, entry->fts_statp->st_mode); break;
    case FTS_F: put_file(self, entry->fts_path, uri); break;
    case FTS_DP: break; /* the second visit of a directory */
    case FTS_DNR:
    case FTS_NS:
    case FTS_ERR:
        self->code =
            call_failed("%s cannot be read: %s", entry->fts_path, strerror(entry->fts_errno));
        break;
    default:
        self->code =
            call_failed("%s is passed over: it is neither a file nor a directory", entry->fts_path);
    }
    free(uri);
}

enum exit_code
folder_put(struct knarr *knarr, const char *directory, const char *uri,
    const struct knarr_wish *wish)
{
    struct folder self = { .knarr = knarr, .from = directory, .to = uri, .wish = wish };
    char *path = memory_copy(directory, strlen(directory));
    char *const roots[] = { path, NULL };
    FTS *walk = fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR | FTS_COMFOLLOW, NULL);
    const FTSENT *entry = walk ? fts_read(walk) : NULL;

    self.batch = memory_new(sizeof *self.batch);
    if (!walk)
        self.code = call_failed("%s cannot be read: %s", directory, strerror(errno));
    for (; entry && !self.is_over; entry = fts_read(walk))
        put_entry(&self, entry);
    put_batch(&self);
    free(self.batch);
    if (walk)
        fts_close(walk);
    free(path);
    return self.code;
}

/* ---- from the server --------------------------------------------------------------------- */

/* Never creates a file outside the named directory, whatever names the server sends. */
static bool
is_safe(const char *below)
{
    while (*below) {
        size_t length = strcspn(below, "/");

        if (length == 0 || (length == 1 && below[0] == '.') ||
            (length == 2 && below[0] == '.' && below[1] == '.'))
            return false;
        below += length;
        if (*below == '/' && *++below == '\0')
            return false;
    }
    return true;
}

/* Creates the missing directories above `path`, from the root down. */
static bool
make_directories(char *path, size_t root_length)
{
    for (char *at = path + root_length; *at; at++) {
        if (*at != '/' || at == path)
            continue;
        *at = '\0';
        if (mkdir(path, 0777) && errno != EEXIST)
            return false;
        *at = '/';
    }
    return true;
}

static void
get_alone(struct folder *self, const struct knarr_entry *entry, const char *path)
{
    struct knarr_result result;

    target_get(self->knarr, entry, path, self->need, &result);
    note(self, &result);
}

static void
get_batch(struct folder *self)
{
    struct batch *batch = self->batch;
    bool is_stored[KNARR_BATCH_FILES];

    if (!self->is_over) {
        knarr_read_batch(self->knarr, batch->files, batch->count, self->need);
        target_store_batch(batch->files, batch->paths, batch->count, is_stored);
    }
    for (size_t i = 0; i < batch->count && !self->is_over; i++)
        if (!is_stored[i])
            get_alone(self,
                &(struct knarr_entry){ .uri = batch->uris[i], .mode = batch->files[i].mode },
                batch->paths[i]);
    batch_clear(batch);
}

static void
get_file(struct folder *self, const struct knarr_entry *entry, const char *path)
{
    if (entry->size <= KNARR_BATCH_FILE_BYTES)
        batch_add(self->batch, path,
            (struct knarr_file){ .uri = entry->uri,
                .bytes = memory_new((size_t) entry->size + 1),
                .length = (size_t) entry->size,
                .mode = entry->mode });
    else
        get_alone(self, entry, path);
    if (self->batch->count == KNARR_BATCH_FILES)
        get_batch(self);
}

static bool
get_entry(void *context, const struct knarr_entry *entry)
{
    struct folder *self = context;
    const char *below = entry_below(entry->uri, self->from);
    char *path;

    if (below == entry->uri || !is_safe(below)) {
        self->code = call_failed("%s is passed over: it has no place here", entry->uri);
        return true;
    }
    path = join(self->to, below);
    if (!make_directories(path, strlen(self->to)) ||
        (entry->is_directory && mkdir(path, 0777) && errno != EEXIST))
        self->code = call_failed("%s cannot be made: %s", path, strerror(errno));
    else if (!entry->is_directory)
        get_file(self, entry, path);
    free(path);
    return !self->is_over;
}

enum exit_code
folder_get(struct knarr *knarr, const char *uri, const char *directory,
    const struct knarr_need *need)
{
    struct folder self = { .knarr = knarr, .from = uri, .to = directory, .need = need };
    struct knarr_result result;

    if (strcmp(directory, "-") == 0)
        return call_failed("a directory cannot be printed; name one to put it in");
    if (mkdir(directory, 0777) && errno != EEXIST)
        return call_failed("%s cannot be made: %s", directory, strerror(errno));
    self.batch = memory_new(sizeof *self.batch);
    if (knarr_list(knarr, uri, 0, true, get_entry, &self, &result) != KNARR_DONE)
        self.code = call_refused(&result);
    knarr_result_clear(&result);
    get_batch(&self);
    free(self.batch);
    return self.code;
}
