#ifndef ACTORS_SERVER_PREFLIGHT_H
#define ACTORS_SERVER_PREFLIGHT_H

/*
 * preflight - checks a server that does not serve yet: would it start, and what would its health
 * report (base/health/health.h) say? `knarr doctor` asks both, and a start asks for the report.
 */

#include "base/health/health.h"
#include "conf/conf.h"

/*
 * Run the checks of serve(), and change nothing. No server may use the workspace.
 * REFUSED: a start would end with this report. RETRY: a start would wait for the primary.
 */
enum outcome preflight_check(const struct conf *, struct report *);

/* The verdict about the configuration. `refusal` may be NULL. The caller calls health_fini(). */
struct health preflight_assess(const struct conf *, const char *refusal);

#endif
