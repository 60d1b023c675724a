/*
 * content - verifies files, and brings the content of a row to its path.
 *
 *     source                      checked against
 *     ------------------------    ---------------------------------------------------------
 *     the OFFER                   the row's hash at a worker; nothing inside the server
 *     a copy in this place        the manifest's hash of its stored bytes; in a bucket, its ETag
 *     the copy of a renamed file  only its size, time and mode; see apply/moved.c
 *     the server                  see transfer/transfer.h; a tail together with the old copy
 *
 * A file gets its last bytes only after the check, so wrong bytes never replace a copy (rule 3).
 */
#include "actors/backup/content.h"

#include "backends/backend.h"
#include "backends/place/aside.h"
#include "backends/request.h"

#include <sys/param.h>

enum { PIECE_BYTES = 1 << 20, CANDIDATES_MAX = 4 };
enum { COPIED_MIN_BYTES = 8 << 10 }; /* a smaller upload costs less than a COPY's requests */
enum { BASE_MIN_BYTES = 1 << 20 };   /* a smaller file is not worth a comparison of its blocks */

static bool
is_plain(const struct job *job)
{
    return !is_encrypting(&job->backup->args.backend.encrypted);
}

/* ---- verification -------------------------------------------------------------------------- */

static enum outcome
ask_verifier(struct job *job, const char *path, const struct item *wanted, bool *is_outdated,
    struct report *report)
{
    struct bytes item = { NULL, 0, 0 };
    enum outcome outcome;

    item_pack(wanted, &item);
    job->is_verifying = true;
    outcome = pull_verification(&job->backup->pulls, job->fiber,
        (struct message_verify_copy){ .path = view_of(path), .item = bytes_view(&item) },
        is_outdated, report);
    job->is_verifying = false;
    bytes_free(&item);
    return outcome;
}

/* Have the server verify an encrypted file that the manifest does not explain. */
static enum outcome
verify_with_key(struct job *job, const char *path, struct copy *found, struct report *report)
{
    bool is_outdated;
    const enum outcome outcome = ask_verifier(job, path, &job->item, &is_outdated, report);

    if (outcome == DONE && !is_outdated)
        copy_identify(found, job->item.row.hash);
    return outcome;
}

enum outcome
content_check_decrypts(struct job *job, struct report *report)
{
    const struct item any = { .row = { .path = job->item.row.path, .kind = PUT } };

    return ask_verifier(job, job->item.path, &any, &(bool){ false }, report);
}

static struct copy
as_plain_copy(const struct verification *verification, uint64_t mtime_ns)
{
    struct fingerprint stored = { .size = verification->hashed };

    content_hash_result(verification->hash, stored.hash);
    return copy_found(stored, mtime_ns);
}

enum outcome
content_hash_file(struct job *job, const char *path, uint64_t size, struct copy *found,
    struct report *report)
{
    struct verification verification = { .path = path, .shows_damage = true };
    const enum outcome outcome =
        verify_copy(job_place(job), &verification, &(struct fingerprint){ .size = size }, report);

    if (outcome == DONE)
        *found = as_plain_copy(&verification, verification.entry.mtime_ns);
    verification_fini(&verification);
    return outcome;
}

enum outcome
content_verify(struct job *job, struct verification *verification, const struct copy *recorded,
    struct copy *found, struct report *report)
{
    const struct message_item *row = &job->item.row;
    const struct bucket *bucket = job->backup->args.backend.bucket;
    enum outcome outcome;

    verification->is_check = job->offer.checks;
    outcome = verify_copy(job_place(job), verification,
        &(struct fingerprint){ .size = row->size + row->size / 16 + 4096 }, report);
    if (outcome != DONE)
        return outcome;
    *found = as_plain_copy(verification, row->mtime_ns);
    if (recorded->exists && content_hash_is(verification->hash, recorded->stored.hash))
        *found = *recorded;
    if (bucket && !bucket->loses_metadata) /* else the version may be only a time */
        copy_bind_object(found, verification->entry.version, &found->version_id);
    if (!bucket) /* a downloaded bucket has records of its objects */
        copy_bind_object(found, 0, NULL);
    if (copy_has(found, row->hash))
        return DONE;
    if (job->backup->args.backend.encrypted.holder && row->hash.length > 0 &&
        found->stored.size >= row->size)
        return verify_with_key(job, verification->path, found, report);
    return report_wrong_content(report, job->backup->args.backend.name, job->item.path);
}

