/*
 * in_place - a promotion after a loss: the named backup is a source, and also the destination.
 *
 * The server should be back long before anybody could read all files. So we let the manifest vouch
 * for each file that still looks as it was recorded, by its ETag or by its size and time. Such a
 * file gets its row without being read, and the server checks its hash later. Every other path is
 * handled as in a recovery, and any file without a chosen row is set aside.
 *
 * The next start does not scan the primary, so our last walk does the work of rebuild.c. It renews
 * each row whose file it finds, and the rows of missing files stay hidden.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/journal/notes.h"
#include "backends/place/aside.h"
#include "backends/request.h"
#include "base/health/remedy.h"
#include "base/mtime.h"

#include <inttypes.h>
#include <sys/param.h>

enum { PAGE_FILES = 1024 };

/*
 * Return true if the backup is a former primary whose files no source lists yet. We must refuse it:
 *
 *     1. A planned promotion turns the primary into a backup, which has no manifest of its files.
 *     2. The new primary and the catalog are lost before any backup has a new recovery point.
 *     3. If we promoted the former primary, we would set aside every file that has no row.
 *
 * Test: a_former_primary_is_not_promoted_before_its_manifest_lists_its_files, in
 * recover_rules_story.py.
 */
static bool
lacks_rows(const struct recovery_run *self)
{
    const struct recovery_source *base = self->base;

    if (!base)
        return self->named->marker.demoted_seq > 0;
    return base->backup && marker_was_primary_after(&self->named->marker, base->recovery_seq);
}

enum outcome
in_place_check(struct recovery_run *self, struct report *report)
{
    const struct recovery_source *named = self->named;
    const char *note = json_string_value(json_array_get(self->summary.names[NOTE_BACKUP], 0));

    if (!named->has_rows)
        return report_set(report, REFUSED, CAUSE_NOT_FOUND, "%s", note);
    if (source_is_narrow(named))
        return report_set(report, REFUSED, CAUSE_UNSUPPORTED,
            "'%s' has only the buckets that it serves, so it cannot become the primary. Promote "
            "another backup, or copy the files back: " CMD "knarr recover" CMD_END,
            named->name);
    if (lacks_rows(self))
        return report_set(report, REFUSED, CAUSE_NOT_FOUND,
            "'%s' has just been the primary, and its list of files is not complete yet. Copy the "
            "files back as they are: " CMD "knarr recover --unlisted" CMD_END,
            named->name);
    if (named->marker.lost_seq > 0) /* we would set them aside, where only a prune finds them */
        return report_set(report, REFUSED, CAUSE_CONFLICT,
            "'%s' may still have unreplicated files from its time as the primary. Promote another "
            "backup, or copy the files back: " CMD "knarr recover" CMD_END,
            named->name);
    if (named->has_gap || named->has_forgery || source_has_forked(named))
        return report_set(report, REFUSED, CAUSE_DAMAGED,
            "the list of files in '%s' is missing, damaged or not signed with your key. Promote "
            "another backup, or copy the files back: " CMD "knarr recover" CMD_END,
            named->name);
    return unseen_refuse(self, report);
}

/*
 * Open the place only for reading. Opening it as the destination may change files, so that has to
 * wait until the old server is fenced.
 */
static enum outcome
open_reader(const struct recovery_run *self, struct fiber *fiber, struct blocking *stored,
    struct report *report)
{
    struct backend_args args = self->destination->args;

    *stored = (struct blocking){ place_kind(self->named->backup->kind), NULL, fiber };
    args.pool = host_pool(self->host);
    args.is_reader = true;
    return stored->kind->open(&stored->backend, &args, report);
}

/* Walk the files as they are stored, which needs no extra request for each of them. */
static enum outcome
walk_stored(struct recovery_run *self, struct fiber *fiber, walk_callback *callback,
    struct report *report)
{
    struct blocking stored;
    enum outcome outcome = open_reader(self, fiber, &stored, report);

