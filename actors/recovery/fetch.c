/*
 * fetch - finds the content of a version, and verifies it on the way.
 *
 *     a copy ──▶ decrypt ──▶ the first `size` bytes ──▶ hash ──▶ the primary, or nothing
 *
 * The address of a copy is only a guess, and the hash decides whether it was right. The file
 * appears on the primary only after it has been verified. For a version without a hash, we accept
 * only the file at its own path, and report it as unverified. With encryption we accept no backup's
 * file for it at all, unless the operator has asked for unlisted files.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/encryption/mac.h"
#include "actors/encryption/stream.h"
#include "actors/policy/rules.h"
#include "actors/recovery/decide.h"
#include "backends/read_ahead.h"

#include <sys/param.h>

enum {
    PIECE_BYTES = 1 << 20,
    LARGE_BYTES = 2 * READ_AHEAD_CHUNK_MAX,
    LARGE_COPIES_MAX = READ_AHEAD_BYTES / READ_AHEAD_CHUNK_MAX, /* at once */
};

struct transfer {
    struct attempt *attempt;
    struct recovery_source *source;
    struct reading reading;
    struct attributes attributes; /* of the copy */
    struct bytes piece;           /* as it was read, and then plain */
    struct stream *stream;
    uint64_t left; /* plain bytes */
    struct upload upload;
    bool is_taken_as_plain, seems_encrypted;
};

static void
take_row_attributes(struct attempt *attempt, struct view stored)
{
    const struct form plain = form_plain(attempt->run->conf->keys);

    form_attributes(&plain, attempt->path, stored, &attempt->attributes);
    attempt->row.attributes = attributes_if_valid(&attempt->attributes);
    if (stored.length > 0 && attempt->row.attributes.length == 0) /* we lack their key */
        attempt->row.attributes = rules_unknown_metadata(attempt->run->conf, attempt->path);
}

/* Take the ordinary attributes from a copy. Any metadata lines on it may be out of date. */
static void
take_copy_attributes(struct attempt *attempt, struct view stored)
{
    const struct form plain = form_plain(attempt->run->conf->keys);
    struct attributes found;

    form_attributes(&plain, attempt->path, stored, &found);
    attributes_combine(&attempt->attributes, attributes_if_valid(&found), attempt->row.attributes);
    attempt->row.attributes = attributes_view(&attempt->attributes);
}

static bool
lacks_ordinary_attributes(const struct attempt *attempt)
{
    return attributes_ordinary(attempt->row.attributes).length == 0;
}

void
attempt_fill_row(struct attempt *attempt)
{
    const struct message_item *version = attempt->version;

    attempt->row = (struct catalog_row){ .path = attempt->path,
        .seq = version->seq,
        .changed_ns = version->changed_ns,
        .kind = (enum change_kind) version->kind,
        .size = version->size,
        .mtime_ns = version->mtime_ns,
        .mode = version->mode & 0777 };
    if (!attempt->run->conf->keys)
        content_hash_from(attempt->row.hash, version->hash);
    take_row_attributes(attempt, version->attributes);
}

/* This fails under a retired key, which is rare enough that we simply read the file. */
bool
attempt_learn_hash(struct attempt *attempt, const struct item *item)
{
    struct keys *keys = attempt->run->conf->keys;
    uint8_t hash[CONTENT_HASH_BYTES];

    content_hash_from(hash, item->row.hash);
    if (keys &&
        (mac_of_row(keys, &item->row) != item->row.mac || copy_is_plain(&item->copy) ||
            !form_decrypt_hash(keys, 0, attempt->path, hash)))
        return false;
    memcpy(attempt->row.hash, hash, sizeof hash);
    return true;
}

/* ---- one copy ------------------------------------------------------------------------------ */

/*
 * Return true if we trust the copy where the row is silent: about its content if the row has no
 * hash, and about its attributes if an excluded row has none. No MAC covers either.
 */
static bool
is_believed(const struct transfer *self)
{
    const struct attempt *attempt = self->attempt;
    const bool is_unlisted = attempt->version->size == SIZE_UNKNOWN;

    return !self->source->backup || !mac_is_required(attempt->run->conf) || is_unlisted;
}

static enum outcome
refuse(const struct transfer *self, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_DAMAGED, "%s: the content of the copy is wrong",
        self->source->name);
}

