/*
 * extras - files that a backup has and the primary does not, though no recorded change removed
 * them.
 *
 *     recorded as written    missing: the removal from the primary bypassed the server
 *     not recorded           held: the origin of the file is unknown
 *
 * After a restore, the records are incomplete. Then every extra file counts as missing, until the
 * operator accepts the backup.
 *
 * Extra files are neither served nor removed. An operator can remove the held files with PRUNE.
 * Files in the root belong to no account, and are never held.
 *
 * PRUNE also removes the files that a repair has set aside (backends/place/aside.h), on the primary, too.
 */

#include "actors/journal/redirect/offload_internal.h"

#include "backends/place/aside.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/names/uri.h"

#include <string.h>

#define RESTORES "restores"

enum {
    TOLD_MAX = 4096,         /* files in one answer */
    TARGET_BYTES_MAX = 9000, /* packed: a path and its URI */
    ACCEPTED_NAME_BYTES = 160,
};

static bool
is_recorded(struct journal *self, const char *path)
{
    struct catalog_row version;

    return catalog_row_get(self->catalog, path, &version) && version.kind != MKDIR;
}

/* In the catalog, RESTORES counts the restores, and each backup has the count at its last accept. */
static void
name_accepted(const char *backup, char name[ACCEPTED_NAME_BYTES])
{
    snprintf(name, ACCEPTED_NAME_BYTES, "accepted/%s", backup);
}

enum outcome
journal_note_restore(struct catalog *catalog, struct report *report)
{
    return catalog_set_number(catalog, RESTORES, catalog_number(catalog, RESTORES) + 1, report);
}

enum outcome
journal_note_accepted(struct catalog *catalog, const char *backup, struct report *report)
{
    char name[ACCEPTED_NAME_BYTES];

    name_accepted(backup, name);
    return catalog_set_number(catalog, name, catalog_number(catalog, RESTORES), report);
}

static bool
has_unrecorded(struct journal *self, unsigned backup)
{
    char name[ACCEPTED_NAME_BYTES];

    name_accepted(self->backups[backup].name, name);
    return catalog_number(self->catalog, RESTORES) > catalog_number(self->catalog, name);
}

bool
journal_is_changing(const struct journal *self, const char *path)
{
    const struct view at = view_of(path);

    for (const struct op *op = self->ops; op; op = op->hh.next)
        if (path_overlaps(view_of(op->path), at) || (op->to && path_overlaps(view_of(op->to), at)))
            return true;
    return false;
}

static uint32_t
place_id(const struct journal *self, uint64_t store)
{
    return store > 0 ? self->ids[store - 1] : 0;
}

static bool
is_aside(struct view path)
{
    return path.length > 0 && path_is_under(path, view_of(ASIDE_DIRECTORY));
}

void
extras_hold(struct journal *self, unsigned backup, const char *path, uint64_t size)
{
    if (strchr(path + 1, '/') && !path_is_internal(view_of(path)))
        catalog_held_put(self->catalog,
            &(struct catalog_held){ .backup = self->ids[backup],
                .path = path,
                .size = size,
                .is_missing = is_recorded(self, path) || has_unrecorded(self, backup) });
}

/* A path with a row is no extra: the row is on its way. An empty directory holds no bytes. */
void
extras_found(struct journal *self, unsigned backup, const char *path, uint64_t size,
    bool is_directory)
{
    struct catalog_row row;

    if (is_aside(view_of(path)))
        catalog_aside_put(self->catalog, self->ids[backup], path, size);
    else if (catalog_row_get(self->catalog, path, &row) || feed_lacks(self, backup, &row) ||
        scan_is_incomplete(self->catalog))
        return;
    else if (is_directory)
        offload_task_order(self, PRUNING, backup, TASK_REMOVE_EMPTY, &row, 0);
    else
        extras_hold(self, backup, path, size);
}

/* ---- queries and commands of operators ------------------------------------------------- */

struct packing {
    struct view place;
    char *at;
    size_t used, room;
    uint64_t count;
    char last[PATH_BYTES_MAX + 1];
};

