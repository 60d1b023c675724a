/*
 * A comparison has found a path. Check whether the copy equals the primary's file, in the
 * attributes that the place can store.
 *
 *     FETCH of no bytes ──▶ CHUNK  equal copy        done
 *                                  different mode    set the mode
 *                                  different file    CONFLICT; the journal orders a copy
 *                                  newer file        EXTRA; the journal orders a second comparison
 *                                  newer, again      store_aside.c, and then CONFLICT
 *                                  gone on primary   done
 *
 * A client may just have renamed an older file to the path. Only the journal knows of that change,
 * so the first comparison sets nothing aside.
 */

#include "actors/store/store_internal.h"

#include "backends/request.h"
#include "base/memory.h"

#include <string.h>

static const char *
difference(const struct apply *apply)
{
    const struct change *there = &apply->change;
    const struct entry *here = &apply->lookup.entry;

    if (here->is_odd && !here->is_directory)
        return "sealed otherwise";
    return entry_difference(here,
        &(struct entry){ .is_directory = there->kind == MKDIR,
            .size = there->size,
            .mtime_ns = there->mtime_ns,
            .mode = there->mode });
}

/* Within the precision of the place's times. */
static bool
is_newer_here(const struct apply *apply)
{
    const struct entry *here = &apply->lookup.entry;
    const struct entry there = { .size = here->size,
        .mtime_ns = apply->change.mtime_ns,
        .has_no_mode = true };

    return apply->change.kind == PUT && !here->is_directory && here->mtime_ns > there.mtime_ns &&
        entry_difference(here, &there);
}

void
compare_differs(struct apply *apply)
{
    struct report report;

    report_set(&report, RETRY, CAUSE_CONFLICT, "%s: %s is not what the primary has",
        apply->store->opened.name, path_excerpt(apply->path).text);
    apply_end(apply, RETRY, &report);
}

static void
report_newer(struct apply *apply)
{
    const struct store *self = apply->store;
    struct report report;

    host_post(self->host, "journal",
        &(struct message){ .tag = EXTRA,
            .extra = { .store = self->number,
                .attempt = apply->change.seq,
                .path = view_of(apply->path),
                .is_newer = true } },
        NULL);
    report_set(&report, RETRY, CAUSE_BUSY, "%s: %s changed during a comparison", self->opened.name,
        path_excerpt(apply->path).text);
    apply_end(apply, RETRY, &report);
}

static void
set_mode(struct apply *apply)
{
    fetch_stop(apply);
    apply->change.kind = CHMOD;
    apply->change.hash = NULL;
    apply_begin(apply);
}

static void
on_compared(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    struct apply *apply =
        (struct apply *) (void *) ((char *) lookup - offsetof(struct apply, lookup));
    const bool is_nothing = outcome != DONE &&
        (report->cause == CAUSE_NOT_FOUND || report->cause == CAUSE_NOT_A_DIRECTORY);
    const char *differs = outcome == DONE ? difference(apply) : NULL;

    if (differs && strcmp(differs, "mode") == 0) {
        set_mode(apply);
        return;
    }
    if (!differs && !is_nothing) {
        apply_end(apply, outcome, report);
        return;
    }
    if (!differs || !is_newer_here(apply))
        compare_differs(apply);
    else if (apply->sets_aside)
        aside_start(apply);
    else
        report_newer(apply);
}

/* A file that was removed meanwhile, or is excluded, needs no copy. */
void
compare_heard(struct apply *apply, const struct message_chunk *m, const struct report *report)
{
    const bool is_directory = m->cause == CAUSE_IS_A_DIRECTORY;
    const bool is_gone = m->cause == CAUSE_NOT_FOUND || m->cause == CAUSE_NOT_A_DIRECTORY;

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
    apply->lookup = (struct lookup){ .path = apply->path,
        .wants_odd = apply->store->opened.sealed.keys != NULL,
        .ended = on_compared };
    apply->store->kind->lookup(apply->store->backend, &apply->lookup);
}

/* The time must be exact: in a place with coarse times, an older version could pass. */
static void
on_found(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    struct apply *apply =
        (struct apply *) (void *) ((char *) lookup - offsetof(struct apply, lookup));
    const struct entry *here = &lookup->entry;

    (void) report;
    if (outcome != DONE || here->is_directory || apply->found->are_unsupported ||
        here->size != apply->change.size || here->mtime_ns != apply->was_ns) {
        fetch_anew(apply);
        return;
    }
    apply->change.sets_attributes = true;
    set_mode(apply);
}

void
compare_for_attributes(struct apply *apply)
{
    apply->found = memory_new(sizeof *apply->found);
    apply->lookup =
        (struct lookup){ .path = apply->path, .attributes = apply->found, .ended = on_found };
    apply->store->kind->lookup(apply->store->backend, &apply->lookup);
}