/*
 * Note whether the job replaces a damaged copy. The backup's own hash decides, so a server cannot
 * have a good copy replaced without a version.
 */
static void
note_repair(struct job *job, const struct verification *wrong)
{
    const struct copy *old = &job->old.copy;

    job->is_repair = job->kind == ROW_JOB && !job->item.row.excluded &&
        old->seq == job->item.row.seq && copy_has(old, job->item.row.hash) &&
        !(wrong->hash && content_hash_is(wrong->hash, old->stored.hash));
}

static char *
name_aside(const struct verification *wrong, enum file_action action)
{
    switch (action) {
    case FILE_SET_ASIDE_NEWER: return aside_name_of_newer(wrong);
    case FILE_SET_ASIDE_UNREPLICATED:
        return aside_name_of_unreplicated(wrong->path, wrong->entry.version);
    default: return aside_name_of(wrong);
    }
}

/*
 * We wait until the manifest lists the new name. For a newer file, a full place cannot skip that:
 *
 *     1. We set the file aside next to its path, but the segment does not fit.
 *     2. We replace the file at the path, and crash.
 *     3. The next session reports only what the manifest lists, so it never names the file.
 *
 * Test: a_newer_file_stays_at_its_path_until_the_manifest_lists_its_second_name, in
 * backup_apply_test.c.
 */
enum outcome
content_set_aside(struct job *job, const struct verification *wrong, enum file_action action,
    struct report *report)
{
    struct backup *self = job->backup;
    const bool is_newer = action == FILE_SET_ASIDE_NEWER;
    char *name = name_aside(wrong, action);
    char *listed = memory_print("%s%s", is_newer ? NEWER_ITEMS : "", name);
    struct copy unknown = { .exists = true, .stored.size = wrong->entry.size };
    enum outcome outcome =
        aside_link(job_place(job), self->args.backend.name, ++self->number, wrong, name, report);

    note_repair(job, wrong);
    if (outcome == DONE && job_await_index(job)) {
        content_hash_of(view_of(name), unknown.stored.hash); /* fits no content */
        if (strlen(listed) <= PATH_BYTES_MAX)
            manifest_put_copy(&self->manifest, listed, &unknown);
        report_extra(self,
            is_newer && !item_is_explained(&job->old, &self->manifest.head) ? RESULT_NEWER_FILE
                                                                            : RESULT_EXTRA_FILE,
            name, wrong->entry.size);
    }
    free(listed);
    free(name);
    if (outcome == DONE)
        outcome = job_await_manifest(job, report);
    if (outcome == DONE && is_newer && self->rounds.is_full)
        return job_report_full_manifest(job, report);
    return outcome;
}

/* ---- writing ------------------------------------------------------------------------------- */

/* Return the path that gets the content of the row. */
static const char *
destination(const struct job *job)
{
    return job->content_path ? job->content_path : job->item.path;
}

static enum outcome
await_round(void *job, struct report *report)
{
    return job_await_round(job, report);
}

/*
 * Describe the PUT for the row.
 *
 * A PUT that replaces a file on a disk must first make its new bytes durable, or a power cut could
 * leave neither version. By itself, it syncs its own file, which blocks the whole actor. With
 * `await_flush`, it waits for the next round instead. Many overwrites then share one flush, which
 * also covers their priors (see keep_as_file()).
 * A logged change has no fiber, and cannot wait.
 */