static enum outcome
read_piece(struct transfer *self, struct report *report)
{
    struct reading *reading = &self->reading;
    uint64_t until_ms = 0;
    enum outcome outcome;
    bool is_empty_file;

    reading->offset += reading->got;
    self->piece.length = 0;
    reading->into = bytes_more(&self->piece, reading->length);
    do
        outcome = source_read_stored(self->source, self->attempt->fiber, reading, report);
    while (outcome != DONE &&
        source_await_retry(self->attempt->run, self->source, self->attempt->fiber, &until_ms,
            report));
    reading->attributes = NULL;
    self->piece.length = reading->got;
    is_empty_file = reading->offset == 0 && reading->entry.size == 0;
    if (outcome == DONE && reading->got == 0 && !is_empty_file)
        return refuse(self, report);
    return outcome;
}

/* Check the copy's form and size, which its first piece reveals, and open the stream. */
static enum outcome
open_copy(struct transfer *self, struct report *report)
{
    const struct conf *conf = self->attempt->run->conf;
    const struct conf_backend *backup = self->source->backup;
    const struct entry *entry = &self->reading.entry;
    struct catalog_row *row = &self->attempt->row;
    const bool has_hash = self->attempt->version->hash.length > 0;
    uint64_t size = entry->size;

    if (backup && !self->is_taken_as_plain &&
        !form_examine_copy(conf, backup, bytes_view(&self->piece), &self->seems_encrypted, &size))
        return refuse(self, report);
    if (!has_hash && row->size == SIZE_UNKNOWN) {
        row->mtime_ns = entry->mtime_ns;
        row->mode = entry->has_no_mode ? 0644 : entry->mode & 0777;
    }
    self->left = row->size = row->size == SIZE_UNKNOWN ? size : row->size;
    if (!recovery_copy_may_fit(row, has_hash, size, entry->mtime_ns))
        return refuse(self, report);
    if (self->attempt->version->excluded && lacks_ordinary_attributes(self->attempt) &&
        is_believed(self))
        take_copy_attributes(self->attempt, attributes_view(&self->attributes));
    self->stream = stream_new(&(struct stream_args){ .pool = host_pool(self->attempt->run->host),
        .fiber = self->attempt->fiber,
        .path = row->path,
        .size = row->size,
        .is_encrypted = self->seems_encrypted,
        .form = form_plain(conf->keys) });
    return DONE;
}

/*
 * Return true if we need another piece. Without a hash we read to the end, because only the
 * cipher's last tag then verifies the content.
 */
static bool
has_more(const struct transfer *self)
{
    const struct reading *reading = &self->reading;

    return self->left > 0 ||
        (self->attempt->version->hash.length == 0 &&
            reading->offset + reading->got < reading->entry.size);
}

static enum outcome
pass_piece(struct transfer *self, struct report *report)
{
    const struct reading *reading = &self->reading;
    const bool is_last = reading->offset + reading->got >= reading->entry.size;
    const enum outcome outcome = stream_convert(self->stream, &self->piece, is_last, report);

    if (outcome != DONE)
        return outcome == REFUSED ? refuse(self, report) : outcome;
    assert(self->piece.length <= self->left);
    self->left -= self->piece.length;
    self->attempt->run->summary.done.bytes += self->piece.length;
    if (is_last && self->left > 0) /* a shorter file has replaced the copy */
        return refuse(self, report);
    if (self->attempt->writes)
        upload_write(&self->upload, bytes_view(&self->piece));
    return DONE;
}

/*
 * Pass all pieces on, and compare the hash. A failed upload also gives DONE; upload_end() reports
 * it.
 */
static enum outcome
pass_all(struct transfer *self, struct report *report)
{
    struct attempt *attempt = self->attempt;
    enum outcome outcome = pass_piece(self, report);

    while (outcome == DONE && self->upload.outcome == DONE && has_more(self)) {
        outcome = read_piece(self, report);
        if (outcome == DONE)
            outcome = pass_piece(self, report);
        if (!self->source->backup && attempt->row.size > 16 * PIECE_BYTES) /* as in verify_copy() */
            fiber_pause(attempt->fiber);
    }
    if (outcome != DONE || self->upload.outcome != DONE)
        return outcome;
    stream_plain_hash(self->stream, attempt->row.hash);
    return attempt->version->hash.length == 0 ||
            form_recognizes(attempt->run->conf->keys, attempt->path, attempt->row.hash,
                attempt->version->hash)
        ? DONE
        : refuse(self, report);
}

/*
 * Write the copy to the primary. Only when all of it is verified do we set aside the file that was
 * there. If the primary fails, the run ends, unless it has merely refused this file.
 */
