/*
 * prior - keeps the content of a replaced or removed version, durably before its path changes.
 *
 * The content stays until a recovery point has passed its successor (I14 in docs/GUARANTEES.md), and
 * for as long as an old row needs it. Its name is /.knarr-prior/HASH, with the hash of the row, so a
 * reader finds it even if a crash has lost its item. The first file with a name keeps that name. Other
 * bytes get a suffix from our own hash of them, so a hostile server cannot displace any content.
 *
 * Some versions need no file of their own. After a new mode or a rename, the content is still in
 * the place. After an append, the version is the prefix of the longer file, and both carry the same
 * *chain* number.
 *
 * A versioned bucket keeps old content by itself. The prior is then only an item, whose path names
 * the version (base/bucket/object_version.h). Until that item is durable, the item of the
 * unfinished row has the id. But the bucket's lifecycle rule decides when these bytes go, so even
 * there we copy content that may be the last copy of a renamed file.
 */
#include "actors/backup/versions/versions.h"

#include "actors/backup/content.h"
#include "actors/backup/progress/progress.h"
#include "backends/place/aside.h"
#include "base/clock.h"
#include "base/fault/fault.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

enum { PAGE_NAMES = 256, SUFFIX_BYTES = 17 };

/* Return the end of content that becomes a prior now, and that the change `until` has replaced. */
static struct item_end
end_now(struct backup *self, uint64_t until)
{
    return (struct item_end){ .series = self->manifest.head.series,
        .until = until,
        .arrival = self->manifest.head.arrival,
        .time_ns = clock_wall_ns(),
        .use_ns = backup_use_ns(self) };
}

/*
 * Return true if the old rows of a content file have the hash of its item. That is certain only if
 * a row has brought or used the file:
 *
 *     1. We write a content file, and a crash loses its item.
 *     2. The row comes again with a new key, and so with another hash. We find the file outdated,
 *        and record it under the hash of its encrypted bytes.
 *     3. No old row has that hash, so the file would go after an hour, and its version with it.
 *
 * Invariant V2 in versions.h: no version goes early.
 * Test: a_content_file_that_no_row_has_used_stays_for_the_retention, in backup_history_test.c.
 */
static bool
has_hash_of_row(const struct copy *copy)
{
    return copy_is_known(copy) && copy->seq > 0;
}

void
prior_retire(struct backup *self, const struct item *file, uint64_t until)
{
    struct item_end end = end_now(self, until);
    struct item prior;

    if (!has_hash_of_row(
            &file->copy)) /* no old row may find the file, so it stays for the retention */
        end.time_ns = UNKNOWN_NS;
    prior = item_retire(file, end);
    manifest_put(&self->manifest, &prior, 0);
    expiry_note_end(self, until);
}

/* ---- keeping ------------------------------------------------------------------------------- */

/* Return true if a kept copy serves all rows that need the new copy. */
static bool
serves_for(const struct backup *self, const struct copy *kept, const struct copy *new)
{
    const bool is_hash_reliable = !self->args.relay && kept->label != LABEL_UNKNOWN;

    return (is_hash_reliable || copy_has_same_bytes(kept, new)) &&
        (new->chain == 0 || new->chain == kept->chain);
}

static void
add_suffix(const struct copy *copy, char path[PRIOR_PATH_BYTES + SUFFIX_BYTES])
{
    snprintf(path + PRIOR_PATH_BYTES - 1, SUFFIX_BYTES + 1, "-%016" PRIx64,
        manifest_key(content_hash_view(copy->stored.hash)) ^ copy->chain);
}

/* The reverse of add_suffix(). `suffix` points to the hyphen. */
static uint64_t
chain_in_suffix(const struct copy *copy, const char *suffix)
{
    return strtoull(suffix + 1, NULL, 16) ^ manifest_key(content_hash_view(copy->stored.hash));
}

/* Return false at an encrypted worker: only its server says which content a file has. */
static bool
can_verify_rows(const struct backup *self)
{
    return !self->args.relay || !is_encrypting(&self->args.backend.encrypted);
}

/* Add the suffix to the name, if other content has that name. */
static void
choose_name(struct backup *self, const struct copy *copy,
    char path[PRIOR_PATH_BYTES + SUFFIX_BYTES])
{
    struct item kept = { .path = NULL };

    if (manifest_get(&self->manifest, path, &kept) && !serves_for(self, &kept.copy, copy))
        add_suffix(copy, path);
    item_fini(&kept);
}

