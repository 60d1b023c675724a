#ifndef BASE_NAMES_ADDRESS_H
#define BASE_NAMES_ADDRESS_H

/*
 * address - recognizes the addresses of other tools, which are also valid paths of new directories:
 *
 *     ann@nas:/backup    b2:bucket    sftp://nas/backup    \\nas\backup    //nas/backup
 *
 * Somebody who types one believes that her files leave the machine.
 */

#include "base/outcome.h"

/* Refuse such an address where a local directory is expected, and say how to spell that directory. */
[[nodiscard]] enum outcome address_require_local(const char *typed, struct report *);

#endif
