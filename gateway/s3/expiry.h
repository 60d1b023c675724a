#ifndef GATEWAY_S3_EXPIRY_H
#define GATEWAY_S3_EXPIRY_H

/*
 * expiry - removes the objects and the uploads whose time is over, in the background.
 *
 * The sweeper is a client like any other, and removes an object as DeleteObject does. It reads no
 * clock for that: the server says up to which `stored_position` files are old enough (client/ages.h).
 *
 *     list a page ──▶ read the rules and ask for the age again ──▶ remove a batch ──▶ pause
 *
 * The server refuses a removal if the object was stored again since the listing. A version alone would
 * not show that, because a restore brings back the same bytes with the same time. So several gateways
 * may sweep at once. Test: an_object_that_is_stored_again_during_a_sweep_stays, in expiry_story.py.
 *
 * A prefix is listed again only when the answer for its rule has changed, or after a failure.
 */

#include "gateway/core/jobs.h"

/* The job `sweeper` of the service. Runs until the gateway drains. */
void expiry_run(struct job *);

#endif