    if (outcome == DONE)
        outcome = destination_walk(self, stored, "/", callback, report);
    stored.kind->close(&stored.backend);
    return outcome;
}

/*
 * Record an entry, but refuse the owner's own files: we would set them aside, and a prune would
 * then delete them.
 */
static enum outcome
note_entry(struct recovery_run *self, struct walk *walk, struct report *report)
{
    if (source_is_foreign(walk) && !inventory_lists(self->inventory, walk->path) &&
        !inventory_wants_below(self->inventory, walk->path, 0))
        return report_set(report, REFUSED, CAUSE_CONFLICT,
            "%.200s also has files that are not the primary's, such as %s. Move them away first",
            self->destination->args.place, path_excerpt(walk->path + 1).text);
    if (walk->entry.is_placeholder) /* from its time as the primary */
        return DONE;
    self->stored_bytes += walk->entry.is_directory ? 0 : walk->entry.size;
    inventory_add_entry(self->inventory, walk->path, &walk->entry);
    *report = self->report;
    return self->outcome;
}

static enum outcome
check_space(struct recovery_run *self, struct blocking stored, uint64_t needed_bytes,
    struct report *report)
{
    const uint64_t missing_bytes = needed_bytes - MIN(needed_bytes, self->stored_bytes);
    struct space space;

    if (!(stored.kind->traits & HAS_NO_NETWORK) ||
        stored.kind->space(stored.backend, &space, report) != DONE ||
        limits_may_fit(self, needed_bytes, self->stored_bytes + space.free_bytes))
        return DONE;
    return report_set(report, REFUSED, CAUSE_NO_SPACE,
        "'%s' lacks %" PRIu64 " MiB of files, and has room for %" PRIu64
        " MiB. Promote another backup, or copy the files back: " CMD "knarr recover" CMD_END,
        self->named->name, (missing_bytes >> 20) + 1, space.free_bytes >> 20);
}

enum outcome
in_place_list(struct recovery_run *self, struct fiber *fiber, uint64_t needed_bytes,
    struct report *report)
{
    struct blocking stored;
    enum outcome outcome = open_reader(self, fiber, &stored, report);

    if (outcome == DONE)
        outcome = destination_walk(self, stored, "/", note_entry, report);
    if (outcome == DONE)
        outcome = check_space(self, stored, needed_bytes, report);
    stored.kind->close(&stored.backend);
    return outcome;
}

/*
 * The name depends on the backup's last run, and so is the same in a repeated promotion. With a new
 * name each time:
 *
 *     1. We set a copy aside whose content a renamed file still needs (see fetch_set_aside()).
 *     2. The command is killed before it comes to that file.
 *     3. The next attempt does not know where the content is, and reports the file as missing.
 *
 * Test: a_repeated_promotion_finds_the_content_that_it_has_set_aside, in recover_rules_story.py.
 */
char *
in_place_aside_name(const struct recovery_run *self, const char *path)
{
    const struct server_run *last = marker_last_run(&self->named->marker);

    return aside_name(path, last ? last->id : 0);
}

/* ---- trusting the manifest ------------------------------------------------------------------- */

static bool
is_applied(const struct item *item, const struct message_item *version)
{
    const struct message_item *row = &item->row;

    return row->state == ITEM_APPLIED && row->kind == version->kind && row->seq == version->seq &&
        row->mode == version->mode && !row->excluded && !row->holds;
}

static bool
is_as_recorded(const struct item *item, const struct message_item *version,
    const struct entry *entry)
{
    const struct copy *copy = &item->copy;

    if (entry->is_directory || !copy_has(copy, version->hash) || copy->label != item->row.label ||
        !view_equal(item->row.hash, version->hash) || item->row.mtime_ns != version->mtime_ns)
        return false;
    if (copy->etag != 0 || entry->is_dated_late)
        return copy_matches_object(copy, entry);
    return entry->size == copy->stored.size && entry->mode == (version->mode & 0777) &&
        mtime_is_near(entry->mtime_ns, copy_mtime_ns(version->mtime_ns));
}