struct change
content_change(struct job *job, uint64_t stored_size)
{
    const struct message_item *row = &job->item.row;

    return (struct change){ .kind = PUT,
        .path = destination(job),
        .seq = ++job->backup->number,
        .size = stored_size,
        .mode = row_copy_mode(row),
        .mtime_ns = copy_mtime_ns(row->mtime_ns),
        .as_of = row->seq,
        .attributes = row_copy_attributes(row),
        .is_encrypted = !is_plain(job),
        .await_flush = job->fiber ? await_round : NULL,
        .context = job->real ? job->real : job,
        .only_creates = job->assumes_no_file && !job->item.copy.exists,
        .replaces_file = job->item.copy.exists,
        .has_parents = true,
        .is_path_clear = true,
        .etag = &job->written.etag,
        .version_id = &job->written.version_id };
}

/*
 * An overwrite has not waited for its prior, because its PUT waits for a round anyway, and one
 * flush then covers both files. But an overwrite that links another copy, or that keeps the file
 * and changes its metadata, makes no PUT. It must wait here instead. Otherwise:
 *
 *     1. A client renames /b over /a. We give the old /a a second name as its prior.
 *     2. We link /b to /a, which takes the first name away from the old file.
 *     3. A power cut keeps the new /a, but not the prior. The recovery point has lost a file.
 *
 * We do not track whether the job has really made a prior, so any recorded copy on a disk waits.
 *
 * Test: a_link_replaces_a_file_only_once_its_prior_is_durable, in backup_test.c.
 */
enum outcome
content_await_prior(struct job *job, struct report *report)
{
    const bool may_have_prior = job->item.copy.exists && !backup_is_volatile(job->backup);

    return may_have_prior && !backup_is_bucket(job->backup) ? job_await_round(job, report) : DONE;
}

void
content_record(struct job *job, struct fingerprint stored)
{
    job->item.copy = item_copy(&job->item, stored);
    copy_bind_object(&job->item.copy, job->written.etag, &job->written.version_id);
}

/*
 * A worker checks the content against the row's hash, because wrong bytes from a hostile server
 * could later take the name of another prior.
 */
enum outcome
content_write_inlined(struct job *job, struct report *report)
{
    const struct view content = body_view(&job->body);
    struct fingerprint stored = { .size = content.length };
    enum outcome outcome;

    if (is_plain(job) && !job->backup->args.relay)
        content_hash_from(stored.hash, job->item.row.hash);
    else
        content_hash_of(content, stored.hash);
    if (is_plain(job) && !view_equal(content_hash_view(stored.hash), job->item.row.hash))
        return report_wrong_content(report, "primary", job->item.path);
    outcome = job_change(job, content_change(job, content.length), report);
    if (outcome != DONE)
        return outcome;
    content_record(job, stored);
    job->result.size = job->item.row.size;
    return DONE;
}

/* Bytes from a file in this place. */
struct content_source {
    const char *path;
    uint64_t offset;
    struct fingerprint whole;  /* of the stored bytes */
    struct content_hash *hash; /* of the bytes before `offset` */
    uint64_t ahead_key;        /* of the reads at `path` */
};

static enum outcome
read_here(struct job *job, const struct content_source *source, struct body *body,
    struct report *report)
{
    const uint64_t left = source->whole.size - source->offset;
    struct reading reading = { .path = source->path,
        .offset = source->offset,
        .length = left < PIECE_BYTES ? (size_t) left : PIECE_BYTES,
        .shows_damage = true,
        .is_paced = true,
        .ahead_key = source->ahead_key };
    enum outcome outcome;

    if (source->offset > 0)
        fiber_pause(job->fiber);
    reading.into = memory_resize(NULL, reading.length + 1);
    outcome = blocking_read(job_place(job), &reading, report);
    body_take(body, &(struct bytes){ reading.into, outcome == DONE ? reading.got : 0, 0 });
    return outcome;
}

/* Return true if the content has ended too early, or is complete with another hash. */
static bool
is_wrong(struct content_source *source, size_t last_piece_bytes)
{
    const bool has_hash = fingerprint_is_known(&source->whole);

    if (source->offset < source->whole.size)
        return last_piece_bytes == 0;
    return has_hash && !content_hash_is(source->hash, source->whole.hash);
}

/*
 * Get and hash the next piece. Wrong content ends in DAMAGED instead of its last piece. An unknown
 * hash fits all content.
 */