static enum outcome
write_all(struct transfer *self, struct report *report)
{
    struct attempt *attempt = self->attempt;
    struct recovery_run *run = attempt->run;
    enum outcome outcome;

    self->upload.change = (struct change){ .kind = PUT,
        .path = attempt->substitute ? attempt->substitute : attempt->path,
        .owner = attempt->path,
        .seq = ++run->number,
        .size = attempt->row.size,
        .holes = attempt->row.size, /* only the content can tell whether the file fits */
        .mode = attempt->row.mode,
        .mtime_ns = copy_mtime_ns(attempt->row.mtime_ns),
        .attributes = attempt_stored_attributes(attempt),
        .etag = &attempt->etag };
    upload_start(&self->upload, run_primary(run, attempt->fiber));
    outcome = pass_all(self, report);
    if (outcome != DONE)
        return upload_end(&self->upload, outcome, report);
    if (self->upload.outcome == DONE) {
        assert(
            self->upload.written == attempt->row.size); /* the old file yields only to all bytes */
        outcome = aside_make_way(run, attempt->fiber, self->upload.change.path, report);
    }
    if (outcome != DONE) {
        if (report->cause != CAUSE_INVALID_PATH)
            run_check(run, outcome, report);
        return upload_end(&self->upload, outcome, report);
    }
    outcome = upload_end(&self->upload, DONE, report);
    limits_check(attempt, outcome, report);
    return outcome;
}

/*
 * Remember that a copy has failed. We report it only if a manifest recorded it, or if it is
 * archived.
 */
static void
note_failure(const struct transfer *self, bool is_recorded, const struct report *report)
{
    struct attempt *attempt = self->attempt;
    struct recovery_run *run = attempt->run;
    const bool is_bad = report->cause == CAUSE_DAMAGED || cause_is_absent(report->cause);
    const bool is_archived = report->cause == CAUSE_ARCHIVED;

    attempt->may_have_copy |= recovery_copy_may_exist(is_recorded, report->cause);
    attempt->has_archived_copy |= is_archived;
    if (attempt->refusal || (!is_recorded && !is_archived))
        return;
    if (run_will_recheck(run))
        inventory_add_suspect(run->inventory, attempt->path, attempt->version->seq);
    else if (is_archived)
        summary_note(run, NOTE_ARCHIVED, self->reading.path, self->source->name);
    else if (self->source->answers)
        summary_note(run, NOTE_DAMAGED, attempt->path, report->text);
    if (!run->is_beside_server && self->source->backup && self->source->backup->bucket)
        run->summary.has_unreported_objects |= report->cause == CAUSE_DAMAGED;
    if (run->is_recheck && self->source->answers && self->source->backup && is_bad)
        host_post(run->host, "journal",
            &(struct message){ .tag = BAD_COPY,
                .bad_copy = { self->source->backup->serial, view_of(self->reading.path),
                    report->cause } },
            NULL);
}

/*
 * Wait until few enough large copies are being read. They share the memory for reading ahead, so
 * with more of them, each would ask a bucket for small ranges. A cancelled job does not wait.
 */
static void
begin_large_copy(struct recovery_run *run, struct fiber *fiber)
{
    struct waiter waiter = { .pool = host_pool(run->host), .fiber = fiber };

    if (pool_lock(&run->large_copies.queue, &waiter))
        while (run->large_copies.count >= LARGE_COPIES_MAX && pool_wait(&waiter, NO_DEADLINE))
            continue;
    run->large_copies.count++;
    pool_unlock(&run->large_copies.queue, &waiter);
}

static void
end_large_copy(struct recovery_run *run)
{
    run->large_copies.count--;
    if (run->large_copies.queue)
        pool_wake(run->large_copies.queue);
}

static enum outcome
pass_in_turn(struct transfer *self, struct report *report)
{
    struct attempt *attempt = self->attempt;
    const bool is_large =
        attempt->row.size > LARGE_BYTES && self->source->backup && self->source->backup->bucket;
    enum outcome outcome;

    if (is_large)
        begin_large_copy(attempt->run, attempt->fiber);
    outcome = attempt->writes ? write_all(self, report) : pass_all(self, report);
    if (is_large)
        end_large_copy(attempt->run);
    return outcome;
}

static enum outcome
transfer_copy(struct transfer *self, const struct copy_address *copy, struct report *report)
{
    struct attempt *attempt = self->attempt;
    const bool has_hash = attempt->version->hash.length > 0;
    const size_t length =
        (size_t) MIN(form_size_max(MIN(attempt->version->size, PIECE_BYTES)), PIECE_BYTES);
    enum outcome outcome;

    self->reading = (struct reading){ .path = copy->path,
        .owner = attempt->path,
        .length = length,
        .plain_size = has_hash ? attempt->version->size : 0,
        .shows_damage = has_hash,
        .is_check = !attempt->writes, /* so a file that the primary keeps is right on its disk */
        .ahead_key = ahead_key_new(),
        .attributes = attempt->version->excluded ? &self->attributes : NULL };
    attempt_fill_row(attempt);
    outcome = read_piece(self, report);
    if (outcome == DONE)
        outcome = open_copy(self, report);
    if (outcome == DONE)
        outcome = pass_in_turn(self, report);
    stream_free(&self->stream);
    bytes_free(&self->piece);
    return outcome;
}

