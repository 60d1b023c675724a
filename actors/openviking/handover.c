#include "actors/openviking/handover.h"

#include "actors/openviking/global.h"
#include "actors/openviking/synclog.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/names/object.h"
#include "conf/conf.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#define uthash_malloc(bytes) memory_new(bytes)
#include <uthash.h>

enum {
    PAGE_ROWS = 1024,
    BATCH_DIRECTORIES = 256, /* for each commit of the catalog */
};

struct directory {
    UT_hash_handle hh;
    char path[];
};

struct handover {
    const struct handover_args *args;
    struct directory *directories; /* in the order of discovery; grows while logs are written */
    char last[PATH_BYTES_MAX + 1]; /* the last row of a page */

    /* The current log. */
    struct metafile log;
    struct metafile_draft draft;
    bool has_draft;
    uint64_t whole, whole_seq; /* a bit for each backup that lacks the whole directory */
    unsigned source;           /* the backup whose rows are read; backup_count: the listing */
    enum outcome outcome;
    struct report report;
};

static bool
is_late(const struct handover *self)
{
    return clock_ms() >= self->args->until_ms;
}

static enum outcome
sync_logs(const struct metafile_home *primary, bool is_careless, struct report *report)
{
    if (is_careless || primary->root < 0 || disk->syncfs(primary->root) == 0)
        return DONE;
    return report_errno(report, errno, "cannot sync the logs for OpenViking");
}

/* ---- directories with pending paths ------------------------------------------------------ */

static void
add_directory(struct handover *self, struct view path)
{
    struct directory *directory;

    HASH_FIND(hh, self->directories, path.at, path.length, directory);
    if (directory || path_is_in_buckets(path))
        return;
    directory = memory_new(sizeof *directory + path.length + 1);
    memcpy(directory->path, path.at, path.length);
    HASH_ADD_KEYPTR(hh, self->directories, directory->path, path.length, directory);
}

/* A comparison of the root is no pending change, and a list of all files would take too long. */
static void
add_directories_of(void *context, const struct catalog_pending *pending_row)
{
    struct handover *self = context;

    strcpy(self->last, pending_row->path);
    if (!pending_row->path[1])
        return;
    add_directory(self, path_parent(view_of(pending_row->path)));
    if (pending_row->kind == SYNC_TREE)
        add_directory(self, view_of(pending_row->path));
}

/* False: the time is over. */
static bool
find_directories(struct handover *self)
{
    const struct handover_args *args = self->args;
    char after[PATH_BYTES_MAX + 1];

    for (unsigned b = 0; b < args->backup_count; b++) {
        after[0] = '\0';
        while (catalog_pending_by_path(args->catalog, args->backups[b].id, "/", after, PAGE_ROWS,
                   add_directories_of, self) == PAGE_ROWS) {
            if (is_late(self))
                return false;
            strcpy(after, self->last);
        }
    }
    return true;
}

/* Finds the backups for which the directory, or a directory above, is pending as a tree. */
static void
find_whole(struct handover *self)
{
    const struct handover_args *args = self->args;
    char *path = view_dup(view_of(self->log.directory));
    struct catalog_pending pending_row;

    self->whole = self->whole_seq = 0;
    for (size_t length = strlen(path); length > 1; length = path_parent(view_of(path)).length) {
        path[length] = '\0';
        for (unsigned b = 0; b < args->backup_count; b++)
            if (catalog_pending_get(args->catalog, args->backups[b].id, path, &pending_row) &&
                pending_row.kind == SYNC_TREE) {
                self->whole |= UINT64_C(1) << b;
                self->whole_seq =
                    pending_row.seq > self->whole_seq ? pending_row.seq : self->whole_seq;
            }
    }
    free(path);
}

/* ---- one entry ----------------------------------------------------------------------------- */

/* The rows of all backups for a path. */
struct pending {
    uint64_t seq, backups; /* a bit for each backup that lacks the path */
    bool is_tree, removes;
    struct synclog_copy copies[BACKUPS_MAX];
};

