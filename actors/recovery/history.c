/*
 * history - decides which sources belong together, and which of their rows count.
 *
 * The runs in a source's marker are its history (backends/place/marker.h). Two histories *fork* if
 * each has changes that the other lacks. That happens if two servers have run, if a snapshot of the
 * primary has taken new writes, or if a backup has missed a recovery. Seqs can only be compared
 * within one history, so we choose a *line* to follow:
 *
 *     the catalog   a named backup   the line                   changes of a fork
 *     -----------   --------------   ------------------------   -------------------------------
 *     survives      any              the catalog's              left out; merged if that is named
 *     is lost       yes              the backup's               left out
 *     is lost       no               of the last recovery       left out; else the run is refused
 *
 * A merge also covers the other backups that have only changes of the same fork.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/encryption/mac.h"
#include "actors/journal/notes.h"
#include "actors/recovery/decide.h"
#include "base/health/remedy.h"
#include "base/names/moment.h"
#include "base/names/shell.h"
#include "transport/folder.h"

#include <sys/param.h>

/*
 * Return the last change that the source knows of. A recovery records where the last run ended, but
 * only on the primary. We ignore such a claim from a backup, because it could use it to make all
 * its old rows look newer than the catalog.
 */
static uint64_t
last_seq_of(const struct recovery_source *source)
{
    const struct server_run *last = marker_last_run(&source->marker);

    if (!source->backup && last && last->until > 0)
        return last->until - 1;
    return MAX(MAX(source->highest, source->marker.seq), last ? last->since : 0);
}

/* Return the last change of a server's run. */
static uint64_t
end_of(const struct recovery_source *source, const struct server_run *server_run)
{
    if (server_run == marker_last_run(&source->marker))
        return last_seq_of(source);
    return server_run->until > 0 ? server_run->until - 1 : server_run[1].since;
}

/* Return true if both sources belong to one workspace. A place without a marker fits any. */
static bool
are_related(const struct recovery_source *one, const struct recovery_source *other)
{
    return !one->marker.workspace[0] || !other->marker.workspace[0] ||
        strcmp(one->marker.workspace, other->marker.workspace) == 0;
}

/* Return the last change that both histories have. */
static uint64_t
shared_seq(const struct recovery_source *one, const struct recovery_source *other)
{
    if (!are_related(one, other)) /* whatever runs a forged marker lists */
        return 0;
    if (one->marker.run_count == 0 || other->marker.run_count == 0)
        return MIN(last_seq_of(one), last_seq_of(other));
    for (size_t i = other->marker.run_count; i-- > 0;) {
        const struct server_run *server_run =
            marker_find_run(&one->marker, other->marker.runs[i].id);

        if (server_run)
            return MIN(end_of(one, server_run), end_of(other, &other->marker.runs[i]));
    }
    return 0;
}

/* Return true if the first history has all changes of the second history. */
static bool
includes(const struct recovery_source *one, const struct recovery_source *other)
{
    return are_related(one, other) && last_seq_of(other) <= shared_seq(one, other);
}

/* ---- the line ------------------------------------------------------------------------------ */

/*
 * Build the history of the catalog. It remembers only its last run, so we take the earlier ones
 * from a marker: one that lists this run, or else that of the most advanced backup that the catalog
 * knows.
 */
static void
trace_catalog(struct recovery_run *self)
{
    const struct known_primary *known = &self->destination->known;
    struct marker *own = &self->sources[SOURCE_PRIMARY].marker;
    struct catalog_backup row;
    uint64_t top = 0;

    *own = self->destination->place.marker;
    for (unsigned i = SOURCE_BACKUPS; i < self->source_count; i++) {
        const struct recovery_source *source = &self->sources[i];

        if (!source->has_rows || marker_find_run(own, known->run_id))
            continue;
        if (marker_find_run(&source->marker, known->run_id) ||
            (last_seq_of(source) >= top &&
                catalog_backup_by_place(self->destination->catalog, source->marker.id, &row))) {
            *own = source->marker;
            top = last_seq_of(source);
        }
    }
    if (!marker_find_run(own, known->run_id) && known->run_id != 0)
        marker_add_run(own,
            (struct server_run){ .id = known->run_id, .since = MIN(top, known->last_seq) });
    while (own->run_count > 0 && marker_last_run(own)->id != known->run_id)
        own->run_count--;
    own->seq = known->last_seq;
    own->promoted_s = self->destination->place.marker.promoted_s;
}

