/*
 * content - verifies files, and brings the content of a row to its path.
 *
 *     source                      checked against
 *     ------------------------    ---------------------------------------------------------
 *     the OFFER                   only at a worker, the row's hash, which was computed from these bytes
 *     a copy in this place        the manifest's hash of its stored bytes; in a bucket, its ETag
 *     the server, plain           the row's hash; after an append, together with the old copy
 *     the server, encrypted       the reader's hash of the sent bytes; the reader has
 *                                   compared the plain content with the row
 *
 * A file gets its last bytes only after the check. So wrong bytes never replace a copy.
 */
#include "actors/backup/backup_internal.h"

#include "backends/backend.h"
#include "backends/place/aside.h"
#include "backends/request.h"

enum { PIECE_BYTES = 1 << 20, CANDIDATES_MAX = 4 };

static bool
is_plain(const struct job *job)
{
    return !is_encrypting(&job->backup->args.backend.encrypted);
}

static enum outcome
refuse(const struct job *job, const char *place, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_DAMAGED,
        "%s: %s is damaged, or another program has changed the file. Run knarr verify --repair",
        place, path_excerpt(job->item.path).text);
}

/* ---- verification -------------------------------------------------------------------------- */

/* Have the server verify an encrypted file that the manifest does not explain. */
static enum outcome
verify_with_key(struct job *job, const char *path, struct copy *found, struct report *report)
{
    struct bytes item = { NULL, 0, 0 };
    bool is_outdated;
    enum outcome outcome;

    item_pack(&job->item, &item);
    outcome = pull_verification(job->backup, job->fiber,
        (struct message_verify_copy){ .path = view_of(path), .item = bytes_view(&item) },
        &is_outdated, report);
    if (outcome == DONE && !is_outdated)
        content_hash_from(found->hash, job->item.row.hash);
    bytes_free(&item);
    return outcome;
}

struct copy
content_found(const struct verification *verification, uint64_t mtime_ns)
{
    struct copy found = { .exists = true,
        .mtime_ns = mtime_ns,
        .stored.size = verification->hashed };

    content_hash_result(verification->hash, found.stored.hash);
    memcpy(found.hash, found.stored.hash, sizeof found.hash);
    return found;
}

enum outcome
content_verify(struct job *job, struct verification *verification, const struct copy *recorded,
    struct copy *found, struct report *report)
{
    const struct message_item *row = &job->item.row;
    const struct bucket *bucket = job->backup->args.backend.bucket;
    const enum outcome outcome = verify_copy(job_place(job), verification,
        &(struct fingerprint){ .size = row->size + row->size / 16 + 4096 }, report);

    if (outcome != DONE)
        return outcome;
    *found = content_found(verification, row->mtime_ns);
    if (recorded->exists && content_hash_is(verification->hash, recorded->stored.hash))
        *found = *recorded;
    if (bucket && !bucket->loses_metadata) /* else the version may be only a time */
        found->etag = verification->entry.version;
    if (copy_has(found, row->hash))
        return DONE;
    if (job->backup->args.backend.encrypted.holder && row->hash.length > 0 &&
        found->stored.size >= row->size)
        return verify_with_key(job, verification->path, found, report);
    return refuse(job, job->backup->args.backend.name, report);
}

enum outcome
content_set_aside(struct job *job, const struct verification *wrong, bool is_newer,
    struct report *report)
{
    struct backup *self = job->backup;
    char *name = is_newer ? aside_name_of_newer(wrong) : aside_name_of(wrong);
    char *listed = memory_print("%s%s", is_newer ? NEWER_ITEMS : "", name);
    struct copy unknown = { .exists = true, .stored.size = wrong->entry.size };
    enum outcome outcome =
        aside_link(job_place(job), self->args.backend.name, ++self->number, wrong, name, report);

    versions_note_aside(job, wrong);
    if (outcome == DONE && job_await_index(job)) {
        content_hash_of(view_of(name), unknown.stored.hash); /* fits no content */
        if (strlen(listed) <= PATH_BYTES_MAX)
            manifest_put_copy(&self->manifest, listed, &unknown);
        report_extra(self, RESULT_EXTRA_FILE, name, wrong->entry.size);
    }
    free(listed);
    free(name);
    if (outcome == DONE)
        outcome = job_await_flush(job, true, report);
    if (outcome == DONE && is_newer &&
        self->rounds.is_full) /* no later session would find the name */
        return report_set(report, RETRY, CAUSE_NO_SPACE, "%s: no space left for the manifest",
            self->args.backend.name);
    return outcome;
}

