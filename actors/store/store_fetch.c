/*
 * Fetch the content of a change from the primary, in its current state.
 *
 *     FETCH ──▶ CHUNK  bytes          begin, write, and FETCH the next bytes during the write
 *                      replaced       begin again with the new file
 *                      elsewhere      see store_keep.c: this backup may keep the content
 *                      a directory    make a directory here; its entries stay
 *                      no file, or a file that this backup excludes:
 *                                     see actors/store/prune.h
 *
 * For a path that a comparison found, the first FETCH asks for no bytes. An equal copy
 * stays. A different copy is reported to the journal (CONFLICT).
 *
 * Bytes with the size and time of the recorded version must have its hash. Otherwise the file never
 * gets its last bytes, so damage on the primary replaces no copy.
 *
 * A change has at most one open FETCH, so every CHUNK for the change answers its last FETCH.
 */

#include "actors/store/store_internal.h"

#include "actors/policy/plan.h"
#include "backends/request.h"
#include "base/crypto/cipher.h"

enum {
    FETCH_TRIES = 16, /* replacements of a file during a fetch; then the path backs off */
    /* For a slow backend: the limits of fetched bytes in memory, in total and per file. */
    AT_ONCE_BYTES = 64 << 20,
    AHEAD_BYTES = 2 << 20,
    PARTS_AHEAD = 5, /* multipart upload: the parts being sent, and the next part */
};

void
fetch_request(struct apply *apply, const char *path, uint64_t length)
{
    apply->is_fetching = true;
    if (length == 0 || !pace_delays(apply))
        send_fetch(apply, path, length);
}

void
send_fetch(struct apply *apply, const char *path, uint64_t length)
{
    struct store *self = apply->store;

    host_post(self->host, "reader",
        &(struct message){
            .tag = FETCH,
            .fetch = {
                .mailbox = view_of(self->name),
                .attempt = apply->change.seq,
                .path = view_of(path),
                .offset = apply->fetched,
                .length = apply->growth && length > 0 ? grow_left(apply) : length,
                .version = apply->version,
                .plain = apply->compares && length > 0,
                .shows_damage = apply->growth || apply->shows_damage,
                .wanted = apply->is_mend ? fingerprint_view(&apply->wanted) : view_of(""),
            },
        },
        NULL);
}

static enum outcome
outcome_of(const struct message_chunk *m, struct report *report)
{
    return report_set(report, m->outcome, m->cause, "%.*s", VIEW(m->reason));
}

enum outcome
fetch_await(struct apply *apply, const char *path, uint64_t length, struct report *report)
{
    apply->chunk = NULL;
    apply->is_answered = false;
    if (!apply->store->is_lost && !fiber_is_cancelled(apply->fiber)) {
        fetch_request(apply, path, length);
        fiber_wait(apply->fiber, &apply->is_answered);
    }
    if (apply->chunk)
        return outcome_of(&envelope_message(apply->chunk)->chunk, report);
    return report_set(report, RETRY, CAUSE_IO, "%s", apply->store->down.text);
}

void
fetch_continue(struct apply *apply)
{
    apply->is_answered = true;
    fiber_wake(apply->fiber);
}

void
fetch_stop(struct apply *apply)
{
    struct apply *found;

    HASH_FIND(hh, apply->store->fetching, &apply->change.seq, sizeof apply->change.seq, found);
    if (found == apply)
        HASH_DEL(apply->store->fetching, apply);
}

bool
apply_is_excluded(const struct apply *apply, const char *path, uint64_t size)
{
    const struct store *self = apply->store;

    return self->number > 0 &&
        plan_rule(self->conf, conf_index_of(self->conf, self->number - 1), path, size) != NULL;
}

/* ---- paths that the primary does not have ---------------------------------------------- */