/* Return the last change that the source can prove. Its marker proves nothing, as it has no MAC. */
uint64_t
history_verified_seq(const struct recovery_run *self, const struct recovery_source *source)
{
    if (!source->backup || !mac_is_required(self->conf))
        return last_seq_of(source);
    return source->has_forgery ? 0 : source->verified_seq;
}

static uint64_t
verified_epoch_of(const struct recovery_run *self, const struct recovery_source *source)
{
    return history_verified_seq(self, source) >> EPOCH_SHIFT;
}

/*
 * Return the source with the latest history that continues the catalog, or else the named backup.
 * If we have neither, we guess the source with the highest change. Verified changes count first, so
 * that a forged marker cannot make the honest backups look forked.
 */
static const struct recovery_source *
find_line(const struct recovery_run *self, bool *is_guess)
{
    const struct recovery_source *const first = &self->sources[SOURCE_BACKUPS],
                                        *const end = &self->sources[self->source_count];
    const struct recovery_source *line =
        self->sources[SOURCE_PRIMARY].has_rows ? &self->sources[SOURCE_PRIMARY] : self->named;

    *is_guess = !line || !line->has_rows;
    if (*is_guess)
        line = self->adopts ? &self->sources[SOURCE_JOURNAL] : NULL;
    for (const struct recovery_source *source = first; source < end; source++) {
        const bool is_later =
            !line || history_verified_seq(self, source) > history_verified_seq(self, line);

        if (source->has_rows && is_later && (*is_guess || includes(source, line)))
            line = source;
    }
    for (const struct recovery_source *source = first; line && source < end; source++)
        if (source->has_rows && last_seq_of(source) > last_seq_of(line) && includes(source, line))
            line = source;
    return line;
}

/*
 * A promotion cannot be repeated with another choice, so it refuses a fork instead of guessing. The
 * one exception is a backup that has merely missed a recovery, which we leave out.
 */
static enum outcome
check_promoted_line(const struct recovery_run *self, const struct recovery_source *source,
    struct report *report)
{
    const char *name = source->name;

    if (source == self->named)
        return report_set(report, REFUSED, CAUSE_CONFLICT,
            "'%s' has changes that this server never made; the server at %.200s used it last. Is "
            "the right disk mounted? To add its files: " CMD "knarr recover --from %s" CMD_END,
            name, source->marker.used_by, shell_word(name).text);
    if (are_related(self->line, source) &&
        verified_epoch_of(self, source) < verified_epoch_of(self, self->line))
        return DONE;
    return report_set(report, REFUSED, CAUSE_CONFLICT,
        "different servers wrote to '%s' (%.100s) and to '%s' (%.100s), which may be newer. Check "
        "the disks, and promote the right one. To give up the changes of '%s', add --without %s",
        self->named->name, self->named->marker.used_by, name, source->marker.used_by, name,
        shell_word(name).text);
}

static enum outcome
handle_fork(struct recovery_run *self, struct recovery_source *source, bool is_guess,
    struct report *report)
{
    const struct recovery_source *line = self->line;
    const enum fork_action action =
        recovery_decide_fork(&(struct fork_facts){ .is_named = source == self->named,
            .has_catalog = self->sources[SOURCE_PRIMARY].has_rows,
            .is_line_guessed = is_guess,
            .is_related = are_related(line, source),
            .has_same_epoch = verified_epoch_of(self, line) == verified_epoch_of(self, source) &&
                !source->has_forgery });

