/*
 * inspect - learns what lies at the path of a row, before apply.c changes it.
 *
 *     look the path up ──▶ identify the file there: by the manifest, by its ETag, or by its hash
 *
 * In a bucket, each step costs a request, so we learn only as much as the rules in decide.h ask
 * for. For a client's change, the index usually replaces the lookup. It also does so for an
 * unchanged path in a comparison, because the scan at the end checks those against the listing.
 */
#include "actors/backup/apply/apply.h"

#include "actors/backup/content.h"
#include "actors/backup/versions/versions.h"
#include "backends/request.h"

/* ---- the path ------------------------------------------------------------------------------ */

bool
job_has_items_below(const struct job *job, enum item_query query)
{
    return manifest_has_below(&job->backup->manifest, query, job->item.path);
}

/* Return the next job that will remove a path in the directory; or NULL. */
static const struct job *
next_removal_below(const struct job *job)
{
    for (const struct job *later = job->newer; later; later = later->newer)
        if (later->kind == ROW_JOB && path_is_under(later->item.row.path, job->item.row.path) &&
            later->item.row.kind == REMOVE)
            return later;
    return nullptr;
}

bool
job_awaits_children(const struct job *job)
{
    return next_removal_below(job) || !job->backup->jobs.has_all ||
        job_has_items_below(job, ITEMS_FAILED);
}

bool
job_precedes_children(const struct job *job)
{
    const struct job *child = next_removal_below(job);

    return child && (child->old.copy.exists || child->old.row.kind == MKDIR);
}

/*
 * Return true if an unfinished attempt may have changed the path. A tombstone that was only deferred
 * has inspected the file, and has changed nothing.
 */
static bool
was_interrupted(const struct job *job)
{
    const struct message_item *old = &job->old.row;
    const bool is_same_removal =
        old->kind == REMOVE && job->item.row.kind == REMOVE && job->old.copy.exists;

    return old->state != ITEM_APPLIED && !(row_is_deferred(old) && is_same_removal);
}

/* Return true if the path may differ from its item, also because the place was the primary. */
static bool
may_be_changed(const struct job *job)
{
    return was_interrupted(job) || row_meets_former_primary(&job->facts);
}

bool
job_may_have_directory(const struct job *job)
{
    return job->old.row.kind == MKDIR || may_be_changed(job) ||
        job_has_items_below(job, ITEMS_BELOW);
}

/*
 * In a bucket, we look only once no late request can change the path. Otherwise:
 *
 *     1. The upload of version 2 gets no answer, and the next lookup still finds version 1.
 *     2. The upload arrives after all.
 *     3. We keep the object, or copy it to a prior, and record it as version 1.
 *
 * Test: the scene late_upload.
 */
enum outcome
inspect_look_up(struct job *job, struct inspection *here, struct report *report)
{
    const bool may_stay = row_is_comparison(&job->facts) ||
        copy_has(&job->old.copy, job->item.row.hash) || job->old.row.state != ITEM_APPLIED;
    struct lookup lookup = { .path = job->item.path,
        .attributes = may_stay ? &here->attributes : NULL,
        .awaits_late_requests = true,
        .only_files = backup_is_bucket(job->backup) && job->item.row.kind == PUT &&
            !job_may_have_directory(job) };
    enum outcome outcome = blocking_lookup(job_place(job), &lookup, report);

    if (outcome == REFUSED && may_stay &&
        !cause_is_absent(report->cause)) { /* maybe only the attributes */
        lookup.attributes = NULL;
        outcome = blocking_lookup(job_place(job), &lookup, report);
    }
    here->existing.entry = lookup.entry;
    here->existing.kind = outcome != DONE ? NOTHING_THERE
        : lookup.entry.is_directory       ? A_DIRECTORY
                                          : A_FILE;
    if (outcome != DONE && !cause_is_absent(report->cause) && report->cause != CAUSE_INVALID_PATH)
        return outcome;
    if (here->existing.kind != A_FILE)
        copy_forget(&job->item.copy);
    return DONE;
}

/*
 * Return true if a comparison has held the file. It has not checked the record of the copy then, so
 * we must not trust that record. Otherwise:
 *
 *     1. We replace the copy, and the disk is unplugged before the manifest knows.
 *     2. A recovery misses that change. When the disk returns, we hold the file, and end the row.
 *     3. A client writes to the path. We take the file for the recorded copy, and keep no version.
 *
 * Test: a_held_file_becomes_a_version_when_a_client_replaces_it, in backup_history_test.c.
 */
