#ifndef CLI_KNARR_WORKER_REGION_H
#define CLI_KNARR_WORKER_REGION_H

/*
 * region - the part of `knarr-worker join` that opens S3 beside the worker: its options, and the
 * checks that run before the invitation is used up.
 */

#include "conf/invitation.h"

#include <jansson.h>
#include <popt.h>

extern const struct poptOption region_options[]; /* --listen, and those that need it */

bool region_has_options(void); /* any of them was given */

/*
 * Make the section "s3_api" of a worker's configuration from the options. The section is NULL
 * without --listen.
 */
enum outcome region_from_options(json_t **section, const struct invitation *, struct report *);

/*
 * Try what the region of this configuration will do: listen, read its certificate, and pass a
 * request on. Root does that with the rights of `user`, unless that is OWNER_UNCHANGED.
 */
enum outcome region_check(const char *configuration, uid_t user, struct report *);

#endif
