#include "actors/backup/core/decide.h"

#include "actors/backup/backup.h"
#include "base/mtime.h"

enum { EPOCH_SHIFT = 32 }; /* the bits of a seq from here on are its epoch */

/* ---- a client's change, or a comparison ---------------------------------------------------- */

static bool
is_repair(const struct row_facts *f)
{
    return f->offer->checks;
}

static bool
is_not_newer_than_copy(const struct row_facts *f)
{
    return f->old->copy.exists && f->row->seq <= f->old->copy.seq;
}

/* Return true if a known change comes again because of new rules or a new key. */
static bool
is_config_apply(const struct row_facts *f)
{
    const bool is_known_change = f->row->kind != REMOVE && f->row->seq == f->old->row.seq;
    const bool must_replace_copy = f->old->row.state != ITEM_APPLIED && f->old->copy.exists;

    return f->offer->evicts && is_known_change && !must_replace_copy;
}

/*
 * Return true if the place had files before this series, and the row may be as old as they are.
 * While the first pass runs, even a late position does not prove a client's change, because `config
 * apply` moves old rows to the end of the catalog.
 */
static bool
is_first_pass(const struct row_facts *f)
{
    const bool is_older_than_series = f->row->position <= f->head->since;
    const bool is_from_scan = f->row->seq == 0;
    const bool pass_is_running = f->head->cursor < f->head->since;
    const bool path_is_compared =
        f->old->row.state != ITEM_ANNOUNCED && f->old->row.series == f->head->series;
    const bool overtakes_pass = pass_is_running && !path_is_compared && f->row->kind != REMOVE;

    return f->head->compares && (is_older_than_series || is_from_scan || overtakes_pass);
}

/*
 * Return true if the place is a lost primary, and we have not written the file at this path. Even a
 * client's new change must then look first. We go by our own marker, because the server may not know:
 *
 *     1. The operator accepts the old disk. The power fails before the catalog has the findings.
 *     2. Just after the start, before the next scan, a client writes the path of such a file.
 *     3. We take the file for the version before, and replace the only copy of a write.
 *
 * Test: a_write_before_the_search_replaces_no_unreplicated_file, in unreplicated_story.py.
 */
static bool
may_meet_unreplicated(const struct row_facts *f)
{
    return f->lost_seq > 0 && (row_meets_former_primary(f) || !f->old->copy.exists);
}

/*
 * Return true if this change is a write that a recovery knew of, but could not get. The client of a later
 * change has never seen it:
 *
 *     1. We acknowledge version 2 of /a. A slower backup has only announced it when the primary dies.
 *     2. We are out of reach, so the recovery takes version 1. A client appends to that.
 *     3. We return, and are not ahead of that history. We replace version 2 like any old copy.
 *
 * Test: a_returning_backup_keeps_what_the_recovery_has_missed, in unreplicated_story.py.
 */
static bool
is_lacking(const struct row_facts *f, uint64_t seq)
{
    return f->lacking_seq > 0 && seq >= f->lacking_seq &&
        seq >> EPOCH_SHIFT < f->row->seq >> EPOCH_SHIFT;
}

static bool
has_lacking_copy(const struct row_facts *f)
{
    return f->old->copy.exists && is_lacking(f, f->old->copy.seq);
}

bool
row_is_comparison(const struct row_facts *f)
{
    return is_repair(f) || is_not_newer_than_copy(f) || is_config_apply(f) || is_first_pass(f) ||
        row_precedes_demotion(f) || may_meet_unreplicated(f) || has_lacking_copy(f);
}

/*
 * Return true if a client may have renamed the old copy. The offer usually tells us, but we cannot
 * rely on it after an unfinished row, or in a new series:
 *
 *     1. The backup is removed from the settings. A client renames /a to /b, and writes a new /a.
 *     2. The catalog forgets the rename, because no backup needs to hear of it.
 *     3. The backup returns, and takes its only copy of /b for an ordinary old version of /a. A
 *        full place may destroy that before /b has arrived.
 *
 * Test: a_full_disk_keeps_content_whose_rename_the_catalog_has_forgotten, in backup_test.c.
 */
