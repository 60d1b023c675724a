#include "actors/reader/supply.h"

#include "actors/backup/backup.h"
#include "actors/backup/transfer/blocks.h"
#include "actors/encryption/stream.h"
#include "actors/manifest/item.h"
#include "actors/policy/rules.h"
#include "actors/reader/content.h"
#include "actors/reader/source.h"
#include "backends/backend.h"
#include "backends/request.h"
#include "base/health/remedy.h"
#include "conf/served.h"
#include "transport/link.h"

#include <sys/param.h>
#include <uthash.h>
#include <utlist.h>

enum { SUPPLIES_MAX = 2048 }; /* for one backup, which runs fewer jobs */

struct supply {
    UT_hash_handle hh;
    struct supply_key {
        uint64_t backup, ticket;
    } key;
    struct supply *prev, *next; /* in `waiting` */
    struct supplies *all;
    struct conf *conf; /* held */
    unsigned backup;
    struct form form;
    struct keys *old_keys; /* owns the keys of the form of an old row; or NULL */
    struct item wanted;
    char *stage; /* has the wanted version; or NULL */
    enum pull_kind kind;
    struct fiber *fiber;
    uint64_t offset, end; /* in the bytes that are read */
    uint64_t size;        /* of the stored file */
    uint64_t credit;
    bool may_send, is_cancelled, may_read, is_pinned;
    struct entry entry;
    bool passes_stored;    /* the primary's encrypted bytes pass unchanged */
    struct stream *stream; /* NULL: plain bytes pass, and the backup checks them */
    bool is_resumable, is_old;
    bool tries_primary; /* for an old row that no backup could supply */
    struct {            /* the stored bytes that the backup has already */
        uint64_t left;
        uint8_t claimed[CONTENT_HASH_BYTES];
        struct content_hash *hash; /* NULL: no such bytes */
    } head;
    struct bytes blocks; /* as in PULL, but cut off soon after the most that is allowed */
    bool wants_hashes;
};

struct supplies {
    struct host *host;
    struct conf *conf; /* held */
    struct sources *sources;
    struct fibers fibers;
    struct supply *by_key;
    struct supply *waiting;     /* for a connection to the primary's bucket */
    uint64_t reads;             /* under way */
    size_t counts[BACKUPS_MAX]; /* by slot */
};

/* ---- sending ------------------------------------------------------------------------------- */

static void
send_piece(struct supply *self, struct message_piece piece, struct body *take)
{
    char name[MAILBOX_NAME_BYTES];

    piece.backup = self->key.backup;
    piece.ticket = self->key.ticket;
    if (self->blocks.length > 0 && self->entry.size == self->wanted.row.size)
        piece.version = self->entry.version; /* a file that has grown still has the version */
    host_post(self->all->host, backup_mailbox(&self->conf->backups[self->backup], name),
        &(struct message){ .tag = PIECE, .piece = piece }, take);
}

/* Send the bytes as far as the backup gives credit. The hash goes with the last bytes. */
static void
send_bytes(struct supply *self, struct bytes *take, struct view hash)
{
    const size_t most =
        backup_has_worker(&self->conf->backups[self->backup]) ? LINK_PART_BYTES : SIZE_MAX;
    struct view rest = bytes_view(take);
    struct body body;

    do {
        size_t length = rest.length < most ? rest.length : most;

        self->may_send = self->credit > 0 || length == 0 || self->is_cancelled;
        self->is_cancelled |= !fiber_wait(self->fiber, &self->may_send);
        if (self->is_cancelled)
            break;
        length = length < self->credit ? length : (size_t) self->credit;
        if (length == take->length)
            body_take(&body, take);
        else
            body_copy(&body, (struct view){ rest.at, length });
        self->credit -= length;
        rest = view_after(rest, length);
        send_piece(self,
            (struct message_piece){ .size = self->size,
                .hash = rest.length == 0 ? hash : view_of("") },
            &body);
    } while (rest.length > 0);
    bytes_free(take);
}

/* ---- reading ------------------------------------------------------------------------------- */

static enum outcome
refuse_excluded(const struct supply *self, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "the rules exclude %s from this backup", path_excerpt(self->wanted.path).text);
}