static bool
was_held(const struct job *job)
{
    return job->old.row.kind == NO_ROW && job->old.copy.exists;
}

/*
 * Return true if this very tombstone has only waited for the files in its directory. That attempt
 * has left no file at the path, and the removal lists the directory anyway.
 */
static bool
has_awaited_children(const struct job *job)
{
    const struct message_item *old = &job->old.row, *row = &job->item.row;

    return row->kind == REMOVE && old->kind == REMOVE && old->seq == row->seq &&
        row_is_deferred(old) && !job->old.copy.exists && !row_meets_former_primary(&job->facts);
}

/* Return false if the index can safely replace the lookup. That saves a bucket a request. */
static bool
needs_lookup(const struct job *job)
{
    const struct message_item *row = &job->item.row;

    if (backup_has(job->backup, HAS_NO_NETWORK) || row_is_comparison(&job->facts) ||
        (may_be_changed(job) && !has_awaited_children(job)) || was_held(job))
        return true;
    if (row->holds && row_holds_in_place(&job->old.row))
        return true;
    if (row->kind != PUT || row->excluded)
        return row->excluded && job->old.copy.exists;
    return copy_has(&job->old.copy, row->hash) || job_may_have_directory(job);
}

/* Describe the path as the manifest has recorded it. */
static void
look_up_in_index(const struct job *job, struct inspection *here)
{
    const struct message_item *row = &job->item.row;
    const struct copy *copy = &job->old.copy;

    here->existing.kind = row->kind == MKDIR ? A_DIRECTORY : A_FILE;
    here->existing.entry = (struct entry){ .is_directory = row->kind == MKDIR,
        .mode = (uint32_t) row->mode,
        .size = copy->stored.size,
        .mtime_ns = copy_mtime_ns(copy->mtime_ns),
        .version = copy->etag };
    attributes_fill(&here->attributes, row_copy_attributes(row));
}

/* ---- the file at the path -------------------------------------------------------------------- */

/*
 * Hash a file whose item was lost in a crash. An unreadable file is no failure, because its bytes
 * could serve no other row.
 */
enum outcome
inspect_hash_file(struct job *job, const struct entry *entry, struct report *report)
{
    struct copy found;
    const enum outcome outcome =
        content_hash_file(job, job->item.path, entry->size, &found, report);

    if (outcome == DONE && !copy_has_same_bytes(&found, &job->old.copy)) {
        job->old.copy = copy_found(found.stored, entry->mtime_ns);
        copy_relabel(&job->old.copy, LABEL_UNKNOWN);
        record_recognize(job, entry, &job->old.copy);
        job->item.copy = job->old.copy;
        if (!job->old.path) /* the manifest has no item at all */
            item_relocate(&job->old, view_dup(job->item.row.path));
    }
    return outcome == RETRY ? RETRY : DONE;
}

/*
 * Identify the file by its hash. If its mode forbids us to read it, we take it for the recorded
 * copy as long as size and time agree. We cannot read an archived object either, so it is replaced
 * or set aside.
 */
static enum outcome
identify_by_hash(struct job *job, struct inspection *here, struct report *report)
{
    const struct copy *copy = &job->old.copy;
    const enum outcome outcome =
        content_verify(job, &here->verification, copy, &here->existing.copy, report);

    here->existing.is_right = outcome == DONE;
    here->verification.entry = here->existing.entry;
    if (outcome != DONE && report->cause == CAUSE_PERMISSION_DENIED) {
        if (copy->exists && existing_resembles(&here->existing, copy->stored.size, copy->mtime_ns))
            here->existing.copy = *copy;
        here->existing.is_right = copy_has(&here->existing.copy, job->item.row.hash);
        return DONE;
    }
    if (outcome != DONE && report->cause == CAUSE_ARCHIVED) {
        here->existing.is_right = decide_is_upload_of_row(&job->facts, &here->existing);
        return DONE;
    }
    return is_wrong_copy(outcome, report) ? DONE : outcome;
}

/*
 * Take the object for the recorded copy. After a new key, only the server can tell whether that
 * copy has the row's content. If the server cannot confirm it, and the row is no newer than the
 * copy, we download the object and hash it.
 */