bool
row_may_follow_rename(const struct row_facts *f)
{
    return f->offer->moved || f->old->row.state != ITEM_APPLIED ||
        (f->old->copy.exists && f->old->row.series != f->head->series);
}

bool
row_has_applied_predecessor(const struct row_facts *f)
{
    return f->old->row.state == ITEM_APPLIED && f->old->row.series == f->head->series;
}

bool
row_meets_former_primary(const struct row_facts *f)
{
    return f->demoted_seq > 0 && !row_has_applied_predecessor(f);
}

bool
row_precedes_demotion(const struct row_facts *f)
{
    return row_meets_former_primary(f) && f->row->seq < f->demoted_seq;
}

/*
 * A higher seq is not enough, because a recovery may have returned to a state before the file.
 * Later changes then have a new epoch, or the path has already seen a later change than this row. No
 * client has seen the last files of a lost primary, so no change follows those.
 */
bool
row_follows_demotion(const struct row_facts *f)
{
    const uint64_t seq = f->row->seq;
    const bool has_same_epoch = seq >> EPOCH_SHIFT == f->demoted_seq >> EPOCH_SHIFT;

    return row_meets_former_primary(f) && f->lost_seq == 0 && seq >= f->demoted_seq &&
        has_same_epoch && seq >= f->old->row.seq;
}

bool
row_is_done(const struct row_facts *f)
{
    const bool is_same_row = f->old->row.position == f->row->position &&
        f->old->row.kind == f->row->kind && f->old->row.excluded == f->row->excluded;
    const bool is_redirected = f->old->row.holds || f->row->holds;
    const bool must_report_held_file =
        f->row->kind == NO_ROW || (f->row->kind == REMOVE && f->old->copy.exists);
    /* A result without that report would end the finding, and then the hidden row. */
    const bool must_report_lost_file = f->row->kind == PUT && f->offer->lost;
    /* Old rows find content only by its hash, so the copy must follow a new key. */
    const bool has_new_form = !view_equal(f->old->row.hash, f->row->hash);
    const bool needs_work = is_repair(f) || has_new_form || is_redirected ||
        must_report_held_file || must_report_lost_file;

    return row_has_applied_predecessor(f) && is_same_row && !needs_work;
}

/* Return true if the manifest shows that the object or the directory already is as the row wants. */
static bool
is_recorded_as_wanted(const struct row_facts *f)
{
    const struct message_item *row = f->row, *old = &f->old->row;
    const struct copy *copy = &f->old->copy;
    const bool is_ordinary = !is_repair(f) && !f->offer->lost && f->demoted_seq == 0 &&
        !row->excluded && !row->holds && !old->excluded && !old->holds;
    const bool has_same_row =
        old->state == ITEM_APPLIED && old->kind == row->kind && old->mode == row->mode;
    const bool has_same_copy = copy->etag != 0 && copy_has(copy, row->hash) &&
        copy->mtime_ns == row->mtime_ns && copy->label == row->label;

    return is_ordinary && has_same_row &&
        (row->kind == MKDIR || (row->kind == PUT && has_same_copy));
}

/*
 * Only the first pass of a comparison qualifies, because a scan follows it. That scan finds a
 * missing or replaced object in the listing.
 */
bool
row_is_left_to_scan(const struct row_facts *f)
{
    const struct message_item *row = f->row, *old = &f->old->row;
    const bool is_first_comparison =
        f->head->compares && row->position <= f->head->since && old->series != f->head->series;

    return is_first_comparison && is_recorded_as_wanted(f);
}

bool
row_changes_only_metadata(const struct row_facts *f)
{
    const struct message_item *row = f->row, *old = &f->old->row;
    const bool is_next_change =
        row_has_applied_predecessor(f) && row->seq > old->seq && f->offer->previous_seq == old->seq;

    return is_next_change && row->kind == PUT && !view_equal(row->attributes, old->attributes) &&
        is_recorded_as_wanted(f);
}