/* A backup may ask for a file just after a new rule has excluded it. That shows no damage. */
static enum outcome
refuse(const struct supply *self, struct report *report)
{
    if (self->kind == PULL_CONTENT && !self->is_old &&
        rules_exclusion(self->conf, self->backup, self->wanted.path, self->wanted.row.size))
        return refuse_excluded(self, report);
    return report_wrong_content(report, "primary", self->wanted.path);
}

/*
 * Read from the primary. Backups get half of the connections to a bucket, so that clients do not
 * wait behind a fill.
 */
static enum outcome
read_in_turn(struct supply *self, struct reading *reading, struct report *report)
{
    struct supplies *all = self->all;
    const struct bucket *bucket = self->conf->primary.bucket;
    enum outcome outcome;
    struct supply *next;

    self->may_read =
        !bucket || fiber_is_cancelled(self->fiber) || 2 * all->reads < bucket->connections;
    if (self->may_read)
        all->reads++;
    else
        DL_APPEND(all->waiting, self);
    fiber_wait(self->fiber, &self->may_read);
    outcome = source_read(all->sources, self->fiber,
        &(struct source_options){ .choice = READ_STORED,
            .placeholders = self->kind == PULL_VERIFICATION ? PLACEHOLDERS_FROM_OTHERS
                                                            : PLACEHOLDERS_FROM_FOLDER,
            .asker = self->key.backup },
        reading, NULL, report);
    next = fiber_is_cancelled(self->fiber) ? NULL : all->waiting; /* all jobs end together */
    all->reads -= !next;
    if (next) {
        DL_DELETE(all->waiting, next);
        next->may_read = true;
        fiber_wake_later(next->fiber);
    }
    return outcome;
}

/* Read the wanted version under another name. */
static enum outcome
read_at(struct supply *self, const char *path, struct reading *reading, struct report *report)
{
    enum outcome outcome;

    reading->owner = self->wanted.path;
    reading->path = path;
    outcome = blocking_read(source_primary(self->all->sources, self->fiber), reading, report);
    reading->path = self->wanted.path;
    return outcome;
}

/*
 * Read the wanted version at its path, or else from its pin. The pin is there before the path
 * changes, so this order misses no version.
 */
static enum outcome
read_wanted(struct supply *self, struct reading *reading, struct report *report)
{
    const struct blocking primary = source_primary(self->all->sources, self->fiber);
    const struct message_item *row = &self->wanted.row;
    enum outcome outcome = self->is_pinned ? RETRY : read_in_turn(self, reading, report);
    const bool may_have_pin = !self->conf->primary.bucket && self->kind == PULL_CONTENT;
    const bool is_at_path = outcome == DONE && reading->entry.size == row->size &&
        reading->entry.mtime_ns == row->mtime_ns;
    char pin[PIN_PATH_BYTES];

    if (is_at_path || !may_have_pin)
        return outcome;
    pin_path(self->key.backup, reading->path, row->position, pin);
    if (!self->is_pinned &&
        blocking_lookup(primary, &(struct lookup){ .path = pin },
            &(struct report){ CAUSE_NONE, "" }) != DONE)
        return outcome;
    self->is_pinned = true;
    return read_at(self, pin, reading, report);
}

/* Return true if a backup of this server repairs a version. It may do so despite a later exclude. */
static bool
is_trusted_repair(const struct supply *self)
{
    return self->is_old && !backup_has_worker(&self->conf->backups[self->backup]);
}

/*
 * Read the content of an old row. A worker knows the hashes of excluded files, too. So its hash does
 * not select the content: another backup must have the same change of the same path.
 */
static enum outcome
read_old(struct supply *self, struct reading *reading, struct report *report)
{
    const struct message_item *row = &self->wanted.row;
    const bool is_trusted = is_trusted_repair(self);

    return source_read_version(self->all->sources, self->fiber,
        &(struct message_item){ .path = row->path,
            .seq = row->seq,
            .changed_ns = row->changed_ns,
            .kind = PUT,
            .size = row->size,
            .mode = row->mode,
            .mtime_ns = row->mtime_ns,
            .hash = is_trusted ? row->hash : view_of(""),
            .since_ns = row->since_ns },
        reading, report);
}