    if (run_is_in_place(self) && check_promoted_line(self, source, report) != DONE)
        return REFUSED;
    if (action == FORK_MERGE) {
        assert(!run_has_merged_fork(self)); /* only one backup is named */
        self->fork_seq = shared_seq(&self->sources[SOURCE_PRIMARY], source);
        return DONE;
    }
    if (action == FORK_REFUSE)
        return report_set(report, REFUSED, CAUSE_CONFLICT,
            "different servers wrote to '%s' (%.100s) and to '%s' (%.100s). Choose the one to "
            "follow, for example: " CMD "knarr %s %s" CMD_END,
            line->name, line->marker.used_by, source->name, source->marker.used_by,
            self->destination ? "recover --from" : "drill", line->name);
    source->limit = shared_seq(line, source);
    source->has_rows = action == FORK_SKIP_CHANGES;
    if (self->is_recheck)
        return DONE;
    if (action == FORK_SKIP_CHANGES)
        summary_warn(self,
            "'%s' has changes of another server, or from before a snapshot or a recovery. These "
            "are left out. To add them: " CMD "knarr recover --from %s" CMD_END,
            source->name, source->name);
    else
        summary_warn(self,
            "'%s' belongs to the workspace at %s, and is left out. To add its files: " CMD
            "knarr recover --from %s" CMD_END,
            source->name, source->marker.used_by, source->name);
    return DONE;
}

/* Return true if this other backup belongs to a merged fork, and has no changes beyond it. */
static bool
follows_named(const struct recovery_run *self, const struct recovery_source *source)
{
    return run_has_merged_fork(self) && source->backup && source != self->named &&
        are_related(self->line, source) && includes(self->named, source);
}

/*
 * Each recovery begins a new epoch. A marker that knows the end of its last run is from a recovery
 * after which no server has started, and so has no writes of its own.
 */
bool
history_has_former_primary(const struct recovery_run *self)
{
    const struct place *place = &self->destination->place;
    const struct server_run *last = marker_last_run(&place->marker);

    return last && last->until == 0 &&
        MAX(last->since, place->seq) >> EPOCH_SHIFT < last_seq_of(self->line) >> EPOCH_SHIFT;
}

/* ---- the base ------------------------------------------------------------------------------ */

/*
 * Return true if --consistent must skip this source's recovery point in favour of the named
 * backup's. A newer point is not always a better one:
 *
 *     1. A client writes a file that is redirected to the named backup, which is slow.
 *     2. A fast backup excludes the file, and so reaches a recovery point without its content.
 *     3. The primary dies. The newer point includes a file that exists nowhere.
 *
 * Test: the_name_of_a_slow_target_gives_a_recovery_point_with_its_redirected_files, in
 * recovery_point_story.py.
 */
static bool
is_ahead_of_named(const struct recovery_run *self, const struct recovery_source *source)
{
    return run_is_consistent(self) && self->named && self->named->recovery_ns > 0 &&
        source->excluded_seq > self->named->recovery_seq;
}

enum point_need { ANY_POINT, POINT_WITH_SNAPSHOT, POINT_BEFORE_ADOPTION };

/* Return the backup with the newest usable recovery point, or NULL. */
static const struct recovery_source *
find_recovery_point(const struct recovery_run *self, enum point_need need)
{
    const struct recovery_source *best = NULL;

    for (unsigned i = SOURCE_BACKUPS; i < self->source_count; i++) {
        const struct recovery_source *source = &self->sources[i];
        const bool has_point = source->has_rows && !source->has_forgery &&
            source->recovery_ns > 0 && source->recovery_seq <= source->limit &&
            !(need == POINT_WITH_SNAPSHOT && source->lacks_snapshot) &&
            (need != POINT_BEFORE_ADOPTION || adopted_is_after(self, source));
        const bool suits_named = (!run_has_merged_fork(self) || source == self->named) &&
            !is_ahead_of_named(self, source);

        if (has_point && suits_named && (!best || source->recovery_seq > best->recovery_seq))
            best = source;
    }
    return best;
}

/* Warn that a watcher was lagging, so the point's copy of its folder is older than the point. */
static void
note_folder_lag(struct recovery_run *self, uint64_t folder_ns)
{
    char time[MOMENT_BYTES];
    char *text = memory_print("the watcher has lagged since %s",
        folder_ns == FOLDER_NEVER_CURRENT ? "the server's last start, or earlier"
                                          : moment_print_second(folder_ns, time));

    summary_note(self, NOTE_FOLDER, NULL, text);
    free(text);
}

