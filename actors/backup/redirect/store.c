/*
 * store - gives a row that names this backup its content file.
 *
 *     the place has                                    the backup
 *     ----------------------------------------------   --------------------------------------------
 *     a right file with the id                         uses that file
 *     the same with another mode or time, on a disk    copies that file to a new name
 *     the content at the path, or under another name   links or copies the content to a new name
 *     nothing, or an outdated encryption               gets the content from the server
 *
 * We read each new file back and hash it, because our RESULT lets the primary release its copy. A
 * former target gets an excluded row, but keeps the content files that it has.
 */
#include "actors/backup/redirect/target.h"

#include "actors/backup/content.h"
#include "backends/place/aside.h"
#include "base/names/utf8.h"

#include <ctype.h>
#include <inttypes.h>

enum { SHOWN_NAME_BYTES = 100 };

/* What the place has for the row's id. */
struct search {
    struct item right;  /* the content in the row's form; without a path: none */
    struct entry entry; /* of that file */
    char *broken;       /* a file that is missing, or damaged and set aside; or NULL */
    bool is_name_free;  /* the last attempt has left an item, but no file */
    bool has_other;     /* in another form, or without a hash to compare */
};

/* ---- names ----------------------------------------------------------------------------------- */

static void
set_content_path(struct job *job, char *take)
{
    free(job->content_path);
    job->content_path = take;
    row_place_content(&job->item.row, view_of(take ? take : ""));
}

/* Return the end of a file's name, with characters that every bucket takes. */
static char *
shown_name(struct view name)
{
    const bool is_utf8 = utf8_is_valid(name);
    char *shown;

    while (name.length > SHOWN_NAME_BYTES || (is_utf8 && !utf8_is_valid(name)))
        name = view_after(name, 1);
    shown = view_dup(name);
    for (unsigned char *at = (unsigned char *) shown; *at; at++)
        if (*at >= 0x80 ? !is_utf8 : !isalnum(*at) && !strchr(".-", *at))
            *at = '_';
    return shown;
}

/* Return a path that no file has had. In a bucket, only this path shows people the file's name. */
static char *
new_path(struct job *job, uint64_t content_id)
{
    char prefix[REDIRECTED_PATH_BYTES];
    char *name =
        shown_name(backup_is_bucket(job->backup) ? path_name(job->item.row.path) : view_of(""));
    char *path = memory_print("%s-%016" PRIx64 "%s%s", redirected_path(prefix, content_id),
        backup_next_arrival(job->backup), *name ? "-" : "", name);

    free(name);
    return path;
}

/* Return the path of a content file with this id and hash; or NULL. */
static char *
find_path(struct backup *self, uint64_t content_id, struct view hash)
{
    struct bytes found = { NULL, 0, 0 };
    struct item file = { .path = NULL };
    char *path = NULL;

    target_items(self, content_id, &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &file);)
        if (!path && file.row.kind == NO_ROW && copy_has(&file.copy, hash))
            path = view_dup(file.row.path);
    bytes_free(&found);
    return path;
}

/* A further attempt keeps the name of the last attempt, so a bucket can continue the upload. */
void
target_announce(struct job *job, const struct item *old)
{
    struct message_item *row = &job->item.row;
    const bool is_repeated = old->row.state != ITEM_APPLIED && view_equal(old->row.hash, row->hash);

    target_note_id(job->backup, item_content_id(old));
    if (job->offer.lost && row->kind == PUT && !row->holds && item_content_id(old) != 0)
        row_keep_claim(row, &old->row);
    if (!row->holds)
        return;
    set_content_path(job, find_path(job->backup, row->content_id, row->hash));
    if (job->content_path)
        return;
    if (item_content_id(old) == row->content_id && (is_repeated || row_holds_in_place(&old->row)))
        set_content_path(job, view_dup(old->row.content_path));
    else
        set_content_path(job, new_path(job, row->content_id));
}

/* ---- the files with the row's id ------------------------------------------------------------- */

static void
record(struct job *job, const char *path, const struct copy *copy)
{
    if (job_await_index(job))
        target_record(job->backup, path, job->item.row.path, copy);
    job->backup->rounds.placed = rounds_next(&job->backup->rounds);
}

/*
 * Compare a file with its item, and set other bytes aside. Only the backup's own hash shows damage,
 * so a server cannot have a good file set aside and pruned.
 */
static enum outcome
verify_recorded(struct job *job, struct item *file, const struct entry *entry,
    struct report *report)
{
    struct verification verification = { .path = file->path,
        .owner = job->item.path,
        .is_check = job->offer.checks };
    enum outcome outcome = verify_copy(job_place(job), &verification, &file->copy.stored, report);
    struct report failure;

