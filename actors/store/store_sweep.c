/*
 * Removes kept content that is no longer needed.
 *
 * The journal removes kept content that it knows to be unused. A crash may lose this knowledge, so
 * at every start the journal sends the ids that are still needed, in ascending order. The sweep
 * removes all other content that existed at that moment: up to a seq, or, for made-up ids, up to a
 * time.
 */

#include "actors/store/store_internal.h"

#include "base/memory.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PAGE_NAMES = 256 };

struct sweep {
    struct listing listing; /* first: the backend hands back a pointer to it */
    struct change removal;
    struct apply *apply;
    uint64_t found[PAGE_NAMES]; /* ids of this page to remove */
    size_t found_count;
    char after[KEPT_PATH_BYTES], path[KEPT_PATH_BYTES], directory[KEPT_PATH_BYTES];
    bool is_stepping, may_step; /* a loop instead of deep recursion */
    bool *has_ended;
};

static void go_on(struct sweep *);

static int
compare(const void *one, const void *other)
{
    uint64_t a, b;

    memcpy(&a, one, sizeof a);
    memcpy(&b, other, sizeof b);
    return a < b ? -1 : a > b;
}

static bool
is_wanted(const struct sweep *sweep, uint64_t kept)
{
    struct view wanted = body_view(&sweep->apply->body);
    uint64_t latest =
        kept < KEPT_MADE_UP ? sweep->apply->change.size : sweep->apply->change.mtime_ns;

    return kept > latest ||
        (wanted.length > 0 &&
            bsearch(&kept, wanted.at, wanted.length / sizeof kept, sizeof kept, compare));
}

static void
on_found(struct listing *listing, const char *name, const struct entry *entry)
{
    struct sweep *sweep = (struct sweep *) listing;
    char *end;
    uint64_t kept = strtoull(name, &end, 16);

    (void) entry;
    snprintf(sweep->after, sizeof sweep->after, "%.32s", name);
    if (*end == '\0' && kept > 0 && !is_wanted(sweep, kept) && sweep->found_count < PAGE_NAMES)
        sweep->found[sweep->found_count++] = kept;
}

static void
end(struct sweep *sweep, enum outcome outcome, const struct report *report)
{
    struct apply *apply = sweep->apply;

    if (sweep->has_ended)
        *sweep->has_ended = true;
    free(sweep);
    apply_end(apply, outcome, report);
}

static void
on_listed(struct listing *listing, enum outcome outcome, const struct report *report)
{
    const struct report fine = { .cause = CAUSE_NONE };

    if (outcome == DONE)
        go_on((struct sweep *) listing);
    else if (report->cause == CAUSE_NOT_FOUND)
        end((struct sweep *) listing, DONE, &fine);
    else
        end((struct sweep *) listing, outcome, report);
}

static void
on_removed(struct change *removal, enum outcome outcome, const struct report *report)
{
    struct sweep *sweep =
        (struct sweep *) (void *) ((char *) removal - offsetof(struct sweep, removal));

    if (outcome == DONE)
        go_on(sweep);
    else
        end(sweep, outcome, report);
}

static void
list(struct sweep *sweep)
{
    sweep->listing = (struct listing){
        .path = sweep->directory,
        .after = sweep->after,
        .limit = PAGE_NAMES,
        .found = on_found,
        .ended = on_listed,
    };
    sweep->apply->store->kind->list(sweep->apply->store->backend, &sweep->listing);
}

/* Remove the page's unused content, one id at a time. Then list the next page. */
static void
step(struct sweep *sweep)
{
    const struct report fine = { .cause = CAUSE_NONE };
    const struct store *store = sweep->apply->store;

    if (sweep->found_count > 0) {
        kept_path(sweep->path, sweep->found[--sweep->found_count]);
        sweep->removal = (struct change){
            .kind = REMOVE,
            .path = sweep->path,
            .seq = sweep->apply->change.seq,
            .ended = on_removed,
        };
        store->kind->begin(store->backend, &sweep->removal);
    } else if (sweep->listing.has_more) {
        list(sweep);
    } else {
        end(sweep, DONE, &fine);
    }
}

static void
go_on(struct sweep *sweep)
{
    bool has_ended = false;

    sweep->may_step = true;
    if (sweep->is_stepping)
        return;
    sweep->is_stepping = true;
    sweep->has_ended = &has_ended;
    while (!has_ended && sweep->may_step) {
        sweep->may_step = false;
        step(sweep);
    }
    if (has_ended)
        return;
    sweep->is_stepping = false;
    sweep->has_ended = NULL;
}

void
sweep_start(struct apply *apply)
{
    struct sweep *sweep = memory_new(sizeof *sweep);

    sweep->apply = apply;
    sweep->listing.has_more = true;
    kept_path(sweep->path, 0);
    snprintf(sweep->directory, sizeof sweep->directory, "%.*s",
        VIEW(path_parent(view_of(sweep->path))));
    go_on(sweep);
}
