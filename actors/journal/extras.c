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
 * PRUNE also removes the files that a repair has set aside (store_aside.c), on the primary, too.
 */

#include "actors/journal/redirect/offload_internal.h"

#include "actors/store/store.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/names/uri.h"

#include <string.h>

#define RESTORES "restores"

enum {
    TOLD_MAX = 4096,         /* files in one message to a store */
    PRUNED_AT_ONCE = 1024,   /* rows in memory */
    TARGET_BYTES_MAX = 9000, /* packed: a path and its URI */
    ACCEPTED_NAME_BYTES = 160,
};

static void
note_version(void *context, const struct catalog_row *version)
{
    (void) version;
    *(bool *) context = true;
}

/* A directory in the root belongs to an account only if a path inside was recorded. */
static bool
is_account(struct journal *self, const char *path)
{
    bool found = false;

    catalog_rows(self->catalog, path, "", 1, note_version, &found);
    return found;
}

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

/* The catalog may lose the row in a crash. The journal's note then lets a start find the file. */
static void
hold_aside(struct journal *self, unsigned backup, const char *path, uint64_t size)
{
    catalog_held_put(self->catalog,
        &(struct catalog_held){ .backup = self->ids[backup],
            .path = path,
            .size = size,
            .is_missing = has_unrecorded(self, backup) });
    journal_log_pending(self, backup, PUT, path, 0);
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
on_extra(void *arg, struct envelope *envelope)
{
    const struct message_extra *m = &envelope_message(envelope)->extra;
    struct journal *self = arg;
    const unsigned backup = journal_backup_of(self, m->store);
    char *path;

    if (m->store > 0 && backup >= self->backup_count)
        return;
    path = view_dup(m->path);
    if (is_aside(m->path))
        catalog_aside_put(self->catalog, m->store > 0 ? self->ids[backup] : 0, path, m->size);
    else if (m->set_aside)
        hold_aside(self, backup, path, m->size);
    else if (journal_is_changing(self, path) ||
        queue_will_change(self->queues, backup, m->attempt, path))
        queue_overtaken(self->queues, backup, m->attempt, path);
    else if (m->differs)
        queue_newer(self->queues, backup, m->attempt);
    else if (m->is_directory && is_account(self, path)) /* to find each file of the account */
        queue_resync(self->queues, backup, path, journal_done_seq(self));
    else if (!m->is_directory && strchr(path + 1, '/'))
        catalog_held_put(self->catalog,
            &(struct catalog_held){ .backup = self->ids[backup],
                .path = path,
                .size = m->size,
                .is_missing = is_recorded(self, path) || has_unrecorded(self, backup) });
    if (self->dirty_ms == 0)
        self->dirty_ms = clock_ms();
    free(path);
}

/* The store of a backup that has the file reports the file as an EXTRA. */
void
on_unfound(void *arg, struct envelope *envelope)
{
    struct journal *self = arg;
    char *path = view_dup(envelope_message(envelope)->unfound.path);

    if (is_recorded(self, path) && !journal_is_changing(self, path))
        for (unsigned b = 0; b < self->backup_count; b++)
            if (self->backups[b].receives && !catalog_is_held(self->catalog, self->ids[b], path))
                journal_enqueue(self, b, PUT, path, 0);
    free(path);
}

struct telling {
    char *at;
    size_t length;
};

static void
add_held(void *context, const struct catalog_held *held)
{
    struct telling *telling = context;
    const size_t length = strlen(held->path) + 1;

    telling->at = memory_resize(telling->at, telling->length + length);
    memcpy(telling->at + telling->length, held->path, length);
    telling->length += length;
}

/* ---- files that a removal must keep ---------------------------------------------------- */

bool
extras_pack(struct journal *self, unsigned backup, const char *path, struct body *body)
{
    struct telling telling = { .at = NULL };
    const size_t count = catalog_held_below(self->catalog, self->ids[backup], path, "", TOLD_MAX,
        add_held, &telling);

    if (count > 0)
        body_copy(body, (struct view){ telling.at, telling.length });
    free(telling.at);
    return count < TOLD_MAX;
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

/* The store as in journal_post(). False: a reload has removed the backup. */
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

struct pruning {
    char *paths[PRUNED_AT_ONCE];
    size_t count;
    char last[PATH_BYTES_MAX + 1];
};

static void
take_held(void *context, const struct catalog_held *held)
{
    struct pruning *pruning = context;

    snprintf(pruning->last, sizeof pruning->last, "%s", held->path);
    if (!held->is_missing)
        pruning->paths[pruning->count++] = memory_copy(held->path, strlen(held->path));
}

static uint64_t
prune_held(struct journal *self, unsigned backup)
{
    struct pruning *pruning = memory_new(sizeof *pruning);
    uint64_t pruned = 0;
    size_t found;

    do {
        pruning->count = 0;
        found = catalog_held_below(self->catalog, self->ids[backup], "/", pruning->last,
            PRUNED_AT_ONCE, take_held, pruning);
        for (size_t i = 0; i < pruning->count; i++) {
            catalog_held_delete(self->catalog, self->ids[backup], pruning->paths[i]);
            queue_prune(self->queues, backup, pruning->paths[i], journal_done_seq(self));
            journal_log_pending(self, backup, REMOVE, pruning->paths[i], 0);
            free(pruning->paths[i]);
        }
        pruned += pruning->count;
    } while (found == PRUNED_AT_ONCE);
    free(pruning);
    return pruned;
}

struct discarding {
    struct journal *journal;
    unsigned store;
};

/* The file has a directory of its own. The row goes when the store has answered. */
static void
prune_aside(void *context, const struct catalog_held *aside)
{
    const struct discarding *discarding = context;
    struct journal *self = discarding->journal;
    const size_t length =
        sizeof ASIDE_DIRECTORY + strcspn(aside->path + sizeof ASIDE_DIRECTORY, "/");
    const uint64_t attempt = OWN_ATTEMPT | self->next_own++;

    offload_task_new(self, PRUNING, attempt, aside->path);
    journal_post(self, discarding->store,
        &(struct message){ .tag = APPLY,
            .apply = { .attempt = attempt,
                .kind = REMOVE_TREE,
                .path = { aside->path, length },
                .inlined = true } },
        NULL);
}

uint64_t
extras_prune(struct journal *self, struct view name)
{
    uint64_t pruned = 0;
    unsigned store;

    if (!find_store(self, name, &store))
        return 0;
    if (store == 0 || !queue_down_by(self->queues, store - 1))
        pruned = catalog_asides(self->catalog, place_id(self, store), "", INT64_MAX, prune_aside,
            &(struct discarding){ self, store });
    return store == 0 ? pruned : pruned + prune_held(self, store - 1);
}

void
extras_pruned(struct journal *self, uint64_t store, const char *path)
{
    catalog_aside_delete(self->catalog, place_id(self, store), path);
    if (self->dirty_ms == 0)
        self->dirty_ms = clock_ms();
}
