#ifndef TESTS_SIM_CHECKS_ACKS_H
#define TESTS_SIM_CHECKS_ACKS_H

/*
 * acks - checks that a file is on as many backups as the acknowledgement says.
 *
 * Only for files without concurrent changes, because their content is known. The final state shows
 * whether the backups keep the file after a power cut.
 */

#include <stddef.h>
#include <stdint.h>

void acks_on_request(size_t action);
/* Check an answer, which says that `acked` backups have the change. */
void acks_on_answer(size_t action, uint64_t seq, uint64_t acked);

#endif