/*
 * Choose the base, and set each source's floor, above which its rows count as later than the base.
 * Until a server has started, the floor stays below the rows that the last recovery passed over.
 * Otherwise:
 *
 *     1. A recovery finds no content for change 50, and brings back an older version of that file.
 *     2. The operator connects a disk that has the content, and repeats the recovery.
 *     3. The new catalog is now the base, and its history includes change 50. The older version
 *        wins again.
 *
 * Test: a_repeated_recovery_replaces_the_older_version_that_stood_in, in recover_rules_story.py.
 */
static void
choose_base(struct recovery_run *self)
{
    const struct recovery_source *catalog = &self->sources[SOURCE_PRIMARY],
                                 *newest = find_recovery_point(self,
                                     self->rejoins ? POINT_BEFORE_ADOPTION : ANY_POINT);
    const uint64_t passed_seq =
        catalog->has_rows ? journal_passed_seq(self->destination->catalog) : 0;
    const bool is_catalog_behind = self->rejoins ||
        (newest && !run_has_merged_fork(self) &&
            newest->recovery_seq > shared_seq(catalog, newest));

    self->base =
        !catalog->has_rows || run_is_consistent(self) || is_catalog_behind ? newest : catalog;
    for (struct recovery_source *source = self->sources;
         self->base && source < self->sources + self->source_count; source++) {
        source->floor = self->base == newest ? newest->recovery_seq : shared_seq(catalog, source);
        if (follows_named(self, source)) /* it may lag, and must not revive a removed file */
            source->floor = MAX(source->floor, self->named->recovery_seq);
        if (self->base == catalog && passed_seq > 0 && source->floor >= passed_seq)
            source->floor = passed_seq - 1;
    }
    self->snapshot_base = recovery_keeps_own_snapshot(self->destination,
                              self->base == catalog && !run_has_merged_fork(self), passed_seq)
        ? NULL
        : find_recovery_point(self, POINT_WITH_SNAPSHOT);
    self->summary.recovery_ns = self->base ? self->base->recovery_ns : 0;
    if (newest && newest->recovery_ns > self->summary.moment_ns)
        self->summary.moment_ns = newest->recovery_ns;
    if (newest && newest->folder_ns > 0 && self->destination && !run_time(self))
        note_folder_lag(self, newest->folder_ns);
}

/*
 * Refuse the run if no backup is usable. Without any manifest, a recovery would only create an
 * empty workspace, unless the primary still has its files.
 */
static enum outcome
check_sources(const struct recovery_run *self, struct report *report)
{
    const json_t *first = json_array_get(self->summary.names[NOTE_BACKUP], 0);
    const bool has_own_files = recovery_has_unknown_writes(self->destination);
    const bool needs_manifest = !run_takes_unlisted(self) && !has_own_files &&
        !(self->destination && self->destination->catalog);
    bool is_seen = false;

    for (unsigned i = SOURCE_BACKUPS; i < self->source_count; i++) {
        const struct recovery_source *source = &self->sources[i];
        const bool has_manifest = !source->has_gap || source->highest > 0 || source->has_forgery ||
            (run_time(self) && source->manifest.head.arrival > 0);

        is_seen |= source->has_rows;
        if (source->has_rows && (has_manifest || !needs_manifest))
            return DONE;
    }
    if (!first && self->summary.counts[NOTE_AWAY] > 0)
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "nothing can be recovered now: '%.100s' is away, and no other backup has the files",
            json_string_value(json_array_get(self->summary.names[NOTE_AWAY], 0)));
    if (has_own_files && first)
        return report_set(report, REFUSED, CAUSE_NOT_FOUND,
            "nothing can be recovered: %.280s. If that backup is lost, too: " CMD
            "knarr backup remove %.64s --force" CMD_END
            ". Once no backup is left, a start takes the primary's files as they are",
            json_string_value(first), self->sources[SOURCE_BACKUPS].name);
    return report_set(report, REFUSED, CAUSE_NOT_FOUND, "nothing can be recovered: %.400s%s",
        first ? json_string_value(first)
              : "the configuration has no backup on a disk, in a bucket or at a worker",
        is_seen && !self->is_beside_server ? ". To take the files as they are: " CMD
                                             "knarr recover --unlisted" CMD_END
                                           : "");
}

/*
 * Warn if every usable backup is still in its first copy or comparison. Without a base, only a
 * backup that has received all older rows can tell us which files are missing.
 */