/* An excluded file counts as missing, but a comparison leaves an existing copy in place. */
static enum outcome
ask_primary(const struct prune *prune, const char *path, uint32_t *mode, struct report *report)
{
    struct apply *apply = prune->context;
    const enum outcome outcome = fetch_await(apply, path, 0, report);
    const struct message_chunk *m = apply->chunk ? &envelope_message(apply->chunk)->chunk : NULL;

    *mode = m ? (uint32_t) m->mode : 0;
    if (m && outcome == DONE && prune->removes && apply_is_excluded(apply, path, m->size))
        return report_set(report, REFUSED, CAUSE_NOT_FOUND, "%s is excluded", path);
    return outcome;
}

static void
on_extra(void *context, const char *path, const struct entry *entry)
{
    const struct apply *apply = context;
    const struct store *self = apply->store;

    host_post(self->host, "journal",
        &(struct message){ .tag = EXTRA,
            .extra = { .store = self->number,
                .attempt = apply->change.seq,
                .path = view_of(path),
                .is_directory = entry->is_directory,
                .size = entry->size } },
        NULL);
}

static void
on_passed(void *context, const char *path, bool is_directory, const struct report *report)
{
    const struct apply *apply = context;
    const struct store *self = apply->store;

    host_post(self->host, "journal",
        &(struct message){ .tag = PASSED,
            .passed = { .store = self->number,
                .attempt = apply->change.seq,
                .path = view_of(path),
                .is_directory = is_directory,
                .reason = view_of(report->text) } },
        NULL);
}

/* The path is gone on the primary, or is excluded from this backup; or a tree is compared. */
static enum outcome
prune_job(struct apply *apply, struct report *report)
{
    const struct prune prune = { .place = apply_place(apply),
        .seq = apply->change.seq,
        .removes = apply->removes,
        .is_alone = apply->is_barrier,
        .held = body_view(&apply->body),
        .context = apply,
        .ask = ask_primary,
        .extra = on_extra,
        .passed = on_passed };

    if ((unsigned) apply->change.kind == APPLY_PRUNE)
        return prune_tree(&prune, apply->path, report);
    return prune_absent(&prune, apply->path, report);
}

/* The primary has the file, but a policy excludes the file from this backup. */
static enum outcome
exclude_job(struct apply *apply, struct report *report)
{
    const enum outcome outcome = compare_excluded(apply, report);

    apply->removes = true;
    return outcome == DONE ? prune_job(apply, report) : outcome;
}

/* The bytes that the change keeps in memory until the backend has consumed them. */
static uint64_t
needed_for(const struct apply *apply)
{
    const struct bucket *bucket = apply->store->opened.bucket;
    const uint64_t most = bucket ? PARTS_AHEAD * bucket->part_bytes : AHEAD_BYTES;

    return apply->change.size < most ? apply->change.size : most;
}

void
fetch_start(struct apply *apply)
{
    HASH_ADD(hh, apply->store->fetching, change.seq, sizeof apply->change.seq, apply);
    apply->reserved = needed_for(apply);
    apply->store->reserved += apply->reserved;
    if ((unsigned) apply->change.kind == APPLY_PRUNE)
        apply_run(apply, prune_job);
    else if ((unsigned) apply->change.kind == APPLY_MEND)
        apply_run(apply, mend_job);
    else if (apply->compares || apply_is_excluded(apply, apply->path, 0))
        fetch_request(apply, apply->path, 0); /* only size, time and mode are needed */
    else if (apply->was_ns)
        apply_run(apply, attributes_job);
    else if (apply->grows && apply->change.hash &&
        !apply_is_excluded(apply, apply->path, apply->change.size))
        apply_run(apply, grow_job);
    else
        fetch_request(apply, apply->path, UINT64_MAX);
}

/* ---- content ---------------------------------------------------------------------------- */

void
fetch_from_start(struct apply *apply)
{
    growth_free(&apply->growth);
    apply->change.whole = 0;
    apply->fetched = 0;
    apply->version = 0;
    apply->is_sated = false;
    fetch_request(apply, apply->path, UINT64_MAX);
}

