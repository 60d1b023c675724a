#ifndef GATEWAY_OBSERVER_OBSERVER_H
#define GATEWAY_OBSERVER_OBSERVER_H

/*
 * observer - the handlers that report the state of the server and its backups: for `ov status`,
 * the web page and load balancers.  Most read the last answer of gateway/monitor/monitor.h.
 */

#include "gateway/request/request.h"

/* backups.c */
void observer_backups(struct request *);
void observer_history(struct request *);
void observer_failures(struct request *);
void observer_findings(struct request *);

/* buckets.c */
void observer_buckets(struct request *);

/* ready.c */
void ready(struct request *);

/* tables.c */
void observer_system(struct request *);
void observer_component(struct request *);

#endif