/* Read the next piece. Fail if the file is gone, or was replaced since the last piece. */
static enum outcome
read_next(struct supply *self, struct reading *reading, struct bytes *into, struct report *report)
{
    const uint64_t left = self->end - self->offset;
    enum outcome outcome;

    reading->path = self->wanted.path;
    reading->offset = self->offset;
    reading->length = left < CHUNK_BYTES ? (size_t) left : CHUNK_BYTES;
    into->length = 0;
    reading->into = bytes_more(into, reading->length + 1);
    outcome = self->stage
        ? read_at(self, self->stage, reading, report)
        : (self->is_old && !self->tries_primary ? read_old : read_wanted)(self, reading, report);
    into->length = outcome == DONE ? reading->got : 0;
    if (is_absent(outcome, report) || (outcome != DONE && report->cause == CAUSE_IS_A_DIRECTORY))
        return report_set(report, REFUSED, CAUSE_NOT_FOUND,
            "%s is missing on the primary, though no client removed the file. " ADVICE "Run " CMD
            "knarr verify --repair --on primary" CMD_END ", or write the file again",
            path_excerpt(reading->path).text);
    if (outcome != DONE)
        return outcome;
    if (self->entry.version != 0 && reading->entry.version != self->entry.version &&
        (self->passes_stored || reading->entry.size <= self->entry.size))
        return report_set(report, RETRY, CAUSE_BUSY, "%s was replaced during its transfer",
            path_excerpt(reading->path).text);
    self->entry = reading->entry;
    return DONE;
}

/* Read the first piece, which shows whether the primary's stored bytes may pass. */
static enum outcome
read_first(struct supply *self, struct reading *reading, struct bytes *read, struct report *report)
{
    const uint64_t size = self->wanted.row.size;
    enum outcome outcome;

    reading->wants_stored = self->form.encrypts && self->kind == PULL_CONTENT &&
        self->conf->primary.is_encrypted && !self->is_old;
    self->end = reading->wants_stored ? form_size_max(size)
        : self->kind == PULL_PRESENCE ? 0
                                      : size;
    outcome = read_next(self, reading, read, report);
    if (outcome != DONE || !reading->wants_stored)
        return outcome;
    if (reading->stored_size > 0 && reading->stored_size <= self->end &&
        reading->entry.size == size && form_fits(&self->form, reading->path, bytes_view(read))) {
        self->passes_stored = true;
        self->end = reading->stored_size;
        return DONE;
    }
    reading->wants_stored = false;
    self->end = size;
    return read_next(self, reading, read, report);
}

static void
open_stream(struct supply *self)
{
    self->stream = stream_new(&(struct stream_args){ .pool = host_pool(self->all->host),
        .fiber = self->fiber,
        .path = self->wanted.path,
        .size = self->wanted.row.size,
        .is_encrypted = self->passes_stored,
        .form = self->kind == PULL_CONTENT ? self->form : form_plain(NULL) });
}

/*
 * Return true if the hash of the backup's copy stands for this content. A plain hash counts only
 * where plain copies may exist. Otherwise a worker could confirm a guess of the content.
 */
static bool
is_content_of_copy(const struct supply *self, const uint8_t plain[CONTENT_HASH_BYTES])
{
    const struct copy *copy = &self->wanted.copy;

    if (copy_has(copy, content_hash_view(plain)))
        return !self->form.encrypts || self->conf->allows_plain;
    return form_recognizes(self->form.keys, self->wanted.path, plain,
        content_hash_view(copy->hash));
}

static bool
has_wanted_hash(const struct supply *self)
{
    struct fingerprint found = { .size = self->wanted.row.size };

    stream_plain_hash(self->stream, found.hash);
    if (self->kind == PULL_SAME_CONTENT && !is_content_of_copy(self, found.hash))
        return false;
    if (self->is_old)
        return form_recognizes(self->form.keys, self->wanted.path, found.hash,
            self->wanted.row.hash);
    if (!self->conf->backups[self->backup].is_standby)
        form_hash(&self->form, self->wanted.path, &found);
    return view_equal(content_hash_view(found.hash), self->wanted.row.hash);
}

/*
 * Read the whole file once, and then its first piece again. No byte leaves before the hash is
 * right: repeatable bytes of any other content would let a worker compare parts of files.
 */
static enum outcome
preview(struct supply *self, struct reading *reading, struct bytes *read, struct report *report)
{
    enum outcome outcome = DONE;

    while (outcome == DONE && read->length > 0 && !self->is_cancelled) {
        self->offset += read->length;
        stream_preview(self->stream, read);
        fiber_pause(self->fiber);
        if (self->offset < self->end)
            outcome = read_next(self, reading, read, report);
    }
    if (outcome != DONE)
        return outcome;
    if (self->offset == 0 || !has_wanted_hash(self))
        return refuse(self, report);
    stream_rewind(self->stream, self->wanted.path);
    self->offset = 0;
    return read_next(self, reading, read, report);
}

