#include "backends/backend.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <assert.h>
#include <stdio.h>

#define KIND(kind, ...) extern const struct backend_kind backend_##kind;
#include "backends/kinds.def"

enum { ALIASES_MAX = 4, PAGE_NAMES = 1000 };

static const struct {
    const struct backend_kind *kind;
    const char *aliases[ALIASES_MAX];
} kinds[] = {
#define KIND(kind, ...) { &backend_##kind, { __VA_ARGS__ } },
#include "backends/kinds.def"
};

const struct backend_kind *
backend_kind_find(const char *name)
{
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
        for (size_t k = 0; k < ALIASES_MAX && kinds[i].aliases[k]; k++)
            if (strcmp(kinds[i].aliases[k], name) == 0)
                return kinds[i].kind;
    return NULL;
}

static const char *const change_names[CHANGE_KINDS] = {
    [PUT] = "put",
    [MKDIR] = "mkdir",
    [REMOVE] = "remove",
    [REMOVE_TREE] = "remove_tree",
    [RENAME] = "rename",
    [LINK] = "link",
    [CHMOD] = "chmod",
    [STUB] = "stub",
};

const char *
change_name(enum change_kind kind)
{
    return (unsigned) kind < CHANGE_KINDS ? change_names[kind] : "?";
}

struct looking {
    struct lookup lookup; /* must be first: the callback casts the pointer */
    enum outcome outcome;
    struct report *report;
    bool has_ended;
};

static void
on_looked(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    struct looking *looking = (struct looking *) lookup;

    looking->outcome = outcome;
    looking->has_ended = true;
    if (outcome != DONE)
        *looking->report = *report;
}

static enum outcome
look(const struct backend_kind *kind, struct backend *backend, struct lookup lookup,
    struct entry *entry, struct report *report)
{
    struct looking looking = { .lookup = lookup, .report = report };

    looking.lookup.ended = on_looked;
    kind->lookup(backend, &looking.lookup);
    assert(looking.has_ended);
    *entry = looking.lookup.entry;
    return looking.outcome;
}

enum outcome
backend_look(const struct backend_kind *kind, struct backend *backend, const char *path,
    struct entry *entry, struct report *report)
{
    return look(kind, backend, (struct lookup){ .path = path }, entry, report);
}

enum outcome
backend_look_closely(const struct backend_kind *kind, struct backend *backend, const char *path,
    struct entry *entry, struct report *report)
{
    return look(kind, backend, (struct lookup){ .path = path, .wants_odd = true }, entry, report);
}

enum outcome
backend_describe(const struct backend_kind *kind, struct backend *backend, const char *path,
    struct entry *entry, struct attributes *attributes, struct report *report)
{
    if (attributes) {
        attributes->length = 0;
        attributes->are_unsupported = false;
    }
    return look(kind, backend, (struct lookup){ .path = path, .attributes = attributes }, entry,
        report);
}

struct doing {
    struct change change; /* must be first */
    enum outcome outcome;
    struct report *report;
    bool has_ended;
};

static void
on_done(struct change *change, enum outcome outcome, const struct report *report)
{
    struct doing *doing = (struct doing *) change;

    doing->outcome = outcome;
    doing->has_ended = true;
    if (outcome != DONE)
        *doing->report = *report;
}

enum outcome
backend_do(const struct backend_kind *kind, struct backend *backend, const struct change *change,
    const void *content, struct report *report)
{
    struct doing doing = { .change = *change, .report = report };

    doing.change.ended = on_done;
    doing.change.consumed = NULL;
    kind->begin(backend, &doing.change);
    if (!doing.has_ended)
        kind->write(backend, &doing.change, content, (size_t) change->size);
    assert(doing.has_ended);
    return doing.outcome;
}

struct fetching {
    struct reading reading; /* must be first */
    enum outcome outcome;
    struct report *report;
    bool has_ended;
};

static void
on_read(struct reading *reading, enum outcome outcome, const struct report *report)
{
    struct fetching *fetching = (struct fetching *) reading;

    fetching->outcome = outcome;
    fetching->has_ended = true;
    if (outcome != DONE)
        *fetching->report = *report;
}

enum outcome
backend_read(const struct backend_kind *kind, struct backend *backend, struct reading *reading,
    struct report *report)
{
    struct fetching fetching = { .reading = *reading, .report = report };

    fetching.reading.ended = on_read;
    kind->read(backend, &fetching.reading);
    assert(fetching.has_ended);
    *reading = fetching.reading;
    return fetching.outcome;
}

struct gathering {
    struct listing listing; /* must be first */
    bool (*found)(void *, const char *, const struct entry *);
    void *context;
    char after[NAME_BYTES_MAX + 1];
    bool wants_more, has_ended;
    enum outcome outcome;
    struct report *report;
};

static void
on_found(struct listing *listing, const char *name, const struct entry *entry)
{
    struct gathering *gathering = (struct gathering *) listing;

    snprintf(gathering->after, sizeof gathering->after, "%s", name);
    if (gathering->wants_more)
        gathering->wants_more = gathering->found(gathering->context, name, entry);
}

static void
on_listed(struct listing *listing, enum outcome outcome, const struct report *report)
{
    struct gathering *gathering = (struct gathering *) listing;

    gathering->outcome = outcome;
    gathering->has_ended = true;
    if (outcome != DONE)
        *gathering->report = *report;
}

enum outcome
backend_each(const struct backend_kind *kind, struct backend *backend, const char *path,
    bool (*found)(void *context, const char *name, const struct entry *), void *context,
    struct report *report)
{
    struct gathering gathering = {
        .found = found,
        .context = context,
        .wants_more = true,
        .report = report,
    };

    do {
        gathering.has_ended = false;
        gathering.listing = (struct listing){
            .path = path,
            .after = gathering.after,
            .limit = PAGE_NAMES,
            .found = on_found,
            .ended = on_listed,
        };
        kind->list(backend, &gathering.listing);
        assert(gathering.has_ended);
    } while (gathering.outcome == DONE && gathering.listing.has_more && gathering.wants_more);
    return gathering.outcome;
}

void
backend_args_keep(struct backend_args *kept, const struct backend_args *given)
{
    const char *place = given->place ? given->place : "";

    *kept = *given;
    kept->name = memory_copy(given->name, strlen(given->name));
    kept->place = memory_copy(place, strlen(place));
    bucket_hold(kept->bucket);
    keys_hold(kept->sealed.keys);
}

void
backend_args_drop(struct backend_args *kept)
{
    free((char *) (uintptr_t) kept->name);
    free((char *) (uintptr_t) kept->place);
    bucket_free(&kept->bucket);
    keys_free(&kept->sealed.keys);
}
