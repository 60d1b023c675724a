/*
 * takeover - a start takes over the pending paths of OpenViking, and a stop hands them back.
 *
 *     /_system/.multiwrite.global.json   the next number, which tells whether OpenViking
 *                                        ran after knarr (actors/openviking/global.h)
 *     .sync_log.json in each directory   the pending paths of OpenViking's backups
 *
 *     entry                              pending for a backup that receives changes
 *     --------------------------------   ------------------------------------------
 *     acked_seq at least latest_seq      nothing
 *     acked_seq less, or missing         the path, in its state at the time of the copy
 *     the same, quarantined              the same, after a wait
 *     not committed on the primary       the same, regardless of acked_seq
 *     RemoveAll, Rename                  the removed files, and the new name
 *     a damaged log                      the whole directory is compared
 *
 * A pending path describes a state, so reading a log twice is harmless.  The catalog commits the
 * rows before the global number changes and the logs are removed.  The start lists every directory
 * once, which takes about a second for a million cached files.
 */

#include "actors/journal/recovery_internal.h"

#include "actors/openviking/global.h"
#include "actors/openviking/handover.h"
#include "actors/openviking/synclog.h"
#include "actors/policy/plan.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <utlist.h>

#define STAGES ".encrypt_stage"
#define TAKEN_OVER "adopted" /* 1: the takeover is complete */
#define LEAST "least"        /* the lowest number that OpenViking has not used */
#define STUCK "stuck" /* 1 + the old global number, if the start could not write a new number */

enum { FAILURES_MAX = UINT16_MAX };
enum { HANDOVER_MS = 4000 }; /* for the last checkpoint and the logs; a stop has 8 s */

struct folder {
    struct folder *next;
    char path[];
};

struct takeover {
    struct journal *journal;
    const struct metafile_home *primary;
    struct folder *left;
    const char *directory; /* of the current log */
    uint64_t last_seq;
    uint64_t now_ms; /* wall clock */
    struct maps *maps;
    uint64_t directories, files, logs, pending, unread;
    enum outcome outcome; /* of the catalog */
    struct report report;
};

/* ---- pending paths ---------------------------------------------------------------------- */

static bool
takes_away(enum synclog_op op)
{
    return op == OP_REMOVE || op == OP_REMOVE_ALL || op == OP_RENAME;
}

static void
enqueue(struct takeover *self, unsigned b, const char *path, unsigned kind, uint64_t seq,
    const struct synclog_entry *entry, const struct synclog_copy *copy)
{
    struct journal *journal = self->journal;
    struct catalog_pending old,
        pending_row = {
            .backup = journal->ids[b],
            .path = path,
            .seq = seq > 0 ? seq : 1,
            .kind = kind,
            .removes = entry && takes_away(entry->op),
            .size = entry && entry->op == OP_SYNC_FILE ? entry->size : 0,
            .since_ms = self->now_ms,
            .reason = "",
        };

    if (self->outcome != DONE || path_flaw(view_of(path)) || path_is_internal(view_of(path)))
        return;
    if (copy)
        pending_row.failures =
            copy->retry_failures < FAILURES_MAX ? (unsigned) copy->retry_failures : FAILURES_MAX;
    if (copy && copy->is_quarantined) {
        pending_row.backoff_until_ms = self->now_ms + journal->conf->settings.quarantine_ms;
        pending_row.reason = "OpenViking had put it to rest";
    }
    if (catalog_pending_get(journal->catalog, pending_row.backup, path, &old)) {
        pending_row.kind = old.kind == kind ? kind : SYNC_TREE;
        pending_row.removes = pending_row.removes || old.removes;
        pending_row.seq = old.seq > pending_row.seq ? old.seq : pending_row.seq;
    }
    self->outcome = catalog_pending_put(journal->catalog, &pending_row, &self->report);
    self->pending++;
}

static bool
is_concerned(const struct journal *journal, unsigned b)
{
    return journal->backups[b].receives && !journal->backups[b].is_fresh;
}

/* The state of the backups in this directory is unknown. */
static void
enqueue_directory(struct takeover *self, const char *path)
{
    for (unsigned b = 0; b < self->journal->backup_count; b++)
        if (is_concerned(self->journal, b))
            enqueue(self, b, path, SYNC_TREE, 1, NULL, NULL);
}