/* One copy on its way to a prior. */
struct keeping {
    const struct item *old;
    bool is_moved;
    enum change_kind way; /* LINK; or RENAME, if the path needs no file afterwards */

    /* Results. */
    char name[PRIOR_PATH_BYTES + SUFFIX_BYTES];
    bool is_new;
    struct fingerprint stored; /* known if we had to read the prior */
};

static bool
is_at_path(struct job *job, const struct item *old)
{
    struct verification verification = { .path = old->path };
    struct report ignored;
    const enum outcome outcome =
        verify_copy(job_place(job), &verification, &old->copy.stored, &ignored);

    verification_fini(&verification);
    return outcome == DONE;
}

/*
 * Find out which bytes an encrypted prior without an item has. Otherwise:
 *
 *     1. Two files have the same content, and so the same hash, but different encrypted bytes.
 *     2. The first becomes the prior of both, and a crash loses its item.
 *     3. The second records that prior with its own bytes, so the version looks damaged.
 *
 * Invariant V3 in versions.h: only real damage is reported.
 * Test: the scene prior_of_equal_files.
 */
static enum outcome
read_unlisted(struct job *job, struct keeping *keeping, const struct entry *file,
    struct report *report)
{
    struct copy found;
    enum outcome outcome;

    if (copy_is_plain(&keeping->old->copy) || copy_matches_object(&keeping->old->copy, file))
        return DONE;
    fault_point("unlisted_prior");
    outcome = content_hash_file(job, keeping->name, file->size, &found, report);
    if (outcome == DONE)
        keeping->stored = found.stored;
    return outcome;
}

/*
 * Find out whether the prior needs a new file. The manifest alone cannot tell:
 *
 *     1. The expiry removes a prior, and we crash before a segment says so.
 *     2. A row finds the prior in the manifest, and replaces the last copy of that content.
 *
 * So we look for the file. If it exists, it stays, because after a crash the path may already have
 * its next version. The exception is a file without an item on a disk: without hard links, the
 * crash may have torn it, so we make it again if the path still has the old copy. A bucket saves
 * the lookup on a first attempt, which cannot have left a prior.
 *
 * Invariant V1 in versions.h: keep first, then replace.
 * Test: an_item_without_its_file_keeps_no_content, in backup_test.c.
 */
static enum outcome
find_prior(struct job *job, struct keeping *keeping, struct report *report)
{
    const bool is_bucket = backup_is_bucket(job->backup);
    struct item kept = { .path = NULL };
    const bool is_listed = manifest_get(&job->backup->manifest, keeping->name, &kept);
    struct lookup found = { .path = keeping->name, .only_files = true };
    enum outcome outcome;

    item_fini(&kept);
    keeping->is_new = is_bucket && !is_listed && keeping->old->row.state == ITEM_APPLIED;
    if (keeping->is_new)
        return DONE;
    outcome = blocking_lookup(job_place(job), &found, report);
    keeping->is_new = is_absent(outcome, report) ||
        (outcome == DONE && !is_bucket && !is_listed && is_at_path(job, keeping->old));
    if (outcome == DONE && keeping->is_new && !can_verify_rows(job->backup))
        add_suffix(&keeping->old->copy, keeping->name);
    if (outcome == DONE && !keeping->is_new && !is_listed)
        return read_unlisted(job, keeping, &found.entry, report);
    return keeping->is_new ? DONE : outcome;
}

static enum outcome
create_prior(struct job *job, struct keeping *keeping, struct report *report)
{
    const struct change directory = { .kind = MKDIR, .path = PRIOR_DIRECTORY, .mode = ASIDE_MODE };
    const enum outcome outcome =
        backup_is_bucket(job->backup) ? DONE : job_change(job, directory, report);

    if (outcome != DONE)
        return outcome;
    if (keeping->way == LINK)
        return content_link(job, keeping->old->path, keeping->name, report);
    return job_change(job,
        (struct change){ .kind = RENAME,
            .path = keeping->old->path,
            .to = keeping->name,
            .mode = 0600 },
        report);
}

/* Return the chain of an old row with the copy's hash, or 0. A lost item may have had it, too. */
static uint64_t
chain_of_rows(struct manifest *manifest, const struct copy *copy)
{
    struct item old = { .path = NULL };
    uint64_t chain;

    while (history_row_with(manifest, copy->hash, old.row.arrival, &old) && old.row.chain == 0)
        ;
    chain = old.row.chain;
    item_fini(&old);
    return chain;
}

