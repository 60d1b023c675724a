/*
 * choice - gives one path the newest version whose content we can find.
 *
 * The inventory hands us the path's candidates, that is, its rows from all sources, best first. If
 * the path should come back at all (recovery_wants_path()), we try them in turn until one of them
 * yields a directory or verified content. The operator then learns what happened:
 *
 *     the best candidate    another one came back    nothing came back
 *     ------------------    ---------------------    -----------------
 *     lacks its content     "older"                  "missing"
 *     is a tombstone        "returned"               no note
 *
 * A drill makes the same choice, but writes nothing.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/encryption/form.h"
#include "actors/journal/notes.h"
#include "actors/policy/rules.h"
#include "actors/recovery/decide.h"

struct choice {
    struct attempt attempt;
    struct candidate *all, *end;     /* best first */
    const struct candidate *lacking; /* the best one whose content we did not find; or NULL */
    bool was_removed;                /* the best one is a tombstone */
};

/* Give the row the best hash that any source has for its change. */
static void
complete_hash(const struct choice *self, struct message_item *row)
{
    for (const struct candidate *other = self->all; other < self->end; other++)
        if (recovery_takes_hash(row, other, self->attempt.run->fork_seq))
            row_take_content(row, &other->row);
}

/* Return the best row that has the attributes of an excluded one, or NULL. */
static const struct message_item *
find_included(const struct choice *self, const struct message_item *row)
{
    for (const struct candidate *other = self->all; other < self->end; other++) {
        const bool is_same = row->kind == MKDIR
            ? other->row.kind == MKDIR && other->row.seq == row->seq
            : row->hash.length > 0 && recovery_has_same_content(&other->row, row);

        if (is_same && !other->row.excluded)
            return &other->row;
    }
    return NULL;
}

/*
 * If an excluded row lacks its attributes, take them from the best row with the same content. The
 * metadata lines count only from the same change. And a version that stands in for a newer one may
 * date from before the folder's usual owner, so without lines, its owner is unknown.
 */
static void
complete_attributes(const struct choice *self, struct candidate *candidate)
{
    const struct conf *conf = self->attempt.run->conf;
    const struct form plain = form_plain(conf->keys);
    const char *const path = self->attempt.path;
    struct message_item *row = &candidate->row;
    const struct message_item *included = row->excluded ? find_included(self, row) : NULL;
    const bool stands_in = row->seq != self->all->row.seq;
    struct attributes own, other;

    if (!included && !stands_in)
        return;
    form_attributes(&plain, path, row->attributes, &own);
    if (included && attributes_ordinary(attributes_view(&own)).length == 0) {
        form_attributes(&plain, path, included->attributes, &other);
        attributes_combine(&own, attributes_view(&other),
            attributes_view(included->seq == row->seq ? &other : &own));
    }
    if (stands_in && !attributes_have_metadata(attributes_view(&own)))
        attributes_combine(&own, attributes_view(&own), rules_unknown_metadata(conf, path));
    if (own.length == 0)
        return;
    candidate->completed = view_dup(attributes_view(&own));
    row_take_attributes(row, view_of(candidate->completed));
}

/*
 * Recover a file, or only verify its content in a drill. For a file outside its sample, a drill
 * takes the manifest's word, as a preview does for all files.
 */
static bool
bring_file(struct attempt *attempt)
{
    struct recovery_run *run = attempt->run;

    attempt_fill_row(attempt);
    if (run_writes(run))
        return destination_put_file(attempt);
    if ((run_is_sampling(run) || run->destination) && attempt_has_recorded_copy(attempt))
        return true;
    return fetch_anywhere(attempt);
}

/*
 * Return true if a client had removed this version before the recovery point that is our base. Such
 * a version must not stand in for a newer one:
 *
 *     1. A client removes /a while one backup is away. Another backup reaches a point without /a.
 *     2. A client creates a new /a, and the primary dies before any backup has its content.
 *     3. We would fall back on the first backup's /a, and so revive a file that was deleted.
 *
 * Test: a_deleted_file_does_not_stand_in_for_a_new_one_of_its_name, in recover_rules_story.py.
 */
static bool
is_removed_before_base(const struct choice *self, const struct candidate *version)
{
    const struct recovery_source *base = self->attempt.run->base;

    for (const struct candidate *other = self->all; other < self->end; other++)
        if (other->rank == RANK_BASE)
            return false;
    return version->rank == RANK_OLDER && base && base->backup &&
        version->row.seq <= base->recovery_seq;
}