static enum outcome
identify_by_etag(struct job *job, struct inspection *here, struct report *report)
{
    const struct copy *copy = &job->old.copy;
    const struct message_item *row = &job->item.row;
    const bool may_have_other_form = job->backup->args.backend.encrypted.holder &&
        row->hash.length > 0 && copy->stored.size >= row->size;

    here->existing.is_right = copy_has(copy, row->hash);
    if (!here->existing.is_right && may_have_other_form) {
        const enum outcome outcome =
            pull_ask(&job->backup->pulls, job->fiber, &job->item, PULL_SAME_CONTENT, report);

        if (outcome == RETRY && report->cause == CAUSE_BUSY)
            return RETRY; /* the primary's file is just getting its new key, so ask again later */
        here->existing.is_right = outcome == DONE;
        if (!here->existing.is_right && copy->seq >= row->seq)
            return identify_by_hash(job, here, report);
    }
    here->existing.copy = *copy;
    here->verification.entry = here->existing.entry;
    return DONE;
}

static bool
stays_as_it_is(const struct job *job, const struct existing_entry *here)
{
    const bool is_evicted = job->item.row.excluded && !job->item.row.holds;

    return here->is_right && copy_has(&here->copy, job->item.row.hash) && !is_evicted;
}

/*
 * Return true if the file is not the one that the manifest describes, but may be a version that we
 * must keep. If we did not identify it:
 *
 *     1. We store version 2 of /a, acknowledge it, and crash before its item is in the manifest.
 *     2. A client writes version 3, so the row of version 2 never comes again.
 *     3. We take the file for version 1, whose prior exists, and overwrite it. Version 2 is lost.
 *
 * Version 2 may even have the size and the time of version 1, as in
 * an_unrecorded_version_may_look_like_the_recorded_copy, in backup_history_test.c.
 *
 * A comparison sets unknown files aside, so there an old row must vouch for the file. A right file
 * with an outdated key counts, too: it is about to be replaced, and the row of its name before a
 * rename finds it only by the old hash.
 *
 * Test: the scene unrecorded_version.
 */
static bool
is_unrecorded(const struct job *job, const struct existing_entry *here)
{
    const bool was_unfinished = job->old.row.state != ITEM_APPLIED;

    if (here->kind != A_FILE || stays_as_it_is(job, here))
        return false;
    if (existing_looks_like(here, &job->old.copy))
        return was_unfinished && record_has_lookalike(job, &here->entry);
    if (row_is_comparison(&job->facts))
        return was_unfinished && record_resembles_old_row(job, &here->entry);
    return was_unfinished || was_held(job) || job->offer.moved;
}

/*
 * Make the file the path's recorded copy, so that it ends like any other version. If an unfinished
 * row has left it on a disk, we write it again first, as far as space and its mode allow. Otherwise:
 *
 *     1. We write /a, and the flush fails. The kernel drops the write, but still shows the bytes.
 *     2. A client removes /a. The next session hashes the file, and renames it to its prior.
 *     3. After a power cut, that version is damaged.
 *
 * Test: an_unflushed_file_is_written_again_before_it_becomes_a_version, in backup_history_test.c.
 */
static enum outcome
recognize_file(struct job *job, struct existing_entry *here, struct report *report)
{
    const bool may_be_unflushed = job->old.row.state != ITEM_APPLIED &&
        backup_has(job->backup, HAS_NO_NETWORK) && record_resembles_old_row(job, &here->entry);
    enum outcome outcome = may_be_unflushed ? content_rewrite_as_it_is(job, report) : DONE;

    if (outcome == RETRY && report->cause == CAUSE_IO)
        return outcome;
    outcome = inspect_hash_file(job, &here->entry, report);
    if (copy_has_same_bytes(&here->copy, &job->old.copy)) /* with encryption, its hash differs */
        here->copy = job->old.copy;
    return outcome;
}

static void
forget_record(struct job *job)
{
    job->item.copy = job->old.copy = (struct copy){ .exists = false };
}

/*
 * Correct the record of a former primary's file. Otherwise:
 *
 *     1. A backup that has version 1 of /a is promoted, and a client writes version 2.
 *     2. The place becomes a backup again. Its manifest still describes version 1.
 *     3. A client writes version 3, and we keep the file as the prior of version 1.
 *
 * Size and time prove nothing here, because a new key keeps both. But we check a record that may be
 * right instead of dropping it, because it may be from after the demotion.
 *
 * Test: a_file_of_a_former_primary_is_not_taken_for_its_outdated_record, in backup_history_test.c.
 */