/* ---- identifying the existing entry -------------------------------------------------------- */

bool
existing_resembles(const struct existing_entry *here, uint64_t size, uint64_t mtime_ns)
{
    return !entry_difference(&here->entry,
        &(struct entry){ .size = size, .mtime_ns = copy_mtime_ns(mtime_ns), .has_no_mode = true });
}

bool
existing_looks_like(const struct existing_entry *here, const struct copy *copy)
{
    return copy->exists && existing_resembles(here, copy->stored.size, copy->mtime_ns) &&
        (copy->etag == 0 || copy_matches_object(copy, &here->entry));
}

/*
 * Return true if we need not read the file: it looks like the recorded copy, and the row leaves it
 * alone or changes only its metadata. A copy that becomes redirected content is always read, because
 * the primary is about to release its own.
 */
static bool
trusts_manifest(const struct row_facts *f, const struct existing_entry *here)
{
    const struct copy *copy = &f->old->copy;
    const bool record_is_reliable = row_has_applied_predecessor(f) && !is_repair(f);
    const bool has_new_mode = f->old->row.mode != f->row->mode;
    const bool is_new_write = !f->offer->relabeled &&
        (copy->mtime_ns != f->row->mtime_ns || (copy->seq != f->row->seq && !has_new_mode));
    const bool becomes_only_copy = f->row->holds && !f->old->row.holds;

    return record_is_reliable && copy_has(copy, f->row->hash) && !is_new_write &&
        !becomes_only_copy && existing_looks_like(here, copy);
}

static bool
hash_may_save_transfer(const struct row_facts *f)
{
    return f->row->kind == PUT && !f->offer->inlined && copy_has(&f->old->copy, f->row->hash);
}

/*
 * Return true if an earlier attempt may have written the row's file. Encryption makes that file
 * longer than the row says, so only the time must fit. If we did not recognize the file:
 *
 *     1. We write an encrypted file, and crash before its item is in the manifest.
 *     2. The row comes again, but a client has just overwritten the file, so the transfer fails.
 *     3. We record the file under the hash of its stored bytes, which no row has.
 *     4. The next row makes it a prior that no old row finds, and the expiry frees it.
 *
 * Test: a_file_is_hashed_if_the_hash_matters, in backup_decide_test.c.
 */
static bool
may_be_from_last_attempt(const struct row_facts *f, const struct existing_entry *here)
{
    return f->row->kind == PUT && f->old->row.state != ITEM_APPLIED &&
        here->entry.size >= f->row->size &&
        existing_resembles(here, here->entry.size, f->row->mtime_ns);
}

bool
row_repairs_excluded_copy(const struct row_facts *f)
{
    return is_repair(f) && f->row->kind == PUT && f->row->excluded && f->row->hash.length > 0 &&
        !f->row->holds && !f->offer->lost && f->old->copy.exists;
}

enum identification
decide_identification(const struct row_facts *f, const struct existing_entry *here)
{
    if (here->kind != A_FILE)
        return IDENTIFY_NOT;
    if (trusts_manifest(f, here))
        return IDENTIFY_BY_MANIFEST;
    if (row_repairs_excluded_copy(f))
        return IDENTIFY_BY_HASH;
    if (f->row->kind == NO_ROW || (f->row->excluded && !f->offer->evicts && !f->row->holds))
        return IDENTIFY_NOT;
    if (!row_is_comparison(f) && !hash_may_save_transfer(f) && !may_be_from_last_attempt(f, here))
        return IDENTIFY_NOT;
    /* Before a repair, a read may have found damage that the ETag does not show. */
    return !is_repair(f) && copy_matches_object(&f->old->copy, &here->entry) ? IDENTIFY_BY_ETAG
                                                                             : IDENTIFY_BY_HASH;
}