bool
fetch_from(struct attempt *attempt, const struct copy_address *copy)
{
    const bool has_hash = attempt->version->hash.length > 0;
    struct transfer self = { .attempt = attempt, .source = &attempt->run->sources[copy->source] };
    const bool needs_hash = strcmp(copy->path, attempt->path) != 0 ||
        source_has_forked(self.source) || !is_believed(&self);
    struct report report;
    enum outcome outcome;

    assert(!attempt->writes || attempt->run->destination); /* a drill changes nothing */
    if (attempt->refusal)
        return false;
    if (!self.source->answers || attempt->run->outcome != DONE || (!has_hash && needs_hash))
        return false;
    outcome = transfer_copy(&self, copy, &report);
    /* Plain content may begin like an encrypted file. Its hash will tell. */
    if (outcome == REFUSED && report.cause == CAUSE_DAMAGED && self.seems_encrypted && has_hash &&
        attempt->run->conf->allows_plain) {
        self = (struct transfer){ attempt, self.source, .is_taken_as_plain = true };
        outcome = transfer_copy(&self, copy, &report);
    }
    if (outcome != DONE)
        note_failure(&self, copy->is_recorded, &report);
    else if (!has_hash && self.source->backup)
        summary_note(attempt->run, NOTE_UNVERIFIED, attempt->path, self.source->name);
    else if (attempt->writes && attributes_ordinary(attributes_view(&self.attributes)).length > 0 &&
        attempt->row.attributes.length == 0)
        summary_note(attempt->run, NOTE_ATTRIBUTES, attempt->path, self.source->name);
    self.source->has_supplied |= outcome == DONE;
    return outcome == DONE;
}

/* ---- all copies ---------------------------------------------------------------------------- */

bool
attempt_has_recorded_copy(const struct attempt *attempt)
{
    struct copy_address found[COPIES_MAX];
    bool has_copy = false;

    for (size_t i = inventory_copies(attempt->run->inventory, AT_PATH, attempt, found); i-- > 0;
         free(found[i].path))
        has_copy |= found[i].is_recorded && attempt->run->sources[found[i].source].answers;
    return has_copy;
}

/*
 * Return true if a row may get its content from the backup's priors. That is unsafe with a damaged
 * manifest, unless a base or --at tells us which files existed:
 *
 *     1. A client removes a file, and the backup keeps it as a prior.
 *     2. The segment that records the removal is damaged, so the file's row still looks current.
 *     3. We would find the content among the priors, and bring back a deleted file.
 *
 * Test: a_file_stays_removed_if_the_manifest_has_lost_the_removal, in recover_rules_story.py.
 */
static bool
may_take_prior(const struct attempt *attempt, unsigned source)
{
    const struct recovery_run *run = attempt->run;

    return !run->sources[source].has_gap || run->base || run_time(run);
}

/*
 * Look for the version's content in a backup's history. A row from an earlier time may have been
 * hashed with a key that is lost, so we also accept the backup's other forms of that change. That
 * is not necessary if we have checked the row's MAC, because we then know its key.
 */
bool
fetch_kept(struct attempt *attempt, unsigned index)
{
    struct recovery_source *source = &attempt->run->sources[index];
    const bool is_earlier = run_time(attempt->run);
    const bool takes_other_forms = is_earlier && attempt->run->conf->keys &&
        source_tells_past(attempt->run, source) && !mac_is_required(attempt->run->conf);
    const struct message_item *wanted = attempt->version;
    struct message_item version = *wanted;
    struct bytes found = { NULL, 0, 0 };
    struct item item = { .path = NULL };
    bool is_done = false;

    if (!source->manifest.index || !may_take_prior(attempt, index))
        return false;
    row_relocate(&version, view_of(attempt->path));
    history_sources(&(struct history){ .manifest = &source->manifest }, &version, &found);
    attempt->version = &version;
    attempt_fill_row(attempt);
    /* If we cannot decrypt the row's attributes, take the copy's, as for an excluded row. */
    if (version.label != 0 && lacks_ordinary_attributes(attempt))
        row_exclude(&version);
    for (struct view rest = bytes_view(&found); !is_done && item_next(&rest, &item);) {
        if (takes_other_forms)
            row_rehash(&version, item.row.hash);
        is_done = fetch_from(attempt, &(struct copy_address){ .source = index, .path = item.path });
    }
    attempt->version = wanted;
    item_fini(&item);
    bytes_free(&found);
    return is_done;
}