/*
 * Choose the root key of an old row for an encrypted place: hash the whole content, and then read its
 * first piece again. A version from before the encryption gets the newest key. As in
 * is_content_of_copy(), a plain hash counts only where plain copies may exist.
 */
static enum outcome
choose_old_key(struct supply *self, struct reading *reading, struct bytes *read,
    struct report *report)
{
    const struct view recorded = self->wanted.row.hash;
    struct content_hash *hash = content_hash_new();
    uint8_t plain[CONTENT_HASH_BYTES];
    enum outcome outcome = DONE;

    while (outcome == DONE && read->length > 0 && !self->is_cancelled) {
        content_hash_add(hash, read->at, read->length);
        self->offset += read->length;
        read->length = 0;
        if (self->offset < self->end)
            outcome = read_next(self, reading, read, report);
    }
    content_hash_result(hash, plain);
    content_hash_free(&hash);
    if (outcome != DONE)
        return outcome;
    self->old_keys = form_keys_of_hash(self->form.keys, self->wanted.path, plain, recorded);
    if (self->old_keys)
        self->form.keys = self->old_keys;
    else if (!self->conf->allows_plain || !view_equal(content_hash_view(plain), recorded))
        return refuse(self, report);
    self->offset = 0;
    return read_next(self, reading, read, report);
}

/* Remove the bytes that the backup has already. False: the backup has other bytes. */
static bool
skip_head(struct supply *self, struct bytes *piece)
{
    const size_t length = (size_t) MIN(piece->length, self->head.left);

    if (length == 0)
        return true;
    content_hash_add(self->head.hash, piece->at, length);
    self->head.left -= length;
    piece->length -= length;
    memmove(piece->at, piece->at + length, piece->length);
    return self->head.left > 0 || content_hash_is(self->head.hash, self->head.claimed);
}

/* Convert a piece, and send it. A wrong version never gets its last piece. */
static enum outcome
pass_on(struct supply *self, struct bytes *read, struct report *report)
{
    uint8_t hash[CONTENT_HASH_BYTES] = { 0 };
    const bool is_last = (self->offset += read->length) >= self->end;
    enum outcome outcome;

    if (read->length == 0 && !is_last)
        return refuse(self, report);
    outcome = self->stream ? stream_convert(self->stream, read, is_last, report) : DONE;
    if (outcome != DONE)
        return outcome == REFUSED ? refuse(self, report) : outcome;
    if (self->kind != PULL_CONTENT)
        explicit_bzero(read->at, read->length);
    if (self->stream && is_last) {
        if (!has_wanted_hash(self))
            return refuse(self, report);
        stream_output_hash(self->stream, hash);
    }
    if (!skip_head(self, read))
        return report_set(report, REFUSED, CAUSE_CONFLICT,
            "%s begins with other bytes than its partial file",
            path_excerpt(self->wanted.path).text);
    if (self->kind == PULL_CONTENT && (read->length > 0 || is_last))
        send_bytes(self, read, content_hash_view(hash));
    return DONE;
}

/* Return true if the primary's file may have the version, and the backup may ask for it. */
static bool
may_supply(const struct supply *self)
{
    const uint64_t size = self->entry.size;

    if (self->kind != PULL_CONTENT) /* else a worker could guess a file byte by byte */
        return size == self->wanted.row.size;
    if (rules_exclusion(self->conf, self->backup, self->wanted.path, size) &&
        !is_trusted_repair(self))
        return false;
    return size >= self->wanted.row.size;
}

/*
 * Answer a PULL. A tail and a verification ignore the block checksums: the hash decides, so damage
 * in the head keeps no right tail away, and no backup stands in for the primary.
 */
