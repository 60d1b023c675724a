#ifndef ACTORS_RECOVERY_LOCATION_H
#define ACTORS_RECOVERY_LOCATION_H

/*
 * location - how a new machine finds a backup from nothing but the command line of `recover`. A
 * drill uses the same code, so it cannot pass thanks to a setting that the new machine would lack.
 * The *draft* holds the first settings for the new ov.conf (conf/draft.h). A location is one of:
 *
 *     DIRECTORY
 *     s3://BUCKET/PREFIX            with the draft's endpoint, which may be BUCKET.HOST
 *     https://HOST/BUCKET/PREFIX
 *     https://BUCKET.HOST/PREFIX    only the service can tell this form from the previous one
 */

#include "conf/draft.h"

/*
 * Put the location into the draft of the new ov.conf, which has the region and the keys. May block
 * for a request.
 */
enum outcome location_find(struct draft *, const char *location, struct report *);
/* Make a configuration that has the location as its only backup, and overlaps no directory. */
enum outcome location_parse(const struct draft *, struct conf **, struct report *);

#endif