    verification.entry = *entry;
    if (outcome == DONE && file->copy.etag != 0)
        copy_bind_object(&file->copy, entry->version, &file->copy.version_id);
    if (is_wrong_copy(outcome, report) &&
        content_set_aside(job, &verification, FILE_SET_ASIDE, &failure) != DONE)
        outcome = report_set(report, RETRY, failure.cause, "%s", failure.text);
    verification_fini(&verification);
    return outcome;
}

/* Compare a file with the row, and record a file that has the content in any form. */
static enum outcome
identify(struct job *job, struct item *file, struct report *report)
{
    struct verification verification = { .path = file->path, .owner = job->item.path };
    struct copy found;
    const enum outcome outcome = content_verify(job, &verification, &file->copy, &found, report);

    verification_fini(&verification);
    if (outcome != DONE)
        return outcome;
    if (!copy_is_known(&file->copy))
        copy_relabel(&found, file->row.series == 0 ? job->item.row.label : LABEL_UNKNOWN);
    file->copy = found;
    record(job, file->path, &found);
    return DONE;
}

/*
 * Return true if we must read the file, because its item is not proof enough. That is so if the
 * file may soon be the place's last copy.
 */
static bool
needs_hash(const struct job *job, const struct copy *copy, const struct entry *entry)
{
    const bool has_second_copy = job->old.copy.exists && !job->old.row.holds;

    return job->offer.checks || has_second_copy || entry->size != copy->stored.size ||
        (copy->etag != 0 && !copy_matches_object(copy, entry));
}

/* Examine a file that exists. DAMAGED: the file does not have the row's content. */
static enum outcome
examine(struct job *job, struct item *file, const struct entry *entry, struct report *report)
{
    const struct message_item *row = &job->item.row;
    const bool has_form = copy_has(&file->copy, row->hash);
    const bool is_read = has_form
        ? needs_hash(job, &file->copy, entry)
        : !copy_is_known(&file->copy) || (row->excluded && job->offer.checks);
    enum outcome outcome;

    if (row->hash.length == 0 || !is_read)
        return DONE;
    outcome = has_form ? verify_recorded(job, file, entry, report) : identify(job, file, report);
    job->result.hashed = outcome == DONE;
    return outcome;
}

/* Return false if a file on a disk has lost its attributes. Encrypted attributes always differ. */
static bool
has_attributes(struct job *job, const char *path)
{
    const struct view wanted = row_copy_attributes(&job->item.row);
    struct attributes found;
    struct report ignored;

    if (blocking_lookup(job_place(job), &(struct lookup){ .path = path, .attributes = &found },
            &ignored) != DONE)
        return false;
    return found.are_unsupported ||
        view_equal(attributes_ordinary(attributes_view(&found)), wanted) ||
        (is_encrypting(&job->backup->args.backend.encrypted) && found.length == wanted.length);
}

static enum outcome
search_file(struct job *job, struct item *file, struct search *search, struct report *report)
{
    struct lookup found = { .path = file->path, .only_files = true };
    enum outcome outcome = blocking_lookup(job_place(job), &found, report);
    const struct message_item *row = &job->item.row;

    job->result.hashed &= row->excluded && !copy_has(&file->copy, row->hash);
    if (outcome == DONE)
        outcome = examine(job, file, &found.entry, report);
    if (outcome != DONE && !is_absent(outcome, report) && !is_wrong_copy(outcome, report))
        return outcome;
    if (outcome == DONE && copy_has(&file->copy, row->hash)) {
        if (!backup_is_bucket(job->backup) && !row->excluded && !has_attributes(job, file->path))
            copy_relabel(&file->copy, LABEL_UNKNOWN);
        item_move(&search->right, file);
        search->entry = found.entry;
    } else if (outcome == DONE) {
        search->has_other = true;
        job->is_repair |= !job->backup->args.relay && file->copy.seq == row->seq && row->seq > 0 &&
            !row->excluded;
    } else if (copy_has(&file->copy, row->hash) && !search->broken) {
        search->broken = view_dup(file->row.path);
    } else if (is_absent(outcome, report) && !copy_is_known(&file->copy) && job_await_index(job)) {
        if (view_is(row->content_path, file->path))
            search->is_name_free = true;
        else
            manifest_put_copy(&job->backup->manifest, file->path, NULL);
    }
    return DONE;
}

static enum outcome
search_files(struct job *job, struct search *search, struct report *report)
{
    struct bytes found = { NULL, 0, 0 };
    struct item file = { .path = NULL };
    enum outcome outcome = DONE;

    target_items(job->backup, job->item.row.content_id, &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &file);)
        if (file.row.kind == NO_ROW && outcome == DONE && !search->right.path)
            outcome = search_file(job, &file, search, report);
    bytes_free(&found);
    return outcome;
}

