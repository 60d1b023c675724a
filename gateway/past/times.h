#ifndef GATEWAY_PAST_TIMES_H
#define GATEWAY_PAST_TIMES_H

/*
 * times - finds the time that a text stands for, and lists the days and months that are kept.
 *
 * A text is anything that --at takes (base/names/moment.h), or a month such as 2026-11. As for the
 * backups, a month ends in UTC. A day or a month that has not ended stands for the present.
 */

#include "gateway/past/tree.h"

/* False: the error is answered, with `cause` if the text is no time. */
bool past_time_parse(struct request *, const char *text, enum cause, struct past_time *);

/* Pass on each day and month that can be served, the newest first. False: the error is answered. */
bool past_times_list(struct request *,
    bool (*on_time)(void *context, const char *name, uint64_t at_ns), void *context);

#endif