static enum outcome
next_piece(struct job *job, struct content_source *source, struct body *body, struct report *report)
{
    const enum outcome outcome = read_here(job, source, body, report);
    const struct view bytes = body_view(body);

    content_hash_add(source->hash, bytes.at, bytes.length);
    source->offset += bytes.length;
    if (outcome == DONE && is_wrong(source, bytes.length))
        return report_wrong_content(report, job->backup->args.backend.name, job->item.path);
    return outcome;
}

static enum outcome
write_from(struct job *job, struct content_source *source, struct report *report)
{
    struct body body;
    enum outcome outcome = next_piece(job, source, &body, report);
    struct upload upload = { .change = content_change(job, source->whole.size) };

    if (is_plain(job) && fingerprint_is_known(&source->whole))
        upload.change.hash = source->whole.hash;
    if (outcome == DONE)
        upload_start(&upload, job_place(job));
    while (outcome == DONE && upload_write(&upload, body_view(&body))) {
        body_clear(&body);
        outcome = next_piece(job, source, &body, report);
    }
    body_clear(&body);
    outcome = upload_end(&upload, outcome, report);
    if (outcome == DONE)
        content_record(job, source->whole);
    return outcome;
}

enum outcome
content_rewrite(struct job *job, const char *path, const struct copy *copy, struct report *report)
{
    struct content_source source = { .path = path,
        .ahead_key = ahead_key_new(),
        .whole = copy->stored,
        .hash = content_hash_new() };
    const enum outcome outcome = write_from(job, &source, report);

    content_hash_free(&source.hash);
    return outcome;
}

/* Write a file's bytes to `to` unchecked, with the mode, the time and the attributes of `row`. */
static enum outcome
write_unchecked(struct job *job, const struct lookup *from, char *to, struct message_item row,
    struct report *report)
{
    struct job writer = job_stand_in(job, (struct item){ .row = row, .path = to }, to);

    return content_rewrite(&writer, from->path, &(struct copy){ .stored.size = from->entry.size },
        report);
}

enum outcome
content_rewrite_as_it_is(struct job *job, struct report *report)
{
    struct attributes attributes;
    struct lookup found = { .path = job->item.path, .attributes = &attributes };
    const enum outcome outcome = blocking_lookup(job_place(job), &found, report);

    if (outcome != DONE)
        return outcome;
    return write_unchecked(job, &found, job->item.path,
        (struct message_item){ .mode = found.entry.mode,
            .mtime_ns = found.entry.mtime_ns,
            .attributes = attributes_view(&attributes),
            .label = LABEL_UNKNOWN },
        report);
}

/* Download an object, and upload its bytes under a second name. */
static enum outcome
upload_again(struct job *job, const char *from, char *to, struct report *report)
{
    struct lookup found = { .path = from, .only_files = true };
    const enum outcome outcome = blocking_lookup(job_place(job), &found, report);

    if (outcome != DONE)
        return outcome;
    return write_unchecked(job, &found, to,
        (struct message_item){ .mode = 0600, .mtime_ns = found.entry.mtime_ns }, report);
}

enum outcome
content_link(struct job *job, const char *from, char *to, struct report *report)
{
    const enum outcome outcome = job_change(job,
        (struct change){ .kind = LINK, .path = from, .to = to, .mode = 0600 }, report);
    const bool is_readable = !is_absent(outcome, report) && report->cause != CAUSE_ARCHIVED;

    return is_refused_copy(job, outcome, report) && is_readable
        ? upload_again(job, from, to, report)
        : outcome;
}

/* ---- content from the server --------------------------------------------------------------- */

/* Describe the transfer of the row from `offset` on. Only a worker has a link that may break. */
static struct transfer
transfer_of(struct job *job, uint64_t offset, struct content_hash *hash)
{
    struct backup *self = job->backup;

    return (struct transfer){ .pulls = &self->pulls,
        .partials = self->args.relay ? &self->jobs.partials : NULL,
        .place = job_place(job),
        .pool = host_pool(self->host),
        .item = &job->item,
        .offset = offset,
        .hash = hash,
        .is_encrypted = !is_plain(job),
        .is_in_server = !self->args.relay,
        .is_awaited = job->offer.awaited };
}

