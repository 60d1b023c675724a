#ifndef TESTS_SIM_CHECKS_ATTRIBUTES_H
#define TESTS_SIM_CHECKS_ATTRIBUTES_H

/*
 * attributes - the attributes that clients send, and the check that every copy has them.
 *
 * The content of a file shows which put wrote the file, and so which attributes the file must have.
 * The only alternative is attributes that a client has set later.
 */

#include "base/view.h"
#include "tests/history/snapshot.h"

#include <stdint.h>

/*
 * Return the attributes that the action with this id sends; mostly empty.  Valid until the next
 * call.
 */
struct view attributes_of_action(uint64_t id);
/* Return those attributes, followed by the action's metadata lines. Valid until the next call. */
struct view attributes_with_metadata(uint64_t id);
/* Check the ordinary attributes that `who` has for a file. */
void attributes_check_file(const char *who, const struct snapshot_entry *, struct view attributes);
/* Check the files on all disks and in all buckets, after the last run. */
void attributes_check_places(void);

#endif
