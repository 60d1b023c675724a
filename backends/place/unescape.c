#include "backends/place/unescape.h"

#include "backends/place/place.h"
#include "base/bucket/escaping.h"

enum { PAGE_NAMES = 1000 };

struct unescaping {
    struct blocking place;
    const char *escaped;
    struct report *report;
};

/* Rename an entry of a directory, if knarr's escaping of some name gives exactly this name. */
static enum outcome
unescape_name(const struct unescaping *self, const char *directory, const char *path)
{
    const struct view stored = path_name(view_of(path));
    char name[NAME_BYTES_MAX + 1], *spelled, *to;
    enum outcome outcome = DONE;

    if (!escaping_read(self->escaped, stored, name) || view_is(stored, name))
        return DONE;
    spelled = escaping_write(self->escaped, name);
    to = memory_print("%s/%s", directory, name);
    if (view_is(stored, spelled) &&
        is_absent(blocking_lookup(self->place, &(struct lookup){ .path = to }, self->report),
            self->report))
        outcome = blocking_change(self->place,
            &(struct change){ .kind = RENAME, .path = path, .to = to, .seq = 1 }, NULL,
            self->report);
    free(spelled);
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
unescape_below(const struct unescaping *self, const char *directory)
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

enum outcome
place_unescape(const struct backend_kind *kind, const struct backend_args *args,
    const char *escaped, struct report *report)
{
    struct unescaping self = { { .kind = kind }, escaped, report };
    enum outcome outcome = kind->open(&self.place.backend, args, report);

    if (outcome != DONE)
        return outcome;
    outcome = place_lock(kind, self.place.backend, args, report);
    if (outcome == DONE)
        outcome = unescape_below(&self, "");
    if (outcome == DONE)
        outcome = blocking_flush(self.place, report);
    kind->close(&self.place.backend);
    return outcome;
}