/*
 * Return true if the row may be an edit of the old copy, so that most of their blocks are equal.
 * A repair or a comparison doubts that copy, and must not inherit a bad sector from it.
 */
static bool
may_be_edit(const struct job *job)
{
    const struct copy *old = &job->old.copy;

    return is_plain(job) && !backup_is_bucket(job->backup) && old->exists &&
        MIN(old->stored.size, job->item.row.size) >= BASE_MIN_BYTES && !job->is_repair &&
        !row_is_comparison(&job->facts);
}

static enum outcome
fetch_rest(struct job *job, struct transfer *transfer, const char *target, const char *base,
    struct report *report)
{
    const struct message_item *row = &job->item.row;
    struct change change = content_change(job, 0);
    enum outcome outcome;

    job->result.size = row->size - transfer->offset;
    change.path = target;
    change.whole = transfer->offset > 0 ? row->size : 0;
    change.hash = is_plain(job) ? transfer->whole.hash : NULL;
    change.base = base;
    if (target == job->item.path && transfer->offset == 0 && may_be_edit(job)) {
        change.base = target;
        transfer->base_bytes = job->backup->args.relay ? job->old.copy.stored.size : 0;
    }
    outcome = transfer_to_file(transfer, change, report);
    if (outcome != DONE) {
        job->result.size -= MIN(transfer->holes, job->result.size); /* see wanted_bytes() */
        return outcome;
    }
    content_record(job, transfer->whole);
    if (job->offer.appended && is_plain(job))
        prefixes_put(&job->backup->prefixes, job->item.path, row->size, row->mtime_ns,
            transfer->hash);
    return DONE;
}

enum outcome
content_fetch(struct job *job, struct report *report)
{
    struct transfer transfer = transfer_of(job, 0, content_hash_new());
    const enum outcome outcome = fetch_rest(job, &transfer, destination(job), NULL, report);

    content_hash_free(&transfer.hash);
    return outcome;
}

enum outcome
content_fetch_old(struct job *job, const struct item *old, const char *base, struct report *report)
{
    struct transfer transfer = transfer_of(job, 0, content_hash_new());
    enum outcome outcome;

    transfer.item = old;
    transfer.is_old = true;
    outcome = fetch_rest(job, &transfer, destination(job), base, report);
    content_hash_free(&transfer.hash);
    return outcome;
}

bool
content_can_extend(const struct backup *self)
{
    return backup_has(self, EXTENDS) && !is_encrypting(&self->args.backend.encrypted);
}

enum outcome
content_fetch_to(struct job *job, const char *target, struct copy *copy, struct report *report)
{
    const struct copy at_own_path = job->item.copy;
    struct transfer transfer = transfer_of(job, 0, content_hash_new());
    const enum outcome outcome = fetch_rest(job, &transfer, target, NULL, report);

    *copy = job->item.copy;
    job->item.copy = at_own_path;
    content_hash_free(&transfer.hash);
    return outcome;
}

/* Return true if the old rows of the copy would still find it after an append, by their chain. */
static bool
history_allows_extension(struct job *job)
{
    const uint64_t chain = job->item.row.chain;
    struct item old = { .path = NULL };
    bool is_allowed = chain > 0 && (job->old.copy.chain == 0 || job->old.copy.chain == chain);

    while (is_allowed &&
        history_row_with(&job->backup->manifest, job->old.copy.hash, old.row.arrival, &old))
        is_allowed = old.row.chain == chain;
    item_fini(&old);
    return is_allowed;
}

/*
 * Append the new bytes to the copy. False: the caller must transfer the whole file. We hash the
 * copy together with the new bytes, because only the row's hash proves that it is the file's prefix.
 */
bool
content_extend(struct job *job, const struct entry *prefix, enum outcome *outcome,
    struct report *report)
{
    struct backup *self = job->backup;
    const struct message_item *row = &job->item.row;
    struct content_source source = { .path = job->item.path, .whole.size = prefix->size };
    const bool can_extend =
        content_can_extend(self) && !job->old.row.holds && history_allows_extension(job);
    const bool has_same_metadata =
        job->old.row.mode == row->mode && job->old.copy.label == row->label;
    struct transfer tail;
    struct body body;

