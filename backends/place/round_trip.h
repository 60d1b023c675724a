#ifndef BACKENDS_PLACE_ROUND_TRIP_H
#define BACKENDS_PLACE_ROUND_TRIP_H

/*
 * round_trip - proves that a bucket gives back what it was given. It stores the kinds of object
 * that services treat in their own ways, reads them as a recovery would, and removes them. It knows
 * nothing about any service, so it also finds a habit that we have never heard of.
 *
 * The test uploads about 5 MiB, and downloads twice as much. Its files have internal names, so no
 * server, scan or recovery takes them for a user's.
 */

#include "backends/backend.h"

enum round_trip {
    ROUND_TRIP_PASSED,
    /* No content came back wrong, but a kind was not stored or removed, or lost its attributes. */
    ROUND_TRIP_INCOMPLETE,
    ROUND_TRIP_FAILED, /* the bucket took a file, and does not give it back */
};

/*
 * Test the bucket of these arguments, and block the thread. Their keys are not used: the test makes
 * its own. Unless it has passed, the report names the kind of file.
 */
enum round_trip round_trip_run(const struct backend_args *, bool is_encrypted, struct report *);

#endif
