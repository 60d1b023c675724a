/*
 * A comparison has found a path. The hash decides whether the copy stays.
 *
 *     FETCH of no bytes ──▶ CHUNK  right copy        done, or set the mode
 *                                  no copy           CONFLICT; the journal orders a copy
 *                                  replaced version  CONFLICT
 *                                  other bytes       EXTRA; the journal orders a second comparison
 *                                  the same again    store_aside.c, and then CONFLICT
 *                                  gone on primary   done
 *
 * A client may just have renamed another file to the path. Only the journal knows of that change,
 * so the first comparison sets nothing aside.
 *
 * If the primary's file is not hashed yet, or another program has edited the file, the store hashes
 * that file itself. But a copy of the recorded version always stays.
 */

#include "actors/store/store_internal.h"

#include "backends/request.h"
#include "base/mtime.h"

#include <string.h>

static const char *
difference(const struct apply *apply, const struct entry *here)
{
    const struct change *there = &apply->change;

    if (here->is_odd && !here->is_directory)
        return "encrypted in another way";
    return entry_difference(here,
        &(struct entry){ .is_directory = there->kind == MKDIR,
            .size = there->size,
            .mtime_ns = there->mtime_ns,
            .mode = there->mode });
}

/* Within the precision of the place's times. */
static bool
is_newer_here(const struct apply *apply, const struct entry *here)
{
    const struct entry there = { .size = here->size,
        .mtime_ns = apply->change.mtime_ns,
        .has_no_mode = true };

    return apply->change.kind == PUT && !here->is_directory &&
        mtime_is_before(there.mtime_ns, here->mtime_ns) && entry_difference(here, &there);
}

static enum outcome
report_other_bytes(struct apply *apply, struct report *report)
{
    const struct store *self = apply->store;

    host_post(self->host, "journal",
        &(struct message){ .tag = EXTRA,
            .extra = { .store = self->number,
                .attempt = apply->change.seq,
                .path = view_of(apply->path),
                .differs = true } },
        NULL);
    return report_set(report, RETRY, CAUSE_BUSY, "%s: %s changed during a comparison",
        self->opened.name, path_excerpt(apply->path).text);
}

static enum outcome
set_mode(struct apply *apply, struct report *report)
{
    apply->change.kind = CHMOD;
    apply->change.hash = NULL;
    return blocking_change(apply_place(apply), &apply->change, NULL, report);
}

static enum outcome
order_copy(const struct apply *apply, struct report *report)
{
    return report_set(report, RETRY, CAUSE_CONFLICT, "%s: %s is not what the primary has",
        apply->store->opened.name, path_excerpt(apply->path).text);
}

/* The backup was complete once, and has missed a client's change of the path since. */
static bool
is_replaced_version(const struct apply *apply, const struct entry *here)
{
    const struct marker *marker = apply->store->marker;

    return marker && marker->complete > 0 && apply->wanted_seq > marker->complete &&
        apply->wanted_seq > apply->store->complete &&
        !mtime_is_near(here->mtime_ns, apply->wanted.mtime_ns);
}

static enum outcome
replace_copy(struct apply *apply, const struct proof *copy, struct report *report)
{
    const bool is_newer = is_newer_here(apply, &copy->entry);
    enum outcome outcome;

    if (!is_newer && is_replaced_version(apply, &copy->entry))
        return order_copy(apply, report);
    if (!apply->sets_aside)
        return report_other_bytes(apply, report);
    outcome = (is_newer ? aside_keep_newer : aside_keep)(apply, copy, report);
    return outcome == DONE ? order_copy(apply, report) : outcome;
}

static enum outcome
hash_primary(struct apply *apply, struct fingerprint *version, struct report *report)
{
    struct content_hash *hash = content_hash_new();
    enum outcome outcome = DONE;

    while (outcome == DONE && apply->fetched < version->size) {
        struct view bytes;

        outcome = fetch_await(apply, apply->path, UINT64_MAX, report);
        if (outcome != DONE)
            break;
        bytes = body_view(envelope_body(apply->chunk));
        apply->version = envelope_message(apply->chunk)->chunk.version;
        apply->fetched += bytes.length;
        content_hash_add(hash, bytes.at, bytes.length);
        if (bytes.length == 0)
            outcome = report_set(report, RETRY, CAUSE_BUSY, "the primary's file has changed");
    }
    content_hash_result(hash, version->hash);
    content_hash_free(&hash);
    return outcome;
}

/* As prove_copy(), for the file that the primary has now. */
static enum outcome
prove_equal(struct apply *apply, struct proof *copy, bool looks_equal, struct report *report)
{
    struct fingerprint version = { .size = apply->change.size };
    enum outcome outcome;

    if (apply->change.kind != PUT || copy->entry.size != version.size)
        return report_set(report, REFUSED, CAUSE_DAMAGED, "the sizes differ");
    if (fingerprint_fits(&apply->wanted, apply->change.size, apply->change.mtime_ns))
        return prove_copy(apply_place(apply), copy, &apply->wanted, report);
    outcome = hash_primary(apply, &version, report);
    if (outcome == DONE)
        return prove_copy(apply_place(apply), copy, &version, report);
    if (outcome == REFUSED && looks_equal)
        return DONE; /* the primary's file cannot be read, and this may be the only right copy */
    report->cause = CAUSE_BUSY; /* no verdict about the copy */
    return RETRY;
}

