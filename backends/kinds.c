#include "backends/backend.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <assert.h>
#include <stdio.h>

#define KIND(kind, ...) extern const struct backend_kind backend_##kind;
#include "backends/kinds.def"

enum { ALIASES_MAX = 4, DESCRIPTORS = 8, PAGE_NAMES = 1000 };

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

/* ---- waiting for a request ------------------------------------------------------------------ */

void
backend_turn(const struct backend_kind *kind, struct backend *backend)
{
    struct pollfd fds[DESCRIPTORS];
    int timeout_ms = -1, count;

    assert(!(kind->traits & ENDS_AT_ONCE));
    count = kind->watch(backend, fds, DESCRIPTORS, &timeout_ms);
    poll(fds, (nfds_t) count, timeout_ms);
    kind->turn(backend);
}

void
backend_await(const struct backend_kind *kind, struct backend *backend, const bool *has_ended)
{
    while (!*has_ended)
        backend_turn(kind, backend);
}

/* Whether and how a request has ended. */
struct answer {
    bool has_ended;
    enum outcome outcome;
    struct report *report;
};

static void
note(struct answer *answer, enum outcome outcome, const struct report *report)
{
    answer->has_ended = true;
    answer->outcome = outcome;
    if (outcome != DONE)
        *answer->report = *report;
}

static enum outcome
await(const struct backend_kind *kind, struct backend *backend, const struct answer *answer)
{
    backend_await(kind, backend, &answer->has_ended);
    return answer->outcome;
}

struct looking {
    struct lookup lookup; /* must be first: the callback casts the pointer */
    struct answer answer;
};

static void
on_looked(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    note(&((struct looking *) lookup)->answer, outcome, report);
}

static enum outcome
look(const struct backend_kind *kind, struct backend *backend, struct lookup lookup,
    struct entry *entry, struct report *report)
{
    struct looking looking = { lookup, { .report = report } };

    looking.lookup.ended = on_looked;
    kind->lookup(backend, &looking.lookup);
    await(kind, backend, &looking.answer);
    *entry = looking.lookup.entry;
    return looking.answer.outcome;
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
    struct answer answer;
};

static void
on_done(struct change *change, enum outcome outcome, const struct report *report)
{
    note(&((struct doing *) change)->answer, outcome, report);
}

enum outcome
backend_do(const struct backend_kind *kind, struct backend *backend, const struct change *change,
    const void *content, struct report *report)
{
    struct doing doing = { *change, { .report = report } };

    doing.change.ended = on_done;
    doing.change.consumed = NULL;
    kind->begin(backend, &doing.change);
    if (!doing.answer.has_ended && change->kind == PUT && change->size > 0)
        kind->write(backend, &doing.change, content, (size_t) change->size);
    return await(kind, backend, &doing.answer);
}

struct flushing {
    struct flush flush; /* must be first */
    struct answer answer;
};

static void
on_flushed(struct flush *flush, enum outcome outcome, const struct report *report)
{
    note(&((struct flushing *) flush)->answer, outcome, report);
}

enum outcome
backend_flush(const struct backend_kind *kind, struct backend *backend, struct report *report)
{
    struct flushing flushing = { { on_flushed }, { .report = report } };

    kind->flush(backend, &flushing.flush);
    return await(kind, backend, &flushing.answer);
}

struct fetching {
    struct reading reading; /* must be first */
    struct answer answer;
};

static void
on_read(struct reading *reading, enum outcome outcome, const struct report *report)
{
    note(&((struct fetching *) reading)->answer, outcome, report);
}

enum outcome
backend_read(const struct backend_kind *kind, struct backend *backend, struct reading *reading,
    struct report *report)
{
    struct fetching fetching = { *reading, { .report = report } };

    fetching.reading.ended = on_read;
    kind->read(backend, &fetching.reading);
    await(kind, backend, &fetching.answer);
    fetching.reading.ended = reading->ended;
    *reading = fetching.reading;
    return fetching.answer.outcome;
}

struct gathering {
    struct listing listing; /* must be first */
    bool (*found)(void *, const char *, const struct entry *);
    void *context;
    char after[NAME_BYTES_MAX + 1];
    bool wants_more;
    struct answer answer;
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
    note(&((struct gathering *) listing)->answer, outcome, report);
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
    };

    do {
        gathering.answer = (struct answer){ .report = report };
        gathering.listing = (struct listing){
            .path = path,
            .after = gathering.after,
            .limit = PAGE_NAMES,
            .found = on_found,
            .ended = on_listed,
        };
        kind->list(backend, &gathering.listing);
    } while (await(kind, backend, &gathering.answer) == DONE && gathering.listing.has_more &&
        gathering.wants_more);
    return gathering.answer.outcome;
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
