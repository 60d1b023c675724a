#ifndef ACTORS_JOURNAL_PROMOTION_H
#define ACTORS_JOURNAL_PROMOTION_H

/*
 * promotion - tells the supervisor whether a backup is fit to become the primary. It asks twice:
 *
 *     question   when                      what must hold                  answer
 *     PROMOTE    while clients write       nothing stands in the way       PROMOTABLE, or a refusal
 *     CATCH_UP   after the router's stop   also, the backup lacks no row   CAUGHT_UP
 *
 * The journal keeps no state between these messages. The supervisor asks again until its time is
 * up (actors/server/promotion.h).
 */

#include "actors/journal/core/context.h"

void on_promote(void *, struct envelope *);
void on_catch_up(void *, struct envelope *);

#endif