/* ---- writing ------------------------------------------------------------------------------- */

struct change
content_change(struct job *job, uint64_t stored_size)
{
    const struct message_item *row = &job->item.row;

    return (struct change){ .kind = PUT,
        .path = job->item.path,
        .seq = ++job->backup->number,
        .size = stored_size,
        .mode = (uint32_t) row->mode,
        .mtime_ns = copy_mtime_ns(row->mtime_ns),
        .as_of = row->seq,
        .succession = versions_succession(job),
        .attributes = row->attributes,
        .is_encrypted = !is_plain(job),
        .only_creates = job->assumes_no_file && !job->item.copy.exists,
        .replaces_file = job->item.copy.exists,
        .has_parents = true,
        .is_path_clear = true,
        .etag = &job->etag };
}

void
content_record(struct job *job, struct fingerprint stored)
{
    job->item.copy = item_copy(&job->item, stored);
    job->item.copy.etag = job->etag;
}

/* A worker does not trust the row's hash: wrong bytes could take the name of a prior. */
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
        return refuse(job, "primary", report);
    outcome = job_change(job, content_change(job, content.length), report);
    if (outcome != DONE)
        return outcome;
    content_record(job, stored);
    job->result.size = job->item.row.size;
    return DONE;
}

/* Bytes from the server, or else from a file in this place. */
struct content_source {
    struct pull *pull;
    const char *path;
    uint64_t offset;
    struct fingerprint whole;  /* of the stored bytes */
    struct content_hash *hash; /* of the bytes before `offset` */
    const char *target;        /* NULL: the path of the row */
    uint64_t ahead_key;        /* of the reads at `path` */
    bool has_failed;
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
    const bool has_hash = source->pull || fingerprint_is_known(&source->whole);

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
    struct piece piece;
    enum outcome outcome = source->pull ? pull_next(source->pull, &piece, report)
                                        : read_here(job, source, &piece.body, report);
    const struct view bytes = body_view(&piece.body);

    if (outcome == DONE && source->pull && !is_plain(job))
        source->whole = piece.whole;
    content_hash_add(source->hash, bytes.at, bytes.length);
    source->offset += bytes.length;
    if (outcome == DONE && is_wrong(source, bytes.length))
        outcome = refuse(job, source->pull ? "primary" : job->backup->args.backend.name, report);
    source->has_failed = outcome != DONE;
    body_move(body, &piece.body);
    return outcome;
}

