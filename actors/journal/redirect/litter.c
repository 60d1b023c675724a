/*
 * litter - garbage collection: content that a backup keeps, but no file needs any more.
 *
 * A keeper is a backup that keeps the content of a redirected file (offload.c). When the file is
 * changed or removed, the catalog lists the content as litter until every keeper has deleted it. A
 * crash can lose such entries, so after a start a "sweep" checks the content on each backup. A
 * crash or a lost answer can also leave a file with an unknown keeper. The sweep runs again when no
 * such file is open (unfinished) any more.
 *
 * A crash may also leave recalled content on the primary. The file is then a stub again, and the
 * content under the stub is removed ("tidied") after the start. And an object store may fail to
 * remove offloaded content, or execute a failed write late at the path of a stub.
 */

#include "actors/journal/redirect/offload_internal.h"

#include "actors/policy/plan.h"
#include "actors/store/store.h"
#include "base/memory.h"

void
litter_clean(struct journal *self, unsigned backup, uint64_t kept)
{
    char path[KEPT_PATH_BYTES];
    struct errand *errand;

    kept_path(path, kept);
    errand = errand_ask(self, CLEANING, backup + 1, path,
        &(struct message_apply){ .kind = REMOVE, .inlined = true }, NULL);
    errand->backup = backup;
    errand->kept = kept;
}

struct sweep {
    struct journal *journal;
    uint64_t found[BATCH], sets[BATCH];
    size_t count;
};

static void
find_litter(void *context, uint64_t kept, struct view keepers)
{
    struct sweep *sweep = context;

    sweep->found[sweep->count] = kept;
    sweep->sets[sweep->count++] = journal_targets(sweep->journal, keepers);
}

void
litter_tidy(struct journal *self, const char *path, uint64_t kept)
{
    errand_ask(self, TIDYING, 0, path,
        &(struct message_apply){ .kind = REMOVE, .kept = kept, .inlined = true }, NULL)
        ->kept = kept;
}

void
on_left(void *arg, struct envelope *envelope)
{
    const struct message_left *m = &envelope_message(envelope)->left;
    char *path = view_dup(m->path);

    if (m->kept != 0) /* with 0, the file itself would be removed */
        litter_tidy(arg, path, m->kept);
    free(path);
}

/* Remove content that was recalled before a crash, if the file is a stub again. */
static void
tidy(void *context, const struct catalog_away *away)
{
    struct journal *self = context;

    self->moves.tidy_after = away->kept;
    if (away->is_away)
        litter_tidy(self, away->path, away->kept);
}

static bool
tidy_some(struct journal *self)
{
    if (self->moves.tidy_after == UINT64_MAX || HASH_COUNT(self->moves.errands) >= ERRANDS_MAX)
        return self->moves.tidy_after != UINT64_MAX;
    if (catalog_aways(self->catalog, false, self->moves.tidy_after, BATCH, tidy, self) == BATCH)
        return true;
    self->moves.tidy_after = UINT64_MAX;
    return false;
}

bool
litter_lies(const struct journal *self)
{
    if (!self->moves.are_used)
        return false;
    for (const struct errand *errand = self->moves.errands; errand; errand = errand->hh.next)
        if (errand->kind == TIDYING)
            return true;
    return self->moves.tidy_after != UINT64_MAX;
}

bool
litter_work(struct journal *self)
{
    struct sweep sweep = { .journal = self };

    catalog_litter(self->catalog, self->moves.litter_after, BATCH, find_litter, &sweep);
    for (size_t i = 0; i < sweep.count; i++) {
        self->moves.litter_after = sweep.found[i];
        for (unsigned b = 0; b < self->backup_count; b++)
            if ((sweep.sets[i] >> b & 1) && errand_may_go(self, b) &&
                !errand_is_under_way(self, CLEANING, b, sweep.found[i]))
                litter_clean(self, b, sweep.found[i]);
    }
    if (sweep.count < BATCH)
        self->moves.litter_after = 0;
    return tidy_some(self) || sweep.count == BATCH;
}

