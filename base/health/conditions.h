#ifndef BASE_HEALTH_CONDITIONS_H
#define BASE_HEALTH_CONDITIONS_H

/*
 * conditions - the last step of an assessment. It adds to each remedy what must happen before it,
 * on which machine it runs, and what it costs.
 */

#include "base/health/assess.h"

void conditions_add(const struct health_facts *, struct health *);

#endif