static void
enqueue_entry(struct takeover *self, unsigned b, const char *path,
    const struct synclog_entry *entry)
{
    const struct synclog_copy copy = synclog_copy(entry, self->journal->backups[b].name);
    const bool is_tree = entry->op == OP_REMOVE_ALL || entry->op == OP_RENAME;

    if (entry->is_committed && copy.acked_seq >= entry->latest_seq)
        return;
    if (entry->op == OP_SYNC_FILE && plan_rule(self->journal->conf, b, path, entry->size))
        return; /* a policy excludes the file */
    enqueue(self, b, path, is_tree ? SYNC_PRUNE : SYNC_PATH, entry->latest_seq, entry, &copy);
    if (entry->op == OP_RENAME)
        enqueue(self, b, entry->to, SYNC_TREE, entry->latest_seq, NULL, NULL);
}

static void
on_entry(void *context, const struct synclog_entry *entry)
{
    struct takeover *self = context;
    char *path;

    if (entry->latest_seq > self->last_seq)
        self->last_seq = entry->latest_seq;
    if (entry->latest_seq > self->journal->redo->last_seq &&
        entry->latest_seq > self->journal->checkpoint_seq)
        maps_take_over_changed(self->maps, entry->name);
    if (!entry->name[0] || strchr(entry->name, '/'))
        return; /* no name in this directory */
    path = memory_print("%s/%s", self->directory[1] ? self->directory : "", entry->name);
    for (unsigned b = 0; b < self->journal->backup_count; b++)
        if (is_concerned(self->journal, b))
            enqueue_entry(self, b, path, entry);
    free(path);
}

/* ---- directories --------------------------------------------------------------------------- */

static void
read_log(struct takeover *self)
{
    const struct metafile log = { self->primary, self->directory, SYNC_LOG };
    const uint64_t pending = self->pending;
    const char *flaw = NULL;
    struct report report = { .cause = CAUSE_DAMAGED };
    size_t length;
    char *text;

    self->logs++;
    if (metafile_read(&log, SYNCLOG_BYTES_MAX, &text, &length, &report) != DONE)
        flaw = report.text;
    else if (length > 0) /* an empty log has no entries */
        synclog_read((struct view){ text, length }, on_entry, self, &flaw);
    free(text);
    if (!flaw && self->pending > pending && self->outcome == DONE)
        self->outcome =
            catalog_sync_log_put(self->journal->catalog, self->directory, &self->report);
    if (!flaw)
        return;
    self->unread++;
    metafile_give_up(&log, report.cause, flaw);
    enqueue_directory(self, self->directory);
}

static bool
is_directory(int directory, const char *name, unsigned char type)
{
    struct stat found;

    if (type != DT_UNKNOWN)
        return type == DT_DIR;
    return disk->statat(directory, name, &found) == 0 && S_ISDIR(found.st_mode);
}

static void
push(struct takeover *self, const char *above, const char *name)
{
    size_t length = strlen(above) + 1 + strlen(name);
    struct folder *folder = memory_new(sizeof *folder + length + 1);

    snprintf(folder->path, length + 1, "%s%s%s", above[1] ? above : "", name[0] ? "/" : above,
        name);
    if (path_flaw(view_of(folder->path)) || path_is_internal(view_of(folder->path)))
        free(folder);
    else
        LL_PREPEND(self->left, folder);
}

/* The metadata files of a directory. */
struct finds {
    bool has_log, has_map, has_stages;
};

static bool
is_internal(const char *name)
{
    char path[PATH_BYTES_MAX + 1];

    snprintf(path, sizeof path, "/%s", name);
    return path_is_internal(view_of(path));
}

static void
note(struct takeover *self, const char *path, const char *name, bool is_directory,
    struct finds *finds)
{
    if (strcmp(name, SYNC_LOG) == 0)
        finds->has_log = true;
    else if (strcmp(name, MAP_NAME) == 0)
        finds->has_map = true;
    else if (strcmp(name, STAGES) == 0)
        finds->has_stages = true;
    else if (is_directory)
        push(self, path, name);
    else
        self->files += !is_internal(name);
}

/*
 * OpenViking prepares an encrypted file as "temp/.encrypt_stage/SHA-256 OF THE PATH.encrypt".
 * A file that remains there belongs to an unfinished write.
 */
static void
drop_stages(int above)
{
    int directory = disk->openat(above, STAGES, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);
    void *stream = NULL;
    unsigned char type;
    const char *name;

    if (directory < 0)
        return;
    while (disk->list(directory, &stream, &name, &type) > 0)
        disk->unlinkat(directory, name, 0);
    disk->list_end(&stream);
    disk->close(directory);
    disk->unlinkat(above, STAGES, AT_REMOVEDIR);
}