/* Record the prior. If its name has an item already, keep the longer of the two claims. */
static void
put_prior(struct job *job, const struct keeping *keeping, char *name)
{
    struct backup *self = job->backup;
    const struct item *old = keeping->old;
    const struct item_end end = end_now(self, job->item.row.seq);
    struct item kept = { .path = NULL };
    const bool is_listed = manifest_get(&self->manifest, name, &kept);
    const bool is_of_series = is_listed && kept.row.series == end.series;
    const bool is_repeated = is_of_series && !keeping->is_new && kept.row.until >= end.until &&
        kept.row.end_arrival >= job->item.row.arrival && job->kind == ROW_JOB;
    struct item prior = item_prior(is_listed && !keeping->is_new ? &kept.copy : &old->copy, name,
        old->row.path, keeping->is_moved, end);

    assert(view_begins(view_of(name), PRIOR_DIRECTORY));
    assert(!self->rounds.is_saving); /* a saved index must not be ahead of the segments */
    if (fingerprint_is_known(&keeping->stored)) {
        copy_rewrite(&prior.copy, keeping->stored);
        copy_bind_object(&prior.copy, 0, NULL);
    }
    if (is_listed)
        item_merge_prior(&prior, &kept);
    else if (prior.copy.chain == 0 && self->expiry.may_have_unlisted)
        copy_join_chain(&prior.copy, chain_of_rows(&self->manifest, &prior.copy));
    if (!is_repeated || prior.row.moved != kept.row.moved)
        manifest_put(&self->manifest, &prior, 0);
    expiry_note_end(self, prior.row.until);
    item_fini(&kept);
}

/*
 * Hold the name of the copy's prior, so that no other job creates or removes it. Otherwise:
 *
 *     1. The expiry begins to remove a prior, which takes a while in a bucket.
 *     2. A job needs a prior with the same hash, finds this one, and replaces its copy.
 *     3. The removal completes, and the content is gone.
 *
 * Invariant V1 in versions.h: keep first, then replace.
 * Test: the scene prior_during_its_removal.
 */
static void
hold_name(struct job *job, const struct copy *copy, char name[PRIOR_PATH_BYTES + SUFFIX_BYTES])
{
    job_await_source(job, prior_path(copy->hash, name));
    choose_name(job->backup, copy, name);
    job_await_source(job, name);
    job_hold_source(job, name);
}

static enum outcome
make_prior(struct job *job, struct keeping *keeping, struct report *report)
{
    enum outcome outcome;

    assert(keeping->old->copy.exists && !backup_is_volatile(job->backup));
    hold_name(job, &keeping->old->copy, keeping->name);
    outcome = find_prior(job, keeping, report);
    if (outcome == DONE && keeping->is_new)
        outcome = create_prior(job, keeping, report);
    if (outcome == DONE && job_await_index(job))
        put_prior(job, keeping, keeping->name);
    job_drop_source(job);
    return outcome;
}

/*
 * Make the copy a prior, and see to it that the prior is durable before the path changes. How
 * depends on the row:
 *
 *     moved content   waits for the manifest, because only the item says that it must stay
 *     in a bucket     does not wait: a COPY is durable when it returns
 *     a removal       renames the file, which is atomic, and needs no space for a copy
 *     an overwrite    leaves the wait to its PUT (content_change()), or to content_await_prior()
 *     anything else   waits for the next round
 */
static enum outcome
keep_as_file(struct job *job, struct keeping *keeping, struct report *report)
{
    struct backup *self = job->backup;
    const bool is_removal = job->kind == ROW_JOB &&
        (job->item.row.kind == REMOVE || job->item.row.kind == NO_ROW) && !keeping->is_moved;
    const bool is_overwrite = job->kind == ROW_JOB && job->item.row.kind == PUT &&
        !job->item.row.excluded && !job->item.row.holds && !job->offer.appended;
    const bool moves = is_removal && backup_has(self, RENAMES_ATOMICALLY);
    enum outcome outcome;

    keeping->way = moves ? RENAME : LINK;
    outcome = make_prior(job, keeping, report);
    if (outcome != DONE)
        return cause_is_absent(report->cause) || report->cause == CAUSE_IS_A_DIRECTORY ? DONE
                                                                                       : outcome;
    if (moves && keeping->is_new)
        self->rounds.emptied = rounds_next(&self->rounds);
    if (keeping->is_moved)
        return job_await_manifest(job, report);
    if (backup_is_bucket(self) || (moves && keeping->is_new) || is_overwrite)
        return DONE;
    return job_await_round(job, report);
}