/*
 * We judge by time and size: a bucket keeps the exact time, and encryption only adds bytes. That is
 * not enough for a row from a scan, which may describe a damaged file with the right file's time.
 * Nor is it enough if the recorded copy has that time, but another hash.
 */
bool
decide_is_upload_of_row(const struct row_facts *f, const struct existing_entry *here)
{
    const struct copy *copy = &f->old->copy;
    const bool is_written_by_client = f->row->kind == PUT && f->row->seq > 0;
    const bool looks_like_row =
        here->entry.mtime_ns == f->row->mtime_ns && here->entry.size >= f->row->size;
    const bool may_be_other_content =
        copy->exists && copy->mtime_ns == f->row->mtime_ns && !copy_has(copy, f->row->hash);

    return is_written_by_client && looks_like_row && !may_be_other_content;
}

/* ---- what happens to the existing entry ---------------------------------------------------- */

/*
 * Return true if the file's time is later than the row's. A write of ours that a crash has torn can
 * have such a time, too, so the file of an interrupted row does not count.
 */
static bool
is_newer_than_row(const struct row_facts *f, const struct existing_entry *here)
{
    const bool may_be_torn =
        f->old->row.state == ITEM_ANNOUNCED && f->old->row.position <= f->row->position;
    const bool has_later_time = mtime_is_before(f->row->mtime_ns, here->entry.mtime_ns) &&
        !existing_resembles(here, here->entry.size, f->row->mtime_ns);

    return f->row->kind == PUT && has_later_time && !may_be_torn;
}

/* Return true if the file is the recorded copy: by its hash, or by its looks if it is unread. */
static bool
is_recorded_copy(const struct row_facts *f, const struct existing_entry *here)
{
    const struct copy *recorded = &f->old->copy;

    if (!here->copy.exists)
        return f->row->kind == NO_ROW && existing_looks_like(here, recorded);
    return recorded->exists && copy_has(&here->copy, content_hash_view(recorded->hash));
}

/*
 * Return true if the file is the recorded copy, and a client has changed the path since. After a
 * recovery, a higher seq alone does not show that.
 */
static bool
is_own_older_copy(const struct row_facts *f, const struct existing_entry *here)
{
    const bool order_is_certain =
        row_has_applied_predecessor(f) || row_follows_demotion(f) || !is_newer_than_row(f, here);

    return is_recorded_copy(f, here) && f->old->copy.seq < f->row->seq && order_is_certain;
}

/* Return true if no client has asked for the loss of this file. A cache has nothing to lose. */
static bool
is_unexplained(const struct row_facts *f, const struct existing_entry *here)
{
    return here->kind == A_FILE && row_is_comparison(f) && !f->is_volatile &&
        !is_own_older_copy(f, here);
}

/*
 * Return true if the file may be a write that only a lost primary has. No change since the loss
 * explains it, because a row does not show whether its client meant to give up the content:
 *
 *     1. Only the lost primary has version 2 of /a. The new primary has version 1.
 *     2. A client appends to /a, or renames it. The row looks like an overwrite, or a removal.
 *     3. We set version 2 aside without an alarm, and the next prune deletes it.
 *
 * Test: no_change_explains_the_file_of_a_lost_primary, in backup_decide_test.c.
 */
static bool
may_be_unreplicated(const struct row_facts *f, const struct existing_entry *here)
{
    return may_meet_unreplicated(f) && is_unexplained(f, here);
}

/* Return true if the manifest alone shows that the path has no file. That saves a request. */
static bool
is_known_absent(const struct row_facts *f, const struct existing_entry *here)
{
    const bool had_no_file = f->old->row.kind == PUT && (f->old->row.excluded || f->old->row.holds);

    return here->kind == NOT_LOOKED_UP && had_no_file && !f->old->copy.exists && !f->head->compares;
}

/*
 * Return true if a new rule excludes an unchanged file. The copy stays until `config apply`, unless
 * a repair finds it damaged.
 */
