/*
 * store - a catalog in the backup's place, beside the index of its manifest.
 *
 * While rows arrive, a commit is not synced, because the sync would wait for the backup's writes. A
 * power cut may then take changes that clients have seen. So the store is durably marked as *lossy*
 * for that time, and one that is opened with the mark serves nothing before the server has answered.
 * Test: a_region_that_may_have_lost_rows_waits_for_the_server, in region_story.py.
 *
 * A new grant is always synced, since the server relies on a revoked key staying revoked.
 */
#include "actors/region/region_internal.h"

#include "actors/manifest/manifest.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"

#include <fcntl.h>
#include <sys/param.h>

#define STORE_DIRECTORY INDEX_DIRECTORY "/region"

/* Names in the catalog. */
#define SAVED_GRANT "grant"
#define SAVED_CURSOR "cursor"
#define SAVED_HOLDS "holds"
#define SAVED_SEQ "seq"
#define SAVED_ASKED "asked"
#define SAVED_LOSSY "lossy"

enum { RETRY_MS = 30000 }; /* after repeated failures, as on a full disk */

static const struct backend_kind *
local_kind(void)
{
    return backend_kind_find("local");
}

static char *
path_in_store(const struct region *self, const char *name)
{
    return memory_print("%s" STORE_DIRECTORY "%s", self->conf->backups[0].place, name);
}

/* ---- opening and closing --------------------------------------------------------------------- */

void
store_close(struct region *self)
{
    self->board->is_current = false;
    self->board->asked_wall_ms = self->board->position = 0;
    board_clear_permits(self->board);
    fibers_cancel(&self->reads);
    fibers_cancel(&self->hashes);
    catalog_close(&self->store.catalog);
    local_kind()->close(&self->store.copies);
    grant_fini(&self->store.grant);
    self->store = (struct store){};
    self->rows = (struct marks){};
    self->board->keys = ++self->keys_version;
}

static void
delete_store(struct region *self)
{
    AUTO_FREE char *database = path_in_store(self, "/catalog.db");
    AUTO_FREE char *log = path_in_store(self, "/catalog.db-wal");

    store_close(self);
    disk->unlinkat(AT_FDCWD, database, 0);
    disk->unlinkat(AT_FDCWD, log, 0);
}

/* The catalog's own advice is for a server, so we keep only the cause. */
static void
fail(struct region *self, const struct report *report)
{
    const bool is_first = self->failed_ms == 0 || clock_ms() >= self->failed_ms + 2 * RETRY_MS;

    delete_store(self);
    report_set(&self->failure, RETRY, report->cause,
        "its rows in %.300s" STORE_DIRECTORY " cannot be used (%s)", self->conf->backups[0].place,
        cause_name(report->cause));
    LOG(WARN, "region_store_failed", "reason=%s", log_quote(self->failure.text));
    self->failed_ms = clock_ms();
    self->open_ms = is_first ? 0 : self->failed_ms + RETRY_MS;
}

static void
load(struct region *self)
{
    struct store *store = &self->store;
    AUTO_FREE char *grant = catalog_text(store->catalog, SAVED_GRANT);
    AUTO_FREE char *cursor = catalog_text(store->catalog, SAVED_CURSOR);
    [[gnu::cleanup(bytes_free)]] struct bytes holds = catalog_bytes(store->catalog, SAVED_HOLDS);
    const struct board_time now = board_now();

    grant_init(&store->grant, view_of(grant));
    snprintf(store->cursor, sizeof store->cursor, "%s", cursor);
    store->seq = catalog_number(store->catalog, SAVED_SEQ);
    if (!catalog_number(store->catalog, SAVED_LOSSY))
        store->asked_wall_ms = catalog_number(store->catalog, SAVED_ASKED);
    holds_unpack(&self->holds, bytes_view(&holds), self->question + 1);
    self->is_dirty = true; /* holds may have come while the store was closed */
    self->board->holds_tree = holds_have_tree(&self->holds);
    self->board->keys = ++self->keys_version;
    self->board->seq = store->seq;
    self->board->asked_ms =
        now.boot_ms - (int64_t) (now.wall_ms - MIN(store->asked_wall_ms, now.wall_ms));
    self->board->asked_wall_ms = store->asked_wall_ms;
}

/*
 * We never create the directory of the indexes. The backup does so once it has checked the place,
 * which until then may be the empty mount point of a disk.
 */
bool
store_try_open(struct region *self)
{
    const struct conf_backend *backup = &self->conf->backups[0];
    struct report report;

    if (self->store.catalog || clock_ms() < self->open_ms)
        return false;
    AUTO_FREE char *directory = path_in_store(self, "");

    if (disk->mkdirat(AT_FDCWD, directory, 0700) != 0 && errno != EEXIST) {
        if (errno != ENOENT)
            report_errno(&self->failure, errno, "cannot create %.300s", directory);
        return false;
    }
    if (local_kind()->open(&self->store.copies,
            &(struct backend_args){ .name = backup->name,
                .place = backup->place,
                .is_reader = true },
            &report) != DONE ||
        catalog_open_cache(&self->store.catalog, directory, &report) != DONE) {
        fail(self, &report);
        return false;
    }
    self->failure.text[0] = '\0';
    load(self);
    return true;
}

