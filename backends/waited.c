#include "backends/waited.h"

#include "base/memory.h"

#include <assert.h>
#include <pthread.h>
#include <utlist.h>

enum { DESCRIPTORS = 8 };

struct backend {
    const struct backend_kind *kind;
    struct backend *inner;
    struct waiting *puts; /* in progress */
};

/* Whether and how a request has ended. */
struct answer {
    bool has_ended;
    enum outcome outcome;
    struct report report;
};

static void
note(struct answer *answer, enum outcome outcome, const struct report *report)
{
    answer->has_ended = true;
    answer->outcome = outcome;
    answer->report = *report;
}

void
backend_turn(const struct backend_kind *kind, struct backend *backend)
{
    struct pollfd fds[DESCRIPTORS];
    int timeout_ms = -1;
    const int count = kind->watch(backend, fds, DESCRIPTORS, &timeout_ms);

    poll(fds, (nfds_t) count, timeout_ms);
    kind->turn(backend);
}

static void
await(struct backend *self, const struct answer *answer)
{
    while (!answer->has_ended)
        backend_turn(self->kind, self->inner);
}

/* ---- changes --------------------------------------------------------------------------- */

struct waiting {
    struct change inner; /* first */
    struct change *outer;
    struct answer answer;
    struct waiting *prev, *next;
    uint64_t given, consumed;
};

static void
on_ended(struct change *change, enum outcome outcome, const struct report *report)
{
    note(&((struct waiting *) change)->answer, outcome, report);
}

static void
on_consumed(struct change *change, size_t bytes)
{
    ((struct waiting *) change)->consumed += bytes;
}

static void
forget(struct backend *self, struct waiting *waiting)
{
    DL_DELETE(self->puts, waiting);
    free(waiting);
}

static void
tell(struct backend *self, struct waiting *waiting)
{
    const struct answer answer = waiting->answer;
    struct change *outer = waiting->outer;

    forget(self, waiting);
    outer->ended(outer, answer.outcome, &answer.report);
}

static struct waiting *
find(struct backend *self, const struct change *outer)
{
    struct waiting *waiting;

    DL_SEARCH_SCALAR(self->puts, waiting, outer, outer);
    return waiting;
}

static void
waited_begin(struct backend *self, struct change *change)
{
    struct waiting *waiting = memory_new(sizeof *waiting);

    waiting->outer = change;
    waiting->inner = *change;
    waiting->inner.ended = on_ended;
    waiting->inner.consumed = on_consumed;
    DL_APPEND(self->puts, waiting);
    self->kind->begin(self->inner, &waiting->inner);
    if (change->kind == PUT && change->size > 0 && !waiting->answer.has_ended)
        return;
    await(self, &waiting->answer);
    tell(self, waiting);
}

static void
waited_write(struct backend *self, struct change *change, const void *bytes, size_t length)
{
    struct waiting *waiting = find(self, change);
    uint64_t before = waiting->consumed;

    waiting->given += length;
    if (!waiting->answer.has_ended) /* else the change ended during another request */
        self->kind->write(self->inner, &waiting->inner, bytes, length);
    while (!waiting->answer.has_ended &&
        (waiting->consumed < waiting->given || waiting->given == change->size))
        backend_turn(self->kind, self->inner);
    before = waiting->consumed - before;
    if (before > 0 && change->consumed)
        change->consumed(change, (size_t) before); /* may call finish, which ends the PUT */
    waiting = find(self, change);
    if (waiting && waiting->answer.has_ended)
        tell(self, waiting);
}

static void
waited_finish(struct backend *self, struct change *change)
{
    struct waiting *waiting = find(self, change);

    if (!waiting->answer.has_ended)
        self->kind->finish(self->inner, &waiting->inner);
    await(self, &waiting->answer);
    tell(self, waiting);
}

static void
waited_cancel(struct backend *self, struct change *change)
{
    struct waiting *waiting = find(self, change);

    if (!waiting->answer.has_ended)
        self->kind->cancel(self->inner, &waiting->inner);
    forget(self, waiting);
}

/* ---- the rest ------------------------------------------------------------------------------ */

struct flushing {
    struct flush inner; /* first, also in the structs below */
    struct answer answer;
};

static void
on_flushed(struct flush *flush, enum outcome outcome, const struct report *report)
{
    note(&((struct flushing *) flush)->answer, outcome, report);
}

static void
waited_flush(struct backend *self, struct flush *flush)
{
    struct flushing flushing = { .inner = { on_flushed } };

    self->kind->flush(self->inner, &flushing.inner);
    await(self, &flushing.answer);
    flush->ended(flush, flushing.answer.outcome, &flushing.answer.report);
}

struct looking {
    struct lookup inner;
    struct answer answer;
};

