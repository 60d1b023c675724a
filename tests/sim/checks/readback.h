#ifndef TESTS_SIM_CHECKS_READBACK_H
#define TESTS_SIM_CHECKS_READBACK_H

/*
 * readback - lists and reads all files like a client, when the world is at rest.
 *
 * With redirected files, the primary's disk alone does not show every file.
 */

#include "transport/message.h"

void readback_begin(void); /* the operator's requests follow */
/*
 * Handle an answer.  Return true when the readback is complete, and world->readback has the result.
 */
bool readback_receive(struct envelope *);
void readback_retry(void); /* repeats the last request after RETRY */

#endif
