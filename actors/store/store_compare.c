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

    return apply->change.kind == PUT && !here->is_directory && here->mtime_ns > there.mtime_ns &&
        entry_difference(here, &there);
}

static enum outcome
report_newer(struct apply *apply, struct report *report)
{
    const struct store *self = apply->store;

    host_post(self->host, "journal",
        &(struct message){ .tag = EXTRA,
            .extra = { .store = self->number,
                .attempt = apply->change.seq,
                .path = view_of(apply->path),
                .is_newer = true } },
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
compare_job(struct apply *apply, struct report *report)
{
    struct lookup here = { .path = apply->path,
        .wants_odd = apply->store->opened.encrypted.keys != NULL };
    enum outcome outcome = blocking_lookup(apply_place(apply), &here, report);
    const char *differs = outcome == DONE ? difference(apply, &here.entry) : NULL;

    if (!differs && !is_absent(outcome, report))
        return outcome;
    if (differs && strcmp(differs, "mode") == 0)
        return set_mode(apply, report);
    if (differs && is_newer_here(apply, &here.entry)) {
        outcome = apply->sets_aside ? aside_keep(apply, &here.entry, report)
                                    : report_newer(apply, report);
        if (outcome != DONE)
            return outcome;
    }
    return report_set(report, RETRY, CAUSE_CONFLICT, "%s: %s is not what the primary has",
        apply->store->opened.name, path_excerpt(apply->path).text);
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
    apply_run(apply, compare_job);
}

/* The time must be exact: in a place with coarse times, an older version could pass. */
enum outcome
attributes_job(struct apply *apply, struct report *report)
{
    struct attributes found;
    struct lookup here = { .path = apply->path, .attributes = &found };

    if (blocking_lookup(apply_place(apply), &here, report) != DONE || here.entry.is_directory ||
        found.are_unsupported || here.entry.size != apply->change.size ||
        here.entry.mtime_ns != apply->was_ns) {
        fetch_from_start(apply);
        return DONE;
    }
    apply->change.sets_attributes = true;
    return set_mode(apply, report);
}