static void
on_looked(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    note(&((struct looking *) lookup)->answer, outcome, report);
}

static void
waited_lookup(struct backend *self, struct lookup *lookup)
{
    struct looking looking = { .inner = *lookup };

    looking.inner.ended = on_looked;
    self->kind->lookup(self->inner, &looking.inner);
    await(self, &looking.answer);
    lookup->entry = looking.inner.entry;
    lookup->ended(lookup, looking.answer.outcome, &looking.answer.report);
}

struct fetching {
    struct reading inner;
    struct answer answer;
};

static void
on_read(struct reading *reading, enum outcome outcome, const struct report *report)
{
    note(&((struct fetching *) reading)->answer, outcome, report);
}

static void
waited_read(struct backend *self, struct reading *reading)
{
    void (*ended)(struct reading *, enum outcome, const struct report *) = reading->ended;
    struct fetching fetching = { .inner = *reading };

    fetching.inner.ended = on_read;
    self->kind->read(self->inner, &fetching.inner);
    await(self, &fetching.answer);
    *reading = fetching.inner;
    reading->ended = ended;
    reading->ended(reading, fetching.answer.outcome, &fetching.answer.report);
}

struct gathering {
    struct listing inner;
    struct listing *outer;
    struct answer answer;
};

static void
on_found(struct listing *listing, const char *name, const struct entry *entry)
{
    struct listing *outer = ((struct gathering *) listing)->outer;

    outer->found(outer, name, entry);
}

static void
on_listed(struct listing *listing, enum outcome outcome, const struct report *report)
{
    note(&((struct gathering *) listing)->answer, outcome, report);
}

static void
waited_list(struct backend *self, struct listing *listing)
{
    struct gathering gathering = { .inner = *listing, .outer = listing };

    gathering.inner.found = on_found;
    gathering.inner.ended = on_listed;
    self->kind->list(self->inner, &gathering.inner);
    await(self, &gathering.answer);
    listing->has_more = gathering.inner.has_more;
    listing->ended(listing, gathering.answer.outcome, &gathering.answer.report);
}

static enum outcome
waited_space(struct backend *self, struct space *space, struct report *report)
{
    return self->kind->space(self->inner, space, report);
}

static void
waited_close(struct backend **backend)
{
    struct backend *self = *backend;

    *backend = NULL;
    if (!self)
        return;
    self->kind->close(&self->inner);
    while (self->puts)
        forget(self, self->puts);
    free(self);
}

/* ---- one wrapper for each kind -------------------------------------------------------------- */

static enum outcome
open_as(const struct backend_kind *kind, struct backend **backend, const struct backend_args *args,
    struct report *report)
{
    struct backend *self = memory_new(sizeof *self);
    enum outcome outcome;

    self->kind = kind;
    outcome = kind->open(&self->inner, args, report);
    if (outcome == DONE)
        *backend = self;
    else
        free(self);
    return outcome;
}

/* open() has no argument for the kind, so every wrapped kind needs its own function. */
enum { SLOTS = 8 };

static const struct backend_kind *wrapped[SLOTS];

#define SLOT(number)                                                                             \
    static enum outcome open_##number(struct backend **backend, const struct backend_args *args, \
        struct report *report)                                                                   \
    {                                                                                            \
        return open_as(wrapped[number], backend, args, report);                                  \
    }
SLOT(0)
SLOT(1)
SLOT(2)
SLOT(3)
SLOT(4)
SLOT(5)
SLOT(6)
SLOT(7)

static enum outcome (*const openers[SLOTS])(struct backend **, const struct backend_args *,
    struct report *) = { open_0, open_1, open_2, open_3, open_4, open_5, open_6, open_7 };

static struct backend_kind
wrapper_of(const struct backend_kind *kind, unsigned slot)
{
    return (struct backend_kind){
        .name = kind->name,
        .traits = kind->traits | ENDS_AT_ONCE,
        .open = openers[slot],
        .close = waited_close,
        .begin = waited_begin,
        .write = waited_write,
        .finish = waited_finish,
        .cancel = waited_cancel,
        .flush = waited_flush,
        .lookup = waited_lookup,
        .read = waited_read,
        .list = waited_list,
        .space = waited_space,
    };
}

const struct backend_kind *
waited_kind(const struct backend_kind *kind)
{
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    static struct backend_kind wrappers[SLOTS];
    unsigned i = 0;

    if (kind->traits & ENDS_AT_ONCE)
        return kind;
    pthread_mutex_lock(&mutex);
    while (i < SLOTS && wrapped[i] && wrapped[i] != kind)
        i++;
    assert(i < SLOTS);
    if (!wrapped[i]) {
        wrapped[i] = kind;
        wrappers[i] = wrapper_of(kind, i);
    }
    pthread_mutex_unlock(&mutex);
    return &wrappers[i];
}