static void
warn_of_filling(struct recovery_run *self)
{
    const struct recovery_source *filling = NULL;

    for (unsigned i = SOURCE_BACKUPS; i < self->source_count; i++) {
        const struct recovery_source *source = &self->sources[i];

        if (source->has_rows && !source->has_gap && !source->is_filling &&
            !source_is_narrow(source))
            return;
        filling = source->has_rows && source->is_filling ? source : filling;
    }
    if (filling)
        summary_warn(self,
            "'%s' has not finished its first copy or comparison, so any number of files may be "
            "missing",
            filling->name);
}

/* Return true if the operator has asked for no more than a narrow backup can have. */
static bool
expects_narrow(const struct recovery_run *self)
{
    const struct view scope = view_of(run_scope(self));

    return run_drills_one_backup(self) ||
        (path_is_in_buckets(scope) && path_is_in_buckets(path_parent(scope)));
}

/* Without a base or another backup, nothing even names the files that a narrow backup lacks. */
static void
warn_of_narrow(struct recovery_run *self)
{
    const struct recovery_source *const first = &self->sources[SOURCE_BACKUPS],
                                        *const end = &self->sources[self->source_count];

    for (const struct recovery_source *source = first; source < end; source++)
        if (source->has_rows && !source->has_gap && !source_is_narrow(source) &&
            (!run_time(self) || source_tells_past(self, source)))
            return;
    for (const struct recovery_source *source = first; source < end; source++) {
        if (!source->has_rows || !source_is_narrow(source))
            continue;
        if (expects_narrow(self))
            summary_note(self, NOTE_NARROW, NULL, source->name);
        else
            summary_warn(self,
                "'%s' has only the buckets that it serves, and no complete backup was read, so all "
                "other files are missing",
                source->name);
    }
}

/*
 * Without a recovery point, MACs cannot show that a backup has omitted no rows. Tell the operator.
 */
static void
note_unconfirmed(struct recovery_run *self)
{
    for (unsigned i = SOURCE_BACKUPS; i < self->source_count && mac_is_required(self->conf); i++)
        if (self->sources[i].has_rows)
            summary_note(self, NOTE_NO_POINT, NULL, self->sources[i].name);
}

enum outcome
history_choose(struct recovery_run *self, struct report *report)
{
    enum outcome outcome;
    bool is_guess;

    adopted_examine(self);
    outcome = self->adopts ? DONE : check_sources(self, report);
    if (self->sources[SOURCE_PRIMARY].has_rows)
        trace_catalog(self);
    self->line = find_line(self, &is_guess);
    self->fork_seq = NO_FORK;
    for (unsigned i = 0; i < self->source_count && outcome == DONE; i++) {
        self->sources[i].limit = NO_FORK;
        if (i >= SOURCE_BACKUPS && self->sources[i].has_rows &&
            !includes(self->line, &self->sources[i]) && !follows_named(self, &self->sources[i]))
            outcome = handle_fork(self, &self->sources[i], is_guess, report);
    }
    if (outcome != DONE)
        return outcome;
    choose_base(self);
    assert(self->line && (!self->base || self->base->has_rows));
    if (run_is_consistent(self) && !self->base)
        return report_set(report, REFUSED, CAUSE_NOT_FOUND,
            "no backup that was seen has a recovery point. Without --consistent, every file that "
            "a backup has comes back");
    if (!self->base && !self->is_recheck && !run_time(self) && !run_reads_primary(self)) {
        warn_of_filling(self);
        note_unconfirmed(self);
    }
    if ((!self->base || run_time(self)) && !self->is_recheck)
        warn_of_narrow(self);
    if (run_writes(self))
        summary_open_log(self);
    return DONE;
}

enum rank
history_rank(const struct recovery_run *self, unsigned index, uint64_t seq, enum row_role role,
    struct view path)
{
    const bool is_of_snapshot = self->snapshot_base && path_is_in_snapshot(path);
    const bool is_recorded = index == SOURCE_JOURNAL && self->sources[SOURCE_PRIMARY].has_rows;
    const struct recovery_source *source = &self->sources[is_recorded ? SOURCE_PRIMARY : index];
    const bool is_adopted = self->rejoins && !source->backup && !run_wants_point(self, path);
    const struct rank_facts facts = { .role = role,
        .is_left_out = !source->has_rows || seq > source->limit,
        .is_from_base = source == (is_of_snapshot ? self->snapshot_base : self->base) || is_adopted,
        .is_new_to_base = !self->base || seq > source->floor || !are_related(self->base, source),
        .is_own_fork = !source->backup && seq > self->fork_seq,
        .wants_point = run_wants_point(self, path) };

