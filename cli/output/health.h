#ifndef CLI_OUTPUT_HEALTH_H
#define CLI_OUTPUT_HEALTH_H

/*
 * health - prints the server's list of problems and notes (base/health/health.h): as one line for
 * monitoring tools, as a list for people, or as JSON.
 */

#include "base/health/health.h"
#include "cli/output/json.h"

void health_print_line(const struct health *);
void health_print_list(const struct health *);
/* Print {"ok":..., "backups":..., "pending":..., "items":[{"is_problem":..., ...}, ...]} */
void health_print_json(const struct health *, struct json *, const char *key);

#endif
