#ifndef GATEWAY_METRICS_EXPOSITION_H
#define GATEWAY_METRICS_EXPOSITION_H

/*
 * exposition - writes metrics in the text format of Prometheus, version 0.0.4, for /metrics.
 *
 *     exposition_metric(out, "knarr_backup_lag_seconds", "gauge", "Age of ...");
 *     exposition_sample(out, "knarr_backup_lag_seconds", 1.5, "backup", "b1", NULL);
 */

#include "base/bytes.h"

/* Add the description of a metric, before its samples. */
void exposition_metric(struct bytes *, const char *name, const char *type, const char *help);
/*
 * Add a sample.  Pairs of a label and its value follow, then NULL.  Values may contain any bytes.
 */
void exposition_sample(struct bytes *, const char *name, double value, ...)
    __attribute__((sentinel));

#endif