/* ---- a new file ------------------------------------------------------------------------------ */

/* Write the content from the cheapest source. The server sends nothing for an excluded row. */
static enum outcome
write_content(struct job *job, const struct search *search, const struct existing_entry *here,
    struct report *report)
{
    const struct message_item *row = &job->item.row;
    struct item own = { .path = job->item.path, .copy = here->copy };
    enum outcome outcome;

    if (search->right.path)
        return content_copy(job, &search->right, report);
    if (job->old.row.state != ITEM_APPLIED && !copy_has(&job->old.copy, row->hash))
        copy_relabel(&own.copy, LABEL_UNKNOWN);
    if (here->is_right && copy_has(&own.copy, row->hash) && content_copy(job, &own, report) == DONE)
        return DONE;
    if (job->offer.inlined)
        return content_write_inlined(job, report);
    outcome = content_reuse(job, report);
    return outcome == DONE || row->excluded ? outcome : content_fetch(job, report);
}

static void
remove_broken(struct job *job, const char *path)
{
    const struct change removal = { .kind = REMOVE, .path = path, .is_path_clear = true };
    struct report ignored;

    if (job_change(job, removal, &ignored) == DONE && job_await_index(job))
        manifest_put_copy(&job->backup->manifest, path, NULL);
}

/* Hash the new file. Wrong bytes go at once, so that further attempts do not fill the place. */
static enum outcome
read_back(struct job *job, const struct copy *content, struct report *report)
{
    struct verification verification = { .path = job->content_path, .owner = job->item.path };
    const enum outcome outcome =
        verify_copy(job_place(job), &verification, &content->stored, report);

    verification_fini(&verification);
    record(job, job->content_path, outcome == DONE ? content : NULL);
    if (is_wrong_copy(outcome, report)) {
        remove_broken(job, job->content_path);
        set_content_path(job, NULL);
    }
    return outcome;
}

/*
 * Call when a new file has the content of this one. If we have found the old file without its item,
 * we no longer vouch for its bytes. Otherwise:
 *
 *     1. We write a content file, and the flush fails. The kernel drops the write, but still shows
 *        the bytes.
 *     2. The next session identifies the file, and copies it. Later, both are kept for an old row.
 *     3. After a power cut, a scan reports a damaged version, although the copy is intact.
 *
 * This serves invariant 5 of target.h.
 * Test: an_unflushed_content_file_becomes_no_version, in target_test.c.
 */
static void
forget_unflushed(struct job *job, const struct item *source)
{
    if (source->path && source->copy.label == LABEL_UNKNOWN)
        record(job, source->path, NULL);
}

/* Write a new content file, and read the file back. A failed request may have left a file, too. */
static enum outcome
write_file(struct job *job, const struct search *search, const struct existing_entry *here,
    struct copy *content, struct report *report)
{
    const struct copy shown = job->item.copy;
    struct item taken = { .path = NULL };
    enum outcome outcome;

    if (redirected_id(job->item.row.content_path) != job->item.row.content_id ||
        (!search->is_name_free && manifest_get(&job->backup->manifest, job->content_path, &taken)))
        set_content_path(job, new_path(job, job->item.row.content_id));
    item_fini(&taken);
    copy_forget(&job->item.copy);
    job->assumes_no_file = false;
    outcome = write_content(job, search, here, report);
    *content = job->item.copy;
    job->item.copy = shown;
    if (outcome == DONE)
        outcome = read_back(job, content, report);
    else if (!search->is_name_free)
        record(job, job->content_path, NULL);
    if (outcome == DONE)
        forget_unflushed(job, &search->right);
    job->result.hashed = outcome == DONE;
    job->result.moved_copy = outcome == DONE && row_is_comparison(&job->facts) && !here->is_right;
    if (outcome == DONE && here->is_right && !backup_is_bucket(job->backup))
        outcome = job_await_round(job, report); /* the file at the path may go next */
    return outcome;
}

/* Give the file at the job's path a second name as a content file, whatever its bytes are. */
static enum outcome
link_as_it_is(struct job *job, uint64_t content_id, struct report *report)
{
    char *path = new_path(job, content_id);
    const enum outcome outcome = content_link(job, job->item.path, path, report);

    record(job, path, NULL);
    free(path);
    return outcome == DONE ? job_await_manifest(job, report) : outcome;
}

/* ---- one row --------------------------------------------------------------------------------- */