static enum outcome
find_on_disk(struct takeover *self, const char *path, struct finds *finds, struct report *report)
{
    int directory = disk->openat(self->primary->root, path[1] ? path + 1 : ".",
        O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);
    void *stream = NULL;
    unsigned char type;
    const char *name;

    if (directory < 0)
        return report_errno(report, errno, "cannot open it");
    while (disk->list(directory, &stream, &name, &type) > 0)
        note(self, path, name, is_directory(directory, name, type), finds);
    disk->list_end(&stream);
    if (finds->has_stages)
        drop_stages(directory);
    disk->close(directory);
    return DONE;
}

/* ---- a primary in a bucket ---- */

struct visit {
    struct takeover *takeover;
    const char *path;
    struct finds *finds;
};

static bool
on_found(void *context, const char *name, const struct entry *entry)
{
    const struct visit *visit = context;

    note(visit->takeover, visit->path, name, entry->is_directory, visit->finds);
    return true;
}

static enum outcome
find_stored(struct takeover *self, const char *path, struct finds *finds, struct report *report)
{
    const struct metafile_home *primary = self->primary;
    struct visit visit = { self, path, finds };
    char *stages = memory_print("%s/" STAGES, path[1] ? path : "");
    enum outcome outcome =
        backend_each(primary->kind, primary->backend, path, on_found, &visit, report);
    struct report untold;

    if (finds->has_stages)
        backend_do(primary->kind, primary->backend,
            &(struct change){ .kind = REMOVE_TREE, .path = stages, .seq = 1 }, NULL, &untold);
    free(stages);
    return outcome;
}

/* ---- all directories ---- */

static void
look_into(struct takeover *self, const char *path)
{
    struct finds finds = { .has_log = false };
    struct report report;
    const enum outcome outcome =
        (self->primary->root < 0 ? find_stored : find_on_disk)(self, path, &finds, &report);

    if (outcome == RETRY && self->primary->root < 0) { /* the next start tries again */
        self->outcome = outcome;
        self->report = report;
        return;
    }
    if (outcome != DONE) {
        LOG(WARN, "not_adopted", "directory=%s reason=%s", log_quote(path), log_quote(report.text));
        return;
    }
    self->directories++;
    self->directory = path;
    if (finds.has_log)
        read_log(self);
    maps_take_over(self->maps, path, finds.has_map); /* needs the pending paths of the log */
}

static void
look_everywhere(struct takeover *self)
{
    push(self, "/", "");
    while (self->left) {
        struct folder *folder = self->left;

        self->left = folder->next;
        if (self->outcome == DONE)
            look_into(self, folder->path);
        free(folder);
    }
}

/* ---- once in a start ------------------------------------------------------------------------- */

/* The backups are compared as a whole, because OpenViking or others may have written to them. */
static enum outcome
conclude(struct takeover *self, struct report *report)
{
    struct journal *journal = self->journal;
    enum outcome outcome = self->outcome;
    bool is_whole = maps_take_over_end(&self->maps);

    *report = self->report;
    for (unsigned b = 0; b < journal->backup_count && outcome == DONE; b++)
        outcome = recovery_doubt_whole(journal, b, report);
    if (outcome == DONE)
        outcome = catalog_set_number(journal->catalog, TAKEN_OVER, is_whole, report);
    if (outcome == DONE)
        outcome = catalog_set_number(journal->catalog, LEAST, journal->redo->least_seq, report);
    if (outcome == DONE)
        outcome = catalog_checkpoint(journal->catalog, journal->checkpoint_seq, report);
    LOG(INFO, "adopted",
        "directories=%" PRIu64 " files=%" PRIu64 " logs=%" PRIu64 " owed=%" PRIu64
        " unread=%" PRIu64,
        self->directories, self->files, self->logs, self->pending, self->unread);
    return outcome;
}

/*
 * True: OpenViking has changed nothing since the last run.  If a start could not write the global
 * number, the exact number proves nothing, because OpenViking may have reached the same number.
 */
static bool
is_ours(struct journal *journal, const struct global *global)
{
    const uint64_t stuck = catalog_number(journal->catalog, STUCK);

    if (stuck == 1 + global->next_seq)
        return true;
    return global->is_there &&
        (global_is_ahead(global->next_seq) ||
            (stuck == 0 && global->next_seq == global_exact(journal->checkpoint_seq + 1)));
}