static bool
fetch_any_kept(struct attempt *attempt)
{
    for (unsigned i = SOURCE_BACKUPS; i < attempt->run->source_count; i++)
        if (fetch_kept(attempt, i))
            return true;
    return false;
}

/*
 * In a promotion, look for a copy that we have set aside ourselves:
 *
 *     1. A client renames /a to /b and writes a new /a. The backup still has the old content at /a.
 *     2. We promote that backup. We come to /a first, and set the old content aside.
 *     3. We come to /b, whose content is no longer where the manifest says.
 *
 * Test: a_repeated_promotion_finds_the_content_that_it_has_set_aside, in recover_rules_story.py.
 */
static bool
fetch_set_aside(struct attempt *attempt, const struct copy_address *copy)
{
    const struct recovery_run *run = attempt->run;
    struct copy_address aside = { .source = SOURCE_PRIMARY };
    bool is_done;

    if (!run_is_in_place(run) || &run->sources[copy->source] != run->named)
        return false;
    aside.path = in_place_aside_name(run, copy->path);
    is_done = fetch_from(attempt, &aside);
    free(aside.path);
    return is_done;
}

/*
 * Try the copies that the inventory finds. `tried` notes which sources we have asked for the path
 * itself.
 */
static bool
fetch_listed(struct attempt *attempt, enum search_scope scope, bool *tried)
{
    struct copy_address found[COPIES_MAX];
    const size_t count = inventory_copies(attempt->run->inventory, scope, attempt, found);
    bool is_done = false;

    for (size_t i = 0; i < count; free(found[i++].path)) {
        const bool is_own = strcmp(found[i].path, attempt->path) == 0;

        is_done = is_done || fetch_from(attempt, &found[i]) || fetch_set_aside(attempt, &found[i]);
        tried[found[i].source] |= is_own;
    }
    return is_done;
}

/*
 * Ask each backup for redirected content by its id, which works even if it has lost its manifest.
 */
static bool
fetch_redirected(struct attempt *attempt)
{
    char path[REDIRECTED_PATH_BYTES];

    redirected_path(path, attempt->version->content_id);
    for (unsigned i = SOURCE_BACKUPS; i < attempt->run->source_count; i++)
        if (attempt->version->content_id != 0 &&
            fetch_from(attempt, &(struct copy_address){ .source = i, .path = path }))
            return true;
    return false;
}

/*
 * Search for the content by path, by content id, by hash, by time, and among the priors. The time
 * helps after a key rotation, which changes the hash of a file, while a rename keeps its time. Even
 * the newest version may lie among the priors:
 *
 *     1. A client renames a file while the backup is full.
 *     2. The backup applies the removal first and keeps the content as a prior, but has no room to
 *        say so in its manifest.
 *     3. The primary dies. The manifest names the old path, where no file is left.
 *
 * Test: content_is_found_among_the_priors_although_the_manifest_does_not_say_so, in
 * recover_rules_story.py.
 */
bool
fetch_anywhere(struct attempt *attempt)
{
    struct recovery_run *run = attempt->run;
    bool tried[SOURCE_BACKUPS + BACKUPS_MAX] = { false };
    struct copy_address own = { .path = view_dup(view_of(attempt->path)) };
    const bool is_replaced = run_time(run) && !attempt_has_recorded_copy(attempt);
    bool is_done =
        (is_replaced && fetch_any_kept(attempt)) || fetch_listed(attempt, AT_PATH, tried);

    for (; own.source < run->source_count && !is_done; own.source++)
        if (own.source != SOURCE_JOURNAL && !tried[own.source])
            is_done = fetch_from(attempt, &own);
    free(own.path);
    is_done = is_done || fetch_redirected(attempt);
    if (!is_done)
        sources_widen(run, attempt->fiber);
    is_done = is_done || fetch_listed(attempt, BY_HASH, tried) ||
        (run->conf->keys && fetch_listed(attempt, BY_TIME, tried));
    is_done = is_done || ((!is_replaced || run_scope(run)[1]) && fetch_any_kept(attempt));
    if (is_done && !run->is_recheck) {
        run->summary.fetched.files++;
        run->summary.fetched.bytes += attempt->row.size;
    }
    return is_done;
}