static bool
awaits_config_apply(const struct row_facts *f, const struct existing_entry *here)
{
    const bool is_excluded_file = f->row->kind == PUT && f->row->excluded;

    if (row_repairs_excluded_copy(f) && here->kind == A_FILE && !here->is_right &&
        !is_recorded_copy(f, here))
        return false;
    return is_excluded_file && row_is_comparison(f) && !f->offer->evicts &&
        here->kind != A_DIRECTORY;
}

/* Return true if the history would keep the file for a retention period. */
static bool
can_become_version(const struct row_facts *f, const struct existing_entry *here)
{
    return f->head->keep_days > 0 && is_recorded_copy(f, here);
}

/*
 * Return true if the item is explained, and the file is its copy, or may be its upload. If we have
 * the tombstone, a damaged copy counts too: it has the right size and time, but other bytes.
 */
static bool
is_explained_file(const struct row_facts *f, const struct existing_entry *here)
{
    const bool may_be_upload = f->old->row.state != ITEM_APPLIED && f->old->row.kind != NO_ROW;
    const bool may_be_damaged = f->row->kind == REMOVE && existing_looks_like(here, &f->old->copy);

    return item_is_explained(f->old, f->head) &&
        (is_recorded_copy(f, here) || may_be_upload || may_be_damaged);
}

/* Return true if a recovery has gone back to a version from before this file. */
static bool
is_rolled_back(const struct row_facts *f)
{
    return item_is_explained(f->old, f->head) && f->row->seq > 0 && f->row->seq < f->old->copy.seq;
}

/*
 * Decide for a tombstone, or for a path without a row. Only a client's own removal simply destroys
 * the file. After a recovery, an explained file is retired instead, and any other file is held.
 */
static enum file_action
decide_removal(const struct row_facts *f, const struct existing_entry *here)
{
    const bool has_tombstone = f->row->kind == REMOVE;
    const bool client_knew_file = has_tombstone && !is_unexplained(f, here);

    if (here->kind != A_FILE)
        return has_tombstone && !is_known_absent(f, here) ? FILE_DESTROY : FILE_LEAVE;
    if (client_knew_file && (!f->offer->lost || f->is_volatile))
        return FILE_DESTROY;
    if (f->lost_seq > 0 && row_meets_former_primary(f))
        return client_knew_file ? FILE_SET_ASIDE : FILE_HOLD;
    if (!client_knew_file && !is_explained_file(f, here))
        return FILE_HOLD;
    return can_become_version(f, here) ? FILE_DESTROY : FILE_SET_ASIDE;
}

enum file_action
decide_file_action(const struct row_facts *f, const struct existing_entry *here)
{
    if (awaits_config_apply(f, here))
        return FILE_LEAVE;
    if (has_lacking_copy(f) && is_recorded_copy(f, here) && !here->is_right)
        return FILE_SET_ASIDE_UNREPLICATED;
    if (f->row->kind == REMOVE || f->row->kind == NO_ROW)
        return decide_removal(f, here);
    if (here->is_right || !is_unexplained(f, here) ||
        (is_rolled_back(f) && can_become_version(f, here)))
        return FILE_DESTROY;
    return is_newer_than_row(f, here) || may_be_unreplicated(f, here) ? FILE_SET_ASIDE_NEWER
                                                                      : FILE_SET_ASIDE;
}

/* ---- renamed files ------------------------------------------------------------------------- */

enum moved_action
decide_moved(const struct moved_facts *f)
{
    if (f->has_arrived)
        return f->may_have_extended ? MOVED_ORDINARY : MOVED_DESTROY;
    if (f->may_be_wanted)
        return f->can_wait ? MOVED_DEFER : MOVED_KEEP;
    return f->is_recent_rename ? MOVED_KEEP : MOVED_ORDINARY;
}

enum moved_action
decide_moved_without_prior(const struct moved_facts *f, bool may_lack_newer_files)
{
    return f->may_be_wanted || may_lack_newer_files ? MOVED_DEFER : MOVED_ORDINARY;
}

/* ---- redirected content -------------------------------------------------------------------- */

