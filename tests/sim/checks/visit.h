#ifndef TESTS_SIM_CHECKS_VISIT_H
#define TESTS_SIM_CHECKS_VISIT_H

/*
 * visit - lists and reads all files like a client, when the world is at rest.
 *
 * With redirected files, the primary's disk alone does not show every file.
 */

#include "transport/message.h"

void visit_begin(void); /* the operator's requests follow */
/* Handle an answer.  Return true when the visit is complete, and world->visited has the result. */
bool visit_receive(struct envelope *);
void visit_again(void); /* repeats the last request after RETRY */

#endif