static bool
can_refer_to_version(const struct backup *self, const struct copy *copy)
{
    return copy->version_id.text[0] &&
        decide_trusts_versioning(&self->claim->lifecycle.rules, self->manifest.head.keep_days);
}

/*
 * Record the bucket's own version as the prior. REFUSED means that our keys may not read versions,
 * or that the id is wrong, as after a move to another bucket.
 */
static enum outcome
refer_to_version(struct job *job, const struct item *old, struct report *report)
{
    char *name = object_version_path(&old->copy.version_id, old->path);
    struct lookup found = { .path = name };
    enum outcome outcome = name ? blocking_lookup(job_place(job), &found, report) : REFUSED;

    if (outcome == RETRY &&
        (report->cause == CAUSE_PERMISSION_DENIED || report->cause == CAUSE_CONFIG))
        outcome = REFUSED;
    if (outcome == DONE && old->copy.etag != 0 && !copy_matches_object(&old->copy, &found.entry))
        outcome = REFUSED;
    if (outcome == DONE && job_await_index(job))
        put_prior(job, &(struct keeping){ .old = old }, name);
    free(name);
    return outcome;
}

/*
 * Keep the old content as a version of the bucket, or as a file. Only our manifest has the id of a
 * version, so that id must be durable before we replace the object. Otherwise:
 *
 *     1. A client writes twice. We store the first version, and acknowledge it.
 *     2. We replace the object before a segment has the first version's id, and crash.
 *     3. The history has a row whose content nobody can find.
 *
 * Invariant V1 in versions.h: keep first, then replace.
 * Test: the scene bucket_version_id.
 */
static enum outcome
keep_content(struct job *job, const struct item *old, struct report *report)
{
    const enum outcome outcome = can_refer_to_version(job->backup, &old->copy)
        ? refer_to_version(job, old, report)
        : REFUSED;

    if (outcome == DONE && old->row.position > job->backup->rounds.saved)
        return job_await_manifest(job, report);
    return outcome == REFUSED ? keep_as_file(job, &(struct keeping){ .old = old }, report)
                              : outcome;
}

enum outcome
prior_find_version(struct job *job, struct report *report)
{
    const struct backup *self = job->backup;
    const bool may_be_replaced = job->old.copy.exists && job->old.row.state != ITEM_APPLIED;

    if (!may_be_replaced || self->claim->lifecycle.rules.versioning == VERSIONING_OFF)
        return DONE;
    return refer_to_version(job, &job->old, report) == RETRY ? RETRY : DONE;
}

enum outcome
prior_fetch(struct job *job, struct report *report)
{
    struct item fetched = { .row = job->item.row,
        .copy = item_copy(&job->item, (struct fingerprint){ .size = 0 }) };
    char name[PRIOR_PATH_BYTES];
    enum outcome outcome;

    job_await_source(job, prior_path(fetched.copy.hash, name));
    job_hold_source(job, name);
    outcome = blocking_lookup(job_place(job), &(struct lookup){ .path = name, .only_files = true },
        report);
    if (is_absent(outcome, report)) {
        outcome = content_fetch_to(job, name, &fetched.copy, report);
        if (outcome == DONE && job_await_index(job))
            put_prior(job, &(struct keeping){ .old = &fetched, .is_moved = true, .is_new = true },
                name);
    }
    job_drop_source(job);
    return outcome;
}

/* ---- versions ------------------------------------------------------------------------------ */

/*
 * Return true if an old row has the copy's hash. With `except_forms`, a row that only a new key has
 * ended does not count.
 */
static bool
has_old_row(struct manifest *manifest, const struct copy *copy, bool except_forms)
{
    struct item old = { .path = NULL };
    bool is_found;

    while ((is_found = history_row_with(manifest, copy->hash, old.row.arrival, &old)) &&
        except_forms && old.row.until == old.row.seq)
        ;
    item_fini(&old);
    return is_found;
}

