/*
 * Kept content: a backup holds the content of a redirected file instead of the primary.
 *
 *     APPLY_KEEP   path ──the recorded hash?──▶ linked to /.knarr-kept/NAME
 *                  without a name, only size, time and encryption are checked
 *     a fetch      that names content which this backup keeps:
 *                  /.knarr-kept/NAME ──linked──▶ path
 *     APPLY_SWEEP  removes kept content that is no longer needed
 *
 * The name identifies the change that wrote the content, so a name always means the same content.
 * Changes of paths do not affect kept content.
 */

#include "actors/place/place.h"
#include "actors/store/store_internal.h"

#include "backends/request.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>

enum { PAGE_NAMES = 256 };

/* Renew the file's encryption key, if the backend can. A missing file needs no key. */
static bool
renew(const struct apply *apply, const char *path)
{
    const struct store *self = apply->store;
    struct report report;

    return self->kind->renew &&
        (self->kind->renew(self->backend, apply->fiber, path, apply->path, &report) == DONE ||
            report.cause == CAUSE_NOT_FOUND);
}

/*
 * Is the file encrypted as a new file would be, if necessary after a renewal? The kept content is a
 * separate file if the path got a different mode.
 */
static bool
is_well_encrypted(const struct apply *apply, const struct entry *entry)
{
    char stored[KEPT_PATH_BYTES];

    if (entry->is_odd && !renew(apply, apply->path))
        return false;
    kept_path(stored, apply->change.content_id);
    return apply->change.content_id == 0 || renew(apply, stored);
}

enum outcome
keep_job(struct apply *apply, struct report *report)
{
    const struct store *self = apply->store;
    const struct entry expected = { .size = apply->change.size,
        .mtime_ns = apply->change.mtime_ns,
        .has_no_mode = true };
    struct lookup here = { .path = apply->path, .wants_odd = !apply->to };
    enum outcome outcome;

    if (apply->to && self->marker && place_is_fleeting(self->marker->id))
        return report_set(report, REFUSED, CAUSE_UNSUPPORTED,
            "%s: what is there is gone when its worker ends, so the primary keeps %s",
            self->opened.name, path_excerpt(apply->path).text);
    outcome = blocking_lookup(apply_place(apply), &here, report);
    if (outcome != DONE)
        return outcome;
    if (fingerprint_is_known(&apply->wanted) && !entry_difference(&here.entry, &expected))
        outcome = apply_prove(apply, apply->path, report);
    if (outcome != DONE && !is_wrong_copy(outcome, report))
        return outcome;
    if (outcome != DONE || (!apply->to && !is_well_encrypted(apply, &here.entry)) ||
        entry_difference(&here.entry, &expected))
        return report_set(report, REFUSED,
            here.entry.is_directory && !apply->to ? CAUSE_IS_A_DIRECTORY : CAUSE_CONFLICT,
            "%s: %s is not what the primary has", self->opened.name,
            path_excerpt(apply->path).text);
    if (!apply->to)
        return DONE;
    apply->change.kind = LINK;
    return blocking_change(apply_place(apply), &apply->change, NULL, report);
}

enum outcome
link_kept_job(struct apply *apply, struct report *report)
{
    char stored[KEPT_PATH_BYTES];
    struct change change = { .kind = LINK,
        .path = stored,
        .to = apply->path,
        .seq = apply->change.seq,
        .mode = apply->change.mode };
    enum outcome outcome;

    kept_path(stored, apply->content_id);
    outcome = apply_prove(apply, stored, report);
    if (outcome == DONE || report->cause == CAUSE_PERMISSION_DENIED) /* a mode without read bits */
        outcome = blocking_change(apply_place(apply), &change, NULL, report);
    if (is_absent(outcome, report) || is_wrong_copy(outcome, report)) {
        apply->has_none_kept = true;
        fetch_from_start(apply);
    }
    if (outcome != DONE)
        return outcome;
    change.kind = CHMOD;
    change.path = apply->path;
    return blocking_change(apply_place(apply), &change, NULL, report);
}

/* ---- metadata files beside the files ------------------------------------------------ */

/* The directory may have been removed since the note was planned. */
enum outcome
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

/* ---- content that is no longer needed ------------------------------------------------- */

static int
compare_ids(const void *one, const void *other)
{
    uint64_t a, b;

    memcpy(&a, one, sizeof a);
    memcpy(&b, other, sizeof b);
    return a < b ? -1 : a > b;
}

static enum outcome
sweep_name(struct apply *apply, const char *name, struct report *report)
{
    const struct view wanted = body_view(&apply->body);
    char *end, path[KEPT_PATH_BYTES];
    const uint64_t content_id = strtoull(name, &end, 16);
    const uint64_t latest =
        content_id < CONTENT_ID_GENERATED ? apply->change.size : apply->change.mtime_ns;

    if (*end != '\0' || content_id == 0 || content_id > latest ||
        (wanted.length > 0 &&
            bsearch(&content_id, wanted.at, wanted.length / sizeof content_id, sizeof content_id,
                compare_ids)))
        return DONE;
    kept_path(path, content_id);
    return blocking_change(apply_place(apply),
        &(struct change){ .kind = REMOVE, .path = path, .seq = apply->change.seq }, NULL, report);
}

/*
 * The journal removes kept content that it knows to be unused. A crash may lose this knowledge, so
 * at every start the journal sends the ids that are still needed, in ascending order. The sweep
 * removes all other content that existed at that moment: up to a seq, or, for generated ids, up to
 * a time.
 */
enum outcome
sweep_job(struct apply *apply, struct report *report)
{
    char directory[KEPT_PATH_BYTES];
    struct names names = { .has_more = true };
    enum outcome outcome = DONE;

    kept_path(directory, 0);
    directory[path_parent(view_of(directory)).length] = '\0';
    while (outcome == DONE && names.has_more) {
        outcome = blocking_list(apply_place(apply),
            &(struct listing){ .path = directory, .limit = PAGE_NAMES }, &names, report);
        if (outcome != DONE && report->cause == CAUSE_NOT_FOUND)
            outcome = DONE;
        for (size_t i = 0; i < names.count && outcome == DONE; i++)
            outcome = sweep_name(apply, names.at[i].name, report);
    }
    names_free(&names);
    return outcome;
}
