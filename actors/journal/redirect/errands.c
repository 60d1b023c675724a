/*
 * errands - the journal's unanswered requests to other actors about redirected files.
 */
#include "actors/journal/redirect/offload_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <string.h>

struct errand *
errand_new(struct journal *self, enum errand_kind kind, uint64_t number, const char *path)
{
    size_t length = strlen(path);
    struct errand *errand = memory_new(sizeof *errand + length + 1);

    errand->kind = kind;
    errand->number = number;
    memcpy(errand->path, path, length);
    HASH_ADD(hh, self->moves.errands, number, sizeof errand->number, errand);
    return errand;
}

struct errand *
errand_find(struct journal *self, uint64_t number)
{
    struct errand *errand;

    HASH_FIND(hh, self->moves.errands, &number, sizeof number, errand);
    return errand;
}

void
errand_end(struct journal *self, struct errand *errand)
{
    HASH_DEL(self->moves.errands, errand);
    free(errand);
}

void
moves_free(struct journal *self)
{
    struct errand *errand, *next;

    HASH_ITER(hh, self->moves.errands, errand, next)
    {
        errand_end(self, errand);
    }
}

/* Late answers find no errand.  The work is repeated, and a sweep finds unknown keepers. */
void
moves_forget_backups(struct journal *self)
{
    struct errand *errand, *next;

    HASH_ITER(hh, self->moves.errands, errand, next)
    {
        if (errand->kind == KEEPING || errand->kind == CLEANING || errand->kind == SWEEPING ||
            errand->kind == CHECKING)
            errand_end(self, errand);
    }
    self->moves.swept = 0;
    memset(self->moves.backoff_until_ms, 0, sizeof self->moves.backoff_until_ms);
    memset(self->moves.unfit_until_ms, 0, sizeof self->moves.unfit_until_ms);
}

bool
errand_may_go(const struct journal *self, unsigned backup)
{
    return HASH_COUNT(self->moves.errands) < ERRANDS_MAX && !queue_is_down(self->queues, backup) &&
        !gate_is_paused(self, backup) && clock_ms() >= self->moves.backoff_until_ms[backup];
}

bool
errand_is_under_way(const struct journal *self, enum errand_kind kind, unsigned backup,
    uint64_t kept)
{
    for (const struct errand *e = self->moves.errands; e; e = e->hh.next)
        if (e->kind == kind && e->backup == backup && e->kept == kept)
            return true;
    return false;
}

struct errand *
errand_ask(struct journal *self, enum errand_kind kind, uint64_t store, const char *path,
    const struct message_apply *apply, struct body *take_body)
{
    struct message message = { .tag = APPLY, .apply = *apply };
    struct errand *errand = errand_new(self, kind, OWN_ATTEMPT | self->next_own++, path);

    message.apply.attempt = errand->number;
    message.apply.path = view_of(errand->path);
    journal_post(self, store, &message, take_body);
    return errand;
}

void
errands_expire(struct journal *self)
{
    const uint64_t now_ms = clock_ms();
    struct errand *errand, *next;

    HASH_ITER(hh, self->moves.errands, errand, next)
    {
        if (errand->until_ms == 0 || errand->until_ms > now_ms)
            continue;
        if (errand->kind == TIDYING)
            litter_tidy(self, errand->path, errand->kept);
        errand_end(self, errand);
    }
}
