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
#include "base/names/path.h"

#include <string.h>

/* In order of precedence: for equal names, the earlier list wins. */
enum source { STUBS_AFTER, HERE, STUBS_BEFORE, SOURCES };

/* The smallest name at the current positions of the lists. NULL: all lists are exhausted. */
static const char *
first_name(const struct names lists[SOURCES], const size_t at[SOURCES])
{
    const char *first = NULL;

    for (size_t i = 0; i < SOURCES; i++) {
        const struct names *names = &lists[i];

        if (at[i] < names->count && (!first || strcmp(names->at[at[i]].name, first) < 0))
            first = names->at[at[i]].name;
    }
    return first;
}

/* Skip the name in each list. A stored directory wins over a directory that stubs imply. */
static const struct entry *
take(const struct names lists[SOURCES], size_t at[SOURCES], const char *name)
{
    const struct entry *taken = NULL;

    for (size_t i = 0; i < SOURCES; i++) {
        const struct names *names = &lists[i];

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
emit_page(const struct names lists[SOURCES], struct listing *listing)
{
    size_t at[SOURCES] = { 0 };
    const char *name;

    for (size_t told = 0; (name = first_name(lists, at)); told++) {
        if (told == listing->limit || (lists[HERE].has_more && at[HERE] == lists[HERE].count))
            return true;
        listing->found(listing, name, take(lists, at, name));
    }
    return lists[HERE].has_more || lists[STUBS_AFTER].has_more || lists[STUBS_BEFORE].has_more;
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

static enum outcome
list(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    const struct backend *self = owner;
    struct listing *listing = arg;
    struct names lists[SOURCES] = { 0 };
    enum outcome outcome;
    struct entry made;

    listing->has_more = false;
    if (fiber)
        stubs_list(self, listing->path, listing->after, listing->limit, &lists[STUBS_BEFORE]);
    else
        stubs_hold();
    if (ends_in_a_stub(self, listing->path))
        outcome = report_set(report, REFUSED, CAUSE_NOT_A_DIRECTORY, "%s: %s is not a directory",
            self->name, path_excerpt(listing->path).text);
    else
        outcome = blocking_list(tiered_here(self, fiber), listing, &lists[HERE], report);
    if (outcome != DONE && report->cause == CAUSE_NOT_FOUND &&
        stubs_make_directory(self, listing->path, &made))
        outcome = DONE;
    if (outcome == DONE)
        stubs_list(self, listing->path, listing->after, listing->limit, &lists[STUBS_AFTER]);
    if (!fiber)
        stubs_release();
    listing->has_more = outcome == DONE && emit_page(lists, listing);
    for (size_t i = 0; i < SOURCES; i++)
        names_free(&lists[i]);
    return outcome;
}

void
tiered_list(struct backend *self, struct listing *listing)
{
    fiber_start(&self->fibers, list, blocking_list_ended, listing);
}