/* False: the rows of an earlier backup have led to this path already. */
static bool
find_pending(const struct handover *self, const char *path, struct pending *pending)
{
    const struct handover_args *args = self->args;
    struct catalog_pending pending_row;

    for (unsigned b = 0; b < args->backup_count; b++) {
        if (!catalog_pending_get(args->catalog, args->backups[b].id, path, &pending_row))
            continue;
        if (b < self->source)
            return false;
        pending->seq = pending_row.seq > pending->seq ? pending_row.seq : pending->seq;
        pending->backups |= UINT64_C(1) << b;
        pending->is_tree |= pending_row.kind != SYNC_PATH;
        pending->removes |= pending_row.removes;
        pending->copies[b].retry_failures = pending_row.failures;
        pending->copies[b].is_quarantined = pending_row.backoff_until_ms > 0;
    }
    if (!pending->backups)
        pending->seq = self->whole_seq;
    pending->backups |= self->whole;
    return true;
}

static void
append(struct handover *self, const char *text)
{
    if (self->outcome == DONE)
        self->outcome = metafile_append(&self->draft, view_of(text), &self->report);
}

static void
append_entry(struct handover *self, const char *key, const struct synclog_entry *entry,
    struct pending *pending)
{
    char *op = synclog_print_op(entry);
    char *text = memory_print("%s%s:{\"latest_seq\":%" PRIu64
                              ",\"primary_committed\":true,\"op\":%s,\"backends\":{",
        self->has_draft ? "," : "{\"entries\":{", key, pending->seq, op);

    if (!self->has_draft)
        self->outcome = metafile_begin(&self->log, &self->draft, &self->report);
    self->has_draft = true;
    append(self, text);
    for (unsigned b = 0; b < self->args->backup_count; b++) {
        pending->copies[b].acked_seq = pending->backups >> b & 1 ? 0 : pending->seq;
        free(text);
        text = synclog_print_copy(self->args->backups[b].name, &pending->copies[b]);
        append(self, b > 0 ? "," : "");
        append(self, text);
    }
    append(self, "}}");
    free(text);
    free(op);
}

/* `found` is NULL if the primary does not have the path. */
static void
write_entry(struct handover *self, const char *path, const struct entry *found,
    struct pending *pending)
{
    char *key = synclog_print_name(path_name(view_of(path)).at); /* NULL: not UTF-8 */
    struct synclog_entry entry = { .op = pending->is_tree ? OP_REMOVE_ALL : OP_REMOVE };

    if (found)
        entry = (struct synclog_entry){ .op = found->is_directory ? OP_MKDIR : OP_SYNC_FILE,
            .size = found->size,
            .mode = found->mode };
    /* Without a recorded removal, the backup may have the last copy of a missing file. */
    if (key && (found || pending->removes))
        append_entry(self, key, &entry, pending);
    free(key);
}

static bool
goes_on(struct handover *self)
{
    return self->outcome == DONE && !is_late(self);
}

static void
on_row(void *context, const struct catalog_pending *pending_row)
{
    struct handover *self = context;
    const struct metafile_home *primary = self->args->primary;
    struct pending pending = { .seq = 0 };
    struct report report;
    struct entry found;
    enum outcome outcome;

    if (!goes_on(self) || !find_pending(self, pending_row->path, &pending))
        return;
    outcome = backend_look(primary->kind, primary->backend, pending_row->path, &found, &report);
    if (outcome == DONE) {
        write_entry(self, pending_row->path, &found, &pending);
    } else if (outcome == RETRY) {
        self->outcome = outcome;
        self->report = report;
    } else if (cause_is_absent(report.cause)) { /* after another refusal, the file may exist */
        write_entry(self, pending_row->path, NULL, &pending);
    }
}

static bool
on_listed(void *context, const char *name, const struct entry *found)
{
    struct handover *self = context;
    char *path = memory_print("%s/%s", self->log.directory, name);
    struct pending pending = { .seq = 0 };

    if (!path_flaw(view_of(path)) && !path_is_internal(view_of(path))) {
        if (find_pending(self, path, &pending))
            write_entry(self, path, found, &pending);
        if (found->is_directory)
            add_directory(self, view_of(path));
    }
    free(path);
    return goes_on(self);
}

/* ---- one log -------------------------------------------------------------------------------- */

static void
write_entries(struct handover *self)
{
    const struct handover_args *args = self->args;
    char from[CATALOG_FROM_BYTES];
    struct report report;

    for (self->source = 0; self->source < args->backup_count; self->source++) {
        from[0] = '\0';
        do
            catalog_pending_in(args->catalog, args->backups[self->source].id, self->log.directory,
                from, PAGE_ROWS, on_row, self);
        while (from[0] && goes_on(self));
    }
    /* REFUSED: the path is no directory, or OpenViking cannot list the directory either. */
    if (self->whole && goes_on(self) &&
        backend_each(args->primary->kind, args->primary->backend, self->log.directory, on_listed,
            self, &report) == RETRY &&
        self->outcome == DONE) {
        self->outcome = RETRY;
        self->report = report;
    }
}

