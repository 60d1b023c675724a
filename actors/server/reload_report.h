#ifndef ACTORS_SERVER_RELOAD_REPORT_H
#define ACTORS_SERVER_RELOAD_REPORT_H

/*
 * reload_report - the differences and mistakes that a reload finds in the configuration, for the
 * log and for the client.
 */

#include "actors/runtime/actor.h"
#include "conf/changes.h"

struct reload_report { /* RELOAD_ITEM messages, one after the other */
    char *at;
    size_t used, capacity;
    uint64_t count;
    bool needs_restart;
};

/* Read the new configuration. NULL: the configuration is wrong. */
struct conf *reload_report_read(struct reload_report *, const struct conf *old, const char *named);

/*
 * Write the items to the log and, if `request` is not 0, to the router.  `refused`: the reason
 * if the new configuration is not used; else NULL.
 */
void reload_report_send(const struct reload_report *, struct inbox *, uint64_t request,
    const struct report *refused);
void reload_report_fini(struct reload_report *);

#endif
