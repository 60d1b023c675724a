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

/* The attributes that the deed with this id sends; mostly empty. Valid until the next call. */
struct view attributes_of_deed(uint64_t id);
/* `who` has this file with these attributes. */
void attributes_check_file(const char *who, const struct found *, struct view attributes);
/* After the last life: check the files on all disks and in all buckets. */
void attributes_check_places(void);

#endif