static enum outcome
place_log(struct handover *self)
{
    enum outcome outcome = metafile_end(&self->draft, &self->report);

    if (outcome == DONE)
        outcome = metafile_place(&self->log, &self->report);
    if (outcome == DONE || self->report.cause != CAUSE_IS_A_DIRECTORY)
        return outcome;
    metafile_give_up(&self->log, CAUSE_DAMAGED, "it is a directory");
    return metafile_place(&self->log, &self->report);
}

/* A directory that no longer exists needs no log. */
static enum outcome
write_log(struct handover *self, const char *directory)
{
    self->log = (struct metafile){ self->args->primary, directory, SYNC_LOG };
    self->has_draft = false;
    self->outcome = DONE;
    find_whole(self);
    write_entries(self);
    if (self->has_draft) {
        append(self, "}}");
        if (goes_on(self))
            self->outcome = place_log(self);
        metafile_drop(&self->draft);
    }
    return self->outcome == DONE || cause_is_absent(self->report.cause) ? DONE : self->outcome;
}

/* ---- all logs -------------------------------------------------------------------------------- */

/*
 * The next start needs a request for each recorded directory of a bucket, so a batch has only one.
 */
static enum outcome
record_batch(const struct handover_args *args, const struct directory *directory, size_t *count,
    struct report *report)
{
    const size_t most = args->primary->root < 0 ? 1 : BATCH_DIRECTORIES;

    for (*count = 0; directory && *count < most; directory = directory->hh.next, ++*count)
        if (catalog_sync_log_put(args->catalog, directory->path, report) != DONE)
            return REFUSED;
    return catalog_checkpoint(args->catalog, catalog_checkpoint_seq(args->catalog), report);
}

/* A directory that fails does not stop the other directories.  The report has the first failure. */
static enum outcome
write_logs(struct handover *self, struct report *report)
{
    bool is_in_time = find_directories(self);
    enum outcome outcome = DONE;
    size_t recorded = 0;

    for (struct directory *at = self->directories; at && is_in_time; at = at->hh.next) {
        if (recorded == 0 && record_batch(self->args, at, &recorded, report) != DONE)
            return REFUSED;
        recorded--;
        if (write_log(self, at->path) != DONE && outcome == DONE) {
            outcome = self->outcome;
            *report = self->report;
        }
        is_in_time = !is_late(self);
    }
    if (is_in_time)
        return outcome;
    return report_set(report, RETRY, CAUSE_IO, "the time for a stop is over");
}

enum outcome
handover_write(const struct handover_args *args, struct report *report)
{
    struct handover *self = memory_new(sizeof *self);
    struct directory *directory, *next;
    enum outcome outcome;

    self->args = args;
    outcome = write_logs(self, report);
    if (outcome == DONE && self->directories)
        outcome = sync_logs(args->primary, args->is_careless, report);
    if (outcome == DONE)
        outcome = global_write(args->primary, args->next_seq, report);
    HASH_ITER(hh, self->directories, directory, next)
    {
        HASH_DEL(self->directories, directory);
        free(directory);
    }
    free(self);
    return outcome;
}

/* ---- removal ---------------------------------------------------------------------------------- */

struct clearing {
    struct catalog *catalog;
    const struct metafile_home *primary;
    bool has_removed;
    enum outcome outcome;
    struct report *report;
};

static void
remove_log(void *context, const char *directory)
{
    struct clearing *self = context;
    struct report report;
    enum outcome outcome;

    if (self->outcome == RETRY && self->primary->root < 0)
        return; /* every further request to the bucket could wait for a timeout */
    outcome = metafile_remove(&(struct metafile){ self->primary, directory, SYNC_LOG }, &report);
    if (outcome == DONE) {
        catalog_sync_log_delete(self->catalog, directory);
        self->has_removed = true;
        return;
    }
    self->outcome = outcome;
    *self->report = report;
}

enum outcome
handover_clear(struct catalog *catalog, const struct metafile_home *primary, bool is_careless,
    struct report *report)
{
    struct clearing self = { .catalog = catalog, .primary = primary, .report = report };

    catalog_sync_logs(catalog, remove_log, &self);
    if (self.has_removed && sync_logs(primary, is_careless, report) != DONE)
        return RETRY;
    return self.outcome;
}