enum outcome
take_over(struct journal *journal, const struct metafile_home *primary, struct report *report)
{
    struct takeover self = { .journal = journal,
        .primary = primary,
        .now_ms = clock_wall_ns() / 1000000 };
    bool is_new = catalog_number(journal->catalog, TAKEN_OVER) == 0;
    struct global global;

    if (global_read(primary, &global, report) != DONE)
        return RETRY;
    journal->redo->foretold_seq = global.next_seq;
    journal->redo->least_seq = catalog_number(journal->catalog, LEAST);
    if (!is_new && is_ours(journal, &global))
        return DONE;
    /* knarr crashed, and the catalog is lost. */
    if (is_new && journal->redo->least_seq == 0 && global.is_there &&
        global_is_ahead(global.next_seq))
        journal->redo->forgot = true;
    self.maps = maps_take_over_begin(journal, primary,
        journal->redo->last_seq > journal->checkpoint_seq &&
            (!is_new || journal->redo->least_seq > 0));
    look_everywhere(&self);
    journal->redo->least_seq =
        global.next_seq > self.last_seq ? global.next_seq : self.last_seq + 1;
    return conclude(&self, report);
}

static void
remove_logs(struct journal *journal, const struct metafile_home *primary)
{
    struct report report;

    if (handover_clear(journal->catalog, primary, journal->primary.is_careless, &report) != DONE)
        LOG(WARN, "interchange_behind", "reason=%s", log_quote(report.text));
}

/* The number changes first, because the exact number says that the logs are complete. */
void
takeover_end(struct journal *journal, const struct metafile_home *primary)
{
    const uint64_t found = journal->redo->foretold_seq;
    const bool is_far = global_is_ahead(found) && found >= journal->next_seq + GLOBAL_LEAD / 2;
    struct report report;
    const bool is_written =
        is_far || global_write(primary, global_ahead_of(journal->next_seq), &report) == DONE;

    if (!is_written)
        LOG(WARN, "interchange_behind", "reason=%s", log_quote(report.text));
    /* After a failure of the catalog, the next checkpoint fails and reports the reason. */
    catalog_set_number(journal->catalog, STUCK, is_written ? 0 : 1 + found, &report);
    remove_logs(journal, primary);
}

/* ---- once in a stop -------------------------------------------------------------------------- */

static enum outcome
write_handover(struct journal *journal, const struct metafile_home *primary, struct report *report)
{
    const bool is_stuck = catalog_number(journal->catalog, STUCK) > 0; /* see is_ours() */
    struct handover_backup backups[BACKUPS_MAX];
    struct handover_args args = {
        .catalog = journal->catalog,
        .primary = primary,
        .backups = backups,
        .next_seq = (is_stuck ? global_ahead_of : global_exact)(journal->next_seq),
        .until_ms = journal->finish_ms + HANDOVER_MS,
        .is_careless = journal->primary.is_careless,
    };

    for (unsigned b = 0; b < journal->backup_count; b++)
        if (journal->backups[b].receives)
            backups[args.backup_count++] = (struct handover_backup){
                /*
                 * A backup that starts empty has no pending paths after a stop.  No row has id 0.
                 */
                .id = journal->backups[b].is_fresh ? 0 : journal->ids[b],
                .name = journal->backups[b].name,
            };
    remove_logs(journal, primary); /* if the start could not remove all logs */
    return handover_write(&args, report);
}

/* A comparison finds pending paths without a change, so the last checkpoint may lack some paths. */
void
hand_over(struct journal *journal)
{
    struct metafile_home primary = { .backend = NULL };
    struct report report;

    if (queues_save(journal->queues, SIZE_MAX, &report) != DONE ||
        catalog_checkpoint(journal->catalog, journal->checkpoint_seq, &report) != DONE) {
        journal_break(journal, &report);
        return;
    }
    if (metafile_open(&primary, journal->primary_kind, &journal->primary, &report) != DONE ||
        write_handover(journal, &primary, &report) != DONE)
        LOG(WARN, "handover_not_finished", "reason=%s", log_quote(report.text));
    metafile_close(&primary);
}

bool
journal_has_handed_over(struct catalog *catalog, uint64_t next_seq)
{
    return catalog_number(catalog, TAKEN_OVER) > 0 && catalog_number(catalog, STUCK) == 0 &&
        next_seq == global_exact(catalog_checkpoint_seq(catalog) + 1);
}