    if (!can_extend || !has_same_metadata || prefix->size >= row->size || job->offer.moved)
        return false;
    source.hash = content_hash_new();
    if (prefixes_get(&self->prefixes, job->item.path, prefix, source.hash))
        source.offset = prefix->size;
    prefixes_forget(&self->prefixes, job->item.path);
    for (*outcome = DONE; *outcome == DONE && source.offset < prefix->size; body_clear(&body))
        *outcome = next_piece(job, &source, &body, report);
    tail = transfer_of(job, prefix->size, source.hash);
    tail.has_source_failed = *outcome != DONE;
    if (*outcome == DONE)
        *outcome = fetch_rest(job, &tail, job->item.path, NULL, report);
    content_hash_free(&source.hash);
    return !tail.has_source_failed && *outcome != REFUSED;
}

/* ---- content that is already here ---------------------------------------------------------- */

/*
 * Return true if any copy may have the row's content. If a rename has brought the file under a
 * rule, its copy still has the old name.
 */
bool
content_may_be_here(const struct job *job)
{
    const struct copy wanted =
        item_copy(&job->item, (struct fingerprint){ .size = job->item.row.size });
    struct bytes found = { NULL, 0, 0 };

    if (job->item.row.hash.length > 0)
        manifest_find(&job->backup->manifest, &wanted, 0, 1, &found);
    free(found.at);
    return found.length > 0;
}

/* A repair asks the disk, because the other copy may share the bad sector, and hide it in its cache. */
static enum outcome
verify_other(struct job *job, const struct item *other, struct report *report)
{
    struct verification verification = { .path = other->path, .is_check = job->offer.checks };
    const enum outcome outcome =
        verify_copy(job_place(job), &verification, &other->copy.stored, report);

    verification_fini(&verification);
    return outcome;
}

/*
 * Make the row's object with a single COPY, which also sets the mode, the time and the attributes.
 * If the other object still has its recorded ETag, we need not download it to verify it.
 */
static enum outcome
copy_object(struct job *job, const struct item *other, struct report *report)
{
    struct change change = content_change(job, other->copy.stored.size);
    enum outcome outcome = DONE;

    change.kind = LINK;
    change.to = change.path;
    change.path = other->path;
    change.sets_attributes = true;
    change.hash = fingerprint_is_known(&other->copy.stored) ? other->copy.stored.hash : nullptr;
    change.if_version = job->offer.checks ? 0 : other->copy.etag;
    if (change.if_version != 0)
        outcome = job_change(job, change, report);
    if (change.if_version == 0 || (outcome == REFUSED && report->cause == CAUSE_CONFLICT)) {
        change.if_version = 0;
        outcome = verify_other(job, other, report);
        if (outcome == DONE)
            outcome = job_change(job, change, report);
    }
    if (outcome != DONE)
        return outcome;
    job->item.copy = other->copy;
    if (change.if_version != 0 && job->written.etag == 0 &&
        verify_other(job, other, report) != DONE)
        return REFUSED; /* the service has copied other bytes, so an upload replaces the copy */
    content_record(job, other->copy.stored);
    return DONE;
}

/*
 * Verify the other copy, and link it to the job's path. If its mode forbids us to read it, we link
 * it unverified, which at least loses nothing.
 */
static enum outcome
link_file(struct job *job, const struct item *other, uint32_t mode, struct report *report)
{
    enum outcome outcome = content_await_prior(job, report);

    if (outcome == DONE)
        outcome = verify_other(job, other, report);
    if (outcome == DONE || (report->cause == CAUSE_PERMISSION_DENIED && !(mode & 0400)))
        outcome = job_change(job,
            (struct change){ .kind = LINK,
                .path = other->path,
                .to = destination(job),
                .mode = mode },
            report);
    if (outcome == DONE)
        content_record(job, other->copy.stored);
    return outcome;
}

/*
 * Two names of one file share their mode, time and attributes. A copy with LABEL_UNKNOWN never fits,
 * and so is written again.
 */
