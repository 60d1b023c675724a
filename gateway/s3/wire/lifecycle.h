#ifndef GATEWAY_S3_WIRE_LIFECYCLE_H
#define GATEWAY_S3_WIRE_LIFECYCLE_H

/*
 * lifecycle - checks and reads the lifecycle rules of an S3 bucket. All functions are pure.
 *
 * The same function checks a client's document and reads it for the sweep, so knarr accepts only the
 * rules that it applies. Source: "Lifecycle configuration elements", Amazon S3 User Guide.
 */

#include "gateway/s3/wire/document.h"

struct lifecycle_rule {
    char *prefix;
    uint64_t days, upload_days; /* for objects, and for unfinished uploads; 0: no such action */
    bool spares_empty;          /* objects of 0 bytes */
};

struct lifecycle {
    struct lifecycle_rule *rules; /* without the disabled ones */
    size_t count;
};

/* False: there are no rules, and the refusal names the flaw. Call lifecycle_fini() in any case. */
bool lifecycle_read(struct lifecycle *, const char *text, struct refusal *);
void lifecycle_fini(struct lifecycle *);

/* Return true if the rule lets this object expire once it is `days` old. */
bool lifecycle_covers(const struct lifecycle_rule *, const char *key, uint64_t size);
/* Return the days after which an upload of this key ends; 0: no rule says so. */
uint64_t lifecycle_upload_days(const struct lifecycle *, const char *key);

#endif