bool
fetch_unnamed(struct apply *apply)
{
    struct apply *found;

    HASH_FIND(hh, apply->store->fetching, &apply->change.seq, sizeof apply->change.seq, found);
    if (found && apply->change.whole == 0)
        return false; /* the content is incomplete, so the hash is not the cause */
    if (apply->has_ended)
        *apply->has_ended = true;
    apply->has_ended = NULL;
    apply->is_begun = false;
    apply->change.hash = NULL;
    apply_cancel(apply);
    if (!found)
        HASH_ADD(hh, apply->store->fetching, change.seq, sizeof apply->change.seq, apply);
    if (!apply->is_fetching) /* else after the CHUNK, in grow_on_chunk() */
        fetch_from_start(apply);
    return true;
}

void
fetch_more(struct apply *apply)
{
    if (apply->is_sated)
        fetch_request(apply, apply->path, UINT64_MAX);
    apply->is_sated = false;
}

bool
fetch_has_room(const struct store *self, const struct apply *apply)
{
    return apply->is_inlined || apply->change.kind != PUT || (self->kind->traits & ENDS_AT_ONCE) ||
        self->reserved == 0 || self->reserved + needed_for(apply) <= AT_ONCE_BYTES;
}

/* The file was replaced during the fetch: begin again with the new file. */
static void
fetch_again(struct apply *apply, const struct report *report)
{
    apply_cancel(apply);
    apply->change.hash = NULL;
    if (++apply->tries < FETCH_TRIES)
        fetch_from_start(apply);
    else
        apply_end(apply, RETRY, report);
}

static void
begin_directory(struct apply *apply, uint32_t mode)
{
    fetch_stop(apply);
    apply->change.kind = MKDIR;
    apply->change.mode = mode;
    apply_begin(apply);
}

static void
fetch_failed(struct apply *apply, const struct message_chunk *m, const struct report *report)
{
    if (m->cause == CAUSE_CONFLICT || (m->outcome == REFUSED && apply->is_begun)) {
        fetch_again(apply, report);
    } else if (cause_is_absent(m->cause)) {
        apply_run(apply, prune_job);
    } else if (m->cause == CAUSE_IS_A_DIRECTORY) {
        begin_directory(apply, (uint32_t) m->mode);
    } else {
        apply_cancel(apply);
        apply_end(apply, m->outcome, report);
    }
}

/* The total size of the bytes as they arrive, encrypted or plain. */
static uint64_t
size_of(const struct message_chunk *m)
{
    return m->encrypted_size ? m->encrypted_size : m->size;
}

void
fetch_drop_hash(struct apply *apply)
{
    content_hash_free(&apply->fetched_hash);
    decryptor_free(&apply->decryptor);
}

/* false: the change has ended, by a refusal, or as an empty file of a kind that ends at once. */
static bool
fetch_begins(struct apply *apply, const struct message_chunk *m)
{
    fetch_drop_hash(apply);
    if (fingerprint_fits(&apply->wanted, m->size, m->mtime_ns))
        apply->fetched_hash = content_hash_new();
    else
        apply->change.hash = NULL; /* the file has changed */
    if (m->encrypted_size > 0)
        apply->decryptor = decryptor_new(apply->store->opened.encrypted.keys, apply->path);
    apply->version = m->version;
    apply->change.size = size_of(m);
    apply->change.is_encrypted = m->encrypted_size > 0;
    apply->change.mtime_ns = copy_mtime_ns(m->mtime_ns);
    if (!apply->is_mend) { /* a mend has the mode and the attributes of the row */
        apply->change.mode = (uint32_t) m->mode;
        apply_set_attributes(apply, m->attributes);
    }
    return apply_begin(apply);
}