void
store_clear(struct region *self)
{
    AUTO_FREE char *grant = json_dumps(self->store.grant.json, JSON_COMPACT);

    delete_store(self);
    if (store_try_open(self) && grant)
        store_set_grant(self, view_of(grant));
}

/* ---- changes --------------------------------------------------------------------------------- */

void
store_save(struct region *self)
{
    struct store *store = &self->store;
    [[gnu::cleanup(bytes_free)]] struct bytes holds = {};
    const bool is_lossy = clock_ms() < store->lossy_until_ms;
    const bool needs_sync = !is_lossy || !store->is_lossy;
    struct report report;

    self->is_dirty = false;
    self->saved_ms = clock_ms();
    if (!store->catalog)
        return;
    holds_pack(&self->holds, &holds);
    catalog_note_bytes(store->catalog, SAVED_HOLDS, bytes_view(&holds));
    catalog_note_bytes(store->catalog, SAVED_CURSOR, view_of(store->cursor));
    catalog_note_number(store->catalog, SAVED_SEQ, store->seq);
    catalog_note_number(store->catalog, SAVED_ASKED, store->asked_wall_ms);
    catalog_note_number(store->catalog, SAVED_LOSSY, store->is_lossy = is_lossy);
    if (catalog_checkpoint(store->catalog, 0, &report) != DONE)
        fail(self, &report);
    else if (needs_sync)
        catalog_sync(store->catalog);
}

void
store_set_grant(struct region *self, struct view text)
{
    grant_fini(&self->store.grant);
    grant_init(&self->store.grant, text);
    self->board->keys = ++self->keys_version;
    catalog_note_bytes(self->store.catalog, SAVED_GRANT, text);
    store_save(self);
    if (self->store.catalog)
        catalog_sync(self->store.catalog);
}

static void
put_row(struct region *self, const struct message_item *item)
{
    AUTO_FREE char *path = view_dup(item->path);
    struct catalog_row row = { .path = path,
        .position = item->position,
        .seq = item->seq,
        .changed_ns = item->changed_ns,
        .kind = item->kind == MKDIR ? MKDIR : PUT,
        .size = item->size,
        .mtime_ns = item->mtime_ns,
        .mode = (uint32_t) item->mode,
        .attributes = item->attributes };

    board_set_permit(self->board, path, 0);
    content_hash_from(row.hash, item->hash);
    if (item->kind == REMOVE)
        catalog_row_delete(self->store.catalog, path);
    else
        catalog_row_put(self->store.catalog, &row);
    if (served_has_settings(self->store.grant.served, item->path))
        self->board->keys = ++self->keys_version;
    if (holds_cover(&self->confirmed, path))
        holds_add(&self->holds, path, false, (struct marks){ .question = self->question + 1 });
    self->is_dirty = true;
}

void
store_put_rows(struct region *self, struct view items)
{
    struct message message;

    self->store.lossy_until_ms = clock_ms() + FRESH_MS;
    if (!self->store.is_lossy)
        store_save(self);
    while (self->store.catalog && items.length > 0 && message_next(&items, &message))
        if (message.tag == ITEM && !path_flaw(message.item.path) &&
            message.item.attributes.length <= ATTRIBUTES_BYTES)
            put_row(self, &message.item);
}

/* ---- holds ----------------------------------------------------------------------------------- */

void
store_hold(struct region *self, const char *path, bool is_tree, const struct key_filter *changed,
    struct marks until)
{
    if (marks_reach(self->rows, until))
        return;
    if (changed)
        holds_add_changed(&self->holds, path, changed, until);
    else
        holds_add(&self->holds, path, is_tree, until);
    self->board->holds_tree = holds_have_tree(&self->holds);
    board_set_permit(self->board, path, 0);
    store_save(self);
}

void
store_release_holds(struct region *self)
{
    holds_release(&self->confirmed, self->rows);
    self->is_dirty |= holds_release(&self->holds, self->rows);
    self->board->holds_tree = holds_have_tree(&self->holds);
}

enum outcome
report_elsewhere(struct report *report, const char *reason)
{
    return report_set(report, REFUSED, CAUSE_ELSEWHERE, "the region %s", reason);
}

enum outcome
store_admit(struct region *self, const char *path, bool is_listing, struct report *report)
{
    if (self->store.asked_wall_ms == 0)
        return report_elsewhere(report, "does not have all rows yet");
    if (!served_has_path(self->store.grant.served, view_of(path)))
        return report_elsewhere(report, "does not serve this bucket");
    if (is_listing ? holds_cover_listing(&self->holds, path) : holds_cover(&self->holds, path))
        return report_elsewhere(report, "may lack a change");
    return DONE;
}