    return recovery_rank(&facts);
}

/* ---- the history of the recovered primary --------------------------------------------------- */

/* Add a server's run to the marker. The run with the highest change stays the last. */
static void
insert_server_run(struct marker *own, struct server_run server_run)
{
    marker_add_run(own, server_run);
    for (struct server_run *at = &own->runs[own->run_count - 1];
         at > own->runs && at[-1].until > server_run.until; at--) {
        at[0] = at[-1];
        at[-1] = server_run;
    }
}

static void
add_server_runs(struct marker *own, const struct recovery_source *source, uint64_t recovered_seq)
{
    for (size_t i = 0; i < source->marker.run_count; i++) {
        struct server_run server_run = source->marker.runs[i];
        const struct server_run *found = marker_find_run(own, server_run.id);
        struct server_run *known = found ? &own->runs[found - own->runs] : NULL;

        server_run.until = MIN(end_of(source, &source->marker.runs[i]), recovered_seq) + 1;
        if (known) {
            known->until = MAX(known->until, server_run.until);
            run_limit_explained(known, server_run.explained_until);
        } else {
            insert_server_run(own, server_run);
        }
    }
}

/*
 * Return true if a file that did not come back may lie on an unread backup, perhaps under a former
 * name. We must then explain none of that backup's files:
 *
 *     1. A client renames /a to /b while a disk is away.
 *     2. The primary dies, and no backup that we can read has an intact /b.
 *     3. The disk returns. If we explained its /a as a removed file, the last copy would expire.
 *
 * A file that was still on its way when the primary died does not count. It is newer than the
 * recovery point, so no older copy can be its content, unless it is an excluded file under a new
 * name.
 *
 * Test: an_absent_disk_keeps_the_former_name_of_a_missing_file, in recover_rules_story.py.
 */
bool
history_may_lack_older_file(const struct recovery_run *self)
{
    const struct recovery_source *newest = find_recovery_point(self, ANY_POINT);
    const uint64_t lacking = self->summary.counts[NOTE_MISSING] + self->summary.counts[NOTE_OLDER] -
        self->expected_count;
    const uint64_t certainly_new = newest && !newest->lacks_ended_file ? self->under_way : 0;

    return lacking > certainly_new;
}

/*
 * Return the first change after the newest complete state that we have seen. If an older file did
 * not come back, a client had removed it, or the operator asked us to leave it out.
 */
static uint64_t
explained_until(const struct recovery_run *self)
{
    const struct recovery_source *catalog = &self->sources[SOURCE_PRIMARY];
    const struct recovery_source *newest = find_recovery_point(self, ANY_POINT);
    const struct server_run *last = marker_last_run(&catalog->marker);
    uint64_t until = newest ? newest->recovery_seq + 1 : NOTHING_EXPLAINED;

    if (history_may_lack_older_file(self))
        return NOTHING_EXPLAINED;
    if (catalog->has_rows && journal_passed_seq(self->destination->catalog) == 0)
        until = MAX(until, last_seq_of(catalog) + 1);
    else if (catalog->has_rows && last) /* a repeated recovery knows what the first one knew */
        until = MAX(until, last->explained_until);
    return MIN(until - 1, self->fork_seq) + 1;
}

/*
 * Record in the last run what the catalog explains. If the catalog has survived with every change of
 * that run, we go one past its end, so that marker_lacks_tombstones() can tell. That explains no
 * further file: a backup with such a change is ahead, and the server leaves it alone.
 */
static void
explain_run(const struct recovery_run *self, struct server_run *last)
{
    const struct recovery_source *catalog = &self->sources[SOURCE_PRIMARY];
    const bool has_all_tombstones = catalog->has_rows &&
        journal_passed_seq(self->destination->catalog) == 0 &&
        last_seq_of(catalog) + 1 >= last->until;

    last->explained_until = explained_until(self);
    if (has_all_tombstones && last->explained_until == last->until &&
        last->explained_until != NOTHING_EXPLAINED)
        last->explained_until++;
}