/*
 * Return true if there are later rows below the file's path, which must then be a directory. We may
 * know that only from its children:
 *
 *     1. A client replaces the file /a with a directory, and writes /a/b.
 *     2. The primary dies when the manifests have the row of /a/b, but not yet the new row of /a.
 *     3. If we brought back the file /a, it would displace the newer /a/b.
 *
 * Test: a_file_gives_way_to_a_directory_that_only_its_children_show, in recover_rules_story.py.
 */
static bool
has_become_directory(const struct choice *self, const struct candidate *file)
{
    const struct attempt *attempt = &self->attempt;

    return file->row.kind == PUT && file->rank != RANK_OWN &&
        inventory_wants_below(attempt->run->inventory, attempt->path, file->row.seq + 1);
}

/*
 * Bring back the best candidate whose content we can find, and return it. Returns NULL if there is
 * none.
 */
static const struct candidate *
bring_newest(struct choice *self)
{
    struct attempt *attempt = &self->attempt;
    struct view failed_hash = { NULL, 0 };

    for (struct candidate *candidate = self->all;
         candidate < self->end && attempt->run->outcome == DONE; candidate++) {
        if (run_wants_point(attempt->run, view_of(attempt->path)) && candidate->rank != RANK_BASE)
            break;
        if (is_removed_before_base(self, candidate))
            continue;
        if (has_become_directory(self, candidate))
            candidate->row = (struct message_item){ .seq = candidate->row.seq,
                .kind = MKDIR,
                .mode = 0755,
                .attributes = rules_unknown_metadata(attempt->run->conf, attempt->path) };
        attempt->version = &candidate->row;
        if (candidate->row.kind != MKDIR)
            complete_hash(self, &candidate->row);
        complete_attributes(self, candidate);
        if (candidate->row.kind == MKDIR)
            return candidate;
        if (candidate->row.kind == REMOVE)
            continue;
        if (failed_hash.length > 0 && view_equal(failed_hash, candidate->row.hash))
            continue; /* we have just searched for this content */
        if (bring_file(attempt))
            return candidate;
        failed_hash = candidate->row.hash;
        if (!self->lacking)
            self->lacking = candidate;
        if (attempt->refusal) { /* an older version would replace this one on the backups */
            attempt->may_have_copy = true;
            break;
        }
    }
    return NULL;
}

/* ---- the candidates ------------------------------------------------------------------------ */

/* Load the candidates of the attempt's path. Returns their number. */
static size_t
choice_init(struct choice *self)
{
    struct bytes found = { NULL, 0, 0 };
    size_t count;

    inventory_candidates(self->attempt.run->inventory, self->attempt.path, &found);
    count = found.length / sizeof *self->all;
    self->all = (void *) found.at;
    self->end = count > 0 ? self->all + count : self->all;
    return count;
}

static void
choice_fini(struct choice *self)
{
    for (struct candidate *candidate = self->all; candidate < self->end; candidate++) {
        free(candidate->packed);
        free(candidate->completed);
    }
    free(self->all);
    free(self->attempt.refusal);
}

/*
 * Return true for a write that the history lacked when a client made this change: one from a merged
 * fork, or one whose content an earlier recovery has missed. `lacking_seq` is as in actors/journal/notes.h.
 */
static bool
is_unknown_to_client(const struct candidate *version, const struct candidate *change,
    uint64_t lacking_seq)
{
    const bool is_of_fork = change->rank == RANK_OWN && version->rank == RANK_LATER;
    const bool was_missed = lacking_seq > 0 && version->row.seq >= lacking_seq &&
        version->row.seq >> EPOCH_SHIFT < change->row.seq >> EPOCH_SHIFT;

    return version->row.kind == PUT && (is_of_fork || was_missed);
}

/* Seqs of two forks can be equal, so only the hash counts here. */
static bool
has_content_of(const struct candidate *taken, const struct candidate *version)
{
    return taken == version ||
        (taken->row.hash.length > 0 && view_equal(taken->row.hash, version->row.hash));
}

/*
 * Keep the newest such write that `change` has passed over. `taken` is what has come back at the path,
 * or NULL. Otherwise:
 *
 *     1. Only a backup that is away has the last append to a log, and the primary dies.
 *     2. After the recovery, a client appends to the log again.
 *     3. The operator adds the changes of that backup. The new append wins, and replaces the only
 *        copy of the earlier one.
 *
 * Test: recover_from_keeps_the_writes_that_it_passes_over, in unreplicated_story.py.
 */
