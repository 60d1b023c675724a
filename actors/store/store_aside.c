/*
 * Only a client's change destroys bytes. Before the server replaces a file by its own decision, the
 * file gets a second name, and the name is made durable.
 *
 *     a newer version on a backup    PATH.aside-TIME          a held file, which a restore can use
 *     any other wrong copy           /.knarr-aside/ID/PATH    no client and no restore sees it
 *
 * TIME and ID follow from the file, so a repetition makes no further name. After a failure, the
 * file stays at its path. Both kinds of name stay until `knarr prune` (actors/journal/extras.c).
 */

#include "actors/store/store_internal.h"

#include "backends/request.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/mtime.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>
#include <xxhash.h>

enum { PAGE_NAMES = 256 };

static void
send_aside(const struct store *self, const char *name, uint64_t size)
{
    host_post(self->host, "journal",
        &(struct message){ .tag = EXTRA,
            .extra = { .store = self->number,
                .path = view_of(name),
                .size = size,
                .set_aside = true } },
        NULL);
}

/* ---- second names -------------------------------------------------------------------------- */

static enum outcome
link_aside(struct apply *apply, const struct proof *copy, const char *name, struct report *report)
{
    struct store *self = apply->store;
    const struct change link = { .kind = LINK,
        .path = copy->path,
        .to = name,
        .seq = apply->change.seq,
        .mode = copy->entry.mode };
    enum outcome outcome;

    if (path_flaw(view_of(name)))
        return report_set(report, REFUSED, CAUSE_INVALID_PATH, "the name is too long for a suffix");
    outcome = blocking_change(apply_place(apply), &link, NULL, report);
    if (outcome != DONE)
        return outcome;
    LOG(WARN, "version_set_aside", "place=%s as=%s", self->opened.name, log_quote(name));
    send_aside(self, name, copy->entry.size);
    if (blocking_flush(apply_place(apply), report) == DONE)
        return DONE;
    self->is_lost = self->number > 0; /* on the primary, the next checkpoint fails */
    self->down = *report;
    return RETRY;
}

/* Never CONFLICT or DAMAGED, because these causes let the journal replace the file. */
static enum outcome
explain(const struct apply *apply, const char *flaw, enum outcome outcome, struct report *report)
{
    const struct report why = *report;

    if (outcome == DONE)
        return DONE;
    return report_set(report, outcome,
        why.cause == CAUSE_CONFLICT || why.cause == CAUSE_DAMAGED ? CAUSE_BUSY : why.cause,
        "%s: %s is %s, and stays until it can be set aside: %.300s", apply->store->opened.name,
        path_excerpt(apply->path).text, flaw, why.text);
}

/* The name is in the same directory, so an encrypted file stays in its account. */
enum outcome
aside_keep_newer(struct apply *apply, const struct proof *newer, struct report *report)
{
    const struct timespec time = mtime_timespec(newer->entry.mtime_ns);
    enum outcome outcome;
    char text[32], *name;
    struct tm date;

    strftime(text, sizeof text, "%Y%m%d-%H%M%S", gmtime_r(&time.tv_sec, &date));
    name = memory_print("%s" ASIDE_INFIX "%s-%09ld", apply->path, text, time.tv_nsec);
    outcome = link_aside(apply, newer, name, report);
    free(name);
    return explain(apply, "newer than on the primary", outcome, report);
}

char *
aside_name(const char *path, uint64_t version)
{
    const bool fits = strlen(path) + sizeof ASIDE_DIRECTORY "/0123456789abcdef" <= PATH_BYTES_MAX;
    const uint64_t id = XXH3_64bits_withSeed(path, strlen(path), version);

    return memory_print(ASIDE_DIRECTORY "/%016" PRIx64 "%s", id, fits ? path : strrchr(path, '/'));
}

/* Without hard links, a later file may get the same version. So the bytes count, too. */
static uint64_t
version_of_bytes(const struct proof *copy)
{
    uint8_t hash[CONTENT_HASH_BYTES] = { 0 };

    if (copy->hash)
        content_hash_result(copy->hash, hash);
    return XXH3_64bits_withSeed(hash, sizeof hash, copy->entry.version);
}