static void
pack_held(void *context, const struct catalog_held *held)
{
    struct packing *p = context;
    const bool is_set_aside = is_aside(view_of(held->path));
    char uri[URI_BYTES_MAX + 1];
    size_t length;

    if (p->room - p->used < TARGET_BYTES_MAX)
        return;
    length = message_pack(
        &(struct message){
            .tag = TARGET,
            .target = { .uri = view_of(!is_set_aside && path_to_uri(view_of(held->path), uri)
                                ? uri
                                : held->path),
                .path = view_of(held->path),
                .op = view_of(is_set_aside ? "aside"
                        : held->is_missing ? "missing"
                                           : "held"),
                .size = held->size,
                .backup = p->place },
        },
        p->at + p->used, p->room - p->used);
    p->used += length;
    p->count += length > 0;
    snprintf(p->last, sizeof p->last, "%s", held->path);
}

/* 0 is the primary, and the backups follow. False: a reload has removed the backup. */
static bool
find_store(const struct journal *self, struct view name, unsigned *store)
{
    for (*store = self->backup_count; *store > 0; --*store)
        if (view_is(name, self->backups[*store - 1].name))
            return true;
    return view_is(name, self->conf->primary.name);
}

/* The files that are set aside come first. */
static size_t
pack_page(struct journal *self, uint32_t place, const char *after, size_t limit, struct packing *p)
{
    size_t found = 0;

    if (!*after || is_aside(view_of(after))) {
        found = catalog_asides(self->catalog, place, after, limit, pack_held, p);
        after = "";
    }
    return found +
        catalog_held_below(self->catalog, place, "/", after, limit - found, pack_held, p);
}

void
extras_survey(struct journal *self, const struct message_survey *m)
{
    enum { ROOM = 512 << 10 };
    struct packing p = { .place = m->holder, .room = ROOM };
    const size_t limit = m->limit < TOLD_MAX ? (size_t) m->limit : TOLD_MAX;
    char *after = view_dup(m->after);
    size_t found = 0;
    struct body body;
    unsigned store;

    p.at = memory_new(p.room);
    if (find_store(self, m->holder, &store))
        found = pack_page(self, place_id(self, store), after, limit, &p);
    body_copy(&body, (struct view){ p.at, p.used });
    free(p.at);
    free(after);
    host_post(self->host, "router",
        &(struct message){
            .tag = SURVEYED,
            .surveyed = { .request = m->request,
                .count = p.count,
                .more = p.count > 0 && (p.count < found || found == limit),
                .next = view_of(p.last) },
        },
        &body);
}

struct discarding {
    struct journal *journal;
    unsigned store;
    uint64_t count;
    bool is_closed; /* only count */
};

/* A file that is aside has a directory of its own. */
static enum outcome
remove_aside(struct journal *self, struct step *step)
{
    (void) self;
    step->text = memory_copy(step->path,
        sizeof ASIDE_DIRECTORY + strcspn(step->path + sizeof ASIDE_DIRECTORY, "/"));
    return step_change(step, (struct change){ .kind = REMOVE_TREE, .path = step->text }, NULL);
}

/* The row goes when the place has answered.  */
static void
prune_file(void *context, const struct catalog_held *file)
{
    struct discarding *discarding = context;
    struct journal *self = discarding->journal;
    struct catalog_row row;

    if (file->is_missing)
        return;
    if (catalog_row_get(self->catalog, file->path, &row)) { /* no extra file any more */
        extras_pruned(self, discarding->store, file->path);
        return;
    }
    discarding->count++;
    if (discarding->is_closed)
        return;
    if (discarding->store > 0)
        offload_task_order(self, PRUNING, discarding->store - 1, TASK_REMOVE, &row, 0);
    else
        offload_task_start(self, PRUNING, (struct step){ .run = remove_aside, .path = file->path });
}

enum outcome
extras_prune(struct journal *self, struct view name, uint64_t *count, struct report *report)
{
    struct discarding discarding = { .journal = self };

    if (!find_store(self, name, &discarding.store))
        return DONE;
    discarding.is_closed =
        discarding.store > 0 && !self->feeds[discarding.store - 1].session.is_open;
    catalog_asides(self->catalog, place_id(self, discarding.store), "", INT64_MAX, prune_file,
        &discarding);
    catalog_held_below(self->catalog, place_id(self, discarding.store), "/", "", INT64_MAX,
        prune_file, &discarding);
    if (discarding.is_closed && discarding.count > 0)
        return report_set(report, RETRY, CAUSE_NETWORK,
            "'%.*s' is not open now, so nothing was removed. See knarr sync status", VIEW(name));
    *count = discarding.count;
    return DONE;
}

void
extras_pruned(struct journal *self, uint64_t store, const char *path)
{
    catalog_aside_delete(self->catalog, place_id(self, store), path);
    catalog_held_delete(self->catalog, place_id(self, store), path);
    journal_touch(self);
}