bool
content_can_link(const struct message_item *row, const struct item *other, const struct entry *file)
{
    const struct entry wanted = { .size = other->copy.stored.size,
        .mtime_ns = copy_mtime_ns(row->mtime_ns),
        .mode = row_copy_mode(row) };

    return !entry_difference(file, &wanted) && other->copy.label == row->label;
}

/* Make the row's file from another file on the disk, by a link if possible. */
static enum outcome
copy_file(struct job *job, const struct item *other, struct report *report)
{
    struct lookup found = { .path = other->path };
    const enum outcome outcome = blocking_lookup(job_place(job), &found, report);

    if (outcome != DONE)
        return outcome;
    if (content_can_link(&job->item.row, other, &found.entry))
        return link_file(job, other, found.entry.mode, report);
    return content_rewrite(job, other->path, &other->copy, report);
}

enum outcome
content_copy(struct job *job, const struct item *right, struct report *report)
{
    enum outcome outcome;

    assert(copy_has(&right->copy, job->item.row.hash)); /* rule 3 */
    job_hold_source(job, right->path);
    outcome = backup_is_bucket(job->backup) ? copy_object(job, right, report)
                                            : copy_file(job, right, report);
    job_drop_source(job);
    return outcome;
}

/* Return true if a foreign object may be at the path. Unlike a PUT, a COPY would not notice it. */
static bool
may_meet_foreign_object(struct job *job)
{
    struct lookup found = { .path = job->item.path, .only_files = true, .expects_absence = true };
    struct report report;

    return job->assumes_no_file && destination(job) == job->item.path &&
        !is_absent(blocking_lookup(job_place(job), &found, &report), &report);
}

enum outcome
content_reuse(struct job *job, struct report *report)
{
    struct backup *self = job->backup;
    const struct copy wanted =
        item_copy(&job->item, (struct fingerprint){ .size = job->item.row.size });
    struct bytes found = { NULL, 0, 0 };
    struct item other = { .path = NULL };
    char prior[PRIOR_PATH_BYTES];
    enum outcome outcome = job_defer(job, "waits for a copy of its content", report);

    manifest_find(&self->manifest, &wanted, 0, CANDIDATES_MAX, &found);
    catalog_items(self->manifest.index,
        &(struct item_search){ ITEMS_AT, prior_path(wanted.hash, prior), .limit = 1 }, &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &other);) {
        if (outcome == DONE || !copy_has(&other.copy, job->item.row.hash) ||
            path_overlaps(other.row.path, job->item.row.path) || job_may_replace(self, other.path))
            continue;
        if (!may_meet_foreign_object(job))
            outcome = content_copy(job, &other, report);
    }
    bytes_free(&found);
    return outcome;
}

/* Find the prior of a file that has come back with its old time, as in a restore. */
static bool
find_own_prior(const struct job *job, struct item *prior)
{
    const struct message_item *row = &job->item.row;
    char path[PRIOR_PATH_BYTES];

    return row->kind == PUT && row->size > 0 && row->hash.length > 0 &&
        manifest_get(&job->backup->manifest, prior_path((const uint8_t *) row->hash.at, path),
            prior) &&
        copy_has(&prior->copy, row->hash) && prior->copy.mtime_ns == row->mtime_ns;
}

bool
content_has_own_prior(const struct job *job)
{
    [[gnu::cleanup(item_fini)]] struct item prior = {};

    return find_own_prior(job, &prior);
}

static bool
links_prior(struct job *job, struct report *report)
{
    [[gnu::cleanup(item_fini)]] struct item prior = {};

    return find_own_prior(job, &prior) && !job_may_replace(job->backup, prior.path) &&
        content_copy(job, &prior, report) == DONE;
}

/* A disk writes the offer's bytes faster than it could search for another copy. */
enum outcome
content_store_inlined(struct job *job, struct report *report)
{
    const bool is_reused = backup_is_bucket(job->backup)
        ? job->item.row.size >= COPIED_MIN_BYTES && content_reuse(job, report) == DONE
        : links_prior(job, report);

    return is_reused ? DONE : content_write_inlined(job, report);
}