enum outcome
aside_keep(struct apply *apply, const struct proof *wrong, struct report *report)
{
    const struct change directory = { .kind = MKDIR,
        .path = ASIDE_DIRECTORY,
        .seq = apply->change.seq,
        .mode = ASIDE_MODE };
    enum outcome outcome;
    char *name;

    if (!(apply->store->kind->traits & KEEPS_OVER_RESTART))
        return DONE; /* no other program can change a place in memory */
    name = aside_name(apply->path, version_of_bytes(wrong));
    outcome = blocking_change(apply_place(apply), &directory, NULL, report);
    if (outcome == DONE)
        outcome = link_aside(apply, wrong, name, report);
    free(name);
    return explain(apply, "not the recorded version", outcome, report);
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
enum outcome
prove_job(struct apply *apply, struct report *report)
{
    struct proof copy = { .path = apply->to ? apply->to : apply->path, .owner = apply->path };
    const enum outcome outcome = apply->to
        ? prove_copy(apply_place(apply), &copy, &apply->wanted, report)
        : prove_primary(apply, &copy, report);
    struct report failure;

    if (is_wrong_copy(outcome, report) && aside_keep(apply, &copy, &failure) != DONE)
        *report = failure;
    proof_fini(&copy);
    return outcome;
}

/* The first byte shows that some backup has a right copy. `wrong` is NULL for a lost file. */
static enum outcome
begin_mend(struct apply *apply, const struct proof *wrong, struct report *report)
{
    enum outcome outcome;

    apply->is_mend = fingerprint_is_known(&apply->wanted);
    outcome = fetch_await(apply, apply->path, 1, report);
    if (outcome == DONE && wrong)
        outcome = aside_keep(apply, wrong, report);
    if (outcome == DONE)
        fetch_from_start(apply);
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

enum outcome
mend_job(struct apply *apply, struct report *report)
{
    const bool rewrites = !apply->compares;
    struct proof copy = { .path = apply->path };
    enum outcome outcome = prove_primary(apply, &copy, report);
    const bool is_sound = outcome == DONE || report->cause == CAUSE_CONFLICT;

    apply->change.kind = PUT;
    apply->compares = false;
    if (is_sound && rewrites)
        fetch_from_start(apply);
    else if (is_sound)
        outcome = report_set(report, REFUSED, CAUSE_ALREADY_EXISTS, "the file is not damaged");
    else if (is_wrong_copy(outcome, report))
        outcome = begin_mend(apply, &copy, report);
    else if (is_absent(outcome, report) && check_parents(apply, report) == DONE)
        outcome = begin_mend(apply, NULL, report);
    proof_fini(&copy);
    return outcome;
}

/* ---- the list ------------------------------------------------------------------------------ */

/* Each directory below an ID has one name. */
static void
report_file(const struct store *self, struct blocking place, const struct name *id)
{
    char *path = memory_print(ASIDE_DIRECTORY "/%s", id->name);
    struct entry entry = id->entry;
    struct names names = { 0 };
    struct report untold;

    while (entry.is_directory &&
        blocking_list(place, &(struct listing){ .path = path, .after = "", .limit = 1 }, &names,
            &untold) == DONE &&
        names.count > 0 && !path_flaw(view_of(path))) {
        char *below = memory_print("%s/%s", path, names.at->name);

        free(path);
        path = below;
        entry = names.at->entry;
    }
    if (!entry.is_directory && !path_flaw(view_of(path)))
        send_aside(self, path, entry.size);
    names_free(&names);
    free(path);
}

static enum outcome
list_job(struct fiber *fiber, void *store, void *arg, struct report *report)
{
    const struct store *self = store;
    const struct blocking place = { self->kind, self->backend, fiber };
    const struct listing listing = { .path = ASIDE_DIRECTORY, .limit = PAGE_NAMES };
    struct names ids = { .has_more = true };

    (void) arg;
    while (ids.has_more && blocking_list(place, &listing, &ids, report) == DONE)
        for (size_t i = 0; i < ids.count && !fiber_is_cancelled(fiber); i++)
            report_file(self, place, &ids.at[i]);
    names_free(&ids);
    return DONE;
}

/* The catalog may have lost its list, in a crash or with the primary. */
void
asides_report(struct store *self)
{
    if (self->kind->traits & KEEPS_OVER_RESTART)
        fiber_start(&self->fibers, list_job, NULL, NULL);
}