static enum outcome
write_from(struct job *job, struct content_source *source, struct report *report)
{
    const uint64_t head = source->offset;
    struct body body;
    enum outcome outcome = next_piece(job, source, &body, report);
    struct upload upload = { .change = content_change(job, source->whole.size - head) };

    upload.change.path = source->target ? source->target : job->item.path;
    upload.change.whole = head > 0 ? source->whole.size : 0;
    upload.change.hash = is_plain(job) ? source->whole.hash : NULL;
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

/* ---- content from the server --------------------------------------------------------------- */

static enum outcome
fetch_rest(struct job *job, struct content_source *source, struct report *report)
{
    const struct message_item *row = &job->item.row;
    enum outcome outcome;

    job->result.size = row->size - source->offset;
    source->whole.size = row->size;
    content_hash_from(source->whole.hash, row->hash);
    source->pull = pull_begin(job, source->offset);
    outcome = write_from(job, source, report);
    pull_end(&source->pull);
    if (outcome == DONE && job->offer.appended)
        prefixes_put(&job->backup->prefixes, job->item.path, row->size, row->mtime_ns,
            source->hash);
    return outcome;
}

enum outcome
content_fetch(struct job *job, struct report *report)
{
    struct content_source source = { .hash = content_hash_new() };
    const enum outcome outcome = fetch_rest(job, &source, report);

    content_hash_free(&source.hash);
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
    struct content_source source = { .target = target, .hash = content_hash_new() };
    const enum outcome outcome = fetch_rest(job, &source, report);

    *copy = job->item.copy;
    job->item.copy = at_own_path;
    content_hash_free(&source.hash);
    return outcome;
}

/*
 * Append the new bytes to the copy. False: transfer the whole file. Only the row's hash shows that
 * the copy is the head of the file.
 */
bool
content_extend(struct job *job, const struct entry *head, enum outcome *outcome,
    struct report *report)
{
    struct backup *self = job->backup;
    const struct message_item *row = &job->item.row;
    struct content_source source = { .path = job->item.path, .whole.size = head->size };
    const bool can_extend = content_can_extend(self) && prior_allows_extension(job);
    const bool has_same_metadata =
        job->old.row.mode == row->mode && job->old.copy.label == row->label;
    struct body body;

    if (!can_extend || !has_same_metadata || head->size >= row->size || job->offer.moved)
        return false;
    source.hash = content_hash_new();
    if (prefixes_get(&self->prefixes, job->item.path, head, source.hash))
        source.offset = head->size;
    prefixes_forget(&self->prefixes, job->item.path);
    for (*outcome = DONE; *outcome == DONE && source.offset < head->size; body_clear(&body))
        *outcome = next_piece(job, &source, &body, report);
    if (*outcome == DONE)
        *outcome = fetch_rest(job, &source, report);
    content_hash_free(&source.hash);
    job->is_extension = *outcome == DONE;
    return !source.has_failed && *outcome != REFUSED;
}

/* ---- content that is already here ---------------------------------------------------------- */

/*
 * Verify the other copy, and link that copy to the job's path. A mode may forbid every read. The
 * link then moves the copy as it is, and no copy is lost.
 */
static enum outcome
link_from(struct job *job, const struct item *other, const struct entry *entry, bool is_equal,
    struct report *report)
{
    struct change change = { .kind = LINK,
        .path = other->path,
        .to = job->item.path,
        .mode = entry->mode };
    struct verification verification = { .path = other->path };
    enum outcome outcome = copy_matches_object(&other->copy, entry)
        ? DONE
        : verify_copy(job_place(job), &verification, &other->copy.stored, report);

    verification_fini(&verification);
    if (outcome == DONE ||
        (report->cause == CAUSE_PERMISSION_DENIED && is_equal && !(entry->mode & 0400)))
        outcome = job_change(job, change, report);
    if (outcome != DONE)
        return outcome;
    job->item.copy = other->copy;
    change = content_change(job, entry->size);
    change.kind = CHMOD;
    change.sets_attributes = true;
    outcome = is_equal ? DONE : job_change(job, change, report);
    if (outcome == DONE)
        content_record(job, other->copy.stored);
    return outcome;
}

/*
 * Make the row's file from another copy, by a link if possible. Two names of one file share mode,
 * time and attributes, and also bytes that a failed flush has lost (LABEL_UNKNOWN). A bucket copies
 * without a transfer.
 */
static enum outcome
copy_from(struct job *job, const struct item *other, struct report *report)
{
    const struct message_item *row = &job->item.row;
    const struct entry wanted = { .size = other->copy.stored.size,
        .mtime_ns = copy_mtime_ns(row->mtime_ns),
        .mode = (uint32_t) row->mode };
    struct lookup found = { .path = other->path };
    const enum outcome outcome = blocking_lookup(job_place(job), &found, report);
    const bool is_equal =
        !entry_difference(&found.entry, &wanted) && other->copy.label == row->label;

    assert(copy_has(&other->copy, row->hash) && job->source == other->path); /* rule 3 */
    if (outcome != DONE)
        return outcome;
    if (is_equal || backup_is_bucket(job->backup))
        return link_from(job, other, &found.entry, is_equal, report);
    return content_rewrite(job, other->path, &other->copy, report);
}

/* Return true if a running job may replace the file at any moment. Later jobs wait instead. */
static bool
is_changing(const struct job *job, const char *path)
{
    for (const struct job *other = job->backup->jobs.running; other; other = other->next)
        if (other->is_replacing && strcmp(other->item.path, path) == 0)
            return true;
    return false;
}

bool
content_reuse(struct job *job, enum outcome *outcome, struct report *report)
{
    struct backup *self = job->backup;
    const struct copy wanted =
        item_copy(&job->item, (struct fingerprint){ .size = job->item.row.size });
    struct bytes found = { NULL, 0, 0 };
    struct item other = { .path = NULL };
    char prior[PRIOR_PATH_BYTES];

    manifest_find(&self->manifest, &wanted, 0, CANDIDATES_MAX, &found);
    catalog_items(self->manifest.index,
        &(struct item_search){ ITEMS_AT, prior_path(wanted.hash, prior), .limit = 1 }, &found);
    *outcome = REFUSED;
    for (struct view rest = bytes_view(&found); item_next(&rest, &other);) {
        if (*outcome == DONE || !copy_has(&other.copy, job->item.row.hash) ||
            path_overlaps(other.row.path, job->item.row.path) || is_changing(job, other.path))
            continue;
        job_hold_source(job, other.path);
        *outcome = copy_from(job, &other, report);
        job_drop_source(job);
    }
    bytes_free(&found);
    return *outcome == DONE;
}