/*
 * Return true if the row may go on although we could not make its prior. An object that a bucket
 * cannot copy must not stall its path. A disk gives a version up only if it is full, and its
 * retention is zero.
 */
static bool
may_go_without_prior(const struct job *job, enum outcome outcome, const struct report *report)
{
    if (backup_keeps_versions(job->backup))
        return outcome == REFUSED && backup_is_bucket(job->backup);
    return is_refused_copy(job, outcome, report) || report->cause == CAUSE_NO_SPACE;
}

/*
 * Keep a version, unless the expiry would free it at once. With a retention of zero, it would do so
 * in two cases. One is that the recovery point has passed the version, which saves a bucket the
 * COPY of a removed file. The other is a full place, where a removal must free its space before the
 * next segment can fit.
 */
static enum outcome
keep_version(struct job *job, const struct item *old, struct report *report)
{
    struct backup *self = job->backup;
    const bool is_passed = point_has_passed(self, job->item.row.seq);
    const bool is_due = !backup_keeps_versions(self) && (is_passed || self->point.lacks_room);

    if (!is_due) {
        const enum outcome outcome = keep_content(job, old, report);

        if (outcome == DONE || !may_go_without_prior(job, outcome, report))
            return outcome;
        if (report->cause == CAUSE_NO_SPACE)
            point_note_full(self, is_full_directory(report) ? 0 : old->copy.stored.size);
    }
    if (!is_passed)
        point_give_up(self);
    return DONE;
}

/*
 * Note that the old file is no version of its own, but the same content with another key or layout.
 * There are three exceptions. A worker does not trust the server's claim that the content is equal.
 * The versions before an append are prefixes of the old file. And a versioned bucket keeps the old
 * form anyway.
 */
void
prior_note_right(struct job *job)
{
    const bool keeps_old_form =
        job->backup->args.relay || can_refer_to_version(job->backup, &job->old.copy);

    job->is_repair = !keeps_old_form && !job->offer.appended && job->old.copy.exists &&
        job->old.copy.seq == job->item.row.seq;
}

static bool
is_version(struct job *job)
{
    struct backup *self = job->backup;
    const struct message_item *row = &job->item.row;
    const struct copy *copy = &job->old.copy;

    if (!job->item.copy.exists || backup_is_volatile(self))
        return false;
    return decide_keeps_version(
        &(struct old_copy_facts){ .has_old_row = has_old_row(&self->manifest, copy, job->is_repair),
            .has_prefixes = copy->chain > 0,
            .is_unrecorded = copy->label == LABEL_UNKNOWN,
            .is_rewritten = row->kind == PUT && !row->excluded && copy_has(copy, row->hash) &&
                manifest_finds_after(copy, row) && copy->chain == row->chain,
            .is_repair = job->is_repair,
            .can_verify = can_verify_rows(self) });
}

enum outcome
prior_keep_for_log(struct job *job, struct report *report)
{
    struct keeping keeping = { &job->old, .way = LINK };
    struct reading reading = { .path = keeping.name,
        .length = (size_t) job->old.copy.stored.size + 1 };

    if (!is_version(job))
        return DONE;
    if (make_prior(job, &keeping, report) != DONE ||
        catalog_items(job->backup->manifest.index,
            &(struct item_search){ ITEMS_AT, keeping.name, .limit = 1 }, &job->prior) == 0)
        return RETRY;
    reading.into = bytes_more(&job->prior, reading.length);
    if (blocking_read(job_place(job), &reading, report) != DONE ||
        reading.got != reading.entry.size)
        return RETRY;
    job->prior.length += reading.got;
    return DONE;
}

enum outcome
prior_keep_extra_file(struct job *job, const struct item *extra, struct report *report)
{
    if (backup_is_volatile(job->backup) || !extra->path || path_is_internal(extra->row.path))
        return DONE;
    return extra->copy.exists ? keep_version(job, extra, report) : DONE;
}

enum outcome
prior_keep_moved(struct job *job, struct report *report)
{
    return keep_as_file(job, &(struct keeping){ .old = &job->old, .is_moved = true }, report);
}

enum outcome
prior_keep_version(struct job *job, struct report *report)
{
    return is_version(job) ? keep_version(job, &job->old, report) : DONE;
}

/* ---- files without an item ----------------------------------------------------------------- */