static enum outcome
correct_record(struct job *job, struct existing_entry *here, struct report *report)
{
    const struct copy record = job->old.copy;
    const bool is_recorded = copy_matches_object(&record, &here->entry) ||
        (here->copy.exists && copy_has_same_bytes(&here->copy, &record));
    const bool may_be_recorded = existing_looks_like(here, &record);
    const bool is_change = row_follows_demotion(&job->facts) || !row_is_comparison(&job->facts);
    const bool ends_version = is_change && !stays_as_it_is(job, here);
    const bool needs_hash = ends_version || (may_be_recorded && !here->copy.exists);
    enum outcome outcome;

    if (is_recorded)
        return DONE;
    if (!needs_hash || !may_be_recorded)
        forget_record(job);
    if (!needs_hash)
        return DONE;
    outcome = inspect_hash_file(job, &here->entry, report);
    if (ends_version)
        here->copy = job->old.copy;
    else if (!copy_has_same_bytes(&job->old.copy, &record))
        forget_record(job);
    return outcome;
}

/*
 * Return true if an interrupted row may have given the copy a new key. Size and time then stay. A
 * failed row counts too, because it may have replaced an interrupted one without looking at the file.
 */
static bool
may_have_new_key(const struct job *job)
{
    const struct backup *self = job->backup;

    return was_interrupted(job) && job->old.copy.exists && !backup_is_bucket(self) &&
        is_encrypting(&self->args.backend.encrypted);
}

/*
 * Hash the copy again, because an interrupted row may have given it a new key. Otherwise:
 *
 *     1. We write /a with the new key, and crash before its item. Size and time are as before.
 *     2. A client overwrites /a, and the file becomes a prior with the recorded hash.
 *     3. A scan finds other bytes, and reports a good version as damaged.
 *
 * Other bytes may also be rot. They keep the recorded hash, so that a scan finds and repairs them.
 *
 * Test: the scene unrecorded_new_key.
 */
static enum outcome
renew_stored_hash(struct job *job, struct report *report)
{
    struct copy *copy = &job->old.copy, found;
    enum outcome outcome =
        content_hash_file(job, job->item.path, copy->stored.size, &found, report);

    if (outcome == DONE && !copy_has_same_bytes(&found, copy))
        outcome = content_check_decrypts(job, report);
    if (outcome == DONE) {
        copy_rewrite(copy, found.stored);
        copy_rewrite(&job->item.copy, found.stored);
    }
    return outcome == RETRY && report->cause != CAUSE_PERMISSION_DENIED ? RETRY : DONE;
}

/* Return true if the file looks like the recorded copy, and the row removes or replaces it. */
static bool
ends_recorded_copy(const struct job *job, const struct existing_entry *here)
{
    return here->kind == A_FILE && !copy_has(&job->old.copy, job->item.row.hash) &&
        existing_looks_like(here, &job->old.copy);
}

enum outcome
inspect_path(struct job *job, struct inspection *here, struct report *report)
{
    enum outcome outcome = DONE;

    if (backup_is_bucket(job->backup) &&
        (row_is_left_to_scan(&job->facts) || row_changes_only_metadata(&job->facts)))
        look_up_in_index(job, here);
    else if (needs_lookup(job))
        outcome = inspect_look_up(job, here, report);
    switch (decide_identification(&job->facts, &here->existing)) {
    case IDENTIFY_NOT: break;
    case IDENTIFY_BY_MANIFEST:
        here->existing.is_right = true;
        here->existing.copy = job->old.copy;
        break;
    case IDENTIFY_BY_ETAG: outcome = identify_by_etag(job, here, report); break;
    case IDENTIFY_BY_HASH: outcome = identify_by_hash(job, here, report); break;
    }
    if (outcome == DONE && here->existing.kind == A_FILE && row_meets_former_primary(&job->facts))
        outcome = correct_record(job, &here->existing, report);
    else if (outcome == DONE && is_unrecorded(job, &here->existing))
        outcome = recognize_file(job, &here->existing, report);
    else if (outcome == DONE && may_have_new_key(job) && ends_recorded_copy(job, &here->existing))
        outcome = renew_stored_hash(job, report);
    return outcome;
}