static enum outcome
supply_file(struct supply *self, struct bytes *read, struct report *report)
{
    const struct message_item *row = &self->wanted.row;
    const bool is_content = self->kind == PULL_CONTENT;
    struct reading reading = { .shows_damage = !is_content || self->offset > 0 };
    enum outcome outcome = read_first(self, &reading, read, report);

    self->tries_primary = outcome != DONE && is_trusted_repair(self);
    if (self->tries_primary)
        outcome = read_first(self, &reading, read, report);
    if (outcome != DONE || self->kind == PULL_PRESENCE)
        return outcome;
    if (row->hash.length == 0)
        return report_set(report, RETRY, CAUSE_BUSY, "%s has no hash yet",
            path_excerpt(reading.path).text);
    if (!may_supply(self))
        return refuse(self, report);
    if (self->is_old && self->form.encrypts)
        outcome = choose_old_key(self, &reading, read, report);
    if (outcome != DONE)
        return outcome;
    if (self->form.encrypts || !is_content)
        open_stream(self);
    self->size = self->stream ? stream_output_size(self->stream, self->end) : self->end;
    if (self->is_resumable && self->form.encrypts && !self->passes_stored)
        outcome = preview(self, &reading, read, report);
    if (outcome == DONE)
        outcome = pass_on(self, read, report);
    while (outcome == DONE && self->offset < self->end && !self->is_cancelled) {
        fiber_pause(self->fiber);
        outcome = read_next(self, &reading, read, report);
        if (outcome == DONE)
            outcome = pass_on(self, read, report);
    }
    return outcome;
}

/* Send the bytes up to `end`, or add their hashes. A piece never spans two runs of blocks. */
static enum outcome
supply_run(struct supply *self, struct bytes *read, struct bytes *hashes, struct report *report)
{
    struct reading reading = { .shows_damage = false }; /* so a backup may stand in */

    while (self->offset < self->end && !self->is_cancelled) {
        const enum outcome outcome = read_next(self, &reading, read, report);

        if (outcome != DONE)
            return outcome;
        if (!may_supply(self) || read->length < reading.length)
            return refuse(self, report);
        self->offset += read->length;
        if (self->wants_hashes)
            blocks_hash(bytes_view(read), hashes);
        else
            send_bytes(self, read, view_of(""));
        fiber_pause(self->fiber);
    }
    return DONE;
}

/*
 * Answer a PULL with `blocks`. An encrypted place gets no hashes, because they would confirm its
 * guesses of the content.
 */
static enum outcome
supply_blocks(struct supply *self, struct bytes *read, struct report *report)
{
    const struct blocks blocks = { bytes_view(&self->blocks), self->offset, self->wanted.row.size };
    const uint64_t answer_bytes = blocks_answer_bytes(&blocks, self->wants_hashes);
    struct bytes hashes = { NULL, 0, 0 };
    enum outcome outcome = DONE;

    if (self->form.encrypts)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "an encrypted backup gets only whole files");
    if (self->kind != PULL_CONTENT || self->is_old || self->head.hash ||
        self->blocks.length > BLOCKS_MAX / 8 || answer_bytes == 0)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT, "the blocks are wrong");
    self->size = self->offset + answer_bytes;
    for (uint64_t at = blocks.offset; outcome == DONE && at < blocks_limit(&blocks);
         at = self->end) {
        self->offset = at;
        self->end = blocks_run_end(&blocks, at);
        if (blocks_select(&blocks, at))
            outcome = supply_run(self, read, &hashes, report);
    }
    if (outcome == DONE && self->wants_hashes)
        send_bytes(self, &hashes, view_of(""));
    bytes_free(&hashes);
    return outcome;
}

static enum outcome
supply_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct supplies *all = owner;
    struct supply *self = arg;
    struct bytes read = { NULL, 0, 0 };
    enum outcome outcome = readable_path(self->wanted.row.path, report);

    self->fiber = fiber;
    if (self->offset >
            (self->form.encrypts || self->kind != PULL_CONTENT ? 0 : self->wanted.row.size) ||
        self->head.left > self->wanted.row.size || self->wanted.row.size > INT64_MAX)
        outcome =
            report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT, "the offset or the size is wrong");
    /* We must not even look, or the answer would tell whether the file exists. */
    if (outcome == DONE &&
        narrow_leaves_out(self->conf, &self->conf->backups[self->backup], self->wanted.row.path))
        outcome = refuse_excluded(self, report);
    if (outcome == DONE)
        outcome = (self->blocks.length > 0 ? supply_blocks : supply_file)(self, &read, report);
    if ((outcome != DONE || self->kind != PULL_CONTENT) && !self->is_cancelled &&
        !fiber_is_cancelled(fiber))
        send_piece(self,
            (struct message_piece){ .outcome = outcome,
                .cause = report->cause,
                .reason = view_of(report->text),
                .holes = self->kind == PULL_PRESENCE ? self->entry.holes : 0 },
            NULL);
    all->counts[self->key.backup % BACKUPS_MAX]--;
    HASH_DEL(all->by_key, self);
    bytes_free(&read);
    bytes_free(&self->blocks);
    content_hash_free(&self->head.hash);
    stream_free(&self->stream);
    form_free_keys(&self->old_keys);
    item_fini(&self->wanted);
    free(self->stage);
    conf_free(&self->conf);
    free(self);
    return outcome;
}

