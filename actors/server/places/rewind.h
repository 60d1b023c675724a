#ifndef ACTORS_SERVER_PLACES_REWIND_H
#define ACTORS_SERVER_PLACES_REWIND_H

/*
 * rewind - decides whether a recovery can read a backup's bucket as it was at an earlier time.
 */

#include "conf/conf.h"

/* Like s3_rewind(), which it calls with the right witness. */
enum outcome place_rewind(const struct conf *, const struct conf_backend *, uint64_t at_ns,
    void (*warn)(const char *text), struct report *);

#endif