/*
 * Return the last change that we have seen on a backup. Its marker may name a later one than its
 * rows, which counts only if we could read everything. Otherwise:
 *
 *     1. A backup logs change 2, notes it in its marker, and acknowledges it. The power fails.
 *     2. Its disk is read-only, so nobody replays the log, and we bring back change 1.
 *     3. Our history includes change 2. A repeated recovery takes it for outdated, and a server
 *        overwrites it.
 *
 * Test: a_write_that_is_only_in_the_log_of_a_read_only_disk_outlives_the_first_recovery, in
 * recover_obstacles_story.py.
 */
static uint64_t
last_seq_seen_on(const struct recovery_source *backup)
{
    return backup->has_unread_log ? backup->highest : MAX(backup->highest, backup->marker.seq);
}

/*
 * Return true if a backup has had changes after the base that its manifest no longer lists. They
 * become part of our history, but we have passed them over: another backup may still have them.
 *
 * Test: a_repeated_recovery_takes_the_changes_that_a_damaged_manifest_has_lost, in
 * recover_obstacles_story.py.
 */
static bool
has_lost_rows_after_base(const struct recovery_source *source)
{
    return source->backup && source->has_rows && source->marker.seq > source->floor &&
        (source->has_gap || source_has_short_manifest(source));
}

/*
 * Build the marker of the recovered primary. Each run ends with the last change that we have seen,
 * so the next start compares the backups that we read, and leaves alone any that is ahead. Without
 * these ends:
 *
 *     1. A disk with the changes up to 120 is away. We recover from a backup that has them up to
 *        100.
 *     2. The server starts, and goes on with higher seqs.
 *     3. The disk returns. It seems merely to lag, so the server replaces its newer files.
 *
 * The same would happen if we had got change 120 from a narrow backup, which lacks the changes of other
 * paths. So its changes come back, but the history ends without them.
 *
 * Tests: a_recovery_from_an_outdated_backup_takes_no_file_from_a_newer_backup, in recover_story.py;
 * a_disk_that_returns_after_a_recovery_still_has_its_later_files, in narrow_recovery_story.py.
 */
void
history_conclude(struct recovery_run *self)
{
    struct recovery_destination *destination = self->destination;
    const bool has_newest_state =
        destination->is_complete && !destination->is_consistent && !run_time(self);
    uint64_t recovered_seq = 0;

    /* A backup cannot tell forged rows from its own, and must not seem to be ahead because of them. */
    for (struct recovery_source *source = self->sources;
         source < self->sources + self->source_count; source++)
        if (source->has_forgery)
            source->marker.seq = MAX(source->marker.seq, source->claimed_seq);
    for (const struct recovery_source *source = self->sources;
         source < self->sources + self->source_count; source++) {
        const uint64_t seq = source->backup ? last_seq_seen_on(source) : last_seq_of(source);

        destination->highest_seq = MAX(destination->highest_seq, last_seq_of(source));
        if (has_lost_rows_after_base(source))
            destination->passed_seq = MIN(destination->passed_seq, source->floor + 1);
        if (source->has_rows && source_is_narrow(source))
            journal_note_recovered_seq(destination->catalog, source->name, MIN(seq, source->limit));
        else if (source->has_rows && (source->backup || has_newest_state))
            recovered_seq = MAX(recovered_seq, MIN(seq, source->limit));
    }
    for (const struct recovery_source *source = self->sources;
         source < self->sources + self->source_count; source++)
        if (source->has_rows && !source_has_forked(source) && are_related(self->line, source)) {
            add_server_runs(&destination->marker, source, recovered_seq);
            destination->marker.promoted_s =
                MAX(destination->marker.promoted_s, source->marker.promoted_s);
            if (source->marker.workspace[0])
                memcpy(destination->marker.workspace, source->marker.workspace, PLACE_ID_BYTES);
        }
    if (destination->marker.run_count > 0)
        explain_run(self, &destination->marker.runs[destination->marker.run_count - 1]);
}