/* False: the bytes cannot be decrypted, or complete a file without the wanted hash. */
static bool
hash_bytes(struct apply *apply, struct view bytes)
{
    const bool is_last = apply->fetched + bytes.length >= apply->change.size;
    struct bytes plain = { NULL, 0, 0 };
    struct report untold;
    bool is_right = true;

    if (apply->decryptor) {
        is_right = decryptor_add(apply->decryptor, bytes, &plain, &untold) == DONE &&
            (!is_last || decryptor_end(apply->decryptor, &plain, &untold) == DONE);
        bytes = bytes_view(&plain);
    }
    if (apply->fetched_hash) {
        content_hash_add(apply->fetched_hash, bytes.at, bytes.length);
        is_right &= !is_last || content_hash_is(apply->fetched_hash, apply->wanted.hash);
    }
    if (plain.at)
        explicit_bzero(plain.at, plain.length);
    bytes_free(&plain);
    return is_right;
}

enum outcome
fetch_found_damage(const struct apply *apply, struct report *report)
{
    if (apply->store->number > 0)
        host_post(apply->store->host, "router",
            &(struct message){ .tag = OFFLOAD,
                .offload = { .path = view_of(apply->path), .damaged = true } },
            NULL);
    return report_set(report, REFUSED, CAUSE_DAMAGED,
        "primary: %s is damaged. Run knarr verify --repair", path_excerpt(apply->path).text);
}

void
fetch_give(struct apply *apply, struct body *take, uint64_t end)
{
    apply->fetched += body_view(take).length;
    if (apply->fetched >= end)
        fetch_stop(apply);
    else if (apply->held)
        apply->is_sated = true;
    else
        fetch_request(apply, apply->path, UINT64_MAX); /* read ahead during the write */
    apply_give(apply, take);
}

static void
take_bytes(struct apply *apply, const struct message_chunk *m, struct body *body)
{
    size_t length = body_view(body).length;
    struct report report;

    if (!apply->is_begun && apply_is_excluded(apply, apply->path, m->size)) {
        apply->change.size = m->size;
        apply->change.mtime_ns = m->mtime_ns;
        apply_run(apply, exclude_job);
        return;
    }
    if (!apply->is_begun && m->content_id && !apply->has_none_kept && apply->store->number > 0) {
        if (!fingerprint_fits(&apply->wanted, m->size, m->mtime_ns))
            apply->wanted = (struct fingerprint){ .size = m->size };
        apply->content_id = m->content_id;
        apply->change.mode = (uint32_t) m->mode;
        apply_run(apply, link_kept_job);
        return;
    }
    if (!apply->is_begun && !fetch_begins(apply, m))
        return;
    if (apply->change.size == 0) { /* no bytes to write: the change ends later */
        fetch_stop(apply);
        return;
    }
    if (length == 0 || m->offset != apply->fetched || size_of(m) != apply->change.size) {
        report_set(&report, RETRY, CAUSE_BUSY, "%s became another while it was read", apply->path);
        fetch_again(apply, &report);
        return;
    }
    if (!hash_bytes(apply, body_view(body))) {
        apply_cancel(apply);
        apply_end(apply, fetch_found_damage(apply, &report), &report);
        return;
    }
    fetch_give(apply, body, size_of(m));
}

void
fetch_on_chunk(struct store *self, struct envelope *envelope)
{
    const struct message_chunk *m = &envelope_message(envelope)->chunk;
    struct report report;
    struct apply *apply;

    HASH_FIND(hh, self->fetching, &m->attempt, sizeof m->attempt, apply);
    if (!apply)
        return; /* the change failed while the CHUNK was in transit */
    apply->is_fetching = false;
    apply->chunk = envelope;
    outcome_of(m, &report);
    if (apply->fiber)
        fetch_continue(apply);
    else if (apply->compares)
        compare_on_chunk(apply, m, &report);
    else if (apply->growth)
        grow_on_chunk(apply, m, envelope_body(envelope));
    else if (m->outcome != DONE)
        fetch_failed(apply, m, &report);
    else
        take_bytes(apply, m, envelope_body(envelope));
}