/* Return true if the last row had this content as an object from OpenViking. */
static bool
was_in_place(const struct job *job)
{
    return row_holds_in_place(&job->old.row) &&
        item_content_id(&job->old) == job->item.row.content_id;
}

/*
 * Return true if the file at the path has the content. If the row has no hash, we go by size and
 * time. A former target goes by the id, because a new key changes the hash.
 */
static bool
has_content_at_path(const struct job *job, const struct existing_entry *here)
{
    const struct message_item *row = &job->item.row;
    const bool is_plain = !job->backup->args.backend.encrypted.holder;

    if (here->kind == A_FILE && row->excluded && row->seq > 0 && was_in_place(job))
        return true;
    if (here->kind != A_FILE || row->hash.length > 0)
        return here->is_right;
    return job->offer.released &&
        existing_resembles(here, is_plain ? row->size : here->entry.size, row->mtime_ns);
}

/* Return true if the content file can also be shown at the row's path. */
static bool
has_metadata(const struct job *job, const struct search *search)
{
    const struct message_item *row = &job->item.row;
    const struct entry wanted = { .size = search->entry.size,
        .mtime_ns = copy_mtime_ns(row->mtime_ns),
        .mode = row_copy_mode(row) };

    return !entry_difference(&search->entry, &wanted) && search->right.copy.label == row->label;
}

static void
use_file(struct job *job, const struct item *file, struct copy *content)
{
    *content = file->copy;
    copy_reuse(content, &job->item.row);
    set_content_path(job, view_dup(file->row.path));
    record(job, file->path, content);
}

static enum outcome
store(struct job *job, const struct search *search, const struct existing_entry *here,
    struct copy *content, struct report *report)
{
    const struct storing_facts facts = { .is_bucket = backup_is_bucket(job->backup),
        .has_right_file = search->right.path != NULL,
        .has_metadata = has_metadata(job, search),
        .has_other_file = search->has_other,
        .is_at_path = has_content_at_path(job, here),
        .has_form_at_path = copy_has(&here->copy, job->item.row.hash),
        .is_at_any_path = content_may_be_here(job) };
    const enum storing storing = decide_storing(&job->facts, &facts);
    enum outcome outcome = DONE;

    if (storing == STORE_IN_PLACE || storing == STORE_AS_IT_IS)
        job->result.hashed = job->offer.checks && here->is_right;
    switch (storing) {
    case STORE_NOTHING: break;
    case STORE_USE_FILE: use_file(job, &search->right, content); break;
    case STORE_NEW_FILE: outcome = write_file(job, search, here, content, report); break;
    case STORE_AS_IT_IS: outcome = link_as_it_is(job, job->item.row.content_id, report); break;
    case STORE_IN_PLACE:
        set_content_path(job, view_dup(job->item.row.path));
        job->item.copy = here->copy;
        break;
    }
    if (storing == STORE_NOTHING || storing == STORE_AS_IT_IS)
        set_content_path(job, NULL);
    if (outcome == DONE && (storing != STORE_NOTHING || search->has_other))
        job->result.content_id = job->item.row.content_id;
    return outcome;
}

enum outcome
target_store(struct job *job, const struct existing_entry *here, struct copy *content,
    struct report *report)
{
    struct search search = { .broken = NULL };
    enum outcome outcome = search_files(job, &search, report);

    *content = (struct copy){ .exists = false };
    if (outcome == DONE)
        outcome = store(job, &search, here, content, report);
    if (outcome == DONE && content->exists && search.broken)
        remove_broken(job, search.broken);
    if (outcome != DONE && was_in_place(job))
        set_content_path(job, view_dup(job->item.row.path));
    item_fini(&search.right);
    free(search.broken);
    return outcome;
}

/* ---- the old file at the path ---------------------------------------------------------------- */

bool
target_has_old_copy(struct job *job)
{
    const uint64_t content_id = item_content_id(&job->old);
    char *path = content_id
        ? find_path(job->backup, content_id, content_hash_view(job->old.copy.hash))
        : NULL;
    struct report ignored;
    const bool is_there =
        path && blocking_lookup(job_place(job), &(struct lookup){ .path = path }, &ignored) == DONE;

    free(path);
    return is_there;
}

enum outcome
target_secure_old(struct job *job, struct report *report)
{
    const struct message_item *old = &job->old.row;
    enum outcome outcome;

    if (!row_holds_in_place(old) || job->item.row.seq == 0 || !row_may_follow_rename(&job->facts) ||
        item_content_id(&job->item) == old->content_id || target_has_old_copy(job))
        return DONE;
    outcome = link_as_it_is(job, old->content_id, report);
    return is_absent(outcome, report) ? DONE : outcome; /* the object may be the only copy */
}
