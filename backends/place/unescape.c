/*
 * A real name may look like an escaped one, so a rename is not always safe to repeat:
 *
 *     1. We rename "a!212B" to its real name "a!2B", and crash.
 *     2. The marker still says that names are escaped, so the next attempt goes on to "a+".
 *
 * So such names wait until the marker says that nothing is escaped. After a crash at that point they
 * keep their spelling, and the backup copies their files again.
 */
#include "backends/place/unescape.h"

#include "backends/place/place.h"
#include "base/bucket/escaping.h"

enum { PAGE_NAMES = 1000 };

struct unescaping {
    struct blocking place;
    const char *escaped;
    bool is_marked;   /* the marker has changed, so no rename will be repeated */
    bool has_waiting; /* names that wait for that */
    struct report *report;
};

/* Return true if `stored` is exactly how knarr escapes some other name, and give that name. */
static bool
find_real_name(const char *escaped, struct view stored, char name[NAME_BYTES_MAX + 1])
{
    char *spelled;
    bool is_exact;

    if (!escaping_read(escaped, stored, name) || view_is(stored, name))
        return false;
    spelled = escaping_write(escaped, name);
    is_exact = view_is(stored, spelled);
    free(spelled);
    return is_exact;
}

static enum outcome
unescape_name(struct unescaping *self, const char *directory, const char *path)
{
    char name[NAME_BYTES_MAX + 1], again[NAME_BYTES_MAX + 1], *to;
    enum outcome outcome;

    if (!find_real_name(self->escaped, path_name(view_of(path)), name))
        return DONE;
    if (!self->is_marked && find_real_name(self->escaped, view_of(name), again)) {
        self->has_waiting = true;
        return DONE;
    }
    to = memory_print("%s/%s", directory, name);
    outcome = blocking_lookup(self->place, &(struct lookup){ .path = to }, self->report);
    if (is_absent(outcome, self->report))
        outcome = blocking_change(self->place,
            &(struct change){ .kind = RENAME, .path = path, .to = to, .seq = 1 }, NULL,
            self->report);
    free(to);
    return outcome == REFUSED ? DONE : outcome; /* the disk cannot have that name */
}

/* Read all names first, because a later page might show a file again under its new name. */
static enum outcome
list_all(const struct unescaping *self, const char *path, struct names *all)
{
    const struct listing listing = { .path = path, .limit = PAGE_NAMES };
    struct names page = { .has_more = true };
    enum outcome outcome = DONE;

    while (outcome == DONE && page.has_more) {
        outcome = blocking_list(self->place, &listing, &page, self->report);
        for (size_t i = 0; i < page.count; i++)
            names_add(all, page.at[i].name, &page.at[i].entry);
    }
    names_free(&page);
    return outcome;
}

/*
 * `directory` is "" for the root. We go backwards, so that "a!2B" has become "a+" before "a!212B"
 * needs its name.
 */
static enum outcome
unescape_below(struct unescaping *self, const char *directory)
{
    struct names names = { .at = NULL };
    enum outcome outcome = list_all(self, *directory ? directory : "/", &names);

    for (size_t i = names.count; i-- > 0 && outcome == DONE;) {
        char *path = memory_print("%s/%s", directory, names.at[i].name);

        if (names.at[i].entry.is_directory && !path_flaw(view_of(path)) &&
            !path_is_internal(view_of(path)))
            outcome = unescape_below(self, path);
        if (outcome == DONE)
            outcome = unescape_name(self, directory, path);
        free(path);
    }
    names_free(&names);
    return outcome;
}

static enum outcome
unescape_all(struct unescaping *self)
{
    const enum outcome outcome = unescape_below(self, "");

    return outcome == DONE ? blocking_flush(self->place, self->report) : outcome;
}

static enum outcome
mark_unescaped(struct unescaping *self, const struct marker *found)
{
    struct marker marker = *found;
    enum outcome outcome;

    marker_set_escaped(&marker, "");
    outcome = marker_write(self->place.kind, self->place.backend, &marker, self->report);
    self->is_marked = true;
    return outcome == DONE ? blocking_flush(self->place, self->report) : outcome;
}

enum outcome
place_unescape(const struct backend_kind *kind, const struct backend_args *args,
    const struct marker *marker, struct report *report)
{
    struct unescaping self = { { .kind = kind }, marker->escaped, .report = report };
    struct backend_args synced = *args;
    enum outcome outcome;

    synced.never_tears = true; /* a power cut must leave the old or the new marker */
    outcome = kind->open(&self.place.backend, &synced, report);
    if (outcome != DONE)
        return outcome;
    outcome = place_lock(kind, self.place.backend, args, report);
    if (outcome == DONE)
        outcome = unescape_all(&self);
    if (outcome == DONE)
        outcome = mark_unescaped(&self, marker);
    if (outcome == DONE && self.has_waiting)
        outcome = unescape_all(&self);
    kind->close(&self.place.backend);
    return outcome;
}
