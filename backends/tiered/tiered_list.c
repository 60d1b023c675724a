/*
 * One page of a listing: the wrapped kind's entries and the stubs, merged by name.
 *
 * The list of stubs has at least as many names as the page, or all stubs. No name of the wrapped
 * kind is therefore reported before a stub that sorts earlier.
 *
 * If the wrapped kind ends at once, the stubs are frozen during the listing. Otherwise, the stubs
 * are listed before and after. A file whose content leaves is then stored or a stub, and a file
 * whose content comes back was a stub before.
 */
#include "backends/tiered/tiered_internal.h"

#include "backends/request.h"
#include "base/memory.h"
#include "base/names/path.h"

#include <string.h>
#include <utlist.h>

/* In order of precedence: for equal names, the earlier list wins. */
enum source { STUBS_AFTER, HERE, STUBS_BEFORE, SOURCES };

struct merging {
    struct listing listing; /* first; lists the wrapped kind */
    struct listing *outer;
    struct backend *place;
    struct names names[SOURCES];
    struct merging *prev, *next;
};

static bool
ends_at_once(const struct backend *self)
{
    return self->kind->traits & ENDS_AT_ONCE;
}

static void
merging_free(struct merging *merging)
{
    DL_DELETE(merging->place->mergings, merging);
    for (size_t i = 0; i < SOURCES; i++)
        names_free(&merging->names[i]);
    free(merging);
}

void
mergings_forget(struct backend *self)
{
    while (self->mergings)
        merging_free(self->mergings);
}

static void
on_found(struct listing *listing, const char *name, const struct entry *entry)
{
    names_add(&((struct merging *) listing)->names[HERE], name, entry);
}

/* The smallest name at the current positions of the lists. NULL: all lists are exhausted. */
static const char *
first_name(const struct merging *merging, const size_t at[SOURCES])
{
    const char *first = NULL;

    for (size_t i = 0; i < SOURCES; i++) {
        const struct names *names = &merging->names[i];

        if (at[i] < names->count && (!first || strcmp(names->at[at[i]].name, first) < 0))
            first = names->at[at[i]].name;
    }
    return first;
}

/* Skip the name in each list. A stored directory wins over a directory that stubs imply. */
static const struct entry *
take(const struct merging *merging, size_t at[SOURCES], const char *name)
{
    const struct entry *taken = NULL;

    for (size_t i = 0; i < SOURCES; i++) {
        const struct names *names = &merging->names[i];

        if (at[i] == names->count || strcmp(names->at[at[i]].name, name) != 0)
            continue;
        if (!taken || (i == HERE && taken->is_directory))
            taken = &names->at[at[i]].entry;
        at[i]++;
    }
    return taken;
}

/*
 * Report the names; true if more remain. If the wrapped kind has more pages, stop after its last
 * name, because its next names are unknown.
 */
static bool
tell(const struct merging *merging)
{
    struct listing *outer = merging->outer;
    size_t at[SOURCES] = { 0 };
    const char *name;

    for (size_t told = 0; (name = first_name(merging, at)); told++) {
        if (told == outer->limit ||
            (merging->listing.has_more && at[HERE] == merging->names[HERE].count))
            return true;
        outer->found(outer, name, take(merging, at, name));
    }
    return merging->listing.has_more || merging->names[STUBS_AFTER].has_more ||
        merging->names[STUBS_BEFORE].has_more;
}

static void
on_ended(struct listing *listing, enum outcome outcome, const struct report *report)
{
    struct merging *merging = (struct merging *) listing;
    const struct backend *self = merging->place;
    struct listing *outer = merging->outer;
    struct entry made;

    if (outcome != DONE && report->cause == CAUSE_NOT_FOUND &&
        stubs_make_directory(self, outer->path, &made)) {
        outcome = DONE;
        listing->has_more = false;
    }
    if (outcome == DONE)
        stubs_list(self, outer->path, outer->after, outer->limit, &merging->names[STUBS_AFTER]);
    outer->has_more = outcome == DONE && tell(merging);
    if (ends_at_once(self))
        stubs_release();
    merging_free(merging);
    outer->ended(outer, outcome, report);
}

/* Is there a stub at the path or at a parent? */
static bool
ends_in_a_stub(const struct backend *self, const char *path)
{
    char above[PATH_BYTES_MAX + 1];
    struct entry stub;

    for (struct view at = view_of(path); at.length > 1; at = path_parent(at)) {
        memcpy(above, at.at, at.length);
        above[at.length] = '\0';
        if (stub_find(self, above, &stub))
            return true;
    }
    return false;
}

void
tiered_list(struct backend *self, struct listing *listing)
{
    struct merging *merging;
    struct report report;

    if (ends_in_a_stub(self, listing->path)) {
        listing->has_more = false;
        report_set(&report, REFUSED, CAUSE_NOT_A_DIRECTORY, "%s: %s is not a directory", self->name,
            path_excerpt(listing->path).text);
        listing->ended(listing, REFUSED, &report);
        return;
    }
    merging = memory_new(sizeof *merging);
    merging->listing = *listing;
    merging->listing.found = on_found;
    merging->listing.ended = on_ended;
    merging->outer = listing;
    merging->place = self;
    DL_APPEND(self->mergings, merging);
    if (ends_at_once(self))
        stubs_hold();
    else
        stubs_list(self, listing->path, listing->after, listing->limit,
            &merging->names[STUBS_BEFORE]);
    self->kind->list(self->here, &merging->listing);
}