/* ---- all transfers ------------------------------------------------------------------------- */

/* Take the fields that only a standby may use. A standby has the keys, and gets every file. */
static void
take_standby_fields(struct supply *self, const struct message_pull *m)
{
    if (m->encrypted)
        self->form = form_keyed(self->conf);
    if (!path_flaw(m->stage) && path_is_under(m->stage, view_of(STAGE_DIRECTORY)))
        self->stage = view_dup(m->stage);
}

static void
begin(struct supplies *all, const struct message_pull *m)
{
    const struct conf *conf = all->conf;
    struct view item = m->item;
    struct supply *self;

    if (conf_index_of(conf, m->backup) == conf->backup_count ||
        all->counts[m->backup % BACKUPS_MAX] >= SUPPLIES_MAX ||
        !conf->backups[conf_index_of(conf, m->backup)].receives)
        return;
    self = memory_new(sizeof *self);
    *self = (struct supply){ .key = { m->backup, m->ticket },
        .all = all,
        .conf = conf_hold(conf),
        .backup = conf_index_of(conf, m->backup),
        .kind = (enum pull_kind) m->kind,
        .offset = m->offset,
        .credit = m->credit,
        .wants_hashes = m->hashes,
        .is_resumable = m->resumable && m->kind == PULL_CONTENT && !m->is_old,
        .is_old = m->is_old && m->kind == PULL_CONTENT };
    if (self->is_resumable && m->head.length > 0) {
        self->offset = 0;
        self->head.left = m->offset;
        self->head.hash = content_hash_new();
        content_hash_from(self->head.claimed, m->head);
    }
    bytes_add(&self->blocks,
        (struct view){ m->blocks.at, MIN(m->blocks.length, BLOCKS_MAX / 8 + 1) });
    self->form = form_of(conf, self->backup);
    if (conf->backups[self->backup].is_standby)
        take_standby_fields(self, m);
    item_next(&item, &self->wanted);
    all->counts[m->backup % BACKUPS_MAX]++;
    HASH_ADD(hh, all->by_key, key, sizeof self->key, self);
    fiber_start(&all->fibers, supply_job, NULL, self);
}

/* Give more credit to a transfer. The credit 0 cancels the transfer. */
static void
wake(struct supply *self, uint64_t credit)
{
    self->credit += credit;
    self->is_cancelled |= credit == 0;
    self->may_send = true;
    fiber_wake_later(self->fiber);
}

void
supplies_pull(struct supplies *all, const struct message_pull *m)
{
    const struct supply_key key = { m->backup, m->ticket };
    struct supply *self;

    HASH_FIND(hh, all->by_key, &key, sizeof key, self);
    if (self)
        wake(self, m->kind == PULL_MORE ? m->credit : 0);
    else if (m->kind < PULL_MORE)
        begin(all, m);
    for (self = all->by_key; self && m->ticket == 0; self = self->hh.next)
        if (self->key.backup == m->backup)
            wake(self, 0);
}

void
supplies_reconfigure(struct supplies *all)
{
    conf_follow(&all->conf);
    for (struct supply *self = all->by_key; self; self = self->hh.next)
        if (conf_index_of(all->conf, self->key.backup) == all->conf->backup_count)
            wake(self, 0);
}

void
supplies_after_batch(struct supplies *all)
{
    if (fibers_resume(&all->fibers))
        host_wake_at(all->host, 0);
}

struct supplies *
supplies_new(const struct conf *conf, struct sources *sources)
{
    struct supplies *all = memory_new(sizeof *all);

    *all = (struct supplies){ sources->host, conf_hold(conf), sources,
        .fibers = { .owner = all, .limit = SIZE_MAX } };
    return all;
}

void
supplies_free(struct supplies **all)
{
    fibers_cancel(&(*all)->fibers);
    conf_free(&(*all)->conf);
    free(*all);
    *all = NULL;
}
