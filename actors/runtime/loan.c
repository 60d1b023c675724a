#include "actors/runtime/loan.h"

bool
loan_do(struct loan *loan, const struct change *change, const void *content, enum outcome *outcome,
    struct report *report)
{
    bool can_be_had;

    if (pthread_mutex_trylock(&loan->mutex) != 0)
        return false;
    can_be_had = loan->backend != NULL;
    if (can_be_had)
        *outcome = backend_do(loan->kind, loan->backend, change, content, report);
    pthread_mutex_unlock(&loan->mutex);
    return can_be_had;
}