bool
in_place_is_trusted(struct attempt *attempt)
{
    struct recovery_run *run = attempt->run;
    const struct message_item *version = attempt->version;
    struct item item = { .path = NULL };
    struct entry entry;
    bool is_trusted = run_is_in_place(run) &&
        inventory_get_entry(run->inventory, attempt->path, &entry) &&
        manifest_get(&run->sources[SOURCE_BACKUPS].manifest, attempt->path, &item) &&
        is_applied(&item, version);

    if (is_trusted && version->kind == MKDIR)
        is_trusted = entry.is_directory;
    else if (is_trusted)
        is_trusted = is_as_recorded(&item, version, &entry) && attempt_learn_hash(attempt, &item);
    item_fini(&item);
    return is_trusted;
}

/* ---- rows ------------------------------------------------------------------------------------ */

static void
renew_row(struct catalog *catalog, struct catalog_row *row)
{
    row->position = 0;
    catalog_row_put(catalog, row);
}

struct released {
    struct catalog *catalog;
    uint64_t last_id;
};

static void
show_released(void *context, const struct catalog_redirected *file)
{
    struct released *released = context;
    struct catalog_row row;

    released->last_id = file->content_id;
    if (file->is_released && catalog_row_get(released->catalog, file->path, &row))
        renew_row(released->catalog, &row);
}

static void
hide_rows(struct recovery_run *self)
{
    struct released released = { self->destination->catalog, 0 };

    journal_hide_rows(released.catalog);
    while (catalog_redirected_files(released.catalog, ALL_REDIRECTED, released.last_id, PAGE_FILES,
               show_released, &released) == PAGE_FILES)
        ;
}

/* A directory may have no row yet, if the backup created it only as the parent of a file. */
void
in_place_show_row(struct recovery_run *self, const struct walk *walk)
{
    struct catalog *catalog = self->destination->catalog;
    struct catalog_row row;

    if (!run_is_in_place(self))
        return;
    if (!catalog_row_get(catalog, walk->path, &row))
        row = (struct catalog_row){ .path = walk->path,
            .changed_ns = clock_wall_ns(),
            .kind = MKDIR,
            .mode = walk->entry.mode };
    if (row.kind == MKDIR && row.mtime_ns == 0)
        row.mtime_ns = walk->entry.mtime_ns;
    renew_row(catalog, &row);
}

/* A bucket's listing may leave objects out, so we ask for each remaining row by its name. */
static enum outcome
show_unlisted_rows(struct recovery_run *self, struct fiber *fiber, uint64_t until,
    struct report *report)
{
    struct catalog *catalog = self->destination->catalog;
    struct hidden_row hidden = { .until = until };
    struct lookup found = { .path = hidden.path };
    enum outcome outcome = DONE;
    struct catalog_row row;

    while (outcome != RETRY) {
        if (!journal_next_hidden_row(catalog, &hidden))
            return DONE;
        outcome = blocking_lookup(run_primary(self, fiber), &found, report);
        if (outcome == DONE && catalog_row_get(catalog, hidden.path, &row) &&
            found.entry.is_directory == (row.kind == MKDIR))
            renew_row(catalog, &row);
    }
    return outcome;
}

enum outcome
in_place_renew_rows(struct recovery_run *self, struct fiber *fiber, walk_callback *callback,
    struct report *report)
{
    const uint64_t last_hidden = catalog_head(self->destination->catalog);
    enum outcome outcome;

    hide_rows(self);
    outcome = walk_stored(self, fiber, callback, report);
    return outcome == DONE && self->named->backup->bucket
        ? show_unlisted_rows(self, fiber, last_hidden, report)
        : outcome;
}