static bool
parse_name(const char *name, uint8_t hash[CONTENT_HASH_BYTES])
{
    if (strspn(name, "0123456789abcdef") != 2 * CONTENT_HASH_BYTES)
        return false;
    for (size_t i = 0; i < CONTENT_HASH_BYTES; i++)
        sscanf(name + 2 * i, "%2" SCNx8, &hash[i]);
    return true;
}

/*
 * Return the chain of a recorded copy or an unfinished row with this content; or 0. We need this
 * for a prior that has no old row yet:
 *
 *     1. A client appends to a file, so the version before is only the prefix of our copy.
 *     2. The client removes the file. A full disk moves it to its prior without a segment.
 *     3. After a power cut, we adopt that prior. Without its chain, the earlier version would never
 *        find it.
 *
 * Invariant V2 in versions.h: no version goes early.
 * Test: the_version_before_an_append_survives_a_removal_in_a_full_place, in
 * backup_full_place_test.c.
 * Test: the scene append_then_removal_on_full_disk.
 */
static uint64_t
chain_of_copies(struct manifest *manifest, const struct copy *copy)
{
    const struct view hash = content_hash_view(copy->hash);
    struct bytes found = { NULL, 0, 0 };
    struct item item = { .path = NULL };
    uint64_t chain = 0;

    manifest_find(manifest, copy, 0, PAGE_NAMES, &found);
    catalog_items(manifest->index,
        &(struct item_search){ ITEMS_WANTING, .number = manifest_key(hash), .limit = PAGE_NAMES },
        &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &item);)
        if (copy_has(&item.copy, hash))
            chain = MAX(chain, item.copy.chain);
        else if (view_equal(item.row.hash, hash))
            chain = MAX(chain, item.row.chain);
    item_fini(&item);
    bytes_free(&found);
    return chain;
}

/*
 * Find the hash and the chain of a prior from its name. Return the client's path, which points into
 * job->old, and is empty if no old row has that hash.
 */
static struct view
identify_unlisted(struct job *job, const char *name, struct copy *copy)
{
    struct manifest *manifest = &job->backup->manifest;
    const char *suffix = strchr(name, '-');
    uint8_t hash[CONTENT_HASH_BYTES];
    const bool has_hash = parse_name(name, hash);

    if (has_hash)
        copy_identify(copy, content_hash_view(hash));
    if (!has_hash || !history_row_with(manifest, hash, 0, &job->old)) {
        copy_join_chain(copy, chain_of_copies(manifest, copy));
        return view_of("");
    }
    copy_join_chain(copy, suffix ? chain_in_suffix(copy, suffix) : chain_of_rows(manifest, copy));
    return job->old.row.origin;
}

/*
 * Give a prior its item again. We do not know when it ended, so it stays for a whole retention
 * period.
 */
static enum outcome
adopt(struct job *job, char *path, const struct name *file, struct report *report)
{
    struct item_end end = end_now(job->backup, 0);
    struct copy found;
    const enum outcome outcome = content_hash_file(job, path, file->entry.size, &found, report);

    if (outcome == DONE && job_await_index(job)) {
        const struct view origin = identify_unlisted(job, file->name, &found);
        struct item prior;

        copy_relabel(&found, LABEL_UNKNOWN);
        end.time_ns = UNKNOWN_NS;
        prior = item_prior(&found, path, origin, /* is_moved: */ false, end);
        manifest_put(&job->backup->manifest, &prior, 0);
    }
    return outcome == RETRY && report->cause != CAUSE_PERMISSION_DENIED ? RETRY : DONE;
}

enum outcome
priors_adopt_unlisted(struct job *job, struct report *report)
{
    struct names names = { .has_more = true };
    enum outcome outcome = DONE;

    while (outcome == DONE && names.has_more) {
        outcome = blocking_list(job_place(job),
            &(struct listing){ .path = PRIOR_DIRECTORY, .limit = PAGE_NAMES }, &names, report);
        for (size_t i = 0; i < names.count && outcome == DONE; i++) {
            char *path = memory_print(PRIOR_DIRECTORY "/%s", names.at[i].name);

            job_await_source(job, path);
            job_hold_source(job, path);
            if (!manifest_get(&job->backup->manifest, path, &job->old))
                outcome = adopt(job, path, &names.at[i], report);
            job_drop_source(job);
            free(path);
        }
        fiber_pause(job->fiber);
    }
    names_free(&names);
    return outcome == RETRY ? RETRY : DONE;
}
