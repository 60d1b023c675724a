#ifndef ACTORS_SERVER_SERVE_H
#define ACTORS_SERVER_SERVE_H

/*
 * serve - runs the server, from the configuration to the end.
 *
 *     lock ──▶ places ──▶ stores ──▶ reader ──▶ journal ──SERVING──▶ router ──▶ ready
 *
 * Actors start in this order and stop in reverse order, so a receiver always outlives its senders.
 */

#include "conf/conf.h"

/*
 * DONE after a request to stop; else the report has the reason.  `named` is the argument of
 * --config, or NULL.  SIGHUP reads the configuration again and replaces *conf.
 */
enum outcome serve(struct conf **conf, const char *named, struct report *);

#endif
