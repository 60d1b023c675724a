/*
 * Kept content: a backup holds the content of a redirected file instead of the primary.
 *
 *     APPLY_KEEP   path ──same size and time?──▶ linked to /.knarr-kept/NAME
 *                  without a name, the file is only checked
 *     a fetch      that names content which this backup keeps:
 *                  /.knarr-kept/NAME ──linked──▶ path
 *
 * The name identifies the change that wrote the content, so a name always means the same content.
 * Changes of paths do not affect kept content.
 */

#include "actors/place/place.h"
#include "actors/store/store_internal.h"

#include "backends/request.h"

#include <inttypes.h>
#include <stdio.h>

/* Renew the file's encryption key, if the backend can. A missing file needs no key. */
static bool
renew(const struct apply *apply, const char *path)
{
    const struct store *self = apply->store;
    struct report report;

    return self->kind->renew &&
        (self->kind->renew(self->backend, path, apply->path, &report) == DONE ||
            report.cause == CAUSE_NOT_FOUND);
}

/*
 * Is the file encrypted as a new file would be, if necessary after a renewal? The kept content is a
 * separate file if the path got a different mode.
 */
static bool
is_well_sealed(const struct apply *apply, const struct entry *entry)
{
    char kept[KEPT_PATH_BYTES];

    if (entry->is_odd && !renew(apply, apply->path))
        return false;
    kept_path(kept, apply->change.kept);
    return apply->change.kept == 0 || renew(apply, kept);
}

static void
on_looked(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    struct apply *apply =
        (struct apply *) (void *) ((char *) lookup - offsetof(struct apply, lookup));
    const struct entry *entry = &lookup->entry;
    struct report other;
    const bool is_odd = outcome == DONE && !apply->to && !is_well_sealed(apply, entry);
    const struct entry expected = { .size = apply->change.size,
        .mtime_ns = apply->change.mtime_ns,
        .has_no_mode = true };

    if (outcome == DONE && (entry_difference(entry, &expected) || is_odd)) {
        const bool tells = entry->is_directory && !apply->to;

        outcome = report_set(&other, REFUSED, tells ? CAUSE_IS_A_DIRECTORY : CAUSE_CONFLICT,
            "%s: %s is not what the primary has", apply->store->opened.name,
            path_excerpt(apply->path).text);
        report = &other;
    }
    if (outcome != DONE || !apply->to) {
        apply_end(apply, outcome, report);
        return;
    }
    apply->change.kind = LINK;
    apply_begin(apply);
}

void
keep_start(struct apply *apply)
{
    const struct store *self = apply->store;
    struct report report;

    if (apply->to && self->marker && place_is_fleeting(self->marker->id)) {
        report_set(&report, REFUSED, CAUSE_UNSUPPORTED,
            "%s: what is there is gone when its worker ends, so the primary keeps %s",
            self->opened.name, path_excerpt(apply->path).text);
        apply_end(apply, REFUSED, &report);
        return;
    }
    apply->lookup =
        (struct lookup){ .path = apply->path, .wants_odd = !apply->to, .ended = on_looked };
    self->kind->lookup(self->backend, &apply->lookup);
}

/* ---- metadata files beside the files ------------------------------------------------ */

/* The directory may have been removed since the note was planned. */
static void
on_parent(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    struct apply *apply =
        (struct apply *) (void *) ((char *) lookup - offsetof(struct apply, lookup));
    bool is_gone = (outcome == DONE && !lookup->entry.is_directory) ||
        (outcome != DONE &&
            (report->cause == CAUSE_NOT_FOUND || report->cause == CAUSE_NOT_A_DIRECTORY));

    free((char *) (uintptr_t) lookup->path);
    apply->change.kind = PUT;
    if (outcome != DONE || is_gone)
        apply_end(apply, is_gone ? DONE : outcome, report);
    else if (apply_begin(apply))
        apply_give(apply, &apply->body);
}

void
note_start(struct apply *apply)
{
    apply->lookup = (struct lookup){
        .path = view_dup(path_parent(view_of(apply->path))),
        .ended = on_parent,
    };
    apply->store->kind->lookup(apply->store->backend, &apply->lookup);
}

/* ---- content that is already kept ----------------------------------------------------- */

static void
on_mode_set(struct change *link, enum outcome outcome, const struct report *report)
{
    apply_end((struct apply *) (void *) ((char *) link - offsetof(struct apply, link)), outcome,
        report);
}

static void
on_linked(struct change *link, enum outcome outcome, const struct report *report)
{
    struct apply *apply = (struct apply *) (void *) ((char *) link - offsetof(struct apply, link));

    if (outcome == DONE) {
        apply->link.kind = CHMOD;
        apply->link.path = apply->path;
        apply->link.ended = on_mode_set;
        apply->store->kind->begin(apply->store->backend, &apply->link);
    } else if (report->cause == CAUSE_NOT_FOUND) {
        apply->has_none_kept = true;
        fetch_anew(apply);
    } else {
        apply_end(apply, outcome, report);
    }
}

void
keep_link(struct apply *apply, const struct message_chunk *m)
{
    kept_path(apply->kept, m->kept);
    apply->link = (struct change){
        .kind = LINK,
        .path = apply->kept,
        .to = apply->path,
        .seq = apply->change.seq,
        .mode = (uint32_t) m->mode,
        .ended = on_linked,
    };
    apply->store->kind->begin(apply->store->backend, &apply->link);
}