static void
keep_passed_over(const struct choice *self, const struct candidate *change,
    const struct candidate *taken)
{
    struct recovery_run *run = self->attempt.run;
    struct catalog *catalog = run->destination->catalog;
    const uint64_t lacking_seq = journal_lacking_seq(catalog, self->attempt.path);
    bool is_settled =
        taken && taken->row.seq >= lacking_seq && !self->lacking && !run_lacks_backup(run);

    for (const struct candidate *version = taken ? taken : self->all; version < self->end;
         version++) {
        if (!is_unknown_to_client(version, change, lacking_seq))
            continue;
        if ((taken && has_content_of(taken, version)) ||
            unreplicated_keep_version(&self->attempt, version)) {
            is_settled = true;
            break;
        }
    }
    if (lacking_seq > 0 && is_settled)
        journal_note_lacking(catalog, self->attempt.path, 0);
}

/* Do the same for the paths below a file, which must go. */
static void
keep_displaced(const struct choice *choice)
{
    const struct attempt *file = &choice->attempt;
    char path[PATH_BYTES_MAX + 1];

    snprintf(path, sizeof path, "%s/", file->path);
    while (inventory_next_path(file->run->inventory, PATHS_ALL, path) &&
        path_is_under(view_of(path), view_of(file->path))) {
        struct choice below = { .attempt = { file->run, file->fiber, .path = path } };

        choice_init(&below);
        keep_passed_over(&below, choice->all, NULL);
        choice_fini(&below);
    }
}

/* ---- the result ---------------------------------------------------------------------------- */

/* Return true for a file after the base that its backup has neither copied nor failed to copy. */
static bool
is_only_announced(const struct candidate *candidate)
{
    const struct message_item *row = &candidate->row;
    const bool is_new_file = row->kind == PUT && candidate->rank == RANK_LATER && !row->excluded;

    return is_new_file && row->state != ITEM_APPLIED && row->failures == 0;
}

/*
 * Return true if the lacking version was still on its way to the backups, and none has a copy yet.
 */
static bool
is_pending(struct choice *self)
{
    bool is_announced = false;

    for (const struct candidate *candidate = self->all; candidate < self->end; candidate++)
        is_announced |=
            candidate->row.seq == self->lacking->row.seq && is_only_announced(candidate);
    return is_announced && !attempt_has_recorded_copy(&self->attempt);
}

/*
 * Return true if we drill a single backup, and the lacking version belongs only on others. A file
 * that no backup gets is missing, as in any drill.
 */
static bool
belongs_elsewhere(const struct choice *self)
{
    const struct recovery_run *run = self->attempt.run;
    const struct message_item *row = &self->lacking->row;
    uint64_t backups;

    if (!run_drills_one_backup(run) || !row->excluded)
        return false;
    backups = rules_backups(run->conf, self->attempt.path, row->size);
    return backups != 0 && !(backups >> source_index(run, run->named) & 1);
}

/* Return true if an earlier recovery missed files, and could not look for them on some backup. */
static bool
continues_search(const struct recovery_run *run)
{
    for (unsigned i = SOURCE_BACKUPS; run_writes(run) && i < run->source_count; i++)
        if (journal_may_have_missing(run->destination->catalog, run->sources[i].name))
            return true;
    return false;
}

/*
 * Return true if a backup that we have read may hold the lacking content after all. Either a copy
 * was damaged or unreadable, or an earlier recovery left the row without a hash, so that we cannot
 * recognize its content under a former name.
 */
static bool
may_have_overlooked_copy(const struct choice *self)
{
    return self->attempt.may_have_copy ||
        (self->lacking->row.hash.length == 0 && continues_search(self->attempt.run));
}

/*
 * Report the version whose content we did not find. `taken` is the older one that came back
 * instead, or NULL. It is no loss if a client had removed the file anyway, or if it is a part of an
 * unfinished S3 upload, which no backup ever gets.
 */
static void
note_lacking_version(struct choice *self, const struct candidate *taken)
{
    struct attempt *attempt = &self->attempt;
    struct recovery_run *run = attempt->run;
    const uint64_t seq = self->lacking->row.seq;
    bool is_under_way;

    assert(!taken || taken > self->lacking); /* only a worse candidate stands in */
    attempt->version = &self->lacking->row;
    if (self->was_removed || path_is_in_uploads(view_of(attempt->path))) {
        if (self->was_removed && attempt->refusal && !taken) /* the recovery point may need it */
            limits_note_refusal(attempt);
        if (run_writes(run) && !taken)
            destination_remove_row(run, attempt->path);
        return;
    }
    if (belongs_elsewhere(self)) {
        summary_note(run, NOTE_EXCLUDED, attempt->path, NULL);
        return;
    }
    if (run_writes(run))
        unreplicated_note_lacking(attempt, taken);
    is_under_way = is_pending(self);
    if (is_under_way)
        run->under_way++;
    else if (may_have_overlooked_copy(self))
        run->has_missed_copy = true;
    if (run->is_beside_server && is_under_way)
        summary_note(run, NOTE_PENDING, attempt->path, NULL);
    else if (run_will_recheck(run))
        inventory_add_suspect(run->inventory, attempt->path, seq);
    else if (attempt->refusal && !taken)
        limits_note_refusal(attempt);
    else
        summary_note(run, taken ? NOTE_OLDER : NOTE_MISSING, attempt->path,
            attempt->has_archived_copy ? "a copy is archived" : NULL);
    if (run_writes(run) && !taken)
        destination_put_missing(attempt);
    else if (run->destination && seq > 0 && seq < run->destination->passed_seq)
        run->destination->passed_seq = seq; /* see choose_base() in history.c */
}

