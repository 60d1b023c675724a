/*
 * The journal's own work on the primary. A mend sets the old bytes aside (actors/place/aside.h).
 *
 * A recall and a mend fetch their content through the reader. Bytes with the size and time of the
 * recorded version must have its hash, or the file never gets its last bytes.
 */
#include "actors/store/store_internal.h"

#include "actors/place/aside.h"
#include "actors/place/upload.h"
#include "backends/request.h"

#include <utlist.h>

enum { FETCH_TRIES = 16 };

static struct blocking
apply_place(const struct apply *apply)
{
    return (struct blocking){ apply->store->kind, apply->store->backend, apply->fiber };
}

/* ---- second names -------------------------------------------------------------------------- */

static void
send_aside(void *store, const char *name, uint64_t size)
{
    const struct store *self = store;

    host_post(self->host, "journal",
        &(struct message){ .tag = KEPT_ASIDE, .kept_aside = { view_of(name), size } }, NULL);
}

/* No other program can change a place in memory. */
static enum outcome
set_aside(struct apply *apply, const struct proof *wrong, struct report *report)
{
    enum outcome outcome;
    char *name;

    if (!(apply->store->kind->traits & KEEPS_OVER_RESTART))
        return DONE;
    name = aside_name_of(wrong);
    outcome = aside_link(apply_place(apply), "primary", apply->change.seq, wrong, name, report);
    if (outcome == DONE)
        send_aside(apply->store, name, wrong->entry.size);
    free(name);
    return outcome == DONE ? blocking_flush(apply_place(apply), report) : outcome;
}

enum outcome
store_list_asides(struct fiber *fiber, void *store, void *arg, struct report *report)
{
    const struct store *self = store;

    (void) arg, (void) report;
    asides_list((struct blocking){ self->kind, self->backend, fiber }, send_aside, store);
    return DONE;
}

/* ---- content from the reader --------------------------------------------------------------- */

void
on_chunk(void *store, struct envelope *envelope)
{
    const struct store *self = store;
    struct apply *apply;

    DL_SEARCH_SCALAR(self->started, apply, change.seq, envelope_message(envelope)->chunk.attempt);
    if (!apply)
        return;
    apply->chunk = envelope_make(envelope_message(envelope), envelope_body(envelope));
    apply->is_answered = true;
    fiber_wake(apply->fiber);
}

/* After DONE, apply->chunk has the answer, and `fetch` asks for the following bytes. */
static enum outcome
fetch_next(struct apply *apply, struct message_fetch *fetch, struct report *report)
{
    const struct message_chunk *m;

    envelope_close(&apply->chunk);
    apply->is_answered = false;
    if (!fiber_is_cancelled(apply->fiber))
        host_post(apply->store->host, "reader", &(struct message){ .tag = FETCH, .fetch = *fetch },
            NULL);
    if (!fiber_wait(apply->fiber, &apply->is_answered))
        return report_set(report, RETRY, CAUSE_BUSY, "the place was closed");
    m = &envelope_message(apply->chunk)->chunk;
    fetch->version = m->version;
    fetch->offset += body_view(envelope_body(apply->chunk)).length;
    return report_set(report, m->outcome, m->cause, "%.*s", VIEW(m->reason));
}

/* A mend has the mode and the attributes of the row. */
static enum outcome
write_fetched(struct apply *apply, struct message_fetch *fetch, struct report *report)
{
    const struct message_chunk *first = &envelope_message(apply->chunk)->chunk;
    const bool is_recorded = fingerprint_fits(&apply->wanted, first->size, first->mtime_ns);
    struct upload upload = { .change = apply->change };
    struct content_hash *hash = content_hash_new();
    struct attributes attributes;
    enum outcome outcome = DONE;

    attributes_fill(&attributes, first->attributes);
    upload.change.kind = PUT;
    upload.change.size = first->size;
    upload.change.mtime_ns = copy_mtime_ns(first->mtime_ns);
    upload.change.hash = is_recorded ? apply->wanted.hash : NULL;
    if (fetch->wanted.length == 0) {
        upload.change.mode = (uint32_t) first->mode;
        upload.change.attributes = attributes_view(&attributes);
    }
    upload_start(apply->upload = &upload, apply_place(apply));
    while (outcome == DONE) {
        const struct view bytes = body_view(envelope_body(apply->chunk));

        content_hash_add(hash, bytes.at, bytes.length);
        if (fetch->offset < upload.change.size
                ? bytes.length == 0
                : is_recorded && !content_hash_is(hash, apply->wanted.hash))
            outcome = report_set(report, REFUSED, CAUSE_DAMAGED,
                "primary: %s is damaged. Run knarr verify --repair",
                path_excerpt(apply->path).text);
        else if (upload_write(&upload, envelope_body(apply->chunk)))
            outcome = fetch_next(apply, fetch, report);
        else
            break;
    }
    outcome = upload_end(&upload, outcome, report);
    apply->upload = NULL;
    content_hash_free(&hash);
    return outcome;
}