/* A sweep finds the content on backups that the catalog forgot in a crash. */
struct wanted {
    const struct journal *journal;
    unsigned backup;
    uint64_t *kept;
    size_t count, room;
};

/*
 * True if a keeper is no longer configured. The keeper may also still exist under a new name, if
 * its place was down during the renaming.
 */
static bool
has_left(const struct journal *self, struct view keepers)
{
    return (size_t) __builtin_popcountll(journal_targets(self, keepers)) < keepers.length / 4;
}

static void
add_wanted(void *context, const struct catalog_away *away)
{
    struct wanted *wanted = context;

    /* While a file is open, the backup may be a keeper whose answer is still in transit. */
    if (!away->is_open && !has_left(wanted->journal, away->keepers) &&
        !(journal_targets(wanted->journal, away->keepers) >> wanted->backup & 1))
        return;
    if (wanted->count == wanted->room) {
        wanted->room = wanted->room ? 2 * wanted->room : 1024;
        wanted->kept = memory_resize(wanted->kept, wanted->room * sizeof *wanted->kept);
    }
    wanted->kept[wanted->count++] = away->kept;
}

static void
sweep(struct journal *self, unsigned backup)
{
    struct wanted wanted = { .journal = self, .backup = backup };
    struct body body;

    catalog_kept(self->catalog, add_wanted, &wanted); /* includes litter, which is removed later */
    body_init(&body);
    if (wanted.count > 0)
        body_wrap(&body, wanted.kept, wanted.count * sizeof *wanted.kept);
    self->moves.swept |= UINT64_C(1) << backup;
    errand_ask(self, SWEEPING, backup + 1, "/",
        &(struct message_apply){ .kind = APPLY_SWEEP,
            .size = self->next_seq - 1,
            .mtime_ns = kept_now(),
            .inlined = true,
            .barrier = true },
        &body);
}

/* True if all files in doubt are closed or changed. */
static bool
is_settled(struct journal *self)
{
    uint64_t first = UINT64_MAX;

    catalog_aways(self->catalog, true, 0, 1, away_note_id, &first);
    return first > self->moves.doubted;
}

/* Former keepers may be swept now: after the checkpoint, a crash cannot make them keepers again. */
void
litter_committed(struct journal *self)
{
    self->moves.swept &= ~self->moves.unswept;
    if (self->moves.unswept)
        moves_soon(self);
    self->moves.unswept = 0;
}

/*
 * A backup that has just stopped being a keeper must wait. A crash would make the backup a keeper
 * again, and possibly the only place with the content.
 */
void
litter_sweep(struct journal *self)
{
    uint64_t passed;

    if (self->moves.doubted > 0 && is_settled(self)) {
        self->moves.doubted = 0;
        self->moves.swept = 0;
    }
    passed = self->moves.swept | self->moves.unswept;
    for (unsigned b = 0; b < self->backup_count; b++)
        if (self->backups[b].receives && !(passed >> b & 1) && errand_may_go(self, b))
            sweep(self, b);
}

struct remaining {
    uint64_t kept, without;
    const struct journal *journal;
    char ids[4 * BACKUPS_MAX];
    size_t length;
    bool is_found;
};

static void
keep_others(void *context, uint64_t kept, struct view keepers)
{
    struct remaining *r = context;

    r->is_found = kept == r->kept;
    for (size_t i = 0; i + 4 <= keepers.length && r->length + 4 <= sizeof r->ids; i += 4)
        if (journal_targets(r->journal, (struct view){ keepers.at + i, 4 }) != r->without) {
            memcpy(r->ids + r->length, keepers.at + i, 4);
            r->length += 4;
        }
}

void
litter_cleaned(struct journal *self, const struct errand *errand, const struct message_applied *m)
{
    struct remaining remaining = { .kept = errand->kept,
        .without = UINT64_C(1) << errand->backup,
        .journal = self };

    if (m->outcome != DONE)
        return;
    catalog_litter(self->catalog, errand->kept - 1, 1, keep_others, &remaining);
    if (remaining.is_found)
        catalog_litter_put(self->catalog, errand->kept,
            (struct view){ remaining.ids, remaining.length });
}
