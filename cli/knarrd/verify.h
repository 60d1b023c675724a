#ifndef CLI_KNARRD_VERIFY_H
#define CLI_KNARRD_VERIFY_H

/*
 * verify - compares every backup with the primary, with or without a running server, and changes
 * nothing.
 *
 * The lists of both trees are compared side by side.  After a difference, verify looks at the path
 * on both places again, so a change in the meantime is no difference.
 *
 *     missing      the backup lacks a file that the policies give to the backup
 *     extra        the backup has a file that the policies do not give to the backup
 *     different    another size, time or mode; with `reads_content` also other bytes or
 *                  attributes
 *
 * Objects in a store are read only with `reads_content`, and only if their hashes cannot be
 * compared.
 */

#include "conf/conf.h"

struct verify_options {
    bool reads_content, wants_json;
};

/*
 * Prints the differences.  DONE: no difference.  REFUSED with an empty report: there are
 * differences.
 */
enum outcome verify(const struct conf *, const struct verify_options *, struct report *);

#endif
