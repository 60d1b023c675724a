/*
 * choice - one path gets its newest row whose content some copy has.
 *
 * Only a tombstone of the catalog removes a path. In a manifest, a removal may have overtaken the
 * write that made the file obsolete. So such a file comes back, and is named.
 */
#include "actors/restore/restore_internal.h"

#include "base/names/object.h"

struct choice {
    struct wish wish;
    struct candidate *all, *end;
    const struct candidate *lacking; /* the newest row without content; or NULL */
    bool was_removed;                /* by the newest row */
};

static bool
is_wanted(const struct choice *self)
{
    const bool is_removed = self->all < self->end && self->all->row.kind == REMOVE &&
        self->all->source == SOURCE_PRIMARY;

    for (const struct candidate *one = self->all; one < self->end && !is_removed; one++)
        if (one->rank != RANK_OLDER && one->row.kind != REMOVE)
            return true;
    return false;
}

/* The catalog's hash of a change outranks the hash in a manifest. A row may also lack its hash. */
static void
complete_hash(const struct choice *self, struct message_item *row)
{
    for (const struct candidate *other = self->all; other < self->end; other++) {
        const struct message_item *same = &other->row;

        if (same->kind != PUT || same->seq != row->seq || same->hash.length == 0)
            continue;
        if (row->hash.length == 0 ? same->size == row->size && same->mtime_ns == row->mtime_ns
                                  : other->source == SOURCE_PRIMARY && row->seq > 0 &&
                    row->seq <= self->wish.run->fork_seq) {
            row->hash = same->hash;
            row->size = same->size;
        }
    }
}

static bool
has_recorded_copy(const struct wish *wish)
{
    struct copy_location found[LOCATIONS_MAX];
    bool has_copy = false;

    for (size_t i = plan_locations(wish->run->plan, AT_PATH, wish, found); i-- > 0;
         free(found[i].path))
        has_copy |= found[i].is_recorded && wish->run->sources[found[i].source].answers;
    return has_copy;
}

/* For a file outside the sample, a drill believes the manifest. */
static bool
bring_file(struct wish *wish)
{
    struct run *run = wish->run;

    wish_describe(wish);
    if (run->target)
        return target_put_file(wish);
    return (run->stride > 1 && has_recorded_copy(wish)) || fetch_anywhere(wish);
}

/* NULL: no version has come back. Later rows below a path show that the path is a directory. */
static const struct candidate *
bring_newest(struct choice *self)
{
    struct wish *wish = &self->wish;
    struct view failed = { NULL, 0 };

    for (struct candidate *one = self->all; one < self->end && wish->run->outcome == DONE; one++) {
        if (run_is_whole(wish->run) && one->rank != RANK_BASE)
            break;
        if (one->row.kind == PUT && one->rank != RANK_OWN &&
            plan_wants_below(wish->run->plan, wish->path, one->row.seq + 1))
            one->row = (struct message_item){ .seq = one->row.seq, .kind = MKDIR, .mode = 0755 };
        wish->version = &one->row;
        if (one->row.kind == MKDIR)
            return one;
        complete_hash(self, &one->row);
        if (one->row.kind == REMOVE || (failed.length > 0 && view_equal(failed, one->row.hash)))
            continue;
        if (bring_file(wish))
            return one;
        failed = one->row.hash;
        self->lacking = self->lacking ? self->lacking : one;
    }
    return NULL;
}

/* ---- the result ---------------------------------------------------------------------------- */

/* A backup is about to copy the version, and no backup has recorded a copy yet. */
static bool
is_pending(struct choice *self)
{
    bool is_announced = false;

    for (const struct candidate *one = self->all; one < self->end; one++)
        is_announced |= one->row.seq == self->lacking->row.seq && one->row.kind == PUT &&
            one->rank == RANK_LATER && !one->row.excluded && one->row.state != ITEM_APPLIED &&
            one->row.failures == 0;
    return is_announced && !has_recorded_copy(&self->wish);
}

/* No backup gets the parts of unfinished S3 uploads. */
static void
note_lack(struct choice *self, const struct candidate *taken)
{
    struct wish *wish = &self->wish;
    struct run *run = wish->run;
    const uint64_t seq = self->lacking->row.seq;

    wish->version = &self->lacking->row;
    if (self->was_removed || path_is_in_uploads(view_of(wish->path))) {
        if (run->target && !taken)
            target_remove_row(run, wish->path);
        return;
    }
    if (run->is_served && is_pending(self))
        summary_note(run, NOTE_PENDING, wish->path, NULL);
    else if (run->is_served && !run->is_recheck)
        plan_add_suspect(run->plan, wish->path, seq);
    else
        summary_note(run, taken ? NOTE_OLDER : NOTE_MISSING, wish->path, NULL);
    if (run->target && !taken)
        target_put_missing(wish);
    else if (run->target && seq > 0 && seq < run->target->passed_seq)
        run->target->passed_seq = seq;
}

static void
note_file(const struct choice *self)
{
    const struct wish *wish = &self->wish;
    struct run *run = wish->run;
    struct summary *summary = &run->summary;

    summary->found.files++;
    summary->found.bytes += wish->row.size;
    if (!run_is_whole(run) && wish->row.changed_ns > summary->moment_ns)
        summary->moment_ns = wish->row.changed_ns;
    if (self->was_removed)
        summary_note(run, NOTE_RETURNED, wish->path, NULL);
    if (plan_wants_below(run->plan, wish->path, 0)) {
        summary_note(run, NOTE_DISPLACED, wish->path, NULL);
        plan_drop_below(run->plan, wish->path);
    }
}

static void
choose(struct choice *self)
{
    struct run *run = self->wish.run;
    const struct candidate *taken;

    if (run->stride > 1 && self->all->row.kind == PUT && run->turn++ % run->stride == 0) {
        plan_add_later(run->plan, self->wish.path);
        return;
    }
    self->was_removed = self->all->row.kind == REMOVE;
    taken = bring_newest(self);
    run->summary.done.files += !run->is_recheck && (!taken || taken->row.kind == PUT);
    if (taken && taken->row.kind == MKDIR && run->target)
        target_put_directory(&self->wish);
    if (taken && taken->row.kind == PUT && !run->is_recheck)
        note_file(self);
    if (self->lacking && run->outcome == DONE)
        note_lack(self, taken);
}

enum outcome
choice_make(struct fiber *fiber, void *owner, void *path, struct report *report)
{
    struct run *run = owner;
    struct choice self = { .wish = { .run = run, .fiber = fiber, .path = path } };
    struct bytes found = { NULL, 0, 0 };

    (void) report;
    plan_candidates(run->plan, path, &found);
    self.end = (void *) bytes_more(&found, 1);
    self.all = (void *) found.at;
    if (is_wanted(&self) &&
        (!run->is_recheck || plan_has_suspect(run->plan, path, self.all->row.seq)))
        choose(&self);
    else if (run->target)
        target_remove_row(run, path);
    while (self.end > self.all)
        free((--self.end)->packed);
    bytes_free(&found);
    free(path);
    return DONE;
}