/* Without a verdict, a copy that shows no difference stays: that loses no bytes. */
static enum outcome
compare_file(struct apply *apply, struct proof *copy, struct report *report)
{
    const char *differs = difference(apply, &copy->entry);
    const bool looks_equal = !differs || strcmp(differs, "mode") == 0;
    const bool is_hashed = fingerprint_is_known(&apply->wanted);
    enum outcome outcome = DONE;

    if (is_hashed &&
        !fingerprint_fits(&apply->wanted, apply->change.size, apply->change.mtime_ns)) {
        outcome = apply_prove(apply, apply->path, report);
        if (!is_wrong_copy(outcome, report))
            return outcome;
    }
    if (is_hashed || !looks_equal || apply->content_id == 0) /* else this copy is the source */
        outcome = prove_equal(apply, copy, looks_equal, report);
    if (outcome != DONE && report->cause == CAUSE_PERMISSION_DENIED)
        outcome = looks_equal ? DONE : replace_copy(apply, copy, report);
    else if (is_wrong_copy(outcome, report))
        outcome = replace_copy(apply, copy, report);
    if (outcome != DONE || !differs)
        return outcome;
    return looks_equal ? set_mode(apply, report) : order_copy(apply, report);
}

/* The copy of a file would remove the directory, with files that may exist nowhere else. */
static enum outcome
replace_directory(struct apply *apply, const struct entry *here, struct report *report)
{
    const struct change removal = { .kind = REMOVE, .path = apply->path, .seq = apply->change.seq };
    const enum outcome outcome = is_replaced_version(apply, here)
        ? DONE
        : blocking_change(apply_place(apply), &removal, NULL, report);

    if (outcome == DONE)
        return order_copy(apply, report);
    if (report->cause != CAUSE_DIRECTORY_NOT_EMPTY)
        return outcome;
    return report_set(report, REFUSED, CAUSE_DIRECTORY_NOT_EMPTY,
        "%s: the directory %s is in the way of a file. Move the directory away, or run knarr prune "
        "%s",
        apply->store->opened.name, path_excerpt(apply->path).text, apply->store->opened.name);
}

static enum outcome
compare_job(struct apply *apply, struct report *report)
{
    struct lookup here = { .path = apply->path,
        .wants_odd = apply->store->opened.encrypted.keys != NULL };
    enum outcome outcome = blocking_lookup(apply_place(apply), &here, report);
    struct proof copy = { .path = apply->path, .entry = here.entry };

    if (outcome != DONE)
        return is_absent(outcome, report) ? order_copy(apply, report) : outcome;
    if (here.entry.is_directory)
        return apply->change.kind == MKDIR ? DONE : replace_directory(apply, &here.entry, report);
    outcome = compare_file(apply, &copy, report);
    proof_fini(&copy);
    return outcome;
}

/* A file that was removed meanwhile, or is excluded, needs no copy. */
void
compare_on_chunk(struct apply *apply, const struct message_chunk *m, const struct report *report)
{
    const bool is_directory = m->cause == CAUSE_IS_A_DIRECTORY;
    const bool is_gone = cause_is_absent(m->cause);

    if ((m->outcome == DONE && apply_is_excluded(apply, apply->path, m->size)) || is_gone) {
        apply_end(apply, DONE, report);
        return;
    }
    if (m->outcome != DONE && !is_directory) {
        apply_end(apply, m->outcome, report);
        return;
    }
    apply->change.kind = is_directory ? MKDIR : PUT;
    apply->change.size = m->size;
    apply->change.mode = (uint32_t) m->mode;
    apply->change.mtime_ns = copy_mtime_ns(m->mtime_ns);
    apply->content_id = m->content_id;
    apply_run(apply, compare_job);
}

/* Without a fallback: this very copy would stand in for a damaged file. */
static enum outcome
prove_source(struct apply *apply, struct proof *copy, struct report *report)
{
    struct fingerprint source = { .size = apply->change.size };
    enum outcome outcome;

    apply->compares = apply->shows_damage = true;
    outcome = hash_primary(apply, &source, report);
    apply->fetched = apply->version = 0;
    if (outcome == DONE && content_hash_is(copy->hash, source.hash))
        return DONE;
    if (outcome == RETRY)
        return RETRY;
    if (fingerprint_covers(&apply->wanted, apply->change.size, apply->change.mtime_ns) &&
        (outcome == DONE || is_wrong_copy(outcome, report)))
        return fetch_found_damage(apply, report);
    return aside_keep(apply, copy, report);
}

enum outcome
compare_excluded(struct apply *apply, struct report *report)
{
    struct lookup here = { .path = apply->path };
    enum outcome outcome = blocking_lookup(apply_place(apply), &here, report);
    struct proof copy = { .path = apply->path, .entry = here.entry };

    if (outcome != DONE || here.entry.is_directory)
        return is_absent(outcome, report) ? DONE : outcome;
    if (apply->removes && !fingerprint_is_known(&apply->wanted) &&
        here.entry.size != apply->change.size)
        return DONE; /* a client has replaced the file */
    outcome = prove_copy(apply_place(apply), &copy, &apply->wanted, report);
    if (outcome == DONE)
        outcome = prove_source(apply, &copy, report);
    else if (outcome == REFUSED && (apply->removes || is_replaced_version(apply, &copy.entry)))
        outcome = DONE; /* a client has replaced these bytes */
    else if (outcome == REFUSED)
        outcome = aside_keep(apply, &copy, report);
    proof_fini(&copy);
    return outcome;
}

enum outcome
attributes_job(struct apply *apply, struct report *report)
{
    struct attributes found;
    struct lookup here = { .path = apply->path, .attributes = &found };

    if (blocking_lookup(apply_place(apply), &here, report) != DONE || here.entry.is_directory ||
        found.are_unsupported || here.entry.size != apply->change.size ||
        !fingerprint_fits(&apply->wanted, apply->change.size, apply->change.mtime_ns) ||
        apply_prove(apply, apply->path, report) != DONE) {
        fetch_from_start(apply);
        return DONE;
    }
    apply->change.sets_attributes = true;
    return set_mode(apply, report);
}