/* A large copy may turn out to be wrong at its end. The reader then takes another copy. */
static enum outcome
write_again(struct apply *apply, bool from_backup, const struct proof *wrong, struct report *report)
{
    enum outcome outcome;
    unsigned tries = 0;

    do {
        struct message_fetch fetch = { .attempt = apply->change.seq,
            .path = view_of(apply->path),
            .length = UINT64_MAX,
            .wanted = from_backup ? fingerprint_view(&apply->wanted) : view_of("") };

        outcome = fetch_next(apply, &fetch, report);
        if (outcome == DONE && wrong)
            outcome = set_aside(apply, wrong, report);
        if (outcome == DONE)
            outcome = write_fetched(apply, &fetch, report);
    } while (outcome != DONE && report->cause == CAUSE_CONFLICT && ++tries < FETCH_TRIES);
    return outcome;
}

/* ---- jobs ---------------------------------------------------------------------------------- */

/* As prove_copy(). CONFLICT: the file is not damaged, but a client or another program wrote it. */
static enum outcome
prove_primary(struct apply *apply, struct proof *copy, struct report *report)
{
    const enum outcome outcome = prove_copy(apply_place(apply), copy, &apply->wanted, report);

    if (!copy->hash || !fingerprint_is_known(&apply->wanted) ||
        fingerprint_covers(&apply->wanted, copy->entry.size, copy->entry.mtime_ns))
        return outcome;
    if (outcome == DONE)
        host_post(apply->store->host, "journal",
            &(struct message){ .tag = TOUCHED,
                .touched = { view_of(apply->path), apply->wanted_seq, copy->entry.mtime_ns } },
            NULL);
    else if (is_wrong_copy(outcome, report))
        report->cause = CAUSE_CONFLICT;
    return outcome;
}

/* DAMAGED: the bytes are wrong, and are set aside. */
static enum outcome
prove_job(struct apply *apply, struct report *report)
{
    struct proof copy = { .path = apply->path };
    const enum outcome outcome = prove_primary(apply, &copy, report);
    struct report failure;

    if (is_wrong_copy(outcome, report) && set_aside(apply, &copy, &failure) != DONE)
        *report = failure;
    proof_fini(&copy);
    return outcome;
}

/* A PUT would remove a file that is in the way of a directory. */
static enum outcome
check_parents(const struct apply *apply, struct report *report)
{
    char *path = view_dup(view_of(apply->path));
    struct lookup parent = { .path = path };
    enum outcome outcome;

    do {
        path[path_parent(view_of(path)).length] = '\0';
        outcome = blocking_lookup(apply_place(apply), &parent, report);
    } while (is_absent(outcome, report) && path[1]);
    if (outcome == DONE && !parent.entry.is_directory)
        outcome = report_set(report, REFUSED, CAUSE_NOT_A_DIRECTORY,
            "the file %s is in the way; move it away", path_excerpt(path).text);
    free(path);
    return outcome;
}

static enum outcome
mend_job(struct apply *apply, struct report *report)
{
    const bool rewrites = !apply->compares;
    struct proof copy = { .path = apply->path };
    enum outcome outcome = prove_primary(apply, &copy, report);
    const bool is_sound = outcome == DONE || report->cause == CAUSE_CONFLICT;

    if (is_sound && rewrites)
        outcome = write_again(apply, false, NULL, report);
    else if (is_sound)
        outcome = report_set(report, REFUSED, CAUSE_ALREADY_EXISTS, "the file is not damaged");
    else if (is_wrong_copy(outcome, report))
        outcome = write_again(apply, true, &copy, report);
    else if (is_absent(outcome, report) && check_parents(apply, report) == DONE)
        outcome = write_again(apply, true, NULL, report);
    proof_fini(&copy);
    return outcome;
}

/* The directory may have been removed since the note was planned. */
static enum outcome
note_job(struct apply *apply, struct report *report)
{
    char *above = view_dup(path_parent(view_of(apply->path)));
    struct lookup parent = { .path = above };
    const enum outcome outcome = blocking_lookup(apply_place(apply), &parent, report);

    free(above);
    if (outcome != DONE || !parent.entry.is_directory)
        return is_absent(outcome, report) ? DONE : outcome;
    apply->change.kind = PUT;
    return blocking_change(apply_place(apply), &apply->change, body_view(&apply->body).at, report);
}

enum outcome
store_job(struct fiber *fiber, void *store, void *arg, struct report *report)
{
    const struct store *self = store;
    struct apply *apply = arg;

    apply->fiber = fiber;
    switch ((unsigned) apply->change.kind) {
    case APPLY_NOTE: return note_job(apply, report);
    case APPLY_PROVE: return prove_job(apply, report);
    case APPLY_MEND: return mend_job(apply, report);
    case APPLY_RENEW:
        return self->backend
            ? self->kind->renew(self->backend, fiber, apply->path, apply->path, report)
            : RETRY;
    default: return write_again(apply, false, NULL, report);
    }
}