/*
 * A former target secures a renamed object even if the primary has the content again. Otherwise:
 *
 *     1. The COPY to the content file fails, and a repair recalls the file. A recall is not logged.
 *     2. We store nothing, and the tombstone of the former name removes the object.
 *     3. The server crashes. The catalog says again that we have the only copy.
 *
 * Test: a_former_target_secures_any_copy_in_its_bucket, in target_test.c.
 */
enum storing
decide_storing(const struct row_facts *f, const struct storing_facts *found)
{
    const bool can_fetch = !f->row->excluded && f->row->hash.length > 0;
    const bool is_unchanged_import = found->is_bucket && f->offer->released && f->row->seq == 0;
    const bool may_be_renamed_import = found->is_bucket && found->is_at_any_path;

    if (found->has_right_file)
        return found->has_metadata || found->is_bucket || f->row->excluded ? STORE_USE_FILE
                                                                           : STORE_NEW_FILE;
    if (found->is_at_path && is_unchanged_import && (found->has_form_at_path || !can_fetch))
        return STORE_IN_PLACE;
    if (can_fetch)
        return STORE_NEW_FILE;
    if (found->has_other_file)
        return STORE_NOTHING;
    if (found->is_at_path)
        return STORE_AS_IT_IS;
    return may_be_renamed_import ? STORE_NEW_FILE : STORE_NOTHING;
}

bool
decide_row_keeps_content(const struct message_item *row, struct view path)
{
    const bool has_chosen = row->state == ITEM_APPLIED && row->content_path.length > 0;

    return row->kind == PUT && row->holds && (!has_chosen || view_equal(row->content_path, path));
}

/*
 * A higher seq does not prove that the client knew our content. If we believed it:
 *
 *     1. The catalog is lost while this target is away. It has the only copy of /a.
 *     2. A client, which sees no /a, writes a new one and removes it again.
 *     3. The target returns, takes that tombstone for the end of its own /a, and frees it.
 *
 * Test: a_comparison_explains_only_the_same_file_or_its_next_change, in target_test.c.
 */
bool
decide_explains_old_content(const struct row_facts *f, bool is_applied)
{
    const struct message_item *old = &f->old->row, *new = f->row;
    const bool is_next_change =
        old->seq > 0 && f->offer->previous_seq == old->seq && !f->offer->moved;
    const bool is_same_file = new->kind == PUT &&
        (view_equal(old->hash, new->hash) ||
            (old->seq > 0 && old->seq == new->seq && old->mtime_ns == new->mtime_ns));
    const bool client_knew_file = old->series == f->head->series && !row_is_comparison(f);

    if (new->kind == NO_ROW || f->offer->lost)
        return false;
    if (is_same_file)
        return is_applied;
    return new->seq > old->seq && !is_lacking(f, old->seq) && (is_next_change || client_knew_file);
}

/* ---- priors -------------------------------------------------------------------------------- */

bool
decide_keeps_version(const struct old_copy_facts *f)
{
    const bool content_stays = f->is_rewritten && (f->can_verify || f->is_repair);

    return !content_stays && (f->has_old_row || f->has_prefixes || f->is_unrecorded);
}

bool
decide_trusts_versioning(const struct lifecycle *rules, uint64_t keep_days)
{
    return rules->versioning == VERSIONING_ON && !rules->unknown[0] &&
        (rules->version_days == 0 || rules->version_days >= keep_days);
}

enum file_action
decide_prior_action(const struct prior_facts *f)
{
    const bool must_free_space = f->is_place_full && !f->is_moved;
    const bool catalog_may_lack_row = f->is_moved && f->is_of_old_series; /* after a recovery */
    const bool must_fetch_again = f->is_last_resort && must_free_space;

    if ((f->is_wanted && !must_fetch_again) || !(f->is_passed || must_free_space))
        return FILE_LEAVE;
    return catalog_may_lack_row ? FILE_SET_ASIDE : FILE_DESTROY;
}