/* Count a file that has come back. Any rows below its path belong to a former directory, and go. */
static void
note_file(const struct choice *self)
{
    const struct attempt *attempt = &self->attempt;
    struct recovery_run *run = attempt->run;
    struct summary *summary = &run->summary;

    if (attempt->has_yielded && run->rejoins) /* perhaps to a directory */
        return;
    if (!attempt->has_yielded) {
        summary->found.files++;
        summary->found.bytes += attempt->row.size;
    }
    if (!run_is_consistent(run) && !run_time(run) && attempt->row.changed_ns > summary->moment_ns)
        summary->moment_ns = attempt->row.changed_ns;
    if (self->was_removed && !run->rejoins) /* which has noted it as added */
        summary_note(run, NOTE_RETURNED, attempt->path, NULL);
    if (inventory_wants_below(run->inventory, attempt->path, 0)) {
        summary_note(run, NOTE_DISPLACED, attempt->path, NULL);
        if (run_seeks_newest(run))
            keep_displaced(self);
        inventory_drop_below(run->inventory, attempt->path);
    }
}

/* Count a file, and return true for every `stride`th one. */
static bool
pick_for_sample(struct recovery_run *run)
{
    return run->turn++ % run->stride == 0;
}

/* Bring back a wanted path, or save it for a drill's sample. Returns what has come back, or NULL. */
static const struct candidate *
choose(struct choice *self)
{
    struct recovery_run *run = self->attempt.run;
    const struct candidate *taken;

    assert(self->all < self->end);
    if (run_is_sampling(run) && self->all->row.kind == PUT && pick_for_sample(run)) {
        inventory_add_later(run->inventory, self->attempt.path);
        return NULL;
    }
    self->was_removed = self->all->row.kind == REMOVE;
    taken = bring_newest(self);
    if (!run->is_recheck && (!taken || taken->row.kind == PUT))
        run->summary.done.files++;
    if (taken && taken->row.kind == MKDIR && run_writes(run))
        destination_put_directory(&self->attempt);
    if (taken && taken->row.kind == MKDIR && self->attempt.refusal)
        limits_note_refusal(&self->attempt);
    if (taken && taken->row.kind == PUT && !run->is_recheck)
        note_file(self);
    if (self->lacking && run->outcome == DONE)
        note_lacking_version(self, taken);
    return taken;
}

/* Return true if the best row is the one that failed in the drill's first pass. */
static bool
has_failed_before(const struct choice *self)
{
    return inventory_has_suspect(self->attempt.run->inventory, self->attempt.path,
        self->all->row.seq);
}

enum outcome
choice_make(struct fiber *fiber, void *owner, void *path, struct report *report)
{
    struct recovery_run *run = owner;
    struct choice self = { .attempt = { .run = run, .fiber = fiber, .path = path } };
    const size_t count = choice_init(&self);
    const struct candidate *taken = NULL;

    (void) report;
    if (recovery_wants_path(self.all, count) && (!run->is_recheck || has_failed_before(&self)))
        taken = choose(&self);
    else if (run_writes(run))
        destination_remove_row(run, path);
    databases_review_logs(&self.attempt, self.all, count, taken);
    if (run_seeks_newest(run) && (taken || !self.lacking)) /* else we have tried every version */
        keep_passed_over(&self, self.all, taken);
    /*
     * A promotion must stop wanting a path that did not come back. Otherwise:
     *
     *     1. A client removes a directory, but the backup that we promote still has it.
     *     2. Some row still lists a file in it, whose content we cannot find.
     *     3. The last walk keeps the directory for the sake of that file, and gives it a row.
     *
     * Test: a_removed_directory_does_not_return_for_the_sake_of_a_missing_file, in
     * promote_loss_story.py.
     */
    if (!taken && run_is_in_place(run))
        inventory_drop(run->inventory, path);
    choice_fini(&self);
    free(path);
    return DONE;
}
